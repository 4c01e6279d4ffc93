//! Takes the next input of a task, from its source or its gate, in pieces that keep barriers moving.

use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use flott_dataflow::element::{MAX_WATERMARK, Signal};
use flott_dataflow::task::Read;
use flott_schema::Result;

use super::{Origin, Pump, Step};
use crate::debloat::Portion;
use crate::gate::Input;
use crate::metrics::Wait;

impl Pump {
    /// Bounds the records in flight by the time they take, if there is a target.
    pub(crate) fn with_debloating(mut self, target: Option<Duration>) -> Self {
        if let (Origin::Gate(gate), Some(target)) = (&mut self.origin, target) {
            gate.debloat(target);
        }
        self.portion = target.map(|_| Portion::default());
        self
    }

    /// Ends the measurement of the last piece, and returns the size of the next.
    fn next_piece(&mut self) -> usize {
        if let Some((records, since)) = self.pushed.take() {
            self.pace.after(records, since.elapsed());
        }
        // Signals and timers have output too, which no size of a piece changes.
        self.metrics.traffic.peak_fill_percent.store(0, Ordering::Relaxed);
        self.pace.records().min(self.portion.as_ref().map_or(usize::MAX, Portion::records))
    }

    fn piece_pushed(&mut self, records: usize, since: Instant) {
        self.pushed = Some((records, since));
        if let Some(portion) = &mut self.portion {
            portion.after(records, self.metrics.traffic.peak_fill_percent.load(Ordering::Relaxed));
        }
    }

    fn read_piece(&mut self, cx: &mut Context<'_>) -> Result<Poll<Read>> {
        if self.portion.is_none() {
            return self.task.read(cx);
        }
        // A reader that filters returns fewer records than it has worked on, so the request counts.
        let (records, since) = (self.next_piece().min(self.ctx.settings.batch_size), Instant::now());
        self.task.read_at_once(records);
        let read = self.task.read(cx)?;
        if read == Poll::Ready(Read::Batch) {
            self.piece_pushed(records, since);
        }
        Ok(read)
    }

    pub(super) fn read_source(&mut self, cx: &mut Context<'_>) -> Result<Step> {
        if matches!(&self.origin, Origin::Source(splits) if splits.stopped.is_some()) {
            return self.go_idle();
        }
        let read = self.read_piece(cx)?;
        let Origin::Source(splits) = &mut self.origin else { return Ok(Step::Finished) };
        match read {
            Poll::Ready(Read::Batch) => Ok(Step::Worked),
            Poll::Ready(Read::NeedsSplit | Read::Ended)
                if self.ctx.snapshots.had_finished() && !splits.ended =>
            {
                self.end_source();
                // Notify the enumerator that this reader is finished.
                cx.waker().wake_by_ref();
                Ok(Step::NeedsSplit)
            }
            Poll::Ready(Read::NeedsSplit) if !splits.requested => {
                splits.requested = true;
                self.go_idle()?;
                // This call only sends the request; the next one sets up the wait.
                cx.waker().wake_by_ref();
                Ok(Step::NeedsSplit)
            }
            Poll::Ready(Read::Ended) if !splits.ended => {
                self.end_source();
                Ok(Step::Worked)
            }
            Poll::Ready(_) | Poll::Pending => self.go_idle(),
        }
    }

    fn end_source(&mut self) {
        if let Origin::Source(splits) = &mut self.origin
            && !std::mem::replace(&mut splits.ended, true)
        {
            self.pending.extend([Signal::Watermark(MAX_WATERMARK), Signal::EndOfInput]);
        }
    }

    pub(super) fn read_gate(&mut self, cx: &mut Context<'_>) -> Result<Step> {
        let piece = self.next_piece();
        let Origin::Gate(gate) = &mut self.origin else { return Ok(Step::Finished) };
        if let Some(input) = self.ctx.take_first_input() {
            gate.read_first(input);
        }
        gate.take_at_once(piece);
        match gate.poll_next(cx) {
            Poll::Ready(input) => {
                match input? {
                    Input::Batch(input, batch) => {
                        let (records, since) = (batch.record_count(), Instant::now());
                        self.task.push(input, batch)?;
                        self.piece_pushed(records, since);
                    }
                    Input::Signal(signal) => {
                        if let Signal::Watermark(watermark) = signal {
                            self.metrics.input_watermark_ms.0.store(watermark, Ordering::Relaxed);
                        }
                        self.pending.push_back(signal);
                    }
                    Input::InputEnded(input) => self.task.input_ended(input)?,
                }
                Ok(Step::Worked)
            }
            Poll::Pending => self.go_idle(),
        }
    }

    /// With no input, flushes buffered output and handles any work that becomes due.
    fn go_idle(&mut self) -> Result<Step> {
        self.task.flush()?;
        // A transaction may have ended without a batch.
        self.emit_deferred(self.ctx.now_ms());
        Ok(if !self.pending.is_empty() || self.task.next_deadline_ms() <= self.ctx.now_ms() {
            Step::Worked
        } else {
            Step::Wait(Wait::Idle)
        })
    }
}
