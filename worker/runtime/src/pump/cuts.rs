//! Lets the barriers of a source wait for the end of its transaction.

use flott_dataflow::cut::Cut;
use flott_dataflow::element::Barrier;

use super::{Origin, Pump};

/// After this time a barrier passes inside the transaction, and its checkpoint releases nothing.
const WAIT_MS: i64 = 1000;

impl Pump {
    /// Has a source emit the barrier, at once if it is between transactions.
    pub(super) fn order_barrier(&mut self, barrier: Barrier) {
        self.deferred.push_back((barrier, self.clock.now_ms() + WAIT_MS));
        self.emit_deferred(self.clock.now_ms());
    }

    #[inline]
    pub(super) fn emit_deferred(&mut self, now_ms: i64) {
        let Origin::Source(splits) = &mut self.origin else { return };
        let is_due = |(_, due_ms): &mut (Barrier, i64)| *due_ms <= now_ms || self.task.cut() != Cut::Partial;
        while let Some((barrier, _)) = self.deferred.pop_front_if(is_due) {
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
