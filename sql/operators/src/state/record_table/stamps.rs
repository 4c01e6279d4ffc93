//! When the rows of a table with a time to live were written.
//!
//! A stored value then ends with that time. Its last six bytes are what the backend's compaction filter reads.

use std::ops::ControlFlow;
use std::rc::Rc;

use flott_dataflow::context::TaskContext;
use flott_dataflow::snapshot::{ScanRange, StateBackend, TableId};
use flott_schema::{Error, Result};

use super::chunks::Chunks;
use super::writer::Piece;

const STAMP_BYTES: usize = 7;
/// Of the time, in the six bytes. The byte before them has the rest.
const LOW_BITS: u32 = 41;
/// Expired entries are dropped this many times in a lifetime.
const SWEEPS: i64 = 4;
/// The time of an entry that has no row.
pub const NEVER: i64 = i64::MIN;

pub fn put_stamp(time_ms: i64, value: &mut Vec<u8>) {
    let time = time_ms.max(0) as u64;
    let zigzag = (time % (1 << LOW_BITS)) << 1;
    value.push((time >> LOW_BITS) as u8);
    value.extend((0..6).map(|at| (zigzag >> (7 * at)) as u8 & 0x7f | if at < 5 { 0x80 } else { 0 }));
}

pub fn split_stamp(stored: &[u8]) -> Result<(&[u8], i64)> {
    let (value, [high, low @ ..]) = stored
        .split_last_chunk::<STAMP_BYTES>()
        .ok_or_else(|| Error::bad_input("a row in the snapshot lacks the time when it was written"))?;
    let zigzag = low.iter().rev().fold(0, |number, byte| number << 7 | i64::from(byte & 0x7f));
    Ok((value, i64::from(*high) << LOW_BITS | zigzag >> 1))
}

pub struct Stamps {
    task: Rc<TaskContext>,
    ttl_ms: i64,
    /// As of the batch's beginning. It never goes back, so no expired row returns.
    pub now_ms: i64,
    /// The horizon of the restored snapshot.
    expired_ms: i64,
    next_sweep_ms: i64,
    /// By entry.
    pub written: Chunks<i64>,
}

impl Stamps {
    pub fn new(task: Rc<TaskContext>, ttl_ms: i64) -> Self {
        Stamps {
            now_ms: task.now_ms(),
            task,
            ttl_ms,
            expired_ms: NEVER,
            next_sweep_ms: 0,
            written: Chunks::default(),
        }
    }

    /// Hides what had expired at a snapshot, even if the time to live is longer now. The backend may have those rows in
    /// an outdated version, since expired changes are not written.
    pub fn keep_expired(&mut self, horizon_ms: i64) {
        // New rows must live even if the clock was set back.
        self.expired_ms = horizon_ms.min(self.now_ms.saturating_sub(1));
    }

    pub fn read_clock(&mut self) -> i64 {
        self.now_ms = self.now_ms.max(self.task.now_ms());
        self.now_ms
    }

    /// Rows that were written until then have expired.
    #[inline]
    pub fn horizon_ms(&self) -> i64 {
        self.now_ms.saturating_sub(self.ttl_ms).max(self.expired_ms)
    }

    /// Whether a row with this time has expired.
    #[inline]
    pub fn has_passed(stamps: &Option<Stamps>, stamp_ms: Option<i64>) -> bool {
        stamps.as_ref().zip(stamp_ms).is_some_and(|(stamps, stamp_ms)| stamp_ms <= stamps.horizon_ms())
    }

    pub fn takes_sweep(&mut self) -> bool {
        let is_due = self.now_ms >= self.next_sweep_ms;
        if is_due {
            self.next_sweep_ms = self.now_ms.saturating_add(self.ttl_ms / SWEEPS + 1);
        }
        is_due
    }
}

/// Adds the time to every stored row of a table, or with `None` removes it, and the rows written until `expired_ms`.
pub fn restamp(
    state: &dyn StateBackend,
    table: TableId,
    task: &TaskContext,
    time_ms: Option<i64>,
    expired_ms: i64,
) -> Result<()> {
    rewrite_rows(state, table, task, |piece, key, stored| {
        let value = match time_ms {
            Some(_) => stored,
            None => Some(split_stamp(stored)?).filter(|row| row.1 > expired_ms).map_or(&[][..], |row| row.0),
        };
        piece.push(key, value, time_ms);
        Ok(())
    })
}

/// Writes what `row` makes of each stored key and value.
pub fn rewrite_rows(
    state: &dyn StateBackend,
    table: TableId,
    task: &TaskContext,
    mut row: impl FnMut(&mut Piece, &[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let (range, mut place) = (ScanRange::all(task.key_groups()), None);
    loop {
        let mut piece = Box::<Piece>::default();
        place = state.scan(table, &range, place.as_ref(), &mut |_, key, stored| {
            row(&mut piece, key, stored)?;
            Ok(if piece.is_full() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        state.write(table, piece)?;
        if place.is_none() {
            return Ok(());
        }
    }
}
