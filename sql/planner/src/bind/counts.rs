//! Reads `WHERE (SELECT COUNT(*) ..) > 0` as `EXISTS`, and `= 0` as `NOT EXISTS`. Those need one partner, not all.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_types::Type;

use crate::exprs::{ExprExt, inequalities, is_safe};
use crate::logical::{Aggregate, Op, Rel, has_parameter};

/// The subquery of that `EXISTS`, and whether it must have a row. `column` stands for the count in the `test`.
pub fn as_existence(subquery: &Rel, test: &Expr, column: usize) -> Option<(Rel, bool)> {
    let wanted = asks_for_any(test, &Expr::column(column, Type::BigInt))?;
    Some((counted_rows(subquery)?.clone(), wanted))
}

/// The input of a correlated `COUNT(*)`.
fn counted_rows(subquery: &Rel) -> Option<&Rel> {
    let [input] = &subquery.inputs[..] else { return None };
    match &subquery.op {
        _ if subquery.ttl_ms != [None; 2] => None,
        Op::Calc { filter, project } if filter.is_empty() && *project == input.columns() => {
            counted_rows(input)
        }
        Op::Group { keys, calls }
            if keys.is_empty() && *calls == [Aggregate::plain(Function::Count, None)] =>
        {
            let is_plain =
                !input.has_subquery() && !input.has_expr(&|expr| has_parameter(expr) && !is_safe(expr));
            (is_plain && input.has_expr(&has_parameter)).then_some(input)
        }
        _ => None,
    }
}

/// Whether a test passes all counts but zero, or else only zero.
fn asks_for_any(test: &Expr, count: &Expr) -> Option<bool> {
    let constant = |value: &Expr| value.as_i64().filter(|_| value.ty == Type::BigInt);
    if let Some((name @ ("=" | "<>"), [one, other])) = test.as_call() {
        let is_zero =
            one == count && constant(other) == Some(0) || other == count && constant(one) == Some(0);
        return is_zero.then_some(name == "<>");
    }
    let [(small, large, is_strict)] = inequalities(test)[..] else { return None };
    if large == count {
        (constant(small)? == i64::from(!is_strict)).then_some(true)
    } else {
        (small == count && constant(large)? == i64::from(is_strict)).then_some(false)
    }
}
