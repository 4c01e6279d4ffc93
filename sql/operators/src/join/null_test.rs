//! A left join whose readers want only NULL in a right column. Until a partner has one, no pair is wanted.
//!
//! It then runs as an anti join that keeps its matched rows. So its state is that of the left join, except that a match
//! count only tells whether there is a partner. No more is needed of partners that are never retracted.

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::pairs::{Shape, has_null};
use crate::state::Maxima;
use crate::stateful::LIST as SIGNATURES;

/// Saved in place of the column, once a task has stored a partner with NULL there.
const HAS_NULL: i64 = i64::MAX;
const UNKNOWN: i64 = -1;

pub struct NullTest {
    /// `None` once pairs are wanted.
    column: Option<usize>,
    saved: Maxima,
}

impl NullTest {
    /// The partners in a snapshot may have NULL, unless it says otherwise of this column.
    pub fn open(ctx: &OperatorContext, column: usize) -> Result<Self> {
        let mut without_null = [UNKNOWN];
        let saved = Maxima::open(ctx, "right.without-null".into(), &mut without_null)?;
        let is_new = ctx.state.as_ref().map_or(Ok(Vec::new()), |state| state.list(SIGNATURES))?.is_empty();
        Ok(NullTest { column: (is_new || without_null == [column as i64]).then_some(column), saved })
    }

    pub fn skips_pairs(&self) -> bool {
        self.column.is_some()
    }

    /// Returns whether these right rows are the first whose pairs are wanted.
    pub fn ends_with(&mut self, shape: &Shape, rows: &ChangeBatch) -> bool {
        let has_null =
            |column: &mut usize| has_null(&rows.columns()[*column], shape.null_keys(rows.columns()));
        self.column.take_if(has_null).is_some()
    }

    pub fn freeze(&self) -> Result<()> {
        self.saved.save(&[self.column.map_or(HAS_NULL, |column| column as i64)])
    }
}
