//! Parquet: reading and writing.
//!
//! What lives here: the file's footer and its check (`footer`), its row groups (`file`), and the encoder of sinks (`encoder`). Who may call it: the
//! decoder of this crate, job authors by [`ParquetFiles`] and [`ParquetEncoder`]. What must never happen here: trust in a length that a file gives.

mod encoder;
mod file;
mod footer;
mod schema;

use std::path::PathBuf;

use flott_connectors::files::{BlockFile, InputFile};
use flott_dataflow::batch::Record;
use flott_schema::{Error, Result};

pub use encoder::{ParquetCompression, ParquetEncoder};

use crate::open::Kind;
use crate::records::{InColumns, Typed};
use crate::source::ColumnFiles;

/// The format Parquet.
#[derive(Clone, Copy, Debug)]
pub struct Parquet {
    page_bytes_max: u64,
}

impl Default for Parquet {
    fn default() -> Self {
        Parquet { page_bytes_max: 512 << 20 }
    }
}

impl Kind for Parquet {
    type Opened = file::ParquetFile;

    fn open(&self, file: BlockFile<InputFile>) -> Result<file::ParquetFile> {
        file::ParquetFile::open(file, self.page_bytes_max)
    }
}

/// Reads Parquet files. A record is a struct, whose fields are found by the names of the columns (letter case, blanks and punctuation do not matter where a
/// name is in doubt), or a tuple, which takes the columns in order. Only columns that the record asks for are read.
///
/// Fields that may be null are `Option`s. Timestamps become `i64`s, milliseconds since the epoch whatever the file holds, or texts; so do dates (days
/// since the epoch) and decimals.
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

/// Reads Parquet files, and leaves the rows in columns: a record is some thousand rows, as [`ArrowRows`](crate::ArrowRows).
pub type ParquetColumns = ColumnFiles<Parquet, InColumns>;

impl<T: Record> ParquetFiles<T> {
    /// The records of a file, or of all files under a folder.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        ColumnFiles::with_kind(path, Parquet::default(), Typed::default())
    }
}

impl ParquetColumns {
    /// The rows of a file, or of all files under a folder.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        ColumnFiles::with_kind(path, Parquet::default(), InColumns::default())
    }
}

/// What the library says of a file.
#[cold]
fn unreadable(error: &::parquet::errors::ParquetError) -> Error {
    let text = error.to_string();
    // Its own words for the kind of error say nothing.
    let text = ["Parquet error: ", "EOF: ", "Arrow: ", "External: "]
        .iter()
        .fold(text.as_str(), |text, word| text.strip_prefix(word).unwrap_or(text));
    Error::bad_input(format!("the Parquet file cannot be read: {text}"))
}
