//! Makes a parameter of each test of outer values within a condition, as in `b.k = a.k AND (a.n > 5 OR b.n > 3)`.
//!
//! The subquery then runs for each result of the test, and not for each value of `a.n`. So it does for
//! `SUM(CASE WHEN a.n > 5 THEN b.x ELSE b.y END)`.

use flott_expr::Expr;
use flott_types::Type;

use super::outer::is_outer_only;
use crate::exprs::{ExprExt, intern, is_safe};
use crate::logical::{Aggregate, NULL_SAFE, Op, Rel, as_parameter, parameter};

fn reads_any(expr: &Expr, parameters: &[Expr]) -> bool {
    parameters.contains(expr) || expr.children().iter().any(|child| reads_any(child, parameters))
}

fn reads_only(expr: &Expr, scope: usize) -> bool {
    match as_parameter(expr) {
        Some((own, _)) => own == scope,
        None => expr.children().iter().all(|child| reads_only(child, scope)),
    }
}

/// Whether the subquery equates a parameter with a value of its own.
fn is_equated(subquery: &Rel, parameter: &Expr) -> bool {
    fn equates(expr: &Expr, parameter: &Expr) -> bool {
        matches!(expr.as_call(), Some(("=" | NULL_SAFE, both)) if both.contains(parameter) && !is_outer_only(expr))
            || expr.children().iter().any(|child| equates(child, parameter))
    }
    subquery.has_expr(&|expr| equates(expr, parameter))
}

/// `values` are those of the parameters of `scope`. Only `in_results` does it look beyond conditions.
pub fn extract(subquery: &mut Rel, scope: usize, values: &mut Vec<Expr>, in_results: bool) {
    // An equated parameter needs no table of its values, but a flag would.
    let parameters = values.iter().enumerate().map(|(at, value)| parameter(scope, at, value.ty.clone()));
    let compared = Vec::from_iter(parameters.filter(|one| !is_equated(subquery, one)));
    visit(subquery, in_results, &mut |test| {
        let is_flag = test.ty == Type::Boolean && is_outer_only(test) && reads_any(test, &compared);
        (is_flag && reads_only(test, scope)).then_some(())?;
        let value = test.replace(&mut |part| Some(values[as_parameter(part)?.1].clone()));
        is_safe(&value).then(|| parameter(scope, intern(values, value), Type::Boolean))
    });
}

fn visit(rel: &mut Rel, in_results: bool, flag: &mut dyn FnMut(&Expr) -> Option<Expr>) {
    rel.inputs.iter_mut().for_each(|input| visit(input, in_results, flag));
    let exprs = match &mut rel.op {
        Op::Calc { filter, project } => {
            Vec::from_iter(filter.iter_mut().chain(project.iter_mut().filter(|_| in_results)))
        }
        Op::Join { on, .. } => on.iter_mut().collect(),
        Op::Group { calls, .. } if in_results => calls.iter_mut().flat_map(Aggregate::exprs_mut).collect(),
        _ => return,
    };
    exprs.into_iter().filter(|one| !is_outer_only(one)).for_each(|one| *one = one.replace(flag));
}
