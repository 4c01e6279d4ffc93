//! Aggregates only the groups that a join will ask for.
//!
//! If few rows of a table decide which keys the other side has, the aggregate's input gets a semi join with them. That
//! table is then read twice, which must be cheap and give the same rows.

use flott_expr::Expr;

use super::predicate_pushdown::partner;
use super::rewrite::Rewrite;
use super::{join_reordering, reads};
use crate::exprs::{ExprExt, is_exact, is_safe, predicate};
use crate::logical::{JoinKey, Joining, Op, Rel, Semi};

pub const RULE: Rewrite = Rewrite::Nodes(rewrite);

/// What aggregating a row costs, if scanning one costs 1.
const AGGREGATE_COST: f64 = 4.0;
/// Larger relations are not repeated.
const REPEATED_NODES_MAX: usize = 16;

/// The grouping under calcs that has a column as a key, and the key's position.
fn grouping(rel: &mut Rel, column: usize) -> Option<(&mut Rel, usize)> {
    match &rel.op {
        Op::Calc { project, .. } => {
            project[column].as_column().and_then(|at| grouping(&mut rel.inputs[0], at))
        }
        Op::Group { keys, .. } if column < keys.len() && rel.inputs[0].window_in(keys).is_none() => {
            (!matches!(rel.inputs[0].op, Op::Window(_))).then_some((rel, column))
        }
        _ => None,
    }
}

/// Adds the relations with a column that has all values of this one.
fn suppliers<'a>(rel: &'a Rel, column: usize, found: &mut Vec<(&'a Rel, usize)>) {
    found.push((rel, column));
    let width = rel.inputs.first().map_or(0, Rel::width);
    let below = match &rel.op {
        Op::Calc { project: exprs, .. } | Op::Group { keys: exprs, .. } => {
            [exprs.get(column).and_then(Expr::as_column), None]
        }
        Op::Join { outer: [false, false], on } | Op::SemiJoin { kind: Semi::Matched, on } => {
            [Some(column), partner(on, column, width)]
        }
        Op::Join { outer, .. } if !outer[usize::from(column < width)] => [Some(column), None],
        Op::SemiJoin { .. } => [Some(column), None],
        _ => [None; 2],
    };
    for at in below.into_iter().flatten() {
        let side = usize::from(at >= width);
        suppliers(&rel.inputs[side], at - side * width, found);
    }
}

/// The rows that are scanned to compute a relation again, if that gives the same rows.
fn cost_of_repeating(rel: &Rel) -> Option<f64> {
    let is_repeatable = match &rel.op {
        Op::Scan(source) => return source.scan.is_rereadable().then(|| rel.rows()),
        Op::Values(rows) => rows.iter().flatten().all(Expr::is_deterministic),
        Op::Calc { filter, project } => filter.iter().chain(project).all(Expr::is_deterministic),
        Op::Join { on, .. } | Op::SemiJoin { on, .. } => on.iter().all(Expr::is_deterministic),
        _ => false,
    };
    rel.inputs.iter().map(cost_of_repeating).sum::<Option<f64>>().filter(|_| is_repeatable)
}

/// The best semi join for the aggregate on one side by one key: its cost as a share of aggregating all rows, its right
/// input and its condition.
fn best(own: &mut Rel, other: &Rel, key: &JoinKey, side: usize) -> Option<(f64, Rel, Expr)> {
    let (group, at) = grouping(own, key.sides[side].as_column()?)?;
    let (Op::Group { keys, .. }, [input]) = (&group.op, &group.inputs[..]) else { return None };
    let grouped = Some(&keys[at]).filter(|expr| is_safe(expr) && is_exact(&expr.ty))?;
    let name = if key.null_safe { "IS NOT DISTINCT FROM" } else { "=" };
    let value = Expr::column(input.width(), key.sides[1 - side].ty.clone());
    let (on, mut found) = ([predicate(name, vec![grouped.clone(), value])], Vec::new());
    suppliers(other, key.sides[1 - side].as_column()?, &mut found);
    let mut all = input.estimate();
    let candidates =
        found.into_iter().filter(|(rel, _)| rel.nodes() <= REPEATED_NODES_MAX).filter_map(|(rel, at)| {
            let (cost, keys) = (cost_of_repeating(rel)?, rel.estimate());
            all.columns.truncate(input.width());
            all.columns.push(keys.columns[at]);
            let kept = all.pairing([all.rows, keys.rows], &on, &|at| at == input.width()).matched;
            Some((kept + cost / (all.rows * AGGREGATE_COST), rel, at))
        });
    let (cost, rel, at) = candidates.min_by(|one, other| one.0.total_cmp(&other.0))?;
    let [on] = on;
    Some((cost, rel.clone().project(vec![rel.column(at)]), on))
}

fn rewrite(rel: &mut Rel) {
    let (on, is_optional) = match &rel.op {
        Op::Join { outer, on } if rel.is_regular_join() => (on, outer.map(|is_kept| !is_kept)),
        Op::SemiJoin { kind, on } => (on, [*kind == Semi::Matched, *kind != Semi::NotIn]),
        _ => return,
    };
    let keys = Joining::of(&rel.inputs, on).keys;
    for side in (0..2).filter(|side| is_optional[*side]) {
        let Ok([own, other]) = rel.inputs.get_disjoint_mut([side, 1 - side]) else { return };
        let choices =
            keys.iter().filter_map(|key| Some((best(own, other, key, side)?, key.sides[side].as_column()?)));
        if let Some(((cost, supplier, on), column)) =
            choices.min_by(|one, other| one.0.0.total_cmp(&other.0.0))
            && cost < 0.5
            && let Some((group, _)) = grouping(own, column)
        {
            let read = reads::of_inputs(group, &vec![true; group.width()]).remove(0);
            let input = &mut group.inputs[0];
            *input = Rel::semi_join([input.take(), supplier], Semi::Matched, vec![on]);
            join_reordering::visit(input, &read);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check};

    #[test]
    fn an_aggregate_gets_the_keys_of_a_selective_table() {
        let cases = [
            (
                "SELECT n FROM a JOIN b ON a2 = b1 LEFT JOIN (SELECT d2, COUNT(*) n FROM d GROUP BY d2) ON a2 = d2 WHERE b2 = 1",
                "((a join[a2 = b1] b[b2 = 1]) left[a2 = d2] group((d Matched[d2 = b1] b[b2 = 1])))",
            ),
            ("SELECT n FROM b JOIN (SELECT d2, COUNT(*) n FROM d GROUP BY d2) ON b1 = d2", ""),
            (
                "SELECT n FROM (SELECT * FROM b WHERE b2 = 1) RIGHT JOIN (SELECT d2, COUNT(*) n FROM d GROUP BY d2) ON b1 = d2",
                "",
            ),
            (
                "SELECT n FROM (SELECT * FROM b LIMIT 5) JOIN (SELECT d2, COUNT(*) n FROM d GROUP BY d2) ON b1 = d2",
                "",
            ),
        ];
        check(&[RULE], batch, &cases);
    }
}
