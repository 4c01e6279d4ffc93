//! Makes a key of a join's equality of days or hours, as in a query of retention. Its inputs can then be grouped by that.
//!
//! Beside another key, an equality that can fail is only tested for pairs. These fail only beyond the range of their type,
//! and such a value then finds no partner.

use flott_expr::{Expr, ExprKind};
use flott_types::Type;

use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, is_time, predicate, widens, without_casts};
use crate::logical::{Op, Rel, of_one_side};

pub const RULE: Rewrite = Rewrite::Nodes(rewrite);

const DAY_MS: i64 = 86_400_000;

fn rewrite(rel: &mut Rel) {
    let (true, Op::Join { on, .. }) = (rel.is_regular_join(), &mut rel.op) else { return };
    let side = |value: &Expr| Some(of_one_side(value, rel.inputs[0].width())?.0);
    for condition in on.iter_mut().filter(|one| one.can_fail()) {
        if let Some([one, other]) = equated(condition)
            && side(&one).zip(side(&other)).is_some_and(|(one, other)| one != other)
            && let (Some(one), Some(other)) = (lenient(&one), lenient(&other))
        {
            *condition = predicate("=", vec![one, other]);
        }
    }
}

/// The two times that a condition equates, also by a constant number of days between two dates.
fn equated(condition: &Expr) -> Option<[Expr; 2]> {
    let ("=", [one, other]) = condition.as_call()? else { return None };
    if is_time(&one.ty) && one.ty == other.ty {
        return Some([one.clone(), other.clone()]);
    }
    let (difference, days) =
        [(one, other), (other, one)].into_iter().find_map(|(one, other)| Some((one, other.as_i64()?)))?;
    let ("TIMESTAMPDIFF", [unit, from, to]) = without_casts(difference, widens).as_call()? else {
        return None;
    };
    (unit.as_str() == Some("DAY") && from.ty == Type::Date && to.ty == Type::Date).then_some(())?;
    Some([
        Expr::call("+", vec![from.clone(), Expr::interval_ms(days.checked_mul(DAY_MS)?)]).ok()?,
        to.clone(),
    ])
}

/// The same value, which is NULL where it would leave its range.
fn lenient(value: &Expr) -> Option<Expr> {
    if !value.can_fail() {
        return Some(value.clone());
    }
    let (name, operands) = value.as_call().filter(|_| is_time(&value.ty))?;
    let name = match (name, operands) {
        ("CAST", [time]) if is_time(&time.ty) => "TRY_CAST",
        ("$FLOOR", _) => "$TRY_FLOOR",
        ("+", _) => "$TRY_ADD",
        ("-", _) => "$TRY_SUBTRACT",
        _ => return None,
    };
    let kind = ExprKind::Call(name, operands.iter().map(lenient).collect::<Option<_>>()?);
    Some(Expr { kind, ty: value.ty.clone() })
}
