//! Removes operators that only append columns which nobody reads: a left join that finds at most one partner, and
//! the sort behind a window function.

use flott_expr::Expr;

use super::properties::is_unique;
use super::reads;
use super::rewrite::Rewrite;
use crate::exprs::ExprExt;
use crate::logical::{Joining, Op, Rel};

pub const RULE: Rewrite = Rewrite::Tree(|rel| visit(rel, &vec![true; rel.width()]));

fn only_appends(rel: &Rel) -> bool {
    match &rel.op {
        Op::Rank { limit: None, .. } | Op::Over(_) => true,
        Op::Join { outer: [true, false], on } => {
            let keys = Joining::of(&rel.inputs, on).keys;
            is_unique(
                &rel.inputs[1],
                &keys.iter().filter_map(|key| key.sides[1].as_column()).collect::<Vec<_>>(),
            )
        }
        _ => false,
    }
}

fn visit(rel: &mut Rel, read: &[bool]) {
    if only_appends(rel) && !read[rel.inputs[0].width()..].contains(&true) {
        let input = rel.inputs[0].take();
        let nulls = rel.fields[input.width()..].iter().map(|field| Expr::null(field.ty.clone()));
        let project = input.columns().into_iter().chain(nulls).collect();
        rel.replace_by(input, project);
    }
    let reads = reads::of_inputs(rel, read);
    rel.inputs.iter_mut().zip(reads).for_each(|(input, read)| visit(input, &read));
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check};

    #[test]
    fn only_what_keeps_the_number_of_rows_is_removed() {
        let cases = [
            ("SELECT a1 FROM a LEFT JOIN (SELECT b2, COUNT(*) n FROM b GROUP BY b2) ON a2 = b2", "a"),
            ("SELECT n FROM a LEFT JOIN (SELECT b2, COUNT(*) n FROM b GROUP BY b2) ON a2 = b2", ""),
            ("SELECT a1 FROM a LEFT JOIN (SELECT DISTINCT b2, b3 FROM b) ON a2 = b2", ""),
            ("SELECT a1 FROM a JOIN (SELECT DISTINCT b2 FROM b) ON a2 = b2", ""),
            ("SELECT a1 FROM a LEFT JOIN b ON a2 = b1", ""),
            ("SELECT a1 FROM (SELECT a1, ROW_NUMBER() OVER (ORDER BY a2) n FROM a)", "a"),
            ("SELECT a1 FROM (SELECT a1, ROW_NUMBER() OVER (ORDER BY a2) n FROM a) WHERE n > 1", ""),
        ];
        check(&[RULE], batch, &cases);
    }
}
