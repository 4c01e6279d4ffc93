//! The plain comparisons that a condition implies in other words, such as the usual tests for overlapping ranges.

use flott_expr::Expr;

use crate::exprs::{ExprExt, conjuncts, disjuncts, inequalities, is_exact, predicate};

/// `GREATEST` and `LEAST` of more values are compared as they stand.
const EXTREMES_MAX: usize = 4;

/// The conjuncts of a condition, and then what they imply.
pub fn consequences(condition: &Expr) -> Vec<Expr> {
    let own = conjuncts(condition);
    let implied = Vec::from_iter(own.iter().filter(|one| one.is_deterministic()).flat_map(implied_by));
    [own, implied].concat()
}

fn comparison(small: &Expr, large: &Expr, is_strict: bool) -> Expr {
    predicate(if is_strict { "<" } else { "<=" }, vec![small.clone(), large.clone()])
}

/// With NaN, neither a comparison nor its opposite holds.
fn exact_inequalities(condition: &Expr) -> impl Iterator<Item = (&Expr, &Expr, bool)> {
    inequalities(condition)
        .into_iter()
        .filter(|(small, large, _)| is_exact(&small.ty) && small.ty == large.ty)
}

/// The operands of a call, or else the value itself.
fn operands_of<'a>(name: &str, value: &'a Expr) -> &'a [Expr] {
    match value.as_call() {
        Some((own, all))
            if own == name && all.len() <= EXTREMES_MAX && all.iter().all(|one| one.ty == value.ty) =>
        {
            all
        }
        _ => std::slice::from_ref(value),
    }
}

fn implied_by(condition: &Expr) -> Vec<Expr> {
    if let Some(("NOT", [negated])) = condition.as_call() {
        let opposite = |one: &Expr| match Vec::from_iter(exact_inequalities(one))[..] {
            [(small, large, is_strict)] => Some(comparison(large, small, !is_strict)),
            _ => None,
        };
        return disjuncts(negated).iter().filter_map(opposite).collect();
    }
    let mut all = Vec::new();
    for (small, large, is_strict) in exact_inequalities(condition) {
        let (smalls, larges) = (operands_of("GREATEST", small), operands_of("LEAST", large));
        for one in smalls.iter().filter(|_| smalls.len() + larges.len() > 2) {
            all.extend(larges.iter().map(|other| comparison(one, other, is_strict)));
        }
        // Such as `a.ts <= COALESCE(b.valid_to, a.ts)`.
        let or_null = |end: &Expr, small, large| {
            predicate(
                "OR",
                vec![comparison(small, large, is_strict), predicate("IS NULL", vec![end.clone()])],
            )
        };
        if let [end, _, ..] = operands_of("COALESCE", large) {
            all.push(or_null(end, small, end));
        }
        if let [end, _, ..] = operands_of("COALESCE", small) {
            all.push(or_null(end, end, large));
        }
    }
    all
}
