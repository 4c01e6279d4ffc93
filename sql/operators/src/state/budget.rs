//! The memory of one operator's tables. They share a clock, so memory goes to the most recent keys of any of them.

use std::cell::Cell;
use std::rc::Rc;

/// A spill file may be so many times as large as its operator's memory, within these bounds.
const FILE_TIMES: usize = if cfg!(test) { 1 } else { 32 };
const FILE_BYTES_MIN: usize = if cfg!(test) { 16 << 10 } else { 256 << 20 };
pub(super) const FILE_BYTES_MAX: usize = 3 << 30;

/// The limit of each spill file of an operator with so much memory.
pub(super) fn spill_file_bytes(memory_bytes: usize) -> usize {
    memory_bytes.saturating_mul(FILE_TIMES).clamp(FILE_BYTES_MIN, FILE_BYTES_MAX)
}

/// Rows that were last touched before these times are evicted.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Floor {
    pub small: u64,
    pub large: u64,
}

#[derive(Default)]
struct Shared {
    /// Those that hold anything.
    tables: Cell<usize>,
    bytes: Cell<usize>,
    filter_bytes: Cell<usize>,
    index_bytes: Cell<usize>,
    touches: Cell<u64>,
    floor: Cell<Floor>,
}

/// One table's part of the budget.
#[derive(Default)]
pub struct Budget {
    shared: Rc<Shared>,
    bytes: usize,
    filter_bytes: usize,
    index_bytes: usize,
    /// The floor that this table has last evicted to.
    floor: Floor,
    /// How long the table's rows live after they were last written.
    pub(super) ttl_ms: Option<i64>,
}

impl Budget {
    /// The same memory, for tables whose rows expire.
    pub fn expiring(&self, ttl_ms: Option<i64>) -> Self {
        Budget { shared: self.shared.clone(), ttl_ms, ..Budget::default() }
    }

    /// The part of another table.
    pub(super) fn share(&self) -> Self {
        self.expiring(self.ttl_ms)
    }

    pub(super) fn tables(&self) -> usize {
        self.shared.tables.get().max(1)
    }

    /// Advances the clock to a table's count of touches, and returns the time.
    pub(super) fn advance(&self, touches: u64) -> u64 {
        self.shared.touches.update(|latest| latest.max(touches));
        self.shared.touches.get()
    }

    /// Records the table's size, and returns that of all the operator's tables.
    pub(super) fn record(&mut self, bytes: usize) -> usize {
        self.shared.tables.update(|tables| tables + usize::from(bytes > 0) - usize::from(self.bytes > 0));
        self.shared.bytes.update(|total| total - std::mem::replace(&mut self.bytes, bytes) + bytes);
        self.shared.bytes.get()
    }

    /// The same for the size of its key filter.
    pub(super) fn record_filter(&mut self, bytes: usize) -> usize {
        self.shared
            .filter_bytes
            .update(|total| total - std::mem::replace(&mut self.filter_bytes, bytes) + bytes);
        self.shared.filter_bytes.get()
    }

    /// The same for the index of its spill file.
    pub(super) fn record_index(&mut self, bytes: usize) -> usize {
        self.shared
            .index_bytes
            .update(|total| total - std::mem::replace(&mut self.index_bytes, bytes) + bytes);
        self.shared.index_bytes.get()
    }

    /// If the operator is over `limit`, the tables of at least average size must shrink.
    pub(super) fn must_shrink(&self, limit: usize) -> bool {
        self.shared.bytes.get() > limit && self.bytes * self.tables() >= self.shared.bytes.get()
    }

    /// Has the other tables evict to a floor, and returns this one's floor.
    pub(super) fn raise_floor(&mut self, floor: Floor) -> Floor {
        self.shared
            .floor
            .update(|old| Floor { small: old.small.max(floor.small), large: old.large.max(floor.large) });
        self.floor = self.shared.floor.get();
        self.floor
    }

    /// The floor, if it has risen since the last call.
    pub(super) fn new_floor(&mut self) -> Option<Floor> {
        let floor = self.shared.floor.get();
        (std::mem::replace(&mut self.floor, floor) != floor).then_some(floor)
    }
}
