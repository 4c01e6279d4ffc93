//! The operators: writers that keep their files hidden until their input ends, and the task that gathers them.

use std::task::Context;

use flott_connectors::file_sink::FileWriter;
use flott_dataflow::api::ChangeStream;
use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::Signal;
use flott_dataflow::key::stable_hash;
use flott_dataflow::operator::{Collector, Operator};
use flott_dataflow::sink::{Async, OnThreads, Sink, SinkWriter};
use flott_dataflow::snapshot::ListMode;
use flott_dataflow::stage::Flow;
use flott_schema::job::SUBMISSION_KEY;
use flott_schema::snapshot::{AfterBarrier, Barrier};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::journal::finish_commits;
use super::replace::{Output, Replacing, check};
use crate::compaction::Written;
use crate::encode::{Part, PartEncoder};
use crate::writing::Writing;

const STATE: &str = "staged-files";

pub fn build(sink: Writing, input: ChangeStream, uid: &str) {
    let rows = sink.place(input.to_records(|batch| Ok(Batch::of(vec![batch]))), uid, "rows");
    let (prototype, name) = (std::sync::Mutex::new(sink.clone()), sink.node.name.clone());
    let files = rows.transform(&format!("Write: {name}"), move |ctx| {
        let sink = prototype.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
        Ok(Staging {
            sink,
            ctx: ctx.clone(),
            restored: Vec::new(),
            writer: None,
            files: Vec::new(),
            has_ended: false,
        })
    });
    let files = sink.place(files, uid, "files").global();
    let submission = input.env().options().configuration.text(SUBMISSION_KEY).map(String::from);
    let _ = files
        .sink_to(Gathering(sink, submission), &name)
        .uid(&format!("{uid}/commit"))
        .parallelism(1)
        .max_parallelism(1);
}

/// An item of state, of either operator. A later version adds variants.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Saved {
    /// The state of the writer of files, and the complete ones.
    Files(Vec<Vec<u8>>, Vec<Written>),
    /// The output is prepared. A second, empty one would replace it.
    Ended,
}

impl Saved {
    fn encoded(&self) -> Result<Vec<Vec<u8>>> {
        let mut bytes = Vec::new();
        encode_value(self, &mut bytes).map(|()| vec![bytes])
    }
}

struct Staging {
    sink: Writing,
    ctx: OperatorContext,
    restored: Vec<Vec<u8>>,
    /// Made late, since that removes files, and operators are also opened to list their states.
    writer: Option<FileWriter<Part, PartEncoder>>,
    files: Vec<Written>,
    has_ended: bool,
}

impl Staging {
    fn writer(&mut self) -> Result<&mut FileWriter<Part, PartEncoder>> {
        if let Some(writer) = self.writer.take() {
            return Ok(self.writer.insert(writer));
        }
        let (files, restored) = (&self.sink.files, std::mem::take(&mut self.restored));
        // The files of a commit that has begun are no leftovers, also if an earlier job had this id.
        finish_commits(&self.sink.target)?;
        Ok(self.writer.insert(match &self.ctx.state {
            None => files.deferring_writer(&self.ctx)?,
            Some(_) if restored.is_empty() => files.writer(&self.ctx)?,
            Some(_) => files.restore_writer(&self.ctx, restored)?,
        }))
    }

    fn roll(&mut self) -> Result<()> {
        let rolled = self.writer()?.prepare_with_sizes()?;
        self.files.extend(rolled.into_iter().map(|(file, bytes)| self.sink.written(file, bytes)));
        Ok(())
    }
}

impl Operator for Staging {
    type In = ChangeBatch;
    type Out = Written;

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        for item in ctx.state.as_ref().map_or(Ok(Vec::new()), |state| state.list(STATE))? {
            if let Saved::Files(writer, files) = decode_value(&item)? {
                self.restored.extend(writer);
                self.files.extend(files);
            }
        }
        Ok(())
    }

    fn process(&mut self, batches: Batch<ChangeBatch>, _out: &mut Collector<Written>) -> Result<()> {
        for batch in &batches.records {
            let parts = self.sink.target.partitions.split(batch)?;
            self.writer()?.write(Batch::of(parts))?;
        }
        Ok(())
    }

    fn signal(&mut self, signal: Signal, out: &mut Collector<Written>) -> Result<Flow> {
        if signal == Signal::EndOfInput && !self.has_ended {
            self.roll()?;
            self.writer()?.unfinished().map_or(Ok(()), |sync| sync())?;
            self.has_ended = true;
            if !self.files.is_empty() {
                out.push_batch(Batch::of(std::mem::take(&mut self.files)))?;
            }
        }
        out.signal(signal)
    }

    fn snapshot(&mut self, barrier: &Barrier) -> Result<()> {
        if barrier.after == AfterBarrier::Drain && !self.has_ended {
            return Err(Error::user(format!(
                "table '{}' is not changed by a part of its input",
                self.sink.node.name
            ))
            .with_remedy("stop the job without draining, or cancel it"));
        }
        let Some(state) = self.ctx.state.clone() else { return Ok(()) };
        self.roll()?;
        self.writer()?.unfinished().map_or(Ok(()), |sync| state.complete_later(sync))?;
        let saved = Saved::Files(self.writer()?.snapshot(barrier.checkpoint)?, self.files.clone());
        state.set_list(STATE, ListMode::Split, "", saved.encoded()?)
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, _out: &mut Collector<Written>) -> Result<Flow> {
        if let Some(writer) = self.writer.as_mut().filter(|writer| now_ms >= writer.next_deadline_ms()) {
            writer.on_deadline(now_ms)?;
        }
        Ok(Flow::Done)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.writer.as_ref().map_or(i64::MAX, FileWriter::next_deadline_ms)
    }

    fn close(&mut self) -> Result<()> {
        self.writer.as_mut().map_or(Ok(()), FileWriter::close)
    }
}

/// The text tells jobs with the same id apart.
#[derive(Clone)]
struct Gathering(Writing, Option<String>);

impl Sink<Written> for Gathering {
    type Committable = Output;
    type Writer = Gathered;
    type Committer = Async<OnThreads<Replacing>>;

    fn check(&self) -> Result<()> {
        self.0.files.check().and_then(|()| check(&self.0))
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<Gathered> {
        self.restore_writer(ctx, Vec::new())
    }

    fn restore_writer(&self, ctx: &OperatorContext, state: Vec<Vec<u8>>) -> Result<Gathered> {
        if ctx.task.parallelism > 1 {
            return Err(Error::configuration(format!(
                "'{}' commits in one task; do not rescale it",
                ctx.name
            )));
        }
        let mut files = Some(Vec::new());
        for item in state {
            files = if let Saved::Files(_, files) = decode_value(&item)? { Some(files) } else { None };
        }
        let mark = stable_hash(&(ctx.task.job, &*ctx.uid)) ^ self.1.as_ref().map_or(0, stable_hash);
        Ok(Gathered { mark, files })
    }

    fn committer(&self, ctx: &OperatorContext) -> Result<Self::Committer> {
        let replacing = Replacing {
            sink: self.0.clone().into(),
            is_restarted: ctx.task.attempt > 0,
            has_snapshots: ctx.task.snapshots.last_commit_waits(),
        };
        Ok(Async::new(OnThreads::new(replacing, 1)))
    }
}

struct Gathered {
    mark: u64,
    /// `None` once they are prepared.
    files: Option<Vec<Written>>,
}

impl SinkWriter<Written> for Gathered {
    type Committable = Output;

    fn write(&mut self, batch: Batch<Written>) -> Result<()> {
        let files = self
            .files
            .as_mut()
            .ok_or_else(|| Error::internal("files have come after the end of the input"))?;
        files.extend(batch.records);
        Ok(())
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<Output>> {
        let files = self.files.take_if(|_| end_of_input);
        Ok(files.map(|files| Output { mark: self.mark, files }).into_iter().collect())
    }

    fn snapshot(&mut self, _checkpoint: u64) -> Result<Vec<Vec<u8>>> {
        self.files.clone().map_or(Saved::Ended, |files| Saved::Files(Vec::new(), files)).encoded()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        for (saved, sample) in
            [(Saved::Files(vec![vec![7]], Vec::new()), &b"\0\x01\x01\x07\0"[..]), (Saved::Ended, b"\x01")]
        {
            assert_eq!(saved.encoded().unwrap(), [sample]);
            assert_eq!(decode_value::<Saved>(sample).unwrap(), saved);
        }
    }
}
