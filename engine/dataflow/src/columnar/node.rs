//! Lets a node whose *records* are whole batches read from or write to edges of those batches.
//!
//! So a `Source<Record = ChangeBatch>` or a `Sink<ChangeBatch>` has the splits, watermarks and commits of typed streams.

use std::sync::Arc;
use std::task::Context;

use flott_schema::Result;

use super::batch::ChangeBatch;
use crate::batch::{Batch, BatchDecoder, NO_TIMESTAMP, Timestamps, decoder_of};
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

/// Makes `node` consume or emit `ChangeBatch` instead of `Batch<ChangeBatch>`.
pub fn over_batches(node: &mut Node, sides: Sides) {
    node.factory = Arc::new(OverBatches { inner: node.factory.clone(), sides });
}

struct OverBatches {
    inner: Arc<dyn NodeFactory>,
    sides: Sides,
}

impl NodeFactory for OverBatches {
    fn build(&self, ctx: &OperatorContext, mut outputs: NodeOutputs) -> Result<Built> {
        if self.sides != Sides::Input {
            let (is_source, metrics) = (self.boundedness().is_some(), ctx.metrics.clone());
            outputs = outputs.behind(|next| StageBox::new(Box::new(Unwrap { is_source, next, metrics })))?;
        }
        Ok(match self.inner.build(ctx, outputs)? {
            Built::Stage(stage) if self.sides != Sides::Output => {
                Built::Stage(StageBox::new(Box::new(Wrap {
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
            _ => Ok(Box::new(OneInputTask::<ChangeBatch>::new(stage.typed()?))),
        }
    }

    fn decoder(&self, input: u16) -> BatchDecoder {
        if self.sides == Sides::Output { self.inner.decoder(input) } else { decoder_of::<ChangeBatch>() }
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

    fn sends_dead_letters(&self) -> bool {
        self.inner.sends_dead_letters()
    }

    fn is_in_memory(&self) -> bool {
        self.inner.is_in_memory()
    }

    fn declare(&self, ctx: &OperatorContext) -> Result<()> {
        self.inner.declare(ctx)
    }
}

/// The node counts a batch as one record; this adds the other rows. Counters wrap, so an empty batch
/// subtracts one.
fn uncounted(batch: &ChangeBatch) -> usize {
    batch.len().wrapping_sub(1)
}

struct Wrap {
    next: Box<dyn Stage<Batch<ChangeBatch>>>,
    metrics: Arc<OperatorMetrics>,
}

impl Stage<ChangeBatch> for Wrap {
    fn push(&mut self, batch: ChangeBatch) -> Result<()> {
        count(&self.metrics.records_in, uncounted(&batch));
        let latest = batch.timestamps().max(batch.len()).unwrap_or(NO_TIMESTAMP);
        self.next.push(Batch { records: vec![batch], timestamps: Timestamps::Same(latest) })
    }

    fn is_blocked(&self) -> bool {
        self.next.is_blocked()
    }

    delegate_to_stage!(next);
}

struct Unwrap {
    /// Rows without timestamps get the one that the reader assigned to their batch.
    is_source: bool,
    next: Box<dyn Stage<ChangeBatch>>,
    metrics: Arc<OperatorMetrics>,
}

impl Stage<Batch<ChangeBatch>> for Unwrap {
    fn push(&mut self, batches: Batch<ChangeBatch>) -> Result<()> {
        batches.into_iter().try_for_each(|(mut batch, timestamp)| {
            if self.is_source && *batch.timestamps() == Timestamps::default() {
                batch = batch.with_timestamps(Timestamps::Same(timestamp))?;
            }
            count(&self.metrics.records_out, uncounted(&batch));
            if batch.is_empty() { Ok(()) } else { self.next.push(batch) }
        })
    }

    fn is_blocked(&self) -> bool {
        self.next.is_blocked()
    }

    delegate_to_stage!(next);
}
