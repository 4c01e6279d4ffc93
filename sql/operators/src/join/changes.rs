//! Groups the rows of a batch into changes, so that an update is joined as one.
//!
//! An exchange may put the halves of an update into different batches. They are then two changes, with the same result.

use std::ops::Range;

use flott_dataflow::columnar::{ChangeBatch, Kinds};

use super::pairs::PADDING;
use crate::row::{Encoded, is_added};

/// With fewer rows on either side, testing all pairs costs less than an index.
const SHARED_ROWS_MIN: usize = if cfg!(test) { 2 } else { 24 };

/// A retracted row, an added one, or both with the same join key. A missing one is [`PADDING`].
#[derive(Clone, Copy, Debug)]
pub struct Change {
    pub old: u32,
    pub new: u32,
}

impl Change {
    const NONE: Change = Change { old: PADDING, new: PADDING };

    #[inline]
    pub fn rows(self) -> impl Iterator<Item = u32> {
        [self.old, self.new].into_iter().filter(|row| *row != PADDING)
    }

    /// One of its rows.
    #[inline]
    pub fn row(self) -> usize {
        self.old.min(self.new) as usize
    }
}

/// A change, and stored rows that it has yet to be compared with.
pub struct Run {
    pub change: Change,
    pub candidates: Range<u32>,
    /// Whether it has no other candidates, so that its rows are padded if they have no match by then.
    pub is_last: bool,
}

impl Run {
    pub fn of_new(new: u32, candidates: Range<u32>) -> Self {
        Run { change: Change { old: PADDING, new }, candidates, is_last: false }
    }

    /// For a new row and one stored row.
    pub fn of_pair([new, stored]: [u32; 2]) -> Self {
        Self::of_new(new, stored..stored + 1)
    }
}

/// New rows, and the stored ones that they all meet.
pub type Shared = (Vec<u32>, Range<u32>);

/// Takes out the candidates that many runs of new rows have in common.
pub fn take_shared(runs: &mut [Run]) -> Vec<Shared> {
    let mut long = Vec::from_iter(runs.iter_mut().filter(|run| run.candidates.len() >= SHARED_ROWS_MIN));
    long.sort_by_key(|run| (run.candidates.start, run.candidates.end));
    let take = |same: &mut [&mut Run]| {
        let shared = (same.iter().map(|run| run.change.new).collect(), same[0].candidates.clone());
        same.iter_mut().for_each(|run| run.candidates = 0..0);
        shared
    };
    let same = long.chunk_by_mut(|one, next| one.candidates == next.candidates);
    same.filter(|same| same.len() >= SHARED_ROWS_MIN).map(take).collect()
}

/// Whether a row retracts and the next one adds.
#[inline]
pub fn starts_update(batch: &ChangeBatch, row: usize) -> bool {
    row + 1 < batch.len() && !is_added(batch.kinds().get(row)) && is_added(batch.kinds().get(row + 1))
}

pub fn changes(batch: &ChangeBatch, slots: &[u32]) -> Vec<Change> {
    if matches!(batch.kinds(), Kinds::Same(kind) if is_added(*kind)) {
        return (0..batch.len() as u32).map(|new| Change { new, ..Change::NONE }).collect();
    }
    let (mut changes, mut rows) = (Vec::with_capacity(batch.len()), 0..batch.len());
    while let Some(row) = rows.next() {
        changes.push(if is_added(batch.kinds().get(row)) {
            Change { new: row as u32, ..Change::NONE }
        } else if starts_update(batch, row) && slots[row] == slots[row + 1] {
            rows.next();
            Change { old: row as u32, new: row as u32 + 1 }
        } else {
            Change { old: row as u32, ..Change::NONE }
        });
    }
    changes
}

/// Merges a change with the previous one of its key if it retracts that one's row. Drops what changes nothing.
pub fn cancel(changes: &mut Vec<Change>, slots: &[u32], slot_count: usize, items: &Encoded) {
    let is_same =
        |one: u32, other: u32| one != PADDING && other != PADDING && items.get(one) == items.get(other);
    let mut latest = vec![usize::MAX; slot_count];
    for at in 0..changes.len() {
        let earlier = std::mem::replace(&mut latest[slots[changes[at].row()] as usize], at);
        if changes.get(earlier).is_some_and(|earlier| is_same(earlier.new, changes[at].old)) {
            changes[at].old = std::mem::replace(&mut changes[earlier], Change::NONE).old;
        }
        if is_same(changes[at].old, changes[at].new) {
            changes[at] = Change::NONE;
        }
    }
    changes.retain(|change| change.rows().next().is_some());
}
