//! Drops the entries of a table that are old, empty or expired.

use std::hash::BuildHasher;

use flott_dataflow::snapshot::{StateBackend, TableId};
use flott_dataflow::state::prefetch;
use flott_schema::Result;

use super::entry::Entry;
use super::{AHEAD, RecordTable, SPARED_BYTES_MIN};

/// Ages sampled to choose the keys to evict.
const SAMPLES: usize = 256;
/// An eviction visits all entries, so it takes half of them; a quarter if their values have this size on average.
const LARGE_VALUE_BYTES: usize = 512;
/// The key filters' share of the budget.
const FILTER_SHARE: usize = 8;
const HASHED_AT_ONCE: usize = 32;

#[inline]
fn is_spared(entry: &Entry, spared: Option<(u64, usize)>) -> bool {
    spared.is_some_and(|(from, _)| entry.touched >= from && entry.value().len() >= SPARED_BYTES_MIN)
}

impl RecordTable {
    /// Evicts until the operator's tables fit what the pool allows them.
    pub(super) fn fit(&mut self, state: &dyn StateBackend, table: TableId) -> Result<()> {
        loop {
            let own = self.bytes().saturating_sub(self.allowance + self.spared.map_or(0, |(_, bytes)| bytes));
            let total = self.budget.record(if self.entries.len() > 0 { own } else { 0 });
            let allowed = state.hold_bytes(total + total / (FILTER_SHARE - 1));
            let floor = match self.budget.new_floor() {
                Some(floor) => floor,
                None if self.entries.len() > 0
                    && self.budget.must_shrink(allowed - allowed / FILTER_SHARE) =>
                {
                    let samples = (0..self.entries.len()).step_by(self.entries.len().div_ceil(SAMPLES));
                    let samples =
                        samples.map(|at| &self.entries[at]).filter(|entry| !is_spared(entry, self.spared));
                    let mut ages: Vec<u64> = samples.map(|entry| entry.touched).collect();
                    if ages.is_empty() {
                        return Ok(());
                    }
                    ages.sort_unstable();
                    let parts = if self.heap_bytes > self.entries.len() * LARGE_VALUE_BYTES { 4 } else { 2 };
                    self.budget.raise_floor(ages[ages.len() / parts] + 1)
                }
                None => return Ok(()),
            };
            self.evict(state, table, floor, allowed / FILTER_SHARE / self.budget.tables())?;
        }
    }

    /// When an entry was written, if rows expire.
    #[inline]
    pub(super) fn stamp(&self, at: usize) -> Option<i64> {
        self.stamps.as_ref().map(|stamps| stamps.written[at])
    }

    #[inline]
    pub(super) fn has_expired(&self, at: usize) -> bool {
        self.stamps.as_ref().is_some_and(|stamps| stamps.written[at] <= stamps.horizon_ms())
    }

    /// Evicts the keys last touched before `floor`.
    fn evict(
        &mut self,
        state: &dyn StateBackend,
        table: TableId,
        floor: u64,
        filter_bytes: usize,
    ) -> Result<()> {
        let mut is_any = false;
        for at in 0..self.entries.len() {
            if let Some(later) = self.entries.get(at + AHEAD).filter(|later| later.touched < floor) {
                self.filter.prefetch(self.hasher.hash_one(later.key()));
                later.warm(8);
            }
            if self.entries[at].touched >= floor || is_spared(&self.entries[at], self.spared) {
                continue;
            }
            is_any = true;
            if self.has_expired(at) {
                continue;
            }
            let (stamp_ms, entry) = (self.stamp(at), &mut self.entries[at]);
            self.writer.write(entry, stamp_ms).map_or(Ok(()), |piece| state.write(table, piece))?;
            if entry.stored > 0 {
                self.filter.add(self.hasher.hash_one(entry.key()), entry.key(), filter_bytes);
            }
            // Freeing writes to the value, which is in the cache now.
            entry.clear();
        }
        if is_any {
            state.write(table, self.writer.take())?;
            let spared = self.spared;
            self.retain(|entry| entry.touched >= floor || is_spared(entry, spared));
        }
        Ok(())
    }

    /// Drops expired entries too. The backend's rows of those have expired no later.
    pub(super) fn retain(&mut self, keep: impl Fn(&Entry) -> bool) {
        let mut kept = 0;
        for at in 0..self.entries.len() {
            self.entries.get(at + 2 * AHEAD).into_iter().for_each(prefetch);
            if keep(&self.entries[at]) && !self.has_expired(at) {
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
