//! Chooses among the overloads of a function, by Flink's implicit casts.

use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::{ast, parse_expr, to_type};
use flott_types::Type;

#[derive(Clone, Debug)]
pub struct Signature {
    /// `None` accepts any type.
    pub parameters: Vec<Option<Type>>,
    /// Whether the last parameter stands for any number of arguments.
    pub is_variadic: bool,
}

/// A type as SQL spells it.
pub fn parse_type(text: &str) -> Result<Type> {
    let bare = text.trim().trim_end_matches(" NOT NULL");
    let ty = match parse_expr(&format!("CAST(NULL AS {bare})")) {
        _ if bare == "NULL" => Ok(Type::Null),
        Ok(ast::Expr::Cast { data_type, .. }) => to_type(&data_type),
        Ok(_) => Err(Error::user("it is no type")),
        Err(error) => Err(error),
    };
    ty.map_err(|error| error.reworded(format!("cannot use the type '{text}': {}", error.message())))
}

/// How far `from` is from `to`: 0 if it needs no cast, 1 for an implicit one.
fn distance(from: &Type, to: &Type) -> Option<u8> {
    use Type::*;
    let rank = |ty: &Type| [TinyInt, SmallInt, Int, BigInt].iter().position(|one| one == ty);
    match (from, to) {
        _ if from == to => Some(0),
        (Null, _) => Some(0),
        (Time(_), Time(_)) => Some(1),
        (Timestamp(_) | TimestampLtz(_), Timestamp(_) | TimestampLtz(_)) | (Timestamp(_), Date | Time(_)) => {
            Some(1)
        }
        (_, Decimal(..) | Double) if from.is_numeric() => Some(1),
        (Decimal(..), Float) => Some(1),
        (_, Float) if from.is_integer() => Some(1),
        (Array(from), Array(to)) => distance(from, to),
        (Map(key, value), Map(to_key, to_value)) => {
            Some(distance(key, to_key)?.max(distance(value, to_value)?))
        }
        _ if [from, to].iter().any(|ty| ty.is_variant() || ty.is_bitmap()) => None,
        (Row(from), Row(to)) if from.len() == to.len() => {
            from.iter().zip(to).try_fold(0, |most, (from, to)| Some(distance(&from.ty, &to.ty)?.max(most)))
        }
        _ => (rank(from)? < rank(to)?).then_some(1),
    }
}

impl Signature {
    /// The distance of the arguments, and the types to cast them to.
    fn accept(&self, arguments: &[Type]) -> Option<(u8, Vec<Type>)> {
        let fixed = self.parameters.len().saturating_sub(self.is_variadic.into());
        if arguments.len() < fixed || arguments.len() > fixed && !self.is_variadic {
            return None;
        }
        let (mut most, mut types) = (0, Vec::new());
        for (at, argument) in arguments.iter().enumerate() {
            let parameter = self.parameters.get(at.min(fixed))?.as_ref().unwrap_or(argument);
            most = most.max(distance(argument, parameter)?);
            types.push(parameter.clone());
        }
        Some((most, types))
    }
}

/// The first overload that needs no cast, or else the first that accepts the arguments, with the types of its parameters.
pub fn choose<'a>(
    name: &str,
    overloads: impl Iterator<Item = &'a Signature> + Clone,
    arguments: &[Type],
) -> Result<(usize, Vec<Type>)> {
    let accepted = overloads.clone().enumerate().filter_map(|(at, one)| Some((at, one.accept(arguments)?)));
    accepted.min_by_key(|(_, (distance, _))| *distance).map(|(at, (_, types))| (at, types)).ok_or_else(|| {
        let shown = |one: &Signature| {
            let types = one.parameters.iter().map(|ty| ty.as_ref().map_or("ANY".into(), Type::to_string));
            Vec::from_iter(types).join(", ") + if one.is_variadic { "..." } else { "" }
        };
        ErrorCode::TypeMismatch
            .error(format!(
                "'{name}' cannot be applied to ({})",
                Vec::from_iter(arguments.iter().map(Type::to_string)).join(", ")
            ))
            .about(name)
            .with_remedy(format!("it accepts ({})", Vec::from_iter(overloads.map(shown)).join(") or (")))
    })
}
