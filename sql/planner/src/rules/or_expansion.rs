//! Splits a join with equalities in an `OR` into a join for each branch, so that it does not test all pairs.
//!
//! `ON a OR b` is the union of `ON a` and of `ON b AND a IS NOT TRUE`.

use flott_expr::Expr;
use flott_types::Type;

use super::predicate_pushdown;
use super::properties::{is_repeatable, may_multiply};
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, all_of, conjuncts, has_floats, is_safe, predicate};
use crate::logical::{Joining, Op, Rel, Semi, alternatives, is_not_true, of_one_side, with_lenient_keys};
use crate::settings::{PlannerSettings, Revision};

pub const RULE: Rewrite = Rewrite::Planned(|rel, settings| expand(rel, JOINS_MAX, settings));
/// Prepares outer joins for [`RULE`]: each becomes an inner join, and an anti join for the rows to pad.
pub const OUTER: Rewrite = Rewrite::Planned(split_outer);

/// Each branch repeats both inputs.
const BRANCHES_MAX: usize = 8;
const REPEATED_NODES_MAX: usize = 48;
/// In batch mode further conditions are split too, into so many joins in all.
const JOINS_MAX: usize = 16;

/// A branch: all conditions with it in the place of its `OR`, and the branch alone.
type Branch = (Vec<Expr>, Expr);

fn branches(rel: &Rel, on: &[Expr], most: usize, settings: &PlannerSettings) -> Option<Vec<Branch>> {
    let on = &if settings.avoids_pairs() { on.iter().map(with_lenient_keys).collect() } else { on.to_vec() };
    let has_key = |on: &[Expr]| !Joining::of(&rel.inputs, on).keys.is_empty();
    let is_keyed = |branch: &Expr| has_key(&conjuncts(branch));
    // Such a branch, like `rule.country IS NULL`, tests no pair that it does not pass.
    let only_filters =
        |branch: &Expr| conjuncts(branch).iter().all(|one| of_one_side(one, rel.inputs[0].width()).is_some());
    let of_equalities = on.iter().enumerate().find_map(|(at, condition)| {
        let ("OR", branches) = condition.as_call()? else { return None };
        (branches.len() <= most && branches.iter().all(is_keyed) && !has_key(on))
            .then(|| (at, branches.to_vec()))
    });
    let of_any_kind = || {
        let found = on.iter().enumerate().find_map(|(at, condition)| {
            let mut all = alternatives(condition, rel.inputs[0].width()).filter(|all| all.len() <= most)?;
            // The negation of a filter is one too, so the later branches get fewer rows.
            all.sort_by_key(is_keyed);
            // On a stream, each branch stores the inputs. Beside a key, a filter is not worth that.
            let may_filter = rel.is_batch || !has_key(on);
            let fits = all.iter().any(is_keyed)
                && all.iter().all(|one| is_keyed(one) || may_filter && only_filters(one));
            fits.then_some((at, all))
        });
        found.filter(|_| settings.avoids_pairs() && may_multiply(&rel.inputs, on))
    };
    let (at, branches) = of_equalities.or_else(of_any_kind)?;
    // A row that becomes a dead letter in one copy could pass in another, which reads fewer of its columns.
    let may_copy =
        |expr: &Expr| if settings.avoids_pairs() { expr.is_deterministic() } else { is_safe(expr) };
    let guards_floats = settings.revision >= Revision::EXACT_FLOATS;
    // `ARRAY[0.0] = ARRAY[-0.0]` is false, but holds in a key.
    let has_nested_floats = |branch: &Expr| {
        let keys = Joining::of(&rel.inputs, &conjuncts(branch)).keys;
        keys.iter().any(|key| key.sides[0].ty.is_nested() && has_floats(&key.sides[0].ty))
    };
    // A pair that an update moves to another branch could be added before it is retracted.
    let is_allowed = rel.inputs.iter().all(|input| !input.updates)
        && rel.nodes() <= REPEATED_NODES_MAX
        && is_repeatable(rel, settings.avoids_pairs())
        && is_safe(&on[at])
        && !(guards_floats && branches.iter().any(has_nested_floats))
        && !rel.has_expr(&|expr| !may_copy(expr));
    let in_place = |branch: Expr| {
        let own = conjuncts(&branch);
        let keys = own.iter().filter(|one| guards_floats && has_key(std::slice::from_ref(one)));
        ([&on[..at], &own, &Vec::from_iter(keys.filter_map(without_nan)), &on[at + 1..]].concat(), branch)
    };
    is_allowed.then(|| branches.into_iter().map(in_place).collect())
}

/// As a key NaN would find a partner, though the later branches see that the equality does not hold.
fn without_nan(equality: &Expr) -> Option<Expr> {
    let (name, [value, _]) = equality.as_call()? else { return None };
    matches!(value.ty, Type::Float | Type::Double).then(|| predicate(name, vec![value.clone(); 2]))
}

/// An anti join would try all partners of a row that fails a condition of its own. As a key, that condition finds none.
fn anti_join([left, right]: [Rel; 2], mut on: Vec<Expr>) -> Rel {
    let is_own =
        |one: &mut Expr| is_safe(one) && of_one_side(one, left.width()).is_some_and(|own| own.0 == 0);
    let Some(own) = all_of(&Vec::from_iter(on.extract_if(.., is_own))) else {
        return Rel::semi_join([left, right], Semi::Unmatched, on);
    };
    on.push(predicate("=", vec![own, Expr::column(left.width() + right.width(), Type::Boolean)]));
    let columns = [right.columns(), vec![Expr::boolean(true)]].concat();
    Rel::semi_join([left, right.project(columns)], Semi::Unmatched, on)
}

fn unite(rel: &mut Rel, parts: Vec<Rel>) {
    (rel.op, rel.inputs, rel.ttl_ms) = (Op::Union, parts, [None; 2]);
}

/// Makes at most `joins` joins of one.
fn expand(rel: &mut Rel, joins: usize, settings: &PlannerSettings) {
    let (on, semi) = match &rel.op {
        Op::Join { outer: [false, false], on } => (on, None),
        Op::SemiJoin { kind: kind @ (Semi::Matched | Semi::Unmatched), on } if rel.is_batch => {
            (on, Some(*kind))
        }
        _ => return,
    };
    let Some(branches) = branches(rel, on, joins.min(BRANCHES_MAX), settings) else { return };
    // On a stream, each join stores its inputs.
    let joins = if rel.is_batch { joins / branches.len() } else { 0 };
    let finished = |mut join: Rel| {
        if settings.avoids_pairs() {
            predicate_pushdown::RULE.visit(&mut join, settings);
            expand(&mut join, joins, settings);
        }
        join
    };
    let (mut parts, mut earlier, mut unmatched) = (Vec::new(), Vec::new(), rel.inputs[0].clone());
    for (on, branch) in branches {
        if semi.is_none() {
            let on = [&earlier[..], &on].concat();
            let mut join = Rel { op: Op::Join { outer: [false; 2], on }, ..rel.clone() };
            join.keep_regular();
            parts.push(finished(join));
            earlier.push(is_not_true(branch));
        } else {
            let inputs = [unmatched, rel.inputs[1].clone()];
            if semi == Some(Semi::Matched) {
                parts.push(finished(Rel::semi_join(inputs.clone(), Semi::Matched, on.clone()).at(rel.span)));
            }
            unmatched = finished(anti_join(inputs, on).at(rel.span));
        }
    }
    match semi {
        Some(Semi::Unmatched) => (rel.op, rel.inputs) = (unmatched.op, unmatched.inputs),
        _ => unite(rel, parts),
    }
}

fn split_outer(rel: &mut Rel, settings: &PlannerSettings) {
    let Op::Join { outer, on } = &rel.op else { return };
    if *outer == [false; 2] || branches(rel, on, BRANCHES_MAX, settings).is_none() {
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
            // `a1` is unique.
            ("SELECT 1 FROM (SELECT DISTINCT a1 FROM a) JOIN b ON a1 = b3 AND (a1 = b1 OR a1 = b2)", ""),
            (
                "SELECT 1 FROM a JOIN b ON a2 = b1 OR b1 IS NULL",
                "((a join b[b1 IS NULL]), (a join[a2 = b1] b[NOT (b1 IS NULL) IS TRUE]))",
            ),
            ("SELECT 1 FROM a JOIN b ON a2 = b1 OR a3 < b2", ""),
            ("SELECT 1 FROM a JOIN b ON a2 = b1 OR a3 = 9 / b2", ""),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 OR a3 = b2", ""),
            ("SELECT 1 FROM a JOIN (SELECT b1, MAX(b2) m FROM b GROUP BY b1) ON a2 = b1 OR a3 = m", ""),
            ("SELECT q FROM a JOIN (SELECT *, 9 / b3 q FROM b) ON a2 = b1 OR a3 = b2", split),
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
