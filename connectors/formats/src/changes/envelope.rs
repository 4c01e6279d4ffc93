//! Debezium's messages repeat their schema, which is most of their bytes. One that begins like the last needs no look at it.

use flott_connectors::change::untyped::Columns;

use super::values::read_column;
use crate::columns::Rows;
use crate::json::Json;
use crate::quick::{General, Quick};

const BEFORE_SCHEMA: &str = r#"{"schema":"#;
const BEFORE_PAYLOAD: &str = r#","payload":"#;

/// What the last message that the general decoder read had around its change.
#[derive(Clone, Default)]
pub struct Envelope {
    quick: Quick,
    /// All before the payload; empty without a schema. `None` until a message has been read.
    start: Option<String>,
    columns: Columns,
    is_special: Vec<bool>,
}

impl Envelope {
    /// Appends the rows of a message and returns its payload, or prepares `rows` for the general decoder.
    #[inline]
    pub fn read<'a>(&mut self, json: &mut Json, message: &'a str, rows: &mut Rows) -> Option<&'a str> {
        let Envelope { quick, start, columns, is_special } = self;
        let change = match start.as_deref() {
            None => None,
            Some("") => Some(message),
            Some(start) => message.strip_prefix(start).and_then(|rest| rest.strip_suffix('}')),
        };
        let general = General {
            read: &|json, parser, column, name| read_column(json, parser, column, name, columns),
            is_special,
        };
        if change.is_some_and(|change| quick.debezium(json, change, rows, &general)) {
            return change;
        }
        rows.row.align();
        None
    }

    /// The schema of the messages that [`Self::read`] takes.
    pub fn schema(&self) -> Option<&str> {
        self.start.as_ref()?.strip_prefix(BEFORE_SCHEMA)?.strip_suffix(BEFORE_PAYLOAD)
    }

    /// Takes note of a message with this schema, from which `columns` follow.
    pub fn learn(&mut self, message: &str, schema: Option<&str>, columns: &Columns, rows: &Rows) {
        let len = match schema {
            None => Some(0),
            Some(schema) => [BEFORE_SCHEMA, schema, BEFORE_PAYLOAD]
                .into_iter()
                .try_fold(message, str::strip_prefix)
                .map(|rest| message.len() - rest.len()),
        };
        let Some(start) = len.map(|len| &message[..len]).filter(|start| self.start.as_deref() != Some(start))
        else {
            return;
        };
        let fields = rows.row.names.iter().zip(&rows.row.children);
        let is_special = fields
            .map(|(name, field)| columns.contains_key(name) || field.ty.is_nested() && !columns.is_empty());
        (self.start, self.columns, self.is_special) =
            (Some(start.into()), columns.clone(), is_special.collect());
    }
}
