//! The conditions that are an `OR` in another form.

use flott_expr::Expr;

use super::join::of_one_side;
use crate::exprs::{ExprExt, all_of, conjuncts, disjuncts, is_exact, only_overflows, predicate};

pub fn is_not_true(condition: Expr) -> Expr {
    predicate("NOT", vec![predicate("IS TRUE", vec![condition])])
}

/// As in other keys of a join, an overflow in an equality of an `OR` then finds no partner.
pub fn with_lenient_keys(condition: &Expr) -> Expr {
    fn lenient(part: &Expr) -> Expr {
        match part.as_call() {
            Some((name @ ("AND" | "OR"), parts)) => predicate(name, parts.iter().map(lenient).collect()),
            Some(("=", operands)) if part.can_fail() && operands.iter().all(only_overflows) => {
                part.lenient().unwrap_or_else(|| part.clone())
            }
            _ => part.clone(),
        }
    }
    if disjuncts(condition).len() > 1 { lenient(condition) } else { condition.clone() }
}

/// Each result of a `CASE` or `COALESCE`, with the conditions under which it is taken.
fn choices(value: &Expr) -> Option<Vec<(Vec<Expr>, &Expr)>> {
    let tested: Vec<(Option<Expr>, &Expr)> = match value.as_call()? {
        ("CASE", [branches @ .., last]) if branches.len() % 2 == 0 => branches
            .as_chunks::<2>()
            .0
            .iter()
            .map(|pair| (Some(pair[0].clone()), &pair[1]))
            .chain([(None, last)])
            .collect(),
        ("COALESCE", [first @ .., last]) => {
            let is_known = |value: &Expr| Some(predicate("IS NOT NULL", vec![value.clone()]));
            first.iter().map(|value| (is_known(value), value)).chain([(None, last)]).collect()
        }
        _ => return None,
    };
    let (mut all, mut earlier) = (Vec::new(), Vec::new());
    for (test, result) in tested {
        if !result.is_null() {
            (result.ty == value.ty).then_some(())?;
            all.push((earlier.iter().cloned().chain(test.iter().flat_map(conjuncts)).collect(), result));
        }
        earlier.extend(test.map(is_not_true));
    }
    Some(all)
}

/// Two or more conditions, of which one holds exactly if that of a join does.
pub fn alternatives(condition: &Expr, left_width: usize) -> Option<Vec<Expr>> {
    let guarded = |tests: Vec<Expr>, last: &Expr| all_of(&[tests, conjuncts(last)].concat());
    let all = match condition.as_call()? {
        ("OR", _) => disjuncts(condition),
        ("=", [one, other]) if is_exact(&one.ty) && one.ty == other.ty => {
            // A value of one side is a key as it stands.
            let is_mixed = |value: &Expr| of_one_side(value, left_width).is_none();
            let mut both = [(one, other), (other, one)].into_iter().filter(|(value, _)| is_mixed(value));
            let (all, other) = both.find_map(|(value, other)| Some((choices(value)?, other)))?;
            let equal = |(tests, result): (_, &Expr)| {
                guarded(tests, &predicate("=", vec![result.clone(), other.clone()]))
            };
            all.into_iter().map(equal).collect::<Option<_>>()?
        }
        _ => {
            let possible =
                choices(condition)?.into_iter().filter(|(_, result)| result.as_bool() != Some(false));
            possible.map(|(tests, result)| guarded(tests, result)).collect::<Option<_>>()?
        }
    };
    (all.len() > 1).then_some(all)
}
