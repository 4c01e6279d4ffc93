//! The reader's side: which barriers wait for an answer of the split enumerator. Pure.

use std::collections::VecDeque;

use flott_dataflow::element::{Barrier, MAX_WATERMARK, Signal};
use flott_schema::snapshot::AfterBarrier;

/// How a source task stands with its split enumerator.
#[derive(Default)]
pub struct Splits {
    /// A split is wanted; it is asked for once.
    pub(crate) requested: bool,
    /// The question is under way. Until the answer is here no barrier goes out: a split that was given in front of a barrier must be in
    /// the reader's part of the snapshot.
    asked: bool,
    held: Vec<Signal>,
    pub(crate) ended: bool,
    /// Behind a barrier with which the job stops: its checkpoint.
    pub(crate) stopped: Option<u64>,
    /// The last barrier that was sent.
    pub(crate) epoch: u64,
}

impl Splits {
    /// The question is going out. Gives the last barrier in front of it.
    pub fn ask(&mut self) -> u64 {
        self.asked = true;
        self.epoch
    }

    /// Its answer is here.
    pub fn answered(&mut self, pending: &mut VecDeque<Signal>) {
        self.asked = false;
        self.release(pending);
    }

    /// The source is to send a barrier.
    pub fn order(&mut self, barrier: Barrier, pending: &mut VecDeque<Signal>) {
        let drain = (barrier.after == AfterBarrier::Drain).then_some(Signal::Watermark(MAX_WATERMARK));
        self.held.extend(drain.into_iter().chain([Signal::Barrier(barrier)]));
        self.release(pending);
        if barrier.after.stops() {
            self.stopped = Some(barrier.checkpoint);
        }
    }

    /// Sends held barriers, unless an answer is under way.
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
