//! Canal's change format: several rows per message; an update's before images hold only changed columns.

use serde::Serialize;

use flott_schema::Result;

use super::event::{Event, Partial, TableText, text, time, unknown};
use super::members::Shortcut;
use super::statements::{Named, disturbed};
use super::{Change, Operation};
use crate::bad_record::Undecodable;
use crate::json::write_json;

/// Reads a change; `None` if it is not a row change.
pub fn read<'a>(message: &'a str, shortcut: &mut impl Shortcut) -> Result<Option<Event<'a>>, Undecodable> {
    let names = ["data", "old", "type", "database", "table", "es", "ts", "mysqlType", "sql"];
    let [data, old, kind, database, table, changed, written, types, sql] = shortcut.fields(message, names)?;
    let kind = text(kind)?;
    // The message names only the statement's first table, and a rename's new name.
    let disturbed = if matches!(data, None | Some("[]")) { disturbed(&text(sql)?) } else { Vec::new() };
    let is_drop = kind == "ERASE" || !disturbed.is_empty();
    let (operation, before, after) = match &*kind {
        "INSERT" | "insert" => (Operation::Insert, None, data),
        "UPDATE" | "update" => (Operation::Update, old, data),
        "DELETE" | "delete" => (Operation::Delete, data, None),
        "TRUNCATE" => (Operation::Truncate, None, None),
        _ if is_drop => (Operation::Truncate, None, None),
        // The text of a statement, or a change of the schema.
        "QUERY" | "CREATE" | "ALTER" | "CINDEX" | "DINDEX" => return Ok(None),
        other if matches!(data, None | Some("[]")) && !other.is_empty() => return Ok(None),
        other => return Err(unknown("type", other, "Canal")),
    };
    let table = TableText { database: text(database)?, name: text(table)?, ..TableText::default() };
    let named = |(database, name): Named| TableText {
        database: database.map_or_else(|| table.database.clone(), Into::into),
        name: name.into(),
        ..TableText::default()
    };
    let other_tables = disturbed.into_iter().map(named).collect();
    let time_ms = time(changed).or(time(written));
    Ok(Some(Event {
        table,
        other_tables,
        time_ms,
        partial: Partial::Before,
        is_drop,
        // A topic may have more tables than schemas are kept, and only those with bytes need one.
        schema: types
            .filter(|types| ["binary", "blob", "BINARY", "BLOB"].iter().any(|word| types.contains(word))),
        ..Event::new(message, operation, before, after)
    }))
}

#[derive(Serialize)]
struct Written<'a, T> {
    data: Option<[&'a T; 1]>,
    old: Option<[&'a T; 1]>,
    database: &'a str,
    table: &'a str,
    es: Option<i64>,
    ts: Option<i64>,
    #[serde(rename = "isDdl")]
    is_ddl: bool,
    r#type: &'static str,
}

/// Appends a change.
pub fn write<T: Serialize>(change: &Change<T>, message: &mut Vec<u8>) -> Result<()> {
    let (kind, old) = match change.operation {
        Operation::Insert | Operation::Snapshot => ("INSERT", None),
        Operation::Update => ("UPDATE", change.before.as_ref()),
        Operation::Delete => ("DELETE", None),
        Operation::Truncate => ("TRUNCATE", None),
    };
    let written = Written {
        data: change.row().map(|row| [row]),
        old: old.map(|row| [row]),
        database: &change.table.database,
        table: &change.table.name,
        es: change.time_ms,
        ts: change.time_ms,
        is_ddl: change.operation == Operation::Truncate,
        r#type: kind,
    };
    write_json(&written, message)
}
