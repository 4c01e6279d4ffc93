//! The context of a keyed function: the current key, its state and its timers.

use crate::batch::NO_TIMESTAMP;
use crate::key::Key;
use crate::operator::{Collector, OutputTag};
use crate::state::{KeyedScope, KeyedState, StateStore, TimeDomain};

/// A keyed function's context for a record or timer.
pub struct KeyedContext<'a, K, O> {
    slot: u32,
    state: &'a mut KeyedState<K>,
    out: &'a mut Collector<O>,
    watermarks: Watermarks,
    now_ms: i64,
}

/// The watermark of an operator's input, and that of its output. They differ while timers fire.
#[derive(Clone, Copy)]
pub(crate) struct Watermarks {
    pub input_ms: i64,
    pub output_ms: i64,
}

impl<K: Key, O> KeyedScope for KeyedContext<'_, K, O> {
    #[inline]
    fn states(&mut self) -> &mut StateStore {
        self.state.store()
    }
}

impl<'a, K: Key, O: 'static> KeyedContext<'a, K, O> {
    pub(crate) fn new(
        slot: u32,
        state: &'a mut KeyedState<K>,
        out: &'a mut Collector<O>,
        watermarks: Watermarks,
        now_ms: i64,
    ) -> Self {
        KeyedContext { slot, state, out, watermarks, now_ms }
    }

    /// The key of the record or timer.
    pub fn key(&self) -> &K {
        self.state.key(self.slot)
    }

    /// Emits a record with the timestamp of the current record or timer.
    #[inline]
    pub fn collect(&mut self, record: O) {
        self.out.collect(record);
    }

    /// Emits a record to a side output.
    pub fn side<S: 'static>(&mut self, tag: &OutputTag<S>, record: S) {
        self.out.side(tag, record);
    }

    /// The timestamp of the current record or timer, epoch milliseconds.
    pub fn timestamp(&self) -> Option<i64> {
        Some(self.out.timestamp()).filter(|timestamp| *timestamp != NO_TIMESTAMP)
    }

    /// The watermark; `i64::MIN` before the first.
    pub fn watermark(&self) -> i64 {
        self.watermarks.input_ms
    }

    /// Gives further records this timestamp, or the earliest that is not late. Returns it.
    #[doc(hidden)]
    pub fn retime(&mut self, timestamp_ms: i64) -> i64 {
        self.out.set_timestamp(timestamp_ms.max(self.watermarks.output_ms.saturating_add(1)));
        self.out.timestamp()
    }

    /// Processing time, epoch milliseconds.
    pub fn processing_time(&self) -> i64 {
        self.now_ms
    }

    /// Schedules `on_timer` for the current key when the watermark reaches `timestamp_ms`.
    pub fn register_event_timer(&mut self, timestamp_ms: i64) {
        self.state.register_timer(TimeDomain::Event, timestamp_ms, self.slot);
    }

    /// Schedules `on_timer` for the current key when the clock reaches `timestamp_ms`.
    pub fn register_processing_timer(&mut self, timestamp_ms: i64) {
        self.state.register_timer(TimeDomain::Processing, timestamp_ms, self.slot);
    }

    /// Deletes an event-time timer of the current key.
    pub fn delete_event_timer(&mut self, timestamp_ms: i64) {
        self.state.delete_timer(TimeDomain::Event, timestamp_ms, self.slot);
    }

    /// Deletes a processing-time timer of the current key.
    pub fn delete_processing_timer(&mut self, timestamp_ms: i64) {
        self.state.delete_timer(TimeDomain::Processing, timestamp_ms, self.slot);
    }
}
