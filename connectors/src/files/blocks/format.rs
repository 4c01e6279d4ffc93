//! What a format of blocks has to say.

use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

use flott_dataflow::batch::Record;
use flott_schema::{Error, Result};

use crate::bad_record::{BadRecords, Place, Undecodable, excerpt};
use crate::fs::InputFile;

/// How files of blocks become records.
pub trait BlockFormat: Clone + Send + 'static {
    /// What is read.
    type Record: Record;
    /// Decodes in one task.
    type Decoder: BlockDecoder<Record = Self::Record>;

    /// Refuses settings that make no sense, before the job starts.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// A decoder.
    fn decoder(&self) -> Result<Self::Decoder>;
}

/// A file to read, open at its beginning.
#[derive(Debug)]
#[non_exhaustive]
pub struct BlockFile<F = File> {
    /// The file.
    pub file: F,
    /// Its length when it was listed, at least one byte. It may have grown since; what is behind does not count.
    pub length: u64,
    /// Where it is.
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

/// How far a block is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockProgress {
    /// So many rows of the block are behind, whether they gave records or not; there are more.
    At(u64),
    /// The block is read. The next one begins at this offset or behind it, if there is one.
    Ended(u64),
}

/// Decodes the blocks of one file after the other.
///
/// An error fails the job; it says what is wrong, and the file's name is added to it. A record that alone cannot be decoded goes to
/// [`Rejects`]. Calls of a library that may panic on damaged files stand in [`without_panic`].
pub trait BlockDecoder: 'static {
    /// What comes out.
    type Record;

    /// Opens a file, and forgets the one before.
    fn open(&mut self, file: BlockFile) -> Result<()>;

    /// The same for a file that may be remote. The default downloads a remote file whole; override it to fetch only the blocks that are read.
    fn open_input(&mut self, file: BlockFile<InputFile>) -> Result<()> {
        self.open(BlockFile::new(file.file.into_local()?, file.length, file.path))
    }

    /// Goes to the first block that begins at `offset` or behind it, and past its first `skip` rows. Answers where the block begins; `None` if
    /// there is none up to the end of the file. That must follow from the file and the offset alone, so that all tasks agree.
    fn go_to(&mut self, offset: u64, skip: u64) -> Result<Option<u64>>;

    /// Appends up to `max` records of the block, and goes over a few thousand rows at most. Called only after `go_to` has found a block, and until
    /// that has ended.
    fn read(
        &mut self,
        max: usize,
        records: &mut Vec<Self::Record>,
        rejects: &mut Rejects<'_>,
    ) -> Result<BlockProgress>;

    /// How many records make a batch, where each is large. Default: as many as the task asks for.
    fn batch_records_max(&self) -> usize {
        usize::MAX
    }
}

/// Where records go that cannot be decoded.
pub struct Rejects<'a> {
    bad: &'a mut BadRecords,
    origin: &'a str,
    block: u64,
}

impl<'a> Rejects<'a> {
    pub(super) fn new(bad: &'a mut BadRecords, origin: &'a str, block: u64) -> Self {
        Rejects { bad, origin, block }
    }

    /// Deals with one bad record as the job wants it, or fails. `number`: which one of the file it is, from 1, where that is known. `raw`: what
    /// people may know it by.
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

/// Calls a library that may panic on damaged files; then the file is bad input.
pub fn without_panic<T>(call: impl FnOnce() -> Result<T>) -> Result<T> {
    // What was half done is given up with the file.
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no reason was given");
        Err(Error::bad_input(format!("the file is damaged: {text}")))
    })
}
