//! Comparisons and arithmetic on the values of one partial match.
//!
//! It gives what the column kernels give, or nothing: errors and rare cases are left to those.

use std::cmp::Ordering;

use arrow_array::ArrayRef;
use flott_types::Type;

use super::log::View;
use super::spec::Row;
use crate::row::token::{NULL, take_bytes, take_int, take_wide};
use crate::row::{Encoder, float_of};

/// From here on the kernel of a decimal division rounds twice.
const DIVIDEND_MAX: u128 = 10u128.pow(36);

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(super) enum Value<'a> {
    Null,
    /// Also a boolean, a time, or the digits of a decimal.
    Exact(i128),
    Float(f64),
    Bytes(&'a [u8]),
}

impl From<bool> for Value<'_> {
    fn from(truth: bool) -> Self {
        Value::Exact(truth.into())
    }
}

pub(super) const TRUE: Value = Value::Exact(1);

/// How a type is encoded.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Layout {
    Integer,
    Decimal,
    Float,
    Bytes,
    /// Only tells whether it is NULL.
    Nested,
}

impl Layout {
    pub fn of(ty: &Type) -> Self {
        match ty {
            Type::Decimal(..) => Layout::Decimal,
            Type::Float | Type::Double => Layout::Float,
            Type::String | Type::Bytes => Layout::Bytes,
            _ if ty.is_nested() => Layout::Nested,
            _ => Layout::Integer,
        }
    }

    #[inline]
    pub(super) fn read(self, mut from: &[u8]) -> Value<'_> {
        match self {
            _ if from[0] == NULL => Value::Null,
            Layout::Integer | Layout::Nested => Value::Exact(take_int(&mut from).into()),
            Layout::Decimal => Value::Exact(take_wide(&mut from)),
            Layout::Float => Value::Float(float_of(take_int(&mut from))),
            Layout::Bytes => Value::Bytes(take_bytes(&mut from)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Arithmetic {
    Sum,
    Product,
    /// Towards zero, if it is exact.
    Quotient,
    /// Of decimals: half away from zero.
    RoundedQuotient,
    Remainder,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Typed {
    /// An encoded value.
    Constant(Layout, Vec<u8>),
    /// A stored column.
    Column(Layout, Row, usize),
    /// One of the tried values.
    Tried(Layout, Row, usize),
    Aggregate(Layout, usize),
    /// Whether the operands have this order, or else do not.
    Compare(Box<[Typed; 2]>, Ordering, bool),
    /// `OR` if the decisive value is true, and otherwise `AND`.
    Connect(Vec<Typed>, bool),
    Not(Box<Typed>),
    /// Whether it has this truth value, or is NULL.
    Is(Box<Typed>, Option<bool>),
    /// Pairs of a condition and a result, and then the last result.
    Case(Vec<Typed>),
    Coalesce(Vec<Typed>),
    /// Each operand is multiplied by its factor. An exact result is then divided, rounded, and must be in the range.
    Compute {
        operation: Arithmetic,
        operands: Box<[(Typed, i128); 2]>,
        divisor: i128,
        range: (i128, i128),
    },
    /// Of a float, or of an exact number that stays below this limit.
    Absolute(Box<Typed>, i128),
    /// A number as a `DOUBLE`, divided by this power of ten.
    Double(Box<Typed>, f64),
    /// Stands for a part that is one of the terms of parked partial matches.
    Term(usize),
}

/// Rounds half away from zero.
fn rounded(value: i128, divisor: i128) -> Option<i128> {
    let size =
        value.unsigned_abs().checked_add(divisor.unsigned_abs() / 2)?.checked_div(divisor.unsigned_abs())?;
    i128::try_from(size).ok().map(|size| if (value < 0) == (divisor < 0) { size } else { -size })
}

#[inline]
fn times(value: i128, factor: i128) -> Option<i128> {
    match (i64::try_from(value), i64::try_from(factor)) {
        (Ok(value), Ok(factor)) => Some(i128::from(value) * i128::from(factor)),
        _ => value.checked_mul(factor),
    }
}

impl Arithmetic {
    #[inline]
    fn exact(self, left: i128, right: i128) -> Option<i128> {
        let narrow = || i64::try_from(left).ok().zip(i64::try_from(right).ok());
        match self {
            Arithmetic::Sum => left.checked_add(right),
            Arithmetic::Product => times(left, right),
            Arithmetic::Quotient => {
                narrow().and_then(|(left, right)| left.checked_div(right)).map(i128::from)
            }
            Arithmetic::Remainder => {
                narrow().and_then(|(left, right)| left.checked_rem(right)).map(i128::from)
            }
            Arithmetic::RoundedQuotient => {
                rounded(left, right).filter(|_| left.unsigned_abs() < DIVIDEND_MAX)
            }
        }
    }

    fn float(self, left: f64, right: f64) -> f64 {
        match self {
            Arithmetic::Sum => left + right,
            Arithmetic::Product => left * right,
            Arithmetic::Quotient | Arithmetic::RoundedQuotient => left / right,
            Arithmetic::Remainder => left % right,
        }
    }
}

impl Typed {
    /// The one value of a column.
    pub fn constant(value: &ArrayRef, ty: &Type) -> Self {
        let mut bytes = Vec::new();
        Encoder::of_values(std::slice::from_ref(value)).put(0, &mut bytes);
        Typed::Constant(Layout::of(ty), bytes)
    }

    /// `None` if the kernels must decide.
    #[inline]
    pub(super) fn value<'a>(&'a self, view: &View<'a>) -> Option<Value<'a>> {
        match self {
            Typed::Constant(layout, bytes) => Some(layout.read(bytes)),
            Typed::Column(layout, row, column) => Some(layout.read(view.columns_from(*row, *column))),
            _ => self.computed(view),
        }
    }

    fn computed<'a>(&'a self, view: &View<'a>) -> Option<Value<'a>> {
        Some(match self {
            Typed::Constant(..) | Typed::Column(..) => self.value(view)?,
            Typed::Tried(layout, row, at) => layout.read(view.tried(*row, *at)?),
            Typed::Aggregate(layout, at) => view.running(*at, *layout)?,
            Typed::Compare(both, wanted, is_negated) => match (both[0].value(view)?, both[1].value(view)?) {
                (Value::Null, _) | (_, Value::Null) => Value::Null,
                // NaN passes only `<>`.
                (left, right) => left
                    .partial_cmp(&right)
                    .map_or(*is_negated && *wanted == Ordering::Equal, |order| {
                        (order == *wanted) != *is_negated
                    })
                    .into(),
            },
            Typed::Connect(operands, decisive) => {
                let mut result = Value::from(!decisive);
                for operand in operands {
                    match operand.value(view)? {
                        Value::Null => result = Value::Null,
                        value if value == Value::from(*decisive) => return Some(value),
                        _ => {}
                    }
                }
                result
            }
            Typed::Not(operand) => match operand.value(view)? {
                Value::Null => Value::Null,
                value => (value != TRUE).into(),
            },
            Typed::Is(operand, truth) => {
                (operand.value(view)? == truth.map_or(Value::Null, Value::from)).into()
            }
            Typed::Case(operands) => {
                for [condition, result] in operands.as_chunks().0 {
                    if condition.value(view)? == TRUE {
                        return result.value(view);
                    }
                }
                operands.last()?.value(view)?
            }
            Typed::Coalesce(operands) => {
                let mut values = operands.iter().map(|operand| operand.value(view));
                values.find(|value| *value != Some(Value::Null)).unwrap_or(Some(Value::Null))?
            }
            Typed::Compute { operands, .. } => {
                self.of_two(operands[0].0.value(view)?, operands[1].0.value(view)?)?
            }
            Typed::Absolute(operand, _) | Typed::Double(operand, _) => self.of_one(operand.value(view)?)?,
            Typed::Term(_) => return None,
        })
    }

    /// The result of arithmetic, for these values of its operands.
    #[inline]
    pub(super) fn of_two<'a>(&self, left: Value, right: Value) -> Option<Value<'a>> {
        let Typed::Compute { operation, operands, divisor, range } = self else { return None };
        let [(_, left_factor), (_, right_factor)] = **operands;
        match (left, right) {
            (Value::Null, _) | (_, Value::Null) => Some(Value::Null),
            (Value::Exact(left), Value::Exact(right)) => {
                let result = operation.exact(times(left, left_factor)?, times(right, right_factor)?)?;
                let result = if *divisor == 1 { result } else { rounded(result, *divisor)? };
                (range.0..=range.1).contains(&result).then_some(Value::Exact(result))
            }
            (Value::Float(left), Value::Float(right)) => {
                Some(Value::Float(operation.float(left, if right_factor < 0 { -right } else { right })))
            }
            _ => None,
        }
    }

    /// The same for a function of one number.
    #[inline]
    pub(super) fn of_one<'a>(&self, operand: Value<'a>) -> Option<Value<'a>> {
        match (self, operand) {
            (Typed::Absolute(_, limit), Value::Exact(value)) => {
                value.checked_abs().filter(|size| size <= limit).map(Value::Exact)
            }
            (Typed::Absolute(..), Value::Float(value)) => Some(Value::Float(value.abs())),
            // Then both numbers are exact, and the quotient is rounded once.
            (Typed::Double(_, divisor), Value::Exact(value)) => {
                (value.unsigned_abs() < 1 << 53).then(|| Value::Float(value as i64 as f64 / divisor))
            }
            _ => Some(operand),
        }
    }

    pub(super) fn operands_mut(&mut self) -> Vec<&mut Typed> {
        match self {
            Typed::Constant(..)
            | Typed::Column(..)
            | Typed::Tried(..)
            | Typed::Aggregate(..)
            | Typed::Term(_) => Vec::new(),
            Typed::Compare(both, ..) => both.iter_mut().collect(),
            Typed::Connect(all, _) | Typed::Case(all) | Typed::Coalesce(all) => all.iter_mut().collect(),
            Typed::Not(one) | Typed::Is(one, _) | Typed::Absolute(one, _) | Typed::Double(one, _) => {
                vec![one]
            }
            Typed::Compute { operands, .. } => operands.iter_mut().map(|(operand, _)| operand).collect(),
        }
    }
}
