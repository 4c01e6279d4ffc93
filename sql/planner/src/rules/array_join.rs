//! Gives a join on `ARRAY_CONTAINS(a.tags, b.tag)` a key: it repeats each row for the distinct elements of its array.

use flott_expr::Expr;
use flott_table::unnest::Collection;
use flott_types::Type;

use super::properties::may_multiply;
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, is_exact, is_safe, predicate};
use crate::logical::{Joining, Op, Rel, Semi, Unnest, of_one_side};

pub const RULE: Rewrite = Rewrite::Nodes(|rel| _ = rewrite(rel));

fn rewrite(rel: &mut Rel) -> Option<()> {
    // A row that comes out without a partner must not be repeated.
    let (on, may_repeat) = match &rel.op {
        Op::Join { outer, on } if rel.is_regular_join() => (on, outer.map(|is_kept| !is_kept)),
        Op::SemiJoin { kind: Semi::Matched | Semi::Unmatched, on } => (on, [false, true]),
        _ => return None,
    };
    let width = rel.inputs[0].width();
    let (at, side, array, sought) = on.iter().enumerate().find_map(|(at, condition)| {
        let ("ARRAY_CONTAINS", [array, sought]) = condition.as_call()? else { return None };
        let (side, array) = of_one_side(array, width)?;
        let fits = matches!(&array.ty, Type::Array(item) if **item == sought.ty)
            && is_exact(&sought.ty)
            && sought.ty != Type::Null
            && is_safe(condition)
            && may_repeat[side]
            && of_one_side(sought, width)?.0 != side;
        fits.then_some((at, side, array, sought))
    })?;
    (Joining::of(&rel.inputs, on).keys.is_empty() || may_multiply(&rel.inputs, on)).then_some(())?;
    let mut inputs = [0, 1].map(|side| rel.inputs[side].clone());
    let elements = Unnest::new(Expr::call("ARRAY_DISTINCT", vec![array]).ok()?, Collection::Array);
    inputs[side] = inputs[side].take().unnest(elements);
    let place = inputs[side].width() - 1 + side * width;
    let moved = |expr: &Expr| expr.remap(|at| at + usize::from(at >= place));
    let mut on = Vec::from_iter(on.iter().map(moved));
    // The function finds a NULL too.
    on[at] = predicate("IS NOT DISTINCT FROM", vec![Expr::column(place, sought.ty.clone()), moved(sought)]);
    let joined = match rel.op {
        Op::SemiJoin { kind, .. } => Rel::semi_join(inputs, kind, on),
        Op::Join { outer, .. } => Rel::regular_join(inputs, outer, on),
        _ => return None,
    };
    let project = rel.columns().iter().map(moved).collect();
    rel.replace_by(Rel { span: rel.span, ttl_ms: rel.ttl_ms, ..joined }, project);
    Some(())
}
