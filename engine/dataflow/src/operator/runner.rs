//! Runs an operator, with the rules for barriers: state is snapshotted once per barrier, and nothing is emitted while a barrier waits downstream.

use std::task::Context;

use flott_schema::{Context as _, Result};

use super::{Collector, Operator};
use crate::batch::{Batch, ErasedBatch};
use crate::context::count;
use crate::element::Signal;
use crate::stage::{Flow, Stage, delegate_to_stage};
use crate::task::Task;

/// Runs an operator as a stage.
pub struct OperatorStage<Op: Operator> {
    operator: Op,
    out: Collector<Op::Out>,
    /// The last checkpoint for which the operator snapshotted its state.
    snapshot: u64,
    /// Whether a barrier has arrived but not yet passed the whole chain.
    in_barrier: bool,
}

impl<Op: Operator> OperatorStage<Op> {
    /// A stage around `operator`.
    pub fn new(operator: Op, out: Collector<Op::Out>) -> Self {
        OperatorStage { operator, out, snapshot: 0, in_barrier: false }
    }

    /// Whether the operator has forwarded a barrier that is still pending downstream. Time-triggered work
    /// done now would overtake the barrier without being in the snapshot.
    fn is_past_barrier(&self) -> bool {
        self.in_barrier && self.out.signal_waits()
    }
}

impl<Op: Operator> Stage<Batch<Op::In>> for OperatorStage<Op> {
    fn open(&mut self) -> Result<()> {
        self.out.open_next()?;
        let ctx = self.out.context().clone();
        self.operator.open(&ctx)
    }

    fn push(&mut self, batch: Batch<Op::In>) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        count(&self.out.ctx.metrics.records_in, batch.len());
        self.operator.process(batch, &mut self.out)?;
        self.out.hand_on_buffer()
    }

    fn signal(&mut self, signal: Signal) -> Result<Flow> {
        if let Signal::Watermark(watermark) = signal {
            self.out.ctx.metrics.watermark_ms.0.store(watermark, std::sync::atomic::Ordering::Relaxed);
        }
        if self.out.ctx.task.snapshots.had_finished() {
            return self.out.signal(signal);
        }
        if let Signal::Barrier(barrier) = signal
            && self.snapshot != barrier.checkpoint
        {
            if self.operator.release(&mut self.out)? == Flow::Again {
                return self.out.hand_on_buffer().map(|()| Flow::Again);
            }
            self.snapshot = barrier.checkpoint;
            self.operator.before_snapshot(&mut self.out)?;
            self.operator
                .snapshot(&barrier)
                .at(|| format!("snapshot of operator '{}'", self.out.ctx.name))?;
        }
        let flow = self.operator.signal(signal, &mut self.out)?;
        self.out.hand_on_buffer()?;
        self.in_barrier = flow == Flow::Again && matches!(signal, Signal::Barrier(_));
        Ok(flow)
    }

    fn flush(&mut self) -> Result<()> {
        if !self.is_past_barrier() {
            self.operator.flush(&mut self.out)?;
        }
        self.out.flush_next()
    }

    fn poll(&mut self, now_ms: i64, cx: &mut Context<'_>) -> Result<Flow> {
        let flow = match self.is_past_barrier() {
            true => Flow::Done,
            false => self.operator.poll(now_ms, cx, &mut self.out)?,
        };
        Ok(flow.and(self.out.poll_behind(flow, now_ms, cx)?))
    }

    fn next_deadline_ms(&self) -> i64 {
        let own_ms = if self.is_past_barrier() { i64::MAX } else { self.operator.next_deadline_ms() };
        own_ms.min(self.out.next_deadline_ms())
    }

    fn is_blocked(&self) -> bool {
        self.operator.is_blocked() || self.out.is_blocked_next()
    }

    fn close(&mut self) -> Result<()> {
        let result = self.operator.close();
        result.and(self.out.close_next())
    }
}

/// An operator with several inputs. Signals arrive merged across all inputs.
pub trait MultiInput: Operator {
    /// Processes a batch of one input.
    fn process_input(
        &mut self,
        input: u16,
        batch: Box<dyn ErasedBatch>,
        out: &mut Collector<Self::Out>,
    ) -> Result<()>;

    /// One input has ended; others may go on.
    fn input_ended(&mut self, input: u16, out: &mut Collector<Self::Out>) -> Result<()>;
}

/// Runs an operator with several inputs, which always heads its chain.
pub struct MultiInputTask<Op: Operator>(pub OperatorStage<Op>);

impl<Op: MultiInput> Task for MultiInputTask<Op> {
    fn push(&mut self, input: u16, batch: Box<dyn ErasedBatch>) -> Result<()> {
        let OperatorStage { operator, out, .. } = &mut self.0;
        count(&out.ctx.metrics.records_in, batch.record_count());
        operator.process_input(input, batch, out)?;
        out.hand_on_buffer()
    }

    fn input_ended(&mut self, input: u16) -> Result<()> {
        let OperatorStage { operator, out, .. } = &mut self.0;
        if out.ctx.task.snapshots.had_finished() {
            return Ok(());
        }
        operator.input_ended(input, out)?;
        out.hand_on_buffer()
    }

    delegate_to_stage!(0);
}
