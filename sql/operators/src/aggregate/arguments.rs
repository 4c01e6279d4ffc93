//! How the arguments in SQL become the one argument that an aggregate has for the operators.

use flott_types::Type;

/// An argument as the query has it.
pub struct Written {
    pub ty: Type,
    pub is_string_literal: bool,
    /// Whether it is the literal `TRUE`.
    pub is_true: bool,
}

/// What the planner is to compute from the written arguments, which count from 0.
pub enum Packed {
    Argument(usize),
    Cast(usize, Type),
    Text(&'static str),
    BigInt(i64),
    /// A scalar function, such as `ROW`.
    Scalar(&'static str, Vec<Packed>),
    /// NULL where that argument is NULL, so that the row is skipped.
    UnlessNull(usize, Box<Packed>),
}

/// The type of a field of a packed ROW.
pub fn field(row: &Type, at: usize) -> Option<Type> {
    let Type::Row(fields) = row else { return None };
    fields.get(at).map(|field| field.ty.clone())
}
