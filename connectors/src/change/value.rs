//! Converts a column's value to the type of the target field.
//!
//! Canal writes all values as strings, Maxwell and Debezium some: `"12"` is a number for a numeric field, and
//! `12` a string for a string field.

use std::borrow::Cow;
use std::str::FromStr;

use flott_dataflow::deserializer_methods;
use serde::Deserialize;
use serde::de::value::SeqDeserializer;
use serde::de::{Deserializer, Error as _, IntoDeserializer, Visitor};
use serde_json::Error;

use flott_schema::calendar::date_text;
use flott_schema::encoding::unhex;

use super::bytes::{decimal_text, from_base64};
use super::columns::Kind;
use super::members::{Members, unquote};
use super::row::malformed;
use super::times::{time_text, utc_text};
use crate::bad_record::excerpt;
use crate::dates::check_century;
use crate::json::whole_number;

/// The text of a value, and its logical type.
#[derive(Clone, Copy)]
pub struct Value<'a> {
    /// The JSON text.
    pub raw: &'a str,
    /// The type according to the schema.
    pub kind: Kind,
}

#[derive(Deserialize)]
struct VariableDecimal {
    scale: i32,
    value: String,
}

impl<'a> Value<'a> {
    fn is_null(self) -> bool {
        self.raw == "null"
    }

    /// The unquoted text of a value of any type.
    #[inline]
    fn plain(self) -> Result<Cow<'a, str>, Error> {
        unquote(self.raw).map_err(malformed)
    }

    /// The value as a numeric literal.
    #[inline]
    pub fn number_text(self) -> Result<Cow<'a, str>, Error> {
        match self.kind {
            Kind::Decimal(scale) if self.raw.starts_with('"') => {
                decimal_text(&self.plain()?, scale).map(Cow::Owned)
            }
            _ if self.raw.starts_with('{') => {
                let decimal: VariableDecimal = serde_json::from_str(self.raw)?;
                decimal_text(&decimal.value, decimal.scale).map(Cow::Owned)
            }
            _ => self.plain(),
        }
    }

    /// The value as a boolean. MySQL's are the numbers 0 and 1.
    pub fn boolean(self) -> Option<bool> {
        match self.raw.trim_matches('"') {
            "true" | "1" => Some(true),
            "false" | "0" => Some(false),
            _ => None,
        }
    }

    #[inline]
    fn number<N: FromStr>(self, name: &str) -> Result<N, Error> {
        let text = self.number_text()?;
        let unusual = || text.trim().parse().ok().or_else(|| whole_number(&text)?.parse().ok());
        text.parse().or_else(|_| unusual().ok_or_else(|| self.refused(name)))
    }

    #[cold]
    fn refused(self, wanted: &str) -> Error {
        let hint = match self.kind {
            Kind::Plain if self.raw.ends_with("=\"") => {
                "; if it is a decimal as bytes, use decimal() with its name and its scale"
            }
            _ => "",
        };
        Error::custom(format!("{} is no {wanted}{hint}", excerpt(self.raw.trim_matches('"').as_bytes())))
    }

    /// The value as a string.
    pub fn text(self) -> Result<Cow<'a, str>, Error> {
        let time = |text: fn(i64, u32) -> String, digits| match self.raw.parse() {
            Ok(time) => Ok(Cow::Owned(text(time, digits))),
            Err(_) => self.plain(),
        };
        match self.kind {
            Kind::Plain | Kind::IsoTimestamp | Kind::Duration(_) | Kind::Latin1 | Kind::Hex => self.plain(),
            Kind::Decimal(_) | Kind::VariableDecimal => self.number_text(),
            Kind::Date => time(|days, _| date_text(days), 0),
            Kind::Time(digits) => time(time_text, digits),
            Kind::Timestamp(digits) => time(|time, digits| utc_text(time, digits, 'T'), digits),
        }
    }

    /// The bytes that a string stands for.
    pub fn bytes(self) -> Option<Vec<u8>> {
        let text = self.plain().ok().filter(|_| self.raw.starts_with('"'))?;
        match self.kind {
            Kind::Latin1 => text.chars().map(|letter| u8::try_from(letter).ok()).collect(),
            Kind::Hex => unhex(&text),
            _ => from_base64(&text),
        }
    }

    /// Deserializes a list or an object, either inline or embedded in a string, as tools write JSON columns.
    fn nested<V, R>(self, visitor: V, read: R) -> Result<V::Value, Error>
    where
        V: Visitor<'a>,
        R: Nested<'a, V>,
    {
        if !self.raw.starts_with('"') {
            return read.read(&mut serde_json::Deserializer::from_str(self.raw), visitor);
        }
        let text = self.plain()?;
        if text.starts_with(['{', '[']) && self.kind != Kind::Latin1 {
            return read.read(&mut serde_json::Deserializer::from_reader(text.as_bytes()), visitor);
        }
        match self.bytes() {
            Some(bytes) => visitor.visit_seq(SeqDeserializer::new(bytes.into_iter())),
            None => Err(self.refused("list, no object and no bytes")),
        }
    }
}

/// A way to read a list or an object.
trait Nested<'a, V: Visitor<'a>> {
    fn read<D: Deserializer<'a, Error = Error>>(self, json: D, visitor: V) -> Result<V::Value, Error>;
}

macro_rules! nested {
    ($($method:ident $way:ident { $($name:ident: $type:ty),* })*) => {
        $(struct $way { $($name: $type),* }

        impl<'a, V: Visitor<'a>> Nested<'a, V> for $way {
            fn read<D: Deserializer<'a, Error = Error>>(self, json: D, visitor: V) -> Result<V::Value, Error> {
                json.$method($(self.$name,)* visitor)
            }
        })*
    };
}

nested! {
    deserialize_seq Seq {}
    deserialize_map Map {}
    deserialize_tuple Tuple { len: usize }
    deserialize_tuple_struct TupleStruct { name: &'static str, len: usize }
    deserialize_struct Struct { name: &'static str, fields: &'static [&'static str] }
}

impl<'a> IntoDeserializer<'a, Error> for Value<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $number:ident,)*) => {
        $(#[inline]
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.number::<$number>(stringify!($number))?)
        })*
    };
}

impl<'a> Deserializer<'a> for Value<'a> {
    type Error = Error;

    deserializer_methods! {
        'a, self, visitor;
        deserialize_bool => visitor.visit_bool(self.boolean().ok_or_else(|| self.refused("bool"))?),
        deserialize_string | deserialize_char | deserialize_identifier => self.deserialize_str(visitor),
        deserialize_byte_buf => self.deserialize_bytes(visitor),
        deserialize_option => if self.is_null() { visitor.visit_none() } else { visitor.visit_some(self) },
        deserialize_unit => if self.is_null() { visitor.visit_unit() } else { Err(self.refused("null")) },
        deserialize_unit_struct(_) => self.deserialize_unit(visitor),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_map => self.nested(visitor, Map {}),
        deserialize_tuple(len) => self.nested(visitor, Tuple { len }),
        deserialize_tuple_struct(name, len) => self.nested(visitor, TupleStruct { name, len }),
        deserialize_struct(name, fields) => self.nested(visitor, Struct { name, fields }),
        deserialize_enum(name, variants) =>
            serde_json::Deserializer::from_str(self.raw).deserialize_enum(name, variants, visitor),
        deserialize_ignored_any => visitor.visit_unit(),
    }

    numbers! {
        deserialize_i8 visit_i8 i8, deserialize_i16 visit_i16 i16, deserialize_i32 visit_i32 i32,
        deserialize_i64 visit_i64 i64, deserialize_i128 visit_i128 i128, deserialize_u8 visit_u8 u8,
        deserialize_u16 visit_u16 u16, deserialize_u32 visit_u32 u32, deserialize_u64 visit_u64 u64,
        deserialize_u128 visit_u128 u128, deserialize_f32 visit_f32 f32, deserialize_f64 visit_f64 f64,
    }

    /// For types that inspect the data: a number stays a number.
    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let is_decimal = matches!(self.kind, Kind::Decimal(_) | Kind::VariableDecimal) && !self.is_null();
        if is_decimal && self.raw.starts_with('[') {
            return self.deserialize_seq(visitor);
        }
        if is_decimal || self.raw.starts_with('"') {
            return self.deserialize_str(visitor);
        }
        serde_json::Deserializer::from_str(self.raw).deserialize_any(visitor)
    }

    #[inline]
    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_null() {
            return Err(self.refused("text"));
        }
        let text = self.text()?;
        check_century(&text, &visitor).map_err(Error::custom)?;
        match text {
            Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
            Cow::Owned(text) => visitor.visit_string(text),
        }
    }

    fn deserialize_bytes<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_byte_buf(self.bytes().ok_or_else(|| self.refused("text in base64"))?)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.kind == Kind::Plain || !self.raw.starts_with('[') {
            return self.nested(visitor, Seq {});
        }
        let mut members = Members::of_list(self.raw).map_err(malformed)?;
        let mut items = Vec::new();
        while let Some(raw) = members.next_element().map_err(malformed)? {
            items.push(Value { raw, ..self });
        }
        visitor.visit_seq(SeqDeserializer::new(items.into_iter()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read<T: serde::de::DeserializeOwned>(raw: &str, kind: Kind) -> Result<T, String> {
        T::deserialize(Value { raw, kind }).map_err(|error| error.to_string())
    }

    #[test]
    fn a_value_becomes_what_its_field_is() {
        assert_eq!(read("\"12\"", Kind::Plain), Ok(12u8));
        assert_eq!(read("12.50", Kind::Plain), Ok("12.50".to_string()));
        assert_eq!(read("\"12.00\"", Kind::Plain), Ok(12i64));
        assert_eq!(read("\"NaN\"", Kind::Plain).map(f64::is_nan), Ok(true));
        assert_eq!(read("\"1\"", Kind::Plain), Ok(true));
        assert_eq!(read("null", Kind::Plain), Ok(None::<u8>));
        assert_eq!(read("[\"a\"]", Kind::Plain), Ok(vec!["a".to_string()]));
        assert_eq!(read("\"[1,2]\"", Kind::Plain), Ok((1u8, 2u8)));
        assert_eq!(read("\"AQL/\"", Kind::Plain), Ok(vec![1u8, 2, 255]));
        assert_eq!(read("\"AfQ=\"", Kind::Decimal(2)), Ok(5.0));
        assert_eq!(read("\"/gw=\"", Kind::Decimal(3)), Ok("-0.500".to_string()));
        assert_eq!(read("\"Bw==\"", Kind::Decimal(-2)), Ok(700u16));
        assert_eq!(read(r#"{"scale":1,"value":"DA=="}"#, Kind::VariableDecimal), Ok("1.2".to_string()));
        assert_eq!(read("19782", Kind::Date), Ok("2024-02-29".to_string()));
        assert_eq!(read("[\"AfQ=\",null]", Kind::Decimal(2)), Ok(vec![Some(5.0), None]));
        assert_eq!(read("1.2E7", Kind::Plain), Ok(12_000_000u32));
        assert_eq!(read("\"AQL_-w\"", Kind::Plain), Ok(vec![1u8, 2, 255, 251]));
        assert_eq!(read("1000001", Kind::Timestamp(6)), Ok("1970-01-01T00:00:01.000001".to_string()));
        assert_eq!(read("1000001", Kind::Timestamp(6)), Ok(1_000_001i64));
    }

    #[test]
    fn what_a_field_cannot_take_is_shown() {
        assert_eq!(read::<u8>("\"256\"", Kind::Plain), Err("\"256\" is no u8".into()));
        assert_eq!(read::<u8>("null", Kind::Plain), Err("\"null\" is no u8".into()));
        assert_eq!(read::<String>("null", Kind::Plain), Err("\"null\" is no text".into()));
        assert!(read::<f64>("\"AfQ=\"", Kind::Plain).unwrap_err().contains("use decimal()"));
        assert!(read::<f64>("\"AfQ=\"", Kind::Decimal(i32::MIN)).is_err());
    }

    proptest! {
        #[test]
        fn no_text_makes_it_panic(raw in r#"["{\[a1=/:,\\}\]]{0,20}"#, scale: i32) {
            for kind in [Kind::Plain, Kind::Decimal(scale), Kind::VariableDecimal, Kind::Timestamp(9)] {
                let _ = read::<i32>(&raw, kind);
                let _ = read::<String>(&raw, kind);
                let _ = read::<Vec<u8>>(&raw, kind);
                let _ = read::<serde_json::Value>(&raw, kind);
            }
        }
    }
}
