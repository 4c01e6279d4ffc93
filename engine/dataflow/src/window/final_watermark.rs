//! The final watermark says that no record follows, so it waits for the windows that fire in processing time.

use flott_schema::Result;
use flott_schema::snapshot::AfterBarrier;

use crate::element::{MAX_WATERMARK, Signal};
use crate::operator::Collector;
use crate::stage::Flow;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum FinalWatermark {
    #[default]
    NotHeld,
    Held,
    Due,
    /// The next operator is still firing.
    Begun,
}

impl FinalWatermark {
    /// Forwards a signal after its results. `has_timers` is whether the clock has yet to fire something.
    pub(super) fn forward<O: 'static>(
        &mut self,
        signal: Signal,
        has_timers: bool,
        out: &mut Collector<O>,
    ) -> Result<Flow> {
        match signal {
            Signal::EndOfInput => self.stop_holding(),
            // The open windows stay in the savepoint.
            Signal::Barrier(barrier) if barrier.after == AfterBarrier::Drain => self.stop_holding(),
            _ => {}
        }
        if self.release(out)? == Flow::Again {
            return Ok(Flow::Again);
        }
        if signal == Signal::Watermark(MAX_WATERMARK) && has_timers && !out.signal_waits() {
            *self = Self::Held;
            return Ok(Flow::Done);
        }
        out.signal(signal)
    }

    /// Also for a record: a generator may send this watermark early, so that its stream never delays event time.
    pub(super) fn stop_holding(&mut self) {
        if *self == Self::Held {
            *self = Self::Due;
        }
    }

    pub(super) fn release<O: 'static>(&mut self, out: &mut Collector<O>) -> Result<Flow> {
        if matches!(self, Self::NotHeld | Self::Held) {
            return Ok(Flow::Done);
        }
        let flow = out.signal(Signal::Watermark(MAX_WATERMARK))?;
        *self = if flow == Flow::Again { Self::Begun } else { Self::NotHeld };
        Ok(flow)
    }

    /// Adjusts the operator's deadline.
    pub(super) fn deadline_ms(self, due_ms: i64) -> i64 {
        match self {
            Self::NotHeld | Self::Held => due_ms,
            Self::Due => i64::MIN,
            Self::Begun => i64::MAX,
        }
    }
}
