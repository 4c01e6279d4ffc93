//! Checks arguments against a function's signatures, which are also the text of its errors.
//!
//! `STRING, INTEGER? -> INT | BYTES... -> SAME` has two alternatives. `?` marks an optional parameter and `...`
//! one that repeats. `SAME` is the type of the first argument. Without `->` the function's rule gives the type.

use flott_schema::{ErrorCode, Result};
use flott_types::Type;

use crate::Expr;
use crate::functions::Function;
use crate::typing::{coerce, is_interval, is_time_point, is_timestamp};

/// Coerces the arguments and returns the type of the result.
pub(crate) fn check(function: &Function, args: &mut [Expr]) -> Result<Type> {
    let given: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
    let alternatives = || function.signatures.split('|').map(|one| one.split_once("->").unwrap_or((one, "")));
    let found =
        alternatives().find_map(|(parameters, result)| Some((accept(parameters, &given)?, result.trim())));
    let ty = found.and_then(|(types, result)| {
        args.iter_mut().zip(&types).try_for_each(|(arg, ty)| coerce(arg, ty))?;
        match result {
            "" => (function.rule)(args),
            "SAME" => types.first().cloned(),
            name => named(name),
        }
    });
    ty.ok_or_else(|| {
        let given: Vec<String> = given.iter().map(Type::to_string).collect();
        let name = function.name.trim_start_matches('$');
        let accepted: Vec<&str> = alternatives().map(|(parameters, _)| parameters.trim()).collect();
        let has_arity =
            accepted.iter().any(|parameters| for_each_argument(parameters, given.len()).is_some());
        let code = if has_arity { ErrorCode::TypeMismatch } else { ErrorCode::InvalidArguments };
        code.error(format!("'{}' cannot be applied to ({})", name, given.join(", "))).about(name).with_remedy(
            format!(
                "it accepts ({}){}",
                accepted.join(") or ("),
                if function.signatures.split([' ', ',', '.']).any(|word| word == "T") {
                    ", where each T has a compatible type; add a CAST"
                } else {
                    ""
                }
            ),
        )
    })
}

/// The types that the arguments must be cast to.
fn accept(parameters: &str, given: &[Type]) -> Option<Vec<Type>> {
    for_each_argument(parameters, given.len())?
        .iter()
        .zip(given)
        .map(|(one, ty)| accept_one(one, ty))
        .collect()
}

/// The parameters of a call with `count` arguments, if that many are allowed.
fn for_each_argument(parameters: &str, count: usize) -> Option<Vec<&str>> {
    let parameters: Vec<&str> = parameters.split(',').map(str::trim).filter(|one| !one.is_empty()).collect();
    if count < parameters.iter().filter(|one| !one.contains('?')).count() {
        return None;
    }
    let repeated = parameters.last().filter(|last| last.ends_with("..."));
    (0..count).map(|at| Some(parameters.get(at).or(repeated)?.trim_end_matches(['?', '.']))).collect()
}

fn accept_one(parameter: &str, ty: &Type) -> Option<Type> {
    let fits = match parameter {
        "T" | "K" | "V" | "ANY" => true,
        _ if *ty == Type::Null => return named(parameter),
        "DOUBLE" => return ty.is_numeric().then_some(Type::Double),
        "PRINTABLE" => return (!ty.is_nested() && *ty != Type::Bytes).then_some(Type::String),
        "INTEGER" => ty.is_integer(),
        "NUMERIC" => ty.is_numeric(),
        "TIMESTAMP" => is_timestamp(ty),
        "DATETIME" => is_time_point(ty),
        "INTERVAL" => is_interval(ty),
        "ARRAY" => matches!(ty, Type::Array(_)),
        "MAP" => matches!(ty, Type::Map(..)),
        _ => named(parameter).as_ref() == Some(ty),
    };
    fits.then(|| ty.clone())
}

fn named(name: &str) -> Option<Type> {
    Some(match name {
        "BOOLEAN" => Type::Boolean,
        "INT" | "INTEGER" | "NUMERIC" => Type::Int,
        "BIGINT" => Type::BigInt,
        "DOUBLE" => Type::Double,
        "STRING" | "PRINTABLE" | "UNIT" => Type::String,
        "BYTES" => Type::Bytes,
        "DATE" => Type::Date,
        "TIME" => Type::Time(0),
        "TIMESTAMP" | "DATETIME" => Type::Timestamp(3),
        "TIMESTAMP_LTZ" => Type::TimestampLtz(3),
        "INTERVAL" => Type::IntervalDayTime,
        "VARIANT" => Type::variant(),
        "BITMAP" => Type::bitmap(),
        "ARRAY<INT>" => Type::Array(Type::Int.into()),
        "ARRAY<STRING>" => Type::Array(Type::String.into()),
        _ => return None,
    })
}
