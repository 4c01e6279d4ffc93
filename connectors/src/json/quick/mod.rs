//! Fast paths for reading and writing ordinary JSON. Unusual or invalid input falls back to `serde_json`,
//! which produces the same results and reports the errors.

use std::borrow::Cow;
use std::sync::LazyLock;

use flott_dataflow::deserializer_methods;
use serde::de::value::BorrowedStrDeserializer;
use serde::de::{DeserializeOwned, Deserializer, IgnoredAny, IntoDeserializer, Visitor};

mod parts;
#[cfg(test)]
mod tests;
mod writer;

use parts::{Parts, Variant};

use crate::dates::check_century;
use flott_schema::json::{Number, Reader, Result, Unusual};

/// Reads a value; `None` if `serde_json` has to.
#[inline]
pub fn parse<T: DeserializeOwned>(text: &[u8]) -> Option<T> {
    let mut reader = Reader::new(text);
    let value = T::deserialize(Next(&mut reader)).ok()?;
    reader.is_at_end().then_some(value)
}

/// Reads the object or array that begins a text, and returns its length too.
#[inline]
pub fn parse_first<T: DeserializeOwned>(text: &[u8]) -> Option<(T, usize)> {
    let mut reader = Reader::new(text);
    let (b'{' | b'[') = reader.peek()? else { return None };
    Some((T::deserialize(Next(&mut reader)).ok()?, reader.position()))
}

/// Appends a value. Returns `false`, with `bytes` unchanged, if `serde_json` has to write it,
/// which serializes the value a second time.
#[inline]
pub fn write<T: serde::Serialize>(value: &T, bytes: &mut Vec<u8>) -> bool {
    let before = bytes.len();
    value.serialize(writer::Writer(bytes)).inspect_err(|_| bytes.truncate(before)).is_ok()
}

/// Whether `serde_json`'s `arbitrary_precision` feature is enabled, which keeps numbers as written.
static KEEPS_DIGITS: LazyLock<bool> = LazyLock::new(|| {
    serde_json::from_str::<serde_json::Value>("1.50").is_ok_and(|value| value.to_string().len() == 4)
});

/// The value at a reader's position.
struct Next<'r, 'de>(&'r mut Reader<'de>);

impl<'de> Deserializer<'de> for Next<'_, 'de> {
    type Error = Unusual;

    deserializer_methods! {
        'de, self, visitor;
        deserialize_i8 | deserialize_i16 | deserialize_i32 | deserialize_i64 | deserialize_u8
        | deserialize_u16 | deserialize_u32 | deserialize_u64 | deserialize_f64 => match self.0.number()? {
            Number::Positive(value) => visitor.visit_u64(value),
            Number::Negative(value) => visitor.visit_i64(value),
            Number::Float(value) => visitor.visit_f64(value),
        },
        deserialize_string | deserialize_char | deserialize_identifier => match self.0.string()? {
            Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
            Cow::Owned(text) => visitor.visit_string(text),
        },
        deserialize_unit_struct(_) => self.deserialize_unit(visitor),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_tuple(_) | deserialize_tuple_struct(_, _) => self.deserialize_seq(visitor),
        // Rare.
        deserialize_bytes | deserialize_byte_buf => Err(Unusual),
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.next()? {
            b'"' => self.deserialize_string(visitor),
            b'{' => self.deserialize_map(visitor),
            b'[' => self.deserialize_seq(visitor),
            b't' | b'f' => self.deserialize_bool(visitor),
            b'n' => self.deserialize_unit(visitor),
            // With that feature, the caller expects the original digits.
            _ if *KEEPS_DIGITS => Err(Unusual),
            _ => self.deserialize_f64(visitor),
        }
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let text = self.0.string()?;
        check_century(&text, &visitor).map_err(|_| Unusual)?;
        match text {
            Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
            Cow::Owned(text) => visitor.visit_string(text),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.text_of(Reader::number)? {
            (_, Number::Positive(value)) => visitor.visit_u64(value),
            (_, Number::Negative(value)) => visitor.visit_i64(value),
            // Rounding through f64 could give a different value.
            (text, Number::Float(_)) => {
                let value: f32 = text.parse().map_err(|_| Unusual)?;
                if value.is_finite() { visitor.visit_f64(value.into()) } else { Err(Unusual) }
            }
        }
    }

    #[inline]
    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let value = self.0.next()? == b't';
        self.0.word(if value { "true" } else { "false" })?;
        visitor.visit_bool(value)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.0.next()? == b'n' {
            self.0.word("null")?;
            return visitor.visit_none();
        }
        visitor.visit_some(self)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.0.next()?;
        self.0.word("null")?;
        visitor.visit_unit()
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.next()? {
            b'[' => self
                .0
                .within(b']', |reader| visitor.visit_seq(Parts { reader, is_first: true, expected: &[] })),
            _ => Err(Unusual),
        }
    }

    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.next()? {
            b'{' => self
                .0
                .within(b'}', |reader| visitor.visit_map(Parts { reader, is_first: true, expected: &[] })),
            _ => Err(Unusual),
        }
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        expected: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.0.next()? {
            b'{' => {
                self.0.within(b'}', |reader| visitor.visit_map(Parts { reader, is_first: true, expected }))
            }
            _ => self.deserialize_seq(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.0.next()? {
            b'{' => self.0.within(b'}', |reader| visitor.visit_enum(Variant(reader))),
            _ => match self.0.string()? {
                Cow::Borrowed(text) => visitor.visit_enum(BorrowedStrDeserializer::new(text)),
                Cow::Owned(text) => visitor.visit_enum(text.into_deserializer()),
            },
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.next()? {
            b'-' | b'0'..=b'9' => self.0.number().map(drop)?,
            _ => self.deserialize_any(IgnoredAny).map(drop)?,
        }
        visitor.visit_unit()
    }
}
