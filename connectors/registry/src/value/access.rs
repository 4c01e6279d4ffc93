//! Reading and building values.

use std::ops::Index;

use super::{Decimal, Fields, Moment, Names, Value};

/// Returned for missing fields and elements.
static NOTHING: Value = Value::Null;

impl Value {
    /// A record with these fields.
    ///
    /// ```
    /// use flott_registry::Value;
    /// let order = Value::record([("item", "tea".into()), ("count", 2.into())]);
    /// assert_eq!(order["item"].as_str(), Some("tea"));
    /// assert_eq!(order.to_string(), r#"{"item":"tea","count":2}"#);
    /// ```
    pub fn record<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Self {
        let (names, values): (Vec<&str>, Vec<Value>) = fields.into_iter().unzip();
        Value::Record(Fields::new(Names::new(names), values))
    }

    /// The field of a record or the entry of a map with this name; the last one if a map has several.
    pub fn get(&self, name: &str) -> Option<&Value> {
        match self {
            Value::Record(fields) => fields.get(name),
            Value::Map(entries) => entries.iter().rev().find(|(own, _)| own == name).map(|(_, value)| value),
            _ => None,
        }
    }

    /// Like `get`, but mutable.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut Value> {
        match self {
            Value::Record(fields) => {
                let at = fields.names().position(name)?;
                fields.values_mut().get_mut(at)
            }
            Value::Map(entries) => {
                entries.iter_mut().rev().find(|(own, _)| own == name).map(|(_, value)| value)
            }
            _ => None,
        }
    }

    /// Whether the value is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Text, or the symbol of an enum.
    pub fn as_str(&self) -> Option<&str> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    /// A boolean.
    pub fn as_bool(&self) -> Option<bool> {
        if let Value::Bool(value) = self { Some(*value) } else { None }
    }

    /// An integer, if it fits.
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Value::Int(value) => Some(*value),
            Value::UInt(value) => (*value).try_into().ok(),
            Value::Decimal(value) => value.rescale(0)?.unscaled().try_into().ok(),
            _ => None,
        }
    }

    /// Any number, rounded to a float.
    pub fn as_f64(&self) -> Option<f64> {
        match self {
            Value::Int(value) => Some(*value as f64),
            Value::UInt(value) => Some(*value as f64),
            Value::Float(value) => Some((*value).into()),
            Value::Double(value) => Some(*value),
            Value::Decimal(value) => Some(value.to_f64()),
            _ => None,
        }
    }

    /// Any number that is within the range of a 32-bit float, rounded to one.
    #[doc(hidden)]
    pub fn as_f32(&self) -> Option<f32> {
        self.as_f64()
            .filter(|value| !value.is_finite() || (*value as f32).is_finite())
            .map(|value| value as f32)
    }

    /// A decimal, or an integer as a decimal.
    pub fn as_decimal(&self) -> Option<Decimal> {
        match self {
            Value::Decimal(value) => Some(*value),
            Value::Int(value) => Decimal::new((*value).into(), 0),
            Value::UInt(value) => Decimal::new((*value).into(), 0),
            _ => None,
        }
    }

    /// Bytes.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        if let Value::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    /// A timestamp.
    pub fn as_moment(&self) -> Option<Moment> {
        match self {
            Value::Timestamp(moment) | Value::LocalTimestamp(moment) => Some(*moment),
            _ => None,
        }
    }

    /// Epoch milliseconds from a timestamp or an integer, as used for record timestamps.
    pub fn as_millis(&self) -> Option<i64> {
        self.as_moment().map(Moment::millis).or_else(|| self.as_i64())
    }

    /// The elements of a list.
    pub fn as_list(&self) -> Option<&[Value]> {
        if let Value::List(values) = self { Some(values) } else { None }
    }

    /// The fields of a record.
    pub fn as_record(&self) -> Option<&Fields> {
        if let Value::Record(fields) = self { Some(fields) } else { None }
    }
}

/// The field with this name; null if there is none.
impl Index<&str> for Value {
    type Output = Value;

    fn index(&self, name: &str) -> &Value {
        self.get(name).unwrap_or(&NOTHING)
    }
}

/// The element at this index; null if there is none.
impl Index<usize> for Value {
    type Output = Value;

    fn index(&self, at: usize) -> &Value {
        self.as_list().and_then(|values| values.get(at)).unwrap_or(&NOTHING)
    }
}

macro_rules! from {
    ($($type:ty => |$value:ident| $into:expr,)*) => {
        $(impl From<$type> for Value {
            fn from($value: $type) -> Value {
                $into
            }
        })*
    };
}

from! {
    bool => |value| Value::Bool(value),
    i32 => |value| Value::Int(value.into()),
    i64 => |value| Value::Int(value),
    u32 => |value| Value::Int(value.into()),
    u64 => |value| Value::UInt(value),
    f32 => |value| Value::Float(value),
    f64 => |value| Value::Double(value),
    &str => |value| Value::Text(value.into()),
    String => |value| Value::Text(value),
    Vec<u8> => |value| Value::Bytes(value),
    Vec<Value> => |value| Value::List(value),
    Decimal => |value| Value::Decimal(value),
    Moment => |value| Value::Timestamp(value),
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, Into::into)
    }
}
