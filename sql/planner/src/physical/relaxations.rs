//! Weaker comparisons that a limit on a ratio, or an `OR` of ranges, implies. A join searches by them if it has no other.

use std::sync::Arc;

use arrow_array::Float64Array;
use flott_expr::Expr;
use flott_types::Type;

use super::inequality::Inequality;
use crate::exprs::{
    ExprExt, conjuncts, inequalities, is_constant, is_exact, predicate, widens, without_casts,
};
use crate::logical::of_one_side;

/// More than the rounding of a `FLOAT`, as a share of the value.
const SLACK: f64 = 1e-6;
/// Each row computes an operand for each branch.
const BRANCHES_MAX: usize = 8;

pub fn relaxations(condition: &Expr, left_width: usize) -> Vec<Expr> {
    let of = |one: &Expr| [of_ratios(one, left_width), hull(one, left_width).unwrap_or_default()].concat();
    conjuncts(condition).iter().filter(|one| one.is_deterministic()).flat_map(of).collect()
}

fn double(value: f64) -> Expr {
    Expr::literal(Arc::new(Float64Array::from(vec![value])), Type::Double)
}

/// `x / y <= c` implies `x <= c * y` with a margin, unless `y` is not positive.
fn of_ratios(condition: &Expr, left_width: usize) -> Vec<Expr> {
    let one = |(ratio, limit, sign): (&Expr, &Expr, f64)| {
        let ratio = without_casts(ratio, widens);
        let ("/", [dividend, divisor]) = ratio.as_call()? else { return None };
        (is_constant(limit) && ratio.ty.is_numeric()).then_some(())?;
        let last_digit = match ratio.ty {
            Type::Decimal(_, scale) => 0.1f64.powi(scale.into()),
            Type::Float | Type::Double => f32::MIN_POSITIVE.into(),
            _ => 1.0,
        };
        let call =
            |name, operands: &[&Expr]| Expr::call(name, operands.iter().copied().cloned().collect()).ok();
        let [limit, divisor] = [limit, divisor].map(|value| value.clone().cast(&Type::Double).ok());
        let (limit, divisor) = (limit?, divisor?);
        let margin = call("*", &[&call("ABS", &[&limit])?, &double(sign * SLACK)])?;
        let factor =
            call("+", &[&call("+", &[&limit, &margin])?, &double(sign * last_digit * (1.0 + SLACK))])?;
        let has_no_limit = call("<=", &[&divisor, &double(0.0)])?;
        let bound =
            call("CASE", &[&has_no_limit, &double(sign * f64::INFINITY), &call("*", &[&factor, &divisor])?])?;
        // A difference of the sides keeps its type, in which it is recognised.
        let is_of_one_side = of_one_side(dividend, left_width).is_some();
        let dividend =
            if is_of_one_side { dividend.clone().cast(&Type::Double).ok()? } else { dividend.clone() };
        Some(predicate(if sign > 0.0 { "<=" } else { ">=" }, vec![dividend, bound]))
    };
    let both_ways = inequalities(condition)
        .into_iter()
        .flat_map(|(small, large, _)| [(small, large, 1.0), (large, small, -1.0)]);
    both_ways.filter_map(one).collect()
}

/// If each branch of an `OR` bounds a left value from both sides, the extremes of all those bounds hold. An example is
/// `a.low BETWEEN b.low AND b.high OR a.high BETWEEN b.low AND b.high`.
fn hull(condition: &Expr, left_width: usize) -> Option<Vec<Expr>> {
    let ("OR", branches) = condition.as_call().filter(|(_, all)| all.len() <= BRANCHES_MAX)? else {
        return None;
    };
    let bound = |is_left_greater: bool| {
        let of_branch = |branch| {
            let mut all = Inequality::implied_by(branch, left_width);
            all.find(|one| one.is_left_greater == is_left_greater && is_exact(&one.operands[0].ty))
        };
        let found = branches.iter().map(of_branch).collect::<Option<Vec<_>>>()?;
        found.iter().all(|one| one.operands[0].ty == found[0].operands[0].ty).then_some(())?;
        // Unlike `GREATEST`, these skip the NULL of a branch that does not hold.
        let extreme = |name, side: usize| {
            let values = found.iter().map(|one| one.operands[side].remap(|at| at + side * left_width));
            Expr::call(name, vec![Expr::call("ARRAY", values.collect()).ok()?]).ok()
        };
        let greater = usize::from(!is_left_greater);
        Some(predicate("<=", vec![extreme("ARRAY_MIN", 1 - greater)?, extreme("ARRAY_MAX", greater)?]))
    };
    [false, true].into_iter().map(bound).collect()
}
