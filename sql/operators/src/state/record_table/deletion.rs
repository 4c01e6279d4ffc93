//! Deletes rows whose keys the caller does not know.

use std::ops::{ControlFlow, Range};

use flott_dataflow::snapshot::ScanRange;
use flott_schema::Result;
use flott_schema::key_group::KeyGroupRange;

use super::{KeyList, RecordTable};
use crate::state::stored::split_group;

/// Rows that are deleted before the table may evict again.
const ROWS_AT_ONCE: usize = if cfg!(test) { 5 } else { 4096 };

impl RecordTable {
    /// Deletes a range of a key group's keys, of which none begins with another. It visits all entries, empties the spill file, and ends the batch.
    pub fn delete_range(&mut self, group: u16, range: Range<Vec<u8>>) -> Result<()> {
        self.begin()?;
        self.drain_spill()?;
        let is_deleted =
            |of: u16, key: &[u8]| of == group && (&range.start[..]..&range.end[..]).contains(&key);
        self.packed.delete(&self.hasher, is_deleted)?;
        for at in 0..self.entries.len() {
            let entry = &mut self.entries[at];
            if is_deleted(entry.group, entry.key()) {
                entry.skip_fetch();
                entry.is_dirty = true;
                self.edit(at, Vec::clear);
            }
        }
        self.dirty = None;
        let Some((state, table)) = self.backend.clone().filter(|_| self.is_partial()) else { return Ok(()) };
        let key_groups = KeyGroupRange { start: group.into(), end: u32::from(group) + 1 };
        let (range, mut place) = (ScanRange { key_groups, from: range.start, below: Some(range.end) }, None);
        loop {
            let mut found = KeyList::default();
            place = state.scan(table, &range, place.as_ref(), &mut |_, key, _| {
                let (key, _) = split_group(key)?;
                let count = found.push(group, |bytes| bytes.extend_from_slice(key)) as usize + 1;
                Ok(if count == ROWS_AT_ONCE { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })?;
            for slot in self.touch_all(&found) {
                self.delete(slot);
            }
            self.begin()?;
            if place.is_none() {
                return Ok(());
            }
        }
    }
}
