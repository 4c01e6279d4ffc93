//! Change data capture (CDC) formats of log-based tools: Debezium, Canal, Maxwell, GoldenGate and AWS DMS.
//!
//! [`ChangeMessages`] decodes all of them into a [`Change`], typed by serde. Used by job authors, message
//! connectors and SQL tables. Must never guess a row: columns that a tool omits come from the change's other row, or are
//! missing.

mod bytes;
mod canal;
mod columns;
mod debezium;
mod dms;
mod event;
mod goldengate;
mod maxwell;
mod members;
mod messages;
mod row;
mod rows;
mod statements;
mod tables;
#[cfg(test)]
mod tests;
pub mod times;
#[doc(hidden)]
pub mod tokens;
mod tool;
mod value;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use messages::{ChangeDecoder, ChangeMessages};
pub use rows::{RowDecoder, RowMessages};

/// Changes as text, for SQL tables, which decode rows into columns.
#[doc(hidden)]
pub mod untyped {
    pub use super::bytes::from_base64;
    pub use super::columns::{Columns, Kind, has_bytes, nested};
    pub use super::event::{Event, NO_FIELD, missing};
    pub use super::members::{Members, Shortcut, fields};
    pub use super::row::Row;
    pub use super::statements::is_copy_of_tool;
    pub use super::tool::{Events, Tool};
    pub use super::value::Value;
}

/// What happened to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Operation {
    /// The row was inserted.
    Insert,
    /// The row was updated.
    Update,
    /// The row was deleted.
    Delete,
    /// An existing row, read during the tool's initial snapshot. Elsewhere this is an insert.
    Snapshot,
    /// All rows of the table were deleted; the change has no before or after row.
    Truncate,
}

/// A qualified table name. Parts that the database lacks are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableName {
    /// The database.
    pub database: String,
    /// The schema within the database, or the owner.
    pub schema: String,
    /// The unqualified table name.
    pub name: String,
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in [&self.database, &self.schema] {
            if !part.is_empty() {
                write!(f, "{part}.")?;
            }
        }
        f.write_str(&self.name)
    }
}

/// A change of a row.
///
/// ```
/// use flott_connectors::change::{Change, Operation};
/// let change = Change::update((7, "old"), (7, "new")).at(1_700_000_000_000);
/// assert_eq!((change.operation, change.row()), (Operation::Update, Some(&(7, "new"))));
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Change<T> {
    /// The kind of change.
    pub operation: Operation,
    /// The row before an update or delete. `None` for an update if the database does not log it, as in
    /// PostgreSQL without `REPLICA IDENTITY FULL`.
    pub before: Option<T>,
    /// The row after the change; `None` for a delete.
    pub after: Option<T>,
    /// The table.
    pub table: Arc<TableName>,
    /// When the database made the change, in epoch milliseconds, if the tool reports it.
    pub time_ms: Option<i64>,
}

impl<T> Change<T> {
    fn new(operation: Operation, before: Option<T>, after: Option<T>) -> Self {
        Change { operation, before, after, table: Arc::default(), time_ms: None }
    }

    /// A new row.
    pub fn insert(row: T) -> Self {
        Self::new(Operation::Insert, None, Some(row))
    }

    /// An updated row.
    pub fn update(before: T, after: T) -> Self {
        Self::new(Operation::Update, Some(before), Some(after))
    }

    /// A deleted row.
    pub fn delete(row: T) -> Self {
        Self::new(Operation::Delete, Some(row), None)
    }

    /// Sets the time of the change, in epoch milliseconds.
    pub fn at(mut self, time_ms: i64) -> Self {
        self.time_ms = Some(time_ms);
        self
    }

    /// Sets the table.
    pub fn in_table(mut self, table: impl Into<Arc<TableName>>) -> Self {
        self.table = table.into();
        self
    }

    /// The row after the change, or the deleted row.
    pub fn row(&self) -> Option<&T> {
        self.after.as_ref().or(self.before.as_ref())
    }
}
