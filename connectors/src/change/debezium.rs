//! Debezium's change format, with or without Kafka Connect's schema envelope.

use std::rc::Rc;

use serde::Serialize;

use flott_schema::Result;

use super::columns::{Columns, Schemas};
use super::event::{Event, Partial, TableText, text, time, unknown};
use super::members::{Members, fields, not_null};
use super::{Change, Operation};
use crate::bad_record::Undecodable;
use crate::json::write_json;

/// Unwraps a Kafka Connect envelope into its payload (`None` if empty) and column types. A message without an
/// envelope is returned as is.
pub fn open<'a>(
    message: &'a str,
    schemas: &mut Schemas,
) -> Result<(Option<&'a str>, Rc<Columns>), Undecodable> {
    let (mut schema, mut payload) = (None, None);
    let mut members = Members::of_object(message)?;
    while let Some((name, raw)) = members.next_field()? {
        match &*name {
            "schema" if schema.is_none() => schema = Some(raw),
            "payload" if payload.is_none() => payload = Some(raw),
            _ => return Ok((Some(message), schemas.declared())),
        }
    }
    match (schema, payload) {
        (Some(schema), Some(payload)) => {
            let columns = match not_null(schema) {
                Some(schema) => schemas.columns(schema)?,
                None => schemas.declared(),
            };
            Ok((not_null(payload), columns))
        }
        _ => Ok((Some(message), schemas.declared())),
    }
}

/// Reads a change; `None` if it is not a row change.
pub fn read<'a>(message: &'a str, schemas: &mut Schemas) -> Result<Option<Event<'a>>, Undecodable> {
    let (Some(body), columns) = open(message, schemas)? else { return Ok(None) };
    let (mut before, mut after, mut operation, mut written) = (None, None, "".into(), None);
    let (mut table, mut time_ms, mut is_of_schema) = (TableText::default(), None, false);
    let mut members = Members::of_object(body)?;
    while let Some((name, raw)) = members.next_field()? {
        match &*name {
            "before" => before = not_null(raw),
            "after" => after = not_null(raw),
            "op" => operation = text(not_null(raw))?,
            "ts_ms" => written = time(Some(raw)),
            "source" if raw.starts_with('{') => (table, time_ms) = read_source(raw)?,
            "ddl" => is_of_schema = true,
            _ => {}
        }
    }
    let operation = match &*operation {
        "c" => Operation::Insert,
        "r" => Operation::Snapshot,
        "u" => Operation::Update,
        "d" => Operation::Delete,
        "t" => Operation::Truncate,
        // Skip messages written to PostgreSQL's log, and schema changes.
        "m" => return Ok(None),
        "" if is_of_schema => return Ok(None),
        other => return Err(unknown("op", other, "Debezium")),
    };
    // The database's timestamp, or else the time when Debezium read the change.
    let time_ms = time_ms.or(written);
    Ok(Some(Event { operation, table, time_ms, before, after, partial: Partial::Neither, columns }))
}

fn read_source(source: &str) -> Result<(TableText<'_>, Option<i64>), Undecodable> {
    let [db, schema, table, collection, time_ms] =
        fields(source, ["db", "schema", "table", "collection", "ts_ms"])?;
    let name = text(table.or(collection))?;
    Ok((TableText { database: text(db)?, schema: text(schema)?, name }, time(time_ms)))
}

#[derive(Serialize)]
struct Written<'a, T> {
    before: &'a Option<T>,
    after: &'a Option<T>,
    source: Source<'a>,
    op: &'static str,
    ts_ms: Option<i64>,
}

#[derive(Serialize)]
struct Source<'a> {
    ts_ms: Option<i64>,
    db: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    schema: &'a str,
    table: &'a str,
}

/// Appends a change.
pub fn write<T: Serialize>(change: &Change<T>, message: &mut Vec<u8>) -> Result<()> {
    let op = match change.operation {
        Operation::Insert => "c",
        Operation::Snapshot => "r",
        Operation::Update => "u",
        Operation::Delete => "d",
        Operation::Truncate => "t",
    };
    let (table, ts_ms) = (&change.table, change.time_ms);
    let source = Source { ts_ms, db: &table.database, schema: &table.schema, table: &table.name };
    write_json(&Written { before: &change.before, after: &change.after, source, op, ts_ms }, message)
}
