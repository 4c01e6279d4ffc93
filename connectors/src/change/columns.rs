//! Column types that the values do not reveal, from the schemas that Kafka Connect embeds in messages.

use std::collections::HashMap;
use std::rc::Rc;

use serde::Deserialize;

use crate::bad_record::Undecodable;

/// Schema cache capacity; a topic has one schema per table.
const KEPT_MAX: usize = 32;

/// A value's logical type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// No conversion.
    #[default]
    Plain,
    /// A binary decimal with this scale.
    Decimal(i32),
    /// A decimal that carries its own scale.
    VariableDecimal,
    /// Days since 1970.
    Date,
    /// A time of day, with this many fractional-second digits.
    Time(u32),
    /// Time since 1970, with this many fractional-second digits.
    Timestamp(u32),
}

/// The columns whose values do not reveal their type.
pub type Columns = HashMap<String, Kind>;

/// A cache of the schemas seen in messages.
pub struct Schemas {
    /// Columns declared by the program, for messages without a schema.
    declared: Rc<Columns>,
    /// Most recently used first.
    kept: Vec<(String, Rc<Columns>)>,
}

impl Schemas {
    /// Starts with the program's declared columns.
    pub fn new(declared: Columns) -> Self {
        Schemas { declared: Rc::new(declared), kept: Vec::new() }
    }

    /// The program's declared columns.
    pub fn declared(&self) -> Rc<Columns> {
        self.declared.clone()
    }

    /// The columns of a schema.
    pub fn columns(&mut self, schema: &str) -> Result<Rc<Columns>, Undecodable> {
        // Each message repeats the schema of its table.
        if let Some(at) = self.kept.iter().position(|(kept, _)| kept == schema) {
            self.kept[..=at].rotate_right(1);
            return Ok(self.kept[0].1.clone());
        }
        let read: Schema =
            serde_json::from_str(schema).map_err(|error| Undecodable(format!("field 'schema': {error}")))?;
        let mut columns = Columns::clone(&self.declared);
        columns.extend(read.row().iter().filter_map(|field| Some((field.field.clone()?, field.kind()?))));
        let columns = Rc::new(columns);
        self.kept.truncate(KEPT_MAX - 1);
        self.kept.insert(0, (schema.to_string(), columns.clone()));
        Ok(columns)
    }
}

/// A Kafka Connect schema, or one of its fields.
#[derive(Deserialize)]
struct Schema {
    name: Option<String>,
    field: Option<String>,
    #[serde(default)]
    fields: Vec<Schema>,
    #[serde(default)]
    parameters: HashMap<String, String>,
}

impl Schema {
    /// The row's columns. For a change, those of `after`, which match those of `before`.
    fn row(&self) -> &[Schema] {
        let is_change = self.fields.iter().any(|field| field.field.as_deref() == Some("op"));
        let after = self.fields.iter().find(|field| is_change && field.field.as_deref() == Some("after"));
        &after.unwrap_or(self).fields
    }

    fn kind(&self) -> Option<Kind> {
        Some(match self.name.as_deref()? {
            "org.apache.kafka.connect.data.Decimal" => {
                Kind::Decimal(self.parameters.get("scale")?.parse().ok()?)
            }
            "io.debezium.data.VariableScaleDecimal" => Kind::VariableDecimal,
            "io.debezium.time.Date" | "org.apache.kafka.connect.data.Date" => Kind::Date,
            "io.debezium.time.Time" | "org.apache.kafka.connect.data.Time" => Kind::Time(3),
            "io.debezium.time.MicroTime" => Kind::Time(6),
            "io.debezium.time.NanoTime" => Kind::Time(9),
            "io.debezium.time.Timestamp" | "org.apache.kafka.connect.data.Timestamp" => Kind::Timestamp(3),
            "io.debezium.time.MicroTimestamp" => Kind::Timestamp(6),
            "io.debezium.time.NanoTimestamp" => Kind::Timestamp(9),
            _ => return None,
        })
    }
}
