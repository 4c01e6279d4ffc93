//! Completes the entries of a table from the backend.

use flott_dataflow::snapshot::{StateBackend, TableId};
use flott_dataflow::state::paging::Lookups;
use flott_schema::Result;

use super::stamps::{Stamps, split_stamp};
use super::{RecordTable, Slot, VALUE_BYTES_MAX, too_large};

impl RecordTable {
    /// Completes the values of all slots from the backend.
    pub fn fetch(&mut self) -> Result<()> {
        self.check_spill()?;
        if self.filter.is_empty() {
            return Ok(());
        }
        let Some((state, table)) = self.backend.clone() else { return Ok(()) };
        let new = &self.slots[std::mem::replace(&mut self.fetched, self.slots.len())..];
        let is_missing =
            |slot: &Slot| !std::mem::replace(&mut self.entries[slot.entry as usize].is_complete, true);
        let mut missing: Vec<Slot> = new.iter().copied().filter(is_missing).collect();
        // In the backend's order, keys that share a block read it once.
        let entry = |slot: &Slot| &self.entries[slot.entry as usize];
        missing.sort_unstable_by_key(|slot| (entry(slot).group, entry(slot).key()));
        if missing.is_empty() {
            return Ok(());
        } else if self.writer.is_log {
            return self.fetch_parts(&*state, table, &missing);
        }
        let mut lookups = Lookups::default();
        for entry in missing.iter().map(entry) {
            lookups.push(entry.group, |bytes| {
                bytes.extend_from_slice(entry.key());
                bytes.extend_from_slice(&entry.group.to_be_bytes());
                Ok(())
            })?;
        }
        lookups.fetch(&*state, table, |position, value| {
            let slot = missing[position];
            let value = live(&mut self.stamps, slot.entry as usize, value)?;
            self.entries[slot.entry as usize].stored = value.len() as u32;
            self.complete(slot, value);
            Ok(())
        })
    }

    /// Puts the stored parts of each log before those that are not written yet.
    fn fetch_parts(&mut self, state: &dyn StateBackend, table: TableId, missing: &[Slot]) -> Result<()> {
        let keys = missing
            .iter()
            .map(|slot| &self.entries[slot.entry as usize])
            .map(|entry| (entry.group, entry.key()));
        let mut logs = vec![Vec::new(); missing.len()];
        state.fetch_parts(table, &Vec::from_iter(keys), &mut |at, part| {
            logs[at].extend_from_slice(live(&mut self.stamps, missing[at].entry as usize, part)?);
            if logs[at].len() > VALUE_BYTES_MAX { Err(too_large()) } else { Ok(()) }
        })?;
        for (slot, mut all) in missing.iter().zip(logs) {
            let entry = &mut self.entries[slot.entry as usize];
            let written = std::mem::replace(&mut entry.stored, all.len() as u32) as usize;
            all.extend_from_slice(
                &self.values.get(slot.open as usize).map_or(entry.value(), Vec::as_slice)[written..],
            );
            self.complete(*slot, &all);
        }
        Ok(())
    }

    /// Replaces the value of a slot by what the backend has.
    fn complete(&mut self, slot: Slot, value: &[u8]) {
        let replace = |all: &mut Vec<u8>| {
            all.clear();
            all.reserve_exact(value.len());
            all.extend_from_slice(value);
        };
        match self.values.get_mut(slot.open as usize) {
            Some(open) => replace(open),
            None => self.edit(slot.entry as usize, replace),
        }
    }
}

/// A stored value of an entry, or nothing if it has expired.
fn live<'a>(stamps: &mut Option<Stamps>, at: usize, stored: &'a [u8]) -> Result<&'a [u8]> {
    let Some(stamps) = stamps else { return Ok(stored) };
    let (value, written_ms) = split_stamp(stored)?;
    stamps.written[at] = stamps.written[at].max(written_ms);
    Ok(if written_ms > stamps.horizon_ms() { value } else { &[] })
}
