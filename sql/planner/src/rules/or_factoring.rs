//! Takes out of an `OR` the conditions that all its branches have: `(a AND b) OR (a AND c)` is `a AND (b OR c)`.
//!
//! They can then be join keys or filters.

use flott_expr::Expr;

use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, all_of, conjuncts, is_safe, predicate};
use crate::logical::{Op, Rel, Semi};

pub const RULE: Rewrite = Rewrite::Nodes(rewrite);

/// Branches are compared part by part, so only this many parts of the first are tried.
const CANDIDATES_MAX: usize = 64;

fn is_same(one: &Expr, other: &Expr) -> bool {
    one == other
        || matches!((one.as_call(), other.as_call()), (Some(("=", [a, b])), Some(("=", [c, d]))) if a == d && b == c)
}

pub(super) fn factor(condition: Expr) -> Vec<Expr> {
    let Some(("OR", branches @ [_, ..])) = condition.as_call() else { return vec![condition] };
    let branches: Vec<Vec<Expr>> = branches.iter().map(conjuncts).collect();
    let is_in = |part: &Expr, parts: &[Expr]| parts.iter().any(|other| is_same(part, other));
    let is_common = |part: &&Expr| is_safe(part) && branches[1..].iter().all(|branch| is_in(part, branch));
    let mut common: Vec<Expr> = branches[0].iter().take(CANDIDATES_MAX).filter(is_common).cloned().collect();
    if common.is_empty() {
        return vec![condition];
    }
    let rest = |mut branch: Vec<Expr>| {
        branch.retain(|part| !is_in(part, &common));
        all_of(&branch)
    };
    // A branch with nothing left makes the rest true.
    let rest: Option<Vec<Expr>> = branches.into_iter().map(rest).collect();
    common.extend(rest.map(|rest| predicate("OR", rest)));
    common
}

fn rewrite(rel: &mut Rel) {
    let is_regular = rel.is_regular_join();
    let conditions = match &mut rel.op {
        Op::Calc { filter, .. } if !rel.inputs[0].is_lookup() => filter,
        Op::Join { on, .. } if is_regular => on,
        Op::SemiJoin { kind: Semi::Matched | Semi::Unmatched, on } => on,
        _ => return,
    };
    *conditions = conditions.drain(..).flat_map(factor).collect();
    rel.keep_regular();
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check, stream};

    #[test]
    fn common_conditions_leave_an_or() {
        let cases = [
            (
                "SELECT 1 FROM a, b WHERE a2 = b1 AND a3 = b2 OR a1 = b3 AND b1 = a2",
                "(a join[a2 = b1 AND (a3 = b2 OR a1 = b3)] b)",
            ),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 OR a2 = b1 AND a3 = b2", "(a left[a2 = b1] b)"),
            ("SELECT 1 FROM a, b WHERE a2 = b1 AND a3 = 1 OR a3 = b2", ""),
            ("SELECT 1 FROM a WHERE a1 <> 0 AND 5 / a1 = 1 OR a1 > 7 AND 5 / a1 = 1", ""),
        ];
        check(&[RULE], batch, &cases);
    }

    #[test]
    fn a_join_does_not_start_to_drop_late_rows() {
        let query = "SELECT 1 FROM a JOIN b ON a2 = b1 AND (`at` = bt AND a3 = b2 OR `at` = bt AND a3 = b3)";
        check(&[RULE], stream, &[(query, "(a join[a2 = b1 AND at = bt AND (a3 = b2 OR a3 = b3)] b)")]);
    }
}
