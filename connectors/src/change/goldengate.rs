//! Changes as Oracle GoldenGate writes them with its JSON formatter (`op_type` and the rows `before` and `after`).

use serde::Serialize;

use flott_schema::Result;

use super::event::{Event, Partial, TableText, text, unknown};
use super::members::Shortcut;
use super::times::{parse_utc, utc_text};
use super::{Change, Operation};
use crate::bad_record::Undecodable;
use crate::json::write_json;

/// Reads a change.
pub fn read<'a>(message: &'a str, shortcut: &mut impl Shortcut) -> Result<Option<Event<'a>>, Undecodable> {
    let names = ["before", "after", "op_type", "op_ts", "table"];
    let [before, after, kind, time, table] = shortcut.fields(message, names)?;
    let name = text(table)?;
    // The name is qualified by the owner, optionally preceded by the pluggable database.
    let mut parts = name.rsplitn(3, '.').map(|part| part.to_string().into());
    let mut part = || parts.next().unwrap_or_default();
    let table = TableText { name: part(), schema: part(), database: part() };
    let time_ms = parse_utc(&text(time)?);
    let operation = match &*text(kind)? {
        "I" => Operation::Insert,
        "U" => Operation::Update,
        "D" => Operation::Delete,
        "T" => Operation::Truncate,
        other => return Err(unknown("op_type", other, "GoldenGate")),
    };
    Ok(Some(Event {
        table,
        time_ms,
        partial: Partial::After,
        ..Event::new(message, operation, before, after)
    }))
}

#[derive(Serialize)]
struct Written<'a, T> {
    table: String,
    op_type: &'static str,
    op_ts: Option<String>,
    before: &'a Option<T>,
    after: &'a Option<T>,
}

/// Appends a change.
pub fn write<T: Serialize>(change: &Change<T>, message: &mut Vec<u8>) -> Result<()> {
    let written = Written {
        table: change.table.to_string(),
        op_type: match change.operation {
            Operation::Insert | Operation::Snapshot => "I",
            Operation::Update => "U",
            Operation::Delete => "D",
            Operation::Truncate => "T",
        },
        op_ts: change.time_ms.map(|time| utc_text(time, 3, ' ')),
        before: &change.before,
        after: &change.after,
    };
    write_json(&written, message)
}
