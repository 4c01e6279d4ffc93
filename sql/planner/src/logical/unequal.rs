//! The condition that two values differ: `<>` or `IS DISTINCT FROM`.

use flott_expr::Expr;
use flott_types::Type;

use super::join::of_one_side;
use crate::exprs::{ExprExt, is_plain_key, predicate};

pub const NULL_SAFE: &str = "IS NOT DISTINCT FROM";

/// Rows may be grouped and sorted by its operands.
pub struct Unequal {
    pub sides: [Expr; 2],
    pub null_safe: bool,
}

impl Unequal {
    pub fn of(condition: &Expr) -> Option<Self> {
        let (null_safe, [one, other]) = (match condition.as_call()? {
            ("<>", both) => (false, both),
            ("NOT", [same]) => (true, same.as_call().filter(|(name, _)| *name == NULL_SAFE)?.1),
            _ => return None,
        }) else {
            return None;
        };
        let is_plain = is_plain_key(one) && is_plain_key(other) && one.ty == other.ty && one.ty != Type::Null;
        is_plain.then(|| Unequal { sides: [one.clone(), other.clone()], null_safe })
    }

    /// Of the two inputs of a join, each operand over its own.
    pub fn between(condition: &Expr, left_width: usize) -> Option<Self> {
        let Unequal { sides: [one, other], null_safe } = Unequal::of(condition)?;
        match (of_one_side(&one, left_width)?, of_one_side(&other, left_width)?) {
            ((0, left), (1, right)) | ((1, right), (0, left)) => {
                Some(Unequal { sides: [left, right], null_safe })
            }
            _ => None,
        }
    }

    /// The same test of other values.
    pub fn differs(&self, one: &Expr, other: &Expr) -> Expr {
        if self.null_safe {
            return predicate("NOT", vec![self.equals(one, other)]);
        }
        predicate("<>", vec![one.clone(), other.clone()])
    }

    pub fn equals(&self, one: &Expr, other: &Expr) -> Expr {
        predicate(if self.null_safe { NULL_SAFE } else { "=" }, vec![one.clone(), other.clone()])
    }

    /// The filter for the rows of one side that may pass.
    pub fn known(&self, side: usize) -> Vec<Expr> {
        Vec::from_iter((!self.null_safe).then(|| predicate("IS NOT NULL", vec![self.sides[side].clone()])))
    }
}
