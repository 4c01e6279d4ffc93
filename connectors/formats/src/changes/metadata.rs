//! The metadata of changes, with Flink's keys.

use flott_connectors::change::untyped::{Shortcut, Tool};
use flott_connectors::json::Parser;
use flott_types::{Type, ZoneId, text};

use crate::columns::Builder;
use crate::json::Json;
use crate::quick::{Outline, Outlined};

/// The most keys that one tool has.
const KEYS_MAX: usize = 7;

/// A key, its path in the message, and how it is written.
pub type Metadata = (&'static str, &'static [&'static str], Form);

#[derive(Clone, Copy)]
pub enum Form {
    Value,
    /// Time since 1970, with the milliseconds per unit.
    Epoch(i64),
    /// A date and time in UTC, without a zone.
    Utc,
    /// The schema in Kafka Connect's envelope.
    Schema,
}

pub fn of(tool: Tool) -> &'static [Metadata] {
    use Form::*;
    match tool {
        Tool::Debezium => &[
            ("value.schema", &[], Schema),
            ("value.ingestion-timestamp", &["ts_ms"], Epoch(1)),
            ("value.source.timestamp", &["source", "ts_ms"], Epoch(1)),
            ("value.source.database", &["source", "db"], Value),
            ("value.source.schema", &["source", "schema"], Value),
            ("value.source.table", &["source", "table"], Value),
            ("value.source.properties", &["source"], Value),
        ],
        Tool::Canal => &[
            ("value.database", &["database"], Value),
            ("value.table", &["table"], Value),
            ("value.sql-type", &["sqlType"], Value),
            ("value.pk-names", &["pkNames"], Value),
            ("value.ingestion-timestamp", &["ts"], Epoch(1)),
            ("value.event-timestamp", &["es"], Epoch(1)),
        ],
        Tool::Maxwell => &[
            ("value.database", &["database"], Value),
            ("value.table", &["table"], Value),
            ("value.primary-key-columns", &["primary_key_columns"], Value),
            ("value.ingestion-timestamp", &["ts"], Epoch(1000)),
        ],
        Tool::GoldenGate => &[
            ("value.table", &["table"], Value),
            ("value.primary-keys", &["primary_keys"], Value),
            ("value.ingestion-timestamp", &["current_ts"], Utc),
            ("value.event-timestamp", &["op_ts"], Utc),
        ],
        Tool::Dms => &[],
    }
}

/// Finds the wanted metadata in one pass over a message, and one over Debezium's `source`.
#[derive(Clone, Default)]
pub struct Finder {
    /// For each column, with the depth of its value and its place among the `names` there.
    columns: Vec<(Metadata, usize, usize)>,
    names: [[&'static str; KEYS_MAX]; 2],
    /// The place of the member with the inner names.
    inner: Option<usize>,
    outlines: [Outline; 2],
}

/// The schema of a message, and its members at both depths.
pub type Found<'a> = (Option<&'a str>, [[Option<&'a str>; KEYS_MAX]; 2]);

impl Finder {
    pub fn new(all: &[Metadata]) -> Self {
        let mut finder = Finder::default();
        for &metadata in all {
            let mut place = None;
            for (names, name) in finder.names.iter_mut().zip(metadata.1) {
                let at = names.iter().take_while(|own| !own.is_empty() && *own != name).count();
                names[at] = name;
                finder.inner = place.replace(at).or(finder.inner);
            }
            finder.columns.push((metadata, metadata.1.len().saturating_sub(1), place.unwrap_or(0)));
        }
        finder
    }

    pub fn find<'a>(
        &mut self,
        body: &'a str,
        schema: Option<&'a str>,
        json: &mut Json,
        is_quick: bool,
    ) -> Result<Found<'a>, String> {
        let mut members = |depth: usize, object| {
            let mut shortcut = Outlined(is_quick.then_some(&mut self.outlines[depth]), json);
            shortcut.fields(object, self.names[depth]).map_err(|why| format!("metadata: {}", why.0))
        };
        let outer = members(0, body)?;
        let inner = self.inner.and_then(|at| outer[at]).map(|object| members(1, object)).transpose()?;
        Ok((schema, [outer, inner.unwrap_or_default()]))
    }

    /// Appends a value to each column.
    pub fn append(
        &self,
        (schema, members): &Found<'_>,
        json: &mut Json,
        zone: ZoneId,
        columns: &mut [Builder],
    ) -> Result<(), String> {
        for (((key, _, form), depth, at), column) in self.columns.iter().zip(columns) {
            match if matches!(form, Form::Schema) { *schema } else { members[*depth][*at] } {
                Some(value) => read(value, *form, json, zone, column)
                    .map_err(|why| format!("metadata '{key}': {why}"))?,
                None => column.null(),
            }
        }
        Ok(())
    }
}

fn read(value: &str, form: Form, json: &mut Json, zone: ZoneId, column: &mut Builder) -> Result<(), String> {
    let appended = match form {
        Form::Value | Form::Schema => return json.value(&mut Parser::new(value), column),
        Form::Epoch(unit_ms) => {
            value.parse().ok().and_then(|time| column.instant_ms(unit_ms.checked_mul(time)?, zone))
        }
        Form::Utc => utc(value.trim_matches('"'), zone, column),
    };
    appended.ok_or_else(|| column.misfit(value))
}

fn utc(time: &str, zone: ZoneId, column: &mut Builder) -> Option<()> {
    let micros = text::parse_timestamp(time.trim_end_matches('Z'), 6)?;
    let (seconds, nanos) = text::split_timestamp(micros, 6);
    match column.ty {
        Type::Timestamp(_) => column.timestamp(seconds + text::zone_offset(seconds, zone), nanos),
        Type::TimestampLtz(_) => column.timestamp(seconds, nanos),
        _ => column.integer(micros.div_euclid(1000)),
    }
}
