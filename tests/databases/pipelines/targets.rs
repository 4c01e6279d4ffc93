//! The sinks, each read by other means than Flott's.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::servers::database::Database;
use crate::servers::iceberg::Iceberg;
use crate::servers::kafka::Kafka;
use crate::servers::{clickhouse, search};

#[derive(Clone)]
pub enum Target {
    Jdbc(Database),
    ClickHouse(clickhouse::Database),
    Search(search::Index),
    Iceberg(&'static Iceberg, String),
    /// One topic for all tables.
    Kafka(&'static Kafka, String),
}

impl Target {
    /// What its tables have before their names.
    pub fn name(&self) -> &str {
        match self {
            Target::Jdbc(Database { name, .. })
            | Target::ClickHouse(clickhouse::Database { name, .. })
            | Target::Search(search::Index { name, .. })
            | Target::Iceberg(_, name)
            | Target::Kafka(_, name) => name,
        }
    }

    pub fn database(&self) -> &Database {
        let Target::Jdbc(database) = self else { panic!("the target is no database") };
        database
    }

    /// The block `sink` of a file.
    pub fn sink(&self) -> String {
        match self {
            Target::Jdbc(db) => format!(
                "  type: jdbc\n  url: {}\n  username: {}\n  password: {}",
                db.url(),
                db.user,
                db.password
            ),
            Target::ClickHouse(db) => format!("  type: clickhouse\n  url: {}", db.url()),
            Target::Search(index) => format!("  type: elasticsearch\n  hosts: {}", index.url()),
            Target::Kafka(broker, topic) => {
                format!("  type: kafka\n  properties.bootstrap.servers: {}\n  topic: {topic}", broker.address)
            }
            Target::Iceberg(server, _) => {
                format!(
                    "  type: iceberg\n  catalog.properties.type: rest\n  catalog.properties.uri: {}\n  sink.commit.interval: 500 ms",
                    server.uri()
                )
            }
        }
    }

    /// Sorted, like `1|text|NULL`. `None` while the table or a column is missing.
    pub fn rows(&self, table: &str, columns: &str) -> Option<Vec<String>> {
        let name = format!("{}.{table}", self.name());
        let text = |row: &Value| {
            let cell = |column| match &row[column] {
                Value::Null => "NULL".into(),
                Value::String(text) => text.clone(),
                other => other.to_string(),
            };
            Vec::from_iter(columns.split(", ").map(cell)).join("|")
        };
        let mut rows = match self {
            Target::Jdbc(db) => db.try_rows(&format!("SELECT {columns} FROM {name}")).ok()?,
            Target::ClickHouse(db) => {
                let found = db.rows(&format!(
                    "SELECT name FROM system.columns WHERE database = '{}' AND table = '{table}'",
                    db.name
                ));
                columns.split(", ").all(|column| found.iter().any(|own| own == column)).then_some(())?;
                db.rows(&format!("SELECT {columns} FROM {name} FINAL"))
            }
            Target::Search(index) => {
                index.named(&name).documents().iter().map(|(_, row)| text(row)).collect()
            }
            Target::Kafka(broker, topic) => replayed(broker, topic, table).values().map(text).collect(),
            Target::Iceberg(server, namespace) => {
                let agent = ureq::Agent::config_builder().proxy(None).build().new_agent();
                agent
                    .get(format!("{}/v1/namespaces/{namespace}/tables/{table}", server.uri()))
                    .call()
                    .ok()?;
                server.rows(&name).iter().map(text).collect()
            }
        };
        rows.sort();
        Some(rows)
    }
}

/// The rows by their `id`, as a consumer has them after all messages.
fn replayed(broker: &Kafka, topic: &str, table: &str) -> BTreeMap<String, Value> {
    let (mut rows, stored) = (BTreeMap::new(), broker.stored(topic, "read_committed"));
    let messages =
        stored.iter().map(|one| serde_json::from_str::<Value>(one.value.as_ref().unwrap()).unwrap());
    for message in messages.filter(|message| message["source"]["table"] == table) {
        if message["op"] == "t" {
            rows.clear();
        }
        rows.remove(&message["before"]["id"].to_string());
        if !message["after"].is_null() {
            rows.insert(message["after"]["id"].to_string(), message["after"].clone());
        }
    }
    rows
}
