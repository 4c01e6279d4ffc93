//! Operators with one input, and the collector of their results. `runner` runs operators of any number of inputs.

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::task::Context;

use derive_where::derive_where;
use flott_schema::{Error, Result};

use crate::batch::{Batch, NO_TIMESTAMP};
use crate::context::{OperatorContext, count};
use crate::element::{Barrier, Signal};
use crate::stage::{Flow, Stage};

mod runner;

pub use runner::{MultiInput, MultiInputTask, OperatorStage};

/// A typed operator that reads batches of `In` and emits `Out`.
///
/// It runs on one thread and never blocks. The rules of [`Stage`] apply to `signal` and `poll`.
pub trait Operator {
    /// Records read.
    type In: 'static;
    /// Records emitted.
    type Out: 'static;

    /// Called once before anything else.
    fn open(&mut self, _ctx: &OperatorContext) -> Result<()> {
        Ok(())
    }

    /// Processes a batch.
    fn process(&mut self, batch: Batch<Self::In>, out: &mut Collector<Self::Out>) -> Result<()>;

    /// Handles a signal and, once done, forwards it with `out.signal(signal)`.
    fn signal(&mut self, signal: Signal, out: &mut Collector<Self::Out>) -> Result<Flow> {
        out.signal(signal)
    }

    /// Like `before_snapshot`, for an emission that must pause under backpressure. Called until it is done.
    #[doc(hidden)]
    fn release(&mut self, _out: &mut Collector<Self::Out>) -> Result<Flow> {
        Ok(Flow::Done)
    }

    /// Emits buffered output that is not part of the state. Called once per barrier, before `snapshot`.
    fn before_snapshot(&mut self, _out: &mut Collector<Self::Out>) -> Result<()> {
        Ok(())
    }

    /// Writes its lists and the frozen parts of all tables to the `state` of the context it was opened with.
    /// Called once per barrier, after all earlier input and before `signal` forwards the barrier.
    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        Ok(())
    }

    /// Emits buffered output before the task goes idle.
    fn flush(&mut self, _out: &mut Collector<Self::Out>) -> Result<()> {
        Ok(())
    }

    /// Runs the work due at `now_ms`; `cx` wakes the task.
    fn poll(&mut self, _now_ms: i64, _cx: &mut Context<'_>, _out: &mut Collector<Self::Out>) -> Result<Flow> {
        Ok(Flow::Done)
    }

    /// When `poll` next has something to do; `i64::MAX` for never.
    fn next_deadline_ms(&self) -> i64 {
        i64::MAX
    }

    /// Whether the operator currently accepts no input; see [`Stage::is_blocked`]. If so, it has also blocked
    /// the task's input.
    fn is_blocked(&self) -> bool {
        false
    }

    /// Called once at the end, even after a failure.
    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Names a side output and the type of its records.
#[derive_where(Clone)]
pub struct OutputTag<T> {
    name: Arc<str>,
    record: PhantomData<fn() -> T>,
}

impl<T> OutputTag<T> {
    /// A tag; within one operator the name must be unique.
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        OutputTag { name: name.into(), record: PhantomData }
    }

    /// The name.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl<T> fmt::Debug for OutputTag<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OutputTag({:?})", self.name)
    }
}

/// Receives the output of a function or operator: `out.collect(record)`. Records are batched before they go
/// downstream.
///
/// Methods that only operators need ([`Operator::signal`]) or that the runtime uses to drive downstream
/// stages are not shown here.
pub struct Collector<T> {
    buffer: Batch<T>,
    /// Timestamp of the records collected next.
    timestamp: i64,
    limit: usize,
    next: Box<dyn Stage<Batch<T>>>,
    sides: SideOutputs,
    ctx: OperatorContext,
    /// A failure downstream that `collect` could not return.
    failure: Option<Error>,
    main_signalled: bool,
    /// Whether a downstream stage was blocked after the last batch.
    blocked: bool,
    /// Whether the last forwarded signal is still pending downstream.
    signal_waits: bool,
}

impl<T: 'static> Collector<T> {
    /// A collector that feeds `next`.
    #[doc(hidden)]
    pub fn new(ctx: OperatorContext, next: Box<dyn Stage<Batch<T>>>, sides: SideOutputs) -> Self {
        Collector {
            buffer: Batch::default(),
            timestamp: NO_TIMESTAMP,
            limit: ctx.task.settings.batch_size,
            next,
            sides,
            ctx,
            failure: None,
            main_signalled: false,
            blocked: false,
            signal_waits: false,
        }
    }

    /// Emits a record with the timestamp of the record being processed.
    #[inline]
    pub fn collect(&mut self, record: T) {
        self.collect_at(record, self.timestamp);
    }

    /// Emits a record with this timestamp.
    #[inline]
    pub fn collect_at(&mut self, record: T, timestamp: i64) {
        self.buffer.push(record, timestamp);
        if self.buffer.len() >= self.limit {
            self.hand_on();
        }
    }

    /// Sets the timestamp that `collect` assigns.
    #[inline]
    pub fn set_timestamp(&mut self, timestamp: i64) {
        self.timestamp = timestamp;
    }

    /// The timestamp that `collect` assigns.
    #[inline]
    pub fn timestamp(&self) -> i64 {
        self.timestamp
    }

    /// Emits a record to a side output; dropped if that output has no consumer.
    pub fn side<S: 'static>(&mut self, tag: &OutputTag<S>, record: S) {
        self.side_at(tag, record, self.timestamp);
    }

    /// Emits a record to a side output with this timestamp.
    pub fn side_at<S: 'static>(&mut self, tag: &OutputTag<S>, record: S, timestamp: i64) {
        match self.sides.collector::<S>(tag.name()) {
            Ok(Some(side)) => side.collect_at(record, timestamp),
            Ok(None) => {}
            Err(error) => self.failure = self.failure.take().or(Some(error)),
        }
    }

    /// Emits a whole batch after the records already collected.
    #[doc(hidden)]
    pub fn push_batch(&mut self, batch: Batch<T>) -> Result<()> {
        if !self.buffer.is_empty() {
            self.hand_on();
        }
        self.check()?;
        count(&self.ctx.metrics.records_out, batch.len());
        self.next.push(batch)?;
        self.blocked = self.next.is_blocked();
        Ok(())
    }

    /// Pushes buffered records downstream; called after each batch, signal and timer.
    #[doc(hidden)]
    pub fn hand_on_buffer(&mut self) -> Result<()> {
        if !self.buffer.is_empty() {
            self.hand_on();
        }
        self.sides.hand_on()?;
        self.check()
    }

    /// Forwards a signal after the records already collected.
    #[doc(hidden)]
    pub fn signal(&mut self, signal: Signal) -> Result<Flow> {
        self.hand_on_buffer()?;
        self.signal_waits = true;
        if !self.main_signalled {
            if self.next.signal(signal)? == Flow::Again {
                return Ok(Flow::Again);
            }
            self.main_signalled = true;
        }
        let flow = self.sides.signal(signal)?;
        if flow == Flow::Done {
            (self.main_signalled, self.signal_waits) = (false, false);
        }
        Ok(flow)
    }

    /// Whether the last forwarded signal is still pending downstream.
    #[doc(hidden)]
    pub fn signal_waits(&self) -> bool {
        self.signal_waits
    }

    /// Whether the task's outputs are out of credit or a downstream operator is blocked. A long emission then
    /// pauses and returns [`Flow::Again`].
    #[inline]
    pub fn is_congested(&self) -> bool {
        self.ctx.task.congestion.is_congested() || self.is_blocked_behind()
    }

    /// Downstream is checked once per batch, and on every call only while blocked.
    #[inline]
    fn is_blocked_behind(&self) -> bool {
        self.blocked && self.next.is_blocked()
    }

    fn hand_on(&mut self) {
        let batch = self.buffer.take(self.limit.min(self.buffer.len() * 2));
        if self.failure.is_none() {
            count(&self.ctx.metrics.records_out, batch.len());
            self.failure = self.next.push(batch).err();
            self.blocked = self.next.is_blocked();
        }
    }

    fn check(&mut self) -> Result<()> {
        self.failure.take().map_or(Ok(()), Err)
    }
}

/// An operator's side outputs that have a consumer.
#[derive(Default)]
pub struct SideOutputs {
    outputs: Vec<(Arc<str>, Box<dyn SideStage>)>,
    signalled: usize,
}

impl SideOutputs {
    /// Adds a consumer of the side output `tag`.
    pub fn add<S: 'static>(&mut self, ctx: &OperatorContext, tag: Arc<str>, next: Box<dyn Stage<Batch<S>>>) {
        // Side outputs do not count as records out: they get counters of their own that nobody reads.
        let ctx = OperatorContext { metrics: Arc::default(), ..ctx.clone() };
        self.outputs.push((tag, Box::new(Collector::new(ctx, next, SideOutputs::default()))));
    }

    fn collector<S: 'static>(&mut self, name: &str) -> Result<Option<&mut Collector<S>>> {
        let Some((_, side)) = self.outputs.iter_mut().find(|(tag, _)| &**tag == name) else {
            return Ok(None);
        };
        side.as_any().downcast_mut().map(Some).ok_or_else(|| {
            Error::user(format!(
                "side output '{name}' is written with records of type {}, but read with another; use one tag for both",
                std::any::type_name::<S>()
            ))
        })
    }

    fn hand_on(&mut self) -> Result<()> {
        self.outputs.iter_mut().try_for_each(|(_, side)| side.stage_hand_on())
    }

    fn signal(&mut self, signal: Signal) -> Result<Flow> {
        while let Some((_, side)) = self.outputs.get_mut(self.signalled) {
            if side.stage_signal(signal)? == Flow::Again {
                return Ok(Flow::Again);
            }
            self.signalled += 1;
        }
        self.signalled = 0;
        Ok(Flow::Done)
    }

    fn stages(&mut self) -> impl Iterator<Item = &mut Box<dyn SideStage>> {
        self.outputs.iter_mut().map(|(_, side)| side)
    }
}

/// A side output's type-erased collector.
trait SideStage {
    fn as_any(&mut self) -> &mut dyn Any;
    fn stage_hand_on(&mut self) -> Result<()>;
    fn stage_signal(&mut self, signal: Signal) -> Result<Flow>;
    fn lifecycle(&mut self, call: Lifecycle<'_, '_>) -> Result<Flow>;
    fn deadline_ms(&self) -> i64;
    fn is_blocked(&self) -> bool;
}

enum Lifecycle<'a, 'b> {
    Open,
    Flush,
    Poll(i64, &'a mut Context<'b>),
    Close,
}

impl<S: 'static> SideStage for Collector<S> {
    fn as_any(&mut self) -> &mut dyn Any {
        self
    }

    fn stage_hand_on(&mut self) -> Result<()> {
        self.hand_on_buffer()
    }

    fn stage_signal(&mut self, signal: Signal) -> Result<Flow> {
        self.signal(signal)
    }

    fn lifecycle(&mut self, call: Lifecycle<'_, '_>) -> Result<Flow> {
        match call {
            Lifecycle::Open => self.next.open()?,
            Lifecycle::Flush => self.next.flush()?,
            Lifecycle::Poll(now_ms, cx) => return self.next.poll(now_ms, cx),
            Lifecycle::Close => self.next.close()?,
        }
        Ok(Flow::Done)
    }

    fn deadline_ms(&self) -> i64 {
        self.next.next_deadline_ms()
    }

    fn is_blocked(&self) -> bool {
        self.is_blocked_next()
    }
}

/// Calls that traverse the whole chain reach an operator's downstream stages through its collector.
impl<T: 'static> Collector<T> {
    /// Opens the downstream stages.
    #[doc(hidden)]
    pub fn open_next(&mut self) -> Result<()> {
        self.next.open()?;
        self.sides.stages().try_for_each(|side| side.lifecycle(Lifecycle::Open).map(drop))
    }

    /// Flushes the downstream stages.
    #[doc(hidden)]
    pub fn flush_next(&mut self) -> Result<()> {
        self.hand_on_buffer()?;
        self.next.flush()?;
        self.sides.stages().try_for_each(|side| side.lifecycle(Lifecycle::Flush).map(drop))
    }

    /// Polls the downstream stages. A stage that returned `Done` may be polled again before one that returned
    /// `Again`.
    #[doc(hidden)]
    pub fn poll_next(&mut self, now_ms: i64, cx: &mut Context<'_>) -> Result<Flow> {
        self.hand_on_buffer()?;
        let mut flow = self.next.poll(now_ms, cx)?;
        for side in self.sides.stages() {
            if side.lifecycle(Lifecycle::Poll(now_ms, cx))? == Flow::Again {
                flow = Flow::Again;
            }
        }
        Ok(flow)
    }

    /// Polls downstream of an operator whose own poll returned `flow`. Always polls, since the operator may
    /// be waiting for a downstream stage; if so, the task is woken when the wait ends.
    #[doc(hidden)]
    pub fn poll_behind(&mut self, flow: Flow, now_ms: i64, cx: &mut Context<'_>) -> Result<Flow> {
        self.hand_on_buffer()?;
        let waits = flow == Flow::Again && self.is_blocked_next();
        let behind = self.poll_next(now_ms, cx)?;
        if waits && !self.is_blocked_next() {
            cx.waker().wake_by_ref();
        }
        Ok(behind)
    }

    /// The earliest deadline of the downstream stages.
    #[doc(hidden)]
    pub fn next_deadline_ms(&self) -> i64 {
        let sides = self.sides.outputs.iter().map(|(_, side)| side.deadline_ms()).min().unwrap_or(i64::MAX);
        self.next.next_deadline_ms().min(sides)
    }

    /// Whether a downstream stage is blocked.
    #[doc(hidden)]
    pub fn is_blocked_next(&self) -> bool {
        self.next.is_blocked() || self.sides.outputs.iter().any(|(_, side)| side.is_blocked())
    }

    /// Closes all downstream stages, even if one fails.
    #[doc(hidden)]
    pub fn close_next(&mut self) -> Result<()> {
        let mut result = self.next.close();
        for side in self.sides.stages() {
            result = result.and(side.lifecycle(Lifecycle::Close).map(drop));
        }
        result
    }

    /// The context of the operator this collector belongs to.
    pub fn context(&self) -> &OperatorContext {
        &self.ctx
    }
}

#[cfg(test)]
#[path = "operator_tests.rs"]
mod tests;
