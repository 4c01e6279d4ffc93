//! Deserializes the fields of a row into a record.

use flott_dataflow::deserializer_methods;
use serde::de::value::BorrowedStrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::Rules;
use super::read_field::Field;
use super::refused::Refused;
use crate::respelled::{Texts, refused_text};

/// A row, split into fields.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    /// The fields.
    pub fields: &'a crate::csv::Fields,
    /// The format settings.
    pub rules: &'a Rules,
    /// Respelled strings, if the row is being retried.
    pub texts: Option<&'a Texts>,
}

impl<'a> Row<'a> {
    #[inline]
    fn field(self, index: usize) -> Option<Field<'a>> {
        let (text, _) = self.fields.get(index)?;
        Some(Field { text, rules: self.rules, is_element: false, texts: self.texts })
    }

    fn name(self, index: usize) -> Option<&'a str> {
        self.rules.columns.get(index).map(String::as_str)
    }

    fn check_width(self) -> Result<(), Refused> {
        let (width, columns) = (self.fields.count(), self.rules.columns.len());
        if columns == 0 || width == columns {
            return Ok(());
        }
        Err(Refused(format!("{width} fields where {columns} columns are named")))
    }

    fn in_order<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        self.check_width()?;
        let mut fields = Fields { row: self, next: 0 };
        let value = visitor.visit_seq(&mut fields)?;
        match fields.next {
            taken if taken < self.fields.count() => {
                Err(Refused(format!("{} fields where the record has {taken}", self.fields.count())))
            }
            _ => Ok(value),
        }
    }

    fn by_name<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        if self.rules.columns.is_empty() {
            return self.in_order(visitor);
        }
        self.check_width()?;
        visitor.visit_map(Fields { row: self, next: 0 })
    }

    fn only_field(self) -> Result<Field<'a>, Refused> {
        match (self.fields.count(), self.field(0)) {
            (1, Some(field)) => Ok(field),
            (width, _) => Err(Refused(format!("{width} fields where the record is a single value"))),
        }
    }
}

macro_rules! only_field {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
            self.only_field()?.$method(visitor)
        })*
    };
}

impl<'a> Deserializer<'a> for Row<'a> {
    type Error = Refused;

    deserializer_methods! {
        'a, self, visitor;
        deserialize_seq | deserialize_tuple(_) | deserialize_tuple_struct(_, _) => self.in_order(visitor),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_any | deserialize_map | deserialize_struct(_, _) => self.by_name(visitor),
        deserialize_enum(name, variants) => self.only_field()?.deserialize_enum(name, variants, visitor),
        deserialize_unit | deserialize_unit_struct(_) | deserialize_ignored_any => visitor.visit_unit(),
    }

    only_field! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_u8
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f32 deserialize_f64 deserialize_char
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf deserialize_identifier
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Refused> {
        match self.only_field() {
            Ok(field) if field.is_null() => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }
}

/// The fields from `next` on.
struct Fields<'a> {
    row: Row<'a>,
    next: usize,
}

impl<'a> Fields<'a> {
    #[inline]
    fn take<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Refused> {
        let Some(field) = self.row.field(self.next) else { return Ok(None) };
        let index = self.next;
        self.next += 1;
        let value = seed.deserialize(field).map_err(|Refused(why)| Refused(refused_text(field.text, &why)));
        value.map(Some).map_err(|why| why.in_field(index, self.row.name(index)))
    }
}

impl<'a> SeqAccess<'a> for Fields<'a> {
    type Error = Refused;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Refused> {
        self.take(seed)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.row.fields.count() - self.next)
    }
}

impl<'a> MapAccess<'a> for Fields<'a> {
    type Error = Refused;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Refused> {
        let name = self.row.name(self.next);
        name.map(|name| seed.deserialize(BorrowedStrDeserializer::new(name))).transpose()
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Refused> {
        self.take(seed)?.ok_or_else(|| Refused("a value was requested after the last".into()))
    }
}
