//! Conditions that follow from others, and can be tested earlier.

use flott_expr::Expr;

use crate::exprs::{ExprExt, all_of, columns, intern, is_exact, is_safe, predicate};
use crate::logical::{Op, Rel, Semi};

/// Longer conditions are not copied across equalities.
const COPIED_NODES_MAX: usize = 2000;

/// A condition on the allowed columns that cannot fail, and that holds wherever `condition` holds or fails.
pub fn weaken(condition: &Expr, is_allowed: &dyn Fn(usize) -> bool) -> Option<Expr> {
    let weakened = |part: &Expr| weaken(part, is_allowed);
    match condition.as_call() {
        Some(("AND", parts)) => all_of(&parts.iter().filter_map(weakened).collect::<Vec<_>>()),
        Some(("OR", parts)) => Some(predicate("OR", parts.iter().map(weakened).collect::<Option<_>>()?)),
        _ if !condition.is_deterministic() || !columns([condition]).into_iter().all(is_allowed) => None,
        _ if !condition.can_fail() => Some(condition.clone()),
        // A row for which it fails passes, so that the query fails if that row gets as far as before.
        _ => Some(predicate("NOT", vec![predicate("IS FALSE", vec![condition.lenient()?])])),
    }
}

/// A condition that restricts the values of just this column, stated over column 0.
pub fn restriction(condition: &Expr, column: usize) -> Option<Expr> {
    let (name, _) = condition.as_call()?;
    let fits = matches!(name, "=" | "<>" | "<" | "<=" | ">" | ">=" | "IN" | "OR" | "LIKE")
        && columns([condition]) == [column]
        && is_safe(condition)
        && condition.nodes(&|_| 1) <= COPIED_NODES_MAX;
    fits.then(|| condition.remap(|_| 0))
}

/// The column that a join's condition says is equal to this one, in the other input.
pub fn partner(on: &[Expr], column: usize, left_width: usize) -> Option<usize> {
    on.iter().find_map(|condition| {
        let ("=", [one, other]) = condition.as_call()? else { return None };
        let both = [one.as_column()?, other.as_column()?];
        let other_end = both[1 - both.iter().position(|at| *at == column)?];
        ((other_end < left_width) != (column < left_width) && one.ty == other.ty && is_exact(&one.ty))
            .then_some(other_end)
    })
}

/// Adds the [`restriction`]s that every value of a column meets.
pub fn known(rel: &Rel, column: usize, found: &mut Vec<Expr>) {
    let Some(first) = rel.inputs.first() else { return };
    let mut of_input = |at: usize| match at.checked_sub(first.width()) {
        None => known(first, at, found),
        Some(at) => known(&rel.inputs[1], at, found),
    };
    match &rel.op {
        Op::Calc { filter, project } => {
            if let Some(at) = project[column].as_column() {
                of_input(at);
                filter.iter().filter_map(|one| restriction(one, at)).for_each(|one| _ = intern(found, one));
            }
        }
        Op::Group { keys, .. } => keys.get(column).and_then(Expr::as_column).into_iter().for_each(of_input),
        Op::Join { outer: [false, false], on } | Op::SemiJoin { kind: Semi::Matched, on } => {
            [column].into_iter().chain(partner(on, column, first.width())).for_each(of_input)
        }
        Op::Join { outer, .. } if !outer[usize::from(column < first.width())] => of_input(column),
        Op::SemiJoin { .. } | Op::Rank { .. } | Op::Window(_) if column < first.width() => of_input(column),
        _ => {}
    }
}
