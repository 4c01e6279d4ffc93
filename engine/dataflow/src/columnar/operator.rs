//! Operators over columnar batches, with any number of inputs.

use std::task::Context;

use flott_schema::Result;

use super::batch::ChangeBatch;
use crate::batch::{Batch, BatchDecoder, ErasedBatch, decoder_of};
use crate::context::OperatorContext;
use crate::element::{Barrier, Signal};
use crate::operator::{Collector, MultiInput, MultiInputTask, Operator, OperatorStage, OutputTag};
use crate::program::{Built, NodeFactory, NodeOutputs};
use crate::stage::{Flow, StageBox};
use crate::task::{OneInputTask, Task, typed_batch};

/// An operator over [`ChangeBatch`]es, with the same contract as [`Operator`]. Signals are combined across
/// all inputs.
pub trait ColumnarOperator: 'static {
    /// Called once before anything else.
    fn open(&mut self, _ctx: &OperatorContext) -> Result<()> {
        Ok(())
    }

    /// Processes a non-empty batch from an input.
    fn process(&mut self, input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()>;

    /// Emits output buffered across batches. Called before the task goes idle, before a snapshot, and before
    /// every other signal.
    fn settle(&mut self, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        Ok(())
    }

    /// See [`Operator::release`].
    #[doc(hidden)]
    fn release(&mut self, _out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        Ok(Flow::Done)
    }

    /// Emits what must precede a barrier. Called once for each, before `snapshot`.
    #[doc(hidden)]
    fn before_snapshot(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.settle(out)
    }

    /// One of several inputs has ended.
    fn input_ended(&mut self, _input: u16, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        Ok(())
    }

    /// Snapshots the operator's state, once per barrier.
    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        Ok(())
    }

    /// Processes a signal and forwards it.
    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        out.signal(signal)
    }

    /// Runs the work due at `now_ms`; `cx` wakes the task.
    fn poll(&mut self, _now_ms: i64, _cx: &mut Context<'_>, _out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        Ok(Flow::Done)
    }

    /// When `poll` next has something to do; `i64::MAX` for never.
    fn next_deadline_ms(&self) -> i64 {
        i64::MAX
    }

    /// See [`Operator::is_blocked`].
    fn is_blocked(&self) -> bool {
        false
    }

    /// Called once at the end, even after a failure.
    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}

/// The output of a [`ColumnarOperator`].
pub struct ColumnarOutput<'a>(&'a mut Collector<ChangeBatch>);

impl ColumnarOutput<'_> {
    /// Emits a batch.
    pub fn push(&mut self, batch: ChangeBatch) -> Result<()> {
        if batch.is_empty() { Ok(()) } else { self.0.push_batch(Batch::of(vec![batch])) }
    }

    /// Emits a record to a side output.
    #[doc(hidden)]
    pub fn side<S: 'static>(&mut self, tag: &OutputTag<S>, record: S) {
        self.0.side(tag, record);
    }

    /// Forwards a signal.
    pub fn signal(&mut self, signal: Signal) -> Result<Flow> {
        self.0.signal(signal)
    }

    /// Whether there is backpressure: a long emission then pauses and returns [`Flow::Again`].
    pub fn is_congested(&self) -> bool {
        self.0.is_congested()
    }
}

/// Adapts a [`ColumnarOperator`] to the runner.
struct Columnar<Op>(Op);

impl<Op: ColumnarOperator> Operator for Columnar<Op> {
    type In = ChangeBatch;
    type Out = ChangeBatch;

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.0.open(ctx)
    }

    fn process(&mut self, batches: Batch<ChangeBatch>, out: &mut Collector<ChangeBatch>) -> Result<()> {
        batches.records.into_iter().try_for_each(|batch| self.0.process(0, batch, &mut ColumnarOutput(out)))
    }

    fn signal(&mut self, signal: Signal, out: &mut Collector<ChangeBatch>) -> Result<Flow> {
        if !matches!(signal, Signal::Barrier(_)) {
            self.flush(out)?;
        }
        self.0.signal(signal, &mut ColumnarOutput(out))
    }

    fn release(&mut self, out: &mut Collector<ChangeBatch>) -> Result<Flow> {
        self.0.release(&mut ColumnarOutput(out))
    }

    fn before_snapshot(&mut self, out: &mut Collector<ChangeBatch>) -> Result<()> {
        self.0.before_snapshot(&mut ColumnarOutput(out))
    }

    fn snapshot(&mut self, barrier: &Barrier) -> Result<()> {
        self.0.snapshot(barrier)
    }

    fn flush(&mut self, out: &mut Collector<ChangeBatch>) -> Result<()> {
        self.0.settle(&mut ColumnarOutput(out))
    }

    fn poll(&mut self, now_ms: i64, cx: &mut Context<'_>, out: &mut Collector<ChangeBatch>) -> Result<Flow> {
        self.0.poll(now_ms, cx, &mut ColumnarOutput(out))
    }

    fn next_deadline_ms(&self) -> i64 {
        self.0.next_deadline_ms()
    }

    fn is_blocked(&self) -> bool {
        self.0.is_blocked()
    }

    fn close(&mut self) -> Result<()> {
        self.0.close()
    }
}

impl<Op: ColumnarOperator> MultiInput for Columnar<Op> {
    fn process_input(
        &mut self,
        input: u16,
        batch: Box<dyn ErasedBatch>,
        out: &mut Collector<ChangeBatch>,
    ) -> Result<()> {
        self.0.process(input, typed_batch(batch)?, &mut ColumnarOutput(out))
    }

    fn input_ended(&mut self, input: u16, out: &mut Collector<ChangeBatch>) -> Result<()> {
        self.0.input_ended(input, &mut ColumnarOutput(out))
    }
}

/// Creates columnar operators with `make`; wrapped by `node::over_batches`.
pub struct ColumnarFactory<F> {
    pub make: F,
    pub inputs: usize,
}

impl<Op: ColumnarOperator, F: Fn(&OperatorContext) -> Result<Op> + Send + Sync> NodeFactory
    for ColumnarFactory<F>
{
    fn sends_dead_letters(&self) -> bool {
        true
    }

    fn build(&self, ctx: &OperatorContext, outputs: NodeOutputs) -> Result<Built> {
        let stage = OperatorStage::new(Columnar((self.make)(ctx)?), outputs.collector(ctx)?);
        Ok(match self.inputs {
            1 => Built::Stage(StageBox::new(Box::new(stage))),
            _ => Built::Task(Box::new(MultiInputTask(stage))),
        })
    }

    fn head(&self, stage: StageBox) -> Result<Box<dyn Task>> {
        Ok(Box::new(OneInputTask::<Batch<ChangeBatch>>::new(stage.typed()?)))
    }

    fn decoder(&self, _input: u16) -> BatchDecoder {
        decoder_of::<ChangeBatch>()
    }
}
