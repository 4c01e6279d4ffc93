//! The source of line-based files, for any format.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use encoding_rs::Encoding;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{Boundedness, Source};
use flott_schema::{Error, Result};

use super::compression::Compression;
use super::encoding::{MAGIC_BYTES, encoding_named, no_text};
use super::enumerator::FileEnumerator;
use super::format::LineFormat;
use super::listing::{FolderFilter, check_readable, unreadable};
use super::reader::FileReader;
use super::split::FileSplit;
use crate::bad_record::{BadRecords, OnBadRecord};

const SPLIT_BYTES: u64 = 32 << 20;
const MAX_LINE_BYTES: usize = 64 << 20;

/// Reads a file, or all files under a folder, line by line, in the format `F`.
///
/// Folders are read recursively, in path order, with numbers by value (`log-2` before `log-10`).
/// Names that begin with `.` or `_` are skipped, as are editor backups and lock files (`a.csv~`, `~$a.csv`),
/// unless the path names the file itself. Lines end in `\n` or
/// `\r\n`, or in `\r` in files without any `\n`; the last needs no terminator. Files ending in `.gz` or
/// `.zst` are decompressed. UTF-8 and UTF-16 are detected from the start of a file; for other encodings see
/// [`Files::encoding`].
///
/// A single task emits lines in file order; several tasks split files into byte ranges.
#[derive(Clone, Debug)]
pub struct Files<F> {
    path: PathBuf,
    folders: FolderFilter,
    pub(crate) format: F,
    split_bytes: u64,
    max_line_bytes: usize,
    compression: Option<Compression>,
    on_bad_record: OnBadRecord,
    interval: Option<Duration>,
    follows_appends: bool,
    encoding: Option<String>,
}

impl<F: LineFormat> Files<F> {
    /// Files in a custom format.
    pub fn with_format(path: impl Into<PathBuf>, format: F) -> Self {
        Files {
            path: path.into(),
            folders: FolderFilter::default(),
            format,
            split_bytes: SPLIT_BYTES,
            max_line_bytes: MAX_LINE_BYTES,
            compression: None,
            on_bad_record: OnBadRecord::default(),
            interval: None,
            follows_appends: false,
            encoding: None,
        }
    }

    /// Opens only these folders below the path.
    pub fn folders(mut self, filter: FolderFilter) -> Self {
        self.folders = filter;
        self
    }

    /// The approximate split size for uncompressed files. Default 32 MiB.
    pub fn split_bytes(mut self, bytes: u64) -> Self {
        self.split_bytes = bytes;
        self
    }

    /// A line (a record, if it may have several lines) longer than this is an error. Default 64 MiB.
    pub fn max_line_bytes(mut self, bytes: usize) -> Self {
        self.max_line_bytes = bytes;
        self
    }

    /// Sets the compression, regardless of file names.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.compression = Some(compression);
        self
    }

    /// The encoding of files without a byte order mark, as a web label such as `windows-1252`, `utf-16le` or
    /// `shift_jis`. Default: UTF-8.
    pub fn encoding(mut self, name: &str) -> Self {
        self.encoding = Some(name.to_string());
        self
    }

    /// Rejects a binary file. Files in a folder are checked when they are read.
    fn check_text(&self) -> Result<()> {
        let path = &self.path;
        let compression = self.compression.unwrap_or_else(|| Compression::of_input(path));
        if !path.is_file() || compression != Compression::None {
            return Ok(());
        }
        let mut head = Vec::with_capacity(MAGIC_BYTES);
        let read = File::open(path).and_then(|file| file.take(MAGIC_BYTES as u64).read_to_end(&mut head));
        read.map_err(|error| unreadable(path, error))?;
        no_text(&head).map_or(Ok(()), |what| {
            Err(Error::bad_input(format!("'{}' is not text: it is {what}", path.display())))
        })
    }

    fn named_encoding(&self) -> Result<Option<&'static Encoding>> {
        self.encoding.as_deref().map(encoding_named).transpose()
    }

    /// What to do with lines that cannot be decoded. Default: fail.
    pub fn on_bad_record(mut self, policy: OnBadRecord) -> Self {
        self.on_bad_record = policy;
        self
    }

    /// Makes the source unbounded: lists the path every `interval` and reads new files. A changed file is
    /// read again in full, so move files into the folder when they are complete, or write them under a hidden
    /// name first. Or use [`Files::follow_appends`].
    pub fn monitor_continuously(mut self, interval: Duration) -> Self {
        self.interval = Some(interval);
        self
    }

    /// Reads each line of a monitored folder once, as a SQL table does. A file that has grown gives only its new
    /// lines, and one that was touched or renamed gives none. A rewritten file is read again, with a warning.
    pub fn follow_appends(mut self) -> Self {
        self.follows_appends = true;
        self
    }
}

impl<F: LineFormat> Source for Files<F> {
    type Record = F::Record;
    type Split = FileSplit;
    type Enumerator = FileEnumerator;
    type Reader = FileReader<F::Decoder>;

    fn boundedness(&self) -> Boundedness {
        if self.interval.is_some() { Boundedness::Unbounded } else { Boundedness::Bounded }
    }

    fn check(&self) -> Result<()> {
        check_readable(&self.path)?;
        self.check_text()?;
        self.on_bad_record.check()?;
        for (setting, value) in
            [("split_bytes", self.split_bytes), ("max_line_bytes", self.max_line_bytes as u64)]
        {
            if value == 0 {
                return Err(Error::configuration(format!("{setting} must be at least 1")));
            }
        }
        self.named_encoding()?;
        self.format.check()
    }

    fn enumerator(&self, _parallelism: u32) -> Result<FileEnumerator> {
        let split_bytes = self.format.is_splittable().then_some(self.split_bytes);
        let mut enumerator = FileEnumerator::in_folders(
            self.path.clone(),
            self.folders.clone(),
            self.compression,
            split_bytes,
            self.interval,
        )?;
        if self.follows_appends {
            enumerator.follow(self.format.layout(), self.named_encoding()?);
        }
        Ok(enumerator)
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<FileReader<F::Decoder>> {
        let bad = BadRecords::new(self.on_bad_record.clone(), ctx.metrics.clone());
        let reader = FileReader::new(self.format.decoder(), bad, self.max_line_bytes);
        Ok(reader.encoding(self.named_encoding()?))
    }
}
