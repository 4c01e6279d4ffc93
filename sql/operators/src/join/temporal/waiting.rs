//! The rows of both inputs that wait for the watermark, in the order of their time.
//!
//! Each key group has a heap in memory. At a barrier, or when memory ends, the heaps are written as sorted chunks, each
//! under the position of its first row. A chunk returns to its heap when that position is next.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::Result;

use crate::row::token::{put_bytes, put_int, take_bytes, take_int};
use crate::state::{Maxima, TimeLog};

/// Beyond this, the heaps miss the processor's caches, and a barrier has long to wait.
const HELD_BYTES_MAX: usize = if cfg!(test) { 2 << 10 } else { 32 << 20 };
const CHUNK_BYTES: usize = if cfg!(test) { 64 } else { 16 << 10 };
const PAGE_BYTES: usize = 4 * CHUNK_BYTES;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    pub position: i64,
    /// Grows with arrival.
    pub sequence: i64,
    /// Of its bytes in those of its key group.
    start: usize,
}

#[derive(Default)]
struct Heap {
    items: BinaryHeap<Reverse<Item>>,
    /// The key and the rest of each row, as two byte strings.
    bytes: Vec<u8>,
    /// The items whose bytes are still there.
    taken: usize,
}

fn row_at(bytes: &[u8], start: usize) -> &[u8] {
    let mut rest = &bytes[start..];
    take_bytes(&mut rest);
    take_bytes(&mut rest);
    &bytes[start..bytes.len() - rest.len()]
}

impl Heap {
    fn compact(&mut self) {
        if self.items.is_empty() {
            *self = Heap::default();
        } else if self.taken > self.items.len() {
            let (mut items, mut bytes) = (std::mem::take(&mut self.items).into_vec(), Vec::new());
            for Reverse(item) in &mut items {
                let row = row_at(&self.bytes, std::mem::replace(&mut item.start, bytes.len()));
                bytes.extend_from_slice(row);
            }
            *self = Heap { items: items.into(), bytes, taken: 0 };
        }
    }

    fn held(&self) -> usize {
        self.bytes.capacity() + self.items.capacity() * size_of::<Item>()
    }
}

pub struct Waiting {
    heaps: Vec<Heap>,
    log: TimeLog,
    lease: Lease,
    sequence: i64,
    saved: Maxima,
}

impl Waiting {
    pub fn open(ctx: &OperatorContext) -> Result<Self> {
        let (mut log, mut sequence) = (TimeLog::open(ctx, "waiting")?, [0]);
        log.page_bytes = PAGE_BYTES;
        Ok(Waiting {
            heaps: (0..ctx.task.key_groups().end).map(|_| Heap::default()).collect(),
            log,
            lease: ctx.lease(),
            saved: Maxima::open(ctx, "arrivals".into(), &mut sequence)?,
            sequence: sequence[0],
        })
    }

    #[inline]
    pub fn push(&mut self, group: u16, position: i64, key: &[u8], rest: &[u8]) {
        let heap = &mut self.heaps[usize::from(group)];
        self.sequence += 1;
        heap.items.push(Reverse(Item { position, sequence: self.sequence, start: heap.bytes.len() }));
        put_bytes(key, &mut heap.bytes);
        put_bytes(rest, &mut heap.bytes);
    }

    /// Removes up to `count` rows up to a position, and returns whether that was all of them. Unless `is_stable`, rows of
    /// one position come in any order, and need not be in memory together.
    pub fn take(
        &mut self,
        group: u16,
        until: i64,
        is_stable: bool,
        count: usize,
        mut visit: impl FnMut(Item, &[u8], &[u8]),
    ) -> Result<bool> {
        let heap = &mut self.heaps[usize::from(group)];
        for _ in 0..count {
            let item = loop {
                let next = heap.items.peek().map(|next| next.0).filter(|next| next.position <= until);
                let is_first = |stored: &i64| {
                    next.is_none_or(|next| *stored < next.position || is_stable && *stored == next.position)
                };
                if self.log.first(group).filter(|stored| *stored <= until).filter(is_first).is_none() {
                    break next;
                }
                heap.compact();
                let page = self.log.take(group, until)?;
                let mut unread = &page[..];
                while !unread.is_empty() {
                    let (position, sequence) = (take_int(&mut unread), take_int(&mut unread));
                    heap.items.push(Reverse(Item { position, sequence, start: heap.bytes.len() }));
                    let row = row_at(unread, 0);
                    heap.bytes.extend_from_slice(row);
                    unread = &unread[row.len()..];
                }
            };
            let Some(item) = item else {
                heap.compact();
                return Ok(true);
            };
            heap.items.pop();
            heap.taken += 1;
            let mut row = &heap.bytes[item.start..];
            visit(item, take_bytes(&mut row), take_bytes(&mut row));
        }
        Ok(false)
    }

    /// Writes the heaps of these key groups out if all exceed their memory.
    pub fn fit(&mut self, groups: std::ops::Range<usize>) -> Result<()> {
        let held = self.heaps.iter().map(Heap::held).sum();
        if held > self.lease.hold(held).min(HELD_BYTES_MAX) {
            self.spill(groups)?;
            self.lease.hold(self.heaps.iter().map(Heap::held).sum());
        }
        Ok(())
    }

    fn spill(&mut self, groups: std::ops::Range<usize>) -> Result<()> {
        for group in groups {
            let Heap { items, bytes, .. } = std::mem::take(&mut self.heaps[group]);
            let mut items = items.into_vec();
            items.sort_unstable_by_key(|item| item.0);
            let mut items = items.into_iter().map(|item| item.0).peekable();
            while let Some(first) = items.peek().map(|item| item.position) {
                self.log.push(group as u16, first, |chunk| {
                    let end = chunk.len() + CHUNK_BYTES;
                    while chunk.len() < end
                        && let Some(item) = items.next()
                    {
                        put_int(item.position, chunk);
                        put_int(item.sequence, chunk);
                        chunk.extend_from_slice(row_at(&bytes, item.start));
                    }
                })?;
            }
        }
        Ok(())
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.spill(0..self.heaps.len())?;
        self.lease.hold(0);
        self.log.freeze()?;
        self.saved.save(&[self.sequence])
    }
}
