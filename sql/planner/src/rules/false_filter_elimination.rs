//! Reads nothing below a filter that no row can pass, such as `1 = 0` or `a = NULL`.

use flott_expr::{Expr, ExprKind};

use super::rewrite::Rewrite;
use crate::exprs::rejects_nulls;
use crate::logical::{Op, Rel};

pub const RULE: Rewrite = Rewrite::Nodes(rewrite);

/// A comparison of two literals is left where a filter has passed a projection of constants, as in a branch of a union.
fn folded(condition: &Expr) -> Expr {
    let ExprKind::Call(name @ ("AND" | "OR" | "NOT" | "IN" | "=" | "<>" | "<" | "<=" | ">" | ">="), operands) =
        &condition.kind
    else {
        return condition.clone();
    };
    Expr::call(name, operands.iter().map(folded).collect()).unwrap_or_else(|_| condition.clone())
}

fn rewrite(rel: &mut Rel) {
    let is_lookup = rel.is_lookup();
    if let Op::Calc { filter, .. } = &mut rel.op
        && !is_lookup
        && filter.iter().any(|condition| rejects_nulls(&folded(condition), &|_| false))
    {
        *filter = vec![Expr::boolean(false)];
        let fields = rel.inputs[0].take().fields;
        let nulls = fields.iter().map(|field| Expr::null(field.ty.clone())).collect();
        rel.inputs[0] = Rel::leaf(Op::Values(vec![nulls]), fields, rel.is_batch);
    }
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check};

    #[test]
    fn a_filter_that_nothing_passes_reads_nothing() {
        let cases = [
            ("SELECT a1 FROM a WHERE 1 = 0", "values[FALSE]"),
            ("SELECT a1 FROM a WHERE a2 = 1 AND a1 = CAST(NULL AS INT)", "values[FALSE]"),
            ("SELECT a1 FROM a WHERE a2 = 1 OR a1 = CAST(NULL AS INT)", ""),
        ];
        check(&[RULE], batch, &cases);
    }
}
