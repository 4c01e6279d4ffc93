//! A write-back cache from encoded keys to bytes. An empty value is no row.
//!
//! A batch calls `begin`, gets a *slot* for each of its keys, and fetches the misses together. Slots are dense
//! and last until the next `begin`. Short of memory, a table first packs its small rows, and then evicts to its spill file. Eviction is by age
//! and size rather than by the engine's clock, whose victims include the newest keys. Those would defeat the key filter's ceiling.
//!
//! With a time to live, a key is empty once that time has passed since its last write. The backend drops its row when it
//! compacts.

mod ages;
mod chunks;
mod deletion;
mod entry;
mod eviction;
mod fetch;
mod key_list;
mod leaving;
mod listing;
mod packed;
mod snapshot;
mod spill;
mod stamps;
#[cfg(test)]
mod tests;
mod writer;

use std::hash::BuildHasher;
use std::ops::Range;
use std::rc::Rc;

use hashbrown::DefaultHashBuilder;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::snapshot::{ScanRange, StateBackend, TableId};
use flott_dataflow::state::prefetch;
use flott_schema::{Error, Result};

use super::budget::Budget;
use super::hash_index::HashIndex;
use super::key_filter::KeyFilter;
use super::stored::{Maxima, spec, spill_directory, split_group};
use crate::row::short::same;
use chunks::Chunks;
use entry::Entry;
pub use key_list::KeyList;
pub use listing::Listing;
use packed::Packed;
use spill::Spill;
pub use stamps::split_stamp;
use stamps::{NEVER, Stamps, restamp, rewrite_rows};
use writer::Writer;

const VALUE_BYTES_MAX: usize = 1 << 30;
/// Empty entries are dropped when there are this many, and they are half of the table.
const EMPTY_MIN: usize = 8192;
/// Dirty entries are listed while they are at most this part of the table. Beyond that, a pass over all is faster.
const LISTED_PART: usize = 8;
/// See [`RecordTable::sparing_large_values`].
const SPARED_BYTES_MIN: usize = if cfg!(test) { 2 << 10 } else { 64 << 10 };

// A part of a log ends with its sequence number and its key group.
const _: () = assert!(ScanRange::PART_BYTES == size_of::<i64>() + size_of::<u16>());

/// The vectors for open values that are kept between batches.
const VECTORS_MAX: usize = 8192;
/// How many keys ahead memory is prefetched.
const AHEAD: usize = 8;

#[derive(Clone, Copy)]
struct Slot {
    entry: u32,
    /// The position of its value among the open ones, or [`CLOSED`].
    open: u32,
}

const CLOSED: u32 = u32::MAX;

/// What the totals of a table include of an entry.
#[derive(Clone, Copy)]
struct Counted {
    heap_bytes: usize,
    is_empty: bool,
}

impl Counted {
    #[inline]
    fn of(entry: &Entry) -> Self {
        Counted { heap_bytes: entry.heap_bytes(), is_empty: entry.value().is_empty() }
    }
}

#[derive(Default)]
pub struct RecordTable {
    entries: Chunks<Entry>,
    packed: Packed,
    /// Only with a backend that can fetch.
    spill: Option<Box<Spill>>,
    /// Whether barriers come often, so that the spill file must hold few dirty rows.
    has_checkpoints: bool,
    stamps: Option<Stamps>,
    /// Includes every dirty entry, unless there are too many.
    dirty: Option<Vec<u32>>,
    index: HashIndex,
    hasher: DefaultHashBuilder,
    slots: Vec<Slot>,
    /// The slots whose values are being changed, and those values. Further vectors are empty.
    opened: Vec<(u32, Counted)>,
    values: Vec<Vec<u8>>,
    /// How many slots are complete.
    fetched: usize,
    first_touch: u64,
    heap_bytes: usize,
    emptied: usize,
    backend: Option<(Rc<dyn StateBackend>, TableId)>,
    budget: Budget,
    filter: KeyFilter,
    writer: Writer,
    saved: [Maxima; 3],
    /// The first touch of the previous batch and the bytes of its large values, if those are spared.
    spared: Option<(u64, usize)>,
    /// So much of its memory does not count against the budget.
    allowance: usize,
    /// What the pool has last allowed the operator.
    allowed_bytes: usize,
}

impl RecordTable {
    pub fn open(ctx: &OperatorContext, name: &str, budget: &Budget) -> Result<Self> {
        Self::open_as(ctx, name, budget, false)
    }

    /// The values of a log are only appended to, which needs no fetch.
    pub fn open_as(ctx: &OperatorContext, name: &str, budget: &Budget, is_log: bool) -> Result<Self> {
        let mut table = RecordTable {
            budget: budget.share(),
            stamps: budget.ttl_ms.map(|ttl_ms| Stamps::new(ctx.task.clone(), ttl_ms)),
            ..Self::default()
        };
        table.writer.is_log = is_log;
        let Some(state) = ctx.state.clone() else { return Ok(table) };
        let (id, mut stamped) = (state.table(spec(name))?, [0, NEVER]);
        table.saved = [
            Maxima::open(ctx, format!("{name}.ceiling"), &mut table.writer.ceiling.0)?,
            Maxima::open(ctx, format!("{name}.sequence"), std::slice::from_mut(&mut table.writer.sequence))?,
            Maxima::open(ctx, format!("{name}.stamped"), &mut stamped)?,
        ];
        let (was_stamped, expired_ms) = (stamped[0] != 0, stamped[1]);
        table.stamps.iter_mut().for_each(|stamps| stamps.keep_expired(expired_ms));
        let now_ms = table.stamps.as_ref().map(|stamps| stamps.now_ms);
        if state.can_fetch() {
            if state.is_restored() && was_stamped != now_ms.is_some() {
                restamp(&*state, id, &ctx.task, now_ms, expired_ms)?;
            }
            // Only now does the latest row of every key end with a time.
            budget.ttl_ms.inspect(|ttl_ms| state.rows_expire(id, *ttl_ms));
            table.filter.restored = state.is_restored().then_some(table.writer.ceiling);
            table.spill = Some(Box::new(Spill::new(spill_directory(ctx), &table.hasher, is_log)));
            table.has_checkpoints = ctx.task.snapshots.last_commit_waits();
        } else {
            state.load(id, &mut |key, value| {
                let (key, group) = split_group(key)?;
                let (value, written_ms) =
                    if was_stamped { split_stamp(value)? } else { (value, now_ms.unwrap_or(0)) };
                if written_ms <= table.stamps.as_ref().map_or(expired_ms, Stamps::horizon_ms) {
                    return Ok(());
                }
                let slot = table.touch(group, &key[..key.len() - if is_log { size_of::<i64>() } else { 0 }]);
                let at = table.slots[slot as usize].entry as usize;
                if let Some(stamps) = &mut table.stamps {
                    stamps.written[at] = stamps.written[at].max(written_ms);
                }
                table.edit(at, |all| all.extend_from_slice(value));
                table.entries[at].stored += value.len() as u32;
                Ok(())
            })?;
        }
        table.backend = Some((state, id));
        Ok(table)
    }

    /// Converts all values of a table that has just been opened. Each keeps the time of its last write.
    pub fn rewrite(&mut self, ctx: &OperatorContext, convert: impl Fn(&[u8], &mut Vec<u8>)) -> Result<()> {
        let Some((state, table)) = self.backend.clone().filter(|(state, _)| state.can_fetch()) else {
            for at in 0..self.entries.len() {
                self.edit(at, |value| convert(&std::mem::take(value), value));
                self.entries[at].is_dirty = true;
            }
            self.dirty = None;
            return Ok(());
        };
        let mut new = Vec::new();
        rewrite_rows(&*state, table, &ctx.task, |piece, key, stored| {
            let stamped = self.stamps.as_ref().map(|_| split_stamp(stored)).transpose()?;
            convert(stamped.map_or(stored, |(value, _)| value), &mut new);
            piece.push(key, &new, stamped.map(|(_, written_ms)| written_ms));
            Ok(())
        })
    }

    /// Keeps the large values of each batch for the next, even beyond the budget. That batch needed them all at once, and
    /// a hot key would be written and read for every batch.
    pub fn sparing_large_values(self) -> Self {
        RecordTable { spared: Some((0, 0)), ..self }
    }

    pub fn with_allowance(self, bytes: usize) -> Self {
        RecordTable { allowance: bytes, ..self }
    }

    /// Memory in use at the last `begin`.
    pub fn bytes(&self) -> usize {
        let entry_bytes = size_of::<Entry>() + if self.stamps.is_some() { size_of::<i64>() } else { 0 };
        self.heap_bytes
            + self.entries.len() * entry_bytes
            + self.index.peak_bytes(self.entries.len())
            + self.packed.bytes()
    }

    /// Ends the previous batch, and evicts what exceeds the budget.
    pub fn begin(&mut self) -> Result<()> {
        self.check_spill()?;
        self.close()?;
        if let Some(spared) = self.spared.as_mut().filter(|_| !self.slots.is_empty()) {
            let entries = self.slots.iter().map(|slot| &self.entries[slot.entry as usize]);
            let large = entries.filter(|entry| entry.value().len() >= SPARED_BYTES_MIN);
            *spared = (self.first_touch, large.map(Entry::heap_bytes).sum());
        }
        self.first_touch = self.budget.advance(self.first_touch + self.slots.len() as u64);
        self.fetched = 0;
        self.slots.clear();
        self.read_clock();
        if self.stamps.as_mut().is_some_and(Stamps::takes_sweep) {
            self.retain(|_| true);
            self.compact_packed()?;
            self.trim_spill()?;
        } else if self.packed.gone_bytes() > self.packed.bytes() / 2 {
            self.compact_packed()?;
        }
        if let Some((state, _)) = self.backend.clone().filter(|(state, _)| state.can_fetch()) {
            self.fit(&*state)?;
        }
        if self.emptied > EMPTY_MIN.max(self.entries.len() / 2) {
            self.emptied = 0;
            self.retain(Entry::has_row);
        }
        Ok(())
    }

    /// Gives the open values back to their entries.
    fn close(&mut self) -> Result<()> {
        for at in 0..self.opened.len() {
            if let Some((later, _)) = self.opened.get(at + AHEAD) {
                prefetch(&self.entries[self.slots[*later as usize].entry as usize]);
            }
            let (slot, before) = self.opened[at];
            let Slot { entry, open } = &mut self.slots[slot as usize];
            let (entry, value) = (&mut self.entries[*entry as usize], &mut self.values[at]);
            if value.len() + entry.key().len() > VALUE_BYTES_MAX {
                return Err(too_large());
            }
            entry.close(value);
            *open = CLOSED;
            let after = Counted::of(entry);
            self.recount(before, after);
        }
        self.opened.clear();
        self.values.truncate(VECTORS_MAX);
        Ok(())
    }

    #[inline]
    fn recount(&mut self, before: Counted, after: Counted) {
        self.heap_bytes = self.heap_bytes + after.heap_bytes - before.heap_bytes;
        self.emptied = (self.emptied + usize::from(after.is_empty)).saturating_sub(before.is_empty.into());
    }

    /// Changes the value of a closed entry, which does not become dirty.
    fn edit(&mut self, at: usize, change: impl FnOnce(&mut Vec<u8>)) {
        if self.values.len() == self.opened.len() {
            self.values.push(Vec::new());
        }
        let (entry, value) = (&mut self.entries[at], &mut self.values[self.opened.len()]);
        let before = Counted::of(entry);
        entry.open(value);
        change(value);
        entry.close(value);
        let after = Counted::of(entry);
        self.recount(before, after);
    }

    fn read_clock(&mut self) {
        if let (Some(now_ms), Some((state, _))) =
            (self.stamps.as_mut().map(Stamps::read_clock), &self.backend)
        {
            state.set_time(now_ms);
        }
    }

    /// Like [`Self::touch`] for each key, with their cache misses overlapped.
    pub fn touch_all(&mut self, keys: &KeyList) -> Vec<u32> {
        self.each(keys.iter(), |table, hash, group, key| {
            table.find(hash, key).unwrap_or_else(|| table.insert(hash, group, key))
        })
    }

    /// The same for [`Self::probe`].
    pub fn probe_all<'k>(&mut self, keys: impl Iterator<Item = (u16, &'k [u8])> + Clone) -> Vec<Option<u32>> {
        self.each(keys, Self::probe_hashed)
    }

    #[inline]
    fn each<'k, T>(
        &mut self,
        keys: impl Iterator<Item = (u16, &'k [u8])> + Clone,
        look_up: impl Fn(&mut Self, u64, u16, &[u8]) -> T,
    ) -> Vec<T> {
        let hashes: Vec<u64> = keys.clone().map(|(_, key)| self.hasher.hash_one(key)).collect();
        let has_overflowed = !self.packed.is_empty() || self.has_spilled() || self.is_partial();
        let one = |(at, (group, key))| {
            if let Some(hash) = hashes.get(at + 2 * AHEAD) {
                self.index.prefetch(*hash);
            }
            if let Some(entry) = hashes.get(at + AHEAD).and_then(|hash| self.index.find(*hash, |_| true)) {
                prefetch(&self.entries[entry]);
            } else if let Some(hash) = hashes.get(at + AHEAD).filter(|_| has_overflowed) {
                self.packed.prefetch(*hash);
                self.spill.iter().for_each(|spill| spill.prefetch(*hash));
                self.filter.prefetch(*hash);
            }
            look_up(self, hashes[at], group, key)
        };
        keys.enumerate().map(one).collect()
    }

    /// The slot of a key, which is added if it is new.
    #[inline]
    pub fn touch(&mut self, group: u16, key: &[u8]) -> u32 {
        let hash = self.hasher.hash_one(key);
        self.find(hash, key).unwrap_or_else(|| self.insert(hash, group, key))
    }

    /// Like [`Self::touch`], but does not add a key that surely has no row.
    #[inline]
    pub fn probe(&mut self, group: u16, key: &[u8]) -> Option<u32> {
        self.probe_hashed(self.hasher.hash_one(key), group, key)
    }

    #[inline]
    fn probe_hashed(&mut self, hash: u64, group: u16, key: &[u8]) -> Option<u32> {
        self.find(hash, key)
            .or_else(|| self.filter.may_have(hash, key).then(|| self.insert(hash, group, key)))
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn find(&mut self, hash: u64, key: &[u8]) -> Option<u32> {
        let found = self.index.find(
            hash,
            #[inline(always)]
            |at| same(self.entries[at].key(), key),
        );
        match found {
            Some(at) => Some(self.slot_of(at)),
            None if self.packed.is_empty() && !self.has_spilled() => None,
            None => self.unpack(hash, key),
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn slot_of(&mut self, at: usize) -> u32 {
        let entry = &mut self.entries[at];
        if entry.touched < self.first_touch {
            entry.touched = self.first_touch + self.slots.len() as u64;
            self.slots.push(Slot { entry: at as u32, open: CLOSED });
            entry.warm(1);
            if self.stamps.as_ref().is_some_and(|stamps| stamps.written[at] <= stamps.horizon_ms()) {
                entry.stored = 0;
                self.edit(at, Vec::clear);
            }
        }
        (self.entries[at].touched - self.first_touch) as u32
    }

    fn insert(&mut self, hash: u64, group: u16, key: &[u8]) -> u32 {
        let (at, slot) = (self.entries.len() as u32, self.slots.len() as u32);
        let entry =
            Entry::new(group, key, self.first_touch + u64::from(slot), !self.filter.may_have(hash, key));
        self.add(hash, entry, None);
        self.slots.push(Slot { entry: at, open: CLOSED });
        slot
    }

    #[inline(always)]
    fn add(&mut self, hash: u64, entry: Entry, stamp_ms: Option<i64>) {
        self.recount(Counted { heap_bytes: 0, is_empty: false }, Counted::of(&entry));
        self.index.push(hash, self.entries.len());
        self.entries.push(entry);
        self.stamps.iter_mut().for_each(|stamps| stamps.written.push(stamp_ms.unwrap_or(NEVER)));
    }

    /// Whether the backend may have keys that are neither in memory nor spilled.
    pub fn is_partial(&self) -> bool {
        !self.filter.is_empty()
    }

    #[inline]
    fn has_spilled(&self) -> bool {
        self.spill.as_ref().is_some_and(|spill| !spill.is_empty())
    }

    /// A row that could not be read looks empty, so this precedes every use of the values.
    #[inline]
    fn check_spill(&self) -> Result<()> {
        self.spill.as_ref().map_or(Ok(()), |spill| spill.check())
    }

    /// The slots of this batch.
    pub fn slots(&self) -> Range<u32> {
        0..self.slots.len() as u32
    }

    /// The key group, key and value of a slot.
    #[inline(always)]
    pub fn get(&self, slot: u32) -> (u16, &[u8], &[u8]) {
        let Slot { entry, open } = self.slots[slot as usize];
        let entry = &self.entries[entry as usize];
        (
            entry.group,
            entry.key(),
            self.values.get(open as usize).map_or_else(|| entry.value(), Vec::as_slice),
        )
    }

    #[inline(always)]
    pub fn value_mut(&mut self, slot: u32) -> &mut Vec<u8> {
        if self.slots[slot as usize].open == CLOSED {
            self.open_value(slot);
        }
        &mut self.values[self.slots[slot as usize].open as usize]
    }

    /// Empties a value without fetching it, for a caller that replaces all of it.
    pub fn cleared(&mut self, slot: u32) -> &mut Vec<u8> {
        self.entries[self.slots[slot as usize].entry as usize].skip_fetch();
        let value = self.value_mut(slot);
        value.clear();
        value
    }

    /// Deletes a row without fetching it.
    #[inline]
    pub fn delete(&mut self, slot: u32) {
        self.entries[self.slots[slot as usize].entry as usize].skip_fetch();
        self.set(slot, &[]);
    }

    /// Replaces a fetched value. It need not be opened for that.
    #[inline]
    pub fn set(&mut self, slot: u32, value: &[u8]) {
        let Slot { entry, open } = self.slots[slot as usize];
        let key_bytes = self.entries[entry as usize].key().len();
        if open != CLOSED || key_bytes + value.len() > VALUE_BYTES_MAX {
            return value.clone_into(self.value_mut(slot));
        }
        self.mark_dirty(slot);
        let entry = &mut self.entries[entry as usize];
        let before = Counted::of(entry);
        entry.set(value);
        let after = Counted::of(entry);
        self.recount(before, after);
    }

    /// Prefetches for a pass over the slots that has reached this one. Those of a large batch have left the cache again.
    #[inline]
    pub fn look_ahead(&self, slot: u32) {
        let entry = |ahead: usize| Some(&self.entries[self.slots.get(slot as usize + ahead)?.entry as usize]);
        entry(AHEAD).into_iter().for_each(prefetch);
        entry(AHEAD / 2).inspect(|entry| entry.warm(2));
    }

    #[inline(always)]
    fn mark_dirty(&mut self, slot: u32) {
        let at = self.slots[slot as usize].entry;
        if let Some(stamps) = &mut self.stamps {
            stamps.written[at as usize] = stamps.now_ms;
        }
        let entry = &mut self.entries[at as usize];
        if !std::mem::replace(&mut entry.is_dirty, true) {
            self.list_dirty(at);
        }
    }

    #[inline(always)]
    fn list_dirty(&mut self, at: u32) {
        match &mut self.dirty {
            Some(dirty) if dirty.len() < self.entries.len() / LISTED_PART => dirty.push(at),
            dirty => *dirty = None,
        }
    }

    fn open_value(&mut self, slot: u32) {
        self.mark_dirty(slot);
        let (entry, open) = (&mut self.entries[self.slots[slot as usize].entry as usize], self.opened.len());
        if self.values.len() == open {
            self.values.push(Vec::new());
        }
        self.opened.push((slot, Counted::of(entry)));
        self.slots[slot as usize].open = open as u32;
        entry.open(&mut self.values[open]);
    }

    /// Appends to a value. Doubling its capacity would leave a third of the budget unused.
    pub fn append(&mut self, slot: u32, bytes: &[u8]) {
        let value = self.value_mut(slot);
        if value.capacity() - value.len() < bytes.len() {
            value.reserve_exact(bytes.len() + value.len() / 4);
        }
        value.extend_from_slice(bytes);
    }

    /// Empties a table without a backend, visiting the key group, key and value of its rows.
    pub fn drain(&mut self, mut visit: impl FnMut(u16, &[u8], &[u8]) -> Result<()>) -> Result<()> {
        self.close()?;
        self.index.clear(self.entries.len());
        self.slots.clear();
        (self.heap_bytes, self.fetched, self.emptied) = (0, 0, 0);
        self.entries.drain().try_for_each(|entry| visit(entry.group, entry.key(), entry.value()))
    }
}

fn too_large() -> Error {
    Error::user("the state of one key exceeds the limit of 1 GiB").with_remedy("use a more selective key")
}
