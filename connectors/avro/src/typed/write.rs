//! Serializes records into messages.

use std::fmt::Display;

use flott_dataflow::serializer_methods;
use flott_registry::value::{Decimal, Uuid, Value};
use serde::{Serialize, Serializer};

use super::choice::{Given, choose, named};
use super::compound::{PutEntries, PutItems};
use crate::binary::meaning::{put_varint, to_bytes};
use crate::binary::{DEPTH_MAX, Fault};
use crate::schema::Schema;
use crate::schema::graph::{Graph, Id, Logical, Node, Shape};

/// Appends a record.
#[inline]
pub fn write<T: Serialize + ?Sized>(schema: &Schema, record: &T, message: &mut Vec<u8>) -> Result<(), Fault> {
    let graph = schema.graph();
    record.serialize(Put { graph, id: graph.root, message, depth: DEPTH_MAX })
}

type Written = Result<(), Fault>;

/// Writes one value as the schema type `id`.
pub struct Put<'a> {
    pub graph: &'a Graph,
    pub id: Id,
    pub message: &'a mut Vec<u8>,
    pub depth: usize,
}

impl<'a> Put<'a> {
    pub fn node(&self) -> &'a Node {
        self.graph.node(self.id)
    }

    #[cold]
    fn unfit(&self, given: impl Display) -> Fault {
        Fault::new(format!("{given} is not a valid {}", self.node().shape.word()))
    }

    /// In a union, selects the branch that matches `given`.
    #[inline]
    fn branch(self, given: Given<'_>) -> Result<Put<'a>, Fault> {
        match &self.node().shape {
            Shape::Union(branches) => match choose(self.graph, branches, given) {
                Some(at) => Ok(self.turn_to(at, branches[at])),
                None => {
                    let words: Vec<String> =
                        branches.iter().map(|branch| self.graph.shape(*branch).word()).collect();
                    Err(Fault::new(format!("{given} is not one of: {}", words.join(", "))))
                }
            },
            _ => Ok(self),
        }
    }

    /// In a union, the branch with this name, if there is one.
    fn named_branch(self, name: &str) -> Put<'a> {
        match &self.node().shape {
            Shape::Union(branches) => match named(self.graph, branches, name) {
                Some(at) => self.turn_to(at, branches[at]),
                None => self,
            },
            _ => self,
        }
    }

    fn turn_to(self, at: usize, branch: Id) -> Put<'a> {
        put_varint(at as i64, self.message);
        Put { id: branch, ..self }
    }

    /// Descends one nesting level.
    fn deeper(self) -> Result<Put<'a>, Fault> {
        match self.depth.checked_sub(1) {
            Some(depth) => Ok(Put { depth, ..self }),
            None => Err(Fault::new(format!("more than {DEPTH_MAX} values nested in one another"))),
        }
    }

    #[inline]
    fn whole(self, number: i128) -> Written {
        let put = self.branch(Given::Whole(number))?;
        let node = put.node();
        match node.shape {
            Shape::Int => match i32::try_from(number) {
                Ok(number) => put_varint(number.into(), put.message),
                Err(_) => return Err(put.unfit(number)),
            },
            Shape::Long => match i64::try_from(number) {
                Ok(number) => put_varint(number, put.message),
                Err(_) => return Err(put.unfit(number)),
            },
            Shape::Float => put.message.extend((number as f32).to_le_bytes()),
            Shape::Double => put.message.extend((number as f64).to_le_bytes()),
            _ => {
                let decimal =
                    Decimal::new(number, 0).filter(|_| is_decimal(node)).ok_or_else(|| put.unfit(number))?;
                return put.bytes_of(&Value::Decimal(decimal));
            }
        }
        Ok(())
    }

    fn double(self, number: f64) -> Written {
        let put = self.branch(Given::Double)?;
        let node = put.node();
        match node.shape {
            Shape::Float => put.message.extend((number as f32).to_le_bytes()),
            Shape::Double => put.message.extend(number.to_le_bytes()),
            _ => {
                // A float's shortest representation is the intended decimal.
                let decimal = number.to_string().parse().ok().filter(|_| is_decimal(node));
                let decimal = decimal.ok_or_else(|| put.unfit(number))?;
                return put.bytes_of(&Value::Decimal(decimal));
            }
        }
        Ok(())
    }

    /// Writes length-prefixed or fixed-size bytes.
    fn bytes_of(self, value: &Value) -> Written {
        let (node, begin) = (self.node(), self.message.len());
        let size = if let Shape::Fixed(fixed) = &node.shape { Some(fixed.size) } else { None };
        to_bytes(value, node.logical, size, self.message).map_err(Fault::new)?;
        if size.is_none() {
            // Prepend the length.
            let len = self.message.len() - begin;
            put_varint(len as i64, self.message);
            self.message[begin..].rotate_left(len);
        }
        Ok(())
    }
}

fn is_decimal(node: &Node) -> bool {
    matches!(node.logical, Some(Logical::Decimal { .. } | Logical::BigDecimal))
}

macro_rules! whole {
    ($($method:ident: $type:ty),*) => {
        $(#[inline]
        fn $method(self, number: $type) -> Written {
            self.whole(number.into())
        })*
    };
}

impl<'a> Serializer for Put<'a> {
    type Ok = ();
    type Error = Fault;
    type SerializeSeq = PutItems<'a>;
    type SerializeTuple = PutItems<'a>;
    type SerializeTupleStruct = PutItems<'a>;
    type SerializeTupleVariant = PutItems<'a>;
    type SerializeMap = PutEntries<'a>;
    type SerializeStruct = PutEntries<'a>;
    type SerializeStructVariant = PutEntries<'a>;

    whole! {
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64
    }

    fn serialize_u128(self, number: u128) -> Written {
        match i128::try_from(number) {
            Ok(number) => self.whole(number),
            Err(_) => Err(self.unfit(number)),
        }
    }

    fn serialize_bool(self, value: bool) -> Written {
        let put = self.branch(Given::Bool)?;
        match put.node().shape {
            Shape::Boolean => put.message.push(value.into()),
            _ => return Err(put.unfit(value)),
        }
        Ok(())
    }

    fn serialize_f32(self, number: f32) -> Written {
        let put = self.branch(Given::Float)?;
        match put.node().shape {
            Shape::Float => put.message.extend(number.to_le_bytes()),
            Shape::Double => put.message.extend(f64::from(number).to_le_bytes()),
            // Use the shortest representation of the `f32`, not of the widened value.
            _ => return put.double(number.to_string().parse().unwrap_or(f64::NAN)),
        }
        Ok(())
    }

    fn serialize_f64(self, number: f64) -> Written {
        self.double(number)
    }

    fn serialize_char(self, letter: char) -> Written {
        self.serialize_str(letter.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Written {
        let put = self.branch(Given::Text(text))?;
        let node = put.node();
        match &node.shape {
            Shape::Text => {
                put_varint(text.len() as i64, put.message);
                put.message.extend(text.as_bytes());
                Ok(())
            }
            Shape::Enum(symbols) => match symbols.symbols.iter().position(|symbol| symbol == text) {
                Some(at) => {
                    put_varint(at as i64, put.message);
                    Ok(())
                }
                None => Err(put.unfit(format_args!("{text:?}"))),
            },
            _ if is_decimal(node) => match text.parse() {
                Ok(decimal) => put.bytes_of(&Value::Decimal(decimal)),
                Err(error) => Err(Fault::new(error.to_string())),
            },
            Shape::Fixed(_) if node.logical == Some(Logical::Uuid) => match text.parse::<Uuid>() {
                Ok(uuid) => put.bytes_of(&Value::Uuid(uuid)),
                Err(error) => Err(Fault::new(format!("{text:?} is {error}"))),
            },
            Shape::Bytes => put.serialize_bytes(text.as_bytes()),
            _ => Err(put.unfit(format_args!("{text:?}"))),
        }
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Written {
        let put = self.branch(Given::Bytes(bytes.len()))?;
        match &put.node().shape {
            Shape::Bytes => {
                put_varint(bytes.len() as i64, put.message);
                put.message.extend(bytes);
            }
            Shape::Fixed(fixed) if fixed.size == bytes.len() => put.message.extend(bytes),
            _ => return Err(put.unfit(Given::Bytes(bytes.len()))),
        }
        Ok(())
    }

    serializer_methods! {
        self;
        serialize_none | serialize_unit_struct(_) => self.serialize_unit(),
        serialize_some(value) => value.serialize(self),
        serialize_newtype_struct(name, value) => value.serialize(self.named_branch(name)),
        serialize_newtype_variant(_, _, variant, value) => value.serialize(self.named_branch(variant)),
        serialize_tuple(len) | serialize_tuple_struct(_, len) => self.serialize_seq(Some(len)),
        serialize_tuple_variant(_, _, variant, len) => self.named_branch(variant).serialize_seq(Some(len)),
        serialize_struct_variant(_, _, variant, len) => self.serialize_struct(variant, len),
    }

    fn serialize_unit(self) -> Written {
        let put = self.branch(Given::Null)?;
        if matches!(put.node().shape, Shape::Null) { Ok(()) } else { Err(put.unfit("nothing")) }
    }

    fn serialize_unit_variant(self, _name: &'static str, _index: u32, variant: &'static str) -> Written {
        match &self.node().shape {
            Shape::Null if variant == "Null" => Ok(()),
            // A union may take the variant as a symbol, a string or null.
            Shape::Union(branches)
                if variant == "Null" && choose(self.graph, branches, Given::Null).is_some() =>
            {
                self.serialize_unit()
            }
            _ => self.serialize_str(variant),
        }
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<PutItems<'a>, Fault> {
        let put = self.branch(Given::List)?.deeper()?;
        match put.node().shape {
            Shape::Array(items) => Ok(PutItems::new(put, items, len)),
            Shape::Bytes | Shape::Fixed(_) => Err(Fault::new(
                "a list of numbers is not bytes; add #[serde(with = \"flott_avro::bytes\")] to the field",
            )),
            _ => Err(put.unfit("a list")),
        }
    }

    fn serialize_map(self, len: Option<usize>) -> Result<PutEntries<'a>, Fault> {
        let put = self.branch(Given::Map)?.deeper()?;
        match &put.node().shape {
            Shape::Map(values) => Ok(PutEntries::map(put, *values, len)),
            Shape::Record(record) => Ok(PutEntries::record(put, record)),
            _ => Err(put.unfit("a map")),
        }
    }

    #[inline]
    fn serialize_struct(self, name: &'static str, len: usize) -> Result<PutEntries<'a>, Fault> {
        let put = self.named_branch(name).branch(Given::Record)?.deeper()?;
        match &put.node().shape {
            Shape::Record(record) => Ok(PutEntries::record(put, record)),
            Shape::Map(values) => Ok(PutEntries::map(put, *values, Some(len))),
            _ => Err(put.unfit(format_args!("a struct {name}"))),
        }
    }
}
