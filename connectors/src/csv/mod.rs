//! CSV by serde: a record is a struct whose fields are named in the header, or a tuple.
//!
//! Callers: job authors. Not allowed here: anything that [`crate::files`] does for all formats.

mod advice;
mod decoder;
mod encoder;
mod fields;
mod heading;
mod layout;
mod message;
mod names;
mod numbers;
mod row;
#[cfg(test)]
mod tests;

use std::marker::PhantomData;

use derive_where::derive_where;
use flott_dataflow::batch::Record;
use flott_schema::{Error, Result};

use crate::files::{Files, Layout, LineFormat};

pub use decoder::CsvDecoder;
pub use encoder::CsvEncoder;
#[doc(hidden)]
pub use fields::{Dialect, Fields, Stray};
pub use message::{CsvMessageDecoder, CsvMessages};
#[doc(hidden)]
pub use numbers::{Marks, plain_number, without_zeros};

/// Reads files of comma-separated values (RFC 4180), including hand-written and spreadsheet dialects.
///
/// Struct fields are matched to header names, ignoring column order, case, spaces, punctuation, accents and
/// units in brackets. Titles above the header and extra columns are skipped. Tuples map by position, as do
/// structs if there is no header. Semicolon, tab and pipe delimiters and decimal commas are detected from the
/// first lines of a file. If those are ambiguous, the error names the method to call. Empty rows are skipped.
///
/// ```
/// use flott_connectors::csv::CsvFiles;
/// let rows = CsvFiles::<(String, u32)>::new("rows.tsv").delimiter(b'\t').has_header(false);
/// ```
pub type CsvFiles<T> = Files<CsvFormat<T>>;

impl<T: Record> CsvFiles<T> {
    /// The records of a file, or of all files under a folder.
    pub fn new(path: impl Into<std::path::PathBuf>) -> Self {
        Files::with_format(path, CsvFormat::default())
    }

    /// Whether each file begins with a header. Default: detected. A first row that is ambiguous, because all
    /// columns are text, is a header.
    pub fn has_header(mut self, yes: bool) -> Self {
        self.format.has_header = Some(yes);
        self
    }

    /// The number of lines before the header or the first record. Default: detected.
    pub fn skip_lines(mut self, count: usize) -> Self {
        self.format.skipped_lines = count;
        self
    }

    /// The field delimiter, an ASCII character. Default: detected among comma, semicolon, tab and pipe.
    pub fn delimiter(mut self, delimiter: u8) -> Self {
        self.format.delimiter = Some(delimiter);
        self
    }

    /// Whether numbers are written as `1.234,5` rather than `1,234.5`. Default: detected.
    pub fn decimal_comma(mut self, yes: bool) -> Self {
        self.format.decimal_comma = Some(yes);
        self
    }

    /// Whether dates are written as `31/1/2024` rather than `1/31/2024`, for fields that are neither text nor
    /// number. Default: detected. Dates like `31.1.2024` and `2024-01-31` need no setting.
    pub fn day_first(mut self, yes: bool) -> Self {
        self.format.day_first = Some(yes);
        self
    }

    /// The ASCII character that quotes fields containing delimiters; doubled within a field. Default: `"`.
    pub fn quote(mut self, quote: u8) -> Self {
        self.format.quote = quote;
        self
    }

    /// Whether records may have more or fewer fields than the first line of their file. Default: no.
    pub fn flexible(mut self, yes: bool) -> Self {
        self.format.flexible = yes;
        self
    }

    /// Whether quoted fields may contain line breaks. If so, one task reads the whole file. Default: yes if
    /// one of the first hundred lines ends within quotes and bad records fail the job.
    pub fn multiline(mut self, yes: bool) -> Self {
        self.format.multiline = Some(yes);
        self
    }
}

/// Settings of a CSV dialect.
#[derive_where(Clone)]
pub struct CsvFormat<T> {
    /// `None` here and below: detected from the first lines of each file.
    has_header: Option<bool>,
    delimiter: Option<u8>,
    multiline: Option<bool>,
    decimal_comma: Option<bool>,
    day_first: Option<bool>,
    skipped_lines: usize,
    quote: u8,
    flexible: bool,
    record: PhantomData<fn() -> T>,
}

impl<T> Default for CsvFormat<T> {
    fn default() -> Self {
        CsvFormat {
            has_header: None,
            delimiter: None,
            multiline: None,
            decimal_comma: None,
            day_first: None,
            skipped_lines: 0,
            quote: b'"',
            flexible: false,
            record: PhantomData,
        }
    }
}

/// The dialect of a file.
fn dialect(delimiter: u8, quote: u8, is_spaced: bool) -> Dialect {
    Dialect {
        delimiter: delimiter.into(),
        quote: Some(quote.into()),
        escape: None,
        is_spaced,
        is_flinks: false,
    }
}

impl<T: Record> LineFormat for CsvFormat<T> {
    type Record = T;
    type Decoder = CsvDecoder<T>;

    fn check(&self) -> Result<()> {
        let delimiter = self.delimiter.unwrap_or(b',');
        for (setting, byte) in [("delimiter", delimiter), ("quote", self.quote)] {
            if !byte.is_ascii() || byte == b'\n' || byte == b'\r' {
                return Err(Error::configuration(format!(
                    "CSV {setting} is byte {byte:#04x}; it must be an ASCII character other than a line break"
                )));
            }
        }
        match delimiter == self.quote {
            true => Err(Error::configuration("CSV delimiter and quote are the same character")),
            false => Ok(()),
        }
    }

    fn is_splittable(&self) -> bool {
        self.multiline != Some(true)
    }

    fn layout(&self) -> Layout {
        Layout::Lines { quote: (self.multiline != Some(false)).then_some(self.quote) }
    }

    fn decoder(&self) -> CsvDecoder<T> {
        CsvDecoder::new(self.clone())
    }
}
