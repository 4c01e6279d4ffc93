//! The traits that a block format implements.

use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

use flott_dataflow::batch::Record;
use flott_schema::{Error, Result};

use crate::bad_record::{BadRecords, Place, Undecodable, excerpt};
use crate::fs::InputFile;

/// Turns block-based files into records.
pub trait BlockFormat: Clone + Send + 'static {
    /// The record type.
    type Record: Record;
    /// The per-task decoder.
    type Decoder: BlockDecoder<Record = Self::Record>;

    /// Validates the settings before the job starts.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Creates a decoder.
    fn decoder(&self) -> Result<Self::Decoder>;
}

/// A file to read, open at its beginning.
#[derive(Debug)]
#[non_exhaustive]
pub struct BlockFile<F = File> {
    pub file: F,
    /// The length at listing time, at least one byte. Bytes appended since are ignored.
    pub length: u64,
    pub path: PathBuf,
}

impl BlockFile {
    /// An open file.
    pub fn new(file: File, length: u64, path: PathBuf) -> Self {
        BlockFile { file, length, path }
    }
}

impl From<BlockFile> for BlockFile<InputFile> {
    fn from(local: BlockFile) -> Self {
        BlockFile { file: local.file.into(), length: local.length, path: local.path }
    }
}

/// Read progress within a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockProgress {
    /// This many rows are consumed, whether or not they produced records; more remain.
    At(u64),
    /// The block is finished. The next one, if any, begins at or after this offset.
    Ended(u64),
}

/// Decodes blocks, one file at a time.
///
/// An error fails the job; it describes the problem, and the caller adds the file name. A single undecodable
/// record goes to [`Rejects`]. Wrap library calls that may panic on corrupt files in [`without_panic`].
pub trait BlockDecoder: 'static {
    /// The record type.
    type Record;

    /// Opens a file, replacing the previous one.
    fn open(&mut self, file: BlockFile) -> Result<()>;

    /// Opens a file that may be remote. The default downloads the whole file; override it to fetch only the
    /// blocks that are read.
    fn open_input(&mut self, file: BlockFile<InputFile>) -> Result<()> {
        self.open(BlockFile::new(file.file.into_local()?, file.length, file.path))
    }

    /// Seeks to the first block at or after `offset`, and skips its first `skip` rows. Returns the block's
    /// offset, or `None` if no block remains. The result must depend only on the file and the offset, so that
    /// all tasks agree.
    fn go_to(&mut self, offset: u64, skip: u64) -> Result<Option<u64>>;

    /// Appends up to `max` records of the block, scanning at most a few thousand rows. Called only after
    /// `go_to` has found a block, and until that block ends.
    fn read(
        &mut self,
        max: usize,
        records: &mut Vec<Self::Record>,
        rejects: &mut Rejects<'_>,
    ) -> Result<BlockProgress>;

    /// Limits the batch size for large records. Default: as many as the task requests.
    fn batch_records_max(&self) -> usize {
        usize::MAX
    }
}

/// Receives undecodable records.
pub struct Rejects<'a> {
    bad: &'a mut BadRecords,
    origin: &'a str,
    block: u64,
}

impl<'a> Rejects<'a> {
    pub(super) fn new(bad: &'a mut BadRecords, origin: &'a str, block: u64) -> Self {
        Rejects { bad, origin, block }
    }

    /// Applies the job's bad-record policy, which may fail. `number`: the record's 1-based position in the
    /// file, if known. `raw`: bytes that identify the record to users.
    #[cold]
    pub fn reject(&mut self, number: Option<u64>, why: &Undecodable, raw: &[u8]) -> Result<()> {
        if self.bad.fails() {
            let place =
                number.map_or_else(|| format!("byte {}", self.block), |number| format!("record {number}"));
            // The name of the file is added to every error.
            return Err(Error::bad_input(format!("{}: {}", why.0, excerpt(raw))).at(place));
        }
        let (offset, why) = match number {
            Some(number) => (None, Undecodable(format!("record {number}: {}", why.0))),
            None => (Some(self.block), why.clone()),
        };
        self.bad.reject(Place { origin: self.origin, line: None, offset }, &why, raw)
    }
}

/// Calls a library that may panic on corrupt files, and reports a panic as bad input.
pub fn without_panic<T>(call: impl FnOnce() -> Result<T>) -> Result<T> {
    // Any partial state is discarded with the file.
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no reason was given");
        Err(Error::bad_input(format!("the file is damaged: {text}")))
    })
}
