//! Parses the text of a field into a value.

use std::str::FromStr;

use flott_dataflow::deserializer_methods;
use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, IntoDeserializer, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::Rules;
use super::refused::Refused;
use crate::csv::numbers::{Marks, plain_number};
use crate::dates::check_century;
use crate::respelled::Texts;

/// Characters of a field that an error shows.
const SHOWN_CHARS: usize = 50;

/// A field, or an element of a list in one.
#[derive(Clone, Copy)]
pub struct Field<'a> {
    /// Without quotes.
    pub text: &'a str,
    /// The format settings.
    pub rules: &'a Rules,
    /// Whether it is an element of a list.
    pub is_element: bool,
    /// Respelled strings, if the row is being retried.
    pub texts: Option<&'a Texts>,
}

impl<'a> Field<'a> {
    #[inline]
    fn visit_text<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        match self.texts.and_then(|texts| texts.next(self.text)) {
            Some(respelled) => visitor.visit_string(respelled),
            None => visitor.visit_borrowed_str(self.text),
        }
    }

    /// Whether the field is the null literal.
    #[inline]
    pub fn is_null(self) -> bool {
        self.text == self.rules.null
    }

    #[inline]
    fn number<N: FromStr>(self, name: &str) -> Result<N, Refused> {
        self.text.parse().or_else(|_| self.meant_number(name))
    }

    /// Parses a number with surrounding spaces, a leading plus, thousands separators or, for an integer, a
    /// zero fraction.
    #[cold]
    fn meant_number<N: FromStr>(self, name: &str) -> Result<N, Refused> {
        let trimmed = self.text.trim().parse().ok();
        let meant = || plain_number(self.text, Marks::Unknown)?.parse().ok();
        trimmed.or_else(meant).ok_or_else(|| self.refused(&format!("no {name}")))
    }

    #[cold]
    fn refused(self, what: &str) -> Refused {
        let shown: String = self.text.chars().take(SHOWN_CHARS).collect();
        let cut = if shown.len() < self.text.len() { " (cut)" } else { "" };
        Refused(format!("{shown:?}{cut} is {what}"))
    }

    fn elements<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        if self.is_element {
            return Err(Refused("a list within a list does not fit in a column".into()));
        }
        visitor.visit_seq(Elements { rest: (!self.text.is_empty()).then_some(self.text), field: self })
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $number:ident,)*) => {
        $(#[inline]
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
            visitor.$visit(self.number::<$number>(stringify!($number))?)
        })*
    };
}

impl<'a> Deserializer<'a> for Field<'a> {
    type Error = Refused;

    deserializer_methods! {
        'a, self, visitor;
        deserialize_seq | deserialize_tuple(_) | deserialize_tuple_struct(_, _)
        | deserialize_struct(_, _) => self.elements(visitor),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_string | deserialize_char | deserialize_identifier => self.visit_text(visitor),
        deserialize_bytes | deserialize_byte_buf => visitor.visit_borrowed_bytes(self.text.as_bytes()),
        deserialize_option => if self.is_null() { visitor.visit_none() } else { visitor.visit_some(self) },
        deserialize_map => Err(Refused("a map does not fit in a column".into())),
        deserialize_ignored_any => visitor.visit_unit(),
    }

    numbers! {
        deserialize_i8 visit_i8 i8, deserialize_i16 visit_i16 i16, deserialize_i32 visit_i32 i32,
        deserialize_i64 visit_i64 i64, deserialize_i128 visit_i128 i128, deserialize_u8 visit_u8 u8,
        deserialize_u16 visit_u16 u16, deserialize_u32 visit_u32 u32, deserialize_u64 visit_u64 u64,
        deserialize_u128 visit_u128 u128, deserialize_f32 visit_f32 f32, deserialize_f64 visit_f64 f64,
    }

    /// Used by flattened structs: numeric text becomes a number.
    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        if !self.text.is_empty() && self.is_null() {
            return visitor.visit_none();
        }
        if let Ok(number) = self.text.parse() {
            return visitor.visit_u64(number);
        }
        if let Ok(number) = self.text.parse() {
            return visitor.visit_i64(number);
        }
        match (self.text.parse(), self.text) {
            (Ok(number), _) => visitor.visit_f64(number),
            (_, "true") => visitor.visit_bool(true),
            (_, "false") => visitor.visit_bool(false),
            _ => visitor.visit_borrowed_str(self.text),
        }
    }

    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        match self.text.trim() {
            word if word.eq_ignore_ascii_case("true") => visitor.visit_bool(true),
            word if word.eq_ignore_ascii_case("false") => visitor.visit_bool(false),
            _ => Err(self.refused("neither true nor false")),
        }
    }

    #[inline]
    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        check_century(self.text, &visitor).map_err(Refused)?;
        self.visit_text(visitor)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Refused> {
        let name: StrDeserializer<'a, Refused> = self.text.into_deserializer();
        visitor.visit_enum(name)
    }

    forward_to_deserialize_any! { <V: Visitor<'a>> unit unit_struct }
}

/// The elements of a list within a field.
struct Elements<'a> {
    rest: Option<&'a str>,
    field: Field<'a>,
}

impl<'a> SeqAccess<'a> for Elements<'a> {
    type Error = Refused;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Refused> {
        let Some(rest) = self.rest else { return Ok(None) };
        let (text, rest) = match rest.split_once(self.field.rules.element_delimiter) {
            Some((text, rest)) => (text, Some(rest)),
            None => (rest, None),
        };
        self.rest = rest;
        seed.deserialize(Field { text, is_element: true, ..self.field }).map(Some)
    }
}
