//! Turns `a LEFT JOIN b ON a.k = b.k WHERE b.k IS NULL` into an anti join, which makes no pairs.
//!
//! On streams that pays only with an inequality, as in `AND b.ts > a.ts`. The join then becomes a `NOT EXISTS`, which
//! compares each row with one extreme of its key.

use flott_expr::Expr;

use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, inequalities, is_plain_key, rejects_nulls};
use crate::logical::{Apply, Dependent, Joining, Op, Rel, Semi, Test, has_parameter, of_one_side, parameter};

pub const RULE: Rewrite = Rewrite::Nodes(|rel| {
    rewrite(rel, |_, _| true, |inputs, on| Rel::semi_join(inputs, Semi::Unmatched, on));
});
/// It must run before subqueries are removed.
pub const ON_STREAMS: Rewrite = Rewrite::Nodes(|rel| _ = rewrite(rel, has_one_inequality, not_exists));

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

fn not_exists([left, right]: [Rel; 2], on: Vec<Expr>) -> Rel {
    let outer = left.columns().into_iter().enumerate().map(|(at, column)| parameter(SCOPE, at, column.ty));
    let columns = Vec::from_iter(outer.chain(right.columns()));
    let apply = Apply { scope: SCOPE, values: left.columns(), kind: Dependent::Filter(Test::Exists, false) };
    left.apply(right.filter_here(on.iter().map(|one| one.inline(&columns)).collect()), apply)
}

fn rewrite(
    rel: &mut Rel,
    pays: fn(&Rel, &[Expr]) -> bool,
    anti_join: fn([Rel; 2], Vec<Expr>) -> Rel,
) -> Option<()> {
    let (Op::Calc { filter, .. }, [join]) = (&mut rel.op, &mut rel.inputs[..]) else { return None };
    let Op::Join { outer: outer @ ([true, false] | [false, true]), on } = &join.op else { return None };
    let (kept, width) = (usize::from(outer[1]), join.inputs[0].width());
    let is_padding = |at: usize| usize::from(at >= width) != kept;
    // No pair has NULL in that column, so only padded rows do.
    let picks_padded = |condition: &Expr| {
        matches!(condition.as_call(), Some(("IS NULL", [operand])) if operand.as_column().is_some_and(|column| {
            is_padding(column) && on.iter().any(|one| rejects_nulls(one, &|at| at == column))
        }))
    };
    filter.remove(filter.iter().position(picks_padded).filter(|_| join.is_regular_join() && pays(join, on))?);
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
