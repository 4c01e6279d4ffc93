//! How an executor's state memory is divided.
//!
//! Most goes to the pool of the tables, where rows are cheapest to access and need no second copy. RocksDB's cache holds
//! indexes, filters and recently read blocks, which are rarely read again because hot rows are in the tables.
//! Writes are buffered to avoid many small files.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use flott_dataflow::memory::{Lease, MemoryPool};
use flott_schema::sync::lock;

/// Shares of the memory: one each for the cache and the write buffers, the rest for tables.
const PARTS: usize = 8;
/// The write buffers' shares if state is mostly written, until the tables need them: larger files are compacted less often.
const WRITE_HEAVY_PARTS: usize = 3;
/// Without keyed state, these shares are left to what the allocator rounds up and keeps of freed buffers.
const SLACK_PARTS: usize = 2;
/// Cache size for a task with unlimited state memory.
const CACHE_BYTES: usize = 64 << 20;
/// Minimum write buffer size.
const WAITING_BYTES_MIN: usize = 64 << 10;

#[derive(Clone, Copy, Debug, Default)]
struct Division {
    /// 0: unlimited.
    bytes: usize,
    /// The largest useful write buffer.
    buffer_bytes_max: usize,
    /// Operators with keyed state.
    operators: usize,
    is_write_heavy: bool,
    /// Whether an operator has outgrown the pool.
    is_short: bool,
}

impl Division {
    /// The write buffer of one operator.
    fn waiting_bytes(self) -> usize {
        let parts = if self.is_write_heavy && !self.is_short { WRITE_HEAVY_PARTS } else { 1 };
        let share =
            if self.bytes == 0 { usize::MAX } else { self.bytes / PARTS * parts / self.operators.max(1) };
        share.min(self.buffer_bytes_max)
    }

    fn pool_bytes(self) -> usize {
        match (self.bytes, self.operators) {
            (0, _) => usize::MAX,
            (bytes, 0) => bytes - bytes / PARTS * SLACK_PARTS,
            (bytes, operators) => bytes - bytes / PARTS - self.waiting_bytes() * operators,
        }
    }
}

/// The state memory of an executor.
#[derive(Debug)]
pub(crate) struct StateMemory {
    pub(crate) pool: Arc<MemoryPool>,
    division: Mutex<Division>,
    waiting_bytes: AtomicUsize,
}

impl StateMemory {
    /// A budget of `bytes`; unlimited if 0.
    pub(crate) fn new(bytes: usize, buffer_bytes_max: usize) -> Arc<Self> {
        let division = Mutex::new(Division { buffer_bytes_max, ..Division::default() });
        let memory = StateMemory { pool: Arc::default(), division, waiting_bytes: AtomicUsize::new(0) };
        memory.resize(bytes);
        Arc::new(memory)
    }

    pub(crate) fn resize(&self, bytes: usize) {
        self.change(|division| division.bytes = bytes);
    }

    fn change(&self, change: impl FnOnce(&mut Division)) {
        let mut division = lock(&self.division);
        change(&mut division);
        self.pool.resize(division.pool_bytes());
        self.waiting_bytes.store(division.waiting_bytes().max(WAITING_BYTES_MIN), Ordering::Relaxed);
    }

    /// Registers an operator with keyed state. Those of SQL mostly write, and report what they hold.
    pub(crate) fn add_operator(self: &Arc<Self>, is_sql: bool) -> OperatorMemory {
        self.change(|division| {
            division.operators += 1;
            division.is_write_heavy |= is_sql;
        });
        let lease = if is_sql { self.pool.lease() } else { self.pool.equal_share() };
        OperatorMemory { all: self.clone(), lease, reports: is_sql }
    }

    /// Write buffer size for one operator, capped at `most`.
    pub(crate) fn waiting_bytes(&self, most: usize) -> usize {
        most.min(self.waiting_bytes.load(Ordering::Relaxed))
    }
}

/// A task's part of RocksDB's cache, from its share of the memory.
pub(crate) fn cache_bytes(task_bytes: usize) -> usize {
    if task_bytes == 0 { CACHE_BYTES } else { task_bytes / PARTS }
}

/// The part of one operator with keyed state.
pub(crate) struct OperatorMemory {
    pub(crate) all: Arc<StateMemory>,
    lease: Lease,
    reports: bool,
}

impl OperatorMemory {
    /// Its equal share of the pool.
    pub(crate) fn share(&self) -> usize {
        // Without a limit, the pool divides the largest number.
        Some(self.lease.share()).filter(|share| *share < usize::MAX >> 16).unwrap_or(usize::MAX)
    }

    pub(crate) fn hold(&self, bytes: usize) -> usize {
        if !self.reports {
            return self.share();
        }
        let allowed = self.lease.hold(bytes);
        if bytes <= allowed || lock(&self.all.division).is_short {
            return allowed;
        }
        self.all.change(|division| division.is_short = true);
        self.lease.hold(bytes)
    }
}

impl Drop for OperatorMemory {
    fn drop(&mut self) {
        self.all.change(|division| division.operators -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_add_up_to_the_budget() {
        let memory = StateMemory::new(80 << 20, 64 << 20);
        assert_eq!(memory.pool.lease().hold(0), 60 << 20);
        let mut operators = Vec::new();
        for count in 1..6 {
            operators.push(memory.add_operator(count > 2));
            let all =
                cache_bytes(80 << 20) + (operators[0].share() + memory.waiting_bytes(usize::MAX)) * count;
            assert!(((80 << 20) - 16..=80 << 20).contains(&all), "{all}");
        }
        assert_eq!(memory.waiting_bytes(1_000), 1_000);
        operators.clear();
        assert_eq!(memory.pool.lease().hold(0), 60 << 20);
    }

    #[test]
    fn write_buffers_yield_to_tables_that_outgrow_the_pool() {
        let memory = StateMemory::new(80 << 20, 64 << 20);
        let operator = memory.add_operator(true);
        let parts =
            [40, 41, 0].map(|held| (operator.hold(held << 20) >> 20, memory.waiting_bytes(usize::MAX) >> 20));
        assert_eq!(parts, [(40, 30), (60, 10), (60, 10)]);
    }

    #[test]
    fn write_buffers_have_a_least_and_a_greatest_size() {
        assert_eq!(StateMemory::new(1_000, 64 << 20).waiting_bytes(usize::MAX), WAITING_BYTES_MIN);
        let large = StateMemory::new(8 << 30, 64 << 20);
        assert_eq!(large.add_operator(true).hold(0), (7 << 30) - (64 << 20));
        assert_eq!(StateMemory::new(0, 64 << 20).add_operator(false).share(), usize::MAX);
    }
}
