//! Turns row numbers into columns: for the condition, and for the output, whose small batches are merged.

use std::sync::Arc;

use arrow_array::{Array, ArrayRef, NullArray, UInt32Array, new_null_array};
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::ordered::Operands;
use super::spec::{HashJoin, JoinKind};
use super::store::{Pieces, SMALL_BYTES, SMALL_ROWS};
use crate::batch::spill::used_bytes;
use crate::join::{Best, Condition};
use crate::row::arrow_error;

/// The rows that one side contributes to a batch.
#[derive(Clone, Copy)]
pub enum Rows<'a> {
    All(&'a [ArrayRef]),
    /// A null stands for a row of nulls.
    At(&'a [ArrayRef], &'a UInt32Array),
    Nulls,
}

/// Orders the rows of two sides from left to right. The first argument is the side of `own`.
pub fn sides<'a>(side: usize, own: Rows<'a>, other: Rows<'a>) -> [Rows<'a>; 2] {
    if side == 0 { [own, other] } else { [other, own] }
}

pub struct Output {
    pub spec: HashJoin,
    condition: Option<Arc<dyn Condition>>,
    /// The partners that the reader needs, if the condition lets a search find only those.
    pub best: Option<Best>,
    ctx: OperatorContext,
    small: Pieces,
    /// What `NOT IN` needs to know of the right input. No left row is emitted before that has ended.
    has_right_rows: bool,
    has_right_null: bool,
}

impl Output {
    pub fn new(ctx: &OperatorContext, spec: HashJoin, condition: Option<Arc<dyn Condition>>) -> Self {
        Output {
            spec,
            condition,
            best: None,
            ctx: ctx.clone(),
            small: Pieces::default(),
            has_right_rows: false,
            has_right_null: false,
        }
    }

    pub fn reading(self, best: Option<Best>) -> Self {
        Output { best: best.filter(|_| self.condition.as_deref().is_some_and(Best::serves)), ..self }
    }

    pub fn has_condition(&self) -> bool {
        self.condition.is_some()
    }

    /// Whether a column is read after its key was looked up.
    pub fn reads(&self, side: usize, column: usize) -> bool {
        let at = side * self.spec.types[0].len() + column;
        self.spec.output.contains(&at)
            || self.condition.as_ref().is_some_and(|condition| condition.reads(at))
            || self.spec.kind == JoinKind::NotIn && at == 0
    }

    /// Whether more matters of a side than which keys it has.
    pub fn needs_rows_of(&self, side: usize) -> bool {
        side == 0 || self.spec.kind.has_pairs() || self.has_condition()
    }

    pub fn note_input(&mut self, side: usize, batch: &ChangeBatch) {
        if side == 1 && self.spec.kind == JoinKind::NotIn {
            self.has_right_rows |= !batch.is_empty();
            self.has_right_null |= batch.columns()[0].logical_null_count() > 0;
        }
    }

    fn column(&self, at: usize, sides: [Rows<'_>; 2], count: usize) -> Result<ArrayRef> {
        let (side, at) = self.spec.locate(at);
        match sides[side] {
            Rows::All(columns) => Ok(columns[at].clone()),
            Rows::At(columns, rows) if rows.null_count() < count => {
                arrow_select::take::take(&columns[at], rows, None).map_err(arrow_error)
            }
            _ => Ok(new_null_array(&self.spec.types[side][at].arrow(), count)),
        }
    }

    /// What rows of a side have in the inequalities with the rows of a table of the side `build`.
    pub fn operands(&self, side: usize, (columns, count): (&[ArrayRef], usize), build: usize) -> Operands {
        let both = self.condition.as_ref().zip(ChangeBatch::new(count, columns.to_vec()).ok());
        both.map(|(condition, rows)| condition.operands_for(build, side, &rows)).unwrap_or_default()
    }

    /// The condition, if it has branches to search by.
    pub fn branches(&self) -> Option<&dyn Condition> {
        self.condition.as_deref().filter(|condition| condition.branch_count() > 0)
    }

    /// For which of so many pairs the condition holds, if there is one.
    pub fn test(&self, sides: [Rows<'_>; 2], count: usize) -> Result<Option<BooleanBuffer>> {
        let Some(condition) = self.condition.as_ref().filter(|_| count > 0) else { return Ok(None) };
        let unread: ArrayRef = Arc::new(NullArray::new(count));
        let column =
            |at| if condition.reads(at) { self.column(at, sides, count) } else { Ok(unread.clone()) };
        let columns =
            (0..self.spec.types[0].len() + self.spec.types[1].len()).map(column).collect::<Result<_>>()?;
        condition.test(&ChangeBatch::new(count, columns)?, self.ctx.task.now_ms()).map(Some)
    }

    pub fn emit(&mut self, sides: [Rows<'_>; 2], count: usize, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if count == 0 {
            return Ok(());
        }
        let columns =
            self.spec.output.iter().map(|at| self.column(*at, sides, count)).collect::<Result<_>>()?;
        let batch = ChangeBatch::new(count, columns)?;
        if count >= SMALL_ROWS || used_bytes(&batch) >= SMALL_BYTES {
            return out.push(batch);
        }
        self.small.push(&batch)?;
        if self.small.fill_a_batch() { self.flush(out) } else { Ok(()) }
    }

    /// Emits some of the `count` rows of a side without a partner.
    pub fn emit_alone(
        &mut self,
        side: usize,
        (columns, count): (&[ArrayRef], usize),
        mut rows: Vec<u32>,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        if self.has_right_null {
            return Ok(());
        }
        if let Some(nulls) = self.has_right_rows.then(|| columns[0].logical_nulls()).flatten() {
            rows.retain(|row| nulls.is_valid(*row as usize));
        }
        let rows = UInt32Array::from(rows);
        let own = if rows.len() == count { Rows::All(columns) } else { Rows::At(columns, &rows) };
        self.emit(sides(side, own, Rows::Nulls), rows.len(), out)
    }

    pub fn flush(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.small.merge()?.map_or(Ok(()), |batch| out.push(batch))
    }
}
