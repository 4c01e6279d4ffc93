//! Rows that last from a start to an end, and the outer times within: the subscriptions that are active on each day.
//!
//! Those rows have started, and have not ended. So their counts and sums are the difference of two running totals.

use flott_expr::{Expr, ExprKind};
use flott_types::Type;

use super::outer::{Comparison, Lifted, Outer, SATURATING_CAST, equal, saturating};
use crate::exprs::{ExprExt, disjuncts, is_time, predicate};

/// Numbers may be the addresses in a log, which each lie in one of a few ranges. A search costs less then.
const PROBES_PER_ROW_MAX: f64 = 2.0;

/// If `value` is `from` moved by constants, the same move of `to`. It never reverses the order of two times.
fn moved(value: &Expr, from: &Expr, to: &Expr) -> Option<Expr> {
    if value == from {
        return Some(to.clone());
    }
    let (name, operands) = match (value.as_call()?, from.as_call()) {
        ((sign @ ("+" | "-"), [time, step]), _) if is_time(&time.ty) && time.ty == value.ty => {
            // A month after January 30 and 31 is the same day, so their times of day may swap.
            let keeps_order = step.ty == Type::IntervalDayTime || time.ty == Type::Date;
            (keeps_order && matches!(step.kind, ExprKind::Literal(_))).then_some(())?;
            (sign, vec![moved(time, from, to)?, step.clone()])
        }
        ((cast @ ("CAST" | SATURATING_CAST), [day]), Some(("CAST" | SATURATING_CAST, [other])))
            if day.ty == Type::Date && other.ty == Type::Date && matches!(to.ty, Type::Timestamp(_)) =>
        {
            (cast, vec![moved(day, other, &saturating(&to.clone().cast(&Type::Date).ok()?))?])
        }
        _ => return None,
    };
    Some(Expr { kind: ExprKind::Call(name, operands), ty: value.ty.clone() })
}

impl Outer<'_> {
    /// The comparison and the test of `b.closed_at > a.ts OR b.closed_at IS NULL`.
    fn open_end(&self, condition: &Expr) -> Option<[Expr; 2]> {
        let [one, other] = &disjuncts(condition)[..] else { return None };
        [(one, other), (other, one)].into_iter().find_map(|(compares, test)| {
            let Comparison { name, inner, .. } = self.only_comparison(std::slice::from_ref(compares))?;
            let ("IS NULL", [end]) = test.as_call()? else { return None };
            let is_end = inner == *end
                || matches!(inner.as_call(), Some(("CAST" | SATURATING_CAST, [uncast])) if uncast == end);
            (is_end && name.starts_with('>')).then(|| [compares.clone(), test.clone()])
        })
    }

    /// The parts with the rows that have ended and that have started, and the outer value.
    pub fn ended_and_started(&self, part: &Lifted) -> Option<([Lifted; 2], Expr)> {
        let (mut conditions, mut is_open) = (part.conditions.clone(), None);
        for condition in &mut conditions {
            if let Some([compares, test]) = self.open_end(condition) {
                (*condition, is_open) = (compares, Some(test));
            }
        }
        let [end, start] = self.both_ends(&conditions)?;
        let pays = is_time(&start.inner.ty) || self.rows.rows() <= PROBES_PER_ROW_MAX * part.rel.rows();
        let types = [&start.outer, &end.inner, &end.outer].map(|value| &value.ty);
        (pays && start.inner != end.inner && types == [&start.inner.ty; 3]).then_some(())?;
        // A row that ends before it starts would be subtracted without being added. No outer value lies within it.
        let limit = |own: &Comparison, other: &Comparison| {
            let limit =
                moved(&own.outer, &other.outer, &other.inner).filter(|limit| self.is_sortable(limit))?;
            Some(equal(own.name, own.inner.clone(), limit))
        };
        let lasts = limit(&start, &end).or_else(|| limit(&end, &start))?;
        let lasts = is_open.into_iter().fold(lasts, |lasts, is_open| predicate("OR", vec![is_open, lasts]));
        let rel = part.rel.clone().filter_here(vec![lasts]);
        let both = [
            end.with(if end.name == ">" { "<=" } else { "<" }, &end.outer),
            start.with(start.name, &start.outer),
        ];
        Some((
            both.map(|conditions| Lifted { rel: rel.clone(), conditions, columns: part.columns.clone() }),
            end.outer,
        ))
    }
}
