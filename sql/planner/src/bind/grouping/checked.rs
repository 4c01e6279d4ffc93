//! Moves the errors of aggregates over updates into a calc, which can wait to see whether they pass.
//!
//! A group may have a key twice, or a padded row, for a moment.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::aggregate::Function;
use flott_types::Type;

use crate::logical::{Aggregate, Rel};

const NOT_SINGLE: &str = "SINGLE_VALUE has more than one row; filter or aggregate its rows";

/// How the result of a call is tested.
#[derive(Clone, Copy)]
enum Check {
    /// By the count at this position among the calls.
    Single(usize),
    /// It is an object, or else the message of its error.
    Object,
}

/// One for each of the written calls.
#[derive(Default)]
pub struct Checks(Vec<Option<Check>>);

impl Checks {
    /// Replaces the calls that may fail, and appends those that their checks need.
    pub fn of(calls: &mut Vec<Aggregate>) -> Self {
        let mut checks = Vec::new();
        for at in 0..calls.len() {
            let call = calls[at].clone();
            checks.push(if call.function.definition().takes_one_row {
                let first = Function::named("FIRST_VALUE").filter(|_| call.ty.is_nested());
                (calls[at].function, calls[at].is_distinct) = (first.unwrap_or(Function::Min), false);
                calls.push(Aggregate { function: Function::Count, ty: Type::BigInt, ..call });
                Some(Check::Single(calls.len() - 1))
            } else if let Some(unchecked) = call.function.unchecked() {
                calls[at].function = unchecked;
                Some(Check::Object)
            } else {
                None
            });
        }
        Checks(checks)
    }

    /// A grouping with so many keys, with only the written calls.
    pub fn apply(self, grouped: Rel, keys: usize) -> Result<Rel> {
        if self.0.iter().all(Option::is_none) {
            return Ok(grouped);
        }
        let mut columns = grouped.columns();
        for (at, check) in self.0.iter().enumerate() {
            let value = columns[keys + at].clone();
            let (holds, message) = match check {
                None => continue,
                Some(Check::Single(count)) => (
                    Expr::call("<=", vec![columns[keys + count].clone(), Expr::bigint(1)])?,
                    Expr::string(NOT_SINGLE),
                ),
                Some(Check::Object) => {
                    (Expr::call("STARTSWITH", vec![value.clone(), Expr::string("{")])?, value.clone())
                }
            };
            let (passes, null) =
                (Expr::call("$REQUIRE", vec![holds, message])?, Expr::null(value.ty.clone()));
            columns[keys + at] = Expr::call("CASE", vec![passes, value, null])?;
        }
        columns.truncate(keys + self.0.len());
        Ok(grouped.project(columns))
    }
}
