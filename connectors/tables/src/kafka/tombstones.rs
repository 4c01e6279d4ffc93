//! Debezium follows each delete with a tombstone. Compaction keeps only that one, whose key must then do for the delete.

use std::collections::HashMap;

use flott_dataflow::key::stable_hash;
use flott_kafka::source::Message;
use flott_types::connector::TableInfo;
use serde_json::Value;

pub struct Tombstones {
    /// The names of the primary key.
    members: Vec<String>,
    /// The offset of the last delete in each partition.
    deletes: HashMap<u64, i64>,
}

fn partition(message: &Message<'_>) -> u64 {
    stable_hash(&(message.topic, message.partition))
}

impl Tombstones {
    pub fn new(table: &TableInfo) -> Self {
        let members = table.primary_key.iter().map(|at| table.columns[*at].name.clone()).collect();
        Tombstones { members, deletes: HashMap::new() }
    }

    pub fn note_delete(&mut self, message: &Message<'_>) {
        self.deletes.insert(partition(message), message.offset);
    }

    fn has_members(&self, key: &str) -> bool {
        let Ok(key) = serde_json::from_str::<Value>(key) else { return false };
        let row = key.get("schema").and(key.get("payload")).unwrap_or(&key);
        self.members.iter().all(|member| !row[member].is_null())
    }

    /// The message that a tombstone stands for, unless that has just been read.
    pub fn lost_delete(&self, tombstone: &Message<'_>) -> Option<String> {
        let key = str::from_utf8(tombstone.key?).ok()?.trim();
        if self.deletes.get(&partition(tombstone)) == Some(&(tombstone.offset - 1)) || !self.has_members(key)
        {
            return None;
        }
        if let Some(payload) = key.strip_prefix(r#"{"schema":null,"payload":"#) {
            return Some(format!(r#"{{"op":"d","before":{payload}"#));
        }
        Some(match key.strip_prefix(r#"{"schema":{"#).and_then(|rest| rest.split_once(r#","payload":"#)) {
            Some((schema, payload)) => format!(
                r#"{{"schema":{{"type":"struct","fields":[{{"field":"before",{schema}]}},"payload":{{"op":"d","before":{payload}}}"#
            ),
            None => format!(r#"{{"op":"d","before":{key}}}"#),
        })
    }
}
