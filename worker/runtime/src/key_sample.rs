//! Samples the keys that a task sends over an edge, so that the autoscaler can name a hot one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use flott_dataflow::cut::Cut;
use flott_dataflow::element::{Barrier, Element};
use flott_dataflow::exchange::ChannelWriter;
use flott_schema::Result;
use flott_schema::stable_hash::stable_hash;
use flott_schema::stats::FrequentKey;

/// One key is sampled in this time, whatever the rate of records.
const PERIOD: Duration = Duration::from_millis(20);
const KEYS_KEPT: usize = 128;
/// Fewer keys prove nothing.
const KEYS_MIN: usize = 24;
/// A rarer key is not reported.
const PERCENT_MIN: usize = 5;
const KEY_BYTES_MAX: usize = 120;

/// The latest sampled keys of an edge.
#[derive(Debug)]
pub(crate) struct KeySample {
    edge: u32,
    keys: Mutex<VecDeque<String>>,
}

impl KeySample {
    pub fn new(edge: u32) -> Arc<Self> {
        Arc::new(KeySample { edge, keys: Mutex::default() })
    }

    fn add(&self, mut key: String) {
        if key.len() > KEY_BYTES_MAX {
            key = format!(
                "{}.. (hash {:016x})",
                &key[..key.floor_char_boundary(KEY_BYTES_MAX)],
                stable_hash(&key)
            );
        }
        let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        keys.truncate(KEYS_KEPT - 1);
        keys.push_front(key);
    }

    pub fn most_frequent(&self) -> Option<FrequentKey> {
        let keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        keys.iter().for_each(|key| *counts.entry(key).or_default() += 1);
        let (key, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        let percent = 100 * count / keys.len();
        (keys.len() >= KEYS_MIN && percent >= PERCENT_MIN).then(|| FrequentKey {
            edge: self.edge,
            key: key.into(),
            percent: percent as u8,
        })
    }
}

/// The first channel of a keyed edge.
pub(crate) struct SamplingWriter {
    writer: Box<dyn ChannelWriter>,
    sample: Arc<KeySample>,
    sampled: Instant,
    count: u64,
}

impl SamplingWriter {
    pub fn new(writer: Box<dyn ChannelWriter>, sample: Arc<KeySample>) -> Self {
        SamplingWriter { writer, sample, sampled: Instant::now(), count: 0 }
    }
}

impl ChannelWriter for SamplingWriter {
    fn send_barrier(&mut self, barrier: Barrier, cut: Cut) -> Result<()> {
        self.writer.send_barrier(barrier, cut)
    }

    fn send(&mut self, element: Element) -> Result<()> {
        self.writer.send(element)
    }

    fn batch_limit(&self) -> usize {
        self.writer.batch_limit()
    }

    fn sample_keys(&mut self, records: usize, key_of: &dyn Fn(usize) -> String) {
        let due = self.sampled.elapsed().div_duration_f32(PERIOD) as usize;
        for _ in 0..due.min(records).min(KEYS_KEPT) {
            (self.sampled, self.count) = (Instant::now(), self.count + 1);
            self.sample.add(key_of(stable_hash(&self.count) as usize % records));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_key_is_found_and_long_keys_stay_distinct() {
        let sample = KeySample::new(3);
        (0..1_000).for_each(|n| sample.add(format!("{}{n}", "é".repeat(200))));
        assert_eq!(sample.most_frequent(), None);
        (0..1_000).for_each(|n| sample.add(if n % 4 == 0 { n.to_string() } else { "hot".into() }));
        assert_eq!(sample.most_frequent(), Some(FrequentKey { edge: 3, key: "hot".into(), percent: 75 }));
    }
}
