//! Aggregates of a value of both inputs, such as `SUM(a.quantity * b.price)` or `MIN(b.n - a.n)`, in two steps.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_types::Type;

use crate::exprs::{
    ExprExt, fixed_unit_ms, is_exact, only_overflows, predicate, scale_of, widens, without_casts,
};
use crate::logical::{Aggregate, as_parameter, of_one_side, parameter};

pub struct Factors {
    /// Reads one input. Its expressions are over the join.
    pub first: Aggregate,
    /// Reads the other input, and the result of `first` as a parameter.
    second: Aggregate,
}

impl Factors {
    /// `part` is a first step, as [`Aggregate::parts`] gives them.
    pub fn of(part: &Aggregate, side: usize, left_width: usize) -> Option<Self> {
        let argument = part.argument.as_ref().filter(|_| part.filter.is_none() && !part.is_distinct)?;
        let value = if part.function == Function::Sum { without_casts(argument, widens) } else { argument };
        let (name, all @ [.., one, other]) = value.as_call()? else { return None };
        let sides = [of_one_side(one, left_width)?.0, of_one_side(other, left_width)?.0];
        let is_last = sides[1] == side;
        let (own, partner) = if is_last { (other, one) } else { (one, other) };
        (sides[0] != sides[1] && [one, other].iter().all(|it| is_exact(&it.ty))).then_some(())?;
        let results = |first: &Aggregate| parameter(0, 0, first.ty.clone());
        match (part.function, name) {
            (Function::Min | Function::Max, _) => {
                let rises = match name {
                    "+" if value.ty.is_numeric() => true,
                    "-" if value.ty.is_numeric() => !is_last,
                    "TIMESTAMPDIFF" if counts_fixed_units(all) => is_last,
                    _ => return None,
                };
                let function =
                    if rises == (part.function == Function::Min) { Function::Min } else { Function::Max };
                let first = Aggregate::plain(function, Some(own.clone()));
                let argument = Some(value.replace(&mut |it| (it == own).then(|| results(&first))));
                Some(Factors { second: Aggregate { argument, ..part.clone() }, first })
            }
            (Function::Sum, "*") if scale_of(&value.ty) == scale_of(&one.ty) + scale_of(&other.ty) => {
                let sum = Aggregate { argument: Some(own.clone()), ..part.clone() };
                let first = sum.parts()?.remove(0);
                let product = Expr::call("*", vec![partner.clone(), results(&first)]).ok()?;
                // A wide decimal could lose digits.
                let is_whole = Function::Sum.result(&product.ty)? == part.ty;
                is_whole
                    .then(|| Factors { first, second: Aggregate { argument: Some(product), ..part.clone() } })
            }
            (Function::Count, "*") if only_overflows(value) => {
                let first = Aggregate::plain(Function::Count, Some(own.clone()));
                let filter = Some(predicate("IS NOT NULL", vec![partner.clone()]));
                Some(Factors { second: Aggregate { filter, ..part.merging(results(&first)) }, first })
            }
            _ => None,
        }
    }

    /// The second step over the column of the first. `moved` restates an expression of the other input.
    pub fn second(mut self, results: &Expr, moved: impl Fn(&Expr) -> Expr) -> Aggregate {
        for expr in self.second.exprs_mut() {
            *expr = moved(expr).replace(&mut |it| as_parameter(it).map(|_| results.clone()));
        }
        self.second
    }
}

/// A count of months, or of days in a time zone, can fall as a time rises.
fn counts_fixed_units(arguments: &[Expr]) -> bool {
    let [unit, times @ ..] = arguments else { return false };
    fixed_unit_ms(unit).is_some()
        && times.iter().all(|time| matches!(time.ty, Type::Date | Type::Timestamp(_)))
}
