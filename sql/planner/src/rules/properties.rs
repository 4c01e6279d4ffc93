//! What several rules ask about a relation.

use flott_expr::Expr;

use super::reads::of_inputs;
use crate::exprs::{ExprExt, columns, is_exact, widened_column};
use crate::logical::estimate::Basis;
use crate::logical::{Joining, Op, Rel};
use crate::settings::PlannerSettings;

/// With fewer rows on one side, testing all pairs costs less than the operators that would avoid it.
const PAIRED_ROWS_MAX: f64 = 100.0;

/// Whether no two rows agree in these columns. A primary key is not enforced, so it proves nothing.
pub fn is_unique(rel: &Rel, columns: &[usize]) -> bool {
    let is_fixed = |at: usize| columns.contains(&at) && is_exact(&rel.fields[at].ty);
    match &rel.op {
        Op::Calc { project, .. } => {
            let below: Vec<usize> = columns.iter().filter_map(|at| project[*at].as_column()).collect();
            is_unique(&rel.inputs[0], &below)
        }
        Op::Group { keys, .. } => (0..keys.len()).all(is_fixed),
        Op::Rank { partition, limit: Some(..=1), .. } => {
            partition.iter().all(|key| key.as_column().is_some_and(is_fixed))
        }
        Op::SemiJoin { .. } => is_unique(&rel.inputs[0], columns),
        Op::Over(_) => {
            let below: Vec<usize> =
                columns.iter().copied().filter(|at| *at < rel.inputs[0].width()).collect();
            is_unique(&rel.inputs[0], &below)
        }
        _ => false,
    }
}

/// The same by primary keys and statistics too. Only a cost may depend on it.
pub fn seems_unique(rel: &Rel, keys: &[Expr]) -> bool {
    let columns = Vec::from_iter(keys.iter().filter_map(|key| widened_column(key)?.as_column()));
    let estimate = rel.estimate();
    let is_key = |at: &usize| {
        let values = &estimate.columns[*at];
        values.basis == Basis::Count && values.domain >= values.table_rows.max(estimate.rows)
    };
    columns.iter().any(is_key) || is_unique(rel, &columns)
}

/// Whether one key of a join may have many rows on both sides.
pub fn may_multiply(inputs: &[Rel], on: &[Expr]) -> bool {
    let keys = Joining::of(inputs, on).keys;
    inputs.iter().enumerate().all(|(side, input)| {
        let own = Vec::from_iter(keys.iter().map(|key| key.sides[side].clone()));
        input.rows() > PAIRED_ROWS_MAX && !seems_unique(input, &own)
    })
}

/// A sum of floats depends on their order, and a rank breaks ties at will.
fn is_own_repeatable(rel: &Rel, with_aggregates: bool) -> bool {
    match &rel.op {
        Op::Scan(_) | Op::Values(_) | Op::Calc { .. } | Op::SemiJoin { .. } | Op::Union => true,
        Op::Join { .. } => rel.is_regular_join(),
        Op::Group { calls, .. } => {
            calls.iter().all(|call| with_aggregates && call.function.is_basic() && is_exact(&call.ty))
        }
        _ => false,
    }
}

/// Whether each copy of it has the same rows, if its expressions are deterministic.
pub fn is_repeatable(rel: &Rel, with_aggregates: bool) -> bool {
    is_own_repeatable(rel, with_aggregates)
        && rel.inputs.iter().all(|input| is_repeatable(input, with_aggregates))
}

/// Whether two copies of it may have different rows, or give these expressions different values.
pub fn may_differ<'a>(rel: &Rel, exprs: impl IntoIterator<Item = &'a Expr>) -> bool {
    fn differs(rel: &Rel, read: &[bool]) -> bool {
        let is_itself = match &rel.op {
            Op::Reuse { .. } => return false,
            Op::Calc { filter, project } => {
                let computed = project.iter().zip(read).filter(|(_, is_read)| **is_read);
                !computed.map(|(expr, _)| expr).chain(filter).all(Expr::is_deterministic)
            }
            _ => !is_own_repeatable(rel, true) || rel.has_own_expr(&|expr| !expr.is_deterministic()),
        };
        is_itself || rel.inputs.iter().zip(of_inputs(rel, read)).any(|(input, read)| differs(input, &read))
    }
    let read = columns(exprs);
    differs(rel, &Vec::from_iter((0..rel.width()).map(|at| read.binary_search(&at).is_ok())))
}

/// Whether the state of a stream's node never expires.
pub fn keeps_all(rel: &Rel, settings: &PlannerSettings) -> bool {
    settings.state_ttl.is_zero() && rel.ttl_ms == [None; 2]
}

/// The join under a node's projections. The node's expressions are restated over that join.
pub fn join_below<'a>(rel: &'a Rel, exprs: &mut [&mut Expr]) -> Option<&'a Rel> {
    let input = &rel.inputs[0];
    match &input.op {
        Op::Calc { filter, project } if filter.is_empty() => {
            for expr in exprs.iter_mut() {
                **expr = expr.can_inline(project).then(|| expr.inline(project))?;
            }
            join_below(input, exprs)
        }
        Op::Join { on, .. } if input.is_regular_join() => {
            on.iter().chain(exprs.iter().map(|expr| &**expr)).all(Expr::is_deterministic).then_some(input)
        }
        _ => None,
    }
}

/// Puts rows with the same columns in the place of [`join_below`]. On a stream they may update, even if it did not.
pub fn replace_join_below(rel: &mut Rel, rows: Rel) {
    let mut below = &mut rel.inputs[0];
    while matches!(below.op, Op::Calc { .. }) {
        below.updates |= rows.updates;
        below = &mut below.inputs[0];
    }
    below.updates |= rows.updates;
    let project = rows.columns();
    below.replace_by(rows, project);
}

/// Whether a grouping of a stream by these keys could be one of windows, which drops late rows and lets its state expire.
pub fn is_by_window(rel: &Rel, keys: &[Expr]) -> bool {
    rel.window_in(keys).is_some() || matches!(rel.op, Op::Window(_))
}
