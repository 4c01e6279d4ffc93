//! Small rows that have not been used lately, end to end. Each takes about 15 bytes beside its key and value, and an entry 80.
//!
//! A key is either packed or an entry. Packed rows may be dirty, so packing needs no write to the backend.

use std::hash::BuildHasher;

use flott_dataflow::state::prefetch;
use flott_schema::Result;
use hashbrown::{DefaultHashBuilder, HashTable};

use super::entry::Entry;
use crate::row::short::same;

/// A position is the number of a chunk, and then an offset of so many bits.
const OFFSET_BITS: u32 = if cfg!(test) { 10 } else { 14 };
const CHUNK_BYTES: usize = 1 << OFFSET_BITS;
/// It leaves room for a rebuild, whose chunks may be less full.
const CHUNKS_MAX: usize = if cfg!(test) { 64 } else { 7 << (u32::BITS - OFFSET_BITS - 3) };

/// A row begins with its flags, its stored bytes, the lengths of its key and value, and its key group.
const HEAD_BYTES: usize = 6;
const GONE: u8 = 1;
const DIRTY: u8 = 2;
const COMPLETE: u8 = 4;
/// The time of its last write follows its value.
const STAMPED: u8 = 8;

/// Whether it can be packed. A larger row would gain little.
#[inline]
pub fn is_small(entry: &Entry) -> bool {
    entry.key().len().max(entry.value().len()) <= u8::MAX.into()
}

/// What an [`Entry`] holds, and its time.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    pub group: u16,
    pub key: &'a [u8],
    pub value: &'a [u8],
    pub stamp_ms: Option<i64>,
    flags: u8,
    stored: u8,
}

impl<'a> Row<'a> {
    #[inline]
    pub fn of(entry: &'a Entry, stamp_ms: Option<i64>) -> Option<Self> {
        let (key, value) = (entry.key(), entry.value());
        is_small(entry).then_some(())?;
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let flags = flag(entry.is_dirty, DIRTY)
            | flag(entry.is_complete, COMPLETE)
            | flag(stamp_ms.is_some(), STAMPED);
        // Only a log needs the exact count, which is within its value.
        let stored = u8::try_from(entry.stored).unwrap_or(u8::MAX);
        Some(Row { group: entry.group, key, value, stamp_ms, flags, stored })
    }

    #[inline(always)]
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&[flags, stored, key_len, value_len, low, high], rest) =
            bytes.split_first_chunk::<HEAD_BYTES>()?;
        let (key, rest) = rest.split_at(key_len.into());
        let (value, rest) = rest.split_at(value_len.into());
        let stamp_ms =
            rest.first_chunk().filter(|_| flags & STAMPED != 0).map(|time| i64::from_le_bytes(*time));
        Some(Row { group: u16::from_le_bytes([low, high]), key, value, stamp_ms, flags, stored })
    }

    #[inline]
    fn write(&self, to: &mut Vec<u8>) {
        let [low, high] = self.group.to_le_bytes();
        to.extend([self.flags, self.stored, self.key.len() as u8, self.value.len() as u8, low, high]);
        to.extend_from_slice(self.key);
        to.extend_from_slice(self.value);
        self.stamp_ms.inspect(|time| to.extend(time.to_le_bytes()));
    }

    #[inline]
    fn bytes(&self) -> usize {
        HEAD_BYTES + self.key.len() + self.value.len() + self.stamp_ms.map_or(0, |time| size_of_val(&time))
    }

    /// An entry that no batch has touched.
    #[inline]
    pub fn entry(&self) -> Entry {
        let mut entry = Entry::new(self.group, self.key, 0, self.flags & COMPLETE != 0);
        entry.set(self.value);
        (entry.is_dirty, entry.stored) = (self.flags & DIRTY != 0, self.stored.into());
        entry
    }
}

struct Chunk {
    bytes: Vec<u8>,
    /// None of its rows was touched later.
    touched: u64,
    has_dirty: bool,
}

impl Chunk {
    /// With their offsets.
    #[inline]
    fn rows(&self) -> impl Iterator<Item = (usize, Row<'_>)> {
        let mut end = 0;
        let next = move || {
            let row = Row::read(&self.bytes[end..])?;
            end += row.bytes();
            Some((end - row.bytes(), row))
        };
        std::iter::from_fn(next).filter(|(_, row)| row.flags & GONE == 0)
    }
}

#[derive(Default)]
pub struct Packed {
    chunks: Vec<Chunk>,
    /// The positions of the rows in the first `indexed` chunks.
    index: HashTable<u32>,
    indexed: usize,
    rows: usize,
    chunk_bytes: usize,
    /// Of the rows that were taken, and of deletions that were written.
    gone_bytes: usize,
}

#[inline(always)]
fn place(position: u32) -> (usize, usize) {
    (position as usize / CHUNK_BYTES, position as usize % CHUNK_BYTES)
}

#[inline(always)]
fn key_at(chunks: &[Chunk], position: u32) -> &[u8] {
    let (chunk, offset) = place(position);
    Row::read(&chunks[chunk].bytes[offset..]).map_or(&[], |row| row.key)
}

impl Packed {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.chunks.len() >= CHUNKS_MAX
    }

    pub fn bytes(&self) -> usize {
        self.chunk_bytes + size_of_val(&self.chunks[..]) + self.index.allocation_size()
    }

    /// About what [`Self::retain`] frees if it keeps all rows.
    pub fn gone_bytes(&self) -> usize {
        self.gone_bytes
    }

    /// The last touch and the size of each part.
    pub fn parts(&self) -> impl Iterator<Item = (u64, usize)> {
        self.chunks.iter().map(|chunk| (chunk.touched, chunk.bytes.len()))
    }

    /// Adds a row, which is found after [`Self::seal`].
    #[inline]
    pub fn push(&mut self, row: Row<'_>, touched: u64) {
        let fits = |last: &Chunk| last.touched == touched && last.bytes.len() + row.bytes() <= CHUNK_BYTES;
        if !self.chunks[self.indexed..].last().is_some_and(fits) {
            self.shrink_last();
            self.chunks.push(Chunk { bytes: Vec::with_capacity(CHUNK_BYTES), touched, has_dirty: false });
        }
        let last = self.chunks.len() - 1;
        row.write(&mut self.chunks[last].bytes);
        self.chunks[last].has_dirty |= row.flags & DIRTY != 0;
        (self.rows, self.chunk_bytes) = (self.rows + 1, self.chunk_bytes + row.bytes());
    }

    fn shrink_last(&mut self) {
        self.chunks.last_mut().into_iter().for_each(|last| last.bytes.shrink_to_fit());
    }

    /// Indexes the rows that were pushed.
    pub fn seal(&mut self, hasher: &DefaultHashBuilder) {
        self.shrink_last();
        // An index that grew by itself would read the keys in random order, and need its memory twice.
        if self.rows > self.index.capacity() {
            (self.index, self.indexed) = (HashTable::new(), 0);
            self.index = HashTable::with_capacity(self.rows);
        }
        for (number, chunk) in self.chunks.iter().enumerate().skip(self.indexed) {
            for (offset, row) in chunk.rows() {
                let position = u32::try_from(number * CHUNK_BYTES + offset).expect("the chunks are limited");
                let rehash = |position: &u32| hasher.hash_one(key_at(&self.chunks, *position));
                self.index.insert_unique(hasher.hash_one(row.key), position, rehash);
            }
        }
        self.indexed = self.chunks.len();
    }

    #[inline]
    pub fn prefetch(&self, hash: u64) {
        if let Some((chunk, offset)) = self.index.find(hash, |_| true).map(|position| place(*position)) {
            prefetch(&self.chunks[chunk].bytes[offset]);
        }
    }

    #[inline]
    pub fn take(&mut self, hash: u64, key: &[u8]) -> Option<Row<'_>> {
        let found =
            self.index.find_entry(hash, |position| same(key_at(&self.chunks, *position), key)).ok()?;
        let (chunk, offset) = place(found.remove().0);
        let bytes = &mut self.chunks[chunk].bytes[offset..];
        bytes[0] |= GONE;
        let row = Row::read(bytes)?;
        (self.rows, self.gone_bytes) = (self.rows - 1, self.gone_bytes + row.bytes());
        Some(row)
    }

    /// Copies the rows that stay, and frees each chunk after its last one. `keep` gets a row's last touch too.
    pub fn retain(
        &mut self,
        hasher: &DefaultHashBuilder,
        mut keep: impl FnMut(&mut Row<'_>, u64) -> Result<bool>,
    ) -> Result<()> {
        let Packed { chunks, .. } = std::mem::take(self);
        for chunk in chunks {
            for (_, mut row) in chunk.rows() {
                if (!row.value.is_empty() || row.stored > 0) && keep(&mut row, chunk.touched)? {
                    self.push(row, chunk.touched);
                }
            }
        }
        self.seal(hasher);
        Ok(())
    }

    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.chunks.iter().flat_map(Chunk::rows).map(|(_, row)| row)
    }

    /// Empties the rows of some key groups and keys.
    pub fn delete(
        &mut self,
        hasher: &DefaultHashBuilder,
        is_deleted: impl Fn(u16, &[u8]) -> bool,
    ) -> Result<()> {
        if !self.rows().any(|row| is_deleted(row.group, row.key)) {
            return Ok(());
        }
        self.retain(hasher, |row, _| {
            if is_deleted(row.group, row.key) {
                // The backend may have more of an incomplete row.
                row.stored |= u8::from(row.flags & COMPLETE == 0);
                (row.value, row.flags) = (&[], row.flags | DIRTY | COMPLETE);
            }
            Ok(true)
        })
    }

    /// Has `write` store the dirty rows, or all. It gets each as an entry, and must not change the value.
    pub fn clean(&mut self, wants_all: bool, mut write: impl FnMut(&mut Entry, Option<i64>)) {
        for chunk in &mut self.chunks {
            let (has_wanted, mut offset) = (std::mem::take(&mut chunk.has_dirty) || wants_all, 0);
            while has_wanted && let Some(row) = Row::read(&chunk.bytes[offset..]) {
                let (flags, bytes) = (row.flags, row.bytes());
                if flags & GONE == 0 && (wants_all || flags & DIRTY != 0) {
                    let mut entry = row.entry();
                    write(&mut entry, row.stamp_ms);
                    self.gone_bytes += if entry.has_row() { 0 } else { bytes };
                    chunk.bytes[offset..][..2].copy_from_slice(&[flags & !DIRTY, entry.stored as u8]);
                }
                offset += bytes;
            }
        }
    }
}
