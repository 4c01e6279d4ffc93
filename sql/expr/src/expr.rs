//! Typed expression trees.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::StringViewType;
use arrow_array::{Array, ArrayRef, BooleanArray, new_null_array};
use flott_schema::{Error, Result};
use flott_types::Type;

use crate::columns::{Number, single};

/// BETWEEN and the like copy an operand, so nesting them grows a tree exponentially.
pub(crate) const NODES_MAX: usize = 100_000;

#[derive(Clone, Debug, PartialEq)]
pub struct Expr {
    pub kind: ExprKind,
    pub ty: Type,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    Column(usize),
    Literal(Literal),
    /// A field of a row.
    Field(Box<Expr>, usize),
    /// An operator or a function. Names that start with `$` are not for users.
    Call(&'static str, Vec<Expr>),
}

/// A constant. One that spells the definition of a user's function carries that function.
#[derive(Clone, Debug)]
pub struct Literal(pub(crate) ArrayRef, pub(crate) Option<flott_udf::Function>);

impl Literal {
    /// The value as an array of one row.
    pub fn array(&self) -> &ArrayRef {
        &self.0
    }
}

impl PartialEq for Literal {
    fn eq(&self, other: &Self) -> bool {
        *self.0 == *other.0
    }
}

impl Expr {
    pub fn column(at: usize, ty: Type) -> Expr {
        Expr { kind: ExprKind::Column(at), ty }
    }

    pub fn null(ty: Type) -> Expr {
        Expr::literal(new_null_array(&ty.arrow(), 1), ty)
    }

    pub fn boolean(value: bool) -> Expr {
        Expr::literal(Arc::new(BooleanArray::from(vec![value])), Type::Boolean)
    }

    pub fn bigint(value: i64) -> Expr {
        Expr::number(value, Type::BigInt)
    }

    pub fn interval_ms(value: i64) -> Expr {
        Expr::number(value, Type::IntervalDayTime)
    }

    pub fn string(value: &str) -> Expr {
        Expr::literal(single::<StringViewType>(value), Type::String)
    }

    pub(crate) fn number<T: Number>(value: T, ty: Type) -> Expr {
        Expr::literal(T::build(&ty, vec![value], None), ty)
    }

    /// `value` has one row, and the layout of `ty`.
    pub fn literal(value: ArrayRef, ty: Type) -> Expr {
        Expr { kind: ExprKind::Literal(Literal(value, None)), ty }
    }

    /// The value of a literal that is not null.
    pub(crate) fn value(&self) -> Option<&ArrayRef> {
        match &self.kind {
            ExprKind::Literal(Literal(value, _)) if value.logical_null_count() == 0 => Some(value),
            _ => None,
        }
    }

    /// Whether this is a null literal.
    pub fn is_null(&self) -> bool {
        matches!(self.kind, ExprKind::Literal(_)) && self.value().is_none()
    }

    /// The value of an integer or day-time interval literal.
    pub fn as_i64(&self) -> Option<i64> {
        self.value()
            .filter(|_| self.ty.is_integer() || self.ty == Type::IntervalDayTime)
            .map(|value| i64::read(value)[0])
    }

    pub fn as_str(&self) -> Option<&str> {
        Some(self.value()?.as_string_view_opt()?.value(0))
    }

    pub fn as_bool(&self) -> Option<bool> {
        Some(self.value()?.as_boolean_opt()?.value(0))
    }

    pub(crate) fn operands(&self) -> &[Expr] {
        match &self.kind {
            ExprKind::Column(_) | ExprKind::Literal(_) => &[],
            ExprKind::Field(row, _) => std::slice::from_ref(row),
            ExprKind::Call(_, args) => args,
        }
    }

    pub(crate) fn size(&self) -> usize {
        1 + self.operands().iter().map(Expr::size).sum::<usize>()
    }
}

pub(crate) fn check_size(nodes: usize) -> Result<()> {
    match nodes <= NODES_MAX {
        true => Ok(()),
        false => Err(Error::user(format!(
            "the expression has more than {NODES_MAX} parts; simplify it, or join a table of its values"
        ))),
    }
}
