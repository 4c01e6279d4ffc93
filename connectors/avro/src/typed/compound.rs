//! Serializes compound values.

use serde::{Serialize, ser};

use super::write::Put;
use crate::binary::Fault;
use crate::binary::meaning::{put_varint, varint};
use crate::schema::graph::{Graph, Id, Record};
use crate::value::put_default;

/// Writes the items of an array, in one block if their number is known.
pub struct PutItems<'a> {
    put: Put<'a>,
    items: Id,
    announced: Option<usize>,
    written: usize,
}

impl<'a> PutItems<'a> {
    pub fn new(put: Put<'a>, items: Id, announced: Option<usize>) -> Self {
        if let Some(len @ 1..) = announced {
            put_varint(len as i64, put.message);
        }
        PutItems { put, items, announced, written: 0 }
    }

    #[inline]
    fn item<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Fault> {
        if self.announced.is_none() {
            put_varint(1, self.put.message);
        }
        let at = self.written;
        self.written += 1;
        let put =
            Put { graph: self.put.graph, id: self.items, message: self.put.message, depth: self.put.depth };
        item.serialize(put).map_err(|fault| fault.in_item(at))
    }

    fn close(self) -> Result<(), Fault> {
        check_len(self.announced, self.written)?;
        self.put.message.push(0);
        Ok(())
    }
}

fn check_len(announced: Option<usize>, written: usize) -> Result<(), Fault> {
    match announced {
        Some(len) if len != written => {
            Err(Fault::new(format!("its type declares {len} items but serializes {written}")))
        }
        _ => Ok(()),
    }
}

macro_rules! items {
    ($($trait:ident, $method:ident;)*) => {
        $(impl ser::$trait for PutItems<'_> {
            type Ok = ();
            type Error = Fault;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Fault> {
                self.item(item)
            }

            fn end(self) -> Result<(), Fault> {
                self.close()
            }
        })*
    };
}

items! {
    SerializeSeq, serialize_element;
    SerializeTuple, serialize_element;
    SerializeTupleStruct, serialize_field;
    SerializeTupleVariant, serialize_field;
}

/// Writes the entries of a map, or the fields of a record.
pub struct PutEntries<'a> {
    put: Put<'a>,
    kind: EntriesKind<'a>,
}

enum EntriesKind<'a> {
    Map { values: Id, announced: Option<usize>, written: usize },
    Record(Fields<'a>),
}

struct Fields<'a> {
    record: &'a Record,
    /// Number of fields written in schema order.
    in_order: usize,
    /// The out-of-order fields, each with its start offset.
    others: Vec<(usize, usize)>,
    /// The next field's name, when the fields come from a map.
    name: String,
}

impl<'a> PutEntries<'a> {
    pub fn map(put: Put<'a>, values: Id, announced: Option<usize>) -> Self {
        if let Some(len @ 1..) = announced {
            put_varint(len as i64, put.message);
        }
        PutEntries { put, kind: EntriesKind::Map { values, announced, written: 0 } }
    }

    #[inline]
    pub fn record(put: Put<'a>, record: &'a Record) -> Self {
        PutEntries {
            put,
            kind: EntriesKind::Record(Fields {
                record,
                in_order: 0,
                others: Vec::new(),
                name: String::new(),
            }),
        }
    }

    fn within(&mut self, id: Id) -> Put<'_> {
        Put { graph: self.put.graph, id, message: self.put.message, depth: self.put.depth }
    }

    #[inline]
    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<(), Fault> {
        let fields = match &mut self.kind {
            EntriesKind::Record(fields) => fields,
            EntriesKind::Map { .. } => {
                self.key(name)?;
                return self.value(value);
            }
        };
        let own = &fields.record.fields;
        let is_next =
            fields.others.is_empty() && own.get(fields.in_order).is_some_and(|field| field.name == name);
        let at = if is_next {
            fields.in_order += 1;
            fields.in_order - 1
        } else {
            let at = own
                .iter()
                .position(|field| field.name == name)
                .ok_or_else(|| unknown(name, fields.record))?;
            fields.others.push((at, self.put.message.len()));
            at
        };
        let node = own[at].node;
        value.serialize(self.within(node)).map_err(|fault| fault.in_field(name))
    }

    fn key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Fault> {
        if let EntriesKind::Map { announced, written, .. } = &mut self.kind {
            *written += 1;
            if announced.is_none() {
                put_varint(1, self.put.message);
            }
        }
        let (begin, text) = (self.put.message.len(), self.put.graph.text);
        key.serialize(self.within(text))?;
        if let EntriesKind::Record(fields) = &mut self.kind {
            // Read the encoded string back as the field name.
            let mut written = &self.put.message[begin..];
            varint(&mut written);
            fields.name = String::from_utf8_lossy(written).into_owned();
            self.put.message.truncate(begin);
        }
        Ok(())
    }

    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Fault> {
        match &mut self.kind {
            EntriesKind::Map { values, .. } => {
                let values = *values;
                value.serialize(self.within(values))
            }
            EntriesKind::Record(fields) => {
                let name = std::mem::take(&mut fields.name);
                self.field(&name, value)
            }
        }
    }

    #[inline]
    fn close(self) -> Result<(), Fault> {
        match self.kind {
            EntriesKind::Map { announced, written, .. } => {
                check_len(announced, written)?;
                self.put.message.push(0);
                Ok(())
            }
            EntriesKind::Record(fields) if fields.in_order == fields.record.fields.len() => Ok(()),
            EntriesKind::Record(fields) => put_in_order(self.put.graph, fields, self.put.message),
        }
    }
}

/// Reorders fields into schema order and fills in defaults for missing ones.
#[cold]
fn put_in_order(graph: &Graph, fields: Fields<'_>, message: &mut Vec<u8>) -> Result<(), Fault> {
    let begin = fields.others.first().map_or(message.len(), |(_, begin)| *begin);
    let written = message.split_off(begin);
    for (at, field) in fields.record.fields.iter().enumerate().skip(fields.in_order) {
        match fields.others.iter().position(|(other, _)| *other == at) {
            Some(other) => {
                let end = fields.others.get(other + 1).map_or(written.len(), |(_, end)| end - begin);
                message.extend(&written[fields.others[other].1 - begin..end]);
            }
            None => put_default(graph, field, message)?,
        }
    }
    Ok(())
}

#[cold]
fn unknown(name: &str, record: &Record) -> Fault {
    Fault::new(format!("the schema has no field '{name}' in {}; it would be lost", record.name.full))
}

impl ser::SerializeMap for PutEntries<'_> {
    type Ok = ();
    type Error = Fault;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Fault> {
        self.key(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Fault> {
        self.value(value)
    }

    fn end(self) -> Result<(), Fault> {
        self.close()
    }
}

macro_rules! fields {
    ($($trait:ident)*) => {
        $(impl ser::$trait for PutEntries<'_> {
            type Ok = ();
            type Error = Fault;

            #[inline]
            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Fault> {
                self.field(name, value)
            }

            #[inline]
            fn end(self) -> Result<(), Fault> {
                self.close()
            }
        })*
    };
}

fields! { SerializeStruct SerializeStructVariant }
