//! The encoded rows of keys, within limits of rows, bytes and age. It reads no clock.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};
use smallvec::SmallVec;

use super::spec::CacheLimits;
use crate::row::token::items;

/// For a cache, a whole table, and the answer to one call.
pub const BYTES_MAX: usize = 256 << 20;

struct Entry {
    /// The key, then its rows as items.
    bytes: SmallVec<u8, 32>,
    key_len: u32,
    rows: u32,
    written_ms: i64,
    used_ms: i64,
    /// The number of the last use.
    used: u64,
}

impl Entry {
    fn key(&self) -> &[u8] {
        &self.bytes[..self.key_len as usize]
    }

    /// Its rows and bytes, with the room that the table leaves free.
    fn weight(&self) -> [usize; 2] {
        let heap = if self.bytes.spilled() { self.bytes.capacity() } else { 0 };
        [self.rows.max(1) as usize, heap + size_of::<Entry>() * 3 / 2]
    }

    fn is_fresh(&self, limits: &CacheLimits, now_ms: i64) -> bool {
        now_ms - self.written_ms < limits.after_write_ms && now_ms - self.used_ms < limits.after_access_ms
    }
}

pub enum Cached<'a> {
    Rows(&'a [u8]),
    /// The round has already used the key, in this slot.
    Repeated(u32),
    Unknown,
}

pub struct Cache {
    limits: CacheLimits,
    entries: HashTable<Entry>,
    hasher: DefaultHashBuilder,
    weight: [usize; 2],
    /// The numbers of the uses in the current round are `first_use..next_use`.
    first_use: u64,
    next_use: u64,
}

impl Cache {
    pub fn new(limits: CacheLimits) -> Self {
        Cache {
            limits,
            entries: HashTable::new(),
            hasher: Default::default(),
            weight: [0; 2],
            first_use: 0,
            next_use: 0,
        }
    }

    pub fn bytes(&self) -> usize {
        self.weight[1]
    }

    /// Starts a round with so many slots.
    pub fn begin(&mut self, slots: usize) {
        self.first_use = self.next_use;
        self.next_use += slots as u64;
    }

    /// Loads the entries of these keys into the processor's cache. No load depends on another, so they overlap.
    pub fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        let entries = keys.filter_map(|key| self.entries.find(self.hasher.hash_one(key), |_| true));
        let ends = entries.map(|entry| entry.bytes.len() as u64 ^ entry.used ^ u64::from(entry.key_len));
        std::hint::black_box(ends.fold(0, u64::wrapping_add));
    }

    #[inline]
    pub fn get(&mut self, key: &[u8], slot: u32, now_ms: i64) -> Cached<'_> {
        match self.entries.find_mut(self.hasher.hash_one(key), |entry| entry.key() == key) {
            Some(entry) if entry.used >= self.first_use => {
                Cached::Repeated((entry.used - self.first_use) as u32)
            }
            Some(entry) if entry.is_fresh(&self.limits, now_ms) => {
                (entry.used, entry.used_ms) = (self.first_use + u64::from(slot), now_ms);
                Cached::Rows(&entry.bytes[entry.key_len as usize..])
            }
            _ => Cached::Unknown,
        }
    }

    /// Adds rows to those of a key, whatever the limits.
    pub fn append(&mut self, key: &[u8], rows: &[u8], now_ms: i64) {
        let (hasher, used, mut before) = (&self.hasher, self.next_use, None);
        let found = self.entries.entry(
            hasher.hash_one(key),
            |entry| entry.key() == key,
            |entry| hasher.hash_one(entry.key()),
        );
        let entry = found.and_modify(|entry| before = Some(entry.weight())).or_insert_with(|| {
            let mut bytes = SmallVec::with_capacity(key.len() + rows.len());
            bytes.extend_from_slice_copy(key);
            Entry { bytes, key_len: key.len() as u32, rows: 0, written_ms: now_ms, used_ms: now_ms, used }
        });
        let entry = entry.into_mut();
        entry.bytes.extend_from_slice_copy(rows);
        entry.rows += items(rows).count() as u32;
        let (before, after) = (before.unwrap_or_default(), entry.weight());
        self.weight = [0, 1].map(|at| self.weight[at] + after[at] - before[at]);
        self.next_use += 1;
    }

    /// Replaces the rows of a key.
    pub fn insert(&mut self, key: &[u8], rows: &[u8], now_ms: i64) {
        if let Ok(old) = self.entries.find_entry(self.hasher.hash_one(key), |entry| entry.key() == key) {
            let weight = old.remove().0.weight();
            self.weight = [0, 1].map(|at| self.weight[at] - weight[at]);
        }
        // One large key must not displace all others, only to be evicted itself.
        let fits = items(rows).count() <= self.limits.rows && rows.len() <= BYTES_MAX / 2;
        if fits && (self.limits.keeps_missing || !rows.is_empty()) {
            self.append(key, rows, now_ms);
        }
        if self.weight[0] > self.limits.rows || self.weight[1] > BYTES_MAX {
            self.evict();
        }
    }

    /// Keeps the most recently used keys. It frees a sixteenth at once, so that a use need not reorder anything.
    fn evict(&mut self) {
        let mut ages: Vec<_> = self.entries.iter().map(|entry| (entry.used, entry.weight())).collect();
        ages.sort_unstable_by_key(|(used, _)| *used);
        let (wanted, mut weight, mut floor) =
            ([self.limits.rows, BYTES_MAX].map(|max| max - max / 16), self.weight, 0);
        for (used, own) in &ages[..ages.len() - 1] {
            if weight[0] <= wanted[0] && weight[1] <= wanted[1] {
                break;
            }
            (weight, floor) = ([0, 1].map(|at| weight[at] - own[at]), used + 1);
        }
        self.retain(|entry| entry.used >= floor);
    }

    /// Frees the memory of expired keys.
    pub fn expire(&mut self, now_ms: i64) {
        let limits = self.limits;
        if limits.after_write_ms.min(limits.after_access_ms) < i64::MAX {
            self.retain(|entry| entry.is_fresh(&limits, now_ms));
        }
    }

    fn retain(&mut self, is_kept: impl Fn(&Entry) -> bool) {
        for entry in self.entries.extract_if(|entry| !is_kept(entry)) {
            self.weight = [0, 1].map(|at| self.weight[at] - entry.weight()[at]);
        }
    }
}
