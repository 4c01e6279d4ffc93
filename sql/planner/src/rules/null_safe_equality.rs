//! Reads `a = b OR (a IS NULL AND b IS NULL)` as `a IS NOT DISTINCT FROM b`, which can be the key of a join.

use flott_expr::Expr;

use super::rewrite::Rewrite;
use crate::exprs::{
    ExprExt, conjuncts, disjuncts, is_constant, is_exact, is_safe, predicate, widens, without_casts,
};
use crate::logical::{Op, Rel, has_parameter};

/// It must run before subqueries are removed.
pub const RULE: Rewrite = Rewrite::Nodes(|rel| restate(rel, |one| vec![simplified(one)]));

/// Each branch is compared with all others.
const BRANCHES_MAX: usize = 64;

fn are_both_null(branch: &Expr, operands: &[Expr]) -> bool {
    let tests = |test: &Expr, operand: &Expr| match test.as_call() {
        Some(("IS NULL", [value])) => without_casts(value, widens) == without_casts(operand, widens),
        _ => false,
    };
    matches!((&conjuncts(branch)[..], operands), ([first, second], [one, other])
        if tests(first, one) && tests(second, other) || tests(first, other) && tests(second, one))
}

/// It may give FALSE for NULL, which `AND`, `OR` and a filter do not tell apart.
fn simplified(condition: &Expr) -> Expr {
    let Some((name @ ("AND" | "OR"), parts)) = condition.as_call() else { return condition.clone() };
    let whole = predicate(name, parts.iter().map(simplified).collect());
    let mut branches = disjuncts(&whole);
    let found = branches.iter().enumerate().take(BRANCHES_MAX).find_map(|(at, branch)| {
        let ("=", operands @ [one, other]) = branch.as_call()? else { return None };
        let varies = |operand: &Expr| has_parameter(operand) || !is_constant(operand);
        (one.ty == other.ty && is_exact(&one.ty) && operands.iter().all(varies)).then_some(())?;
        Some((at, operands.to_vec(), branches.iter().position(|branch| are_both_null(branch, operands))?))
    });
    let Some((at, operands, nulls)) = found.filter(|_| is_safe(&whole)) else { return whole };
    branches[at] = predicate("IS NOT DISTINCT FROM", operands);
    branches.remove(nulls);
    if branches.len() == 1 { branches.remove(0) } else { predicate("OR", branches) }
}

/// Replaces each condition of a filter or a regular join by those that mean the same.
pub(super) fn restate(rel: &mut Rel, same: fn(&Expr) -> Vec<Expr>) {
    let is_regular = rel.is_regular_join();
    let conditions = match &mut rel.op {
        Op::Calc { filter, .. } if !rel.inputs[0].is_lookup() => filter,
        Op::Join { on, .. } if is_regular => on,
        _ => return,
    };
    *conditions = conditions.iter().flat_map(same).collect();
    rel.keep_regular();
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{check, stream};

    #[test]
    fn only_the_nulls_of_both_operands_make_an_equality_null_safe() {
        let cases = [
            (
                "SELECT 1 FROM a LEFT JOIN b ON a2 = b1 OR b1 IS NULL AND a2 IS NULL",
                "(a left[a2 IS NOT DISTINCT FROM b1] b)",
            ),
            ("SELECT 1 FROM a JOIN b ON a2 = b1 OR a2 IS NULL AND b2 IS NULL", ""),
            ("SELECT 1 FROM a JOIN b ON a2 = b1 OR a2 IS NULL OR b1 IS NULL", ""),
            ("SELECT 1 FROM a JOIN b ON NOT (a2 = b1 OR a2 IS NULL AND b1 IS NULL)", ""),
        ];
        check(&[RULE], stream, &cases);
    }
}
