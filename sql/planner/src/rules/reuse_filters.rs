//! Moves the filter above a reused subplan into it, where it can guard an expression or be the condition of a join.
//!
//! The copies that supply the outer values of a subquery get that filter too, since other rows need no result.

use flott_expr::Expr;

use super::predicate_pushdown;
use super::rewrite::Rewrite;
use crate::exprs::intern;
use crate::logical::{Op, Rel, ReuseId};

pub const RULE: Rewrite = Rewrite::PlannedTree(|rel, settings| {
    push_all(rel, &|input, filter| {
        let mut filtered = input.filter_here(filter);
        predicate_pushdown::RULE.visit(&mut filtered, settings);
        filtered
    })
});
/// Right after subqueries are removed, a filter may still make an interval join.
pub const AS_WRITTEN: Rewrite = Rewrite::Tree(|rel| {
    push_all(rel, &|input, filter| {
        // A limit on row numbers can start updates, which the readers do not expect.
        let filtered = input.clone().filter(filter.clone());
        if filtered.updates && !input.updates { input.filter_here(filter) } else { filtered }
    })
});

fn original(rel: &Rel) -> Option<&ReuseId> {
    if let Op::Reuse { id, is_copy: false } = &rel.op { Some(id) } else { None }
}

/// Visits each original, outermost first, with the filter directly above it.
fn each_original(rel: &Rel, above: &[Expr], visit: &mut impl FnMut(&ReuseId, &[Expr])) {
    original(rel).inspect(|id| visit(id, above));
    let filter = if let Op::Calc { filter, .. } = &rel.op { &filter[..] } else { &[] };
    rel.inputs.iter().for_each(|input| each_original(input, filter, visit));
}

fn push_all(root: &mut Rel, push: &dyn Fn(Rel, Vec<Expr>) -> Rel) {
    let mut ids = Vec::new();
    each_original(root, &[], &mut |id, _| _ = intern(&mut ids, id.clone()));
    for id in ids {
        // A subquery that is planned twice repeats its originals, perhaps under different filters.
        let mut common: Option<Vec<Expr>> = None;
        each_original(root, &[], &mut |other, filter| {
            if *other == id {
                let common = common.get_or_insert_with(|| filter.to_vec());
                let same = common
                    .iter()
                    .zip(filter)
                    .take_while(|(one, other)| one == other && one.is_deterministic());
                common.truncate(same.count());
            }
        });
        if let Some(common) = common.filter(|common| !common.is_empty()) {
            move_into(root, &id, &common, push);
        }
    }
}

fn move_into(rel: &mut Rel, id: &ReuseId, moved: &[Expr], push: &dyn Fn(Rel, Vec<Expr>) -> Rel) {
    match &mut rel.op {
        Op::Reuse { id: own, .. } if own == id => {
            return rel.inputs[0] = push(rel.inputs[0].take(), moved.to_vec());
        }
        Op::Calc { filter, .. } if original(&rel.inputs[0]) == Some(id) => _ = filter.drain(..moved.len()),
        _ => {}
    }
    rel.inputs.iter_mut().for_each(|input| move_into(input, id, moved, push));
}
