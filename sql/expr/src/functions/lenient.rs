//! Arithmetic that gives NULL where it would fail, for conditions that the planner tests early.

use super::{Function, find, function};
use crate::kernel::{Call, Output};
use crate::{Expr, ExprKind};

pub(super) const FUNCTIONS: &[Function] = &[
    function("$TRY_ADD", "ANY, ANY -> SAME", |call| leniently("+", call)),
    function("$TRY_SUBTRACT", "ANY, ANY -> SAME", |call| leniently("-", call)),
    function("$TRY_MULTIPLY", "ANY, ANY -> SAME", |call| leniently("*", call)),
    function("$TRY_DIVIDE", "ANY, ANY -> SAME", |call| leniently("/", call)),
    function("$TRY_MOD", "ANY, ANY -> SAME", |call| leniently("MOD", call)),
    function("$TRY_FLOOR", "UNIT, DATETIME", |call| leniently("$FLOOR", call))
        .rule(|args| Some(args[1].ty.clone())),
];

fn leniently(name: &str, call: &Call) -> Output {
    match find(name).and_then(|strict| strict.kernel) {
        Some(kernel) => kernel(&Call { is_lenient: true, ..call.clone() }),
        None => call.booleans(|_| Err("the operator is unknown")),
    }
}

impl Expr {
    /// The operands whose NULL makes this NULL.
    pub fn strict_operands(&self) -> &[Expr] {
        let count = match self.function() {
            Some(function) if function.kernel.is_some() => function.strict_args,
            Some(_) => 0,
            None => 1,
        };
        &self.operands()[..count.min(self.operands().len())]
    }

    /// An expression that cannot fail, and equals this one wherever this one does not fail. Elsewhere it is NULL,
    /// unless another operand of an AND or OR decides.
    pub fn lenient(&self) -> Option<Expr> {
        if !self.can_fail() {
            return Some(self.clone());
        }
        let ExprKind::Call(name, args) = &self.kind else { return None };
        let passes_nulls = |at: usize| at < self.strict_operands().len() || matches!(*name, "AND" | "OR");
        let operand =
            |(at, arg): (usize, &Expr)| arg.lenient().filter(|_| passes_nulls(at) || !arg.can_fail());
        let args: Vec<Expr> = args.iter().enumerate().map(operand).collect::<Option<_>>()?;
        let name = match *name {
            "+" => "$TRY_ADD",
            "-" => "$TRY_SUBTRACT",
            "*" => "$TRY_MULTIPLY",
            "/" => "$TRY_DIVIDE",
            "MOD" => "$TRY_MOD",
            "CAST" if !self.ty.is_nested() => "TRY_CAST",
            other => other,
        };
        Some(Expr { kind: ExprKind::Call(name, args), ty: self.ty.clone() }).filter(|safe| !safe.can_fail())
    }
}
