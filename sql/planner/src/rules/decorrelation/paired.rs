//! Treats one input of a join as a subquery of the other, so that `running` can replace their pairs.

use std::cell::Cell;

use flott_expr::Expr;

use super::outer::{Lifted, Outer};
use super::running::Probes;
use crate::exprs::{ExprExt, predicate};
use crate::logical::{Aggregate, Op, Order, Rel, parameter};
use crate::rules::properties::may_multiply;
use crate::settings::PlannerSettings;

/// No other subquery is left.
const SCOPE: usize = 0;

/// The join with the columns that `lift` gives in the place of those of `side`.
fn replaced(
    join: &Rel,
    side: usize,
    settings: &PlannerSettings,
    lift: impl FnOnce(&Outer, &Lifted, Probes) -> Option<Lifted>,
) -> Option<Rel> {
    let Op::Join { outer: is_kept, on } = &join.op else { return None };
    let (own, rows) = (&join.inputs[side], &join.inputs[1 - side]);
    (!is_kept[side] && join.ttl_ms == [None; 2]).then_some(())?;
    let values = rows.columns();
    let outer = Outer {
        scope: SCOPE,
        values: &values,
        rows,
        span: join.span,
        settings,
        needs_reuse: &Cell::default(),
    };
    let parameters = values.iter().enumerate().map(|(at, value)| parameter(SCOPE, at, value.ty.clone()));
    let mut both = [own.columns(), parameters.collect()];
    both.rotate_left(side);
    let conditions = Vec::from_iter(on.iter().map(|one| one.inline(&both.concat())));
    let part = Lifted { rel: own.clone(), columns: own.columns(), conditions };
    let Lifted { rel, mut columns, .. } = lift(&outer, &part, Probes::Rows { is_outer: is_kept[1 - side] })?;
    if side == 0 {
        columns.rotate_left(rows.width());
    }
    may_multiply(&join.inputs, on).then(|| rel.project(columns))
}

/// The join with the aggregates of each row's partners, of which the first counts them. `reader` is the grouping.
pub fn running_join(
    reader: &Rel,
    join: &Rel,
    side: usize,
    calls: &[Aggregate],
    settings: &PlannerSettings,
) -> Option<Rel> {
    replaced(join, side, settings, |outer, part, kind| {
        let mut totals = outer.running(reader, part, calls, kind)?;
        let count = &mut totals.columns[outer.rows.width()];
        match kind {
            Probes::Rows { is_outer: true } => {
                *count = Expr::call("NULLIF", vec![count.clone(), Expr::bigint(0)]).ok()?
            }
            _ => {
                totals.rel =
                    totals.rel.filter_here(vec![predicate(">", vec![count.clone(), Expr::bigint(0)])])
            }
        }
        Some(totals)
    })
}

/// The join with only the first partners of each row, by an order and up to a limit. `reader` is the rank.
pub fn nearest_join(
    reader: &Rel,
    join: &Rel,
    side: usize,
    top: (&[Order], usize),
    settings: &PlannerSettings,
) -> Option<Rel> {
    replaced(join, side, settings, |outer, part, kind| {
        let mut nearest = outer.nearest(reader, part, top, kind)?;
        nearest.columns.truncate(join.width());
        Some(nearest)
    })
}
