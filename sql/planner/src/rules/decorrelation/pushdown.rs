//! Moves a subquery of `WHERE` into the input of a join that supplies its parameters, if that join may multiply rows.
//!
//! In `a JOIN b ON a.k = b.k WHERE b.ts = (SELECT MAX(ts) FROM b c WHERE c.k = b.k)`, only the latest rows of `b` are
//! then paired. If the parameters are of `a`, the result becomes a key of the join.

use flott_expr::Expr;
use flott_table::aggregate::Function;

use crate::exprs::{ExprExt, columns, is_exact, is_safe};
use crate::logical::{Aggregate, Apply, Dependent, JoinKey, Joining, Op, Rel, Test, has_parameter};
use crate::rules::properties::{join_below, may_multiply_after_joins, may_update};
use crate::rules::rewrite::Rewrite;

pub const RULE: Rewrite = Rewrite::Nodes(|rel| _ = rewrite(rel));

fn rewrite(rel: &mut Rel) -> Option<()> {
    match &rel.op {
        Op::Apply(Apply { kind: Dependent::Filter(..), .. }) if !rel.is_batch => {
            *rel = pushed(rel, Vec::new())?
        }
        Op::Calc { filter, project } if appends_a_value(&rel.inputs[0]) => {
            let (applied, result) = (&rel.inputs[0], rel.inputs[0].width() - 1);
            let condition = filter.iter().find(|one| columns([*one]).contains(&result) && is_safe(one))?;
            let others = columns([condition]).into_iter().filter(|at| *at != result);
            let rows = pushed(applied, others.map(|at| applied.column(at)).collect())?.filter(filter.clone());
            rel.replace_by(rows, project.clone());
        }
        _ => return None,
    }
    Some(())
}

fn appends_a_value(rel: &Rel) -> bool {
    matches!(
        rel.op,
        Op::Apply(Apply { kind: Dependent::Scalar | Dependent::Mark(_) | Dependent::Found(_), .. })
    )
}

/// Whether it may run for rows that the join would have dropped.
fn is_harmless(apply: &Apply, subquery: &Rel) -> bool {
    let is_safe_itself = match &apply.kind {
        Dependent::Scalar => subquery.has_one_row_at_most(),
        Dependent::Filter(test, _) | Dependent::Mark(test) | Dependent::Found(test) => match test {
            Test::Exists => true,
            Test::Any(comparisons) => comparisons.iter().all(is_safe),
        },
        Dependent::Lateral { .. } => false,
    };
    is_safe_itself && !subquery.has_subquery() && is_safe_for_any_parameters(subquery)
}

/// The parts that read no parameter are computed anyway.
fn is_safe_for_any_parameters(rel: &Rel) -> bool {
    let has_room = |call: &Aggregate| match call.function {
        Function::Count | Function::Min | Function::Max => true,
        Function::Avg => call.parts().is_some(),
        _ => false,
    };
    let may_overflow = match &rel.op {
        Op::Group { calls, .. } => !calls.iter().all(has_room),
        op => matches!(op, Op::Over(_)),
    };
    let is_safe_itself = !may_overflow && !rel.has_own_expr(&|expr| !is_safe(expr));
    !rel.has_expr(&has_parameter) || is_safe_itself && rel.inputs.iter().all(is_safe_for_any_parameters)
}

/// `compared` are the columns with which the result is compared.
fn pushed(rel: &Rel, mut compared: Vec<Expr>) -> Option<Rel> {
    let (Op::Apply(apply), [rows, subquery]) = (&rel.op, &rel.inputs[..]) else { return None };
    let (mut values, mut shown) = (apply.values.clone(), rows.columns());
    let join =
        join_below(rel, &mut Vec::from_iter(values.iter_mut().chain(&mut shown).chain(&mut compared)))?;
    let Op::Join { outer, on } = &join.op else { return None };
    let is_allowed = is_harmless(apply, subquery) && values.iter().all(is_safe) && join.ttl_ms == [None; 2];
    (is_allowed && may_update(join, &shown) && may_multiply_after_joins(&join.inputs, on)).then_some(())?;
    let keys = if *outer == [false; 2] { Joining::of(&join.inputs, on).keys } else { Vec::new() };
    let over = |side: usize, exprs: &[Expr]| -> Option<Vec<Expr>> {
        exprs.iter().map(|expr| over_input(join, &keys, side, expr)).collect()
    };
    let has_all = |side: usize| over(side, &compared).is_some();
    let possible =
        (0..2).filter(|side| !outer[1 - side]).filter_map(|side| Some((side, over(side, &values)?)));
    let (side, values) = possible.max_by_key(|(side, _)| has_all(*side))?;
    // In batch mode, the order of the joins is chosen later. That cannot make a key of a result that needs both inputs.
    let makes_key = !has_all(side) && has_all(1 - side);
    (makes_key || has_all(side) && !rel.is_batch).then_some(())?;

    let mut inputs = [join.inputs[0].clone(), join.inputs[1].clone()];
    let (width, end) = (inputs[0].width(), side * inputs[0].width() + inputs[side].width());
    let applied = inputs[side].take().apply(subquery.clone(), Apply { values, ..apply.clone() }).at(rel.span);
    let own = over(side, &compared).unwrap_or_default();
    inputs[side] = pushed(&applied, own).unwrap_or(applied);
    let added = rel.width() - rows.width();
    let moved = |expr: &Expr| expr.remap(|at| if side == 0 && at >= width { at + added } else { at });
    let joined = Rel::regular_join(inputs, *outer, on.iter().map(moved).collect()).at(join.span);
    let project = shown.iter().map(moved).chain((end..end + added).map(|at| joined.column(at))).collect();
    let mut replaced = Rel { inputs: Vec::new(), ..rel.clone() };
    replaced.replace_by(joined, project);
    Some(replaced)
}

/// An expression over a join as one over an input, whose columns stand for those that they equal.
fn over_input(join: &Rel, keys: &[JoinKey], side: usize, expr: &Expr) -> Option<Expr> {
    let width = join.inputs[0].width();
    let own = |at: usize| {
        let of = usize::from(at >= width);
        let column = join.inputs[of].column(at - of * width);
        let is_twin = |key: &&JoinKey| {
            key.sides[of] == column && key.sides[side].ty == column.ty && is_exact(&column.ty)
        };
        if of == side { Some(column) } else { keys.iter().find(is_twin).map(|key| key.sides[side].clone()) }
    };
    columns([expr])
        .into_iter()
        .all(|at| own(at).is_some())
        .then(|| expr.replace(&mut |part| own(part.as_column()?)))
}
