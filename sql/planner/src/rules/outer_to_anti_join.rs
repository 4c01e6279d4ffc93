//! Turns `a LEFT JOIN b ON a.k = b.k WHERE b.k IS NULL` into an anti join, which makes no pairs.

use flott_expr::Expr;

use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, rejects_nulls};
use crate::logical::{Op, Rel, Semi};

pub const RULE: Rewrite = Rewrite::Nodes(|rel| _ = rewrite(rel));

fn rewrite(rel: &mut Rel) -> Option<()> {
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
    filter.remove(filter.iter().position(picks_padded).filter(|_| join.is_regular_join())?);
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
    join.replace_by(Rel::semi_join(inputs, Semi::Unmatched, on), project);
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
