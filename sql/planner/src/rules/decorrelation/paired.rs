//! Treats one input of a join as a subquery of the other, so that `running` or `branches` can replace their pairs.

use std::cell::Cell;

use flott_expr::Expr;
use flott_types::Type;

use super::branches::{any_of, not};
use super::outer::{Lifted, Outer};
use super::running::Probes;
use crate::exprs::{ExprExt, predicate, rejects_nulls};
use crate::logical::{Aggregate, Op, Order, Rel, ReuseId, parameter};
use crate::rules::properties::{may_differ, may_multiply, may_multiply_after_joins};
use crate::settings::PlannerSettings;

/// No other subquery is left.
const SCOPE: usize = 0;

/// A column of the other input, for the filter of an aggregate in a [`running_join`].
pub fn outer_column(at: usize, ty: Type) -> Expr {
    parameter(SCOPE, at, ty)
}

/// Whether its pairs may cost more than their replacement.
pub fn may_have_many_pairs(join: &Rel, settings: &PlannerSettings) -> bool {
    let multiplies = if settings.spares_more_pairs() { may_multiply_after_joins } else { may_multiply };
    matches!(&join.op, Op::Join { on, .. } if multiplies(&join.inputs, on))
}

fn replaced(
    join: &Rel,
    side: usize,
    settings: &PlannerSettings,
    lift: impl FnOnce(&Outer, &Lifted, Probes) -> Option<Lifted>,
) -> Option<Rel> {
    lifted(join, side, settings, lift).filter(|_| may_have_many_pairs(join, settings))
}

/// The join with the columns that `lift` gives in the place of those of `side`.
fn lifted(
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
    let parameters = values.iter().enumerate().map(|(at, value)| outer_column(at, value.ty.clone()));
    let mut both = [own.columns(), parameters.collect()];
    both.rotate_left(side);
    let conditions = Vec::from_iter(on.iter().map(|one| one.inline(&both.concat())));
    let part = Lifted { rel: own.clone(), columns: own.columns(), conditions };
    let Lifted { rel, mut columns, .. } = lift(&outer, &part, Probes::Rows { is_outer: is_kept[1 - side] })?;
    if side == 0 {
        columns.rotate_left(rows.width());
    }
    Some(rel.project(columns))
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
        let running = outer.running(reader, part, calls, kind);
        let mut totals = running.or_else(|| outer.of_branches(reader, part, calls))?;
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

/// The rows of an outer join that have NULL in a `column` of its padded `side`.
///
/// Those are the rows without a partner, and the pairs with the few partners that lack the value.
pub fn lacking_join(join: &Rel, side: usize, column: usize, settings: &PlannerSettings) -> Option<Rel> {
    replaced(join, side, settings, |outer, part, _| {
        let (mut part, own) = (Lifted { conditions: Vec::new(), ..part.clone() }, &part.conditions);
        let test = |name| predicate(name, vec![join.inputs[side].column(column)]);
        let may_lack = !own.iter().any(|one| rejects_nulls(one, &|at| at == column));
        if may_lack && may_differ(&part.rel, own.iter().chain([&test("IS NULL")])) {
            part.rel = part.rel.reuse(ReuseId::default(), true);
        }
        let part = outer.safely_restricted(part, own)?;
        let known = outer.restricted(part.clone(), &Vec::from_iter(may_lack.then(|| test("IS NOT NULL"))));
        let (marked, answers) = outer.answers(outer.rows.clone(), outer.branches(&known)?).ok()?;
        let (rel, others) = if may_lack {
            let lacking = part.rel.filter_here(vec![test("IS NULL")]);
            let lacking = lacking.project([&part.columns[..], &[Expr::boolean(true)]].concat());
            let (on, others) =
                (outer.beside(&marked, &part.conditions), outer.beside(&marked, &part.columns));
            let joined = Rel::regular_join([marked, lacking], [true, false], on).at(join.span);
            let is_pair = predicate("IS NOT NULL", vec![joined.column(joined.width() - 1)]);
            (joined.filter_here(vec![predicate("OR", vec![is_pair, not(any_of(answers))])]), others)
        } else {
            let padding = part.columns.iter().map(|column| Expr::null(column.ty.clone()));
            (marked.filter(answers.into_iter().map(not).collect()), padding.collect())
        };
        Some(Lifted { rel, columns: [outer.rows.columns(), others].concat(), conditions: Vec::new() })
    })
}

/// The join with one partner of each row, from a band. `reader` is a grouping that cannot tell the partners apart.
pub fn any_join(reader: &Rel, join: &Rel, side: usize, settings: &PlannerSettings) -> Option<Rel> {
    replaced(join, side, settings, |outer, part, kind| {
        let [_, high] = outer.both_ends(&part.conditions)?;
        let latest = [Order { expr: high.inner, descending: true, nulls_first: false }];
        let mut nearest = outer.nearest(reader, part, (&latest, 1), kind)?;
        nearest.columns.truncate(join.width());
        Some(nearest)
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
    nearest_partners(reader, join, side, top, settings).filter(|_| may_have_many_pairs(join, settings))
}

/// The same, whatever it costs.
pub fn nearest_partners(
    reader: &Rel,
    join: &Rel,
    side: usize,
    top: (&[Order], usize),
    settings: &PlannerSettings,
) -> Option<Rel> {
    lifted(join, side, settings, |outer, part, kind| {
        let mut nearest = outer.nearest(reader, part, top, kind)?;
        nearest.columns.truncate(join.width());
        Some(nearest)
    })
}
