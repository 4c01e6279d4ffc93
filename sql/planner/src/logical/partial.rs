//! Aggregates in two steps: first of parts of a group, then of those results.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::aggregate::Function;
use flott_types::Type;

use super::op::{Aggregate, Order};
use crate::exprs::{cast_back, predicate};

/// The type in which values sum up without an overflow.
fn summed_as(ty: &Type) -> Option<Type> {
    match ty {
        _ if ty.is_integer() => Some(Type::Decimal(19, 0)),
        Type::Float | Type::Double => Some(Type::Double),
        Type::Decimal(..28, _) => Some(ty.clone()),
        _ => None,
    }
}

/// A result that was computed in a wider type, in its own. It fails if it does not fit.
pub fn narrowed(function: Function, result: Expr, ty: &Type) -> Result<Expr> {
    if result.ty == *ty {
        return Ok(result);
    }
    let narrow = cast_back(&result, ty);
    let fits = vec![predicate("IS NULL", vec![result]), predicate("IS NOT NULL", vec![narrow.clone()])];
    let message = format!("a {} overflows {ty}; cast its argument to a wider type", function.name());
    let checked = Expr::call("$REQUIRE", vec![predicate("OR", fits), Expr::string(&message)])?;
    Expr::call("CASE", vec![checked, narrow, Expr::null(ty.clone())])
}

impl Aggregate {
    /// `COUNT`, `MIN` or `MAX`.
    pub fn plain(function: Function, argument: Option<Expr>) -> Self {
        let of_argument = argument.as_ref().filter(|_| function != Function::Count);
        let ty = of_argument.map_or(Type::BigInt, |argument| argument.ty.clone());
        Aggregate { function, argument, is_distinct: false, filter: None, ty }
    }

    /// Whether a repeated row leaves its result as it is.
    pub fn ignores_copies(&self) -> bool {
        self.is_distinct || matches!(self.function, Function::Min | Function::Max)
    }

    /// If the only call is a `MIN` or `MAX` without a filter, the order whose first value it is.
    pub fn only_extreme(calls: &[Aggregate]) -> Option<Order> {
        let [
            Aggregate {
                function: function @ (Function::Min | Function::Max), argument, filter: None, ..
            },
        ] = calls
        else {
            return None;
        };
        Some(Order { expr: argument.clone()?, descending: *function == Function::Max, nulls_first: false })
    }

    /// The calls for the first step. None of them overflows.
    pub fn parts(&self) -> Option<Vec<Aggregate>> {
        let sum = || {
            let argument = self.argument.clone()?;
            let ty = summed_as(&argument.ty)?;
            let (argument, ty) = (Some(argument.cast(&ty).ok()?), Function::Sum.result(&ty)?);
            Some(Aggregate { function: Function::Sum, argument, ty, ..self.clone() })
        };
        match self.function {
            _ if self.is_distinct => None,
            Function::Count | Function::Min | Function::Max => Some(vec![self.clone()]),
            // The total of floats would be rounded twice.
            Function::Sum if self.ty != Type::Float => Some(vec![sum()?]),
            Function::Avg => {
                Some(vec![sum()?, Aggregate { function: Function::Count, ty: Type::BigInt, ..self.clone() }])
            }
            _ => None,
        }
    }

    /// The second step of one of the [parts](Self::parts), over the results of the first.
    pub fn merging(&self, results: Expr) -> Aggregate {
        let function = if self.function == Function::Count { Function::Sum } else { self.function };
        Aggregate { function, argument: Some(results), filter: None, ..self.clone() }
    }

    /// The same step over two results in one row. `None` if a sum of wide decimals would lose digits.
    pub fn of_both(&self, one: Expr, other: Expr) -> Option<Expr> {
        let name = match self.function {
            Function::Min => "LEAST",
            Function::Max => "GREATEST",
            _ => "+",
        };
        let both =
            Expr::call(name, vec![one.clone(), other.clone()]).ok().filter(|both| both.ty == self.ty)?;
        Expr::call("COALESCE", vec![both, one, other]).ok()
    }

    /// The result, from those of the second steps.
    pub fn combined(&self, parts: &[Expr]) -> Result<Expr> {
        let first = parts[0].clone();
        match self.function {
            Function::Count => Expr::call("COALESCE", vec![first, Expr::bigint(0)]),
            _ if self.is_distinct => Ok(first),
            Function::Sum => narrowed(Function::Sum, first, &self.ty),
            Function::Avg => {
                let count = Expr::call("NULLIF", vec![parts[1].clone(), Expr::bigint(0)])?;
                // A quotient of decimals is rounded, and an average of integers truncated.
                let rest =
                    self.ty.is_integer().then(|| Expr::call("MOD", vec![first.clone(), count.clone()]));
                let sum = rest.map_or(Ok(first.clone()), |rest| Expr::call("-", vec![first, rest?]))?;
                Expr::call("/", vec![sum, count])?.cast(&self.ty)
            }
            _ => Ok(first),
        }
    }
}
