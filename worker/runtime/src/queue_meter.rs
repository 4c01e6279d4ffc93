//! Measures queueing time and channel fill level at a task's input, per edge.
//!
//! A connection's reader never blocks, so under backpressure all batches wait in the receiver's queue. Timing
//! them there needs neither markers in the stream nor synchronized clocks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use flott_schema::stats::InputStats;

/// The meter of one input gate.
#[derive(Debug, Default)]
pub(crate) struct QueueMeter {
    /// By channel number; `None` for a spooled result.
    channels: Vec<Option<Mutex<Channel>>>,
    /// Batches that a local channel has credit for.
    capacity: usize,
}

#[derive(Debug, Default)]
struct Channel {
    edge: u32,
    /// Arrival time and credit share of each queued batch; bounded by credit.
    queued: VecDeque<(Instant, f32)>,
    /// Total wait since the last report.
    waited: Duration,
    taken: u32,
}

/// Totals over the channels of an edge.
#[derive(Default)]
struct Sum {
    waited: Duration,
    taken: u32,
    oldest: Duration,
    fill: f32,
}

impl QueueMeter {
    /// `edges` holds the edge of each channel, if it is pipelined.
    pub fn new(edges: impl Iterator<Item = Option<u32>>, capacity: usize) -> Self {
        let channel = |edge| Mutex::new(Channel { edge, ..Channel::default() });
        QueueMeter { channels: edges.map(|edge| edge.map(channel)).collect(), capacity }
    }

    fn channel(&self, number: u32) -> Option<MutexGuard<'_, Channel>> {
        Some(self.channels.get(number as usize)?.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Records a queued batch. `share` is its fraction of the credit, if credit is counted in bytes.
    pub fn arrived(&self, channel: u32, share: Option<f32>, now: Instant) {
        if let Some(mut channel) = self.channel(channel) {
            channel.queued.push_back((now, share.unwrap_or(1.0 / self.capacity as f32)));
        }
    }

    /// Records that the task took a channel's oldest batch.
    pub fn taken(&self, channel: u32, now: Instant) {
        if let Some(mut channel) = self.channel(channel)
            && let Some((arrived, _)) = channel.queued.pop_front()
        {
            channel.waited = channel.waited.saturating_add(now.saturating_duration_since(arrived));
            channel.taken = channel.taken.saturating_add(1);
        }
    }

    /// The mean wait since the last report; if the task took nothing, the age of the oldest batch.
    pub fn report(&self, now: Instant) -> Vec<InputStats> {
        let mut edges: BTreeMap<u32, Sum> = BTreeMap::new();
        for mut channel in (0..self.channels.len() as u32).filter_map(|number| self.channel(number)) {
            let sum = edges.entry(channel.edge).or_default();
            sum.waited = sum.waited.saturating_add(std::mem::take(&mut channel.waited));
            sum.taken = sum.taken.saturating_add(std::mem::take(&mut channel.taken));
            sum.fill = sum.fill.max(channel.queued.iter().map(|(_, share)| share).sum());
            if let Some((arrived, _)) = channel.queued.front() {
                sum.oldest = sum.oldest.max(now.saturating_duration_since(*arrived));
            }
        }
        let stats = |(edge, sum): (u32, Sum)| InputStats {
            edge,
            wait_us: sum.waited.checked_div(sum.taken).unwrap_or(sum.oldest).as_micros() as u64,
            fill_percent: (sum.fill.min(1.0) * 100.0).round() as u8,
        };
        edges.into_iter().map(stats).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_are_averaged_by_edge_and_a_stalled_queue_shows_its_age() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let meter = QueueMeter::new([Some(3), Some(3), None, Some(5)].into_iter(), 4);
        for channel in [0, 1, 1, 2] {
            meter.arrived(channel, None, at(0));
        }
        meter.arrived(3, Some(1.5), at(40));
        meter.taken(0, at(10));
        meter.taken(1, at(30));
        let stats = |edge, wait_us, fill_percent| InputStats { edge, wait_us, fill_percent };
        assert_eq!(meter.report(at(100)), [stats(3, 20_000, 25), stats(5, 60_000, 100)]);
        assert_eq!(meter.report(at(200))[0], stats(3, 200_000, 25));
    }
}
