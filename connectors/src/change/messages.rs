//! Change data capture messages.

use std::marker::PhantomData;

use derive_where::derive_where;
use serde::Serialize;
use serde::de::DeserializeOwned;

use flott_dataflow::batch::Record;
use flott_schema::Result;

use super::columns::{Columns, Kind};
use super::row::Row;
use super::tables::Tables;
use super::tool::{Events, Tool};
use super::{Change, canal, debezium, dms, goldengate, maxwell};
use crate::bad_record::Undecodable;
use crate::json::without_mark;
use crate::message::{MessageDecoder, MessageEncoder, MessageFormat, Taken};

/// Each message is a change to rows of type `T`, as written by one of these tools. Values are coerced to
/// their field types: `"12"` becomes a number in a numeric field. Columns that `T` lacks are ignored. Blank
/// messages, such as tombstones, and schema changes produce no record.
///
/// Encoded changes are compatible with the tool's consumers, including Flink's formats.
///
/// ```
/// use flott_connectors::change::ChangeMessages;
/// use flott_connectors::message::{MessageDecoder, MessageFormat};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
/// struct Product {
///     id: u32,
///     weight: f64,
/// }
///
/// let format = ChangeMessages::<Product>::canal().tables(["inventory.products"]);
/// let message = br#"{"data":[{"id":"111","weight":"5.18"}],"old":[{"weight":"5.15"}],"type":"UPDATE",
///     "database":"inventory","table":"products","es":1589373560000}"#;
/// let mut changes = Vec::new();
/// format.decoder().unwrap().decode(message, &mut changes).unwrap();
/// assert_eq!(changes[0].before, Some(Product { id: 111, weight: 5.15 }));
/// assert_eq!(changes[0].after, Some(Product { id: 111, weight: 5.18 }));
/// ```
#[derive_where(Clone)]
pub struct ChangeMessages<T> {
    tool: Tool,
    tables: Vec<String>,
    columns: Columns,
    row: PhantomData<fn() -> T>,
}

impl<T> ChangeMessages<T> {
    fn of(tool: Tool) -> Self {
        ChangeMessages { tool, tables: Vec::new(), columns: Columns::new(), row: PhantomData }
    }

    /// Debezium's format, with or without Kafka Connect's schema envelope. Decimals may be numbers, strings
    /// or bytes. Where the schema declares dates and times, string fields get ISO 8601 and numeric fields get
    /// the raw value; see [`times`](super::times).
    pub fn debezium() -> Self {
        Self::of(Tool::Debezium)
    }

    /// Canal's format.
    pub fn canal() -> Self {
        Self::of(Tool::Canal)
    }

    /// The format of Maxwell's daemon.
    pub fn maxwell() -> Self {
        Self::of(Tool::Maxwell)
    }

    /// Oracle GoldenGate's format.
    pub fn goldengate() -> Self {
        Self::of(Tool::GoldenGate)
    }

    /// The format of AWS Database Migration Service.
    pub fn dms() -> Self {
        Self::of(Tool::Dms)
    }

    /// Reads only these tables: names like `orders` or `shop.orders`, where `*` matches any characters.
    /// Default: all.
    pub fn tables(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.tables = names.into_iter().map(Into::into).collect();
        self
    }

    /// Declares a column as a binary decimal with scale `digits`. Needed for Debezium messages without a
    /// schema, unless `decimal.handling.mode` is `string` or `double`.
    pub fn decimal(mut self, column: &str, digits: u16) -> Self {
        self.columns.insert(column.to_string(), Kind::Decimal(digits.into()));
        self
    }
}

impl<T: Record> MessageFormat for ChangeMessages<T> {
    type Record = Change<T>;
    type Decoder = ChangeDecoder<T>;

    fn decoder(&self) -> Result<ChangeDecoder<T>> {
        Ok(ChangeDecoder {
            events: Events::new(self.tool, self.columns.clone()),
            tables: Tables::new(self.tables.clone()),
            row: PhantomData,
        })
    }
}

/// Decodes changes.
pub struct ChangeDecoder<T> {
    events: Events,
    tables: Tables,
    row: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned + 'static> MessageDecoder for ChangeDecoder<T> {
    type Record = Change<T>;

    fn decode(&mut self, message: &[u8], records: &mut Vec<Change<T>>) -> Result<Taken, Undecodable> {
        let message = std::str::from_utf8(without_mark(message)).map_err(Undecodable::not_utf8)?;
        let Some((event, columns)) = self.events.read(message)?.filter(|(event, _)| !event.is_drop) else {
            return Ok(Taken::Yes);
        };
        let Some(table) = self.tables.find(&event.table) else { return Ok(Taken::Yes) };
        let (known, operation, time_ms) = (records.len(), event.operation, event.time_ms);
        let read = event.each_row(columns, |before, after| {
            let after = after.map(Row::read).transpose()?;
            let before = match before {
                Some(row) if row.changed.is_none() => Some(row.read().map_err(key_alone)?),
                merged => merged.map(Row::read).transpose()?,
            };
            records.push(Change { operation, before, after, table: table.clone(), time_ms });
            Ok(())
        });
        read.inspect_err(|_| records.truncate(known)).map(|()| Taken::Yes)
    }
}

/// PostgreSQL logs only an old row's key, unless configured to log all columns.
#[cold]
fn key_alone(why: Undecodable) -> Undecodable {
    match why.0.contains("\"null\"") || why.0.contains("missing field") {
        true => Undecodable(format!(
            "the row before the change: {}; if the database logs keys alone, have it log whole rows (PostgreSQL: REPLICA IDENTITY FULL)",
            why.0
        )),
        false => why,
    }
}

impl<T: Serialize + 'static> MessageEncoder<Change<T>> for ChangeMessages<T> {
    fn encode(&mut self, change: &Change<T>, message: &mut Vec<u8>) -> Result<Taken> {
        match self.tool {
            Tool::Debezium => debezium::write(change, message),
            Tool::Canal => canal::write(change, message),
            Tool::Maxwell => maxwell::write(change, message),
            Tool::GoldenGate => goldengate::write(change, message),
            Tool::Dms => dms::write(change, message),
        }?;
        Ok(Taken::Yes)
    }
}
