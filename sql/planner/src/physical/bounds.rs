//! Chooses the two inequalities by which a join searches, and computes their operands.
//!
//! The condition still tests each pair that is found, so an inequality need only be implied by it.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, Float64Array};
use arrow_buffer::ScalarBuffer;
use flott_dataflow::columnar::ChangeBatch;
use flott_expr::{Expr, Program};
use flott_schema::Result;
use flott_types::{Type, ZoneId};

use super::inequality::Inequality;
use crate::exprs::{ExprExt, columns, conjuncts, inequalities, is_constant, widens};
use crate::logical::of_one_side;

/// Of the inequalities in one direction, so many are looked at.
const CHOICES_MAX: usize = 16;
const UNITS_MS: [(&str, f64); 6] = [
    ("MILLISECOND", 1.0),
    ("SECOND", 1e3),
    ("MINUTE", 6e4),
    ("HOUR", 36e5),
    ("DAY", 864e5),
    ("WEEK", 6048e5),
];

/// The operand of the side `larger` is at least that of the other, once `slack` is added to it.
struct Implied {
    operands: [Expr; 2],
    larger: usize,
    slack: Option<f64>,
}

pub struct Bound {
    /// For each side.
    programs: [(Program, Type); 2],
    /// What is added to the operands, which then are doubles. Times count in milliseconds.
    slack: Option<(usize, f64)>,
}

/// `left <= right` and `left >= right`. Two that make a band of the same columns are preferred.
pub fn bounds(condition: &Expr, left_width: usize, zone: ZoneId) -> Result<[Option<Bound>; 2]> {
    let mut all = Vec::new();
    for one in conjuncts(condition).iter().filter(|one| one.is_deterministic()) {
        let plain = |Inequality { operands, is_left_greater, .. }| Implied {
            operands,
            larger: usize::from(!is_left_greater),
            slack: None,
        };
        all.extend(Inequality::of(one, left_width).map(plain).chain(distances(one, left_width, zone)));
    }
    let [less, more] =
        [1, 0].map(|larger| Vec::from_iter(all.iter().filter(|one| one.larger == larger).take(CHOICES_MAX)));
    let differences = |[one, other]: &[&Implied; 2]| {
        (0..2).filter(|side| columns([&one.operands[*side]]) != columns([&other.operands[*side]])).count()
    };
    let pairs = less.iter().flat_map(|one| more.iter().map(move |other| [*one, *other]));
    let chosen = pairs
        .min_by_key(differences)
        .map_or([less.first().copied(), more.first().copied()], |both| both.map(Some));
    let compiled = |one: &Implied| -> Result<Bound> {
        let program = |operand: &Expr| {
            let value = if one.slack.is_some() && operand.ty.is_numeric() {
                operand.clone().cast(&Type::Double)?
            } else {
                operand.clone()
            };
            Ok::<_, flott_schema::Error>((Program::new(None, std::slice::from_ref(&value), zone)?, value.ty))
        };
        let programs = [program(&one.operands[0])?, program(&one.operands[1])?];
        Ok(Bound { programs, slack: one.slack.map(|slack| (one.larger, slack)) })
    };
    let [less, more] = chosen.map(|one| one.map(compiled).transpose());
    Ok([less?, more?])
}

impl Bound {
    /// `None` if it fails for a row. The pairs then decide whether the query does.
    pub fn operand(&self, side: usize, rows: &ChangeBatch) -> Option<ArrayRef> {
        let (program, ty) = &self.programs[side];
        // No operand reads the clock.
        let values = program.run(rows, 0).ok()?.columns()[0].clone();
        let Some((larger, slack)) = self.slack else { return Some(values) };
        let values = doubles(&values, ty)?;
        // The margins cover the rounding of doubles here, and that of a difference of floats in the query.
        let widened = |value: f64| value + slack + slack.abs() * 1e-6 + value.abs() * 1e-14;
        Some(Arc::new(if side == larger { values.unary(widened) } else { values }))
    }
}

fn doubles(values: &ArrayRef, ty: &Type) -> Option<Float64Array> {
    let per_ms = match ty {
        Type::Timestamp(digits) | Type::TimestampLtz(digits) => {
            [1.0, 1e3, 1e6][usize::from(digits.saturating_sub(1) / 3)]
        }
        _ => return values.as_primitive_opt::<Float64Type>().cloned(),
    };
    let data = values.to_data();
    Some(Float64Array::new(
        ScalarBuffer::<i64>::new(data.buffers()[0].clone(), data.offset(), data.len())
            .iter()
            .map(|time| *time as f64 / per_ms)
            .collect(),
        values.nulls().cloned(),
    ))
}

fn number(constant: &Expr, zone: ZoneId) -> Option<f64> {
    if let Some(integer) = constant.as_i64() {
        return Some(integer as f64);
    }
    let double = Some(constant)
        .filter(|it| is_constant(it) && it.ty.is_numeric())?
        .clone()
        .cast(&Type::Double)
        .ok()?;
    let row =
        Program::new(None, &[double], zone).ok()?.run(&ChangeBatch::new(1, Vec::new()).ok()?, 0).ok()?;
    doubles(&row.columns()[0], &Type::Double)?.iter().next()?.filter(|number| number.is_finite())
}

fn without_casts(value: &Expr) -> &Expr {
    match value.as_call() {
        Some(("CAST", [inner]))
            if widens(&inner.ty, &value.ty) || inner.ty.is_numeric() && value.ty == Type::Double =>
        {
            without_casts(inner)
        }
        _ => value,
    }
}

/// For `one - other <= most`: both operands, and how much larger `one` can be.
fn difference(value: &Expr, most: f64) -> Option<([Expr; 2], f64)> {
    let scale = |ty: &Type| if let Type::Decimal(_, scale) = ty { *scale } else { 0 };
    match without_casts(value).as_call()? {
        ("-", [one, other]) if one.ty.is_numeric() && other.ty.is_numeric() => {
            let ty = &without_casts(value).ty;
            let is_rounded = match ty {
                Type::Decimal(..) => scale(ty) < scale(&one.ty).max(scale(&other.ty)),
                _ => *ty == Type::Float && one.ty != other.ty,
            };
            (!is_rounded).then(|| ([one.clone(), other.clone()], most))
        }
        ("TIMESTAMPDIFF", [unit, from, to]) => {
            let (_, unit_ms) = UNITS_MS.iter().find(|(name, _)| unit.as_str() == Some(name))?;
            let times = [to, from].map(|time| match time.ty {
                Type::Date => time.clone().cast(&Type::Timestamp(3)).ok(),
                _ => Some(time.clone()),
            });
            let [Some(to), Some(from)] = times else { return None };
            let are_alike = matches!(
                (&to.ty, &from.ty),
                (Type::Timestamp(_), Type::Timestamp(_)) | (Type::TimestampLtz(_), Type::TimestampLtz(_))
            );
            // It counts whole units.
            are_alike.then_some(([to, from], (most + 1.0) * unit_ms))
        }
        _ => None,
    }
}

/// What a limit on a difference of the sides implies, such as `ABS(a.x - b.x) < 5`.
fn distances(condition: &Expr, left_width: usize, zone: ZoneId) -> Vec<Implied> {
    let swapped = |([one, other], slack): ([Expr; 2], f64)| ([other, one], slack);
    let mut limits = Vec::new();
    for (small, large, _) in inequalities(condition) {
        match (number(small, zone), number(large, zone), without_casts(small).as_call()) {
            (_, Some(most), Some(("ABS", [value]))) => {
                limits.extend(difference(value, most).into_iter().flat_map(|one| [one.clone(), swapped(one)]))
            }
            (_, Some(most), _) => limits.extend(difference(small, most)),
            (Some(least), ..) => limits.extend(difference(large, -least).map(swapped)),
            _ => {}
        }
    }
    let implied = |([small, large], slack): ([Expr; 2], f64)| {
        let operands = match (of_one_side(&small, left_width)?, of_one_side(&large, left_width)?) {
            ((0, left), (1, right)) => ([left, right], 1),
            ((1, right), (0, left)) => ([left, right], 0),
            _ => return None,
        };
        Some(Implied { operands: operands.0, larger: operands.1, slack: Some(slack) })
    };
    limits.into_iter().filter_map(implied).collect()
}
