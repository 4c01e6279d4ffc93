//! In-flight records that a barrier overtakes in a task's input channels. They become part of the snapshot.
//!
//! As in Chandy-Lamport snapshots, the task takes its snapshot at the first barrier, and records every other
//! channel until its barrier arrives. Recorded data is still processed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use flott_dataflow::batch::BatchDecoder;
use flott_dataflow::element::{Barrier, Signal};
use flott_schema::Result;
use flott_schema::snapshot::Alignment;

use crate::channel::Item;
use crate::frame;

/// A barrier that may overtake, and has been seen in the queue.
#[derive(Clone, Copy, Debug)]
pub struct Announced {
    /// The barrier.
    pub barrier: Barrier,
    /// When the barrier overtakes.
    pub due: Instant,
}

impl Announced {
    /// Returns `None` unless the barrier may overtake. `now_ms` is the wall clock in epoch milliseconds. As
    /// in Flink, the timeout counts from the snapshot's trigger, so that it does not restart at each task.
    /// Clock skew between hosts never extends the wait beyond the timeout.
    pub fn of(barrier: Barrier, now: Instant, now_ms: i64) -> Option<Self> {
        let Alignment::UnalignedAfter(timeout_ms) = barrier.alignment else { return None };
        let timeout_ms = i64::from(timeout_ms);
        let waited_ms = now_ms.saturating_sub(barrier.timestamp_ms).clamp(0, timeout_ms);
        Some(Announced { barrier, due: now + Duration::from_millis((timeout_ms - waited_ms) as u64) })
    }
}

/// The in-flight records of one snapshot.
#[derive(Debug, Default)]
pub struct Recording {
    /// The snapshot.
    pub checkpoint: u64,
    /// Concatenated frames by channel index; channels with nothing in flight are omitted.
    pub channels: BTreeMap<u32, Vec<u8>>,
    /// Channels whose barrier has not arrived.
    open: Vec<u32>,
    /// The barrier will never arrive on some channel.
    broken: bool,
}

impl Recording {
    /// Starts recording the `open` channels.
    pub fn new(checkpoint: u64, open: Vec<u32>) -> Self {
        Recording { checkpoint, channels: BTreeMap::new(), open, broken: false }
    }

    /// Whether all barriers have arrived.
    pub fn is_complete(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether the recording can never complete, because its snapshot was aborted elsewhere.
    pub fn is_broken(&self) -> bool {
        self.broken
    }

    /// Inspects an item of a channel. Returns `false` for the barrier itself, which is no longer needed.
    pub fn look_at(&mut self, channel: u32, item: &mut Item, decoder: BatchDecoder) -> Result<bool> {
        let Some(position) = self.open.iter().position(|open| *open == channel) else { return Ok(true) };
        match item {
            Item::Signal(Signal::Barrier(barrier)) if barrier.checkpoint == self.checkpoint => {
                self.open.swap_remove(position);
                return Ok(false);
            }
            Item::Signal(Signal::Barrier(barrier)) if barrier.checkpoint > self.checkpoint => {
                self.broken = true;
                self.open.clear();
            }
            Item::Signal(Signal::EndOfInput) => drop(self.open.swap_remove(position)),
            Item::Signal(_) | Item::Cut(..) | Item::Failed(_) => {}
            Item::Batch(batch) | Item::Rest(batch) => self.record(channel, &frame::encode(&**batch)?),
            Item::Frame(bytes) => self.record(channel, bytes),
            Item::Remote(remote) => self.record(channel, &frame::encode(&*remote.decode(decoder)?)?),
        }
        Ok(true)
    }

    fn record(&mut self, channel: u32, frame: &[u8]) {
        self.channels.entry(channel).or_default().extend_from_slice(frame);
    }
}

/// Splits a recorded channel's bytes into frames.
pub fn frames(mut bytes: &[u8]) -> Result<Vec<Vec<u8>>> {
    let mut frames = Vec::new();
    while !bytes.is_empty() {
        let header =
            bytes.first_chunk::<{ frame::HEADER_BYTES }>().ok_or_else(|| frame::corrupt("it ends early"))?;
        let length = frame::HEADER_BYTES + frame::body_length(header)?;
        let (frame, rest) = bytes.split_at_checked(length).ok_or_else(|| frame::corrupt("it ends early"))?;
        frames.push(frame.to_vec());
        bytes = rest;
    }
    Ok(frames)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The alignment wait of a barrier that was triggered at 10 s and arrives at `now_ms`.
    fn wait_ms(timeout_ms: u32, now_ms: i64) -> i64 {
        let alignment = Alignment::UnalignedAfter(timeout_ms);
        let barrier = Barrier { timestamp_ms: 10_000, alignment, ..Barrier::of_checkpoint(1) };
        let now = Instant::now();
        let announced = Announced::of(barrier, now, now_ms).expect("it may overtake");
        announced.due.duration_since(now).as_millis() as i64
    }

    #[test]
    fn a_barrier_waits_no_longer_than_its_timeout_however_many_tasks_it_passes() {
        let mut now_ms = 10_000;
        for _task in 0..5 {
            now_ms += wait_ms(1_000, now_ms);
            // Transit to the next task.
            now_ms += 20;
        }
        assert_eq!(now_ms, 10_000 + 1_000 + 5 * 20);
    }

    #[test]
    fn clocks_that_differ_make_no_wait_longer_than_the_timeout_and_none_negative() {
        assert_eq!(wait_ms(1_000, 10_300), 700);
        assert_eq!(wait_ms(1_000, 3_000), 1_000, "a clock that is behind");
        assert_eq!(wait_ms(1_000, i64::MIN), 1_000);
        assert_eq!(wait_ms(1_000, i64::MAX), 0);
        let aligned = Announced::of(Barrier::of_checkpoint(1), Instant::now(), 0);
        assert!(aligned.is_none());
    }
}
