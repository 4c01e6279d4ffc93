//! Finds the interval joins whose reader only aggregates the partners of each row, such as a card's payments in the last hour.
//!
//! Their [totals](Totals) change neither results nor state. So stored plans do not say this, and it is decided for each start.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use flott_expr::Expr;
use flott_table::aggregate::Call;
use flott_table::join::{Band, Totals};
use flott_types::Type;

use super::node::Step;
use super::operator::Operator;
use super::plan::Plan;
use super::stateless::Evaluator;
use crate::exprs::{ExprExt, columns, conjuncts, inequalities, intern, is_exact};
use crate::steps::in_steps;

/// Each has its own index.
const BANDS_MAX: usize = 8;

/// The time columns of a row and of its partner, among those of both sides.
#[derive(Clone, Copy)]
struct Times([usize; 2]);

impl Times {
    /// The values of the partner's time minus the row's for which a comparison of the two holds.
    fn allowed(self, comparison: &Expr) -> Option<RangeInclusive<i64>> {
        let [(small, large, is_strict)] = inequalities(comparison)[..] else { return None };
        let ((small, of_small), (large, of_large)) = (in_steps(small), in_steps(large));
        (small.ty == large.ty && matches!(small.ty, Type::Timestamp(..=3) | Type::TimestampLtz(..=3)))
            .then_some(())?;
        let gap = i64::try_from(of_small - of_large + i128::from(is_strict)).ok()?;
        match [small.as_column()?, large.as_column()?] {
            both if both == self.0 => Some(gap..=i64::MAX),
            [partner, own] if [own, partner] == self.0 => Some(i64::MIN..=gap.checked_neg()?),
            _ => None,
        }
    }

    /// Divides what the `comparisons` allow into bands, in each of which all comparisons within `exprs` have one outcome.
    fn bands(self, comparisons: &[Expr], exprs: &[Expr]) -> Option<Vec<[i64; 2]>> {
        let all = comparisons.iter().map(|one| self.allowed(one)).collect::<Option<Vec<_>>>()?;
        let (first, last) =
            (all.iter().map(|one| *one.start()).max()?, all.iter().map(|one| *one.end()).min()?);
        let (mut cuts, mut open) = (BTreeSet::from([first, last.checked_add(1)?]), Vec::from_iter(exprs));
        while let Some(expr) = open.pop() {
            let ends =
                self.allowed(expr).into_iter().flat_map(|one| [*one.start(), one.end().saturating_add(1)]);
            cuts.extend(ends.filter(|cut| (first..=last).contains(cut)));
            open.extend(expr.children());
        }
        let bands = cuts.iter().zip(cuts.iter().skip(1)).map(|(start, end)| [*start, end - 1]);
        (first <= last && bands.len() <= BANDS_MAX).then(|| bands.collect())
    }

    /// An expression for the pairs with this distance.
    fn at(self, distance_ms: i64, expr: &Expr) -> Expr {
        expr.replace(&mut |part| Some(Expr::boolean(self.allowed(part)?.contains(&distance_ms))))
    }
}

/// The column of each side in a `<>` between the two.
fn unequal(condition: &Expr, left_width: usize) -> Option<[usize; 2]> {
    let ("<>", [one, other]) = condition.as_call()? else { return None };
    let (first, second) = (one.as_column()?, other.as_column()?);
    let is_plain = one.ty == other.ty && is_exact(&one.ty) && !one.ty.is_nested();
    (is_plain && first.min(second) < left_width)
        .then_some([first.min(second), first.max(second).checked_sub(left_width)?])
}

fn calls_user(expr: &Expr) -> bool {
    expr.as_user_call().is_some() || expr.children().iter().any(calls_user)
}

impl Plan {
    pub(super) fn totals(&self, at: usize) -> Option<Totals> {
        let Step::Stateful { spec: Operator::Join { spec, condition }, .. } = &self.nodes[at].0.step else {
            return None;
        };
        // A dead letter would stand for many pairs.
        (self.may_spare_pairs(at, condition) && spec.may_prune() && self.letter_scan().is_none())
            .then_some(())?;
        let (all, width, times) =
            (spec.shape.types.concat(), spec.shape.types[0].len(), spec.expiry?.map(|one| one.time));
        let mut comparisons = conjuncts(condition.as_ref()?);
        let found = comparisons.iter().enumerate().find_map(|(at, one)| Some((at, unequal(one, width)?)));
        let unequal = found.inspect(|(at, _)| _ = comparisons.remove(*at)).map(|(_, both)| both);
        let (input, fixed, calls) = self.aggregate_of(at)?;
        let (mut calls, mut read) = (calls.to_vec(), Vec::new());
        for at in calls.iter_mut().flat_map(|call| call.argument.iter_mut().chain(&mut call.filter)) {
            *at = intern(&mut read, *at);
        }
        let of_side = |side: usize| {
            let (partners, both) = ([0..width, width..all.len()][side].clone(), [times[0], width + times[1]]);
            let both = Times([both[1 - side], both[side]]);
            // Equal floats may differ in the sign of a zero.
            let varies = |at: &usize| {
                partners.contains(at) && (*at >= partners.start + spec.shape.keys() || !is_exact(&all[*at]))
            };
            let band = |distance_ms: [i64; 2]| {
                let [fixed, values] = [&fixed, &read]
                    .map(|some| Vec::from_iter(some.iter().map(|at| both.at(distance_ms[0], &input[*at]))));
                (!columns(&fixed).iter().any(varies)
                    && columns(&values).iter().all(|at| partners.contains(at)))
                .then_some(())?;
                let values = values.iter().map(|value| value.remap(|at| at - partners.start)).collect();
                Some(Band {
                    distance_ms,
                    arguments: Arc::new(Evaluator::new(&[], values, &[], &self.settings).ok()?),
                })
            };
            let bands = both.bands(&comparisons, &input)?.into_iter().map(band).collect::<Option<_>>()?;
            Some(Totals { side, times, bands, unequal, calls: calls.clone() })
        };
        [1, 0].into_iter().filter(|side| !spec.shape.outer[*side]).find_map(of_side)
    }

    /// If the only reader of a node beyond projections takes combined rows: its input over the node's columns, the positions
    /// in which such rows must agree, and its calls.
    fn aggregate_of(&self, mut at: usize) -> Option<(Vec<Expr>, Vec<usize>, &[Call])> {
        let mut input = self.nodes[at].0.columns();
        loop {
            at = self.only_reader(at)?;
            match &self.nodes[at].0.step {
                Step::Calc { filter, project } if filter.is_empty() => {
                    let may_move =
                        |expr: &Expr| expr.is_deterministic() && !calls_user(expr) && expr.can_inline(&input);
                    input = project
                        .iter()
                        .map(|expr| may_move(expr).then(|| expr.inline(&input)))
                        .collect::<Option<_>>()?;
                }
                // An edit has moved the calls of an aggregate that has slots.
                Step::Stateful { spec, .. }
                    if self.local(at, spec).is_some() && !self.slots.contains_key(&at) =>
                {
                    return match spec {
                        Operator::Group { spec, .. } => Some((input, (0..spec.keys).collect(), &spec.calls)),
                        Operator::Sliced(spec) => {
                            Some((input, (0..spec.keys).chain(spec.time).collect(), &spec.calls))
                        }
                        _ => None,
                    };
                }
                _ => return None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::rules::testing::with_planner;

    #[test]
    fn the_interval_is_cut_where_an_aggregate_compares_the_times() {
        let whole = Some(vec![[-9000, -1]]);
        for (calls, more, expected) in [
            ("COUNT(*), SUM(9 / b3), COUNT(DISTINCT b1)", "AND b1 <> a1", whole),
            (
                "COUNT(*) FILTER (WHERE b.bt > a.`at` - INTERVAL '2' SECOND)",
                "",
                Some(vec![[-9000, -2000], [-1999, -1]]),
            ),
            ("SUM(b3 - a3)", "", None),
            ("SUM(CAST(b3 AS DOUBLE))", "", None),
            ("COUNT(*)", "AND b3 > a3", None),
            ("COUNT(*)", "AND b1 <> a1 AND b3 <> a3", None),
        ] {
            let query = format!(
                "SELECT {calls} FROM a JOIN b ON a2 = b2 AND b.bt >= a.`at` - INTERVAL '9' SECOND AND b.bt < a.`at` {more} GROUP BY a1"
            );
            let plan = with_planner(&query, false, |planner, query| planner.query(query).unwrap());
            let join = plan.nodes.iter().position(|(node, _)| node.kind == "IntervalJoin").unwrap();
            let bands = plan
                .totals(join)
                .map(|totals| Vec::from_iter(totals.bands.iter().map(|band| band.distance_ms)));
            assert_eq!(bands, expected, "{calls} {more}");
        }
    }
}
