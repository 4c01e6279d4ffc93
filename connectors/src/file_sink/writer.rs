//! Writes the part files of one task.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use flott_dataflow::batch::Batch;
use flott_dataflow::context::{OperatorContext, TaskContext};
use flott_dataflow::sink::SinkWriter;
use flott_dataflow::snapshot::Background;
use flott_schema::{Error, Result};

use super::buckets::{BucketRuns, Buckets};
use super::commit::FileCommittable;
use super::encoder::Encoder;
use super::folders::{children, unique_token};
use super::lineage::Lineage;
use super::part_file::{FinishedFile, PartFile};
use super::unsynced::Unsynced;
use crate::files::Compression;
use crate::fs;

pub(super) const DEFAULT_PREFIX: &str = "part";
/// Records written between checks of a file's size.
const RECORDS_PER_LOOK: usize = 256;
/// Limit on open files. Above it, the least recently written file rolls.
const OPEN_FILES_MAX: usize = 256;
/// Limit on remembered buckets without an open file.
const IDLE_BUCKETS_MAX: usize = 1024;
/// Memory budget for the encoders of all open files. Above it, the largest flushes a block.
const HELD_BYTES_MAX: usize = 256 << 20;

/// The rolling policy.
#[derive(Clone, Copy, Debug)]
pub struct Rolling {
    pub max_bytes: u64,
    /// Since the first record.
    pub interval_ms: i64,
    /// Since the last record.
    pub inactivity_ms: i64,
}

impl Default for Rolling {
    fn default() -> Self {
        Rolling { max_bytes: 128 << 20, interval_ms: 60_000, inactivity_ms: 60_000 }
    }
}

impl Rolling {
    fn deadline_ms<E>(&self, part: &PartFile<E>) -> i64 {
        let by_age = part.opened_ms.saturating_add(self.interval_ms);
        by_age.min(part.written_ms.saturating_add(self.inactivity_ms))
    }
}

/// Writes records to the files of their buckets.
pub struct FileWriter<T, E> {
    folder: PathBuf,
    prefix: String,
    suffix: String,
    encoder: E,
    compression: Compression,
    runs: BucketRuns<T>,
    pub(super) rolling: Rolling,
    commit_when_rolled: bool,
    task: Rc<TaskContext>,
    token: String,
    /// Set if the job takes snapshots.
    lineage: Option<Lineage>,
    /// Set if names must sort in the order of writing. It leads them, and exceeds those of earlier writers.
    generation: Option<u64>,
    /// Files by bucket; `None` for a bucket that has none at the moment.
    parts: HashMap<String, Option<PartFile<E>>>,
    open_count: usize,
    /// Bytes buffered by the encoders of all open files.
    held_bytes: usize,
    /// Number of the next file, in all buckets.
    next_number: u64,
    /// Complete and not committed.
    finished: Vec<FinishedFile>,
    unsynced: Unsynced,
    /// No file is due to roll before this time.
    deadline_ms: i64,
}

impl<T, E: Encoder<T>> FileWriter<T, E> {
    /// A writer for one task. If the job takes snapshots, the writer has a lineage and only snapshots make
    /// files visible.
    pub fn new(
        folder: PathBuf,
        suffix: String,
        encoder: E,
        compression: Compression,
        buckets: Buckets<T>,
        rolling: Rolling,
        commit_when_rolled: bool,
        lineage: Option<Lineage>,
        ctx: &OperatorContext,
    ) -> Self {
        FileWriter {
            folder,
            prefix: DEFAULT_PREFIX.into(),
            suffix,
            encoder,
            compression,
            runs: BucketRuns::new(buckets),
            rolling,
            commit_when_rolled: commit_when_rolled && lineage.is_none(),
            task: ctx.task.clone(),
            token: unique_token(),
            lineage,
            generation: None,
            parts: HashMap::new(),
            open_count: 0,
            held_bytes: 0,
            next_number: 0,
            finished: Vec::new(),
            unsynced: Unsynced::default(),
            deadline_ms: i64::MAX,
        }
    }

    pub(super) fn with_prefix(mut self, prefix: &str) -> Self {
        self.prefix = prefix.into();
        self
    }

    /// Names files so that they sort after those of earlier attempts and jobs, at any parallelism.
    #[doc(hidden)]
    pub fn name_in_order(&mut self) {
        // A listing can miss a file that is being committed, and a clock can be behind, so both count.
        self.generation = Some(u64::try_from(self.task.now_ms()).unwrap_or_default());
    }

    /// Like `prepare_commit`, with the bytes of each file.
    #[doc(hidden)]
    pub fn prepare_with_sizes(&mut self) -> Result<Vec<(FileCommittable, u64)>> {
        self.unsynced.check()?;
        self.roll_where(|_| true)?;
        self.deadline_ms = i64::MAX;
        let finished = std::mem::take(&mut self.finished).into_iter();
        Ok(finished
            .map(|file| {
                file.hidden.keep();
                (file.committable, file.bytes)
            })
            .collect())
    }

    /// Writes records of the bucket that `runs` found last.
    fn write_run(&mut self, mut records: &[T], now_ms: i64) -> Result<()> {
        while !records.is_empty() {
            let (now, later) = records.split_at(records.len().min(RECORDS_PER_LOOK));
            if !matches!(self.parts.get(self.runs.name()), Some(Some(_))) {
                self.open(now_ms)?;
            }
            let Some(Some(part)) = self.parts.get_mut(self.runs.name()) else {
                return Err(Error::internal("a part file was opened and is not there"));
            };
            let held_before = part.held_bytes;
            part.write(now, &mut self.encoder, now_ms)?;
            self.held_bytes = self.held_bytes - held_before + part.held_bytes;
            if part.byte_count() >= self.rolling.max_bytes {
                let bucket = self.runs.name().to_string();
                self.roll(&bucket)?;
            }
            while self.held_bytes > HELD_BYTES_MAX {
                self.end_largest_block()?;
            }
            records = later;
        }
        Ok(())
    }

    /// Opens a file in the bucket that `runs` found last.
    fn open(&mut self, now_ms: i64) -> Result<()> {
        if self.open_count >= OPEN_FILES_MAX {
            self.roll_idlest()?;
        }
        let bucket = self.runs.name().to_string();
        let folder = if bucket.is_empty() { self.folder.clone() } else { self.folder.join(&bucket) };
        let (prefix, subtask) = (&self.prefix, self.task.subtask);
        if !self.parts.contains_key(&bucket) {
            check_folder(&folder)?;
            if let Some(generation) = &mut self.generation {
                *generation = next_free_number(&folder, &format!("{prefix}-"))?.max(*generation);
            } else if self.lineage.is_none() {
                self.next_number =
                    self.next_number.max(next_free_number(&folder, &format!("{prefix}-{subtask}-"))?);
            }
            if self.parts.len() > IDLE_BUCKETS_MAX {
                self.parts.retain(|_, part| part.is_some());
            }
        }
        let generation = self.generation.map(|generation| format!("{generation}-")).unwrap_or_default();
        let (name, mark) = match &mut self.lineage {
            // The token is unique to this writer, so names never repeat, whichever snapshot is restored.
            Some(lineage) => {
                let name =
                    format!("{prefix}-{generation}{subtask}-{}-{}", &self.token[..8], lineage.next_number);
                lineage.next_number += 1;
                (name, &lineage.name)
            }
            None => {
                let name = format!("{prefix}-{generation}{subtask}-{}", self.next_number);
                self.next_number += 1;
                (name, &self.token)
            }
        };
        let committable = FileCommittable {
            in_progress: folder.join(format!(".{name}.inprogress.{mark}")),
            finished: folder.join(format!("{name}{}", self.suffix)),
            replace: false,
            superseded: Vec::new(),
        };
        let part = PartFile::create(committable, self.compression, now_ms)?.with_encoder::<T>(&self.encoder);
        self.deadline_ms = self.deadline_ms.min(self.rolling.deadline_ms(&part));
        self.open_count += 1;
        self.parts.insert(bucket, Some(part));
        Ok(())
    }

    /// Flushes the encoder with the largest buffer.
    fn end_largest_block(&mut self) -> Result<()> {
        let largest = self.parts.values_mut().flatten().max_by_key(|part| part.held_bytes);
        let Some(part) = largest.filter(|part| part.held_bytes > 0) else {
            self.held_bytes = 0;
            return Ok(());
        };
        let held_before = part.held_bytes;
        part.end_block::<T>()?;
        if part.held_bytes >= held_before {
            return Err(Error::user(
                "the encoder of a file holds as much memory after the end of a block as before",
            ));
        }
        self.held_bytes = self.held_bytes - held_before + part.held_bytes;
        Ok(())
    }

    /// Completes the file of a bucket.
    fn roll(&mut self, bucket: &str) -> Result<()> {
        let Some(part) = self.parts.get_mut(bucket).and_then(Option::take) else { return Ok(()) };
        self.open_count -= 1;
        self.held_bytes -= part.held_bytes;
        let finished = part.finish::<T>(&self.unsynced)?;
        if self.commit_when_rolled {
            self.unsynced.sync()?;
            finished.committable.commit(false)?;
            finished.hidden.keep();
        } else {
            self.finished.push(finished);
        }
        Ok(())
    }

    fn roll_where(&mut self, due: impl Fn(&PartFile<E>) -> bool) -> Result<()> {
        let open = self.parts.iter().filter_map(|(bucket, part)| Some((bucket, part.as_ref()?)));
        let mut buckets: Vec<String> =
            open.filter(|(_, part)| due(part)).map(|(bucket, _)| bucket.clone()).collect();
        buckets.sort();
        buckets.iter().try_for_each(|bucket| self.roll(bucket))
    }

    fn roll_idlest(&mut self) -> Result<()> {
        let open = self.parts.iter().filter_map(|(bucket, part)| Some((part.as_ref()?.written_ms, bucket)));
        match open.min().map(|(_, bucket)| bucket.clone()) {
            Some(bucket) => self.roll(&bucket),
            None => Ok(()),
        }
    }
}

/// Rejects a folder if it or an ancestor is a file. This needs a manual fix, so the job must not retry.
pub fn check_folder(folder: &Path) -> Result<()> {
    let Some(folder) = &fs::local(folder)? else { return Ok(()) };
    match folder.ancestors().find(|path| path.exists()).filter(|path| !path.is_dir()) {
        Some(file) => Err(Error::configuration(format!(
            "cannot write to folder '{}': '{}' is a file",
            folder.display(),
            file.display()
        ))
        .with_remedy("specify another folder, or move the file")),
        None => Ok(()),
    }
}

/// The next number after those that follow `start` in the names of `folder`'s files, finished or not.
fn next_free_number(folder: &Path, start: &str) -> Result<u64> {
    let mut next = 0;
    for fs::Child { name, .. } in children(folder)? {
        let name = name.to_string_lossy();
        let name = name.strip_prefix('.').unwrap_or(&name);
        let Some(rest) = name.strip_prefix(start) else { continue };
        let digits = rest.find(|character: char| !character.is_ascii_digit()).unwrap_or(rest.len());
        if let Ok(number) = rest[..digits].parse::<u64>() {
            next = next.max(number.saturating_add(1));
        }
    }
    Ok(next)
}

impl<T: 'static, E: Encoder<T>> SinkWriter<T> for FileWriter<T, E> {
    type Committable = FileCommittable;

    fn write(&mut self, batch: Batch<T>) -> Result<()> {
        let now_ms = self.task.now_ms();
        let Batch { records, timestamps } = batch;
        let mut start = 0;
        while start < records.len() {
            let end = self.runs.run_end(&records, &timestamps, start, now_ms)?;
            self.write_run(&records[start..end], now_ms)?;
            start = end;
        }
        Ok(())
    }

    fn next_deadline_ms(&self) -> i64 {
        self.deadline_ms
    }

    fn on_deadline(&mut self, now_ms: i64) -> Result<()> {
        let rolling = self.rolling;
        self.roll_where(|part| rolling.deadline_ms(part) <= now_ms)?;
        let open = self.parts.values().flatten();
        self.deadline_ms = open.map(|part| rolling.deadline_ms(part)).min().unwrap_or(i64::MAX);
        Ok(())
    }

    fn prepare_commit(&mut self, _end_of_input: bool) -> Result<Vec<FileCommittable>> {
        Ok(self.prepare_with_sizes()?.into_iter().map(|(file, _)| file).collect())
    }

    fn unfinished(&mut self) -> Option<Background> {
        Some(self.unsynced.work())
    }

    fn snapshot(&mut self, _checkpoint: u64) -> Result<Vec<Vec<u8>>> {
        self.lineage.iter().map(Lineage::encoded).collect()
    }

    fn close(&mut self) -> Result<()> {
        // Dropping the files deletes them.
        self.parts.clear();
        self.finished.clear();
        (self.open_count, self.held_bytes) = (0, 0);
        Ok(())
    }
}
