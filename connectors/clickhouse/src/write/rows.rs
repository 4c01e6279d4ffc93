//! Encodes changes as the rows of a plan.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use flott_connector_base::columns::{Cells, picked};
use flott_connector_base::write::collisions::{Act, Hazard};
use flott_connector_base::write::{Refused, is_delete};
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::stable_hash::stable_hash;
use flott_schema::{Error, Result};
use flott_types::Type;
use serde_bytes::Bytes;

use super::TableWrite;
use super::options::Strategy;
use super::plan::{Plan, Role, Slot};
use super::version::Versions;
use crate::types::{Encoder, offsets, put_zero};

/// How long a delete that the table cannot take may wait for a row of its key. An update can arrive as these two.
pub const WAIT_FOR_INSERT: Duration = Duration::from_secs(10);

/// What a task remembers from one request to the next.
#[derive(Default)]
pub struct Memory {
    pub versions: Option<Versions>,
    has_given_versions: bool,
    /// A version was filled that would hide later rows with the user's.
    outranks_given_versions: bool,
    /// The keys of deletes that were not written.
    deleted: HashMap<Vec<u8>, Instant>,
    refusal: String,
}

impl Memory {
    /// Fails if a delete has not been followed by a row of its key within this time.
    pub fn check_deletes(&self, wait: Duration) -> Result<()> {
        match self.deleted.values().any(|since| since.elapsed() >= wait) {
            true => Err(Error::configuration(&self.refusal)),
            false => Ok(()),
        }
    }
}

#[derive(Default)]
pub struct Encoded {
    pub bytes: Vec<u8>,
    pub rows: usize,
    pub refused: Vec<Refused>,
}

pub fn encode(write: &TableWrite, plan: &Plan, memory: &mut Memory, batch: &ChangeBatch) -> Result<Encoded> {
    let cells = Cells::of_columns(&write.columns, batch.columns())?.children;
    let act = |row: u32| match is_delete(batch.kinds().get(row as usize)) {
        true => (!write.ignores_deletes).then_some((row, Act::Delete)),
        false => Some((row, Act::Upsert)),
    };
    let key = (&picked(&cells, &write.key)[..], &plan.roundings[..]);
    let mut hazards =
        write.collisions.hazards(key, (0..batch.len() as u32).filter_map(act)).into_iter().peekable();
    let mut rows = RowEncoder { write, plan, memory, cells, encoder: Encoder::default(), key: Vec::new() };
    let mut out = Encoded::default();
    for row in 0..batch.len() {
        let (change, start) = (batch.kinds().get(row), out.bytes.len());
        let hazard = hazards.next_if(|(at, _)| *at as usize == row);
        if !rows.is_written(row, change)? {
            continue;
        }
        if let Some((row, hazard)) = hazard {
            if !is_delete(change) || hazard == Hazard::LosesDigits {
                out.refused.push(Refused { row, error: refusal(write, plan, hazard) });
            }
            continue;
        }
        match rows.put(row, is_delete(change), &mut out.bytes) {
            Ok(()) => out.rows += 1,
            Err(error) => {
                out.bytes.truncate(start);
                out.refused.push(Refused { row: row as u32, error });
            }
        }
    }
    Ok(out)
}

#[cold]
fn refusal(write: &TableWrite, plan: &Plan, hazard: Hazard) -> Error {
    let column = |at: &usize| {
        let slot = plan.slots.iter().position(|slot| slot.column == Some(*at));
        slot.map_or(("", ""), |at| (&*plan.layout.columns[at].0, &*plan.layout.columns[at].1))
    };
    write.collisions.error(hazard, write.key.iter().map(column).zip(&plan.roundings))
}

struct RowEncoder<'a> {
    write: &'a TableWrite,
    plan: &'a Plan,
    memory: &'a mut Memory,
    cells: Vec<Cells>,
    encoder: Encoder,
    key: Vec<u8>,
}

impl RowEncoder<'_> {
    #[inline]
    fn is_written(&mut self, row: usize, change: RowKind) -> Result<bool> {
        let is_update = matches!(change, RowKind::UpdateBefore | RowKind::UpdateAfter);
        let is_dropped = is_update && self.write.strategy == Strategy::Discard
            || is_delete(change) && self.write.ignores_deletes;
        if is_dropped {
            return Ok(false);
        }
        if let Some(refusal) = self.plan.no_updates.as_ref().filter(|_| is_update) {
            return Err(Error::configuration(refusal));
        }
        let Some(refusal) = &self.plan.no_deletes else { return Ok(true) };
        if is_delete(change) {
            // The old row would stay beside the new one.
            if self.plan.no_updates.is_some() {
                return Err(Error::configuration(refusal));
            }
            self.read_key(row);
            self.memory.deleted.entry(self.key.clone()).or_insert_with(Instant::now);
            self.memory.refusal.clone_from(refusal);
        } else if !self.memory.deleted.is_empty() {
            self.read_key(row);
            self.memory.deleted.remove(&self.key);
        }
        Ok(!is_delete(change))
    }

    fn read_key(&mut self, row: usize) {
        self.key.clear();
        for slot in &self.plan.slots {
            if let Some(at) = slot.column.filter(|at| self.write.key.contains(at)) {
                _ = self.encoder.put(&slot.kind, &mut self.cells[at], row, &mut self.key);
            }
        }
    }

    #[inline]
    fn put(&mut self, row: usize, is_delete: bool, out: &mut Vec<u8>) -> Result<()> {
        let start = out.len();
        for (at, slot) in self.plan.slots.iter().enumerate() {
            let given = slot.column.filter(|column| !self.cells[*column].is_null(row));
            // A delete may hold only its key. A retraction must equal its row.
            let is_partial = is_delete && self.plan.replaces;
            let takes_default = slot.takes_default && given.is_none() && !(is_partial && slot.locates);
            if self.plan.layout.has_defaults {
                out.push(takes_default.into());
            }
            match (slot.role, slot.column) {
                _ if takes_default => {}
                (Role::Sign, _) => out.push(if is_delete { 0xff } else { 1 }),
                (Role::Hash, _) => out.extend(stable_hash(Bytes::new(&out[start..])).to_le_bytes()),
                (Role::IsDeleted, _) if is_delete || given.is_none() => out.push(is_delete.into()),
                (Role::Version, _) if given.is_none() => self.put_version(at, is_delete, out)?,
                (Role::Version, _) if self.memory.outranks_given_versions => {
                    return Err(self.lacks_version(at));
                }
                (_, Some(column)) if slot.is_key && self.is_skipped(slot, column, row) => {
                    return Err(self.skipped_key(at, column, row));
                }
                (_, Some(column)) => {
                    let before = out.len();
                    self.memory.has_given_versions |= slot.role == Role::Version;
                    self.encoder.has_zeroes = self.write.has_zeroes && !is_partial;
                    match self.encoder.put(&slot.kind, &mut self.cells[column], row, out) {
                        Ok(()) => {}
                        Err(_) if is_partial && !slot.locates && slot.role == Role::Value => {
                            out.truncate(before);
                            put_zero(&slot.kind, out);
                        }
                        Err(value) => return Err(self.misfit(at, &value, is_partial && given.is_none())),
                    }
                }
                (_, None) => put_zero(&slot.kind, out),
            }
        }
        Ok(())
    }

    #[inline]
    fn put_version(&mut self, at: usize, is_delete: bool, out: &mut Vec<u8>) -> Result<()> {
        let (Slot { column, .. }, has_given) = (&self.plan.slots[at], self.memory.has_given_versions);
        match &mut self.memory.versions {
            Some(versions) if column.is_none() || versions.may_fill(has_given, is_delete) => {
                self.memory.outranks_given_versions |= !versions.may_mix(is_delete);
                versions.put(out);
                Ok(())
            }
            _ => Err(self.lacks_version(at)),
        }
    }

    /// Whether the clocks skip this time, so that it would be stored as a later one. A date keeps its day.
    #[inline]
    fn is_skipped(&self, slot: &Slot, column: usize, row: usize) -> bool {
        let cells = &self.cells[column];
        offsets(&slot.kind, cells, row).is_some_and(|mut all| all.next().is_none() && cells.ty != Type::Date)
    }

    #[cold]
    fn skipped_key(&mut self, at: usize, column: usize, row: usize) -> Error {
        let mut time = String::new();
        self.cells[column].write(row, ' ', &mut time);
        Error::bad_input(format!(
            "the key '{}' is {time}, which the clocks of its time zone skip (set 'time-zone' = 'UTC', or \
             declare it as TIMESTAMP_LTZ)",
            self.plan.layout.columns[at].0
        ))
    }

    #[cold]
    fn lacks_version(&self, at: usize) -> Error {
        Error::configuration(format!(
            "a change for {} lacks its version '{}', as a delete that holds only its key does",
            self.write.address.describe(),
            self.plan.layout.columns[at].0
        ))
        .with_remedy("remove that column from the declared table, and Flott fills it")
    }

    #[cold]
    fn misfit(&self, at: usize, value: &str, is_missing: bool) -> Error {
        let (name, ty) = &self.plan.layout.columns[at];
        if is_missing && !self.plan.slots[at].column.is_some_and(|column| self.write.key.contains(&column)) {
            return Error::configuration(format!(
                "a delete for {} lacks '{name}', by which that is sorted or partitioned",
                self.write.address.describe()
            ))
            .with_remedy("use only the primary key there");
        }
        let hint =
            if value == "NULL" { " (make it Nullable, or set 'sink.null-as-default' = 'true')" } else { "" };
        Error::bad_input(format!("{value} does not fit the column '{name}' of the type {ty}{hint}"))
    }
}
