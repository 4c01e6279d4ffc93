//! Which types mix, and what they give.

use flott_types::{Column, Type};

use crate::Expr;

pub(crate) const DIGITS_MAX: u8 = 38;

/// The precision and scale of an exact number.
pub(crate) fn digits(ty: &Type) -> Option<(u8, u8)> {
    match ty {
        Type::TinyInt => Some((3, 0)),
        Type::SmallInt => Some((5, 0)),
        Type::Int => Some((10, 0)),
        Type::BigInt => Some((19, 0)),
        Type::Decimal(precision, scale) => Some((*precision, *scale)),
        _ => None,
    }
}

/// The digits before the point of an exact number, or the one of a boolean.
pub(crate) fn whole_digits(ty: &Type) -> u8 {
    digits(ty).map_or(1, |(precision, scale)| precision - scale)
}

/// The fractional digits of a decimal or a time; otherwise 0.
pub(crate) fn scale(ty: &Type) -> u8 {
    match ty {
        Type::Decimal(_, scale) | Type::Time(scale) | Type::Timestamp(scale) | Type::TimestampLtz(scale) => {
            *scale
        }
        _ => 0,
    }
}

pub(crate) fn is_float(ty: &Type) -> bool {
    matches!(ty, Type::Float | Type::Double)
}

pub(crate) fn is_timestamp(ty: &Type) -> bool {
    matches!(ty, Type::Timestamp(_) | Type::TimestampLtz(_))
}

pub(crate) fn is_time_point(ty: &Type) -> bool {
    is_timestamp(ty) || matches!(ty, Type::Date | Type::Time(_))
}

pub(crate) fn is_interval(ty: &Type) -> bool {
    matches!(ty, Type::IntervalDayTime | Type::IntervalYearMonth)
}

/// A type that is held as a row, but mixes with no other.
fn is_opaque(ty: &Type) -> bool {
    ty.is_variant() || ty.is_bitmap()
}

/// The type that holds the values of both, as for the branches of CASE or UNION.
pub fn common_type(left: &Type, right: &Type) -> Option<Type> {
    use Type::*;
    Some(match (left, right) {
        _ if left == right => left.clone(),
        (Null, other) | (other, Null) => other.clone(),
        _ if is_opaque(left) || is_opaque(right) => return None,
        _ if left.is_integer() && right.is_integer() => {
            if digits(left) > digits(right) {
                left.clone()
            } else {
                right.clone()
            }
        }
        (Float, other) | (other, Float) if other.is_integer() => Float,
        (Float | Double, other) | (other, Float | Double) if other.is_numeric() => Double,
        (Time(a), Time(b)) => Time(*a.max(b)),
        (Timestamp(a), Timestamp(b)) => Timestamp(*a.max(b)),
        (Timestamp(a) | TimestampLtz(a), Timestamp(b) | TimestampLtz(b)) => TimestampLtz(*a.max(b)),
        (Date, other) | (other, Date) if is_timestamp(other) => other.clone(),
        (Array(a), Array(b)) => Array(common_type(a, b)?.into()),
        (Map(a, x), Map(b, y)) => Map(common_type(a, b)?.into(), common_type(x, y)?.into()),
        (Row(a), Row(b)) if a.len() == b.len() => {
            let field = |(a, b): (&Column, &Column)| Some(Column::new(&a.name, common_type(&a.ty, &b.ty)?));
            Row(a.iter().zip(b).map(field).collect::<Option<_>>()?)
        }
        _ => {
            let ((p1, s1), (p2, s2)) = (digits(left)?, digits(right)?);
            let whole = (p1 - s1).max(p2 - s2);
            let scale = s1.max(s2).min(DIGITS_MAX - whole);
            Decimal(whole + scale, scale)
        }
    })
}

/// The corresponding parts of two nested types of the same shape.
pub(crate) fn parts<'a>(from: &'a Type, to: &'a Type) -> Option<Vec<(&'a Type, &'a Type)>> {
    match (from, to) {
        _ if is_opaque(from) || is_opaque(to) => None,
        (Type::Array(a), Type::Array(b)) => Some(vec![(a, b)]),
        (Type::Map(a, x), Type::Map(b, y)) => Some(vec![(a, b), (x, y)]),
        (Type::Row(a), Type::Row(b)) if a.len() == b.len() => {
            Some(a.iter().zip(b).map(|(a, b)| (&a.ty, &b.ty)).collect())
        }
        _ => None,
    }
}

/// Whether a sink's column takes the type without a CAST.
pub fn is_assignable(from: &Type, to: &Type) -> bool {
    use Type::*;
    match (from, to) {
        (Null, _) | (Time(_) | Timestamp(_), Time(_)) | (Timestamp(_), Date) => true,
        (_, Decimal(..) | Double) => from.is_numeric(),
        (_, Float) => from.is_numeric() && *from != Double,
        _ if to.is_integer() => from.is_integer() && digits(from) <= digits(to),
        _ if is_timestamp(to) => is_timestamp(from),
        _ => parts(from, to).map_or(from == to, |parts| parts.iter().all(|(a, b)| is_assignable(a, b))),
    }
}

pub(crate) fn coerce(expr: &mut Expr, to: &Type) -> Option<()> {
    if expr.ty != *to {
        *expr = expr.clone().cast(to).ok()?;
    }
    Some(())
}

/// Casts all to their common type.
pub(crate) fn unify<'a>(exprs: impl IntoIterator<Item = &'a mut Expr>) -> Option<Type> {
    let exprs: Vec<&mut Expr> = exprs.into_iter().collect();
    let ty = exprs.iter().try_fold(Type::Null, |ty, expr| common_type(&ty, &expr.ty))?;
    exprs.into_iter().try_for_each(|expr| coerce(expr, &ty))?;
    Some(ty)
}

/// Equal maps may hold their entries in different orders.
pub fn has_map(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => has_map(item),
        Type::Row(fields) => fields.iter().any(|field| has_map(&field.ty)),
        _ => matches!(ty, Type::Map(..)),
    }
}
