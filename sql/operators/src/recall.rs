//! Evaluates expressions such as `NOW()` once for each row, and retracts a row with the results that it got.
//!
//! A key's value lists its live rows: each input, then its output unless the filter dropped it.

use std::sync::Arc;

use arrow_array::Int64Array;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;

use crate::amend::Amended;
use crate::lists::{Identity, Lists};
use crate::row::{Encoder, integers, is_added};
use crate::state::{Budget, Keys, Ttl};
use crate::stateful::{Spec, Stateful};

/// Precedes a stored output, which may have no columns.
const PASSED: u8 = 1;

/// A filter and a projection.
pub trait Evaluate: std::fmt::Debug + Send + Sync {
    fn run(&self, batch: &ChangeBatch, now_ms: i64) -> Result<ChangeBatch>;
}

#[derive(Clone, Debug)]
pub struct Recall {
    pub keys: usize,
    pub input: Vec<Type>,
    /// Gets the input and a row number. Gives the output and that number.
    pub program: Arc<dyn Evaluate>,
    pub output: Vec<Type>,
}

struct Recalling {
    ctx: OperatorContext,
    spec: Recall,
    live: Lists,
    changes: Amended,
}

impl Spec for Recall {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        Ok(Box::new(Recalling {
            ctx: ctx.clone(),
            spec: self.clone(),
            live: Lists::open(
                ctx,
                "rows",
                &Budget::default(),
                ttl.of(0),
                Some(Identity::prefix(&self.input[self.keys..])),
            )?,
            changes: Amended::new(&self.output),
        }))
    }

    fn may_start_empty(&self) -> bool {
        true
    }
}

impl Stateful for Recalling {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let slots = self.live.load(&Keys::of(&batch, self.spec.keys, &self.ctx)?)?;
        let mut numbered = batch.columns().to_vec();
        numbered.push(Arc::new(Int64Array::from_iter_values(0..batch.len() as i64)));
        let results =
            self.spec.program.run(&ChangeBatch::new(batch.len(), numbered)?, self.ctx.task.now_ms())?;
        let (columns, numbers) = results.columns().split_at(self.spec.output.len());
        let numbers = integers(&numbers[0]);
        let mut passed = numbers.iter().enumerate().peekable();
        let (inputs, outputs) =
            (Encoder::of_values(&batch.columns()[self.spec.keys..]), Encoder::of_values(columns));
        let mut item = Vec::new();
        for (row, slot) in slots.into_iter().enumerate() {
            let (kind, live) = (batch.kinds().get(row), self.live.list(slot));
            let result = passed.next_if(|(_, number)| **number == row as i64).map(|(at, _)| at);
            inputs.row(row, &mut item);
            if is_added(kind) {
                if let Some(result) = result {
                    item.push(PASSED);
                    outputs.put(result, &mut item);
                }
                live.push(&item)?;
            } else if let Some(stored) = live.take(&item)? {
                if let Some(output) = stored.get(item.len() + 1..) {
                    self.changes.push_stored(kind, &[output]);
                }
                continue;
            }
            // Also a retraction of a row that has expired, or came before this operator had state.
            if let Some(result) = result {
                self.changes.push_own(kind, result);
            }
        }
        self.changes.finish(columns, results.len())?.into_iter().try_for_each(|part| out.push(part))
    }

    fn freeze(&mut self) -> Result<()> {
        self.live.freeze()
    }
}
