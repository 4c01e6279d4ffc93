//! The input of a window whose column is no longer a time attribute.

use flott_expr::Expr;
use flott_schema::Result;
use flott_syntax::Span;

use super::errors::error;
use crate::exprs::ExprExt;
use crate::logical::{Rel, Role};

/// The same table with `time` as its event time again, if a deduplication took that away.
pub fn with_event_time(rel: Rel, time: &Expr, span: Span) -> Result<Rel> {
    let is_lost = |at: &usize| !rel.is_batch && rel.fields[*at].role == Role::Plain && rel.was_row_time(*at);
    let Some(column) = time.as_column().filter(is_lost) else { return Ok(rel) };
    rel.with_event_time(column).ok_or_else(|| {
        error(
            span,
            "the window's column is no longer a time attribute after a join without time bounds, a subquery, an aggregate, \
             a step by another time, or a Top-N other than the first or last row by time; apply the window first, or SET \
             'execution.runtime-mode' = 'batch'",
        )
    })
}
