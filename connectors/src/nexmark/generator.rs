//! A reader's share of the stream: its events one by one or in batches, from any position.

use std::fmt;
use std::iter::FusedIterator;

use super::columns::{BidColumns, RUN_MAX, part};
use super::config::{LAST_EVENT_NUMBER, NexmarkConfig, NexmarkError};
use super::event_maker::EventMaker;
use super::model::{Bid, Event};
use super::timeline::{EventPosition, Stride, Timeline};

/// Generates the events `first`, `first + step`, `first + 2 step` and so on of a Nexmark stream.
///
/// An event depends only on its number and the settings. So `n` generators with step `n` and firsts `0..n`
/// together produce the same events as one with step 1, and a generator resumes after a seek as if it had
/// never stopped.
///
/// As an iterator it yields `(timestamp in milliseconds, event)`.
#[derive(Clone)]
pub struct Generator {
    timeline: Timeline,
    maker: EventMaker,
    first: u64,
    stride: Stride,
    step: u64,
    /// The next event; meaningless when none remain.
    next: EventPosition,
    /// Events not yet generated.
    remaining: u64,
    /// Events from `first` on.
    count: u64,
}

impl Generator {
    /// Generates `count` events: `first`, `first + step` and so on, stopping early at [`LAST_EVENT_NUMBER`].
    /// Ignores [`NexmarkConfig::event_count`]: see [`Generator::reader`].
    ///
    /// # Errors
    /// Settings out of range, or a step of 0.
    pub fn new(config: &NexmarkConfig, first: u64, step: u64, count: u64) -> Result<Self, NexmarkError> {
        config.validate()?;
        if step == 0 {
            return Err(NexmarkError::NoStep);
        }
        if first > LAST_EVENT_NUMBER {
            return Err(NexmarkError::OutOfRange {
                field: "first event number",
                value: first.into(),
                low: 0,
                high: LAST_EVENT_NUMBER.into(),
            });
        }
        let timeline = Timeline::new(config);
        let count = count.min((LAST_EVENT_NUMBER - first) / step);
        // Clamp a step too long ever to be taken; its times would overflow 64 bits.
        let step = step.min(LAST_EVENT_NUMBER);
        Ok(Self {
            maker: EventMaker::new(config, &timeline),
            first,
            stride: timeline.stride(step),
            step,
            next: timeline.place(first),
            remaining: count,
            count,
            timeline,
        })
    }

    /// The share of reader `index` of `readers`: every `readers`-th event, up to [`NexmarkConfig::event_count`].
    ///
    /// # Errors
    /// Settings out of range, or no such reader.
    pub fn reader(config: &NexmarkConfig, index: u64, readers: u64) -> Result<Self, NexmarkError> {
        if index >= readers {
            return Err(NexmarkError::NoSuchReader { index, readers });
        }
        let count = match config.event_count {
            0 => u64::MAX,
            count => count.saturating_sub(index).div_ceil(readers),
        };
        Self::new(config, index, readers, count)
    }

    /// Number of the next event: all that a checkpoint has to keep.
    pub fn position(&self) -> u64 {
        self.first + (self.count - self.remaining) * self.step
    }

    /// Seeks to a position returned by [`Generator::position`].
    ///
    /// # Errors
    /// The position does not belong to this generator, which is left unchanged.
    pub fn seek(&mut self, position: u64) -> Result<(), NexmarkError> {
        let foreign = NexmarkError::ForeignPosition { position, first: self.first, step: self.step };
        let distance = position.checked_sub(self.first).ok_or(foreign.clone())?;
        if !distance.is_multiple_of(self.step) || distance / self.step > self.count {
            return Err(foreign);
        }
        self.remaining = self.count - distance / self.step;
        self.next = self.timeline.place(position);
        Ok(())
    }

    /// Events still to come.
    pub fn remaining(&self) -> u64 {
        self.remaining
    }

    /// A lower bound on the timestamps of all remaining events. It never decreases.
    pub fn lowest_timestamp_ms(&self) -> i64 {
        self.timeline.lowest_timestamp_ms(self.position())
    }

    /// When the next event is due at the configured rate: the time of event number [`Generator::position`].
    /// Differs from the event's timestamp only if events are out of order.
    pub fn due_timestamp_ms(&self) -> i64 {
        self.next.timestamp_ms
    }

    /// Appends the next events, `max` at most, and their timestamps in milliseconds. Returns how many; 0 means the end
    /// (or a `max` of 0).
    pub fn fill(&mut self, max: usize, events: &mut Vec<Event>, timestamps: &mut Vec<i64>) -> usize {
        let count = self.batch_size(max);
        events.reserve(count);
        timestamps.reserve(count);
        for _ in 0..count {
            let place = self.take_place();
            events.push(self.maker.event(place, &self.timeline));
            timestamps.push(place.timestamp_ms);
        }
        count
    }

    /// Consumes up to `max` events and appends the bids; people and auctions are not generated. Returns the
    /// events consumed, of any kind; 0 means the end (or a `max` of 0).
    pub fn fill_bids(&mut self, max: usize, bids: &mut Vec<Bid>, timestamps: &mut Vec<i64>) -> usize {
        let count = self.batch_size(max);
        bids.reserve(count);
        timestamps.reserve(count);
        for _ in 0..count {
            let place = self.take_place();
            if self.maker.is_bid(place) {
                bids.push(self.maker.bid(place));
                timestamps.push(place.timestamp_ms);
            }
        }
        count
    }

    /// Consumes up to `max` events. Bids are written to their rows of `bids`; others go to `other` with their row.
    #[doc(hidden)]
    pub fn fill_columns(
        &mut self,
        max: usize,
        mut bids: BidColumns<'_>,
        other: &mut dyn FnMut(usize, &Event),
    ) {
        let (count, pool) = (self.batch_size(max), Self::text());
        // Both wait for a run, while their text is prefetched.
        let (mut others, mut incomplete) = (Vec::new(), 0..0);
        let mut row = 0;
        while row < count {
            let place = self.take_place();
            if !self.maker.is_bid(place) {
                self.maker.prefetch(place);
                others.push((row, place));
                row += 1;
                continue;
            }
            let len = self.timeline.run_length(place, self.step).min((count - row).min(RUN_MAX) as u64);
            self.remaining -= len - 1;
            self.next = self.timeline.place(Self::position(self));
            let run = row..row + len as usize;
            bids.begin(&self.maker, place, self.step, &run);
            part(bids.date_time, &run).fill(place.timestamp_ms);
            row = run.end;
            bids.complete(&std::mem::replace(&mut incomplete, run), pool);
            others.drain(..).for_each(|(row, place)| other(row, &self.maker.event(place, &self.timeline)));
        }
        bids.complete(&incomplete, pool);
        others.into_iter().for_each(|(row, place)| other(row, &self.maker.event(place, &self.timeline)));
    }

    /// The ASCII text that every generated string is a slice of.
    pub fn text() -> &'static [u8] {
        super::word_pools::WordPools::shared().bytes()
    }

    fn batch_size(&self, max: usize) -> usize {
        usize::try_from(self.remaining).map_or(max, |remaining| remaining.min(max))
    }

    /// Returns the next event's position and advances. Events must remain.
    #[inline]
    fn take_place(&mut self) -> EventPosition {
        let due = self.next;
        self.remaining -= 1;
        self.next = self.timeline.advance(due, &self.stride);
        if self.timeline.is_in_order() {
            due
        } else {
            self.timeline.place(self.timeline.shuffled(due.number))
        }
    }
}

impl Iterator for Generator {
    type Item = (i64, Event);

    fn next(&mut self) -> Option<(i64, Event)> {
        if self.remaining == 0 {
            return None;
        }
        let place = self.take_place();
        Some((place.timestamp_ms, self.maker.event(place, &self.timeline)))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        match usize::try_from(self.remaining) {
            Ok(remaining) => (remaining, Some(remaining)),
            Err(_) => (usize::MAX, None),
        }
    }
}

impl FusedIterator for Generator {}

impl fmt::Debug for Generator {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Generator")
            .field("position", &self.position())
            .field("step", &self.step)
            .field("remaining", &self.remaining)
            .finish_non_exhaustive()
    }
}
