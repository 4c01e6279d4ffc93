//! Takes the rows that leave memory to the spill file, and those that leave the file to the backend.

use std::hash::BuildHasher;
use std::ops::{Range, RangeInclusive};

use flott_dataflow::snapshot::{StateBackend, TableId};
use flott_schema::Result;
use hashbrown::DefaultHashBuilder;

use super::RecordTable;
use super::chunks::Chunks;
use super::entry::Entry;
use super::packed::Packed;
use super::spill::{Limits, Spill};
use super::stamps::Stamps;
use super::writer::Writer;
use crate::state::budget::spill_file_bytes;
use crate::state::key_filter::KeyFilter;

/// A barrier waits for the dirty rows of the file. With checkpoints, they are as large as that memory, within these bounds.
const DIRTY_BYTES: RangeInclusive<usize> = if cfg!(test) { 0..=4 << 10 } else { 1 << 20..=16 << 20 };

/// The memory of an operator, and what one of its tables may use of it.
pub struct Room {
    pub allowed: usize,
    pub index_bytes: usize,
    /// See [`KeyFilter::add`].
    pub filter_bytes: Range<usize>,
}

struct Backend<'a> {
    state: &'a dyn StateBackend,
    table: TableId,
    writer: &'a mut Writer,
    filter: &'a mut KeyFilter,
    filter_bytes: Range<usize>,
    hasher: &'a DefaultHashBuilder,
    stamps: &'a Option<Stamps>,
}

impl Backend<'_> {
    /// Writes a row if it is dirty.
    #[inline]
    fn write(&mut self, entry: &mut Entry, stamp_ms: Option<i64>) -> Result<()> {
        if Stamps::has_passed(self.stamps, stamp_ms) {
            entry.is_dirty = false;
            return Ok(());
        }
        self.writer.write(entry, stamp_ms).map_or(Ok(()), |piece| self.state.write(self.table, piece))
    }

    /// The same for a row that only the backend will have.
    fn store(&mut self, entry: &mut Entry, stamp_ms: Option<i64>) -> Result<()> {
        let hash = self.hasher.hash_one(entry.key());
        self.filter.prefetch(hash);
        self.write(entry, stamp_ms)?;
        if entry.stored > 0 && !Stamps::has_passed(self.stamps, stamp_ms) {
            self.filter.add(hash, entry.key(), &self.filter_bytes);
        }
        Ok(())
    }
}

/// One round of evictions. It ends with [`Leaving::finish`].
pub struct Leaving<'a> {
    spill: &'a mut Spill,
    limits: Limits,
    dirty_bytes_max: usize,
    backend: Backend<'a>,
}

impl RecordTable {
    /// Also returns the rows in memory. `None` if the table cannot evict.
    pub(super) fn leaving(&mut self, room: Room) -> Option<(Leaving<'_>, &mut Chunks<Entry>, &mut Packed)> {
        let RecordTable { entries, packed, spill, stamps, writer, filter, hasher, backend, .. } = self;
        let (Room { allowed, index_bytes, filter_bytes }, (state, table)) = (room, backend.as_ref()?);
        let leaving = Leaving {
            spill: spill.as_mut()?,
            limits: Limits { index_bytes, file_bytes: spill_file_bytes(allowed) },
            dirty_bytes_max: if self.has_checkpoints {
                allowed.clamp(*DIRTY_BYTES.start(), *DIRTY_BYTES.end())
            } else {
                usize::MAX
            },
            backend: Backend { state: &**state, table: *table, writer, filter, filter_bytes, hasher, stamps },
        };
        Some((leaving, entries, packed))
    }
}

impl<'a> Leaving<'a> {
    pub fn hasher(&self) -> &'a DefaultHashBuilder {
        self.backend.hasher
    }

    /// When an entry was written, if rows expire.
    #[inline]
    pub fn stamp(&self, at: usize) -> Option<i64> {
        self.backend.stamps.as_ref().map(|stamps| stamps.written[at])
    }

    #[inline]
    pub fn evict(&mut self, entry: &mut Entry, stamp_ms: Option<i64>) -> Result<()> {
        if Stamps::has_passed(self.backend.stamps, stamp_ms) {
            return Ok(());
        }
        self.spill
            .put(entry, stamp_ms, self.limits, &mut |entry, stamp_ms| self.backend.store(entry, stamp_ms))
    }

    /// Drops what has expired, brings the file within its limits, and hands the last rows to the backend.
    pub fn finish(self) -> Result<()> {
        let Leaving { spill, limits, dirty_bytes_max, mut backend } = self;
        let horizon_ms = backend.stamps.as_ref().map(Stamps::horizon_ms);
        spill.finish(limits, horizon_ms, &mut |entry, stamp_ms| backend.store(entry, stamp_ms))?;
        spill.clean(dirty_bytes_max, &mut |entry, stamp_ms| backend.write(entry, stamp_ms))?;
        if backend.writer.has_rows() {
            backend.state.write(backend.table, backend.writer.take())
        } else {
            Ok(())
        }
    }
}
