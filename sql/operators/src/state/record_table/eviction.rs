//! Packs or drops the entries of a table that are old, empty or expired.

use std::hash::BuildHasher;
use std::ops::Range;

use flott_dataflow::snapshot::{StateBackend, TableId};
use flott_dataflow::state::prefetch;
use flott_schema::Result;

use super::ages::Ages;
use super::entry::Entry;
use super::packed::{Row, is_small};
use super::stamps::Stamps;
use super::{AHEAD, RecordTable, SPARED_BYTES_MIN};
use crate::state::budget::Floor;

/// Packing and evicting visit all entries, so each waits until it concerns this part of the memory.
const STEP_PART: usize = 4;
/// A small row stays so many times as long as a large one. It saves the same lookup for less memory.
const SMALL_LIFE: u64 = 8;
/// The part of the budget that is set aside for key filters, and the part to which they may grow.
const FILTER_SHARE: usize = 8;
const GROWN_FILTER_SHARE: usize = 3;
const HASHED_AT_ONCE: usize = 32;

#[inline]
fn is_spared(entry: &Entry, spared: Option<(u64, usize)>) -> bool {
    spared.is_some_and(|(from, _)| entry.touched >= from && entry.value().len() >= SPARED_BYTES_MIN)
}

impl RecordTable {
    /// Packs and evicts until the operator's tables fit what the pool allows them.
    pub(super) fn fit(&mut self, state: &dyn StateBackend, table: TableId) -> Result<()> {
        loop {
            let exempt = self.allowance + self.spared.map_or(0, |(_, bytes)| bytes);
            let is_empty = self.entries.len() == 0 && self.packed.is_empty();
            let own = if is_empty { 0 } else { self.bytes().saturating_sub(exempt) };
            let (total, filters) = (self.budget.record(own), self.budget.record_filter(self.filter.bytes()));
            let allowed = state.hold_bytes(total + filters.max(total / (FILTER_SHARE - 1)));
            // Filters cannot shrink with the allowance, and must not displace all rows then.
            let limit = allowed - filters.clamp(allowed / FILTER_SHARE, allowed / 2);
            let floor = match self.budget.new_floor() {
                // Another table is short of memory, so this one packs too.
                Some(floor) => self.condense().map(|_| floor)?,
                None if is_empty || !self.budget.must_shrink(limit) => {
                    return Ok(());
                }
                None if self.condense()? => continue,
                None => {
                    let Some(floor) = self.choose_floor() else { return Ok(()) };
                    self.budget.raise_floor(floor)
                }
            };
            let most = self.filter.bytes() + (allowed / GROWN_FILTER_SHARE).saturating_sub(filters);
            self.evict(state, table, floor, allowed / FILTER_SHARE / self.budget.tables()..most)?;
        }
    }

    fn choose_floor(&self) -> Option<Floor> {
        let mut ages = self.ages(|entry, age| match is_small(entry) {
            true => Some(age),
            false => (!is_spared(entry, self.spared)).then_some(age * SMALL_LIFE),
        });
        self.packed.parts().for_each(|(touched, bytes)| ages.add(self.first_touch - touched, bytes));
        let age = ages.oldest_part(STEP_PART)?;
        let [small, large] =
            [age, age.div_ceil(SMALL_LIFE)].map(|age| (self.first_touch + 1).saturating_sub(age));
        Some(Floor { small, large })
    }

    /// `counted` gets each entry with its age, and tells as what age it counts.
    fn ages(&self, counted: impl Fn(&Entry, u64) -> Option<u64>) -> Ages {
        let fixed_bytes = (self.bytes() - self.heap_bytes - self.packed.bytes()) / self.entries.len().max(1);
        let mut ages = Ages::new(self.bytes());
        for entry in (0..self.entries.len()).map(|at| &self.entries[at]) {
            if let Some(age) = counted(entry, self.first_touch - entry.touched) {
                ages.add(age, fixed_bytes + entry.heap_bytes());
            }
        }
        ages
    }

    /// Frees memory without the backend, or returns `false`.
    fn condense(&mut self) -> Result<bool> {
        let step_bytes = self.bytes() / STEP_PART;
        if self.packed.gone_bytes() > step_bytes / 2 {
            return self.compact_packed().map(|()| true);
        }
        let ages = self.ages(|entry, age| is_small(entry).then_some(age));
        let gains = ages.bytes() > step_bytes && !self.packed.is_full();
        // The rows of one round are in memory twice.
        let parts = if ages.bytes() > 2 * step_bytes { STEP_PART } else { 2 };
        let Some(age) = ages.oldest_part(parts).filter(|_| gains) else { return Ok(false) };
        let floor = self.first_touch + 1 - age;
        for at in 0..self.entries.len() {
            self.entries.get(at + AHEAD).filter(|later| later.touched < floor).inspect(|later| later.warm(2));
            let entry = &self.entries[at];
            if entry.touched < floor
                && entry.has_row()
                && !self.has_expired(at)
                && !self.packed.is_full()
                && let Some(row) = Row::of(entry, self.stamp(at))
            {
                self.packed.push(row, floor - 1);
                self.entries[at].discard();
            }
        }
        self.retain(|entry| entry.touched >= floor || entry.has_row());
        self.packed.seal(&self.hasher);
        Ok(true)
    }

    /// Frees the packed rows that were taken or have expired.
    pub(super) fn compact_packed(&mut self) -> Result<()> {
        self.packed.retain(&self.hasher, |row, _| Ok(!Stamps::has_passed(&self.stamps, row.stamp_ms)))
    }

    /// Makes a packed row an entry again, and returns its slot.
    #[inline(never)]
    pub(super) fn unpack(&mut self, hash: u64, key: &[u8]) -> Option<u32> {
        let row = self.packed.take(hash, key)?;
        let (at, entry, stamp_ms) = (self.entries.len(), row.entry(), row.stamp_ms);
        if entry.is_dirty {
            self.list_dirty(at as u32);
        }
        self.add(hash, entry, stamp_ms);
        Some(self.slot_of(at))
    }

    /// When an entry was written, if rows expire.
    #[inline]
    pub(super) fn stamp(&self, at: usize) -> Option<i64> {
        self.stamps.as_ref().map(|stamps| stamps.written[at])
    }

    #[inline]
    pub(super) fn has_expired(&self, at: usize) -> bool {
        Stamps::has_passed(&self.stamps, self.stamp(at))
    }

    /// Evicts the keys last touched before `floor`.
    fn evict(
        &mut self,
        state: &dyn StateBackend,
        table: TableId,
        floor: Floor,
        filter_bytes: Range<usize>,
    ) -> Result<()> {
        let RecordTable { entries, packed, stamps, writer, filter, hasher, .. } = self;
        let mut store = |entry: &mut Entry, stamp_ms| {
            if Stamps::has_passed(stamps, stamp_ms) {
                return Ok(());
            }
            let hash = hasher.hash_one(entry.key());
            filter.prefetch(hash);
            let piece = writer.write(entry, stamp_ms);
            if entry.stored > 0 {
                filter.add(hash, entry.key(), &filter_bytes);
            }
            piece.map_or(Ok(()), |piece| state.write(table, piece))
        };
        let has_packed = packed.parts().any(|(touched, _)| touched < floor.small);
        if has_packed {
            packed.retain(hasher, |row, touched| match touched < floor.small {
                true => store(&mut row.entry(), row.stamp_ms).map(|()| false),
                false => Ok(true),
            })?;
        }
        let (spared, mut has_entries) = (self.spared, false);
        let stays = |entry: &Entry| {
            entry.touched >= floor.large
                || entry.touched >= floor.small && is_small(entry)
                || is_spared(entry, spared)
        };
        for at in 0..entries.len() {
            entries.get(at + AHEAD).filter(|later| !stays(later)).inspect(|later| later.warm(8));
            if !stays(&entries[at]) {
                has_entries = true;
                store(&mut entries[at], stamps.as_ref().map(|stamps| stamps.written[at]))?;
                // Freeing writes to the value, which is in the cache now.
                entries[at].discard();
            }
        }
        if has_entries {
            self.retain(|_| true);
        }
        if has_entries || has_packed { state.write(table, self.writer.take()) } else { Ok(()) }
    }

    /// Drops discarded and expired entries too. The backend's rows of the latter have expired no later.
    pub(super) fn retain(&mut self, keep: impl Fn(&Entry) -> bool) {
        let mut kept = 0;
        for at in 0..self.entries.len() {
            self.entries.get(at + 2 * AHEAD).into_iter().for_each(prefetch);
            if !self.entries[at].is_discarded() && keep(&self.entries[at]) && !self.has_expired(at) {
                self.entries.swap(at, kept);
                self.stamps.iter_mut().for_each(|stamps| stamps.written.swap(at, kept));
                kept += 1;
            }
        }
        self.entries.truncate(kept);
        self.stamps.iter_mut().for_each(|stamps| stamps.written.truncate(kept));
        self.index.clear(self.entries.len());
        (self.heap_bytes, self.dirty) = (0, None);
        for start in (0..self.entries.len()).step_by(HASHED_AT_ONCE) {
            let hashes: [u64; HASHED_AT_ONCE] = std::array::from_fn(|at| {
                let Some(entry) = self.entries.get(start + at) else { return 0 };
                self.heap_bytes += entry.heap_bytes();
                let hash = self.hasher.hash_one(entry.key());
                self.index.prefetch(hash);
                hash
            });
            (start..self.entries.len()).zip(hashes).for_each(|(at, hash)| self.index.push(hash, at));
        }
    }
}
