//! Keeps keys in their partitions when a topic gains more. Otherwise a reader could see a key's old value last.

use std::collections::BTreeMap;
use std::rc::Rc;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::notices;
use flott_dataflow::snapshot::{ListMode, StateBackend};
use flott_schema::{Context as _, Result};

/// Each task has one item, of [`Stored`].
const LIST: &str = "partition-counts";

/// The format is frozen.
type Stored = Vec<(String, u32)>;

#[derive(Default)]
pub struct PinnedCounts {
    /// By topic: the partitions that it had at first, and the most that were seen in this attempt.
    topics: BTreeMap<String, (u32, u32)>,
    /// The sink's topics that have no count yet.
    idle: Vec<String>,
    state: Option<Rc<dyn StateBackend>>,
}

impl PinnedCounts {
    pub fn open(ctx: &OperatorContext, topics: Vec<String>) -> Result<Self> {
        let mut counts = PinnedCounts { topics: BTreeMap::new(), idle: topics, state: ctx.state.clone() };
        if let Some(state) = &ctx.state {
            state.list(LIST)?.iter().try_for_each(|item| counts.restore(item))?;
        }
        Ok(counts)
    }

    fn restore(&mut self, item: &[u8]) -> Result<()> {
        for (topic, count) in decode_value::<Stored>(item).at(|| "state of the Kafka sink".into())? {
            let count = self.topics.get(&topic).map_or(count, |(other, _)| count.min(*other));
            self.topics.insert(topic, (count, count));
        }
        Ok(())
    }

    pub fn has_idle(&self) -> bool {
        !self.idle.is_empty()
    }

    pub fn pin_idle(&mut self, mut count_now: impl FnMut(&str) -> u32) {
        let mut idle = std::mem::take(&mut self.idle);
        idle.retain(|topic| self.pin(topic, count_now(topic)).is_none());
        self.idle = idle;
    }

    /// The partitions to use of a topic that has so many `now`, or 0 if that is not known yet.
    #[inline]
    pub fn pin(&mut self, topic: &str, now: u32) -> Option<u32> {
        match self.topics.get_mut(topic) {
            _ if now == 0 => None,
            Some((pinned, seen)) if now >= *pinned => {
                if now > *seen {
                    notices::say(&format!(
                        "topic '{topic}' has {now} partitions now, but keys stay in the first {pinned}, so that their changes stay in \
                         order; to use more partitions, fill a new topic"
                    ));
                    *seen = now;
                }
                Some(*pinned)
            }
            // Only a new topic of that name has fewer.
            _ => {
                self.topics.insert(topic.into(), (now, now));
                Some(now)
            }
        }
    }

    fn item(&self) -> Result<Vec<u8>> {
        let (counts, mut item) =
            (self.topics.iter().map(|(topic, (pinned, _))| (topic.clone(), *pinned)), Vec::new());
        encode_value::<Stored>(&counts.collect(), &mut item)?;
        Ok(item)
    }

    pub fn snapshot(&self) -> Result<()> {
        let Some(state) = self.state.as_ref().filter(|_| !self.topics.is_empty()) else { return Ok(()) };
        state.set_list(LIST, ListMode::Union, "", vec![self.item()?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frozen_tests::stored;

    #[test]
    fn a_topic_keeps_its_first_count_until_it_has_fewer_partitions() {
        let mut counts = PinnedCounts::default();
        assert_eq!([0, 8].map(|now| counts.pin("totals", now)), [None, Some(8)]);
        counts.restore(&stored("partition-counts.v1")).unwrap();
        assert_eq!(counts.pin("totals", 8), Some(3));
        assert_eq!(counts.item().unwrap(), stored("partition-counts.v1"));
        assert_eq!([2, 8].map(|now| counts.pin("totals", now)), [Some(2); 2]);
    }
}
