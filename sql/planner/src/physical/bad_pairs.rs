//! Conditions of joins that meet a pair which they cannot test. It fails the job with its line, or is no match and becomes a
//! dead letter.

use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder};
use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::{OperatorContext, OperatorMetrics};
use flott_schema::{Error, Result};
use flott_table::join::{Branch, Condition, Shape};

use super::bad_rows::{Blame, in_parts};

/// The compiled condition of a node, if it has one, for all its tasks.
#[derive(Clone)]
pub struct PairTest {
    /// Without a way out for bad pairs.
    pub strict: Option<Arc<dyn Condition>>,
    /// Set if the condition can fail.
    pub blame: Option<Arc<Blame>>,
}

impl PairTest {
    pub fn sends_letters(&self) -> bool {
        self.blame.as_ref().is_some_and(|blame| blame.sends_letters)
    }

    /// The condition for one task.
    pub fn open(&self, ctx: &OperatorContext) -> Option<Arc<dyn Condition>> {
        let (strict, Some(blame)) = (self.strict.clone()?, self.blame.clone()) else {
            return self.strict.clone();
        };
        Some(Arc::new(Blaming { strict, blame, metrics: ctx.metrics.clone() }))
    }

    pub fn shape(&self, shape: &Shape, ctx: &OperatorContext) -> Shape {
        Shape { condition: self.open(ctx), ..shape.clone() }
    }
}

/// Tests pairs. One that fails is no match, and `reject` gets its position and its error.
pub fn test_each(
    strict: &dyn Condition,
    pairs: &ChangeBatch,
    now_ms: i64,
    mut reject: impl FnMut(usize, Error) -> Result<()>,
) -> Result<BooleanBuffer> {
    let mut holds = BooleanBufferBuilder::new(pairs.len());
    in_parts(
        pairs,
        |pairs| strict.test(pairs, now_ms),
        |part| match part {
            Ok(part) => {
                holds.append_buffer(&part);
                Ok(())
            }
            Err((pair, error)) => reject(pair, error).map(|()| holds.append(false)),
        },
    )?;
    Ok(holds.finish())
}

struct Blaming {
    strict: Arc<dyn Condition>,
    blame: Arc<Blame>,
    metrics: Arc<OperatorMetrics>,
}

impl std::fmt::Debug for Blaming {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.strict.fmt(f)
    }
}

impl Condition for Blaming {
    fn reads(&self, column: usize) -> bool {
        self.strict.reads(column)
    }

    fn has_operands(&self) -> bool {
        self.strict.has_operands()
    }

    fn sends_letters(&self) -> bool {
        self.blame.sends_letters
    }

    fn operands(&self, side: usize, rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        self.strict.operands(side, rows)
    }

    fn branch_count(&self) -> usize {
        self.strict.branch_count()
    }

    fn part_side(&self) -> Option<usize> {
        self.strict.part_side()
    }

    fn branch(&self, number: usize, side: usize, rows: &ChangeBatch) -> Option<Branch> {
        self.strict.branch(number, side, rows)
    }

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        test_each(&*self.strict, pairs, now_ms, |pair, error| {
            self.blame.reject(&self.metrics, pairs, pair, error)
        })
    }

    fn test_changes(
        &self,
        pairs: &ChangeBatch,
        comes: &dyn Fn(usize) -> bool,
        now_ms: i64,
        _out: &mut ColumnarOutput<'_>,
    ) -> Result<BooleanBuffer> {
        test_each(&*self.strict, pairs, now_ms, |pair, error| {
            match comes(pair) || !self.blame.sends_letters {
                true => self.blame.reject(&self.metrics, pairs, pair, error),
                false => Ok(()),
            }
        })
    }
}
