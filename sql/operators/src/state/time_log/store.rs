//! The sealed chunks of a log, in order. Reading them from the backend would seek in each of its files.
//!
//! So the earliest chunks of each key group are *local*: in memory, or else in a temporary file. The backend gets those at a barrier.
//! It alone has the later chunks, after a restore or if there are too many. Reading such a chunk makes it and the next ones local.

use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher;
use std::ops::{ControlFlow, RangeInclusive};
use std::rc::Rc;

use hashbrown::DefaultHashBuilder;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::state::OrderedRows;
use flott_schema::Result;

use super::{Chunk, OVERHEAD_BYTES, Position, earlier, key_of, position_of};
use crate::batch::spill::{SmallBlock, SmallBlocks};
use crate::state::budget::spill_file_bytes;
use crate::state::stored::{open_ordered, spill_directory};

/// Chunks share blocks of the file. A larger one stays in the backend.
const BLOCK_BYTES: usize = if cfg!(test) { 17 << 10 } else { 128 << 10 };
/// A read costs more than the memory of a chunk up to this size.
const SMALL_BYTES: usize = if cfg!(test) { 4 } else { 64 };
/// Larger chunks stay in memory up to this share of the operator's budget, within these bounds.
const CONTENTS_SHARE: usize = 8;
const CONTENTS_BYTES: RangeInclusive<usize> =
    if cfg!(test) { 2 << 10..=128 << 10 } else { 256 << 10..=8 << 20 };
/// What a local chunk takes besides its contents.
const LOCAL_BYTES: usize = 96;
/// Local chunks may take so much more. They have no lease, which would displace the blocks of a long hopping window.
const INDEX_BYTES: usize = if cfg!(test) { 4 << 10 } else { 4 << 20 };
/// One seek makes at least so much local.
const READAHEAD_BYTES: usize = if cfg!(test) { 256 } else { 64 << 10 };
const FIRST: Position = (i64::MIN, i64::MIN);

/// Some chunks in order, and the position that follows them.
pub type Page = (VecDeque<Chunk>, Option<Position>);

enum Contents {
    Memory(Box<[u8]>),
    File { block: Rc<SmallBlock<BLOCK_BYTES>>, offset: u32, len: u32, checksum: u32 },
}

struct Local {
    contents: Contents,
    /// Whether the backend has it too.
    is_written: bool,
}

#[derive(Default)]
struct Lane {
    local: BTreeMap<Position, Local>,
    /// All local chunks are before it, and all others are not.
    remote: Option<Position>,
    /// Whether a chunk is known to be there.
    is_exact: bool,
    /// The backend has all local chunks before it.
    dirty: Option<Position>,
}

/// The contents of local chunks.
struct Room {
    disk: SmallBlocks<BLOCK_BYTES>,
    /// The block that takes the next chunk, and its filled bytes.
    last: Option<(Rc<SmallBlock<BLOCK_BYTES>>, usize)>,
    hasher: DefaultHashBuilder,
    memory_bytes: usize,
    contents_bytes_max: usize,
    memory_bytes_max: usize,
    file_bytes_max: usize,
}

impl Room {
    fn is_free(&self) -> bool {
        self.memory_bytes < self.memory_bytes_max && self.disk.bytes() < self.file_bytes_max
    }

    /// `None` if there is no room.
    fn put(&mut self, chunk: &[u8]) -> Result<Option<Contents>> {
        if !self.is_free() || chunk.len() > BLOCK_BYTES {
            return Ok(None);
        }
        let stays = chunk.len() <= SMALL_BYTES || self.memory_bytes + chunk.len() <= self.contents_bytes_max;
        self.memory_bytes += LOCAL_BYTES + if stays { chunk.len() } else { 0 };
        if stays {
            return Ok(Some(Contents::Memory(chunk.into())));
        }
        let last = self.last.take().filter(|(_, filled)| filled + chunk.len() <= BLOCK_BYTES);
        let (block, offset) = last.unwrap_or_else(|| (Rc::new(self.disk.reserve()), 0));
        self.disk.write_at(block.position() + offset as u64, chunk)?;
        self.last = Some((block.clone(), offset + chunk.len()));
        let checksum = self.hasher.hash_one(chunk) as u32;
        Ok(Some(Contents::File { block, offset: offset as u32, len: chunk.len() as u32, checksum }))
    }

    fn get(&self, contents: &Contents) -> Result<Vec<u8>> {
        match contents {
            Contents::Memory(chunk) => Ok(chunk.to_vec()),
            Contents::File { block, offset, len, checksum } => {
                let mut chunk = vec![0; *len as usize];
                self.disk.read_at(block.position() + u64::from(*offset), &mut chunk)?;
                let is_intact = self.hasher.hash_one(&chunk[..]) as u32 == *checksum;
                if is_intact { Ok(chunk) } else { Err(self.disk.damaged()) }
            }
        }
    }

    fn free(&mut self, contents: Contents) {
        self.memory_bytes -=
            LOCAL_BYTES + if let Contents::Memory(chunk) = contents { chunk.len() } else { 0 };
    }
}

pub struct Store {
    rows: OrderedRows,
    lanes: Vec<Lane>,
    room: Room,
    /// Whether barriers come often. They must not wait for the file to be read.
    has_checkpoints: bool,
}

impl Store {
    /// Without a name, it must stay empty.
    pub fn open(ctx: &OperatorContext, name: Option<&str>) -> Result<Self> {
        // Any other backend leaves all rows in memory anyway.
        let budget = ctx.state.as_ref().filter(|state| state.can_fetch()).map(|state| state.budget_bytes());
        let share =
            |bytes: usize| (bytes / CONTENTS_SHARE).clamp(*CONTENTS_BYTES.start(), *CONTENTS_BYTES.end());
        let lane = |_| Lane { remote: name.map(|_| FIRST), ..Lane::default() };
        Ok(Store {
            rows: name.map_or_else(|| Ok(OrderedRows::default()), |name| open_ordered(ctx, name))?,
            lanes: (0..ctx.task.key_groups().end).map(lane).collect(),
            room: Room {
                disk: SmallBlocks::under(spill_directory(ctx)),
                last: None,
                hasher: DefaultHashBuilder::default(),
                memory_bytes: 0,
                contents_bytes_max: budget.map_or(0, share),
                memory_bytes_max: budget.map_or(0, |bytes| share(bytes) + INDEX_BYTES),
                file_bytes_max: budget.map_or(0, spill_file_bytes),
            },
            has_checkpoints: ctx.task.snapshots.last_commit_waits(),
        })
    }

    /// Adds or replaces a chunk.
    pub fn insert(&mut self, group: u16, (position, chunk): Chunk) -> Result<()> {
        let lane = &mut self.lanes[usize::from(group)];
        if lane.remote.is_none_or(|remote| position < remote) {
            if lane.local.contains_key(&position) {
                self.remove(group, position)?;
            }
            let lane = &mut self.lanes[usize::from(group)];
            if let Some(contents) = self.room.put(&chunk)? {
                let is_written = self.has_checkpoints && matches!(contents, Contents::File { .. });
                lane.local.insert(position, Local { contents, is_written });
                if !is_written {
                    lane.dirty = earlier(lane.dirty, Some(position));
                    return Ok(());
                }
            } else {
                (lane.remote, lane.is_exact) = (Some(position), true);
                for (later, Local { contents, is_written }) in lane.local.split_off(&position) {
                    if !is_written {
                        self.rows.set(group, &key_of(later, group), Some(self.room.get(&contents)?))?;
                    }
                    self.room.free(contents);
                }
            }
        }
        self.rows.set(group, &key_of(position, group), Some(chunk))
    }

    pub fn remove(&mut self, group: u16, position: Position) -> Result<()> {
        let lane = &mut self.lanes[usize::from(group)];
        lane.is_exact &= lane.remote != Some(position);
        if let Some(Local { contents, is_written }) = lane.local.remove(&position) {
            self.room.free(contents);
            if !is_written {
                return Ok(());
            }
        }
        self.rows.set(group, &key_of(position, group), None)
    }

    /// About `bytes` of the chunks from a position up to a time.
    pub fn page(&mut self, group: u16, (mut from, until): (Position, i64), bytes: usize) -> Result<Page> {
        let (mut page, mut left) = (VecDeque::new(), bytes);
        loop {
            let lane = &mut self.lanes[usize::from(group)];
            for (position, local) in lane.local.range(from..) {
                if left == 0 || position.0 > until {
                    return Ok((page, Some(*position)));
                }
                let chunk = self.room.get(&local.contents)?;
                left = left.saturating_sub(chunk.len() + OVERHEAD_BYTES);
                page.push_back((*position, chunk));
            }
            let Some(remote) = lane.remote else { return Ok((page, None)) };
            if lane.is_exact && from <= remote && (left == 0 || remote.0 > until) {
                return Ok((page, Some(remote)));
            }
            from = from.max(remote);
            if left > 0 && self.room.is_free() && self.read_ahead(group, remote, left)? {
                continue;
            }
            let (more, next) = self.remote_page(group, (from, until), left)?;
            if from == remote {
                let lane = &mut self.lanes[usize::from(group)];
                (lane.remote, lane.is_exact) = (more.front().map(|chunk| chunk.0).or(next), true);
            }
            page.extend(more);
            return Ok((page, next));
        }
    }

    /// Makes the first remote chunks local. Returns `false` if it could take none of them.
    fn read_ahead(&mut self, group: u16, from: Position, bytes: usize) -> Result<bool> {
        let (lane, mut left, mut next) =
            (&mut self.lanes[usize::from(group)], bytes.max(READAHEAD_BYTES), None);
        let before = lane.local.len();
        self.rows.scan(group, &[], &key_of(from, group), |key, chunk| {
            let Some(contents) = (if left > 0 { self.room.put(chunk)? } else { None }) else {
                next = Some(position_of(key));
                return Ok(ControlFlow::Break(()));
            };
            left = left.saturating_sub(chunk.len() + OVERHEAD_BYTES);
            lane.local.insert(position_of(key), Local { contents, is_written: true });
            Ok(ControlFlow::Continue(()))
        })?;
        (lane.remote, lane.is_exact) = (next, true);
        Ok(next.is_none() || lane.local.len() > before)
    }

    fn remote_page(&self, group: u16, (from, until): (Position, i64), bytes: usize) -> Result<Page> {
        let (mut page, mut left, mut next) = (VecDeque::new(), bytes, None);
        self.rows.scan(group, &[], &key_of(from, group), |key, chunk| {
            let position = position_of(key);
            if left == 0 || position.0 > until {
                next = Some(position);
                return Ok(ControlFlow::Break(()));
            }
            left = left.saturating_sub(chunk.len() + OVERHEAD_BYTES);
            page.push_back((position, chunk.to_vec()));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok((page, next))
    }

    pub fn freeze(&mut self) -> Result<()> {
        for (group, lane) in (0..=u16::MAX).zip(&mut self.lanes) {
            let Some(dirty) = lane.dirty.take() else { continue };
            for (position, local) in lane.local.range_mut(dirty..).filter(|(_, local)| !local.is_written) {
                local.is_written = true;
                self.rows.set(group, &key_of(*position, group), Some(self.room.get(&local.contents)?))?;
            }
        }
        self.rows.freeze();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use flott_dataflow::harness::memory::MemoryState;

    use super::super::tests::{open, snapshot};
    use super::super::{CHUNK_BYTES, TimeLog};
    use super::*;
    use crate::testing::BACKENDS;

    /// Its chunks take both the memory and the file.
    fn filled(chunks: u8) -> (Rc<MemoryState>, TimeLog) {
        let state = MemoryState::new(BACKENDS[2], 0, 1, 128);
        let mut log = open(&state);
        (0..chunks).for_each(|at| log.push(0, at.into(), |to| to.extend([at; CHUNK_BYTES])).unwrap());
        (state, log)
    }

    /// The first byte of each chunk.
    fn read(log: &mut TimeLog, remove: Option<i64>) -> Result<Vec<u8>> {
        let mut found = Vec::new();
        log.read(0, 0..=i64::MAX, remove, |chunk| Ok(*found.push_mut(chunk[0]) < u8::MAX)).map(|()| found)
    }

    #[test]
    fn chunks_stay_local_at_a_barrier_and_become_local_after_a_restore() {
        let (state, mut log) = filled(20);
        let stored = snapshot(&mut log, &state, 1);
        let restored = open(&MemoryState::restored_from(&[stored], BACKENDS[2], 0, 1, 128));
        for (mut log, is_remote) in [(log, false), (restored, true)] {
            assert_eq!(log.chunks.lanes[0].remote.is_some(), is_remote);
            assert!(read(&mut log, None).unwrap().into_iter().eq(0..20));
            assert_eq!((log.chunks.lanes[0].remote, log.chunks.lanes[0].local.len()), (None, 20));
        }
    }

    #[test]
    fn a_full_file_leaves_later_chunks_to_the_backend_until_it_has_room() {
        let (_, mut log) = filled(200);
        assert!(
            log.chunks.lanes[0].remote.is_some() && log.chunks.room.disk.bytes() <= (1 << 20) + BLOCK_BYTES
        );
        assert!(read(&mut log, Some(i64::MAX)).unwrap().into_iter().eq(0..200));
        log.push(0, 300, |to| to.extend([7; CHUNK_BYTES])).unwrap();
        assert_eq!(read(&mut log, Some(i64::MAX)).unwrap(), [7]);
        assert_eq!((log.chunks.lanes[0].remote, log.chunks.room.memory_bytes), (None, 0));
        assert!(log.chunks.room.disk.bytes() <= BLOCK_BYTES);
    }

    #[test]
    fn a_damaged_chunk_fails_its_read() {
        let (_, mut log) = filled(20);
        log.chunks.room.disk.write_at(5, &[99]).unwrap();
        assert!(read(&mut log, None).unwrap_err().to_string().contains("its checksum is wrong"));
    }
}
