//! ORC: reading.
//!
//! What lives here: the end of a file and its check (`tail`), its stripes (`file`), times that the library reads wrong (`times`, `integers`). Who may call it: the decoder of this crate, job authors by
//! [`OrcFiles`]. What must never happen here: trust in a length that a file gives.

mod file;
mod integers;
mod tail;
mod times;

use std::path::PathBuf;

use flott_connectors::files::{BlockFile, InputFile};
use flott_dataflow::batch::Record;
use flott_schema::Result;

use crate::open::Kind;
use crate::records::{InColumns, Typed};
use crate::source::ColumnFiles;

/// The format ORC.
#[derive(Clone, Copy, Debug, Default)]
pub struct Orc;

impl Kind for Orc {
    type Opened = file::OrcFile;

    fn open(&self, file: BlockFile<InputFile>) -> Result<file::OrcFile> {
        file::OrcFile::open(file)
    }
}

/// Reads ORC files, as [`ParquetFiles`](crate::ParquetFiles) reads Parquet.
///
/// ```
/// let orders = flott_columnar::OrcFiles::<(u64, Option<String>)>::new("warehouse/orders");
/// ```
pub type OrcFiles<T> = ColumnFiles<Orc, Typed<T>>;

/// Reads ORC files, and leaves the rows in columns: a record is some thousand rows, as [`ArrowRows`](crate::ArrowRows).
pub type OrcColumns = ColumnFiles<Orc, InColumns>;

impl<T: Record> OrcFiles<T> {
    /// The records of a file, or of all files under a folder.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        ColumnFiles::with_kind(path, Orc, Typed::default())
    }
}

impl OrcColumns {
    /// The rows of a file, or of all files under a folder.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        ColumnFiles::with_kind(path, Orc, InColumns::default())
    }
}
