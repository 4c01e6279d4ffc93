//! Bytes that are appended under a time and read when it comes: timers, window slices, buffered rows.
//!
//! The items of one time and key group form a chunk. Chunks stay in memory until a barrier comes or memory is full.
//! Then a large chunk becomes a row of a [`Store`], and small ones share a row, a *bundle*.

mod bundle;
mod store;
#[cfg(test)]
mod tests;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, RangeInclusive};

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::stored::Maxima;
use crate::row::token::{put_int, take_int};
pub use bundle::{bundles_of, unbundle};
use store::Store;

const CHUNK_BYTES: usize = 16 << 10;
/// The chunks in memory take a share of the operator's budget, within these bounds.
const MEMORY_BYTES: RangeInclusive<usize> = 1 << 20..=4 << 20;
const MEMORY_SHARE: usize = 16;
/// So many bundles of each key group fit in memory together.
const BUNDLES_IN_MEMORY: usize = 4;
/// Fewer chunks save little, and would be written again when the first is read.
const BUNDLED_MIN: usize = 4;
/// A page may seek in every file of the backend. A row takes at least two bytes, so a page fits one batch.
const PAGE_BYTES: usize = 1 << 20;
/// Memory of a chunk besides its contents.
const OVERHEAD_BYTES: usize = 64;

/// The time of a chunk and its sequence number. Chunks are read in this order.
pub type Position = (i64, i64);
type Chunk = (Position, Vec<u8>);
/// The sequence number of a chunk that was never stored, and so may still grow.
const OPEN: i64 = i64::MAX;

pub struct TimeLog {
    chunks: Store,
    bundles: Store,
    lanes: Vec<Lane>,
    /// The earliest time of each key group.
    first: Vec<Option<i64>>,
    memory_bytes: usize,
    memory_bytes_max: usize,
    /// The memory of a bundle's chunks. Zero if the log makes no bundles.
    bundle_bytes_max: usize,
    pub page_bytes: usize,
    sequence: i64,
    saved: Maxima,
}

/// The chunks of one key group. Each is in memory, a row of `chunks`, or in a bundle.
#[derive(Clone, Default)]
struct Lane {
    memory: BTreeMap<Position, Vec<u8>>,
    /// The first row of `chunks`. A scan from an earlier key would step over all that were removed.
    stored: Option<Position>,
    /// The first row of `bundles`, which has the time of its first chunk.
    bundled: Option<Position>,
    /// The latest time that was read. Chunks up to it get into no bundle, since overlapping windows read them often.
    reached: Option<i64>,
}

fn key_of((time, sequence): Position, group: u16) -> Vec<u8> {
    let mut key = Vec::with_capacity(24);
    put_int(time, &mut key);
    put_int(sequence, &mut key);
    key.extend_from_slice(&group.to_be_bytes());
    key
}

pub fn position_of(mut key: &[u8]) -> Position {
    (take_int(&mut key), take_int(&mut key))
}

fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    one.into_iter().chain(other).min()
}

impl TimeLog {
    /// For a log whose chunks are large.
    pub fn open(ctx: &OperatorContext, name: &str) -> Result<Self> {
        Self::open_as(ctx, name, false)
    }

    /// For a log that may have many times with few items each.
    pub fn bundling(ctx: &OperatorContext, name: &str) -> Result<Self> {
        Self::open_as(ctx, name, true)
    }

    pub(super) fn open_as(ctx: &OperatorContext, name: &str, bundles: bool) -> Result<Self> {
        let (groups, mut sequence) = (ctx.task.key_groups(), [0]);
        let chunks = Store::open(ctx, Some(name))?;
        let share =
            ctx.state.as_ref().filter(|_| bundles).map_or(0, |state| state.budget_bytes() / MEMORY_SHARE);
        let memory_bytes_max = share.clamp(*MEMORY_BYTES.start(), *MEMORY_BYTES.end());
        let lane_bytes = memory_bytes_max / (groups.end - groups.start).max(1) as usize;
        let mut log = TimeLog {
            chunks,
            bundles: Store::open(ctx, bundles.then(|| bundles_of(name)).as_deref())?,
            lanes: vec![Lane::default(); groups.end as usize],
            first: vec![None; groups.end as usize],
            memory_bytes: 0,
            memory_bytes_max,
            bundle_bytes_max: if bundles { CHUNK_BYTES.min(lane_bytes / BUNDLES_IN_MEMORY) } else { 0 },
            page_bytes: PAGE_BYTES,
            saved: Maxima::open(ctx, format!("{name}.sequence"), &mut sequence)?,
            sequence: sequence[0],
        };
        for group in groups.start as u16..groups.end as u16 {
            let first = |rows: &mut Store| {
                rows.page(group, ((i64::MIN, i64::MIN), i64::MAX), 0).map(|(_, first)| first)
            };
            let lane = &mut log.lanes[usize::from(group)];
            (lane.stored, lane.bundled) = (first(&mut log.chunks)?, first(&mut log.bundles)?);
            log.find_first(group);
        }
        Ok(log)
    }

    fn find_first(&mut self, group: u16) {
        let lane = &self.lanes[usize::from(group)];
        let first = earlier(lane.memory.keys().next().copied(), earlier(lane.stored, lane.bundled));
        self.first[usize::from(group)] = first.map(|(time, _)| time);
    }

    /// Appends what `write` adds.
    #[inline]
    pub fn push(&mut self, group: u16, time: i64, write: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        let memory = &mut self.lanes[usize::from(group)].memory;
        // Most items are of the latest time, which needs no search.
        let entry = match memory.last_entry().filter(|last| *last.key() == (time, OPEN)) {
            Some(last) => Entry::Occupied(last),
            None => memory.entry((time, OPEN)),
        };
        let chunk = entry.or_insert_with(|| {
            let first = &mut self.first[usize::from(group)];
            *first = earlier(*first, Some(time));
            self.memory_bytes += OVERHEAD_BYTES;
            Vec::new()
        });
        let before = chunk.len();
        write(chunk);
        self.memory_bytes += chunk.len() - before;
        if chunk.len() >= CHUNK_BYTES
            && let Some(chunk) = memory.remove(&(time, OPEN))
        {
            self.memory_bytes -= chunk.len() + OVERHEAD_BYTES;
            self.sequence += 1;
            self.store(group, ((time, self.sequence), chunk))?;
        }
        if self.memory_bytes >= self.memory_bytes_max { self.seal() } else { Ok(()) }
    }

    fn store(&mut self, group: u16, (position, chunk): Chunk) -> Result<()> {
        let stored = &mut self.lanes[usize::from(group)].stored;
        *stored = earlier(*stored, Some(position));
        self.chunks.insert(group, (position, chunk))
    }

    /// Stores and removes chunks that follow each other.
    fn store_together(&mut self, group: u16, chunks: &mut Vec<Chunk>) -> Result<()> {
        if chunks.len() < BUNDLED_MIN {
            return chunks.drain(..).try_for_each(|chunk| self.store(group, chunk));
        }
        self.sequence += 1;
        let (position, bundled) =
            ((chunks[0].0.0, self.sequence), &mut self.lanes[usize::from(group)].bundled);
        *bundled = earlier(*bundled, Some(position));
        self.bundles.insert(group, (position, bundle::bundle(position, chunks.drain(..))))
    }

    /// Stores all chunks that are in memory.
    fn seal(&mut self) -> Result<()> {
        if std::mem::take(&mut self.memory_bytes) == 0 {
            return Ok(());
        }
        self.sequence += 1;
        let (newest, mut small) = (self.sequence, Vec::new());
        for group in 0..self.lanes.len() as u16 {
            let lane = &mut self.lanes[usize::from(group)];
            let (reached, mut small_bytes) = (lane.reached, 0);
            for ((time, sequence), chunk) in std::mem::take(&mut lane.memory) {
                let (bytes, chunk) = (chunk.len() + OVERHEAD_BYTES, ((time, sequence.min(newest)), chunk));
                if Some(time) <= reached || bytes > self.bundle_bytes_max / BUNDLED_MIN {
                    self.store(group, chunk)?;
                    continue;
                }
                if small_bytes + bytes > self.bundle_bytes_max {
                    self.store_together(group, &mut small)?;
                    small_bytes = 0;
                }
                small.push(chunk);
                small_bytes += bytes;
            }
            self.store_together(group, &mut small)?;
        }
        Ok(())
    }

    /// Moves the chunks of a key group's first bundle to memory.
    fn load_bundle(&mut self, group: u16, from: Position) -> Result<()> {
        let (found, lane) =
            (self.bundles.page(group, (from, from.0), 1)?, &mut self.lanes[usize::from(group)]);
        lane.bundled = found.1;
        for (position, bundle) in found.0 {
            for (position, chunk) in unbundle(position, &bundle) {
                self.memory_bytes += chunk.len() + OVERHEAD_BYTES;
                lane.memory.insert(position, chunk.to_vec());
            }
            self.bundles.remove(group, position)?;
        }
        Ok(())
    }

    pub fn first(&self, group: u16) -> Option<i64> {
        self.first[usize::from(group)]
    }

    /// A key group that has items up to this time.
    pub fn due_group(&self, until: i64) -> Option<u16> {
        self.first
            .iter()
            .position(|first| first.is_some_and(|first| first <= until))
            .map(|group| group as u16)
    }

    /// Visits the chunks of some times until `visit` returns `false` after a page. Visited chunks up to the
    /// time `remove` are deleted.
    pub fn read(
        &mut self,
        group: u16,
        times: RangeInclusive<i64>,
        remove: Option<i64>,
        mut visit: impl FnMut(&[u8]) -> Result<bool>,
    ) -> Result<()> {
        if self.first(group).is_none_or(|first| first > *times.end()) {
            return Ok(());
        }
        let (mut after, until) = ((*times.start(), i64::MIN), *times.end());
        let (mut bytes, mut goes_on) = (0, true);
        let mut stored = StoredChunks::after(&self.lanes[usize::from(group)], after);
        loop {
            let lane = &mut self.lanes[usize::from(group)];
            let in_memory = lane.memory.range((Bound::Excluded(after), Bound::Unbounded)).next();
            let next = earlier(in_memory.map(|(position, _)| *position), stored.next());
            let time = earlier(next, lane.bundled).map(|(time, _)| time);
            let is_page_full = bytes >= self.page_bytes;
            let Some(time) = time.filter(|time| *time <= until && (goes_on || !is_page_full)) else { break };
            (lane.reached, bytes) = (lane.reached.max(Some(time)), if is_page_full { 0 } else { bytes });
            if let Some(bundled) = lane.bundled.filter(|bundled| bundled.0 == time) {
                self.load_bundle(group, bundled)?;
                if self.memory_bytes >= self.memory_bytes_max {
                    self.lanes[usize::from(group)].stored = stored.first();
                    self.seal()?;
                    stored = StoredChunks::after(&self.lanes[usize::from(group)], after);
                }
            } else if let Some((&position, chunk)) =
                in_memory.filter(|(position, _)| Some(**position) == next)
            {
                goes_on &= visit(chunk)?;
                (after, bytes) = (position, bytes + chunk.len() + OVERHEAD_BYTES);
                if Some(time) <= remove {
                    self.memory_bytes -= chunk.len() + OVERHEAD_BYTES;
                    lane.memory.remove(&position);
                }
            } else if let Some((position, chunk)) = stored.page.pop_front() {
                goes_on &= visit(&chunk)?;
                (after, bytes) = (position, bytes + chunk.len() + OVERHEAD_BYTES);
                if Some(time) <= remove {
                    self.chunks.remove(group, position)?;
                } else {
                    stored.kept = stored.kept.or(Some(position));
                }
            } else if let Some(from) = stored.unread {
                (stored.page, stored.unread) =
                    self.chunks.page(group, (from, until), self.page_bytes - bytes)?;
            }
        }
        self.lanes[usize::from(group)].stored = stored.first();
        self.find_first(group);
        Ok(())
    }

    /// Converts all chunks.
    pub fn rewrite(&mut self, convert: impl Fn(&[u8], &mut Vec<u8>)) -> Result<()> {
        for group in 0..self.first.len() as u16 {
            // Chunks that were read are stored one by one.
            self.read(group, i64::MIN..=i64::MAX, None, |_| Ok(true))?;
            self.seal()?;
            let lane = &mut self.lanes[usize::from(group)];
            lane.reached = None;
            let mut next = lane.stored;
            while let Some(from) = next {
                let chunks;
                (chunks, next) = self.chunks.page(group, (from, i64::MAX), self.page_bytes)?;
                for (position, chunk) in chunks {
                    let mut new = Vec::new();
                    convert(&chunk, &mut new);
                    self.chunks.insert(group, (position, new))?;
                }
            }
        }
        Ok(())
    }

    /// Removes and returns a page of the earliest items up to a time.
    pub fn take(&mut self, group: u16, until: i64) -> Result<Vec<u8>> {
        let mut items = Vec::new();
        self.take_into(group, until, &mut items).map(|_| items)
    }

    /// Like [`Self::take`], but appends the items. Returns their bytes.
    pub fn take_into(&mut self, group: u16, until: i64, items: &mut Vec<u8>) -> Result<usize> {
        let before = items.len();
        self.read(group, i64::MIN..=until, Some(until), |chunk| {
            items.extend_from_slice(chunk);
            Ok(false)
        })?;
        Ok(items.len() - before)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.seal()?;
        self.chunks.freeze()?;
        self.bundles.freeze()?;
        self.saved.save(&[self.sequence])
    }
}

/// How far a read has come in the rows of `chunks`.
struct StoredChunks {
    /// The first that was passed, and stays.
    kept: Option<Position>,
    page: VecDeque<Chunk>,
    /// No row after the page is before this.
    unread: Option<Position>,
}

impl StoredChunks {
    fn after(lane: &Lane, (time, sequence): Position) -> Self {
        let from = (time, sequence.saturating_add(1));
        let (kept, unread) =
            (lane.stored.filter(|first| *first < from), lane.stored.map(|first| first.max(from)));
        StoredChunks { kept, page: VecDeque::new(), unread }
    }

    fn next(&self) -> Option<Position> {
        self.page.front().map(|(position, _)| *position).or(self.unread)
    }

    fn first(&self) -> Option<Position> {
        self.kept.or(self.next())
    }
}
