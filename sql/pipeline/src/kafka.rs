//! Kafka as the target of a pipeline: each change is a message in Debezium's or Canal's JSON.
//!
//! The messages leave the pipeline's task as rows, for the sink of the connector `kafka`.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::BooleanArray;
use flott_connector_base::columns::{Builder, Cells, picked};
use flott_connector_base::json::{Json, JsonSettings, Numbers};
use flott_connector_base::mirror::{
    Ddl, Described, Field, Layout, Mirror, MirrorClient, Origin, TableName, Traits,
};
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::{Error, Result};
use flott_types::connector::{TableInfo, Write};
use flott_types::{Column, Type};
use serde_json::json;

use crate::definition::Block;

const TOPIC_CHARS_MAX: usize = 249;

/// Takes rows of a key, a value, a topic, and whether all its partitions get them. It waits under backpressure.
pub type Outlet = Arc<dyn Fn(ChangeBatch) -> Result<()> + Send + Sync>;

/// The options of the sink.
pub struct Topics {
    only: Option<String>,
    /// By the name of each table.
    mapped: BTreeMap<String, String>,
    is_canal: bool,
    /// Whether the rows of a table are spread over the partitions.
    is_hashed: bool,
    table: TableInfo,
}

impl Topics {
    pub fn new(block: &mut Block) -> Result<Self> {
        let servers = block.required("properties.bootstrap.servers")?.value;
        let pair = |pair: &str| {
            pair.rsplit_once(':').map(|(table, topic)| (table.trim().into(), topic.trim().into()))
        };
        let pairs = |text: &str| text.split_terminator(';').map(pair).collect();
        let mapped =
            block.parsed("sink.tableId-to-topic.mapping", "a list like 'db.a:one;db.b:two'", pairs)?;
        block.choice("key.format", &[("json", ())])?;
        block.choice("sink.delivery-guarantee", &[("at-least-once", ()), ("none", ())])?;
        let partitioner =
            block.choice("partition.strategy", &[("all-to-zero", "fixed"), ("hash-by-key", "default")])?;
        let own = [
            ("connector", "kafka"),
            ("properties.bootstrap.servers", &servers),
            ("topic-pattern", ".*"),
            ("key.format", "raw"),
            ("key.fields", "key"),
            ("value.format", "raw"),
            ("value.fields-include", "EXCEPT_KEY"),
            ("sink.partitioner", partitioner.unwrap_or("fixed")),
            ("sink.pin-partition-count", if partitioner == Some("default") { "true" } else { "false" }),
            ("sink.parallelism", "1"),
        ];
        let properties = block
            .take_under("properties.")
            .into_iter()
            .map(|(key, value)| (format!("properties.{key}"), value));
        let table = TableInfo {
            name: "kafka".into(),
            columns: ["key", "value"].map(|name| Column::new(name, Type::String)).into(),
            metadata: vec![Column::new("topic", Type::String), Column::new("all-partitions", Type::Boolean)],
            options: properties.chain(own.map(|(key, value)| (key.into(), value.into()))).collect(),
            ..TableInfo::default()
        };
        Ok(Topics {
            only: block.take("topic").map(|topic| topic.value),
            mapped: mapped.unwrap_or_default(),
            is_canal: block.choice("value.format", &[("debezium-json", false), ("canal-json", true)])?
                == Some(true),
            is_hashed: partitioner == Some("default"),
            table,
        })
    }

    pub fn write(&self) -> Result<Box<dyn Write>> {
        let connector = flott_tables::connectors().into_iter().find(|connector| connector.name() == "kafka");
        connector.ok_or_else(|| Error::internal("the connector 'kafka' is missing"))?.write(&self.table)
    }

    pub fn mirror(self: &Arc<Self>, outlet: Option<Outlet>) -> Arc<dyn Mirror> {
        Arc::new(Stream { topics: self.clone(), outlet })
    }

    fn topic(&self, name: &TableName) -> String {
        let id = name.to_string();
        self.only.as_ref().or(self.mapped.get(&id)).cloned().unwrap_or(id)
    }
}

#[derive(Clone)]
struct Stream {
    topics: Arc<Topics>,
    outlet: Option<Outlet>,
}

impl Mirror for Stream {
    fn traits(&self) -> Traits {
        Traits { is_stream: true, snapshot_rows: 4096, ..Traits::default() }
    }

    fn name(&self, name: &TableName, _is_routed: bool) -> Result<(TableName, String)> {
        let topic = self.topics.topic(name);
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        if topic.len() > TOPIC_CHARS_MAX || !topic.chars().all(is_allowed) {
            return Err(Error::configuration(format!("Kafka takes no topic '{topic}'"))
                .with_remedy("name another with 'topic', 'sink.tableId-to-topic.mapping' or a route"));
        }
        Ok((name.clone(), name.to_string()))
    }

    fn stored(&self, field: &Field, _key_parts: usize) -> Result<(Field, Option<&'static str>)> {
        Ok((Field::new(&field.name, field.ty.clone(), field.ty.to_string()), None))
    }

    fn connect(&self, _writer: usize) -> Result<Box<dyn MirrorClient>> {
        Ok(Box::new(self.clone()))
    }

    fn scan(&self, _table: &Layout, _each: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        Err(Error::unsupported("a topic holds changes, and no table to compare"))
    }
}

/// The keys and values of messages for one topic.
struct Messages([Builder; 2]);

impl Stream {
    fn send(
        &self,
        table: &Layout,
        Messages([mut keys, mut values]): Messages,
        is_for_all: bool,
    ) -> Result<()> {
        let (rows, topic, mut topics) =
            (keys.len(), self.topics.topic(&table.name), Builder::new(&Type::String));
        (0..rows).for_each(|_| topics.text(&topic));
        let outlet =
            self.outlet.as_ref().ok_or_else(|| Error::internal("a topic is written outside a job"))?;
        let for_all = Arc::new(BooleanArray::from(vec![is_for_all; rows]));
        outlet(ChangeBatch::new(rows, vec![keys.finish()?, values.finish()?, topics.finish()?, for_all])?)
    }

    /// What follows the rows and the operation in each message.
    fn ending(&self, Layout { name, columns, key }: &Layout) -> String {
        let (database, table) = (json!(name.schema), json!(name.table));
        let key = json!(Vec::from_iter(key.iter().map(|at| &columns[*at].name)));
        match self.topics.is_canal {
            true => format!(r#""database":{database},"table":{table},"pkNames":{key}}}"#),
            false => format!(r#""source":{{"db":{database},"table":{table}}}}}"#),
        }
    }
}

impl Default for Messages {
    fn default() -> Self {
        Messages([(); 2].map(|()| Builder::new(&Type::String)))
    }
}

impl MirrorClient for Stream {
    fn describe(&mut self, _name: &TableName) -> Result<Option<Described>> {
        Ok(None)
    }

    fn statement(&mut self, name: &TableName, _ddl: &Ddl) -> Result<String> {
        Ok(format!("-- to the topic {}", self.topics.topic(name)))
    }

    fn alter(&mut self, _name: &TableName, _ddl: &Ddl) -> Result<()> {
        Ok(())
    }

    fn write(&mut self, table: &Arc<Layout>, rows: &ChangeBatch, origin: Origin) -> Result<()> {
        let json = Json::new(JsonSettings {
            numbers: Numbers { has_plain_decimals: true, is_legacy: false },
            ..Default::default()
        });
        let mut whole = Cells::of_columns(&table.columns, rows.columns())?;
        let mut key =
            Cells::of_columns(&picked(&table.columns, &table.key), &picked(rows.columns(), &table.key))?;
        let (ending, is_canal, mut messages, mut text) =
            (self.ending(table), self.topics.is_canal, Messages::default(), String::new());
        let kind = |row: usize| (row < rows.len()).then(|| rows.kinds().get(row));
        let mut next = 0;
        while next < rows.len() {
            // A filter may have left half of an update, which the conversion has made a delete or an insert.
            let (old, new, operations) = match (kind(next), kind(next + 1)) {
                (Some(RowKind::UpdateBefore), Some(RowKind::UpdateAfter)) => {
                    (Some(next), Some(next + 1), ["u", "UPDATE"])
                }
                (Some(RowKind::UpdateAfter), _) => (None, Some(next), ["u", "UPDATE"]),
                (Some(RowKind::Insert), _) => {
                    (None, Some(next), [if origin == Origin::Log { "c" } else { "r" }, "INSERT"])
                }
                _ => (Some(next), None, ["d", "DELETE"]),
            };
            let parts = if is_canal {
                [("old", old.filter(|_| new.is_some())), ("data", new.or(old))]
            } else {
                [("before", old), ("after", new)]
            };
            text.clear();
            for ((name, row), mark) in parts.into_iter().zip(["{\"", ",\""]) {
                text.extend([
                    mark,
                    name,
                    "\":",
                    if row.is_none() {
                        "null"
                    } else if is_canal {
                        "["
                    } else {
                        ""
                    },
                ]);
                if let Some(row) = row {
                    json.encode(&mut whole, row, &mut text);
                    text.extend(is_canal.then_some(']'));
                }
            }
            text.extend([
                if is_canal { ",\"type\":\"" } else { ",\"op\":\"" },
                operations[usize::from(is_canal)],
                "\",",
                &ending,
            ]);
            messages.0[1].text(&text);
            text.clear();
            json.encode(&mut key, next, &mut text);
            messages.0[0].text(&text);
            next = new.unwrap_or(next) + 1;
        }
        self.send(table, messages, false)
    }

    fn clear(&mut self, table: &Layout) -> Result<()> {
        let head = if self.topics.is_canal {
            r#"{"old":null,"data":null,"type":"TRUNCATE","#
        } else {
            r#"{"before":null,"after":null,"op":"t","#
        };
        let mut messages = Messages::default();
        messages.0[0].text("{}");
        messages.0[1].text(&format!("{head}{}", self.ending(table)));
        self.send(table, messages, self.topics.is_hashed)
    }
}
