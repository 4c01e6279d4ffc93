//! Chooses the two inequalities by which a join searches, and computes their operands.
//!
//! The condition still tests each pair that is found, so an inequality need only be implied by it.

use std::sync::Arc;

use arrow_array::builder::BinaryViewBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, Float64Array};
use arrow_buffer::ScalarBuffer;
use flott_dataflow::columnar::ChangeBatch;
use flott_expr::{Expr, Program};
use flott_schema::Result;
use flott_table::join::{reversed, successors, with_ties};
use flott_types::{Type, ZoneId};

use super::branches::has_keyed_branches;
use super::consequences::consequences;
use super::distances::{Slack, excesses};
use super::inequality::Inequality;
use super::relaxations::relaxations;
use crate::exprs::{
    ExprExt, all_of, columns, conjuncts, inequalities, is_constant, is_exact, is_safe, widens, without_casts,
};
use crate::logical::of_one_side;

/// Of the inequalities in one direction, so many are looked at.
const CHOICES_MAX: usize = 16;

/// What is done to the operands before they are compared.
#[derive(Clone, Copy)]
enum Adjustment {
    None,
    /// They must differ.
    Strict,
    /// Both are doubles, and this is added to the larger. Times count in milliseconds.
    Slack(f64),
    /// The same, but each row of this side has its own limit.
    Tolerance(usize, Slack),
    /// Both are doubles, and NULL is this infinity.
    Open(f64),
    /// That of this side is the start of the other, or a pattern of `LIKE`.
    Prefix {
        side: usize,
        is_pattern: bool,
    },
}

/// The operand of the side `larger` is at least that of the other.
struct Implied {
    operands: [Expr; 2],
    larger: usize,
    adjustment: Adjustment,
    /// Of a tolerance.
    limit: Option<Expr>,
    /// It holds where the operands are equal.
    tie_breaker: Option<Box<Implied>>,
}

impl Implied {
    fn new(operands: [Expr; 2], larger: usize, adjustment: Adjustment) -> Self {
        Implied { operands, larger, adjustment, limit: None, tie_breaker: None }
    }

    fn of(Inequality { operands, is_left_greater, is_strict }: Inequality) -> Self {
        Self::new(
            operands,
            usize::from(!is_left_greater),
            if is_strict { Adjustment::Strict } else { Adjustment::None },
        )
    }

    /// As a bound in which the side `larger` is. A row that fails the guard of its side has no operand, and so no partner.
    fn compiled(&self, larger: usize, guards: &[Option<Expr>; 2], zone: ZoneId) -> Result<Bound> {
        let program = |side: usize| {
            let mut value = self.operands[side].clone();
            let is_double = matches!(
                self.adjustment,
                Adjustment::Slack(_) | Adjustment::Tolerance(..) | Adjustment::Open(_)
            );
            if is_double && value.ty.is_numeric() {
                value = value.cast(&Type::Double)?;
            }
            if let Some(guard) = &guards[side] {
                value = Expr::call("CASE", vec![guard.clone(), value.clone(), Expr::null(value.ty)])?;
            }
            let limit = self
                .limit
                .clone()
                .filter(|_| matches!(self.adjustment, Adjustment::Tolerance(own, _) if own == side));
            let (ty, limit) = (value.ty.clone(), limit.map(|limit| limit.cast(&Type::Double)).transpose()?);
            Ok::<_, flott_schema::Error>((
                Program::new(None, &Vec::from_iter([value].into_iter().chain(limit)), zone)?,
                ty,
            ))
        };
        let tie_breaker = self.tie_breaker.as_ref().map(|one| one.compiled(self.larger, &[None, None], zone));
        Ok(Bound {
            programs: [program(0)?, program(1)?],
            is_reversed: self.larger != larger,
            larger: self.larger,
            adjustment: self.adjustment,
            tie_breaker: tie_breaker.transpose()?.map(Box::new),
        })
    }
}

pub struct Bound {
    /// For each side.
    programs: [(Program, Type); 2],
    /// Whether it stands in for an inequality of the other direction.
    is_reversed: bool,
    larger: usize,
    adjustment: Adjustment,
    tie_breaker: Option<Box<Bound>>,
}

/// `left <= right` and `left >= right`. Two that make a band of the same columns are preferred. If all have one direction, the second is reversed.
/// Conditions on the `sliced` columns are left out.
pub fn bounds(
    condition: &Expr,
    left_width: usize,
    sliced: &[usize],
    zone: ZoneId,
) -> Result<[Option<Bound>; 2]> {
    let is_sliced = |one: &Expr| columns([one]).iter().any(|at| sliced.contains(at));
    let implied = |conditions: Vec<Expr>| {
        let mut all = Vec::new();
        for one in conditions.iter().filter(|one| one.is_deterministic() && !is_sliced(one)) {
            let plain = |first: Inequality| Implied {
                tie_breaker: first.tie_breaker(one, left_width).map(Implied::of).map(Box::new),
                ..Implied::of(first)
            };
            all.extend(
                Inequality::implied_by(one, left_width).map(plain).chain(distances(one, left_width, zone)),
            );
            all.extend(prefix(one, left_width).into_iter().flatten().chain(open_end(one, left_width)));
        }
        all
    };
    let mut all = implied(consequences(condition));
    if all.is_empty() && !has_keyed_branches(condition, left_width) {
        all = implied(relaxations(condition, left_width));
    }
    let [less, more] =
        [1, 0].map(|larger| Vec::from_iter(all.iter().filter(|one| one.larger == larger).take(CHOICES_MAX)));
    let differences = |[one, other]: &[&Implied; 2]| {
        (0..2).filter(|side| columns([&one.operands[*side]]) != columns([&other.operands[*side]])).count()
    };
    let pairs = less.iter().flat_map(|one| more.iter().map(move |other| [*one, *other]));
    let chosen = pairs.min_by_key(differences).map_or_else(
        || {
            let other = |first: &Implied| all.iter().find(|one| differences(&[first, one]) > 0);
            match all.first() {
                Some(first) if first.larger == 1 => [Some(first), other(first)],
                first => [first.and_then(other), first],
            }
        },
        |both| both.map(Some),
    );
    let guards = [0, 1].map(|side| {
        let own = conjuncts(condition).into_iter().filter_map(|one| of_one_side(&one, left_width));
        all_of(&Vec::from_iter(own.filter(|(of, one)| *of == side && is_safe(one)).map(|(_, one)| one)))
    });
    let [less, more] =
        [1, 0].map(|larger| chosen[1 - larger].map(|one| one.compiled(larger, &guards, zone)).transpose());
    Ok([less?, more?])
}

impl Bound {
    /// Whether NULL passes it.
    pub fn is_open(&self) -> bool {
        matches!(self.adjustment, Adjustment::Open(_))
    }

    /// Whether it is from the start of a pattern, which may be empty.
    pub fn is_of_pattern(&self) -> bool {
        matches!(self.adjustment, Adjustment::Prefix { is_pattern: true, .. })
    }

    /// `None` if it fails for a row. The pairs then decide whether the query does.
    pub fn operand(&self, side: usize, rows: &ChangeBatch) -> Option<ArrayRef> {
        let mut values = self.adjusted(side, rows)?;
        if let Some(ties) = &self.tie_breaker {
            values = with_ties(values, ties.operand(side, rows), side == self.larger);
        }
        Some(if self.is_reversed { reversed(&values) } else { values })
    }

    fn adjusted(&self, side: usize, rows: &ChangeBatch) -> Option<ArrayRef> {
        let (program, ty) = &self.programs[side];
        // No operand reads the clock.
        let results = program.run(rows, 0).ok()?;
        let values = results.columns()[0].clone();
        let slack = match self.adjustment {
            Adjustment::Slack(slack) => slack,
            Adjustment::Tolerance(own, slack) if own == side => {
                let (values, limits) =
                    (doubles(&values, ty)?, doubles(&results.columns()[1], &Type::Double)?);
                let sign = if side == self.larger { 1.0 } else { -1.0 };
                let moved = |(value, limit): (Option<f64>, Option<f64>)| {
                    let moved = widened(sign * value?, slack.of(limit?));
                    Some(sign * if moved.is_nan() { f64::INFINITY } else { moved })
                };
                return Some(Arc::new(Float64Array::from_iter(values.iter().zip(&limits).map(moved))));
            }
            Adjustment::Tolerance(..) | Adjustment::Open(_) => 0.0,
            Adjustment::Prefix { side: own, is_pattern } if own == side => {
                return limits_of_prefixes(&values, is_pattern, side == self.larger);
            }
            Adjustment::Strict if side != self.larger => return Some(successors(values)),
            _ => return Some(values),
        };
        let values = doubles(&values, ty)?;
        let values = if side == self.larger { values.unary(|value| widened(value, slack)) } else { values };
        let Adjustment::Open(end) = self.adjustment else { return Some(Arc::new(values)) };
        Some(Arc::new(Float64Array::from_iter_values(values.iter().map(|value| value.unwrap_or(end)))))
    }
}

/// The margins cover the rounding of doubles here, and that of a difference of floats in the query.
fn widened(value: f64, slack: f64) -> f64 {
    value + slack + slack.abs() * 1e-6 + value.abs() * 1e-14
}

/// The least text with each prefix, or bytes above all such texts.
fn limits_of_prefixes(prefixes: &ArrayRef, are_patterns: bool, is_upper: bool) -> Option<ArrayRef> {
    let (mut limits, mut limit) = (BinaryViewBuilder::with_capacity(prefixes.len()), Vec::new());
    for prefix in prefixes.as_string_view_opt()? {
        limits.append_option(prefix.map(|prefix| {
            let end = prefix.find(['%', '_', '\\']).filter(|_| are_patterns).unwrap_or(prefix.len());
            prefix.as_bytes()[..end].clone_into(&mut limit);
            // No text has this byte.
            limit.extend(is_upper.then_some(0xff));
            &limit
        }));
    }
    Some(Arc::new(limits.finish()))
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

/// What a limit on a difference of the sides implies. The limit is a constant, or a value of one side.
fn distances(condition: &Expr, left_width: usize, zone: ZoneId) -> Vec<Implied> {
    let implied = |(([small, large], slack), limit): (([Expr; 2], Slack), &Expr)| {
        let (operands, larger) = opposed(&small, &large, left_width)?;
        if let Some(limit) = number(limit, zone) {
            return Some(Implied::new(operands, larger, Adjustment::Slack(slack.of(limit))));
        }
        let (side, limit) = of_one_side(limit, left_width)?;
        Some(Implied {
            limit: Some(limit),
            ..Implied::new(operands, larger, Adjustment::Tolerance(side, slack))
        })
    };
    excesses(condition, &|constant| number(constant, zone)).into_iter().filter_map(implied).collect()
}

/// What a range without an end implies, such as `a.ts < b.valid_to OR b.valid_to IS NULL`.
fn open_end(condition: &Expr, left_width: usize) -> Option<Implied> {
    let ("OR", [one, other]) = condition.as_call()? else { return None };
    [(one, other), (other, one)].into_iter().find_map(|(test, comparison)| {
        let (("IS NULL", [end]), &[(small, large, _)]) = (test.as_call()?, &inequalities(comparison)[..])
        else {
            return None;
        };
        let is_end = |(operand, _): &(&Expr, f64)| without_casts(operand, widens) == end || *operand == end;
        let (_, infinity) = [(large, f64::INFINITY), (small, f64::NEG_INFINITY)].into_iter().find(is_end)?;
        let as_number = |operand: &Expr| match operand.ty {
            Type::Date => operand.clone().cast(&Type::Timestamp(3)).ok(),
            Type::Timestamp(_) | Type::TimestampLtz(_) => Some(operand.clone()),
            _ => (operand.ty.is_numeric() && is_exact(&operand.ty)).then(|| operand.clone()),
        };
        let (operands, larger) = opposed(&as_number(small)?, &as_number(large)?, left_width)?;
        (small.ty == large.ty).then(|| Implied::new(operands, larger, Adjustment::Open(infinity)))
    })
}

/// Two values of different sides, each over its own, and the side of the second.
pub fn opposed(first: &Expr, second: &Expr, left_width: usize) -> Option<([Expr; 2], usize)> {
    match (of_one_side(first, left_width)?, of_one_side(second, left_width)?) {
        ((0, left), (1, right)) => Some(([left, right], 1)),
        ((1, right), (0, left)) => Some(([left, right], 0)),
        _ => None,
    }
}

/// What a test for a prefix implies, such as `a.phone LIKE b.code || '%'`.
fn prefix(condition: &Expr, left_width: usize) -> Option<[Implied; 2]> {
    fn whole(start: &Expr) -> Option<&Expr> {
        match start.as_call()? {
            ("LEFT", [text, _]) => Some(text),
            ("SUBSTRING", [text, from, _]) if from.as_i64() == Some(1) => Some(text),
            _ => None,
        }
    }
    let (text, prefix, is_pattern) = match condition.as_call()? {
        (name @ ("LIKE" | "STARTSWITH"), [text, prefix]) => (text, prefix, name == "LIKE"),
        ("=", [one, other]) => [(one, other), (other, one)]
            .into_iter()
            .find_map(|(start, prefix)| Some((whole(start)?, prefix, false)))?,
        _ => return None,
    };
    let (operands, side) =
        opposed(text, prefix, left_width).filter(|_| text.ty == Type::String && prefix.ty == text.ty)?;
    let adjustment = Adjustment::Prefix { side, is_pattern };
    Some([0, 1].map(|larger| Implied::new(operands.clone(), larger, adjustment)))
}
