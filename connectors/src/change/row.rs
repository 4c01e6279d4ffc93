//! Decodes a row from one JSON object, or by merging two.

use std::borrow::Cow;

use flott_dataflow::deserializer_methods;
use serde::de::value::{BorrowedStrDeserializer, StringDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;
use serde_json::Error;

use super::columns::{Columns, Kind};
use super::members::{Members, find};
use super::value::Value;
use crate::bad_record::Undecodable;
use crate::json::without_place;

/// The text of a row.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    /// All columns, or most of them.
    pub whole: &'a str,
    /// Columns that override or add to `whole`.
    pub changed: Option<&'a str>,
    /// The column types.
    pub columns: &'a Columns,
}

impl<'a> Row<'a> {
    /// Decodes the row; an error names the column.
    #[inline]
    pub fn read<T: DeserializeOwned>(self) -> Result<T, Undecodable> {
        T::deserialize(self).map_err(|error| Undecodable(without_place(&error)))
    }

    /// The type of a column.
    #[inline]
    pub fn kind(self, column: &str) -> Kind {
        if self.columns.is_empty() {
            Kind::Plain
        } else {
            self.columns.get(column).copied().unwrap_or_default()
        }
    }

    /// Calls `each` with the name and the JSON text of each column that the row has.
    pub fn each_member(self, mut each: impl FnMut(&str, &str)) -> Result<(), String> {
        for text in [Some(self.whole), self.changed].into_iter().flatten() {
            let mut members = Members::of_object(text).map_err(|why| why.0)?;
            while let Some((name, value)) = members.next_field().map_err(|why| why.0)? {
                each(&name, value);
            }
        }
        Ok(())
    }

    fn cells(self) -> Result<Cells<'a>, Error> {
        let members = Members::of_object(self.whole).map_err(malformed)?;
        Ok(Cells { row: self, members, is_behind: false, current: None })
    }

    fn list<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.cells()?)
    }
}

#[cold]
pub fn malformed(why: Undecodable) -> Error {
    Error::custom(why.0)
}

impl<'a> Deserializer<'a> for Row<'a> {
    type Error = Error;

    deserializer_methods! {
        'a, self, visitor;
        deserialize_seq | deserialize_tuple(_) | deserialize_tuple_struct(_, _) => self.list(visitor),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_any => visitor.visit_map(self.cells()?),
        deserialize_option => visitor.visit_some(self),
    }

    forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct map struct enum
        identifier ignored_any
    }
}

/// Iterates over a row's columns.
struct Cells<'a> {
    row: Row<'a>,
    members: Members<'a>,
    /// Whether iteration has reached the columns that occur only in `changed`.
    is_behind: bool,
    current: Option<(Cow<'a, str>, &'a str)>,
}

impl<'a> Cells<'a> {
    #[inline]
    fn advance(&mut self) -> Result<bool, Undecodable> {
        self.current = self.members.next_field()?;
        if let Some(changed) = self.row.changed {
            self.complete(changed)?;
        }
        Ok(self.current.is_some())
    }

    fn complete(&mut self, changed: &'a str) -> Result<(), Undecodable> {
        if !self.is_behind {
            if let Some((name, raw)) = &mut self.current {
                *raw = find(changed, name)?.unwrap_or(*raw);
                return Ok(());
            }
            self.is_behind = true;
            self.members = Members::of_object(changed)?;
            self.current = self.members.next_field()?;
        }
        while let Some((name, _)) = &self.current
            && find(self.row.whole, name)?.is_some()
        {
            self.current = self.members.next_field()?;
        }
        Ok(())
    }

    #[inline]
    fn value<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let Some((name, raw)) = &self.current else {
            return Err(Error::custom("a value was requested after the last"));
        };
        seed.deserialize(Value { raw, kind: self.row.kind(name) })
            .map_err(|error| Error::custom(format!("column '{name}': {}", without_place(&error))))
    }
}

impl<'a> MapAccess<'a> for Cells<'a> {
    type Error = Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.advance().map_err(malformed)?;
        match &self.current {
            None => Ok(None),
            Some((Cow::Borrowed(name), _)) => seed.deserialize(BorrowedStrDeserializer::new(name)).map(Some),
            Some((Cow::Owned(name), _)) => seed.deserialize(StringDeserializer::new(name.clone())).map(Some),
        }
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.value(seed)
    }
}

impl<'a> SeqAccess<'a> for Cells<'a> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.advance().map_err(malformed)? { self.value(seed).map(Some) } else { Ok(None) }
    }
}
