//! Formats a value as the text of a field.

use std::io::Write;

use flott_dataflow::serializer_methods;
use serde::ser::{
    Impossible, Serialize, SerializeSeq, SerializeStruct, SerializeTuple, SerializeTupleStruct, Serializer,
};

use super::Rules;
use super::refused::Refused;
use crate::alike::write_names_of_variants;

/// What a field holds.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// No value.
    Null,
    /// Text, which may need quotes.
    Text,
}

/// Appends a field, or an element of a list in one, without quotes.
pub struct FieldWriter<'a> {
    /// The output buffer.
    pub text: &'a mut Vec<u8>,
    /// The format settings.
    pub rules: &'a Rules,
    /// Whether it is an element of a list.
    pub is_element: bool,
}

impl<'a> FieldWriter<'a> {
    #[inline]
    fn display(self, arguments: std::fmt::Arguments<'_>) -> Result<Kind, Refused> {
        self.text.write_fmt(arguments).map_err(serde::ser::Error::custom)?;
        Ok(Kind::Text)
    }

    fn list(self) -> Result<ListWriter<'a>, Refused> {
        match self.is_element {
            true => Err(Refused("a list within a list does not fit in a column".into())),
            false => Ok(ListWriter { text: self.text, rules: self.rules, is_first: true }),
        }
    }
}

macro_rules! displayed {
    ($($method:ident $type:ty,)*) => {
        $(#[inline]
        fn $method(self, value: $type) -> Result<Kind, Refused> {
            self.display(format_args!("{value}"))
        })*
    };
}

impl<'a> Serializer for FieldWriter<'a> {
    type Ok = Kind;
    type Error = Refused;
    type SerializeSeq = ListWriter<'a>;
    type SerializeTuple = ListWriter<'a>;
    type SerializeTupleStruct = ListWriter<'a>;
    type SerializeTupleVariant = Impossible<Kind, Refused>;
    type SerializeMap = Impossible<Kind, Refused>;
    type SerializeStruct = ListWriter<'a>;
    type SerializeStructVariant = Impossible<Kind, Refused>;

    displayed! {
        serialize_bool bool, serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64,
        serialize_i128 i128, serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64,
        serialize_u128 u128, serialize_char char,
    }

    fn serialize_f32(self, value: f32) -> Result<Kind, Refused> {
        match value.is_infinite() {
            true => self.serialize_f64(f64::from(value)),
            false => self.display(format_args!("{value:?}")),
        }
    }

    fn serialize_f64(self, value: f64) -> Result<Kind, Refused> {
        match value {
            // Java parses only the long form.
            f64::INFINITY => self.serialize_str("Infinity"),
            f64::NEG_INFINITY => self.serialize_str("-Infinity"),
            _ => self.display(format_args!("{value:?}")),
        }
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<Kind, Refused> {
        self.text.extend_from_slice(text.as_bytes());
        Ok(Kind::Text)
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<Kind, Refused> {
        self.serialize_str(std::str::from_utf8(bytes).map_err(|_| Refused("bytes that are not text".into()))?)
    }

    fn serialize_none(self) -> Result<Kind, Refused> {
        self.text.extend_from_slice(self.rules.null.as_bytes());
        Ok(Kind::Null)
    }

    write_names_of_variants! {}

    serializer_methods! {
        self;
        serialize_seq(_) | serialize_tuple(_) | serialize_tuple_struct(_, _) | serialize_struct(_, _) =>
            self.list(),
        serialize_map(_) => Err(Refused("a map does not fit in a column".into())),
    }
}

/// Appends the elements of a list.
pub struct ListWriter<'a> {
    text: &'a mut Vec<u8>,
    rules: &'a Rules,
    is_first: bool,
}

impl ListWriter<'_> {
    fn add<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Refused> {
        let mark = self.rules.element_delimiter;
        if !std::mem::replace(&mut self.is_first, false) {
            self.text.extend_from_slice(mark.encode_utf8(&mut [0; 4]).as_bytes());
        }
        let start = self.text.len();
        value.serialize(FieldWriter { text: self.text, rules: self.rules, is_element: true })?;
        let written = String::from_utf8_lossy(&self.text[start..]);
        match written.contains(mark) {
            true => {
                Err(Refused(format!("an element has {mark:?} in it; choose another element_delimiter()")))
            }
            false => Ok(()),
        }
    }
}

macro_rules! lists {
    ($($part:ident $method:ident ($($name:ident: $type:ty)?),)*) => {
        $(impl $part for ListWriter<'_> {
            type Ok = Kind;
            type Error = Refused;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: $type,)? value: &T) -> Result<(), Refused> {
                self.add(value)
            }

            fn end(self) -> Result<Kind, Refused> {
                Ok(Kind::Text)
            }
        })*
    };
}

lists! {
    SerializeSeq serialize_element (),
    SerializeTuple serialize_element (),
    SerializeTupleStruct serialize_field (),
    SerializeStruct serialize_field (_name: &'static str),
}
