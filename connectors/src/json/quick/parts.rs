//! Lists, objects and variants, part by part.

use std::borrow::Cow;

use flott_dataflow::deserializer_methods;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};
use serde::forward_to_deserialize_any;

use flott_schema::json::{Reader, Result, Unusual};

use super::Next;

/// The elements of a list, or the entries of an object.
pub struct Parts<'r, 'de> {
    pub reader: &'r mut Reader<'de>,
    pub is_first: bool,
    /// The fields that probably follow, in order.
    pub expected: &'static [&'static str],
}

impl<'de> SeqAccess<'de> for Parts<'_, 'de> {
    type Error = Unusual;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        match self.reader.has_another(&mut self.is_first, b']')? {
            true => seed.deserialize(Next(self.reader)).map(Some),
            false => Ok(None),
        }
    }
}

impl<'de> MapAccess<'de> for Parts<'_, 'de> {
    type Error = Unusual;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        match self.reader.has_another(&mut self.is_first, b'}')? {
            true => {
                let len = self.expected.split_off_first().map_or(usize::MAX, |name| name.len());
                seed.deserialize(Key(&mut *self.reader, len)).map(Some)
            }
            false => Ok(None),
        }
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        self.reader.take(b':')?;
        seed.deserialize(Next(self.reader))
    }
}

/// An object key, and its probable length.
struct Key<'r, 'de>(&'r mut Reader<'de>, usize);

macro_rules! numeric_keys {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.0.take(b'"')?;
            let (b'-' | b'0'..=b'9') = self.0.peek().ok_or(Unusual)? else { return Err(Unusual) };
            let key = Next(&mut *self.0).$method(visitor)?;
            // Whitespace is not allowed here.
            if self.0.peek() != Some(b'"') {
                return Err(Unusual);
            }
            self.0.take(b'"')?;
            Ok(key)
        })*
    };
}

impl<'de> Deserializer<'de> for Key<'_, 'de> {
    type Error = Unusual;

    deserializer_methods! {
        'de, self, visitor;
        deserialize_bool | deserialize_bytes | deserialize_byte_buf => Err(Unusual),
        deserialize_option => visitor.visit_some(self),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_enum(name, variants) => Next(self.0).deserialize_enum(name, variants, visitor),
    }

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.string_of(self.1)? {
            Cow::Borrowed(name) => visitor.visit_borrowed_str(name),
            Cow::Owned(name) => visitor.visit_string(name),
        }
    }

    numeric_keys! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64
    }

    forward_to_deserialize_any! {
        char str string unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// A variant with a value.
pub struct Variant<'r, 'de>(pub &'r mut Reader<'de>);

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Unusual;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        let variant = seed.deserialize(Next(&mut *self.0))?;
        self.0.take(b':')?;
        Ok((variant, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Unusual;

    fn unit_variant(self) -> Result<()> {
        Deserialize::deserialize(Next(self.0))
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        seed.deserialize(Next(self.0))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _len: usize, visitor: V) -> Result<V::Value> {
        Next(self.0).deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        Next(self.0).deserialize_struct("", fields, visitor)
    }
}
