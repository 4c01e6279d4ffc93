//! Splits a join whose only equalities are in an `OR` into a join for each branch, so that it does not test all pairs.
//!
//! `ON a OR b` is the union of `ON a` and of `ON b AND a IS NOT TRUE`.

use flott_expr::Expr;

use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, conjuncts, is_safe, predicate};
use crate::logical::{Joining, Op, Rel, Semi};

pub const RULE: Rewrite = Rewrite::Nodes(expand);
/// Prepares outer joins for [`RULE`]: each becomes an inner join, and an anti join for the rows to pad.
pub const OUTER: Rewrite = Rewrite::Nodes(split_outer);

/// Each branch repeats both inputs.
const BRANCHES_MAX: usize = 8;
const REPEATED_NODES_MAX: usize = 48;

/// Whether each copy of it has the same rows.
fn is_repeatable(rel: &Rel) -> bool {
    let is_own_repeatable = match &rel.op {
        Op::Scan(_) | Op::Values(_) | Op::Calc { .. } | Op::SemiJoin { .. } | Op::Union => true,
        Op::Join { .. } => rel.is_regular_join(),
        Op::Group { calls, .. } => calls.is_empty(),
        _ => false,
    };
    is_own_repeatable && rel.inputs.iter().all(is_repeatable)
}

/// For each branch of the join's `OR`: all conditions with that branch in its place, and the branch alone.
fn branches(rel: &Rel, on: &[Expr]) -> Option<Vec<(Vec<Expr>, Expr)>> {
    let has_key = |on: &[Expr]| !Joining::of(&rel.inputs, on).keys.is_empty();
    let (at, branches) = on.iter().enumerate().find_map(|(at, condition)| {
        let ("OR", branches) = condition.as_call()? else { return None };
        let fits = branches.len() <= BRANCHES_MAX && branches.iter().all(|one| has_key(&conjuncts(one)));
        fits.then_some((at, branches))
    })?;
    // A pair that an update moves to another branch could be added before it is retracted. A row that fails in one copy could
    // pass in another, which reads fewer of its columns.
    let is_allowed = !has_key(on)
        && rel.inputs.iter().all(|input| !input.updates)
        && rel.nodes() <= REPEATED_NODES_MAX
        && is_repeatable(rel)
        && !rel.has_expr(&|expr| !is_safe(expr));
    let in_place = |branch: &Expr| ([&on[..at], &conjuncts(branch), &on[at + 1..]].concat(), branch.clone());
    is_allowed.then(|| branches.iter().map(in_place).collect())
}

fn unite(rel: &mut Rel, parts: Vec<Rel>) {
    (rel.op, rel.inputs, rel.ttl_ms) = (Op::Union, parts, [None; 2]);
}

fn expand(rel: &mut Rel) {
    let (on, semi) = match &rel.op {
        Op::Join { outer: [false, false], on } => (on, None),
        Op::SemiJoin { kind: kind @ (Semi::Matched | Semi::Unmatched), on } => (on, Some(*kind)),
        _ => return,
    };
    let Some(branches) = branches(rel, on) else { return };
    let (mut parts, mut earlier, mut unmatched) = (Vec::new(), Vec::new(), rel.inputs[0].clone());
    for (on, branch) in branches {
        if semi.is_none() {
            let on = [&earlier[..], &on].concat();
            let mut join = Rel { op: Op::Join { outer: [false; 2], on }, ..rel.clone() };
            join.keep_regular();
            parts.push(join);
            earlier.push(predicate("NOT", vec![predicate("IS TRUE", vec![branch])]));
        } else {
            let inputs = [unmatched, rel.inputs[1].clone()];
            parts.push(Rel::semi_join(inputs.clone(), Semi::Matched, on.clone()).at(rel.span));
            unmatched = Rel::semi_join(inputs, Semi::Unmatched, on).at(rel.span);
        }
    }
    match semi {
        Some(Semi::Unmatched) => (rel.op, rel.inputs) = (unmatched.op, unmatched.inputs),
        _ => unite(rel, parts),
    }
}

fn split_outer(rel: &mut Rel) {
    let Op::Join { outer, on } = &rel.op else { return };
    if *outer == [false; 2] || branches(rel, on).is_none() {
        return;
    }
    let mut parts = vec![Rel { op: Op::Join { outer: [false; 2], on: on.clone() }, ..rel.clone() }];
    for side in (0..2).filter(|side| outer[*side]) {
        let (own, other) = (&rel.inputs[side], &rel.inputs[1 - side]);
        let on = on.iter().map(|one| one.remap(|at| (at + side * own.width()) % rel.width())).collect();
        let unmatched = Rel::semi_join([own.clone(), other.clone()], Semi::Unmatched, on).at(rel.span);
        let mut columns =
            [own.columns(), other.fields.iter().map(|field| Expr::null(field.ty.clone())).collect()];
        columns.rotate_left(side);
        let mut padded = rel.clone();
        padded.replace_by(unmatched, columns.concat());
        parts.push(padded);
    }
    unite(rel, parts);
}

#[cfg(test)]
mod tests {
    use super::{OUTER, RULE};
    use crate::rules::testing::{batch, check, stream};

    #[test]
    fn each_branch_gets_a_join_with_a_key() {
        let split = "((a join[a2 = b1] b), (a join[NOT (a2 = b1) IS TRUE AND a3 = b2] b))";
        let cases = [
            ("SELECT 1 FROM a JOIN b ON a2 = b1 OR a3 = b2", split),
            ("SELECT 1 FROM a JOIN b ON a1 = b3 AND (a2 = b1 OR a3 = b2)", ""),
            ("SELECT 1 FROM a JOIN b ON a2 = b1 OR a3 < b2", ""),
            ("SELECT 1 FROM a JOIN b ON a2 = b1 OR a3 = 9 / b2", ""),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 OR a3 = b2", ""),
            ("SELECT 1 FROM a JOIN (SELECT b1, MAX(b2) m FROM b GROUP BY b1) ON a2 = b1 OR a3 = m", ""),
            ("SELECT q FROM a JOIN (SELECT *, 9 / b3 q FROM b) ON a2 = b1 OR a3 = b2", ""),
            ("SELECT 1 FROM a JOIN b ON (a2 = b1 OR a3 = b2) AND a1 / b3 > 1", ""),
            ("SELECT u FROM a JOIN (SELECT *, UUID() u FROM b) ON a2 = b1 OR a3 = b2", ""),
        ];
        check(&[RULE], stream, &cases);
    }

    #[test]
    fn rows_without_a_partner_pass_each_branch() {
        let unmatched = "((a Unmatched[a2 = b1] b) Unmatched[a3 = b2] b)";
        let inner = "((a join[a2 = b1] b), (a join[NOT (a2 = b1) IS TRUE AND a3 = b2] b))";
        let cases = [
            ("SELECT 1 FROM a WHERE NOT EXISTS (SELECT * FROM b WHERE a2 = b1 OR a3 = b2)", unmatched),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 OR a3 = b2", &format!("({inner}, {unmatched})")),
        ];
        check(&[OUTER, RULE], batch, &cases);
    }
}
