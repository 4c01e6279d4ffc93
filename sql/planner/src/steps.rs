//! Constants that are added to a number or a time, in steps of its representation.

use flott_expr::Expr;
use flott_types::Type;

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
pub fn in_steps(expr: &Expr) -> (&Expr, i128) {
    match expr.as_call() {
        Some((sign @ ("+" | "-"), [value, constant]))
            if value.ty == expr.ty
                && let Some(steps) = steps(&value.ty, constant) =>
        {
            let (value, more) = in_steps(value);
            (value, if sign == "+" { more + steps } else { more - steps })
        }
        _ => (expr, 0),
    }
}
