//! Lets the barriers of a source wait for the end of its transaction.

use std::collections::VecDeque;

use flott_dataflow::cut::Cut;
use flott_dataflow::element::Barrier;

use super::{Origin, Pump};

/// After such a time a barrier passes inside the transaction, and its checkpoint releases nothing. The next one waits
/// longer: under backpressure, short waits might never meet a commit.
const WAITS_MS: [i64; 3] = [1000, 4000, 16_000];

/// Barriers that wait for the end of a transaction, each until a time.
#[derive(Default)]
pub(super) struct Deferred {
    barriers: VecDeque<(Barrier, i64)>,
    /// Into [`WAITS_MS`].
    patience: usize,
}

impl Deferred {
    fn push(&mut self, barrier: Barrier, now_ms: i64) {
        self.barriers.push_back((barrier, now_ms + WAITS_MS[self.patience]));
    }

    fn pop(&mut self, now_ms: i64, cut: impl FnOnce() -> Cut) -> Option<Barrier> {
        let &(barrier, due_ms) = self.barriers.front()?;
        self.patience = match cut() {
            Cut::Partial if now_ms < due_ms => return None,
            Cut::Partial => (self.patience + 1).min(WAITS_MS.len() - 1),
            _ => self.patience.saturating_sub(1),
        };
        self.barriers.pop_front();
        Some(barrier)
    }

    /// A checkpoint has ended. If its barrier still waited, the job's timeout may be shorter than that wait.
    pub(super) fn forget(&mut self, checkpoint: u64) {
        if let Some(at) = self.barriers.iter().position(|(barrier, _)| barrier.checkpoint == checkpoint) {
            self.barriers.remove(at);
            self.patience = 0;
        }
    }

    pub(super) fn next_deadline_ms(&self) -> i64 {
        self.barriers.front().map_or(i64::MAX, |(_, due_ms)| *due_ms)
    }
}

impl Pump {
    /// Has a source emit the barrier, at once if it is between transactions.
    pub(super) fn order_barrier(&mut self, barrier: Barrier) {
        self.deferred.push(barrier, self.clock.now_ms());
        self.emit_deferred(self.clock.now_ms());
    }

    #[inline]
    pub(super) fn emit_deferred(&mut self, now_ms: i64) {
        let Origin::Source(splits) = &mut self.origin else { return };
        while let Some(barrier) = self.deferred.pop(now_ms, || self.task.cut()) {
            // A source that has ended takes part as it finishes.
            if !splits.ended {
                splits.order(barrier, &mut self.pending);
            }
        }
    }

    /// What a barrier separates that is about to reach the task.
    pub(super) fn cut_of(&mut self, barrier: &Barrier) -> Cut {
        match &mut self.origin {
            Origin::Gate(gate) => gate.cuts.of(barrier.checkpoint),
            Origin::Source(_) => self.task.cut(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn barriers_wait_longer_until_one_meets_a_commit() {
        let (mut deferred, barrier) = (Deferred::default(), Barrier::of_checkpoint(1));
        for wait_ms in [1000, 4000, 16_000, 16_000] {
            deferred.push(barrier, 0);
            assert_eq!(deferred.pop(wait_ms - 1, || Cut::Partial), None);
            assert_eq!(deferred.pop(wait_ms, || Cut::Partial), Some(barrier));
        }
        deferred.push(barrier, 0);
        assert_eq!(deferred.pop(0, || Cut::Whole), Some(barrier));
        deferred.push(barrier, 0);
        assert_eq!(deferred.next_deadline_ms(), 4000);
    }
}
