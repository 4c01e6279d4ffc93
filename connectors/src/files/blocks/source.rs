//! The source of files of blocks, for any format.

use std::path::PathBuf;
use std::time::Duration;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{Boundedness, Source};
use flott_schema::{Error, Result};

use super::format::BlockFormat;
use super::reader::BlockReader;
use crate::bad_record::{BadRecords, OnBadRecord};
use crate::files::compression::Compression;
use crate::files::enumerator::FileEnumerator;
use crate::files::listing::{check_readable, list_files};
use crate::files::split::FileSplit;

const SPLIT_BYTES: u64 = 32 << 20;

/// Reads a file, or all files under a folder, block by block, in the format `F`.
///
/// A folder is read with its subfolders, in the order of the paths; names that begin with `.` or `_` are left out.
///
/// With one task the order of records is that of the files; several tasks share files in ranges of bytes, each reading the blocks that begin in its
/// own. A job that goes on from a checkpoint does so inside a block.
#[derive(Clone, Debug)]
pub struct BlockFiles<F> {
    path: PathBuf,
    format: F,
    split_bytes: u64,
    on_bad_record: OnBadRecord,
    interval: Option<Duration>,
}

impl<F: BlockFormat> BlockFiles<F> {
    /// Files in this format.
    pub fn with_format(path: impl Into<PathBuf>, format: F) -> Self {
        BlockFiles {
            path: path.into(),
            format,
            split_bytes: SPLIT_BYTES,
            on_bad_record: OnBadRecord::default(),
            interval: None,
        }
    }

    /// Changes the settings of the format.
    pub fn map_format(mut self, change: impl FnOnce(F) -> F) -> Self {
        self.format = change(self.format);
        self
    }

    /// Files are shared out in ranges of about so many bytes; a block is never cut. Default 32 MiB.
    pub fn split_bytes(mut self, bytes: u64) -> Self {
        self.split_bytes = bytes;
        self
    }

    /// What to do with records that cannot be decoded. A file that is damaged is an error whatever is said here. Default: fail.
    pub fn on_bad_record(mut self, policy: OnBadRecord) -> Self {
        self.on_bad_record = policy;
        self
    }

    /// Never ends: lists the path again whenever `interval` has passed and reads the files that are new. A file that has changed is read again as a
    /// whole, so files should be moved into the folder when they are complete, or be written under a hidden name first.
    pub fn monitor_continuously(mut self, interval: Duration) -> Self {
        self.interval = Some(interval);
        self
    }
}

impl<F: BlockFormat> Source for BlockFiles<F> {
    type Record = F::Record;
    type Split = FileSplit;
    type Enumerator = FileEnumerator;
    type Reader = BlockReader<F::Decoder>;

    fn boundedness(&self) -> Boundedness {
        if self.interval.is_some() { Boundedness::Unbounded } else { Boundedness::Bounded }
    }

    fn check(&self) -> Result<()> {
        check_readable(&self.path)?;
        self.on_bad_record.check()?;
        if self.split_bytes == 0 {
            return Err(Error::configuration("split_bytes must be at least 1"));
        }
        self.format.check()?;
        // No format of blocks has files without a byte. In a watched folder somebody may be about to write one.
        let is_checked = self.interval.is_none() && crate::fs::local(&self.path)?.is_some();
        let files = if is_checked { list_files(&self.path)? } else { Vec::new() };
        match files.iter().find(|file| file.length == 0) {
            Some(file) => Err(Error::bad_input(format!(
                "'{}' is empty; was it written to the end? Write it again, or remove it",
                file.path.display()
            ))),
            None => Ok(()),
        }
    }

    fn enumerator(&self, _parallelism: u32) -> Result<FileEnumerator> {
        // What is compressed are blocks, whatever the name ends in.
        FileEnumerator::new(self.path.clone(), Some(Compression::None), Some(self.split_bytes), self.interval)
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<BlockReader<F::Decoder>> {
        let bad = BadRecords::new(self.on_bad_record.clone(), ctx.metrics.clone());
        Ok(BlockReader::new(self.format.decoder()?, bad))
    }
}
