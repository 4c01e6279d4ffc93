//! Evicted rows in a temporary file, with their index in memory. One small read finds a row, at a tenth of the backend's cost.
//!
//! A key is an entry, packed or spilled, and never two of these. Spilled rows may be dirty. The file is a queue of *segments*.
//! The rows that are left in the oldest segment are appended again if most of the file is garbage. They go to the backend if
//! the index or the file is full.

mod index;
mod row;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::path::PathBuf;

use flott_schema::{Error, Result};
use hashbrown::DefaultHashBuilder;

use super::entry::Entry;
use crate::batch::spill::{SmallBlock, SmallBlocks};
use crate::state::budget::FILE_BYTES_MAX;
use index::Index;
use row::{ALIGNMENT, Row};

const SEGMENT_BYTES: usize = if cfg!(test) { 2 << 10 } else { 64 << 10 };
/// The backend's cost for each row matters little for a larger one.
const ROW_BYTES_MAX: usize = SEGMENT_BYTES / 4;
/// Appending to a spilled log reads and writes all of it.
const LOG_BYTES_MAX: usize = ROW_BYTES_MAX / 8;
/// A place is the position of a row, and then so many bits that tell how much to read.
const SIZE_BITS: u32 = 3;
const READ_BYTES_MIN: usize = ROW_BYTES_MAX >> ((1 << SIZE_BITS) - 1);
const _: () = assert!(FILE_BYTES_MAX < ALIGNMENT << (u32::BITS - SIZE_BITS));
/// The file may be so many times as large as its rows, plus some segments.
const AMPLIFICATION_MAX: usize = 3;
const SLACK_BYTES: usize = 4 * SEGMENT_BYTES;
/// So many segments may be appended again for each new one.
const MOVED_MAX: usize = 4;
const FIRST_INDEX_BYTES: usize = if cfg!(test) { 1 << 10 } else { 16 << 10 };
/// The buckets of so many rows are prefetched together.
const ROWS_AT_ONCE: usize = 16;

/// Takes a row that leaves the file, or writes a dirty one.
pub type Store<'a> = &'a mut dyn FnMut(&mut Entry, Option<i64>) -> Result<()>;

#[derive(Clone, Copy)]
pub struct Limits {
    pub index_bytes: usize,
    pub file_bytes: usize,
}

struct Segment {
    block: SmallBlock<SEGMENT_BYTES>,
    filled: usize,
    /// None of its rows was written later.
    stamp_ms: Option<i64>,
}

pub struct Spill {
    disk: SmallBlocks<SEGMENT_BYTES>,
    hasher: DefaultHashBuilder,
    is_log: bool,
    index: Index,
    /// Oldest first. The rows of the last one are in `tail`, and not in the file yet.
    segments: VecDeque<Segment>,
    tail: Vec<u8>,
    /// The hashes and places of the last rows of `tail`, which wait for their part of the index to reach the cache.
    unindexed: Vec<(u64, u32)>,
    /// So many of the newest segments may have dirty rows.
    dirty: usize,
    row_bytes: usize,
    buffer: Vec<u8>,
    /// Of a read that had no way to return it.
    failure: Option<Error>,
}

#[inline]
fn position_of(place: u32) -> u64 {
    u64::from(place >> SIZE_BITS) * ALIGNMENT as u64
}

#[inline]
fn place_of(segment: &Segment, offset: usize, bytes: usize) -> u32 {
    let size = bytes.div_ceil(READ_BYTES_MIN).next_power_of_two().ilog2();
    (((segment.block.position() + offset as u64) / ALIGNMENT as u64) as u32) << SIZE_BITS | size
}

impl Spill {
    pub fn new(directory: PathBuf, hasher: &DefaultHashBuilder, is_log: bool) -> Self {
        Spill {
            disk: SmallBlocks::under(directory),
            hasher: hasher.clone(),
            is_log,
            index: Index::default(),
            segments: VecDeque::new(),
            tail: Vec::new(),
            unindexed: Vec::new(),
            dirty: 0,
            row_bytes: 0,
            buffer: Vec::new(),
            failure: None,
        }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.index.rows() == 0
    }

    pub fn index_bytes(&self) -> usize {
        self.index.bytes()
    }

    fn file_bytes(&self) -> usize {
        self.segments.len() * SEGMENT_BYTES
    }

    /// Whether most rows have left since the last eviction, so that [`Self::finish`] would free much.
    #[inline]
    pub fn is_wasteful(&self) -> bool {
        self.file_bytes() > 2 * (AMPLIFICATION_MAX * self.row_bytes + SLACK_BYTES)
    }

    /// Fails once [`Self::take`] has missed a row for an error.
    #[inline]
    pub fn check(&self) -> Result<()> {
        self.failure.as_ref().map_or(Ok(()), |error| Err(error.duplicate()))
    }

    #[inline]
    pub fn prefetch(&self, hash: u64) {
        self.index.prefetch(hash);
    }

    /// Removes a row, and returns it with its time.
    #[inline]
    pub fn take(&mut self, hash: u64, key: &[u8]) -> Option<(Entry, Option<i64>)> {
        let Spill { disk, hasher, index, segments, tail, buffer, failure, row_bytes, .. } = self;
        let (tail_position, mut found) = (segments.back()?.block.position(), None);
        index.remove(hash, |place| {
            let position = position_of(place);
            let offset = position as usize % SEGMENT_BYTES;
            let bytes = match position - offset as u64 == tail_position {
                true => Ok(&tail[offset..]),
                false => {
                    let wanted = (READ_BYTES_MIN << (place % (1 << SIZE_BITS))).min(SEGMENT_BYTES - offset);
                    disk.read_at(position, &mut buffer[..wanted]).map(|()| &buffer[..wanted])
                }
            };
            match bytes.and_then(|bytes| Row::read(bytes, hasher).ok_or_else(|| disk.damaged())) {
                Ok(row) if row.key == key => {
                    *row_bytes -= row.bytes();
                    found = Some((row.entry(), row.stamp_ms));
                }
                Ok(_) => {}
                Err(error) => *failure = Some(error),
            }
            found.is_some()
        });
        found
    }

    /// Keeps an evicted row, or gives it to `store`. That may get older rows too. [`Self::finish`] must follow the last one.
    #[inline]
    pub fn put(
        &mut self,
        entry: &mut Entry,
        stamp_ms: Option<i64>,
        limits: Limits,
        store: Store,
    ) -> Result<()> {
        let (row, bytes_max) =
            (Row::of(entry, stamp_ms), if self.is_log { LOG_BYTES_MAX } else { ROW_BYTES_MAX });
        // The end of a log saves no lookup.
        if entry.value().is_empty() || row.bytes() > bytes_max || !entry.is_complete {
            return store(entry, stamp_ms);
        }
        if self.index.rows() + self.unindexed.len() >= Index::capacity(self.index.bytes()) {
            self.make_room(limits, store)?;
        }
        if self.index.bytes() == 0 {
            return store(entry, stamp_ms);
        }
        let segments = self.segments.len();
        self.append(self.hasher.hash_one(row.key), row, store)?;
        if self.segments.len() > segments { self.trim(limits, store) } else { Ok(()) }
    }

    #[inline]
    fn append(&mut self, hash: u64, row: Row, store: Store) -> Result<()> {
        let bytes = row.bytes();
        if self.segments.back().is_none_or(|last| last.filled + bytes > SEGMENT_BYTES) {
            self.index_rows(store)?;
            self.add_segment()?;
        }
        let last = self.segments.len() - 1;
        let last = &mut self.segments[last];
        self.index.prefetch(hash);
        self.unindexed.push((hash, place_of(last, last.filled, bytes)));
        row.write(&mut self.tail[last.filled..][..bytes], &self.hasher);
        (last.filled, last.stamp_ms) = (last.filled + bytes, last.stamp_ms.max(row.stamp_ms));
        (self.row_bytes, self.dirty) = (self.row_bytes + bytes, self.dirty.max(row.is_dirty().into()));
        if self.unindexed.len() == ROWS_AT_ONCE { self.index_rows(store) } else { Ok(()) }
    }

    /// A row for which the index has no room goes to `store`.
    fn index_rows(&mut self, store: Store) -> Result<()> {
        for (hash, place) in self.unindexed.drain(..) {
            if !self.index.insert(hash, place) {
                let bytes = &self.tail[position_of(place) as usize % SEGMENT_BYTES..];
                let row = Row::read(bytes, &self.hasher).ok_or_else(|| self.disk.damaged())?;
                self.row_bytes -= row.bytes();
                store(&mut row.entry(), row.stamp_ms)?;
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn add_segment(&mut self) -> Result<()> {
        if let Some(last) = self.segments.back_mut() {
            last.block.write(&self.tail)?;
        }
        self.tail.resize(SEGMENT_BYTES, 0);
        self.buffer.resize(ROW_BYTES_MAX, 0);
        self.segments.push_back(Segment { block: self.disk.reserve(), filled: 0, stamp_ms: None });
        self.dirty += usize::from(self.dirty > 0);
        Ok(())
    }

    /// Grows a full index, or else frees some of it.
    #[inline(never)]
    fn make_room(&mut self, limits: Limits, store: Store) -> Result<()> {
        self.index_rows(store)?;
        let bytes = self.index.bytes();
        let larger = (4 * bytes).max(FIRST_INDEX_BYTES).min(limits.index_bytes);
        if larger >= bytes + bytes / 4 + Index::BYTES_MIN {
            return self.resize(larger, store);
        }
        while !self.is_empty() && self.index.rows() >= Index::capacity(bytes) {
            self.remove_oldest(false, store)?;
        }
        Ok(())
    }

    /// Keeps the file within its limits. Cold rows may precede all garbage, so they move a few segments at a time.
    fn trim(&mut self, limits: Limits, store: Store) -> Result<()> {
        for _ in 0..MOVED_MAX {
            let wanted = (limits.file_bytes / 4 * 3).min(AMPLIFICATION_MAX * self.row_bytes);
            if self.file_bytes() > wanted + SLACK_BYTES && 2 * self.row_bytes < limits.file_bytes {
                self.remove_oldest(true, store)?;
            }
        }
        while self.file_bytes() > limits.file_bytes + SLACK_BYTES {
            self.remove_oldest(false, store)?;
        }
        Ok(())
    }

    /// Ends a round of evictions. Rows that were written until `horizon_ms` have expired. An index shrinks if it is mostly unused, or
    /// well above a limit that has fallen.
    pub fn finish(&mut self, limits: Limits, horizon_ms: Option<i64>, store: Store) -> Result<()> {
        self.index_rows(store)?;
        while self.segments.front().is_some_and(|first| horizon_ms.is_some() && first.stamp_ms <= horizon_ms)
        {
            self.remove_oldest(false, store)?;
        }
        let bytes = self.index.bytes();
        if self.is_empty() {
            self.resize(0, store)?;
        } else if bytes > limits.index_bytes + limits.index_bytes / 2 {
            self.resize(limits.index_bytes, store)?;
        } else if bytes > FIRST_INDEX_BYTES && self.index.rows() < Index::capacity(bytes) / 16 {
            self.resize(bytes / 4, store)?;
        }
        self.trim(limits, store)
    }

    /// Indexes all rows anew. The oldest go to `store` if there are too many.
    fn resize(&mut self, index_bytes: usize, store: Store) -> Result<()> {
        while self.index.rows() > Index::capacity(index_bytes) {
            self.remove_oldest(false, store)?;
        }
        if self.is_empty() {
            (self.segments, self.dirty) = (VecDeque::new(), 0);
        }
        let (old, mut bytes) = (std::mem::replace(&mut self.index, Index::new(index_bytes)), Vec::new());
        for at in 0..self.segments.len() {
            self.load(at, &mut bytes)?;
            for (hash, place, _, row) in self.live_rows(&old, at, &bytes)? {
                if !self.index.insert(hash, place) {
                    self.row_bytes -= row.bytes();
                    store(&mut row.entry(), row.stamp_ms)?;
                }
            }
        }
        Ok(())
    }

    /// Appends the rows of the oldest segment again, or else gives them to `store`.
    fn remove_oldest(&mut self, keeps_rows: bool, store: Store) -> Result<()> {
        self.index_rows(store)?;
        let mut bytes = Vec::new();
        self.load(0, &mut bytes)?;
        let rows = self.live_rows(&self.index, 0, &bytes)?;
        // Its block is free only once no place points into it.
        let _segment = self.segments.pop_front();
        self.dirty = self.dirty.min(self.segments.len());
        for (hash, place, _, row) in rows {
            self.index.remove(hash, |other| other == place);
            self.row_bytes -= row.bytes();
            if keeps_rows { self.append(hash, row, store) } else { store(&mut row.entry(), row.stamp_ms) }?;
        }
        self.index_rows(store)
    }

    /// Has `write` store the older dirty rows, until at most so many bytes of the file have any. It must not change a value.
    pub fn clean(&mut self, dirty_bytes_max: usize, write: Store) -> Result<()> {
        let mut bytes = Vec::new();
        while self.dirty > dirty_bytes_max / SEGMENT_BYTES {
            let at = self.segments.len() - self.dirty;
            self.load(at, &mut bytes)?;
            let mut cleaned = None;
            for (_, _, offset, row) in self.live_rows(&self.index, at, &bytes)? {
                if row.is_dirty() {
                    let mut entry = row.entry();
                    write(&mut entry, row.stamp_ms)?;
                    let to = &mut cleaned.get_or_insert_with(|| bytes.clone())[offset..][..row.bytes()];
                    Row::of(&entry, row.stamp_ms).write(to, &self.hasher);
                }
            }
            match cleaned {
                Some(cleaned) if self.dirty == 1 => self.tail = cleaned,
                Some(cleaned) => self.segments[at].block.write(&cleaned)?,
                None => {}
            }
            self.dirty -= 1;
        }
        Ok(())
    }

    fn load(&self, at: usize, bytes: &mut Vec<u8>) -> Result<()> {
        if at + 1 == self.segments.len() {
            bytes.clone_from(&self.tail);
            return Ok(());
        }
        bytes.resize(SEGMENT_BYTES, 0);
        self.disk.read_at(self.segments[at].block.position(), bytes)
    }

    /// Those of a loaded segment that an index has, each with its hash, its place and its offset.
    fn live_rows<'a>(
        &self,
        index: &Index,
        at: usize,
        bytes: &'a [u8],
    ) -> Result<Vec<(u64, u32, usize, Row<'a>)>> {
        let (segment, mut offset) = (&self.segments[at], 0);
        let (mut live, mut next) = (Vec::new(), Vec::with_capacity(ROWS_AT_ONCE));
        while offset < segment.filled {
            let row = Row::read(&bytes[offset..], &self.hasher).ok_or_else(|| self.disk.damaged())?;
            let hash = self.hasher.hash_one(row.key);
            index.prefetch(hash);
            next.push((hash, place_of(segment, offset, row.bytes()), offset, row));
            offset += row.bytes();
            if next.len() == ROWS_AT_ONCE || offset == segment.filled {
                live.extend(next.drain(..).filter(|(hash, place, ..)| index.has(*hash, *place)));
            }
        }
        Ok(live)
    }
}
