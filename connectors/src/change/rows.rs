//! Messages from CDC tools that hold plain rows instead of changes.

use std::marker::PhantomData;

use derive_where::derive_where;
use serde::Serialize;
use serde::de::DeserializeOwned;

use flott_dataflow::batch::Record;
use flott_schema::Result;

use super::columns::{Columns, Kind, Schemas};
use super::members::{Members, not_null};
use super::row::Row;
use crate::bad_record::Undecodable;
use crate::json::{without_mark, write_json};
use crate::message::{MessageDecoder, MessageEncoder, MessageFormat, Taken};

/// Each message is a plain row, with or without Kafka Connect's schema envelope: Debezium's message keys, its
/// messages after `ExtractNewRecordState`, and the output of other Kafka Connect connectors. Values are read
/// as in [`ChangeMessages`](super::ChangeMessages). Rows are written without a schema. Blank messages, such
/// as tombstones, produce no record.
///
/// ```
/// use flott_connectors::change::RowMessages;
/// use flott_connectors::message::{MessageDecoder, MessageFormat};
/// let mut keys = Vec::new();
/// let key = br#"{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"}]},"payload":{"id":1001}}"#;
/// RowMessages::<(u32,)>::new().decoder().unwrap().decode(key, &mut keys).unwrap();
/// assert_eq!(keys, [(1001,)]);
/// ```
#[derive_where(Clone, Default)]
pub struct RowMessages<T> {
    columns: Columns,
    row: PhantomData<fn() -> T>,
}

impl<T> RowMessages<T> {
    /// Rows with no declared column types.
    pub fn new() -> Self {
        Self::default()
    }

    /// Declares a column as a binary decimal with scale `digits`. Needed for messages without a schema.
    pub fn decimal(mut self, column: &str, digits: u16) -> Self {
        self.columns.insert(column.to_string(), Kind::Decimal(digits.into()));
        self
    }
}

impl<T: Record> MessageFormat for RowMessages<T> {
    type Record = T;
    type Decoder = RowDecoder<T>;

    fn decoder(&self) -> Result<RowDecoder<T>> {
        Ok(RowDecoder { schemas: Schemas::new(self.columns.clone()), row: PhantomData })
    }
}

/// Decodes rows.
pub struct RowDecoder<T> {
    schemas: Schemas,
    row: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned + 'static> MessageDecoder for RowDecoder<T> {
    type Record = T;

    fn decode(&mut self, message: &[u8], records: &mut Vec<T>) -> Result<Taken, Undecodable> {
        let message = std::str::from_utf8(without_mark(message)).map_err(Undecodable::not_utf8)?;
        if message.trim_ascii_start().is_empty() {
            return Ok(Taken::Yes);
        }
        let (schema, payload) = envelope(message)?.unwrap_or(("null", message));
        if let Some(whole) = not_null(payload) {
            records
                .push(Row { whole, changed: None, columns: self.schemas.columns(not_null(schema))? }.read()?);
        }
        Ok(Taken::Yes)
    }
}

/// The schema and payload of Kafka Connect's envelope. With any other member, the message is a row.
fn envelope(message: &str) -> Result<Option<(&str, &str)>, Undecodable> {
    let (mut schema, mut payload) = (None, None);
    let mut members = Members::of_object(message)?;
    while let Some((name, raw)) = members.next_field()? {
        match &*name {
            "schema" if schema.is_none() => schema = Some(raw),
            "payload" if payload.is_none() => payload = Some(raw),
            _ => return Ok(None),
        }
    }
    Ok(schema.zip(payload))
}

impl<T: Serialize + 'static> MessageEncoder<T> for RowMessages<T> {
    fn encode(&mut self, row: &T, message: &mut Vec<u8>) -> Result<Taken> {
        write_json(row, message)?;
        Ok(Taken::Yes)
    }
}
