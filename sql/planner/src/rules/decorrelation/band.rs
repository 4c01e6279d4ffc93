//! Two comparisons that keep a value of the subquery within constant distances of an outer one, as the frame of a `RANGE`.

use flott_expr::Expr;
use flott_table::over::{Extent, Offset, Unit};
use flott_types::Type;

use super::outer::{Comparison, Outer};
use crate::exprs::ExprExt;

const DAY_MS: i128 = 86_400_000;

/// How many steps of the type's representation make one of `constant`, if a value of the type can move by exactly that.
fn steps(ty: &Type, constant: &Expr) -> Option<i128> {
    let amount = i128::from(constant.as_i64()?);
    match (ty, &constant.ty) {
        _ if ty.is_integer() => Some(amount),
        (Type::Date, Type::IntervalDayTime) => (amount % DAY_MS == 0).then_some(amount / DAY_MS),
        (Type::Timestamp(digits) | Type::TimestampLtz(digits), Type::IntervalDayTime) => match digits {
            ..3 => (amount % 1000 == 0).then_some(amount),
            3 => Some(amount),
            4..=6 => Some(amount * 1000),
            _ => Some(amount * 1_000_000),
        },
        _ => None,
    }
}

/// A value, and the steps that are added to it.
fn shifted(expr: &Expr) -> (&Expr, i128) {
    match expr.as_call() {
        Some((sign @ ("+" | "-"), [value, constant]))
            if value.ty == expr.ty
                && let Some(steps) = steps(&value.ty, constant) =>
        {
            let (value, more) = shifted(value);
            (value, if sign == "+" { more + steps } else { more - steps })
        }
        _ => (expr, 0),
    }
}

impl Outer<'_> {
    /// Conditions that are keys, a lower limit and an upper one.
    pub fn both_ends(&self, conditions: &[Expr]) -> Option<[Comparison; 2]> {
        let (keys, others): (Vec<_>, Vec<_>) =
            conditions.iter().cloned().partition(|one| self.key(one).is_some());
        let with = |other: &Expr| self.only_comparison(&[&keys[..], std::slice::from_ref(other)].concat());
        let [one, other] = &others[..] else { return None };
        let mut both = [with(one)?, with(other)?];
        both.sort_by_key(|comparison| comparison.name.starts_with('<'));
        matches!(both.each_ref().map(|comparison| comparison.name), [">" | ">=", "<" | "<="]).then_some(both)
    }

    /// The upper comparison without its constants, which gives the ascending order, and the frame.
    pub fn band(&self, conditions: &[Expr]) -> Option<(Comparison, Extent)> {
        let both = self.both_ends(conditions)?;
        let [low, high] = both.each_ref().map(|Comparison { inner, outer, .. }| {
            let ((inner, own), (outer, other)) = (shifted(inner), shifted(outer));
            ([inner.clone(), outer.clone()], other - own)
        });
        let (start, end) =
            (low.1 + i128::from(both[0].name == ">"), high.1 - i128::from(both[1].name == "<"));
        let ty = &low.0[0].ty;
        let has_steps =
            ty.is_integer() || matches!(ty, Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_));
        (has_steps && low.0 == high.0 && start <= end).then_some(())?;
        let [_, mut comparison] = both;
        [comparison.inner, comparison.outer] = low.0;
        Some((
            comparison,
            Extent { unit: Unit::Integers, start: Some(Offset(start)), end: Some(Offset(end)) },
        ))
    }
}
