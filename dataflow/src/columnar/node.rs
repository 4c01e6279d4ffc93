//! Lets a node whose *records* are whole batches read from or write to edges of those batches.
//!
//! So a `Source<Record = B>` or a `Sink<B>` works for any kind of batch `B`, with the splits, watermarks and commits of typed streams.

use std::marker::PhantomData;
use std::sync::Arc;
use std::task::Context;

use flott_schema::Result;

use crate::batch::{Batch, BatchDecoder, DataBatch, decoder_of};
use crate::context::{OperatorContext, OperatorMetrics, count};
use crate::element::Signal;
use crate::program::{Built, Node, NodeFactory, NodeOutputs};
use crate::source::{Boundedness, ErasedEnumerator};
use crate::stage::{Flow, Stage, StageBox, delegate_to_stage};
use crate::task::{OneInputTask, Task};

/// The sides of a node that carry whole batches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Sides {
    Input,
    Output,
    Both,
}

/// Has `node` take or give `B` where it took or gave `Batch<B>`.
pub fn over_batches<B: DataBatch>(node: &mut Node, sides: Sides) {
    node.factory = Arc::new(OverBatches::<B> { inner: node.factory.clone(), sides, batch: PhantomData });
}

struct OverBatches<B> {
    inner: Arc<dyn NodeFactory>,
    sides: Sides,
    batch: PhantomData<fn(B)>,
}

impl<B: DataBatch> NodeFactory for OverBatches<B> {
    fn build(&self, ctx: &OperatorContext, mut outputs: NodeOutputs) -> Result<Built> {
        if self.sides != Sides::Input {
            let unwrap = Unwrap::<B> { next: outputs.next()?, metrics: ctx.metrics.clone() };
            outputs = NodeOutputs::of(StageBox::new(Box::new(unwrap)));
        }
        Ok(match self.inner.build(ctx, outputs)? {
            Built::Stage(stage) if self.sides != Sides::Output => {
                Built::Stage(StageBox::new(Box::new(Wrap::<B> {
                    next: stage.typed()?,
                    metrics: ctx.metrics.clone(),
                })))
            }
            built => built,
        })
    }

    fn head(&self, stage: StageBox) -> Result<Box<dyn Task>> {
        match self.sides {
            Sides::Output => self.inner.head(stage),
            _ => Ok(Box::new(OneInputTask::<B>::new(stage.typed()?))),
        }
    }

    fn decoder(&self, input: u16) -> BatchDecoder {
        if self.sides == Sides::Output { self.inner.decoder(input) } else { decoder_of::<B>() }
    }

    fn boundedness(&self) -> Option<Boundedness> {
        self.inner.boundedness()
    }

    fn enumerator(&self, parallelism: u32) -> Result<Box<dyn ErasedEnumerator>> {
        self.inner.enumerator(parallelism)
    }

    fn check(&self) -> Result<()> {
        self.inner.check()
    }

    fn is_in_memory(&self) -> bool {
        self.inner.is_in_memory()
    }

    fn declare(&self, ctx: &OperatorContext) -> Result<()> {
        self.inner.declare(ctx)
    }
}

/// The node counts a batch as one record; this adds the other rows. Counters wrap, so an empty batch takes its one back.
fn uncounted(batch: &impl DataBatch) -> usize {
    batch.record_count().wrapping_sub(1)
}

struct Wrap<B> {
    next: Box<dyn Stage<Batch<B>>>,
    metrics: Arc<OperatorMetrics>,
}

impl<B: DataBatch> Stage<B> for Wrap<B> {
    fn push(&mut self, batch: B) -> Result<()> {
        count(&self.metrics.records_in, uncounted(&batch));
        self.next.push(Batch::of(vec![batch]))
    }

    fn is_blocked(&self) -> bool {
        self.next.is_blocked()
    }

    delegate_to_stage!(next);
}

struct Unwrap<B> {
    next: Box<dyn Stage<B>>,
    metrics: Arc<OperatorMetrics>,
}

impl<B: DataBatch> Stage<Batch<B>> for Unwrap<B> {
    fn push(&mut self, batches: Batch<B>) -> Result<()> {
        batches.records.into_iter().try_for_each(|batch| {
            count(&self.metrics.records_out, uncounted(&batch));
            if batch.record_count() > 0 { self.next.push(batch) } else { Ok(()) }
        })
    }

    fn is_blocked(&self) -> bool {
        self.next.is_blocked()
    }

    delegate_to_stage!(next);
}
