//! Turns `a LEFT JOIN b ON a.k = b.k WHERE b.k IS NULL` into an anti join, which makes no pairs.
//!
//! On streams, equalities alone need only the distinct keys of `b`. With one inequality and no time to live the join becomes
//! a `NOT EXISTS`, which compares each row with one extreme of its key. Other conditions need a `b` of inserts,
//! or branches that such extremes decide.

use flott_expr::Expr;
use flott_syntax::Span;

use super::decorrelation::lacking_join;
use super::properties::{is_by_window, seems_unique};
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, inequalities, intern, is_plain_key, is_safe, predicate};
use crate::logical::{
    Apply, Dependent, JOINED_KEYS, JoinKey, Joining, Op, Rel, Semi, Test, has_parameter, of_one_side,
    parameter,
};
use crate::settings::PlannerSettings;

pub const RULE: Rewrite = Rewrite::Nodes(|rel| {
    rewrite(rel, |_, _| true, |inputs, on| Rel::semi_join(inputs, Semi::Unmatched, on));
});
/// It must run before subqueries are removed.
pub const ON_STREAMS: Rewrite = Rewrite::Nodes(|rel| _ = rewrite(rel, has_one_inequality, not_exists));

pub const ON_OTHER_STREAMS: Rewrite = Rewrite::Planned(|rel, settings| {
    let of = |join: &Rel, on: &[Expr]| {
        Padded::of(join, on).filter(|it| !settings.is_planned_with_ttl || can_expire(&join.inputs[it.side]))
    };
    rewrite(rel, |join, on| of(join, on).is_some_and(|it| it.needs_only_keys(join)), without_keys);
    let anti_join = |inputs, on| Rel::semi_join(inputs, Semi::Unmatched, on);
    rewrite(rel, |join, on| of(join, on).is_some_and(|it| it.is_compared_with_inserts(join)), anti_join);
    with_changing_partners(rel, settings);
});

/// The binder counts scopes from 1. Subqueries are removed from the inside, so all of these can have the same.
const SCOPE: usize = 0;

fn has_one_inequality(join: &Rel, on: &[Expr]) -> bool {
    let Joining { keys, rest, .. } = Joining::of(&join.inputs, on);
    let side = |operand| of_one_side(operand, join.inputs[0].width()).map(|(side, _)| side);
    let is_plain = |operand: &Expr| is_plain_key(operand) && !has_parameter(operand);
    let [condition] = &rest[..] else { return false };
    let [(small, large, _)] = inequalities(condition)[..] else { return false };
    let are_opposed = matches!([small, large].map(side), [Some(one), Some(other)] if one != other);
    let are_keys_plain =
        keys.iter().all(|key| key.sides[0].ty == key.sides[1].ty && key.sides.iter().all(is_plain));
    are_opposed
        && is_plain(small)
        && is_plain(large)
        && are_keys_plain
        && !keys.is_empty()
        && join.ttl_ms == [None; 2]
}

/// The padded side of a join with keys and without hints.
struct Padded {
    side: usize,
    joining: Joining,
    /// Whether a condition other than a key reads it.
    is_compared: bool,
}

impl Padded {
    fn of(join: &Rel, on: &[Expr]) -> Option<Self> {
        let (side, joining) = (
            usize::from(matches!(join.op, Op::Join { outer: [true, _], .. })),
            Joining::of(&join.inputs, on),
        );
        let is_compared =
            columns(&joining.rest).iter().any(|at| usize::from(*at >= join.inputs[0].width()) == side);
        let is_fit =
            join.ttl_ms == [None; 2] && !joining.keys.is_empty() && on.iter().all(Expr::is_deterministic);
        is_fit.then_some(Padded { side, joining, is_compared })
    }

    fn needs_only_keys(&self, join: &Rel) -> bool {
        let (padded, keys) = (&join.inputs[self.side], &self.joining.keys);
        let own = Vec::from_iter(keys.iter().map(|key| key.sides[self.side].clone()));
        !(self.is_compared || seems_unique(padded, &own) || is_by_window(padded, &own))
            && keys.iter().flat_map(|key| &key.sides).all(is_plain_key)
    }

    fn is_compared_with_inserts(&self, join: &Rel) -> bool {
        self.is_compared
            && !join.inputs[self.side].updates
            && self.joining.suits_semi_join(join.inputs[0].width())
    }
}

/// An anti join might keep other rows forever, as it does those of a subquery. The left join lets them expire.
fn can_expire(rel: &Rel) -> bool {
    matches!(rel.op, Op::Scan(_) | Op::Calc { .. } | Op::Unnest(_) | Op::Union)
        && !rel.updates
        && rel.inputs.iter().all(|input| input.is_bounded == rel.is_bounded && can_expire(input))
}

/// Over inserts, the left join itself skips the pairs that an `IS NULL` drops.
fn with_changing_partners(rel: &mut Rel, settings: &PlannerSettings) -> Option<()> {
    let (Op::Calc { filter, .. }, [join]) = (&rel.op, &mut rel.inputs[..]) else { return None };
    let Op::Join { outer: [true, false] | [false, true], on } = &join.op else { return None };
    // The joins of subqueries have one partner at most.
    let is_written = join.span != Span::empty();
    let side = Padded::of(join, on).filter(|_| join.is_regular_join() && is_written)?.side;
    let tested = |condition: &Expr| match condition.as_call()? {
        ("IS NULL", [value]) => {
            of_one_side(value, join.inputs[0].width()).filter(|it| it.0 == side)?.1.as_column()
        }
        _ => None,
    };
    let column = filter.iter().take_while(|one| is_safe(one)).find_map(tested)?;
    let rows = lacking_join(join, side, column, settings)?;
    let project = rows.columns();
    join.replace_by(rows, project);
    Some(())
}

fn without_keys(inputs: [Rel; 2], on: Vec<Expr>) -> Rel {
    let (Joining { keys, rest: mut on, .. }, [left, right]) = (Joining::of(&inputs, &on), inputs);
    let (width, mut project) = (left.width(), vec![Expr::boolean(true)]);
    for JoinKey { sides: [own, other], null_safe } in keys {
        let (ty, name) = (other.ty.clone(), if null_safe { "IS NOT DISTINCT FROM" } else { "=" });
        on.push(predicate(name, vec![own, Expr::column(width + intern(&mut project, other), ty)]));
    }
    let set = Rel { ttl_ms: JOINED_KEYS, ..right.project(project).key_set() };
    let joined = Rel::regular_join([left, set], [true, false], on);
    let is_padded = predicate("IS NULL", vec![joined.column(width)]);
    joined.filter_here(vec![is_padded]).truncate(width)
}

fn not_exists([left, right]: [Rel; 2], on: Vec<Expr>) -> Rel {
    let outer = left.columns().into_iter().enumerate().map(|(at, column)| parameter(SCOPE, at, column.ty));
    let columns = Vec::from_iter(outer.chain(right.columns()));
    let apply = Apply { scope: SCOPE, values: left.columns(), kind: Dependent::Filter(Test::Exists, false) };
    left.apply(right.filter_here(on.iter().map(|one| one.inline(&columns)).collect()), apply)
}

fn rewrite(
    rel: &mut Rel,
    pays: impl Fn(&Rel, &[Expr]) -> bool,
    anti_join: fn([Rel; 2], Vec<Expr>) -> Rel,
) -> Option<()> {
    let (Op::Calc { filter, .. }, [join]) = (&mut rel.op, &mut rel.inputs[..]) else { return None };
    let Op::Join { outer: outer @ ([true, false] | [false, true]), on } = &join.op else { return None };
    let (kept, width) = (usize::from(outer[1]), join.inputs[0].width());
    let is_padding = |at: usize| usize::from(at >= width) != kept;
    let is_paying = |_: &usize| join.is_regular_join() && pays(join, on);
    filter.remove(filter.iter().position(|one| join.passes_only_padded(one)).filter(is_paying)?);
    let total = join.width();
    // An anti join keeps rows of its left input, so a right join (`kept` is 1) swaps its inputs. That rotates the
    // columns by the left width: `a1 a2 b1` becomes `b1 a1 a2`. The columns of a left join stay in place.
    let moved = |at: usize| (at + total - kept * width) % total;
    let on = on.iter().map(|one| one.remap(moved)).collect();
    let column = |(at, column): (usize, Expr)| {
        if is_padding(at) { Expr::null(column.ty) } else { column.remap(moved) }
    };
    let project = join.columns().into_iter().enumerate().map(column).collect();
    let inputs = [join.inputs[kept].take(), join.inputs[1 - kept].take()];
    join.replace_by(anti_join(inputs, on), project);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check};

    #[test]
    fn only_a_column_that_no_pair_lacks_tells_padded_rows() {
        let cases = [
            ("SELECT a1, b2 FROM a LEFT JOIN b ON a2 = b1 WHERE b1 IS NULL", "(a Unmatched[a2 = b1] b)"),
            ("SELECT b2 FROM a RIGHT JOIN b ON a2 = b1 WHERE a2 IS NULL", "(b Unmatched[a2 = b1] a)"),
            ("SELECT a1 FROM a LEFT JOIN b ON a2 = b1 WHERE b2 IS NULL", ""),
            ("SELECT a1 FROM a LEFT JOIN b ON a2 IS NOT DISTINCT FROM b1 WHERE b1 IS NULL", ""),
            ("SELECT a1 FROM a FULL JOIN b ON a2 = b1 WHERE b1 IS NULL", ""),
        ];
        check(&[RULE], batch, &cases);
    }
}
