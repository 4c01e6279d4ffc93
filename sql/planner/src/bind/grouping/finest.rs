//! Aggregates by all keys first, so that grouping sets copy groups instead of rows.

use flott_expr::Expr;
use flott_schema::Result;
use flott_syntax::Span;
use flott_table::aggregate::Function;
use flott_types::Type;

use crate::bind::binder::Binder;
use crate::bind::scope::{Grouping, set_number};
use crate::exprs::intern;
use crate::logical::{Aggregate, Rel};

/// The type in which an average sums up, if that cannot overflow sooner than the average.
fn summed_as(ty: &Type) -> Option<Type> {
    match ty {
        Type::TinyInt | Type::SmallInt | Type::Int => Some(Type::BigInt),
        Type::Float | Type::Double => Some(Type::Double),
        Type::Decimal(..28, _) => Some(ty.clone()),
        _ => None,
    }
}

/// The calls from whose results for finer groups a call can be computed.
fn parts(call: &Aggregate) -> Option<Vec<Aggregate>> {
    match call.function {
        _ if call.is_distinct => None,
        // The total of floats would be rounded twice.
        Function::Sum if call.ty == Type::Float => None,
        Function::Count | Function::Sum | Function::Min | Function::Max => Some(vec![call.clone()]),
        Function::Avg => {
            let argument = call.argument.clone()?;
            let ty = summed_as(&argument.ty)?;
            let (argument, ty) = (Some(argument.cast(&ty).ok()?), Function::Sum.result(&ty)?);
            let sum = Aggregate { function: Function::Sum, argument, ty, ..call.clone() };
            Some(vec![sum.clone(), Aggregate { function: Function::Count, ty: Type::BigInt, ..sum }])
        }
        _ => None,
    }
}

impl Grouping {
    /// Applies if one set has all keys, as in `ROLLUP` and `CUBE`. Other sets could have far fewer groups than that.
    pub(super) fn over_finest(
        &mut self,
        rel: &Rel,
        calls: &[Aggregate],
        binder: &mut Binder,
        span: Span,
    ) -> Result<Option<Rel>> {
        let keys = self.keys.len();
        let has_finest = keys > 0 && self.sets.iter().any(|set| (0..keys).all(|key| set.contains(&key)));
        let applies = has_finest && binder.planner.settings.uses_batch_operators();
        let Some(parts) = calls.iter().map(parts).collect::<Option<Vec<_>>>().filter(|_| applies) else {
            return Ok(None);
        };
        let mut first = Vec::new();
        let places: Vec<Vec<usize>> = parts
            .into_iter()
            .map(|parts| parts.into_iter().map(|part| intern(&mut first, part)).collect())
            .collect();
        let finest = rel.clone().group(self.keys.clone(), first.clone()).at(span);
        let merging = first.into_iter().enumerate().map(|(at, call)| Aggregate {
            function: if call.function == Function::Count { Function::Sum } else { call.function },
            argument: Some(finest.column(keys + at)),
            filter: None,
            ..call
        });
        let (merging, own) = (merging.collect(), finest.columns()[..keys].to_vec());
        let merged = Grouping { keys: own, sets: self.sets.clone() }
            .over_copies(finest, merging, binder, span)?
            .at(span);
        let mut project = merged.columns()[..=keys].to_vec();
        for (call, places) in calls.iter().zip(places) {
            let part = |at: usize| merged.column(keys + 1 + places[at]);
            project.push(match call.function {
                Function::Count => Expr::call("COALESCE", vec![part(0), Expr::bigint(0)])?,
                Function::Avg => {
                    let count = Expr::call("NULLIF", vec![part(1), Expr::bigint(0)])?;
                    Expr::call("/", vec![part(0), count])?.cast(&call.ty)?
                }
                _ => part(0),
            });
        }
        self.keys.push(set_number());
        Ok(Some(merged.project(project)))
    }
}
