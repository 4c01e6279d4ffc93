//! Avro files as Iceberg uses them: fields are found by id and not by name, and the header has entries of Iceberg.
//!
//! `flott-avro` reads and writes them with a [physical schema](PhysicalSchema), which has the same encoding as the file's.

use std::collections::HashMap;

pub use flott_avro::Value;
use flott_avro::container::{Fields, Header, Names, read_values};
use flott_avro::{AvroFileEncoder, Schema};
use flott_connectors::file_sink::Encoder;
use serde_json::{Value as Json, json};

/// Limits the types of a schema, with each use of a named one counted in full.
const TYPES_MAX: usize = 10_000;

/// Says what is wrong with a file.
pub type Parsed<T> = Result<T, String>;

/// A record that was read. A field that it lacks, or that has another type, gives nothing.
#[derive(Clone, Copy)]
pub struct Record<'a>(pub &'a Value);

impl<'a> Record<'a> {
    pub fn field(self, id: i32) -> Option<&'a Value> {
        Some(self.0.as_record()?.iter().find(|(name, _)| name.parse() == Ok(id))?.1)
    }

    /// Reads a field that must be there.
    pub fn require<T>(self, id: i32, read: fn(Self, i32) -> Option<T>) -> Parsed<T> {
        read(self, id).ok_or_else(|| format!("the field with the id {id} is missing or of another type"))
    }

    pub fn long(self, id: i32) -> Option<i64> {
        self.field(id)?.as_i64()
    }

    pub fn int(self, id: i32) -> Option<i32> {
        self.long(id)?.try_into().ok()
    }

    pub fn boolean(self, id: i32) -> Option<bool> {
        self.field(id)?.as_bool()
    }

    pub fn bytes(self, id: i32) -> Option<Vec<u8>> {
        self.field(id)?.as_bytes().map(Vec::from)
    }

    pub fn string(self, id: i32) -> Option<String> {
        String::from_utf8(self.bytes(id)?).ok()
    }

    pub fn items(self, id: i32) -> std::slice::Iter<'a, Value> {
        self.field(id).and_then(Value::as_list).unwrap_or_default().iter()
    }
}

/// A field is named by its id, or by its position if it has no id of its own.
fn field_names(ids: &[Option<i64>]) -> impl Iterator<Item = String> {
    ids.iter().enumerate().map(|(at, id)| match id {
        Some(number) if !ids[..at].contains(id) => number.to_string(),
        _ => format!("_{at}"),
    })
}

/// A record to write. Fields that the schema lacks are left out.
pub fn row(fields: impl IntoIterator<Item = (i32, Value)>) -> Value {
    let (ids, values): (Vec<_>, _) =
        fields.into_iter().map(|(id, value)| (Some(i64::from(id)), value)).unzip();
    Value::Record(Fields::new(Names::new(field_names(&ids)), values))
}

/// The records of a map whose keys have the id `key_id`. Its values have the next id.
pub fn pairs(key_id: i32, entries: impl Iterator<Item = (i32, Value)>) -> Vec<Value> {
    let names = Names::new([key_id, key_id + 1].map(|id| id.to_string()));
    entries.map(|(key, value)| Value::Record(Fields::new(names.clone(), vec![key.into(), value]))).collect()
}

pub fn text(text: &str) -> Value {
    Value::Bytes(text.into())
}

/// The schema of a required field.
pub fn field(id: i32, name: &str, kind: impl Into<Json>) -> Json {
    json!({"name": name, "type": kind.into(), "field-id": id})
}

/// The schema of a field that may be null.
pub fn optional(id: i32, name: &str, kind: impl Into<Json>) -> Json {
    json!({"name": name, "type": ["null", kind.into()], "default": null, "field-id": id})
}

pub fn record(name: &str, fields: Vec<Json>) -> Json {
    json!({"type": "record", "name": name, "fields": fields})
}

pub fn list(element_id: i32, items: impl Into<Json>) -> Json {
    json!({"type": "array", "items": items.into(), "element-id": element_id})
}

/// A whole file.
pub fn write_file(
    schema: &Json,
    header: &[(&str, String)],
    records: impl Iterator<Item = Parsed<Value>>,
) -> Parsed<Vec<u8>> {
    let metadata = header.iter().map(|(key, value)| (key.to_string(), value.clone())).collect();
    let mut encoder = AvroFileEncoder::new(PhysicalSchema::of(schema)?).header(schema.to_string(), metadata);
    let mut file = Vec::new();
    for record in records {
        encoder.encode(&[record?], false, &mut file).map_err(|error| error.to_string())?;
    }
    Encoder::<Value>::end_file(&mut encoder, &mut file).map_err(|error| error.to_string())?;
    Ok(file)
}

/// Reads a whole file, and converts each record.
pub fn read_file<T>(mut file: &[u8], mut convert: impl FnMut(Record<'_>) -> Parsed<T>) -> Parsed<Vec<T>> {
    let header = Header::read(&mut file)?;
    let schema = serde_json::from_str(&header.schema).map_err(|error| format!("its schema: {error}"))?;
    let mut records = Vec::new();
    let take = |value: Value| convert(Record(&value)).map(|record| records.push(record));
    read_values(&header, &PhysicalSchema::of(&schema)?, file, take)?;
    Ok(records)
}

/// Names each field by its id, and keeps only the encoding of each type: text is bytes, and a date is a number. The
/// table's metadata says what a value means. Types get new names, so a file may define one name twice.
#[derive(Default)]
struct PhysicalSchema {
    /// What each name of the file has become, with the number of types in it.
    named: HashMap<String, (Json, usize)>,
    count: usize,
}

impl PhysicalSchema {
    fn of(schema: &Json) -> Parsed<Schema> {
        let physical = PhysicalSchema::default().convert(schema)?;
        physical.to_string().parse::<Schema>().map_err(|error| error.to_string())
    }

    fn convert(&mut self, schema: &Json) -> Parsed<Json> {
        let before = self.count;
        self.count += 1;
        if self.count > TYPES_MAX {
            return Err(format!("its schema has more than {TYPES_MAX} types"));
        }
        if let Json::Array(branches) = schema {
            return branches.iter().map(|branch| self.convert(branch)).collect();
        }
        let short = |name: &str| name.rsplit('.').next().unwrap_or(name).to_string();
        let physical = match schema.as_str().or(schema["type"].as_str()).unwrap_or_default() {
            kind @ ("null" | "boolean" | "float" | "double") => kind.into(),
            "int" | "long" | "enum" => "long".into(),
            "bytes" | "string" => "bytes".into(),
            "fixed" => json!({"type": "fixed", "name": format!("fixed{before}"), "size": schema["size"]}),
            "array" => json!({"type": "array", "items": self.convert(&schema["items"])?}),
            "map" => json!({"type": "map", "values": self.convert(&schema["values"])?}),
            "record" => {
                let fields = schema["fields"].as_array().ok_or("a record lacks its fields")?;
                let ids: Vec<_> = fields.iter().map(|field| field["field-id"].as_i64()).collect();
                let fields = fields.iter().zip(field_names(&ids));
                let fields = fields
                    .map(|(field, name)| Ok(json!({"name": name, "type": self.convert(&field["type"])?})));
                record(&format!("record{before}"), fields.collect::<Parsed<_>>()?)
            }
            name => {
                let (physical, count) =
                    self.named.get(&short(name)).ok_or(format!("'{name}' is no type of Avro"))?;
                self.count += count;
                return Ok(physical.clone());
            }
        };
        if let Some(name) = schema["name"].as_str() {
            let reference = physical.get("name").unwrap_or(&physical).clone();
            self.named.insert(short(name), (reference, self.count - before));
        }
        Ok(physical)
    }
}
