//! Packs or drops the entries of a table that are old, empty or expired.

use std::hash::BuildHasher;

use flott_dataflow::snapshot::StateBackend;
use flott_dataflow::state::prefetch;
use flott_schema::Result;

use super::ages::Ages;
use super::entry::Entry;
use super::leaving::Room;
use super::packed::{Row, is_small};
use super::stamps::Stamps;
use super::{AHEAD, RecordTable, SPARED_BYTES_MIN};
use crate::state::budget::Floor;

/// Packing and evicting visit all entries, so each waits until it concerns this part of the memory.
const STEP_PART: usize = 4;
/// A small row stays so many times as long as a large one. It saves the same lookup for less memory.
const SMALL_LIFE: u64 = 8;
/// The part of the budget that is set aside for key filters and the indexes of spill files.
const RESERVED_SHARE: usize = 8;
/// The part to which each of the two kinds may grow.
const GROWN_SHARE: usize = 3;
/// So much of an operator's indexes is outside its budget, like the buffers that the backend would need for their rows.
const FREE_INDEX_BYTES: usize = if cfg!(test) { 256 } else { 1 << 20 };
const HASHED_AT_ONCE: usize = 32;

#[inline]
fn is_spared(entry: &Entry, spared: Option<(u64, usize)>) -> bool {
    spared.is_some_and(|(from, _)| entry.touched >= from && entry.value().len() >= SPARED_BYTES_MIN)
}

impl RecordTable {
    /// Packs and evicts until the operator's tables fit what the pool allows them.
    pub(super) fn fit(&mut self, state: &dyn StateBackend) -> Result<()> {
        loop {
            let exempt = self.allowance + self.spared.map_or(0, |(_, bytes)| bytes);
            let is_empty = self.entries.len() == 0 && self.packed.is_empty();
            let own = if is_empty { 0 } else { self.bytes().saturating_sub(exempt) };
            let (total, (filters, indexes)) = (self.budget.record(own), self.record_overhead());
            let overhead = filters + indexes.saturating_sub(FREE_INDEX_BYTES);
            let allowed = state.hold_bytes(total + overhead.max(total / (RESERVED_SHARE - 1)));
            self.allowed_bytes = allowed;
            // Filters cannot shrink with the allowance, and must not displace all rows then.
            let limit = allowed - overhead.clamp(allowed / RESERVED_SHARE, allowed / GROWN_SHARE * 2);
            let floor = match self.budget.new_floor() {
                // Another table is short of memory, so this one packs too.
                Some(floor) => self.condense().map(|_| floor)?,
                None if is_empty || !self.budget.must_shrink(limit) => {
                    let is_wasteful = self.spill.as_ref().is_some_and(|spill| spill.is_wasteful());
                    return if is_wasteful { self.trim_spill() } else { Ok(()) };
                }
                None if self.condense()? => continue,
                None => {
                    let Some(floor) = self.choose_floor() else { return Ok(()) };
                    self.budget.raise_floor(floor)
                }
            };
            let room = self.room();
            self.evict(floor, room)?;
        }
    }

    /// Returns the bytes of all the operator's key filters, and of its indexes.
    fn record_overhead(&mut self) -> (usize, usize) {
        let index_bytes = self.spill.as_ref().map_or(0, |spill| spill.index_bytes());
        (self.budget.record_filter(self.filter.bytes()), self.budget.record_index(index_bytes))
    }

    /// What this table may use for the rows that have left memory. It gets what the operator's other tables leave.
    fn room(&mut self) -> Room {
        let ((filters, indexes), allowed) = (self.record_overhead(), self.allowed_bytes);
        let (grown, tables) = (allowed / GROWN_SHARE, self.budget.tables());
        let other_indexes = indexes - self.spill.as_ref().map_or(0, |spill| spill.index_bytes());
        let all_indexes = grown + FREE_INDEX_BYTES;
        // Each table gets an equal part at least, and the others then shrink.
        let index_bytes = all_indexes.saturating_sub(other_indexes).max(all_indexes / tables);
        let filter_bytes =
            allowed / RESERVED_SHARE / tables..self.filter.bytes() + grown.saturating_sub(filters);
        Room { allowed, index_bytes, filter_bytes }
    }

    /// Gives all spilled rows to the backend, which can scan them.
    pub(super) fn drain_spill(&mut self) -> Result<()> {
        let room = Room { index_bytes: 0, ..self.room() };
        self.leaving(room).map_or(Ok(()), |(leaving, ..)| leaving.finish())
    }

    /// Makes the space of expired rows, and of those that have returned to memory, usable again in the spill file.
    pub(super) fn trim_spill(&mut self) -> Result<()> {
        let room = self.room();
        self.leaving(room).map_or(Ok(()), |(leaving, ..)| leaving.finish())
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

    /// Makes a packed or spilled row an entry again, and returns its slot.
    #[inline(never)]
    pub(super) fn unpack(&mut self, hash: u64, key: &[u8]) -> Option<u32> {
        let packed = self.packed.take(hash, key).map(|row| (row.entry(), row.stamp_ms));
        let (entry, stamp_ms) = packed.or_else(|| self.spill.as_mut()?.take(hash, key))?;
        let at = self.entries.len();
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
    fn evict(&mut self, floor: Floor, room: Room) -> Result<()> {
        let (spared, mut has_entries) = (self.spared, false);
        let stays = |entry: &Entry| {
            entry.touched >= floor.large
                || entry.touched >= floor.small && is_small(entry)
                || is_spared(entry, spared)
        };
        let Some((mut leaving, entries, packed)) = self.leaving(room) else { return Ok(()) };
        if packed.parts().any(|(touched, _)| touched < floor.small) {
            packed.retain(leaving.hasher(), |row, touched| match touched < floor.small {
                true => leaving.evict(&mut row.entry(), row.stamp_ms).map(|()| false),
                false => Ok(true),
            })?;
        }
        for at in 0..entries.len() {
            entries.get(at + AHEAD).filter(|later| !stays(later)).inspect(|later| later.warm(8));
            if !stays(&entries[at]) {
                has_entries = true;
                leaving.evict(&mut entries[at], leaving.stamp(at))?;
                // Freeing writes to the value, which is in the cache now.
                entries[at].discard();
            }
        }
        leaving.finish()?;
        if has_entries {
            self.retain(|_| true);
        }
        Ok(())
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
