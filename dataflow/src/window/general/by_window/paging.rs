//! Evicts entries over the memory budget, and fetches them again.
//!
//! An entry is fetched before its next record, when one of its trigger's timers fires, or with a page of its
//! window when the window fires or is dropped. Timers stay in memory.

use std::borrow::Borrow;

use serde::Serialize;

use flott_schema::Result;

use super::{ByWindow, Entry, NO_SLOT, Rows, WindowTable};
use crate::batch::Record;
use crate::key::{Key, KeySelector, key_of, stable_hash};
use crate::operators::bounded::size::SAMPLED_OF_SLICE;
use crate::window::Window;
use crate::window::beyond::Scan;
use crate::window::marked::Victims;
use crate::window::saving::OfWindow;

/// An entry's share of buckets and marks.
const INDEX_BYTES: usize = 12;
/// An entry whose encoding is larger stays in memory, outside the budget: otherwise each record would read
/// and write the whole entry.
const ENTRY_BYTES_MAX: usize = if cfg!(test) { 128 } else { 64 << 10 };

/// When the budget is checked, and whether it was ever exceeded.
#[derive(Default)]
pub(super) struct Paging {
    /// Whether an entry that is not in memory may be in the backend.
    pub is_partial: bool,
    /// Records and loaded entries until the next check.
    until_check: usize,
    checks: usize,
    scratch: Vec<u8>,
}

impl Paging {
    /// Stops encoding and returns `None` above [`ENTRY_BYTES_MAX`].
    fn encoded_bytes(&mut self, entry: &impl Serialize) -> Option<usize> {
        self.scratch.resize(ENTRY_BYTES_MAX, 0);
        postcard::to_slice(entry, &mut self.scratch).ok().map(|encoded| encoded.len())
    }
}

/// The parts of an evicted entry that are not in its row.
pub(super) struct Evicted {
    slot: u32,
    has_fired: bool,
}

impl<K: Key, W: Window, S: Record, TS: Record + Default> WindowTable<K, W, S, TS> {
    /// Inserts a backend row, unless its key has a newer entry in memory.
    fn load(&mut self, key: K, mut entry: Entry<S, TS>, rows: &Rows<K, W, S, TS>) {
        let hash = stable_hash(&key);
        if self.keys.keys().find(hash, &key).is_none() {
            if let Some((_, Evicted { slot, has_fired })) = self.evicted.remove(hash, &key) {
                (entry.slot, entry.has_fired) = (slot, has_fired);
            }
            self.keys.insert_restored(hash, key, entry, rows);
        }
    }
}

impl<K: Key, W: Window, S: Record, TS: Record + Default> ByWindow<K, W, S, TS> {
    /// Fetches the entries that a batch needs; `assigned` holds the index of a record with each of its windows.
    pub(super) fn fetch_batch<T, Se: KeySelector<T, Key = K>>(
        &mut self,
        selector: &Se,
        hashes: &[u64],
        records: &[T],
        assigned: &[(usize, W)],
    ) -> Result<()> {
        let mut missing = Vec::new();
        for (index, window) in assigned {
            let Some(number) = self.numbers.get(window).copied() else { continue };
            let (hash, record) = (hashes[*index], &records[*index]);
            let group = self.rows.group_of(hash);
            let table = self.table(number);
            if table.stored.contains(group)
                && table.keys.keys().find(hash, selector.key(record).borrow()).is_none()
            {
                missing.push((number, table.window.clone(), key_of(selector, record)));
            }
        }
        self.fetch(missing)
    }

    /// Fetches the entries that own these timer slots.
    pub(super) fn fetch_slots(&mut self, slots: Vec<u32>) -> Result<()> {
        self.keep_within_budget(slots.len())?;
        let missing = slots.into_iter().filter_map(|slot| {
            let (key, window) = self.slots.slots[slot as usize].owner.as_ref()?;
            let number = *self.numbers.get(window)?;
            let table = self.windows[number as usize].as_ref()?;
            table.evicted.find(stable_hash(key), key).map(|_| (number, table.window.clone(), key.clone()))
        });
        self.fetch(missing.collect())
    }

    fn fetch(&mut self, mut missing: Vec<(u32, OfWindow<W>, K)>) -> Result<()> {
        missing.sort_by_cached_key(|(number, _, key)| (*number, stable_hash(key)));
        missing.dedup();
        self.rows.fetch(missing.iter().map(|(_, window, key)| (window, key)), |rows, position, entry| {
            let (number, _, key) = &missing[position];
            if let Some(table) = &mut self.windows[*number as usize] {
                table.load(key.clone(), entry, rows);
            }
        })
    }

    /// Loads the next page of a window's rows; returns the number read.
    pub(super) fn load_page(&mut self, number: u32, scan: &mut Scan) -> Result<usize> {
        let Some(table) = &mut self.windows[number as usize] else { return Ok(0) };
        let mut read = 0;
        self.rows.page(scan, |rows, _, key, entry| {
            table.load(key, entry, rows);
            read += 1;
            true
        })?;
        Ok(read)
    }

    /// Evicts entries of a window. Large ones are evicted only with the page that loaded them.
    pub(super) fn evict(&mut self, number: u32, victims: Victims) -> Result<()> {
        let Some(WindowTable { window, keys, stored, evicted, .. }) = &mut self.windows[number as usize]
        else {
            return Ok(());
        };
        self.paging.is_partial = true;
        keys.evict(victims, window, &mut self.rows, stored, |hash, key, entry| {
            if matches!(victims, Victims::LeastUsed(_))
                && (entry.is_large || self.paging.encoded_bytes(entry).is_none())
            {
                entry.is_large = true;
                return false;
            }
            let Entry { mut slot, has_fired, .. } = *entry;
            if slot != NO_SLOT && *self.slots.timers(slot) == 0 {
                self.slots.release(std::mem::replace(&mut slot, NO_SLOT));
            }
            if slot != NO_SLOT || has_fired {
                evicted.insert_new(hash, key.clone(), Evicted { slot, has_fired });
            }
            true
        })
    }

    /// Called after `touched` entries were added, loaded or grown. If over budget, evicts the same share of
    /// every window, down to seven eighths.
    pub(super) fn keep_within_budget(&mut self, touched: usize) -> Result<()> {
        if !self.rows.can_fetch() {
            return Ok(());
        }
        if let Some(left) = self.paging.until_check.checked_sub(touched) {
            self.paging.until_check = left;
            return self.rows.tell_gone();
        }
        let entries: usize = self.windows.iter().flatten().map(|table| table.keys.len()).sum();
        let entry_bytes = self.entry_bytes(entries);
        let allowed = self.rows.budget_bytes() / entry_bytes;
        // A check visits every window and encodes its sample, so space the checks to amortize that cost.
        let least = ((self.windows.len() + entries) / 16).max(entry_bytes / 256);
        // A few entries are a poor estimate of the size of later ones.
        self.paging.until_check = if entries < SAMPLED_OF_SLICE { least } else { least.max(allowed / 8) };
        if entries <= allowed {
            return self.rows.tell_gone();
        }
        let (excess, mut owed) = (entries - (allowed - allowed / 8), 0);
        for number in 0..self.windows.len() as u32 {
            owed += excess * self.windows[number as usize].as_ref().map_or(0, |table| table.keys.len());
            // A sweep iterates over its window by position.
            if owed >= entries && self.sweep.as_ref().is_none_or(|sweep| sweep.number != number) {
                self.evict(number, Victims::LeastUsed(owed / entries))?;
            }
            owed %= entries;
        }
        Ok(())
    }

    /// Mean size of an entry, from a sample. Vectors grow to twice their length.
    fn entry_bytes(&mut self, entries: usize) -> usize {
        self.paging.checks = self.paging.checks.wrapping_add(1);
        let step = entries.div_ceil(SAMPLED_OF_SLICE).max(1);
        let all = self.windows.iter().flatten().flat_map(|table| table.keys.keys().entries());
        let sample = all.skip(self.paging.checks % step).step_by(step).filter(|(_, entry)| !entry.is_large);
        let sizes: Vec<usize> = sample.filter_map(|entry| self.paging.encoded_bytes(entry)).collect();
        let owned_bytes = 2 * sizes.iter().sum::<usize>() / sizes.len().max(1);
        2 * size_of::<(K, Entry<S, TS>)>() + INDEX_BYTES + owned_bytes
    }
}
