//! CSV for sinks.

use std::borrow::Cow;

use serde::Serialize;

use flott_schema::{Error, Result};

use crate::file_sink::Encoder;
use crate::leaves::{Changed, Leaves};

/// Comma-separated values, quoted where needed.
///
/// ```
/// use flott_connectors::csv::CsvEncoder;
/// use flott_connectors::file_sink::SingleFile;
/// let for_excel = CsvEncoder::default().delimiter(b';').byte_order_mark(true).escape_formulas(true);
/// let table = SingleFile::new("customers.csv", for_excel);
/// ```
#[derive(Clone, Copy, Debug)]
pub struct CsvEncoder {
    delimiter: u8,
    header: bool,
    byte_order_mark: bool,
    escape_formulas: bool,
}

/// Prefixes an apostrophe to strings that a spreadsheet would evaluate.
#[derive(Clone, Copy)]
struct NoFormulas;

impl Leaves for NoFormulas {
    fn text(self, text: &str) -> Cow<'_, str> {
        match text.starts_with(['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠']) {
            true => Cow::Owned(format!("'{text}")),
            false => Cow::Borrowed(text),
        }
    }
}

impl Default for CsvEncoder {
    fn default() -> Self {
        CsvEncoder { delimiter: b',', header: true, byte_order_mark: false, escape_formulas: false }
    }
}

impl CsvEncoder {
    /// The field delimiter. Default: a comma.
    pub fn delimiter(mut self, delimiter: u8) -> Self {
        self.delimiter = delimiter;
        self
    }

    /// Whether each file begins with the names of the fields, if records are structs. Default: yes.
    pub fn header(mut self, yes: bool) -> Self {
        self.header = yes;
        self
    }

    /// Whether each file begins with a byte order mark, from which Excel detects UTF-8. Default: no.
    pub fn byte_order_mark(mut self, yes: bool) -> Self {
        self.byte_order_mark = yes;
        self
    }

    /// Whether a string that begins like a formula (with `=`, `+`, `-` or `@`) is prefixed with an
    /// apostrophe, so that spreadsheets do not evaluate it. Numbers are unchanged. Default: no, since other
    /// programs read the apostrophe as text.
    pub fn escape_formulas(mut self, yes: bool) -> Self {
        self.escape_formulas = yes;
        self
    }
}

impl<T: Serialize> Encoder<T> for CsvEncoder {
    fn encode(&mut self, records: &[T], first_of_file: bool, bytes: &mut Vec<u8>) -> Result<()> {
        if first_of_file && self.byte_order_mark {
            bytes.extend_from_slice("\u{feff}".as_bytes());
        }
        let mut writer = csv::WriterBuilder::new()
            .delimiter(self.delimiter)
            .has_headers(self.header && first_of_file)
            .from_writer(bytes);
        for record in records {
            let written = match self.escape_formulas {
                true => writer.serialize(Changed(record, NoFormulas)),
                false => writer.serialize(record),
            };
            written.map_err(|error| {
                Error::user(format!("a {} cannot be written as CSV: {error}", std::any::type_name::<T>()))
            })?;
        }
        writer.flush().map_err(|error| Error::internal(format!("CSV in memory: {error}")))
    }
}
