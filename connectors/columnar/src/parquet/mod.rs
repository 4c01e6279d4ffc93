//! Parquet: reading and writing.
//!
//! Modules: the footer and its validation (`footer`), row groups (`file`), their statistics (`bounds`),
//! columns for queries (`numbers` with `page` and `runs`, and `column` for the rest), and the sink encoder (`encoder`).
//! Used by this crate's decoder, and by job authors through [`ParquetFiles`] and [`ParquetEncoder`]. Must
//! never trust a length read from a file.

mod bounds;
mod column;
mod encoder;
mod file;
mod footer;
mod hive;
mod numbers;
mod page;
mod runs;
mod schema;

use std::path::PathBuf;

use flott_connectors::files::InputFile;
use flott_dataflow::batch::Record;
use flott_schema::{Error, Result};
use flott_types::ZoneId;

pub use encoder::{ParquetCompression, ParquetEncoder};
pub use file::{Pages as ParquetPages, open_parquet};

use crate::open::Kind;
use crate::records::{InColumns, Typed};
use crate::source::ColumnFiles;

/// The Parquet format.
#[derive(Clone, Copy, Debug)]
pub struct Parquet {
    page_bytes_max: u64,
    /// The zone of INT96 times in files that name none. Without it, all are UTC.
    hive_zone: Option<ZoneId>,
}

impl Default for Parquet {
    fn default() -> Self {
        Parquet { page_bytes_max: 512 << 20, hive_zone: None }
    }
}

impl Kind for Parquet {
    type Opened = file::ParquetFile;

    fn open(&self, file: InputFile, length: u64) -> Result<file::ParquetFile> {
        file::ParquetFile::open(file, length, *self)
    }
}

/// Reads Parquet files. A record is a struct, whose fields match columns by name (ignoring case, spaces and
/// punctuation if there is no exact match), or a tuple, which takes the columns in order. Only the columns
/// that the record uses are read.
///
/// Nullable fields are `Option`s. Timestamps become `i64`s (epoch milliseconds, whatever the file's unit) or
/// strings; so do dates (epoch days) and decimals.
///
/// ```
/// use flott_columnar::ParquetFiles;
/// # #[derive(Clone, serde::Serialize, serde::Deserialize)]
/// struct Order {
///     id: u64,
///     customer: Option<String>,
///     price: f64,
///     paid_at: i64,
/// }
/// let orders = ParquetFiles::<Order>::new("orders").filter("paid_at", "2024-01-01"..);
/// ```
pub type ParquetFiles<T> = ColumnFiles<Parquet, Typed<T>>;

/// Reads Parquet files in columnar form: each record is an [`ArrowRows`](crate::ArrowRows) of a few thousand
/// rows.
pub type ParquetColumns = ColumnFiles<Parquet, InColumns>;

impl<T: Record> ParquetFiles<T> {
    /// Reads the records of a file, or of all files under a directory.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        ColumnFiles::with_kind(path, Parquet::default(), Typed::default())
    }
}

impl ParquetColumns {
    /// Reads the rows of a file, or of all files under a directory.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        ColumnFiles::with_kind(path, Parquet::default(), InColumns::default())
    }

    /// Like `new`, but the type of INT96 times has the zone from which Hive converted them: that which the file names,
    /// or else `zone`.
    pub fn of_hive(path: impl Into<PathBuf>, zone: ZoneId) -> Self {
        ColumnFiles::with_kind(
            path,
            Parquet { hive_zone: Some(zone), ..Parquet::default() },
            InColumns::default(),
        )
    }
}

/// Wraps a library error.
#[cold]
fn unreadable(error: &::parquet::errors::ParquetError) -> Error {
    let text = error.to_string();
    // Strip the library's uninformative prefixes.
    let text = ["Parquet error: ", "EOF: ", "Arrow: ", "External: "]
        .iter()
        .fold(text.as_str(), |text, word| text.strip_prefix(word).unwrap_or(text));
    Error::bad_input(format!("the Parquet file cannot be read: {text}"))
}
