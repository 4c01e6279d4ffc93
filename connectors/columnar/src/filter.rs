//! Range filters on columns.

use std::cmp::Ordering;
use std::ops::Bound;

use arrow_schema::{DataType, Fields};

use flott_schema::{Error, Result};

use crate::values::{Column, Values, days_of, decimal_float, find_column, millis, millis_of};

/// A value to compare a column with, converted from a number, string or boolean. Write dates and timestamps
/// as `"2024-01-31"` and `"2024-01-31T12:00:00Z"`, or timestamps as epoch milliseconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Scalar(Value<Vec<u8>>);

/// A comparable value, independent of its storage type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<T> {
    /// Integers, booleans, dates in days and times in milliseconds.
    Int(i128),
    /// Unscaled value and scale.
    Decimal(i128, i8),
    /// Floating-point numbers.
    Float(f64),
    /// Strings and bytes.
    Text(T),
}

macro_rules! from {
    ($($type:ty: $value:ident => $scalar:expr),*) => {
        $(impl From<$type> for Scalar {
            fn from($value: $type) -> Self {
                Scalar($scalar)
            }
        })*
    };
}

from! {
    i8: value => Value::Int(value.into()), i16: value => Value::Int(value.into()), i32: value => Value::Int(value.into()),
    i64: value => Value::Int(value.into()), u8: value => Value::Int(value.into()), u16: value => Value::Int(value.into()),
    u32: value => Value::Int(value.into()), u64: value => Value::Int(value.into()), bool: value => Value::Int(value.into()),
    f32: value => Value::Float(value.into()), f64: value => Value::Float(value),
    &str: value => Value::Text(value.as_bytes().to_vec()), String: value => Value::Text(value.into_bytes())
}

impl<T: AsRef<[u8]>> Value<T> {
    /// Borrows the value.
    pub fn borrowed(&self) -> Value<&[u8]> {
        match self {
            Value::Int(value) => Value::Int(*value),
            Value::Decimal(value, scale) => Value::Decimal(*value, *scale),
            Value::Float(value) => Value::Float(*value),
            Value::Text(text) => Value::Text(text.as_ref()),
        }
    }
}

impl Value<&[u8]> {
    /// Converts to an owned value.
    pub fn owned(self) -> Value<Vec<u8>> {
        match self {
            Value::Int(value) => Value::Int(value),
            Value::Decimal(value, scale) => Value::Decimal(value, scale),
            Value::Float(value) => Value::Float(value),
            Value::Text(text) => Value::Text(text.to_vec()),
        }
    }

    /// Compares with a filter value; `None` if unordered, as with NaN.
    fn compare(self, other: Value<&[u8]>) -> Option<Ordering> {
        match (self, other) {
            (Value::Int(one), Value::Int(other)) => Some(one.cmp(&other)),
            (Value::Text(one), Value::Text(other)) => Some(one.cmp(other)),
            (Value::Decimal(one, scale), Value::Int(other)) => {
                let scaled =
                    10i128.checked_pow(u32::try_from(scale).ok()?).and_then(|power| other.checked_mul(power));
                // A value that overflows exceeds any decimal.
                Some(scaled.map_or(0.cmp(&other), |other| one.cmp(&other)))
            }
            (Value::Text(_), _) | (_, Value::Text(_)) => None,
            (one, other) => one.float().partial_cmp(&other.float()),
        }
    }

    fn float(self) -> f64 {
        match self {
            Value::Int(value) => value as f64,
            Value::Decimal(value, scale) => decimal_float(value, scale),
            Value::Float(value) => value,
            Value::Text(_) => f64::NAN,
        }
    }
}

/// A column's value in a row; `None` for null and for unordered types.
#[inline]
pub fn value_at<'a>(column: &Column<'a>, row: usize) -> Option<Value<&'a [u8]>> {
    if column.is_null(row) {
        return None;
    }
    Some(match &column.values {
        Values::Bool(values) => Value::Int(values.value(row).into()),
        Values::I8(values) => Value::Int(values[row].into()),
        Values::I16(values) => Value::Int(values[row].into()),
        Values::I32(values) | Values::Date(values) | Values::TimeMs(values) => Value::Int(values[row].into()),
        Values::I64(values) => Value::Int(values[row].into()),
        Values::U8(values) => Value::Int(values[row].into()),
        Values::U16(values) => Value::Int(values[row].into()),
        Values::U32(values) => Value::Int(values[row].into()),
        Values::U64(values) => Value::Int(values[row].into()),
        Values::Timestamp(values, unit, _) => Value::Int(millis(values[row], *unit)?.into()),
        Values::F32(values) => Value::Float(values[row].into()),
        Values::F64(values) => Value::Float(values[row]),
        Values::Decimal(values, scale) => Value::Decimal(values[row], *scale),
        Values::Text(values) => Value::Text(values.value(row).as_bytes()),
        Values::Bytes(values) => Value::Text(values.value(row)),
        _ => return None,
    })
}

/// A range of a column's values.
#[derive(Clone, Debug)]
pub struct Filter {
    column: String,
    low: Bound<Scalar>,
    high: Bound<Scalar>,
}

impl Filter {
    /// Matches values of `column` between `low` and `high`.
    pub fn new(column: &str, low: Bound<Scalar>, high: Bound<Scalar>) -> Self {
        Filter { column: column.to_string(), low, high }
    }

    /// Resolves the column and converts the bounds to its type.
    pub fn bind(&self, columns: &Fields) -> Result<BoundFilter> {
        let Some(column) = find_column(&self.column, columns) else {
            return Err(Error::configuration(format!(
                "there is no column '{}', by which rows are filtered",
                self.column
            )));
        };
        let data_type = columns[column].data_type();
        let bind = |bound: &Bound<Scalar>| -> Result<_> {
            Ok(match bound {
                Bound::Unbounded => Bound::Unbounded,
                Bound::Included(Scalar(value)) => Bound::Included(self.in_terms_of(data_type, value)?),
                Bound::Excluded(Scalar(value)) => Bound::Excluded(self.in_terms_of(data_type, value)?),
            })
        };
        Ok(BoundFilter { column, low: bind(&self.low)?, high: bind(&self.high)? })
    }

    fn in_terms_of(&self, data_type: &DataType, value: &Value<Vec<u8>>) -> Result<Value<Vec<u8>>> {
        let text = if let Value::Text(text) = value { std::str::from_utf8(text).ok() } else { None };
        let fits = match data_type {
            DataType::Utf8 | DataType::Binary => text.is_some().then(|| value.clone()),
            DataType::Date32 => {
                text.map_or(Some(value.clone()), |text| days_of(text).map(|days| Value::Int(days.into())))
            }
            DataType::Timestamp(..) => text
                .map_or(Some(value.clone()), |text| millis_of(text).map(|millis| Value::Int(millis.into()))),
            DataType::Boolean | DataType::Time32(_) | DataType::Decimal128(..) => {
                text.is_none().then(|| value.clone())
            }
            other if other.is_numeric() => text.is_none().then(|| value.clone()),
            _ => None,
        };
        fits.ok_or_else(|| {
            let shown = match (text, value) {
                (Some(text), _) => format!("the text {text:?}"),
                (None, Value::Float(value)) => format!("the number {value}"),
                (None, Value::Int(value)) => format!("the number {value}"),
                _ => "such a value".to_string(),
            };
            let hint = match data_type {
                DataType::Date32 => "; write a date as \"2024-01-31\"",
                DataType::Timestamp(..) => "; write a time as \"2024-01-31T12:00:00\"",
                _ => "",
            };
            let column = &self.column;
            Error::configuration(format!(
                "the column '{column}' ({data_type}) cannot be compared with {shown}{hint}"
            ))
        })
    }
}

/// A filter with its column resolved.
#[derive(Clone, Debug)]
pub struct BoundFilter {
    /// The column index.
    pub column: usize,
    low: Bound<Value<Vec<u8>>>,
    high: Bound<Value<Vec<u8>>>,
}

impl BoundFilter {
    /// Whether a value lies in the range. Null never does.
    #[inline]
    pub fn takes(&self, value: Option<Value<&[u8]>>) -> bool {
        let Some(value) = value else { return false };
        let is_above = match &self.low {
            Bound::Unbounded => true,
            Bound::Included(low) => value.compare(low.borrowed()).is_some_and(Ordering::is_ge),
            Bound::Excluded(low) => value.compare(low.borrowed()).is_some_and(Ordering::is_gt),
        };
        is_above
            && match &self.high {
                Bound::Unbounded => true,
                Bound::Included(high) => value.compare(high.borrowed()).is_some_and(Ordering::is_le),
                Bound::Excluded(high) => value.compare(high.borrowed()).is_some_and(Ordering::is_lt),
            }
    }

    /// Whether the range may overlap `least..=greatest`.
    pub fn may_take(&self, least: Value<&[u8]>, greatest: Value<&[u8]>) -> bool {
        let is_below = match &self.low {
            Bound::Unbounded => false,
            Bound::Included(low) => greatest.compare(low.borrowed()).is_some_and(Ordering::is_lt),
            Bound::Excluded(low) => greatest.compare(low.borrowed()).is_some_and(Ordering::is_le),
        };
        let is_above = match &self.high {
            Bound::Unbounded => false,
            Bound::Included(high) => least.compare(high.borrowed()).is_some_and(Ordering::is_gt),
            Bound::Excluded(high) => least.compare(high.borrowed()).is_some_and(Ordering::is_ge),
        };
        !is_below && !is_above
    }
}
