//! The reader's side: holds barriers while a request to the split enumerator is pending. Pure.

use std::collections::VecDeque;

use flott_dataflow::element::{Barrier, MAX_WATERMARK, Signal};
use flott_schema::snapshot::AfterBarrier;

/// The state of a source task's split requests.
#[derive(Default)]
pub struct Splits {
    /// A split is needed; it is requested only once.
    pub(crate) requested: bool,
    /// A request is in flight. Barriers are held until the response: a split assigned before a barrier must
    /// be in the reader's part of the snapshot.
    asked: bool,
    held: Vec<Signal>,
    pub(crate) ended: bool,
    /// The checkpoint of the barrier that stops the job, once ordered.
    pub(crate) stopped: Option<u64>,
    /// The last barrier that was sent.
    pub(crate) epoch: u64,
}

impl Splits {
    /// Marks a request as in flight. Returns the last barrier before it.
    pub fn ask(&mut self) -> u64 {
        self.asked = true;
        self.epoch
    }

    /// Marks the request as answered and releases held barriers.
    pub fn answered(&mut self, pending: &mut VecDeque<Signal>) {
        self.asked = false;
        self.release(pending);
    }

    /// Orders the source to emit a barrier.
    pub fn order(&mut self, barrier: Barrier, pending: &mut VecDeque<Signal>) {
        let drain = (barrier.after == AfterBarrier::Drain).then_some(Signal::Watermark(MAX_WATERMARK));
        self.held.extend(drain.into_iter().chain([Signal::Barrier(barrier)]));
        self.release(pending);
        if barrier.after.stops() {
            self.stopped = Some(barrier.checkpoint);
        }
    }

    /// Emits held barriers, unless a request is in flight.
    fn release(&mut self, pending: &mut VecDeque<Signal>) {
        if self.asked || self.ended {
            return;
        }
        for signal in self.held.drain(..) {
            if let Signal::Barrier(barrier) = signal {
                self.epoch = barrier.checkpoint;
            }
            pending.push_back(signal);
        }
    }
}
