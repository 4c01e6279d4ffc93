//! The change format of Maxwell's daemon: an update's before image holds only changed columns.

use serde::Serialize;

use flott_schema::{Error, Result};

use super::event::{Event, Partial, TableText, text, time, unknown};
use super::members::{Shortcut, fields};
use super::statements::is_swap_of_tool;
use super::{Change, Operation};
use crate::bad_record::Undecodable;
use crate::json::write_json;

/// Reads a change; `None` if it is not a row change.
pub fn read<'a>(message: &'a str, shortcut: &mut impl Shortcut) -> Result<Option<Event<'a>>, Undecodable> {
    let names = ["data", "old", "type", "database", "table", "ts"];
    let [data, old, kind, database, table, seconds] = shortcut.fields(message, names)?;
    let kind = text(kind)?;
    let is_drop =
        matches!(&*kind, "table-drop" | "database-drop") || kind == "table-alter" && renames(message)?;
    let (operation, before, after) = match &*kind {
        "insert" | "INSERT" => (Operation::Insert, None, data),
        "bootstrap-insert" => (Operation::Snapshot, None, data),
        "update" | "UPDATE" => (Operation::Update, old, data),
        "delete" | "DELETE" => (Operation::Delete, data, None),
        _ if is_drop => (Operation::Truncate, None, None),
        "bootstrap-start" | "bootstrap-complete" => return Ok(None),
        // DDL statements.
        other if other.starts_with("table-") || other.starts_with("database-") => return Ok(None),
        other => return Err(unknown("type", other, "Maxwell")),
    };
    let table = TableText { database: text(database)?, name: text(table)?, ..TableText::default() };
    let time_ms = time(seconds).and_then(|seconds| seconds.checked_mul(1000));
    Ok(Some(Event {
        table,
        time_ms,
        partial: Partial::Before,
        is_drop,
        ..Event::new(message, operation, before, after)
    }))
}

/// Whether a `table-alter` gives its table another name. Maxwell writes one for each pair of a `RENAME TABLE`.
#[cold]
fn renames(message: &str) -> Result<bool, Undecodable> {
    let name = |definition: Option<&str>| -> Result<[String; 2], Undecodable> {
        let [database, table] = fields(definition.unwrap_or("{}"), ["database", "table"])?;
        Ok([text(database)?.into(), text(table)?.into()])
    };
    let [old, new] = fields(message, ["old", "def"])?.map(name);
    let (old, new) = (old?, new?);
    Ok(old != new && !old[1].is_empty() && !new[1].is_empty() && !is_swap_of_tool(&old[1], &new[1]))
}

#[derive(Serialize)]
struct Written<'a, T> {
    database: &'a str,
    table: &'a str,
    r#type: &'static str,
    ts: Option<i64>,
    data: Option<&'a T>,
    #[serde(skip_serializing_if = "Option::is_none")]
    old: Option<&'a T>,
}

/// Appends a change.
pub fn write<T: Serialize>(change: &Change<T>, message: &mut Vec<u8>) -> Result<()> {
    let (kind, old) = match change.operation {
        // Not all readers support initial snapshot rows.
        Operation::Insert | Operation::Snapshot => ("insert", None),
        Operation::Update => ("update", change.before.as_ref()),
        Operation::Delete => ("delete", None),
        Operation::Truncate => {
            return Err(Error::user("Maxwell cannot represent a truncated table")
                .with_remedy("leave such changes out"));
        }
    };
    let written = Written {
        database: &change.table.database,
        table: &change.table.name,
        r#type: kind,
        ts: change.time_ms.map(|time| time.div_euclid(1000)),
        data: change.row(),
        old,
    };
    write_json(&written, message)
}
