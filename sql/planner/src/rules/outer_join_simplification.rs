//! Stops an outer join from padding rows that a condition anywhere above it would drop.

use flott_expr::Expr;

use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, predicate, rejects_nulls};
use crate::logical::{Op, Rel, Semi};

pub const RULE: Rewrite = Rewrite::Tree(|rel| visit(rel, Vec::new()));

/// Stands for a value that the input does not have.
const UNKNOWN: usize = usize::MAX;

/// The conditions that still say something once each column is replaced by what it is in an input.
fn translated<'a>(
    conditions: impl Iterator<Item = &'a Expr>,
    origin: impl Fn(usize) -> Option<Expr>,
) -> Vec<Expr> {
    let translate = |condition: &Expr| {
        condition.replace(&mut |part| {
            let at = part.as_column().filter(|at| *at != UNKNOWN)?;
            Some(origin(at).unwrap_or_else(|| Expr::column(UNKNOWN, part.ty.clone())))
        })
    };
    conditions.map(translate).filter(|condition| rejects_nulls(condition, &|at| at != UNKNOWN)).collect()
}

/// A column of the input whose NULL makes an expression NULL. Only that matters, so it stands for the expression.
fn through(exprs: &[Expr], at: usize) -> Option<Expr> {
    let expr = exprs.get(at)?;
    let has_value = predicate("IS NOT NULL", vec![expr.clone()]);
    let strict = columns([expr]).into_iter().find(|read| rejects_nulls(&has_value, &|at| at == *read))?;
    Some(Expr::column(strict, expr.ty.clone()))
}

/// Only rows that pass `holding` reach the result.
fn visit(rel: &mut Rel, holding: Vec<Expr>) {
    let is_regular = rel.is_regular_join();
    let (on, outer) = match &mut rel.op {
        Op::Calc { filter, project } => {
            let mut below = translated(holding.iter(), |at| through(project, at));
            below.extend(filter.iter().cloned());
            return visit(&mut rel.inputs[0], below);
        }
        Op::Group { keys, .. } => {
            return visit(&mut rel.inputs[0], translated(holding.iter(), |at| through(keys, at)));
        }
        Op::Union | Op::Sort(_) => {
            return rel.inputs.iter_mut().for_each(|input| visit(input, holding.clone()));
        }
        Op::Join { outer, on } => {
            let width = rel.inputs[0].width();
            for side in (0..2).filter(|_| is_regular) {
                let is_padding = |at: usize| at != UNKNOWN && usize::from(at >= width) != side;
                outer[side] = outer[side] && !holding.iter().any(|one| rejects_nulls(one, &is_padding));
            }
            (&*on, *outer)
        }
        Op::SemiJoin { kind: Semi::NotIn, on } => (&*on, [true, true]),
        Op::SemiJoin { kind, on } => (&*on, [*kind == Semi::Unmatched, false]),
        _ => return rel.inputs.iter_mut().for_each(|input| visit(input, Vec::new())),
    };
    let mut start = 0;
    for (side, input) in rel.inputs.iter_mut().enumerate() {
        // Dropping a row of a padded side would make a padded row, and a preserved side's rows pass without a partner.
        let above = holding.iter().filter(|_| !outer[1 - side]);
        let conditions = above.chain(on.iter().filter(|_| !outer[side]));
        let own =
            |at: usize| at.checked_sub(start).filter(|at| *at < input.width()).map(|at| input.column(at));
        let below = translated(conditions, own);
        start += input.width();
        visit(input, below);
    }
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check};

    #[test]
    fn conditions_that_no_null_passes_end_the_padding() {
        let cases = [
            (
                "SELECT 1 FROM a LEFT JOIN b ON a2 = b1 WHERE b2 IN (1, 2)",
                "(a join[a2 = b1] b)[b2 = 1 OR b2 = 2]",
            ),
            ("SELECT 1 FROM a FULL JOIN b ON a2 = b1 WHERE ABS(a3) > 1", "(a left[a2 = b1] b)[ABS(a3) > 1]"),
            (
                "SELECT 1 FROM a LEFT JOIN b ON a2 = b1 JOIN c ON b2 = c1",
                "((a join[a2 = b1] b) join[b2 = c1] c)",
            ),
            (
                "SELECT 1 FROM (SELECT b2 FROM a LEFT JOIN b ON a2 = b1 GROUP BY b2) JOIN c ON b2 = c1",
                "(group((a join[a2 = b1] b)) join[b2 = c1] c)",
            ),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 LEFT JOIN c ON b2 = c1", ""),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 WHERE b2 = 1 OR a3 = 1", ""),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 WHERE COALESCE(b2, 0) < 1", ""),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 WHERE NOT (b2 = 1 AND a3 = 1)", ""),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 WHERE b2 IS DISTINCT FROM 1", ""),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 GROUP BY a1 HAVING MAX(b2) > 1", ""),
        ];
        check(&[RULE], batch, &cases);
    }
}
