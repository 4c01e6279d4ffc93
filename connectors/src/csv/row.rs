//! A row at the head of a file, and whether it parses as a record.

use csv::StringRecord;
use flott_dataflow::batch::Record;

use super::numbers::{Spelling, read_meant};

/// A string that is not a number, a date or an enum variant.
pub const WORDS: &str = "column name";

/// A row of the head.
pub struct Row {
    pub record: StringRecord,
    /// The row's first line.
    pub line: usize,
    /// The line after the row.
    pub(super) next_line: usize,
}

/// Whether `record` decodes, verbatim or normalized.
pub fn is_record<T: Record>(record: &StringRecord, header: Option<&StringRecord>) -> bool {
    Spelling::ALL
        .iter()
        .any(|spelling| read_meant::<T>(&mut record.clone(), header, *spelling, &mut Vec::new()).is_ok())
}

/// Returns `record` with one column replaced by `text`.
pub fn with_field(record: &StringRecord, column: usize, text: &str) -> StringRecord {
    record.iter().enumerate().map(|(index, field)| if index == column { text } else { field }).collect()
}
