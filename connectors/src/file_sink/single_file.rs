//! The sink that writes a whole result to one file.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use flott_dataflow::batch::{Batch, Record};
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::{OperatorContext, TaskContext};
use flott_dataflow::function::Function;
use flott_dataflow::sink::{Sink, SinkWriter};
use flott_dataflow::snapshot::Background;
use flott_schema::ids::JobId;
use flott_schema::{Error, Result};

use super::commit::{FileCommittable, FileCommitter};
use super::encoder::{EncodeWith, Encoder, LineEncoder};
use super::folders::{check_writable, exists, remove_if_there, siblings, unique_token};
use super::lineage::Lineage;
use super::part_file::{PartFile, Persisted};
use super::sink::check_utf8;
use super::unsynced::Unsynced;
use super::writer::check_folder;
use crate::csv::CsvEncoder;
use crate::files::Compression;
use crate::json::JsonEncoder;

/// Writes all records to one file, in the order in which they arrive; set the parallelism and max parallelism of the sink to 1.
///
/// The file appears atomically at the end of input, replacing any file of that name. Without records it is
/// empty. A name that ends in `.gz` or `.zst` enables compression. Use it for jobs that finish or are stopped
/// with `--drain`.
///
/// With checkpoints, each record is in the file exactly once: output goes to a hidden sibling file until the
/// end, and a checkpoint stores its length. A restored job continues with a copy of that prefix. The hidden
/// file is not part of the checkpoint: a savepoint is restorable only while that file exists, and the job
/// removes it at the end of input.
///
/// ```
/// use flott_connectors::file_sink::SingleFile;
/// let counts = SingleFile::lines("counts.txt");
/// let table = SingleFile::csv("counts.csv.gz").keep_existing();
/// ```
#[derive(Clone, Debug)]
pub struct SingleFile<E> {
    path: PathBuf,
    encoder: E,
    replace: bool,
}

impl SingleFile<LineEncoder> {
    /// One line per record, formatted with `Display`.
    pub fn lines(path: impl Into<PathBuf>) -> Self {
        Self::new(path, LineEncoder)
    }
}

impl SingleFile<CsvEncoder> {
    /// Comma-separated values, with a header if records are structs.
    pub fn csv(path: impl Into<PathBuf>) -> Self {
        Self::new(path, CsvEncoder::default())
    }
}

impl SingleFile<JsonEncoder> {
    /// One line of JSON per record.
    pub fn json(path: impl Into<PathBuf>) -> Self {
        Self::new(path, JsonEncoder)
    }
}

impl<F: Function> SingleFile<EncodeWith<F>> {
    /// Encodes each record with `encode`.
    pub fn encode_with(path: impl Into<PathBuf>, encode: F) -> Self {
        Self::new(path, EncodeWith(encode))
    }
}

impl<E> SingleFile<E> {
    /// A file with a custom encoder.
    pub fn new(path: impl Into<PathBuf>, encoder: E) -> Self {
        let path = path.into();
        // A `file://` URI gets the checks of a local path.
        let path = crate::fs::local(&path).ok().flatten().unwrap_or(path);
        SingleFile { path, encoder, replace: true }
    }

    /// Fails, before the job runs, if there is a file of that name.
    pub fn keep_existing(mut self) -> Self {
        self.replace = false;
        self
    }

    /// A folder cannot be overwritten, so retries would not help.
    fn check_no_folder(&self) -> Result<()> {
        match self.path.file_name().is_none() || self.path.is_dir() {
            true => Err(Error::configuration(format!("output file '{}' is a folder", self.path.display()))
                .with_remedy("specify a file in it")),
            false => Ok(()),
        }
    }

    /// The name prefix of this job's hidden files.
    fn hidden_start(&self, ctx: &OperatorContext) -> String {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        match &ctx.state {
            None => format!(".{name}.inprogress."),
            Some(_) => format!(".{name}.inprogress.{}.", Lineage::first(ctx).name),
        }
    }

    fn new_writer<T>(&self, ctx: &OperatorContext) -> Result<SingleFileWriter<E>>
    where
        E: Encoder<T>,
    {
        let parallelism = ctx.task.parallelism;
        if parallelism != 1 {
            return Err(Error::graph(format!(
                "'{}' is one file and has {parallelism} writers",
                self.path.display()
            ))
            .with_remedy("set parallelism(1) on its sink, and max_parallelism(1) to keep it on a rescale"));
        }
        self.check_no_folder()?;
        check_folder(self.path.parent().unwrap_or(Path::new("")))?;
        if ctx.state.is_some() && crate::fs::local(&self.path)?.is_none() {
            return Err(Error::graph(format!(
                "'{}' is one remote file, which cannot be appended to after a checkpoint",
                self.path.display()
            ))
            .with_remedy("write part files (FileSink), or run the job in batch mode"));
        }
        if !self.replace && crate::fs::local(&self.path)?.is_none() && exists(&self.path)? {
            let path = self.path.display();
            return Err(Error::configuration(format!("output file '{path}' already exists"))
                .with_remedy("remove it first"));
        }
        if self.encoder.has_footer() && ctx.state.is_some() {
            return Err(Error::graph(format!(
                "'{}' is one file of a format that ends in a footer, which cannot be appended to after a checkpoint",
                self.path.display()
            ))
            .with_remedy("write part files (FileSink), or run the job without checkpoints"));
        }
        Ok(SingleFileWriter {
            sink: self.clone(),
            part: None,
            task: ctx.task.clone(),
            hidden_start: self.hidden_start(ctx),
            takes_snapshots: ctx.state.is_some(),
            persisted: None,
            unsynced: Unsynced::default(),
        })
    }
}

/// State of the writer; frozen.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SingleFileState {
    /// The owning job. Other jobs leave its file alone.
    job: JobId,
    written: Persisted,
}

impl<T: Record, E: Encoder<T>> Sink<T> for SingleFile<E> {
    type Committable = FileCommittable;
    type Writer = SingleFileWriter<E>;
    type Committer = FileCommitter;

    fn check(&self) -> Result<()> {
        check_utf8(&self.path)?;
        crate::fs::local(&self.path)?;
        self.check_no_folder()?;
        self.encoder.check()?;
        let path = self.path.display();
        if self.encoder.has_footer() && Compression::of_path(&self.path) != Compression::None {
            return Err(Error::configuration(format!(
                "the name of '{path}' asks for a compressed file, and this format compresses internally"
            ))
            .with_remedy("set the compression of its encoder"));
        }
        // The rename would replace it: right for a file, wrong for a device, a pipe or a link.
        if let Ok(there) = std::fs::symlink_metadata(&self.path)
            && !there.is_file()
        {
            return Err(Error::configuration(format!("output file '{path}' is not a regular file"))
                .with_remedy("specify another"));
        }
        if !self.replace && self.path.exists() {
            return Err(Error::configuration(format!("output file '{path}' already exists"))
                .with_remedy("remove it first"));
        }
        check_writable(self.path.parent().unwrap_or(Path::new("")))
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<SingleFileWriter<E>> {
        let writer = self.new_writer::<T>(ctx)?;
        if ctx.state.is_some() {
            // Remove leftovers of earlier attempts, which no snapshot references.
            let left = siblings(&self.path, &writer.hidden_start)?;
            left.iter().try_for_each(|path| remove_if_there(path))?;
        }
        Ok(writer)
    }

    fn restore_writer(&self, ctx: &OperatorContext, state: Vec<Vec<u8>>) -> Result<SingleFileWriter<E>> {
        let mut writer = self.new_writer::<T>(ctx)?;
        let Some(item) = state.first() else { return Ok(writer) };
        let SingleFileState { job, written } = decode_value(item)?;
        let own = job == ctx.task.job;
        let mut committable = writer.committable();
        committable.superseded.extend(own.then(|| written.path.clone()));
        let kept = [written.path.clone(), committable.in_progress.clone()];
        let compression = Compression::of_path(&self.path);
        writer.part = Some(PartFile::resume(committable, compression, ctx.task.now_ms(), &written)?);
        for path in siblings(&self.path, &writer.hidden_start)? {
            if !kept.contains(&path) {
                remove_if_there(&path)?;
            }
        }
        Ok(writer)
    }

    fn committer(&self, _ctx: &OperatorContext) -> Result<FileCommitter> {
        Ok(FileCommitter)
    }
}

/// Writes the file.
pub struct SingleFileWriter<E> {
    sink: SingleFile<E>,
    part: Option<PartFile<E>>,
    task: Rc<TaskContext>,
    hidden_start: String,
    takes_snapshots: bool,
    /// As of the last barrier.
    persisted: Option<Persisted>,
    unsynced: Unsynced,
}

impl<E> SingleFileWriter<E> {
    fn committable(&self) -> FileCommittable {
        FileCommittable {
            in_progress: self.sink.path.with_file_name(format!("{}{}", self.hidden_start, unique_token())),
            finished: self.sink.path.clone(),
            replace: self.sink.replace,
            superseded: Vec::new(),
        }
    }

    /// The file, which is created when it is first needed.
    fn take_part<T>(&mut self) -> Result<PartFile<E>>
    where
        E: Encoder<T>,
    {
        match self.part.take() {
            Some(part) => Ok(part),
            None => {
                let compression = Compression::of_path(&self.sink.path);
                let part = PartFile::create(self.committable(), compression, self.task.now_ms())?;
                Ok(part.with_encoder::<T>(&self.sink.encoder))
            }
        }
    }
}

impl<T, E: Encoder<T>> SinkWriter<T> for SingleFileWriter<E> {
    type Committable = FileCommittable;

    fn write(&mut self, batch: Batch<T>) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let now_ms = self.task.now_ms();
        let mut part = self.take_part::<T>()?;
        part.write(&batch.records, &mut self.sink.encoder, now_ms)?;
        self.part = Some(part);
        Ok(())
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<FileCommittable>> {
        self.unsynced.check()?;
        self.persisted = None;
        if !end_of_input {
            if !self.takes_snapshots {
                return Err(Error::internal("a sink without state was asked to take part in a checkpoint"));
            }
            let persist = |part: &mut PartFile<E>| part.persist(&self.unsynced);
            self.persisted = self.part.as_mut().map(persist).transpose()?;
            return Ok(Vec::new());
        }
        let finished = self.take_part::<T>()?.finish::<T>(&self.unsynced)?;
        finished.hidden.keep();
        Ok(vec![finished.committable])
    }

    fn unfinished(&mut self) -> Option<Background> {
        Some(self.unsynced.work())
    }

    fn snapshot(&mut self, _checkpoint: u64) -> Result<Vec<Vec<u8>>> {
        let Some(written) = self.persisted.clone() else { return Ok(Vec::new()) };
        let mut item = Vec::new();
        encode_value(&SingleFileState { job: self.task.job, written }, &mut item)?;
        Ok(vec![item])
    }

    fn close(&mut self) -> Result<()> {
        self.part = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        let written =
            Persisted { path: "out/.all.inprogress.00ff.0".into(), length: 70_000, is_empty: false };
        crate::test_kit::check_frozen(
            "writer of a single file",
            &SingleFileState { job: JobId(0xfeed), written },
        );
    }
}
