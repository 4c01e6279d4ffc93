//! A tool-independent change event, before its rows are decoded.

use std::borrow::Cow;
use std::rc::Rc;

use super::Operation;
use super::columns::Columns;
use super::members::unquote;
use crate::bad_record::Undecodable;

/// A change, or several of one kind.
pub struct Event<'a> {
    pub operation: Operation,
    pub table: TableText<'a>,
    /// The time of the change in epoch milliseconds.
    pub time_ms: Option<i64>,
    /// The before images: an object, or a list of them.
    pub before: Option<&'a str>,
    /// The after images.
    pub after: Option<&'a str>,
    /// Which images omit unchanged columns.
    pub partial: Partial,
    /// Column types that the values do not reveal.
    pub columns: Rc<Columns>,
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

/// The error for an unexpected field value.
#[cold]
pub fn unknown(field: &str, word: &str, tool: &str) -> Undecodable {
    Undecodable(match word {
        "" => format!("there is no field '{field}'; is this a change as {tool} writes it?"),
        _ => format!("field '{field}': {word:?} is not a change that {tool} writes"),
    })
}
