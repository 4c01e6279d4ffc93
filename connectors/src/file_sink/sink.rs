//! The sink that writes part files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use derive_where::derive_where;
use flott_dataflow::batch::Record;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::function::Function;
use flott_dataflow::sink::{GlobalCommitter, Sink};
use flott_schema::{Error, Result};

use super::buckets::Buckets;
use super::commit::{FileCommittable, FileCommitter};
use super::encoder::{EncodeWith, Encoder, LineEncoder};
use super::folders::check_writable;
use super::lineage::Lineage;
use super::manifests::ManifestCommitter;
use super::writer::{DEFAULT_PREFIX, FileWriter, Rolling, check_folder};
use crate::csv::CsvEncoder;
use crate::files::{Compression, is_data};
use crate::json::JsonEncoder;

/// Writes records to files `part-<task>-<number><suffix>` in a folder, or in folders below it.
///
/// A file is written under a hidden name, `.part-<task>-<number>.inprogress.<token>`, and is renamed when it
/// is complete, durable and committed, so readers see only complete files. Files of earlier runs are kept:
/// new files get higher numbers.
///
/// A file rolls on size, age or inactivity, at the end of input, and at every checkpoint.
///
/// With checkpoints, each record is in visible files exactly once: a file is renamed when its checkpoint
/// completes, and after a failure uncommitted output is removed and written again. Names are then
/// `part-<task>-<token>-<number><suffix>`, with a new token for each start of a task.
///
/// ```
/// use std::time::Duration;
/// use flott_connectors::file_sink::{Buckets, FileSink};
/// use flott_connectors::files::Compression;
/// let sink = FileSink::json("out/clicks")
///     .buckets(Buckets::by(|click: &(String, u64)| format!("user={}", click.0)))
///     .compression(Compression::Zstd)
///     .roll_at_bytes(64 << 20)
///     .roll_after(Duration::from_secs(600));
/// ```
#[derive_where(Clone; E)]
pub struct FileSink<T, E> {
    folder: PathBuf,
    encoder: E,
    prefix: String,
    suffix: String,
    compression: Compression,
    buckets: Buckets<T>,
    rolling: Rolling,
    commit_when_rolled: bool,
    manifests: bool,
}

impl<T> FileSink<T, LineEncoder> {
    /// One line per record, formatted with `Display`.
    pub fn lines(folder: impl Into<PathBuf>) -> Self {
        Self::new(folder, LineEncoder, "")
    }
}

impl<T> FileSink<T, CsvEncoder> {
    /// Comma-separated values, with a header if records are structs. Names end in `.csv`.
    pub fn csv(folder: impl Into<PathBuf>) -> Self {
        Self::new(folder, CsvEncoder::default(), ".csv")
    }
}

impl<T> FileSink<T, JsonEncoder> {
    /// One line of JSON per record. Names end in `.jsonl`.
    pub fn json(folder: impl Into<PathBuf>) -> Self {
        Self::new(folder, JsonEncoder, ".jsonl")
    }
}

impl<T, F: FnMut(&T, &mut Vec<u8>) -> Result<()> + Function> FileSink<T, EncodeWith<F>> {
    /// Encodes each record with `encode`.
    pub fn encode_with(folder: impl Into<PathBuf>, encode: F) -> Self {
        Self::new(folder, EncodeWith(encode), "")
    }
}

impl<T, E> FileSink<T, E> {
    /// Files in `folder` with a custom encoder, and names that end in `suffix`.
    pub fn new(folder: impl Into<PathBuf>, encoder: E, suffix: &str) -> Self {
        FileSink {
            folder: folder.into(),
            encoder,
            prefix: DEFAULT_PREFIX.to_string(),
            suffix: suffix.to_string(),
            compression: Compression::None,
            buckets: Buckets::None,
            rolling: Rolling::default(),
            commit_when_rolled: true,
            manifests: false,
        }
    }

    /// Begins the names of files in place of `part`. A `-` follows it.
    pub fn prefix(mut self, prefix: &str) -> Self {
        self.prefix = prefix.to_string();
        self
    }

    /// The file name suffix, including its dot. The compression suffix follows it.
    pub fn suffix(mut self, suffix: &str) -> Self {
        self.suffix = suffix.to_string();
        self
    }

    /// Compresses the files. Default: no.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.compression = compression;
        self
    }

    /// Partitions records into folders. Default: one folder.
    pub fn buckets(mut self, buckets: Buckets<T>) -> Self {
        self.buckets = buckets;
        self
    }

    /// Rolls a file at about this size. Default 128 MiB.
    pub fn roll_at_bytes(mut self, bytes: u64) -> Self {
        self.rolling.max_bytes = bytes;
        self
    }

    /// Rolls a file this long after its first record. Default 60 seconds.
    pub fn roll_after(mut self, interval: Duration) -> Self {
        self.rolling.interval_ms = millis(interval);
        self
    }

    /// Rolls a file after this long without a write. Default 60 seconds.
    pub fn roll_after_inactivity(mut self, interval: Duration) -> Self {
        self.rolling.inactivity_ms = millis(interval);
        self
    }

    /// Whether a job without checkpoints makes a file visible as soon as it rolls; with `false`, all become
    /// visible at the end of input. After a failure, the next attempt writes already visible output again.
    /// Ignored in a job with checkpoints, where files become visible with the checkpoint. Default: yes.
    pub fn commit_when_rolled(mut self, yes: bool) -> Self {
        self.commit_when_rolled = yes;
        self
    }

    /// Whether the files that all tasks commit with a checkpoint are listed in
    /// `_manifests/<checkpoint>-<job>.json`, written once all are visible: see [`Manifest`](super::Manifest).
    /// One task, the global committer, then commits them. A job without checkpoints makes its files visible
    /// at the end of input, with one manifest. Default: no.
    pub fn manifests(mut self, yes: bool) -> Self {
        self.manifests = yes;
        self
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX).max(1)
}

/// Rejects paths that a committable cannot store.
pub fn check_utf8(path: &Path) -> Result<()> {
    match path.to_str() {
        Some(_) => Ok(()),
        None => Err(Error::configuration(format!("output path '{}' is not UTF-8", path.display()))),
    }
}

impl<T: Record, E: Encoder<T>> Sink<T> for FileSink<T, E> {
    type Committable = FileCommittable;
    type Writer = FileWriter<T, E>;
    type Committer = FileCommitter;

    fn check(&self) -> Result<()> {
        check_utf8(&self.folder)?;
        if self.suffix.contains('/') {
            return Err(Error::configuration(format!(
                "suffix '{}' of output files has a '/' in it",
                self.suffix
            )));
        }
        if self.prefix.is_empty() || self.prefix.contains(['/', '\\']) || !is_data(&self.prefix) {
            return Err(Error::configuration(format!(
                "prefix '{}' of output files is empty, has a slash, or would hide them from readers",
                self.prefix
            ))
            .with_remedy("begin it with a letter or a digit, as in 'orders'"));
        }
        self.encoder.check()?;
        if self.encoder.has_footer() && self.compression != Compression::None {
            return Err(Error::configuration("this format compresses inside its files")
                .with_remedy("set the compression of its encoder, not that of the sink"));
        }
        check_writable(&self.folder)
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<FileWriter<T, E>> {
        let Some(state) = &ctx.state else { return Ok(self.writer_with(None, ctx)) };
        let lineage = if state.is_restored() { Lineage::fresh(ctx) } else { Lineage::first(ctx) };
        self.remove_leftovers(&lineage)?;
        Ok(self.writer_with(Some(lineage), ctx))
    }

    fn restore_writer(&self, ctx: &OperatorContext, state: Vec<Vec<u8>>) -> Result<FileWriter<T, E>> {
        let found: Vec<Lineage> = state.iter().map(|item| Lineage::decoded(item)).collect::<Result<_>>()?;
        let own: Vec<Lineage> = found.into_iter().filter(|lineage| lineage.job == ctx.task.job).collect();
        own.iter().try_for_each(|lineage| self.remove_leftovers(lineage))?;
        if let Some(lineage) = own.into_iter().next() {
            return Ok(self.writer_with(Some(lineage), ctx));
        }
        let lineage = Lineage::first(ctx);
        self.remove_leftovers(&lineage)?;
        Ok(self.writer_with(Some(lineage), ctx))
    }

    fn committer(&self, _ctx: &OperatorContext) -> Result<FileCommitter> {
        Ok(FileCommitter)
    }

    fn global_committer(&self) -> Option<Box<dyn GlobalCommitter<Committable = FileCommittable>>> {
        self.manifests.then(|| Box::new(ManifestCommitter::new(self.folder.clone())) as Box<_>)
    }
}

impl<T: Record, E: Encoder<T>> FileSink<T, E> {
    /// For a job without snapshots: a writer that commits nothing itself, and removes the files of earlier attempts.
    #[doc(hidden)]
    pub fn deferring_writer(&self, ctx: &OperatorContext) -> Result<FileWriter<T, E>> {
        let lineage = Lineage::first(ctx);
        if ctx.task.attempt > 0 {
            self.remove_leftovers(&lineage)?;
        }
        Ok(self.writer_with(Some(lineage), ctx))
    }

    fn remove_leftovers(&self, lineage: &Lineage) -> Result<()> {
        check_folder(&self.folder)?;
        lineage.remove_leftovers(&self.folder, !matches!(self.buckets, Buckets::None))
    }

    fn writer_with(&self, lineage: Option<Lineage>, ctx: &OperatorContext) -> FileWriter<T, E> {
        let suffix = format!("{}{}", self.suffix, self.compression.suffix());
        FileWriter::new(
            self.folder.clone(),
            suffix,
            self.encoder.clone(),
            self.compression,
            self.buckets.clone(),
            self.rolling,
            self.commit_when_rolled && !self.manifests,
            lineage,
            ctx,
        )
        .with_prefix(&self.prefix)
    }
}
