//! Change data capture messages.

use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use flott_dataflow::batch::Record;
use flott_schema::Result;

use super::columns::{Columns, Kind, Schemas};
use super::event::{Event, Partial};
use super::members::Members;
use super::row::Row;
use super::tables::Tables;
use super::{Change, Operation, canal, debezium, dms, goldengate, maxwell};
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
pub struct ChangeMessages<T> {
    tool: Tool,
    tables: Vec<String>,
    columns: Columns,
    row: PhantomData<fn() -> T>,
}

/// The tool that writes the messages.
#[derive(Clone, Copy)]
enum Tool {
    Debezium,
    Canal,
    Maxwell,
    GoldenGate,
    Dms,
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

impl<T> Clone for ChangeMessages<T> {
    fn clone(&self) -> Self {
        let (tables, columns) = (self.tables.clone(), self.columns.clone());
        ChangeMessages { tool: self.tool, tables, columns, row: PhantomData }
    }
}

impl<T: Record> MessageFormat for ChangeMessages<T> {
    type Record = Change<T>;
    type Decoder = ChangeDecoder<T>;

    fn decoder(&self) -> Result<ChangeDecoder<T>> {
        Ok(ChangeDecoder {
            tool: self.tool,
            tables: Tables::new(self.tables.clone()),
            schemas: Schemas::new(self.columns.clone()),
            row: PhantomData,
        })
    }
}

/// Decodes changes.
pub struct ChangeDecoder<T> {
    tool: Tool,
    tables: Tables,
    schemas: Schemas,
    row: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned + 'static> MessageDecoder for ChangeDecoder<T> {
    type Record = Change<T>;

    fn decode(&mut self, message: &[u8], records: &mut Vec<Change<T>>) -> Result<Taken, Undecodable> {
        let message = std::str::from_utf8(without_mark(message)).map_err(Undecodable::not_utf8)?;
        if message.trim_ascii_start().is_empty() {
            return Ok(Taken::Yes);
        }
        let columns = self.schemas.declared();
        let event = match self.tool {
            Tool::Debezium => debezium::read(message, &mut self.schemas),
            Tool::Canal => canal::read(message, columns),
            Tool::Maxwell => maxwell::read(message, columns),
            Tool::GoldenGate => goldengate::read(message, columns),
            Tool::Dms => dms::read(message, columns),
        }?;
        let Some(event) = event else { return Ok(Taken::Yes) };
        let Some(table) = self.tables.find(&event.table) else { return Ok(Taken::Yes) };
        let known = records.len();
        let add = |before, after| {
            let (operation, time_ms) = (event.operation, event.time_ms);
            records.push(Change { operation, before, after, table: table.clone(), time_ms });
        };
        read_rows(&event, add).inspect_err(|_| records.truncate(known))?;
        Ok(Taken::Yes)
    }
}

/// Decodes an event's rows, and passes each to `add` with its before image.
fn read_rows<T: DeserializeOwned>(
    event: &Event<'_>,
    mut add: impl FnMut(Option<T>, Option<T>),
) -> Result<(), Undecodable> {
    let row = |whole, changed| Row { whole, changed, columns: &event.columns }.read::<T>();
    let (mut before, mut after) = (Rows::new(event.before)?, Rows::new(event.after)?);
    match event.operation {
        Operation::Truncate => add(None, None),
        Operation::Insert | Operation::Snapshot => {
            let mut count = 0;
            while let Some(text) = after.next()? {
                add(None, Some(row(text, None)?));
                count += 1;
            }
            expect_rows(count, "a new row")?;
        }
        Operation::Delete => {
            let mut count = 0;
            while let Some(text) = before.next()? {
                add(Some(row(text, None).map_err(key_alone)?), None);
                count += 1;
            }
            expect_rows(count, "the deleted row")?;
        }
        Operation::Update => {
            let mut count = 0;
            while let Some(text) = after.next()? {
                let old = before.next()?;
                let new = match old {
                    Some(old) if event.partial == Partial::After => row(old, Some(text))?,
                    _ => row(text, None)?,
                };
                let old = match old {
                    Some(old) if event.partial == Partial::Before => Some(row(text, Some(old))?),
                    Some(old) => Some(row(old, None).map_err(key_alone)?),
                    None => None,
                };
                add(old, Some(new));
                count += 1;
            }
            expect_rows(count, "the row after an update")?;
        }
    }
    Ok(())
}

fn expect_rows(count: usize, which: &str) -> Result<(), Undecodable> {
    match count {
        0 => Err(Undecodable(format!(
            "{which} is missing; does the database log it? (PostgreSQL: REPLICA IDENTITY FULL)"
        ))),
        _ => Ok(()),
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

/// An object, or a list of them.
enum Rows<'a> {
    One(Option<&'a str>),
    Many(Members<'a>),
}

impl<'a> Rows<'a> {
    fn new(text: Option<&'a str>) -> Result<Self, Undecodable> {
        match text {
            Some(text) if text.starts_with('[') => Members::of_list(text).map(Rows::Many),
            text => Ok(Rows::One(text)),
        }
    }

    fn next(&mut self) -> Result<Option<&'a str>, Undecodable> {
        match self {
            Rows::One(text) => Ok(text.take()),
            Rows::Many(members) => members.next_element(),
        }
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
