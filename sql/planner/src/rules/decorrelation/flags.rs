//! Makes a parameter of each test of outer values within a condition, as in `b.k = a.k AND (a.n > 5 OR b.n > 3)`.
//!
//! The subquery then runs for each result of the test, and not for each value of `a.n`.

use flott_expr::Expr;
use flott_types::Type;

use super::outer::is_outer_only;
use crate::exprs::{ExprExt, intern, is_safe};
use crate::logical::{Op, Rel, as_parameter, has_parameter, parameter};

fn reads_only(expr: &Expr, scope: usize) -> bool {
    match as_parameter(expr) {
        Some((own, _)) => own == scope,
        None => expr.children().iter().all(|child| reads_only(child, scope)),
    }
}

/// `values` are those of the parameters of `scope`.
pub fn extract(subquery: &mut Rel, scope: usize, values: &mut Vec<Expr>) {
    subquery.inputs.iter_mut().for_each(|input| extract(input, scope, values));
    let (Op::Calc { filter: conditions, .. } | Op::Join { on: conditions, .. }) = &mut subquery.op else {
        return;
    };
    for condition in conditions.iter_mut().filter(|one| !is_outer_only(one)) {
        *condition = condition.replace(&mut |test| {
            let is_flag = test.ty == Type::Boolean && has_parameter(test) && is_outer_only(test);
            (is_flag && reads_only(test, scope)).then_some(())?;
            let value = test.replace(&mut |part| Some(values[as_parameter(part)?.1].clone()));
            is_safe(&value).then(|| parameter(scope, intern(values, value), Type::Boolean))
        });
    }
}
