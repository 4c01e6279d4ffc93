//! The ranges of integers and intervals, and what to tell the user about a value beyond its type.

use flott_types::Type;

use crate::columns::Number;
use crate::typing::is_interval;
use crate::{Expr, ExprKind};

pub(super) const IN_CAST: &str =
    "the value does not fit the type; use a wider type, or TRY_CAST, which gives NULL instead";
pub(super) const DIVISION_BY_ZERO: &str = "division by zero; NULLIF(divisor, 0) gives NULL instead";

/// The error for a result beyond this type.
pub(super) fn reason(ty: &Type) -> &'static str {
    match ty {
        Type::TinyInt => "the result does not fit TINYINT; CAST an operand to INT",
        Type::SmallInt => "the result does not fit SMALLINT; CAST an operand to INT",
        Type::Int => "the result does not fit INT; CAST an operand to BIGINT",
        Type::BigInt => "the result does not fit BIGINT; CAST an operand to DECIMAL(38, 0)",
        Type::Decimal(..) => {
            "the result does not fit its DECIMAL type; CAST the operands to fewer fractional digits, or to DOUBLE"
        }
        _ if is_interval(ty) => "the result does not fit an INTERVAL; rule out such rows with WHERE or CASE",
        _ => "the result does not fit its type; rule out such rows with WHERE or CASE",
    }
}

/// The largest value of a type that is stored as an integer. The smallest is its complement.
pub(super) fn largest(ty: &Type) -> i64 {
    i64::MAX >> (64 - 8 * ty.arrow().primitive_width().unwrap_or(1).min(8))
}

/// Adds to a 64-bit result's overflow flag whether it is beyond the type.
pub(super) fn narrow(ty: &Type) -> impl Fn((i64, bool)) -> (i64, bool) + use<> {
    let high_bits = !largest(ty);
    move |(value, is_over)| (value, is_over | ((value ^ (value >> 63)) & high_bits != 0))
}

/// Drops a float's fraction, and flags NaN and what is beyond the type.
pub(super) fn truncate(ty: &Type) -> impl Fn(f64) -> (i64, bool) + use<> {
    const LIMIT: f64 = -(i64::MIN as f64);
    let narrow = narrow(ty);
    move |value| narrow((value as i64, !(-LIMIT..LIMIT).contains(&value)))
}

/// Unlike `overflowing_add`, this vectorises.
#[inline]
pub(super) fn sum(a: i64, b: i64) -> (i64, bool) {
    let sum = a.wrapping_add(b);
    (sum, (a ^ sum) & (b ^ sum) < 0)
}

#[inline]
pub(super) fn difference(a: i64, b: i64) -> (i64, bool) {
    let difference = a.wrapping_sub(b);
    (difference, (a ^ b) & (a ^ difference) < 0)
}

/// The least and the greatest value of an integer or an interval.
fn bounds(expr: &Expr) -> [i128; 2] {
    let max = match (&expr.kind, expr.value()) {
        (_, Some(value)) => return [i128::read(value)[0]; 2],
        (ExprKind::Call("CAST", args), _) if args[0].ty.is_integer() => {
            largest(&args[0].ty).min(largest(&expr.ty))
        }
        _ => largest(&expr.ty),
    };
    [!max, max].map(i128::from)
}

/// Whether an operation that is extreme at its operands' bounds can leave the type.
pub(super) fn is_possible(args: &[Expr], ty: &Type, operation: fn(i128, i128) -> i128) -> bool {
    let (max, right) = (i128::from(largest(ty)), args.get(1).map_or([0; 2], bounds));
    bounds(&args[0]).iter().any(|a| right.iter().any(|b| !(!max..=max).contains(&operation(*a, *b))))
}
