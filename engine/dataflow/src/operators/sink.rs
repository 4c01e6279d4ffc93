//! The end of a chain: runs a sink's writer and decides when its output is committed.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use serde::Serialize;
use serde::de::DeserializeOwned;

use flott_schema::control::LAST_SNAPSHOT;
use flott_schema::{Error, Result};

use crate::batch::Batch;
use crate::codec::encode_value;
use crate::context::{OperatorContext, count};
use crate::element::Signal;
use crate::operators::commits::Commits;
use crate::operators::global_commits::Prepared;
use crate::operators::sink_waits::SinkWaits;
use crate::sink::{Committer, SinkWriter};
use crate::snapshot::AfterBarrier;
use crate::stage::{Flow, Stage};

/// Creates a task's writer from the restored writer states.
pub type MakeWriter<W> = Box<dyn FnOnce(&OperatorContext, Vec<Vec<u8>>) -> Result<W>>;

/// Writes batches. Output prepared at a barrier is committed when that snapshot completes; without snapshots,
/// output is committed at the end of the input. If the sink has a global committer, committables are sent
/// there instead, ahead of the barrier.
pub struct SinkStage<W, C: Committer> {
    make_writer: Option<MakeWriter<W>>,
    /// `None` before the task is opened, and in a task restored as finished.
    writer: Option<W>,
    commits: Rc<RefCell<Commits<C>>>,
    /// The output to the global committer.
    global: Option<Box<dyn Stage<Batch<Prepared>>>>,
    /// Whether the writer has prepared for the current signal, which is not yet forwarded.
    has_prepared: bool,
    ctx: OperatorContext,
    /// Input held until the writer is created.
    held: Option<Backlog<W>>,
    /// Whether the writer is not ready for input, or is still waiting to be created.
    blocked: bool,
    waits: SinkWaits,
    /// Whether the writer returned `Pending` without the task's waker.
    unpolled: bool,
    readiness: Readiness,
}

/// Whether the writer can prepare for the current signal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Readiness {
    /// Not polled yet.
    Unknown,
    /// `poll_prepare` returned `Pending`.
    Waits { end_of_input: bool },
    /// `prepare_commit` is the next call.
    Ready,
}

/// State and batches held until the writer is created.
struct Backlog<W> {
    /// The restored writer states.
    restored: Vec<Vec<u8>>,
    /// Batches from upstream operators that emit although the task's input is blocked.
    writes: Vec<Box<dyn FnOnce(&mut W) -> Result<()>>>,
}

impl<W, C: Committer> SinkStage<W, C>
where
    C::Committable: Serialize + DeserializeOwned + 'static,
{
    /// A stage around a committer and the writer that `make_writer` creates.
    pub fn new(make_writer: MakeWriter<W>, committer: C, ctx: OperatorContext) -> Self {
        let commits = Rc::new(RefCell::new(Commits::new(committer, &ctx)));
        SinkStage {
            make_writer: Some(make_writer),
            writer: None,
            commits,
            global: None,
            has_prepared: false,
            waits: SinkWaits::new(ctx.metrics.clone()),
            ctx,
            held: None,
            blocked: false,
            unpolled: false,
            readiness: Readiness::Unknown,
        }
    }

    /// Sends committables to a global committer.
    pub fn with_global_committer(self, global: Box<dyn Stage<Batch<Prepared>>>) -> Self {
        SinkStage { global: Some(global), ..self }
    }

    fn set_blocked(&mut self, blocked: bool) {
        match (self.blocked, blocked) {
            (false, true) => self.ctx.task.congestion.block_input(),
            (true, false) => self.ctx.task.congestion.unblock_input(),
            _ => {}
        }
        self.blocked = blocked;
        self.waits.set_blocked(blocked);
    }

    /// Creates the writer, unless restored commits must finish first; the task's input is then blocked until
    /// they do.
    fn start_writer(&mut self) -> Result<()> {
        if self.commits.borrow().holds_writer() {
            self.set_blocked(true);
            return Ok(());
        }
        if let (Some(held), Some(make_writer)) = (self.held.take(), self.make_writer.take()) {
            let mut writer = make_writer(&self.ctx, held.restored)?;
            held.writes.into_iter().try_for_each(|write| write(&mut writer))?;
            self.writer = Some(writer);
        }
        Ok(())
    }

    /// Prepares a commit if this signal requires one.
    fn prepare<T>(&mut self, signal: Signal) -> Result<Flow>
    where
        W: SinkWriter<T, Committable = C::Committable>,
    {
        let ends = match signal {
            Signal::EndOfInput => true,
            Signal::Barrier(barrier) => barrier.after == AfterBarrier::Drain,
            Signal::Watermark(_) | Signal::Idle(_) => return Ok(Flow::Done),
        };
        // The writer must first send its buffered records.
        if self.blocked {
            return Ok(Flow::Again);
        }
        let Some(writer) = &mut self.writer else { return Ok(Flow::Done) };
        // As in `push`, a poll follows at once.
        if self.readiness != Readiness::Ready
            && writer.poll_prepare(ends, &mut Context::from_waker(Waker::noop()))?.is_pending()
        {
            self.readiness = Readiness::Waits { end_of_input: ends };
            self.unpolled = true;
            self.set_blocked(true);
            return Ok(Flow::Again);
        }
        self.readiness = Readiness::Unknown;
        flott_faults::point("sink.prepare");
        let mut prepared = writer.prepare_commit(ends)?;
        flott_faults::point("sink.prepared");
        match (writer.unfinished(), signal, &self.ctx.state) {
            (Some(work), Signal::Barrier(_), Some(state)) => state.complete_later(work)?,
            (Some(work), ..) => work()?,
            (None, ..) => {}
        }
        if let Some(global) = &mut self.global {
            let checkpoint = match signal {
                Signal::Barrier(barrier) => Some(barrier.checkpoint),
                _ => None,
            };
            let prepared = std::mem::take(&mut prepared);
            count(&self.ctx.metrics.records_out, prepared.len());
            let records = prepared.iter().map(|committable| {
                let mut bytes = Vec::new();
                encode_value(committable, &mut bytes)?;
                Ok(Prepared { checkpoint, committable: bytes })
            });
            let records = records.collect::<Result<Vec<_>>>()?;
            if !records.is_empty() {
                global.push(Batch::of(records))?;
            }
        }
        let mut commits = self.commits.borrow_mut();
        match signal {
            Signal::Barrier(barrier) => {
                let state = writer.snapshot(barrier.checkpoint)?;
                commits.prepared(barrier.checkpoint, prepared, state)?;
            }
            _ if self.ctx.task.snapshots.last_commit_waits() => {
                commits.prepared_last(prepared, writer.snapshot(LAST_SNAPSHOT)?)
            }
            _ => commits.commit_all(prepared)?,
        }
        Ok(Flow::Done)
    }
}

impl<T, W, C> Stage<Batch<T>> for SinkStage<W, C>
where
    T: 'static,
    W: SinkWriter<T>,
    C: Committer<Committable = W::Committable>,
    C::Committable: Serialize + DeserializeOwned + 'static,
{
    fn open(&mut self) -> Result<()> {
        self.global.as_mut().map_or(Ok(()), |global| global.open())?;
        let restored = self.commits.borrow_mut().open(&self.ctx)?;
        let snapshots = &self.ctx.task.snapshots;
        snapshots.listen(self.commits.clone());
        if snapshots.had_finished() {
            self.commits.borrow_mut().prepared_last(Vec::new(), restored);
            return Ok(());
        }
        self.held = Some(Backlog { restored, writes: Vec::new() });
        self.start_writer()
    }

    fn push(&mut self, batch: Batch<T>) -> Result<()> {
        count(&self.ctx.metrics.records_in, batch.len());
        let Some(writer) = &mut self.writer else {
            let Some(held) = &mut self.held else {
                let name = &self.ctx.name;
                return Err(Error::internal(format!("sink '{name}' got records and has no writer")));
            };
            held.writes.push(Box::new(move |writer| writer.write(batch)));
            return Ok(());
        };
        self.waits.during(|| writer.write(batch))?;
        // The task's waker is not available here. If the writer is not ready, an immediate poll registers it.
        let ready = writer.poll_ready(&mut Context::from_waker(Waker::noop()))?;
        self.unpolled = ready.is_pending();
        self.set_blocked(ready.is_pending());
        Ok(())
    }

    fn signal(&mut self, signal: Signal) -> Result<Flow> {
        if !self.has_prepared && self.prepare::<T>(signal)? == Flow::Again {
            return Ok(Flow::Again);
        }
        let flow = self.global.as_mut().map_or(Ok(Flow::Done), |global| global.signal(signal))?;
        self.has_prepared = flow == Flow::Again;
        Ok(flow)
    }

    fn flush(&mut self) -> Result<()> {
        self.waits.during(|| self.writer.as_mut().map_or(Ok(()), SinkWriter::flush))?;
        self.global.as_mut().map_or(Ok(()), |global| global.flush())
    }

    fn poll(&mut self, now_ms: i64, cx: &mut Context<'_>) -> Result<Flow> {
        let flow = self.global.as_mut().map_or(Ok(Flow::Done), |global| global.poll(now_ms, cx))?;
        self.unpolled = false;
        if self.held.is_some() {
            self.start_writer()?;
        }
        let Some(writer) = &mut self.writer else { return Ok(flow) };
        if self.readiness == Readiness::Ready {
            return Ok(flow);
        }
        if now_ms >= writer.next_deadline_ms() {
            writer.on_deadline(now_ms)?;
        }
        let ready = match self.readiness {
            Readiness::Waits { end_of_input } => writer.poll_prepare(end_of_input, cx)?,
            _ if self.blocked => writer.poll_ready(cx)?,
            _ => Poll::Ready(()),
        };
        if ready.is_ready() && self.readiness != Readiness::Unknown {
            self.readiness = Readiness::Ready;
        }
        self.set_blocked(ready.is_pending());
        Ok(flow)
    }

    fn next_deadline_ms(&self) -> i64 {
        let of_global = self.global.as_ref().map_or(i64::MAX, |global| global.next_deadline_ms());
        match &self.writer {
            Some(_) if self.unpolled => i64::MIN,
            Some(_) if self.readiness == Readiness::Ready => of_global,
            Some(writer) => writer.next_deadline_ms().min(of_global),
            None => of_global,
        }
    }

    fn is_blocked(&self) -> bool {
        self.blocked
    }

    fn close(&mut self) -> Result<()> {
        self.set_blocked(false);
        let closed = self.writer.as_mut().map_or(Ok(()), SinkWriter::close);
        closed.and(self.global.as_mut().map_or(Ok(()), |global| global.close()))
    }
}

#[cfg(test)]
#[path = "sink_tests.rs"]
mod snapshot_tests;

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::context::{Settings, TaskContext};
    use crate::sink::NothingToCommit;

    /// Ready only when the flag is set.
    struct Slow(Rc<Cell<bool>>);

    impl SinkWriter<u8> for Slow {
        type Committable = ();

        fn write(&mut self, _batch: Batch<u8>) -> Result<()> {
            Ok(())
        }

        fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Result<Poll<()>> {
            Ok(if self.0.get() { Poll::Ready(()) } else { Poll::Pending })
        }

        fn prepare_commit(&mut self, _end_of_input: bool) -> Result<Vec<()>> {
            Ok(Vec::new())
        }
    }

    #[test]
    fn a_writer_that_takes_no_more_blocks_the_input_and_is_polled_at_once_to_learn_whom_to_wake() {
        let ready = Rc::new(Cell::new(false));
        let task = Rc::new(TaskContext::new("job", "vertex", 0, 1, 128, Settings::default()));
        let ctx = OperatorContext::new(task.clone(), "sink", "sink");
        let slow = Slow(ready.clone());
        let mut stage = SinkStage::new(Box::new(|_, _| Ok(slow)), NothingToCommit, ctx);
        stage.open().unwrap();
        stage.push(Batch::of(vec![1])).unwrap();
        assert!(stage.is_blocked() && task.congestion.is_input_blocked());
        assert_eq!(stage.next_deadline_ms(), i64::MIN);
        let mut cx = Context::from_waker(Waker::noop());
        assert_eq!(stage.poll(0, &mut cx).unwrap(), Flow::Done);
        assert_eq!(stage.next_deadline_ms(), i64::MAX);
        assert_eq!(stage.signal(Signal::EndOfInput).unwrap(), Flow::Again);
        ready.set(true);
        assert_eq!(stage.poll(0, &mut cx).unwrap(), Flow::Done);
        assert!(!stage.is_blocked() && !task.congestion.is_input_blocked());
        assert_eq!(stage.signal(Signal::EndOfInput).unwrap(), Flow::Done);
    }

    #[test]
    fn closing_a_blocked_sink_releases_the_input() {
        let task = Rc::new(TaskContext::new("job", "vertex", 0, 1, 128, Settings::default()));
        let ctx = OperatorContext::new(task.clone(), "sink", "sink");
        let mut stage = SinkStage::new(Box::new(|_, _| Ok(Slow(Rc::default()))), NothingToCommit, ctx);
        stage.open().unwrap();
        stage.push(Batch::of(vec![1])).unwrap();
        stage.close().unwrap();
        assert!(!task.congestion.is_input_blocked());
    }
}
