//! Serializes a record into the fields of a row.

use flott_dataflow::serializer_methods;
use serde::ser::{
    Impossible, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeTuple, SerializeTupleStruct,
    Serializer,
};

use super::Rules;
use super::cells::Cells;
use super::refused::Refused;
use super::write_field::FieldWriter;
use crate::alike::write_names_of_variants;

impl Cells {
    /// Serializes the fields of a record.
    pub fn fill<T: Serialize>(&mut self, record: &T, rules: &Rules) -> Result<(), Refused> {
        self.clear();
        record.serialize(RowWriter { cells: self, rules, name: String::new() })
    }
}

/// Serializes one record.
struct RowWriter<'a> {
    /// Receives the fields.
    cells: &'a mut Cells,
    /// The format settings.
    rules: &'a Rules,
    /// The name of the field that comes next in a map.
    name: String,
}

macro_rules! only_field {
    ($($method:ident $type:ty,)*) => {
        $(fn $method(self, value: $type) -> Result<(), Refused> {
            self.cells.add(None, &value, self.rules)
        })*
    };
}

impl Serializer for RowWriter<'_> {
    type Ok = ();
    type Error = Refused;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Impossible<(), Refused>;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Impossible<(), Refused>;

    only_field! {
        serialize_bool bool, serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64,
        serialize_i128 i128, serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64,
        serialize_u128 u128, serialize_f32 f32, serialize_f64 f64, serialize_char char, serialize_str &str,
        serialize_bytes &[u8],
    }

    serializer_methods! {
        self;
        serialize_none => self.cells.add(None, &(), self.rules),
        serialize_seq(_) | serialize_tuple(_) | serialize_tuple_struct(_, _) | serialize_map(_)
        | serialize_struct(_, _) => Ok(self),
    }

    write_names_of_variants! {}
}

macro_rules! in_order {
    ($($part:ident $method:ident,)*) => {
        $(impl $part for RowWriter<'_> {
            type Ok = ();
            type Error = Refused;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Refused> {
                self.cells.add(None, value, self.rules)
            }

            fn end(self) -> Result<(), Refused> {
                Ok(())
            }
        })*
    };
}

in_order! { SerializeSeq serialize_element, SerializeTuple serialize_element, SerializeTupleStruct serialize_field, }

impl SerializeStruct for RowWriter<'_> {
    type Ok = ();
    type Error = Refused;

    #[inline]
    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> Result<(), Refused> {
        self.cells.add(Some(name), value, self.rules)
    }

    fn end(self) -> Result<(), Refused> {
        Ok(())
    }
}

/// A struct with a flattened field serializes as a map.
impl SerializeMap for RowWriter<'_> {
    type Ok = ();
    type Error = Refused;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Refused> {
        let mut name = Vec::new();
        key.serialize(FieldWriter { text: &mut name, rules: self.rules, is_element: true })?;
        self.name = String::from_utf8(name).map_err(serde::ser::Error::custom)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Refused> {
        self.cells.add(Some(&self.name), value, self.rules)
    }

    fn end(self) -> Result<(), Refused> {
        Ok(())
    }
}
