//! Sorts the entries of maps in changes that are found by all their values. A delete may list them in another order.

use flott_expr::{Expr, ExprKind, has_map};

use crate::exprs::ExprExt;

const SORT: &str = "$SORT_MAPS";

pub fn sorted(value: Expr) -> Expr {
    if has_map(&value.ty) {
        Expr { ty: value.ty.clone(), kind: ExprKind::Call(SORT, vec![value]) }
    } else {
        value
    }
}

/// Sorts a field or an item in place of its whole value. So a source need not decode the other fields.
pub fn narrowed(expr: Expr) -> Expr {
    fn has_sort(expr: &Expr) -> bool {
        matches!(expr.kind, ExprKind::Call(SORT, _)) || expr.children().iter().any(has_sort)
    }
    if has_sort(&expr) { expr.replace(&mut narrowed_part) } else { expr }
}

fn narrowed_part(part: &Expr) -> Option<Expr> {
    let (ExprKind::Field(..) | ExprKind::Call("$ITEM" | "CARDINALITY", _)) = part.kind else { return None };
    let mut operands = Vec::from_iter(part.children().iter().map(|one| one.replace(&mut narrowed_part)));
    let whole = match operands[0].as_call() {
        Some((SORT, [whole])) => Some(whole.clone()),
        _ => None,
    };
    let is_sorted = whole.map(|whole| operands[0] = whole).is_some();
    let kind = match part.kind {
        ExprKind::Field(_, at) => ExprKind::Field(Box::new(operands.remove(0)), at),
        ExprKind::Call(name, _) => ExprKind::Call(name, operands),
        _ => return None,
    };
    let part = Expr { kind, ty: part.ty.clone() };
    Some(if is_sorted { sorted(part) } else { part })
}
