//! Reads `NOT (a <> b)` and `IF(a = b, 1, 0) = 1` as `a = b`, which can be the key of a join. Tools that generate SQL write so.

use flott_expr::Expr;
use flott_types::Type;

use super::null_safe_equality::restate;
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, inequalities, is_constant, is_exact, is_safe, predicate};
use crate::logical::has_parameter;

/// It must run before subqueries are removed.
pub const RULE: Rewrite =
    Rewrite::Nodes(|rel| restate(rel, |one| plain(one).unwrap_or_else(|| vec![one.clone()])));

/// The test of a `CASE`, if that equals `value` exactly where the test holds.
fn test_for<'a>(case: &'a Expr, value: &Expr) -> Option<&'a Expr> {
    let ("CASE", [test, then, otherwise]) = case.as_call()? else { return None };
    let are_literals = |read: &dyn Fn(&Expr) -> bool| read(then) && (read(otherwise) || otherwise.is_null());
    let is_plain = are_literals(&|one| one.ty.is_integer() && one.as_i64().is_some())
        || are_literals(&|one| one.as_bool().is_some())
        || are_literals(&|one| one.ty == Type::String && one.as_str().is_some());
    (is_plain && then == value && otherwise != value && then.ty == otherwise.ty).then_some(test)
}

/// Conditions that all hold exactly if this one has the `wanted` value.
fn when(condition: &Expr, wanted: bool) -> Vec<Expr> {
    match (condition.as_call(), wanted) {
        (Some(("NOT", [operand])), _) => when(operand, !wanted),
        (Some(("AND", parts)), true) | (Some(("OR", parts)), false) => {
            parts.iter().flat_map(|part| when(part, wanted)).collect()
        }
        (Some((name @ ("IS TRUE" | "IS FALSE"), [operand])), true) => when(operand, name == "IS TRUE"),
        (Some(("COALESCE", [operand, otherwise])), _) if otherwise.as_bool() == Some(!wanted) => {
            when(operand, wanted)
        }
        (Some(("=", [operand, value] | [value, operand])), _) if let Some(value) = value.as_bool() => {
            when(operand, value == wanted)
        }
        (Some(("=", [case, value] | [value, case])), true) if let Some(test) = test_for(case, value) => {
            when(test, true)
        }
        (_, true) if let Some(test) = test_for(condition, &Expr::boolean(true)) => when(test, true),
        (Some(("<>", both)), false) => vec![predicate("=", both.to_vec())],
        (_, true) => vec![condition.clone()],
        (_, false) => vec![predicate("NOT", vec![condition.clone()])],
    }
}

/// What a condition on two rows means, if that includes a key.
fn plain(condition: &Expr) -> Option<Vec<Expr>> {
    let is_correlated = has_parameter(condition);
    ((is_correlated || columns([condition]).len() > 1) && is_safe(condition)).then_some(())?;
    let all = when(condition, true);
    let equalities = Vec::from_iter(all.iter().filter_map(|one| match one.as_call()? {
        ("=" | "IS NOT DISTINCT FROM", both) => Some(both),
        _ => None,
    }));
    let varies = |value: &Expr| has_parameter(value) || !is_constant(value);
    let has_key = equalities.iter().any(|both| both.iter().all(varies));
    // As a key, NaN would equal itself.
    let are_exact = equalities.iter().copied().flatten().all(|value| is_exact(&value.ty));
    // A subquery could become an interval join, which drops late rows.
    let is_time = |ty: &Type| matches!(ty, Type::Timestamp(_) | Type::TimestampLtz(_));
    let may_drop_rows =
        is_correlated && all.iter().flat_map(inequalities).any(|(value, ..)| is_time(&value.ty));
    (has_key && are_exact && !may_drop_rows).then_some(all)
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{check, stream};

    #[test]
    fn a_condition_that_means_an_equality_becomes_one() {
        let query = |on: &str| format!("SELECT 1 FROM a JOIN b ON {on}");
        let same = [
            "NOT (a2 <> b1)",
            "IF(a2 = b1, 1, 0) = 1",
            "'y' = CASE WHEN a2 = b1 THEN 'y' END",
            "CASE WHEN a2 = b1 THEN TRUE ELSE FALSE END",
            "(a2 = b1) IS TRUE",
            "(a2 <> b1) = FALSE",
            "COALESCE(a2 = b1, FALSE)",
        ];
        let others = [
            "IF(a2 <> b1, 1, 0) = 0",
            "(a2 <> b1) IS NOT TRUE",
            "COALESCE(a2 = b1, TRUE)",
            "NOT (a2 <> b1 AND a3 <> b2)",
            "NOT (a2 * 1E0 <> b1)",
        ];
        let (same, others) = (same.map(query), others.map(query));
        check(&[RULE], stream, &same.each_ref().map(|query| (&**query, "(a join[a2 = b1] b)")));
        check(&[RULE], stream, &others.each_ref().map(|query| (&**query, "")));
    }
}
