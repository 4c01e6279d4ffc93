//! Ordered table scans across the database and buffered rows.

use std::cmp::Ordering;
use std::ops::ControlFlow;
use std::sync::Arc;

use flott_dataflow::snapshot::{ScanPlace, ScanRange, ScannedRow};
use flott_schema::Result;

use crate::rocks::TableRows;
use crate::rows::Run;

/// Visits the rows of a range after a position until `row` stops the scan, then returns the position to
/// resume after. `waiting` holds the runs that may not be in the database yet, newest first.
pub(crate) fn scan(
    stored: &mut TableRows<'_>,
    waiting: &[Arc<Run>],
    table: u16,
    range: &ScanRange,
    after: Option<&ScanPlace>,
    row: ScannedRow<'_>,
) -> Result<Option<ScanPlace>> {
    // The current position in each run.
    let mut places: Vec<usize> = Vec::with_capacity(waiting.len());
    let begin = after.map_or(range.key_groups.start, |place| u32::from(place.key_group));
    for group in begin..range.key_groups.end {
        let group = group as u16;
        let behind = after.filter(|place| place.key_group == group);
        let from = behind.map_or(&range.from[..], |place| &place.key[..]);
        places.clear();
        places.extend(waiting.iter().map(|run| run.position(group, table, from)));
        stored.seek(group, from)?;
        let key_at = |run: &Run, index: usize| {
            let row = (index < run.len()).then(|| run.row(index))?;
            let is_wanted = row.key_group == group && row.table == table && range.is_below(row.key);
            // The row borrows from the run, so return its index.
            is_wanted.then_some(index)
        };
        loop {
            let in_database = stored.row(group).filter(|(key, _)| range.is_below(key));
            let mut first: Option<(usize, usize)> = None;
            for (age, (run, place)) in waiting.iter().zip(&places).enumerate() {
                let Some(index) = key_at(run, *place) else { continue };
                let is_first =
                    first.is_none_or(|(other, at)| run.row(index).key < waiting[other].row(at).key);
                if is_first {
                    first = Some((age, index));
                }
            }
            let in_run = first.map(|(age, index)| waiting[age].row(index));
            let (key, value, from_database) = match (in_run, in_database) {
                (None, None) => break,
                (Some(row), None) => (row.key, row.value, false),
                (None, Some((key, value))) => (key, Some(value), true),
                (Some(row), Some((key, value))) => match row.key.cmp(key) {
                    Ordering::Less => (row.key, row.value, false),
                    Ordering::Equal => (row.key, row.value, true),
                    Ordering::Greater => (key, Some(value), true),
                },
            };
            let is_behind = behind.is_some_and(|place| place.key == key);
            let goes_on = match value {
                Some(value) if !is_behind => row(group, key, value)?,
                _ => ControlFlow::Continue(()),
            };
            if goes_on.is_break() {
                return Ok(Some(ScanPlace { key_group: group, key: key.to_vec() }));
            }
            for (run, place) in waiting.iter().zip(&mut places) {
                if key_at(run, *place).is_some_and(|index| run.row(index).key == key) {
                    *place += 1;
                }
            }
            if from_database {
                stored.next()?;
            }
        }
    }
    Ok(None)
}
