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
    /// By topic: the partitions that it had at the first write, and the most that were seen in this attempt.
    topics: BTreeMap<String, (u32, u32)>,
    state: Option<Rc<dyn StateBackend>>,
}

impl PinnedCounts {
    pub fn open(ctx: &OperatorContext) -> Result<Self> {
        let mut counts = PinnedCounts { state: ctx.state.clone(), ..PinnedCounts::default() };
        if let Some(state) = &ctx.state {
            state.list(LIST)?.iter().try_for_each(|item| counts.restore(item))?;
        }
        Ok(counts)
    }

    fn restore(&mut self, item: &[u8]) -> Result<()> {
        for (topic, count) in decode_value::<Stored>(item).at(|| "state of the Kafka sink".into())? {
            let count = self.of(&topic).map_or(count, |other| other.min(count));
            self.topics.insert(topic, (count, count));
        }
        Ok(())
    }

    #[inline]
    pub fn of(&self, topic: &str) -> Option<u32> {
        self.topics.get(topic).map(|(pinned, _)| *pinned)
    }

    /// After a write to a topic that has `now` partitions.
    #[inline]
    pub fn note(&mut self, topic: &str, now: u32) {
        match self.topics.get_mut(topic) {
            Some((pinned, seen)) if now > *seen => {
                notices::say(&format!(
                    "topic '{topic}' has {now} partitions now, but keys stay in the first {pinned}, so that their changes stay in order; \
                     to use more partitions, fill a new topic"
                ));
                *seen = now;
            }
            Some((pinned, _)) if now >= *pinned => {}
            // Only a new topic of that name has fewer.
            _ => _ = self.topics.insert(topic.into(), (now, now)),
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
        counts.note("totals", 8);
        counts.restore(&stored("partition-counts.v1")).unwrap();
        counts.note("totals", 8);
        assert_eq!((counts.of("totals"), counts.of("other")), (Some(3), None));
        assert_eq!(counts.item().unwrap(), stored("partition-counts.v1"));
        counts.note("totals", 2);
        assert_eq!(counts.of("totals"), Some(2));
    }
}
