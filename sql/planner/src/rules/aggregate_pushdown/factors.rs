//! Aggregates of a value of both inputs, such as `SUM(a.quantity * b.price)` or `AVG(b.n - a.n)`, in two steps.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_types::Type;

use crate::exprs::{
    ExprExt, is_exact, only_overflows, predicate, rises_with, scale_of, widens, without_casts,
};
use crate::logical::{Aggregate, as_parameter, of_one_side, parameter};

pub struct Factors {
    /// These read one input. Their expressions are over the join.
    pub first: Vec<Aggregate>,
    /// Reads the other input, and the results of `first` as parameters.
    second: Aggregate,
}

impl Factors {
    /// `part` is a first step, as [`Aggregate::parts`] gives them.
    pub fn of(part: &Aggregate, side: usize, left_width: usize) -> Option<Self> {
        let argument = part.argument.as_ref().filter(|_| part.filter.is_none() && !part.is_distinct)?;
        let value = if part.function == Function::Sum { without_casts(argument, widens) } else { argument };
        let (name, [.., one, other]) = value.as_call()? else { return None };
        let sides = [of_one_side(one, left_width)?.0, of_one_side(other, left_width)?.0];
        let is_last = sides[1] == side;
        let (own, partner) = if is_last { (other, one) } else { (one, other) };
        (sides[0] != sides[1] && [one, other].iter().all(|it| is_exact(&it.ty))).then_some(())?;
        let results = |first: &Aggregate| parameter(0, 0, first.ty.clone());
        let sum = || Some(Aggregate { argument: Some(own.clone()), ..part.clone() }.parts()?.remove(0));
        let count = Aggregate::plain(Function::Count, Some(own.clone()));
        let summing = |first, term: Expr| {
            // A wide decimal could lose digits.
            let is_whole = Function::Sum.result(&term.ty)? == part.ty;
            is_whole.then(|| Factors { first, second: Aggregate { argument: Some(term), ..part.clone() } })
        };
        match (part.function, name) {
            (Function::Min | Function::Max, _) => {
                let rises = rises_with(value, is_last)?;
                let function =
                    if rises == (part.function == Function::Min) { Function::Min } else { Function::Max };
                let first = Aggregate::plain(function, Some(own.clone()));
                let argument = Some(value.replace(&mut |it| (it == own).then(|| results(&first))));
                Some(Factors { second: Aggregate { argument, ..part.clone() }, first: vec![first] })
            }
            (Function::Sum, "*") if scale_of(&value.ty) == scale_of(&one.ty) + scale_of(&other.ty) => {
                let sum = sum()?;
                let product = Expr::call("*", vec![partner.clone(), results(&sum)]).ok()?;
                summing(vec![sum], product)
            }
            (Function::Sum, "+" | "-")
                if scale_of(&value.ty) == scale_of(&one.ty).max(scale_of(&other.ty)) =>
            {
                // The partner counts once for each value of this input.
                let (sum, times) = (sum()?, parameter(0, 1, Type::BigInt).cast(&Type::Decimal(19, 0)).ok()?);
                let repeated = Expr::call("*", vec![partner.clone(), times]).ok()?;
                (scale_of(&repeated.ty) == scale_of(&partner.ty)).then_some(())?;
                let mut terms = vec![results(&sum), repeated];
                terms.rotate_left(is_last.into());
                summing(vec![sum, count], Expr::call(name, terms).ok()?)
            }
            (Function::Count, "*" | "+" | "-") if value.ty.is_numeric() && only_overflows(value) => {
                let filter = Some(predicate("IS NOT NULL", vec![partner.clone()]));
                Some(Factors {
                    second: Aggregate { filter, ..part.merging(results(&count)) },
                    first: vec![count],
                })
            }
            _ => None,
        }
    }

    /// The second step over the columns of the first. `moved` restates an expression of the other input.
    pub fn second(mut self, results: &[Expr], moved: impl Fn(&Expr) -> Expr) -> Aggregate {
        for expr in self.second.exprs_mut() {
            *expr = moved(expr).replace(&mut |it| as_parameter(it).map(|(_, at)| results[at].clone()));
        }
        self.second
    }
}
