//! Treats one input of a join as a subquery of the other, so that `running` can replace their pairs.

use flott_expr::Expr;

use super::outer::{Lifted, NULL_SAFE, Outer, equal};
use crate::exprs::{ExprExt, is_exact, predicate};
use crate::logical::{Aggregate, Op, Order, Rel, parameter};
use crate::rules::properties::{is_repeatable, may_multiply};
use crate::settings::PlannerSettings;

/// No other subquery is left.
const SCOPE: usize = 0;

/// A new input for `side`, whose first columns are those that `lift` gives, and the join's new condition.
fn replaced(
    join: &Rel,
    side: usize,
    settings: &PlannerSettings,
    lift: impl FnOnce(&Outer, &Lifted) -> Option<Lifted>,
) -> Option<(Rel, Vec<Expr>)> {
    let Op::Join { outer: is_kept, on } = &join.op else { return None };
    let (own, rows) = (&join.inputs[side], &join.inputs[1 - side]);
    // The other side is read twice.
    let is_allowed = !is_kept[side]
        && join.ttl_ms == [None; 2]
        && is_repeatable(rows, true)
        && !rows.has_expr(&|expr| !expr.is_deterministic());
    is_allowed.then_some(())?;
    let values = rows.columns();
    let outer = Outer { scope: SCOPE, values: &values, rows, span: join.span, settings };
    let parameters = values.iter().enumerate().map(|(at, value)| parameter(SCOPE, at, value.ty.clone()));
    let mut both = [own.columns(), parameters.collect()];
    both.rotate_left(side);
    let conditions = Vec::from_iter(on.iter().map(|one| one.inline(&both.concat())));
    outer.parameters(&conditions).values().all(|one| is_exact(&one.ty)).then_some(())?;
    let part = Lifted { rel: own.clone(), columns: own.columns(), conditions };
    let Lifted { rel, mut columns, conditions } = lift(&outer, &part)?;
    may_multiply(&join.inputs, on).then_some(())?;
    let starts = if side == 0 { [0, columns.len() + conditions.len()] } else { [rows.width(), 0] };
    let mut on = Vec::new();
    for condition in &conditions {
        let key = outer.key(condition)?;
        let probe = Expr::column(starts[0] + columns.len(), key.inner.ty.clone());
        on.push(equal(NULL_SAFE, probe, outer.value_of(&key.outer)?.remap(|at| starts[1] + at)));
        columns.push(key.inner);
    }
    Some((rel.project(columns), on))
}

/// The aggregates of the partners of each row that has any. The first call counts them. `reader` is the grouping.
pub fn running_input(
    reader: &Rel,
    join: &Rel,
    side: usize,
    calls: &[Aggregate],
    settings: &PlannerSettings,
) -> Option<(Rel, Vec<Expr>)> {
    replaced(join, side, settings, |outer, part| {
        let totals = outer.running(reader, part, calls)?;
        let has_partner = predicate(">", vec![totals.columns[0].clone(), Expr::bigint(0)]);
        Some(Lifted { rel: totals.rel.filter_here(vec![has_partner]), ..totals })
    })
}

/// The first partner of each row in an order. `reader` is the rank.
pub fn nearest_input(
    reader: &Rel,
    join: &Rel,
    side: usize,
    order: &[Order],
    settings: &PlannerSettings,
) -> Option<(Rel, Vec<Expr>)> {
    replaced(join, side, settings, |outer, part| outer.nearest(reader, part, order))
}
