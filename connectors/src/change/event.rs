//! A tool-independent change event, before its rows are decoded.

use std::borrow::Cow;

use super::Operation;
use super::columns::Columns;
use super::members::{Members, unquote};
use super::row::Row;
use crate::bad_record::Undecodable;

/// A change, or several of one kind.
pub struct Event<'a> {
    /// What happened.
    pub operation: Operation,
    /// Whether the table was dropped or renamed, or lost a partition, rather than truncated.
    pub is_drop: bool,
    /// Where it happened.
    pub table: TableText<'a>,
    /// The other tables that such a statement names.
    pub other_tables: Vec<TableText<'a>>,
    /// The time of the change in epoch milliseconds.
    pub time_ms: Option<i64>,
    /// The before images: an object, or a list of them.
    pub before: Option<&'a str>,
    /// The after images.
    pub after: Option<&'a str>,
    /// Which images omit unchanged columns.
    pub partial: Partial,
    /// The message without Kafka Connect's envelope.
    pub body: &'a str,
    /// The schema in that envelope, or Canal's types of the columns.
    pub schema: Option<&'a str>,
}

impl<'a> Event<'a> {
    /// An event whose images are complete, and of which nothing else is known.
    pub(super) fn new(
        body: &'a str,
        operation: Operation,
        before: Option<&'a str>,
        after: Option<&'a str>,
    ) -> Self {
        Event {
            operation,
            is_drop: false,
            table: TableText::default(),
            other_tables: Vec::new(),
            time_ms: None,
            before,
            after,
            partial: Partial::Neither,
            body,
            schema: None,
        }
    }

    /// Calls `add` for each changed row, with its images before and after. A truncation has neither.
    #[inline]
    pub fn each_row(
        &self,
        columns: &'a Columns,
        mut add: impl FnMut(Option<Row<'a>>, Option<Row<'a>>) -> Result<(), Undecodable>,
    ) -> Result<(), Undecodable> {
        let row = |whole, changed| Some(Row { whole, changed, columns });
        let (rows, which) = match self.operation {
            Operation::Truncate => return add(None, None),
            Operation::Insert | Operation::Snapshot => (self.after, "a new row"),
            Operation::Delete => (self.before, "the deleted row"),
            Operation::Update => (self.after, "the row after an update"),
        };
        if rows.is_none() {
            return Err(missing(which));
        }
        let (mut rows, mut olds) = (Images::new(rows)?, Images::new(self.before)?);
        while let Some(text) = rows.next()? {
            match self.operation {
                Operation::Update => match (olds.next()?.filter(|old| *old != "null"), self.partial) {
                    (None, _) | (Some("{}"), Partial::After) => add(None, row(text, None)),
                    (Some(old), Partial::Neither) => add(row(old, None), row(text, None)),
                    (Some(old), Partial::Before) => add(row(text, Some(old)), row(text, None)),
                    (Some(old), Partial::After) => add(row(old, None), row(old, Some(text))),
                },
                Operation::Delete => add(row(text, None), None),
                _ => add(None, row(text, None)),
            }?;
        }
        Ok(())
    }
}

/// The error for an image that the event lacks.
#[cold]
pub fn missing(which: &str) -> Undecodable {
    Undecodable(format!("{which} is missing; does the database log it? (PostgreSQL: REPLICA IDENTITY FULL)"))
}

/// An object, or a list of them.
enum Images<'a> {
    One(Option<&'a str>),
    Many(Members<'a>),
}

impl<'a> Images<'a> {
    #[inline]
    fn new(text: Option<&'a str>) -> Result<Self, Undecodable> {
        match text {
            Some(text) if text.starts_with('[') => Members::of_list(text).map(Images::Many),
            text => Ok(Images::One(text)),
        }
    }

    #[inline]
    fn next(&mut self) -> Result<Option<&'a str>, Undecodable> {
        match self {
            Images::One(text) => Ok(text.take()),
            Images::Many(members) => members.next_element(),
        }
    }
}

/// Which image of an update omits unchanged columns, which are then taken from the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partial {
    /// Neither image.
    Neither,
    /// The before image.
    Before,
    /// The after image.
    After,
}

/// A table name; parts that a tool omits are empty.
#[derive(Default)]
pub struct TableText<'a> {
    /// The database.
    pub database: Cow<'a, str>,
    /// The schema within the database.
    pub schema: Cow<'a, str>,
    /// The unqualified table name.
    pub name: Cow<'a, str>,
}

/// The text of a field; empty if there is none.
pub fn text(raw: Option<&str>) -> Result<Cow<'_, str>, Undecodable> {
    raw.map_or(Ok(Cow::Borrowed("")), unquote)
}

/// The time in a field, if there is one.
pub fn time(raw: Option<&str>) -> Option<i64> {
    raw?.trim_matches('"').parse().ok().filter(|time| *time > 0)
}

/// The start of the error for a message that is no change at all.
pub const NO_FIELD: &str = "there is no field";

/// The error for an unexpected field value.
#[cold]
pub fn unknown(field: &str, word: &str, tool: &str) -> Undecodable {
    Undecodable(match word {
        "" => format!("{NO_FIELD} '{field}'; is this a change as {tool} writes it?"),
        _ => format!("field '{field}': {word:?} is not a change that {tool} writes"),
    })
}
