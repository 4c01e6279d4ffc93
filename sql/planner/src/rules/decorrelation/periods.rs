//! The conditions of a ledger that are more than one comparison: an order with a tie-breaker, and periods of the calendar.

use flott_expr::Expr;
use flott_types::Type;

use super::outer::{Comparison, Lifted, Outer, SATURATING_CAST, equal};
use crate::exprs::{ExprExt, conjuncts, disjuncts, is_plain_key};
use crate::settings::Revision;

fn is_wide_time(ty: &Type) -> bool {
    matches!(ty, Type::Date | Type::Timestamp(..=6) | Type::TimestampLtz(..=6))
}

/// Whether it can fail only for times that are many thousands of years away, as `ts - INTERVAL '3' MONTH` does.
fn is_calendar(expr: &Expr) -> bool {
    is_plain_key(expr)
        || is_wide_time(&expr.ty)
            && matches!(expr.as_call(), Some(("+" | "-" | "$FLOOR" | "$CEIL", operands)) if operands.iter().all(is_calendar))
}

/// Whether `start` is the start of the year, month or day of `time`.
fn starts_period(start: &Expr, time: &Expr) -> bool {
    let is_local = matches!(time.ty, Type::Date | Type::Timestamp(..=6)) && start.ty == time.ty;
    match start.as_call().filter(|_| is_local) {
        Some(("$FLOOR", [_, own])) => own == time,
        Some(("CAST" | SATURATING_CAST, [day])) if day.ty == Type::Date => {
            matches!(day.as_call(), Some(("CAST" | SATURATING_CAST, [own])) if own == time)
        }
        _ => false,
    }
}

impl Outer<'_> {
    pub fn sorts_periods(&self) -> bool {
        self.settings.avoids_pairs() && self.settings.revision >= Revision::SORTS_PERIODS
    }

    /// Whether it may be computed for all rows, to sort them by it.
    pub fn is_sortable(&self, expr: &Expr) -> bool {
        let time = match expr.as_call() {
            Some((SATURATING_CAST, [time])) if self.settings.skips_equal_rows() => time,
            _ => expr,
        };
        is_plain_key(expr) || self.sorts_periods() && is_calendar(time)
    }

    /// The part with a key in place of the lower limit in `b.ts BETWEEN FLOOR(a.ts TO YEAR) AND a.ts`.
    pub fn with_period_as_key(&self, part: &Lifted) -> Option<Lifted> {
        let comparison = |one: &Expr| self.only_comparison(std::slice::from_ref(one));
        let with_key = |(at, low): (usize, &Expr)| {
            let low = comparison(low).filter(|low| low.name == ">=" && self.sorts_periods())?;
            let is_end =
                |high: &Comparison| high.inner == low.inner && starts_period(&low.outer, &high.outer);
            let mut rest = part.conditions.clone();
            rest.remove(at);
            // An order with a tie-breaker implies the end of a `BETWEEN`.
            let mut ordered = rest.clone();
            ordered.retain(|one| !comparison(one).is_some_and(|high| high.name == "<=" && is_end(&high)));
            let (high, mut conditions) = match self.tie_broken(&ordered) {
                Some([high, _]) => (high, ordered),
                None => (self.only_comparison(&rest)?, rest),
            };
            (matches!(high.name, "<" | "<=") && is_end(&high)).then_some(())?;
            let period = low.outer.replace(&mut |time| (*time == high.outer).then(|| high.inner.clone()));
            conditions.push(equal("=", period, low.outer));
            Some(Lifted { conditions, ..part.clone() })
        };
        part.conditions.iter().enumerate().find_map(with_key)
    }

    /// Both comparisons of `b.ts < a.ts OR b.ts = a.ts AND b.id <= a.id`, if the other conditions are keys.
    pub fn tie_broken(&self, conditions: &[Expr]) -> Option<[Comparison; 2]> {
        let (keys, others): (Vec<_>, Vec<_>) =
            conditions.iter().cloned().partition(|one| self.key(one).is_some());
        let ([any], true) = (&others[..], self.sorts_periods()) else { return None };
        let [one, other] = &disjuncts(any)[..] else { return None };
        [(one, other), (other, one)].into_iter().find_map(|(strict, tied)| {
            let first = self.only_comparison(&[&keys[..], std::slice::from_ref(strict)].concat())?;
            let tie = self.only_comparison(&conjuncts(tied))?;
            let is_tie = matches!(&tie.keys[..], [key] if key.name == "=" && key.inner == first.inner && key.outer == first.outer);
            let is_plain = is_plain_key(&tie.inner) && is_plain_key(&tie.outer) && tie.inner.ty == tie.outer.ty;
            (is_tie && is_plain && matches!(first.name, "<" | ">") && tie.name != "<>").then_some([first, tie])
        })
    }
}
