//! The end of a bounded input.

use flott_schema::{Error, Result};

use crate::element::{MAX_WATERMARK, Signal};
use crate::operator::Collector;
use crate::stage::Flow;

/// Records an operator handles before it yields the thread.
const QUANTUM: usize = 64 * 1024;

/// The error for snapshotting an operator that emits only at the end of its input.
#[cold]
pub fn holds_input() -> Error {
    Error::user("it holds its whole input until that ends, which no snapshot can hold")
        .with_remedy("run the job in batch mode (execution.runtime-mode: BATCH), or without checkpoints")
}

/// The remaining work budget of one call.
pub struct Pace {
    left: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Pace { left: QUANTUM }
    }
}

impl Pace {
    /// Counts handled records; returns `true` when the call should yield.
    #[inline]
    pub fn is_spent(&mut self, records: usize) -> bool {
        self.left = self.left.saturating_sub(records);
        self.left == 0
    }

    /// Counts emitted records; returns `true` when the call should yield.
    #[inline]
    pub fn must_pause<T: 'static>(&mut self, records: usize, out: &Collector<T>) -> bool {
        self.is_spent(records) || out.is_congested()
    }
}

/// Signal handling for an operator that emits at the end of its input. Watermarks and idleness are dropped,
/// because records with any timestamp may follow; the final watermark is forwarded after the results.
#[derive(Default)]
pub struct Ending {
    emitted: bool,
    watermark_passed: bool,
    /// The last call stopped to yield the thread, not because of backpressure.
    is_paused: bool,
}

impl Ending {
    /// Handles a signal; `emit` is called at the end of the input until it returns [`Flow::Done`].
    pub fn signal<T: 'static>(
        &mut self,
        signal: Signal,
        out: &mut Collector<T>,
        emit: impl FnOnce(&mut Collector<T>, &mut Pace) -> Result<Flow>,
    ) -> Result<Flow> {
        match signal {
            Signal::Watermark(_) | Signal::Idle(_) => return Ok(Flow::Done),
            Signal::Barrier(_) => return out.signal(signal),
            Signal::EndOfInput => {}
        }
        self.is_paused = false;
        if !self.emitted {
            if emit(out, &mut Pace::default())? == Flow::Again {
                self.is_paused = !out.is_congested();
                return Ok(Flow::Again);
            }
            self.emitted = true;
        }
        if !self.watermark_passed {
            if out.signal(Signal::Watermark(MAX_WATERMARK))? == Flow::Again {
                return Ok(Flow::Again);
            }
            self.watermark_passed = true;
        }
        out.signal(signal)
    }

    /// The operator's next deadline: immediate while paused, because nothing else would wake the task.
    pub fn next_deadline_ms(&self) -> i64 {
        if self.is_paused { i64::MIN } else { i64::MAX }
    }
}
