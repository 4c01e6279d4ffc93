//! In-memory rows: appended in any order, then sorted.

use std::cell::Cell;
use std::sync::OnceLock;

use flott_dataflow::state::prefetch;
use flott_schema::{Error, Result};

use super::filter::{Filter, hash_of};

/// The value length that marks a tombstone.
const GONE: u32 = u32::MAX;

/// Key bytes inlined in an entry, so that most comparisons need not read the key itself.
const PREFIX_BYTES: usize = 12;

/// How many rows ahead a merge prefetches.
const AHEAD: usize = 6;

/// A row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RowRef<'a> {
    pub(crate) key_group: u16,
    pub(crate) table: u16,
    pub(crate) key: &'a [u8],
    /// `None` is a tombstone.
    pub(crate) value: Option<&'a [u8]>,
}

/// A row's location and sort key.
#[derive(Clone, Copy, Debug)]
struct Entry {
    /// Key group, table and the first bytes of the key, zero-padded. Rows with different prefixes sort by
    /// prefix.
    prefix: u128,
    /// Offset of key and value; in a buffer, increases with insertion order.
    at: u64,
    key_bytes: u32,
    value_bytes: u32,
}

/// Rows in insertion order.
#[derive(Debug, Default)]
pub(crate) struct RowBuffer {
    bytes: Vec<u8>,
    entries: Vec<Entry>,
}

/// Sorted rows, one per key.
#[derive(Debug)]
pub(crate) struct Run {
    bytes: Vec<u8>,
    entries: Vec<Entry>,
    /// Built on the first lookup: most runs are only written.
    filter: OnceLock<Filter>,
}

/// A lookup key.
pub(crate) struct WantedRow<'a> {
    prefix: u128,
    key: &'a [u8],
    hash: u64,
}

impl<'a> WantedRow<'a> {
    pub(crate) fn new(key_group: u16, table: u16, key: &'a [u8]) -> Self {
        let prefix = prefix_of(key_group, table, key);
        WantedRow { prefix, key, hash: hash_of(prefix, key.get(PREFIX_BYTES..).unwrap_or_default()) }
    }
}

pub(crate) fn prefix_of(key_group: u16, table: u16, key: &[u8]) -> u128 {
    let mut bytes = [0; 16];
    bytes[..2].copy_from_slice(&key_group.to_be_bytes());
    bytes[2..4].copy_from_slice(&table.to_be_bytes());
    let length = key.len().min(PREFIX_BYTES);
    bytes[4..4 + length].copy_from_slice(&key[..length]);
    u128::from_be_bytes(bytes)
}

impl Entry {
    fn key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.at as usize..][..self.key_bytes as usize]
    }

    /// Bytes of key and value.
    fn row_bytes(&self) -> usize {
        let value_bytes = if self.value_bytes == GONE { 0 } else { self.value_bytes };
        self.key_bytes as usize + value_bytes as usize
    }

    fn row<'a>(&self, bytes: &'a [u8]) -> RowRef<'a> {
        let value = &bytes[self.at as usize + self.key_bytes as usize..];
        RowRef {
            key_group: (self.prefix >> 112) as u16,
            table: (self.prefix >> 96) as u16,
            key: self.key(bytes),
            value: (self.value_bytes != GONE).then(|| &value[..self.value_bytes as usize]),
        }
    }
}

/// Maximum average row size for which the bytes are reordered.
const GATHERED_BYTES_MAX: usize = 64;
/// Maximum size of the buffer that a thread keeps for the next run.
const SPARE_BYTES_MAX: usize = 1 << 20;

/// Reorders the bytes of small rows to match their entries while still in the CPU cache, so that merging
/// reads them sequentially instead of touching a page per row.
fn gather(bytes: Vec<u8>, entries: &mut [Entry]) -> Vec<u8> {
    thread_local! {
        /// The buffer left over from this thread's previous run.
        static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    }
    if bytes.len() / GATHERED_BYTES_MAX > entries.len() {
        return bytes;
    }
    let mut gathered = SPARE.take();
    gathered.clear();
    gathered.reserve(bytes.len());
    for entry in entries {
        let row = &bytes[entry.at as usize..][..entry.row_bytes()];
        entry.at = gathered.len() as u64;
        gathered.extend_from_slice(row);
    }
    if bytes.capacity() <= SPARE_BYTES_MAX {
        SPARE.set(bytes);
    }
    gathered
}

impl RowBuffer {
    /// Adds a row. The last row for a key wins.
    pub(crate) fn push(
        &mut self,
        key_group: u16,
        table: u16,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let length = |bytes: &[u8], of: &str| match u32::try_from(bytes.len()) {
            Ok(length) if length != GONE => Ok(length),
            _ => Err(Error::user(format!(
                "the {of} of a row has {} bytes; a row of keyed state holds less than 4 GiB",
                bytes.len()
            ))),
        };
        let entry = Entry {
            prefix: prefix_of(key_group, table, key),
            at: self.bytes.len() as u64,
            key_bytes: length(key, "key")?,
            value_bytes: value.map_or(Ok(GONE), |value| length(value, "value"))?,
        };
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value.unwrap_or_default());
        if self.bytes.len() as u64 == entry.at {
            // Keep offsets unique, even for empty rows.
            self.bytes.push(0);
        }
        self.entries.push(entry);
        Ok(())
    }

    /// An empty buffer that reuses a discarded run's memory.
    pub(crate) fn reusing(run: Run) -> Self {
        let Run { mut bytes, mut entries, .. } = run;
        bytes.clear();
        entries.clear();
        RowBuffer { bytes, entries }
    }

    /// Bytes of memory in use.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.entries.len() * size_of::<Entry>()
    }

    /// Bytes allocated, including spare capacity.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes.capacity() + self.entries.capacity() * size_of::<Entry>()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Sorts the rows into a run.
    pub(crate) fn sort(self) -> Run {
        let RowBuffer { bytes, mut entries } = self;
        entries.sort_unstable_by(|a, b| {
            let by_key = || a.key(&bytes).cmp(b.key(&bytes));
            // For equal keys, the latest row sorts first and is kept.
            a.prefix.cmp(&b.prefix).then_with(by_key).then_with(|| b.at.cmp(&a.at))
        });
        entries.dedup_by(|a, b| a.prefix == b.prefix && a.key(&bytes) == b.key(&bytes));
        let bytes = gather(bytes, &mut entries);
        Run { bytes, entries, filter: OnceLock::new() }
    }
}

impl Run {
    /// Number of rows.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Bytes of memory in use.
    pub(crate) fn memory_bytes(&self) -> usize {
        let filter_bytes = self.filter.get().map_or(0, Filter::memory_bytes);
        self.bytes.len() + self.entries.len() * size_of::<Entry>() + filter_bytes
    }

    pub(crate) fn row(&self, index: usize) -> RowRef<'_> {
        self.entries[index].row(&self.bytes)
    }

    /// Like `row`, for a reader that goes through them in order. The bytes of large rows lie scattered, so it
    /// prefetches those of a later one.
    pub(crate) fn next_row(&self, index: usize) -> RowRef<'_> {
        if let Some(later) = self.entries.get(index + AHEAD) {
            let bytes = &self.bytes[later.at as usize..][..later.row_bytes()];
            bytes.iter().step_by(64).take(4).chain(bytes.last()).for_each(prefetch);
        }
        self.row(index)
    }

    /// The sort prefix of row `index`; decides the order if prefixes differ.
    pub(crate) fn prefix(&self, index: usize) -> u128 {
        self.entries[index].prefix
    }

    /// The index of the first row at or after the given key.
    pub(crate) fn position(&self, key_group: u16, table: u16, key: &[u8]) -> usize {
        let prefix = prefix_of(key_group, table, key);
        let order = |entry: &Entry| entry.prefix.cmp(&prefix).then_with(|| entry.key(&self.bytes).cmp(key));
        self.entries.partition_point(|entry| order(entry).is_lt())
    }

    /// The value of a row; `Some(None)` for a tombstone.
    pub(crate) fn get(&self, wanted: &WantedRow<'_>) -> Option<Option<&[u8]>> {
        let filter = self.filter.get_or_init(|| {
            let rest = |entry: &Entry| entry.key(&self.bytes).get(PREFIX_BYTES..).unwrap_or_default();
            Filter::of(self.len(), self.entries.iter().map(|entry| hash_of(entry.prefix, rest(entry))))
        });
        if !filter.may_have(wanted.hash) {
            return None;
        }
        let by_key = |entry: &Entry| entry.key(&self.bytes).cmp(wanted.key);
        let order = |entry: &Entry| entry.prefix.cmp(&wanted.prefix).then_with(|| by_key(entry));
        let index = self.entries.binary_search_by(order).ok()?;
        Some(self.row(index).value)
    }
}
