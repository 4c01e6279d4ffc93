//! Reads from the table the large values that the log lacks, because an update has left them as they were.
//!
//! Once queries see the update, the table has either those values or later ones. In the second case, and if the row is
//! gone, the log has a later change of the key. The last change always finds its own values, so a copy ends equal.

use flott_connector_base::retry::{Stop, transient};
use flott_schema::Result;

use super::catalog::Found;
use super::layout::Layout;
use super::pgoutput::{Cell, Row};
use super::unseen::{once_seen, sees};
use crate::client::{Connection, quote_literal, quote_name};

pub enum Reselected {
    /// The message and the cells of the whole row.
    Whole(Vec<u8>, Vec<Cell>),
    /// A later change has removed the row from its key, or one of the values from the row.
    Outdated,
    /// No key tells which row it is.
    Unknown,
}

/// Completes the cells at `lacking` of a `row` that `transaction` has written.
pub fn reselect(
    control: &mut Connection,
    stop: &Stop,
    (table, layout): (&Found, &Layout),
    (transaction, row): (u32, Row<'_>),
    lacking: &[usize],
) -> Result<Reselected> {
    let Some(sql) = query(table, layout, row, lacking) else { return Ok(Reselected::Unknown) };
    let replaced = || transient(format!("the table {} was dropped or renamed", layout.origin));
    once_seen(control, stop, transaction, |control| {
        let mut found = match control.query(&sql) {
            Err(_) if control.last_error().is_some_and(|error| error.code == "42P01") => Err(replaced()),
            found => found,
        }?;
        let only = found.pop().filter(|_| found.is_empty());
        let Some([Some(snapshot), Some(oid), values @ ..]) = only.as_deref() else {
            return Ok(Some(Reselected::Unknown));
        };
        if oid.parse() != Ok(table.oid) {
            return Err(replaced());
        }
        Ok(sees(snapshot, transaction).then(|| completed(row, lacking, values)))
    })
}

/// One statement, so that the snapshot is the one in which the values are read.
fn query(table: &Found, layout: &Layout, row: Row<'_>, lacking: &[usize]) -> Option<String> {
    let column = |at: &usize| format!("t.{}", quote_name(&layout.attributes[*at].name));
    let is_equal = |at: &usize| {
        let text = str::from_utf8(row.text(*at)).ok().filter(|_| matches!(row.cells[*at], Cell::Text(..)))?;
        Some(format!("{} = {}", column(at), quote_literal(text)))
    };
    let key =
        layout.row_key.iter().map(is_equal).collect::<Option<Vec<_>>>().filter(|key| !key.is_empty())?;
    Some(format!(
        "SELECT txid_current_snapshot(), {}::regclass::oid, {} FROM (SELECT) one LEFT JOIN {} t ON {} LIMIT 2",
        quote_literal(&table.quoted()),
        lacking.iter().map(column).collect::<Vec<_>>().join(", "),
        table.only(),
        key.join(" AND ")
    ))
}

fn completed(row: Row<'_>, lacking: &[usize], values: &[Option<String>]) -> Reselected {
    let (mut message, mut cells) = (row.message.to_vec(), row.cells.to_vec());
    for (at, value) in lacking.iter().zip(values) {
        // A large value is no null.
        let Some(value) = value else { return Reselected::Outdated };
        cells[*at] = Cell::Text(message.len() as u32, (message.len() + value.len()) as u32);
        message.extend_from_slice(value.as_bytes());
    }
    Reselected::Whole(message, cells)
}
