//! Tracks partitions and assigns them to readers. Pure except for discovery.

use std::collections::BTreeSet;
use std::sync::Arc;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::source::{Assigned, Boundedness, Discovery, ReaderInfo, SplitEnumerator};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use super::look::Look;
use super::settings::Settings;
use super::split::{KafkaSplit, TopicPartition, id_of};
use super::topics::Subscription;

/// The state's format version, written as a prefix.
const VERSION: u8 = 1;

/// The checkpointed state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct State {
    /// Whether initial discovery is done. Partitions found later are new, and are read from the start.
    is_begun: bool,
    /// All partitions that were ever found.
    seen: BTreeSet<TopicPartition>,
    /// Unassigned splits.
    #[serde(with = "offsets")]
    waiting: Vec<KafkaSplit>,
}

/// The state's splits have no topic ids, so that earlier versions can read it.
mod offsets {
    use serde::{Deserialize, Deserializer, Serializer};

    use super::KafkaSplit;

    pub fn serialize<S: Serializer>(splits: &[KafkaSplit], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(splits.iter().map(|split| (&split.partition, split.next, split.stop)))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<KafkaSplit>, D::Error> {
        let all = Vec::<(_, _, _)>::deserialize(deserializer)?;
        Ok(all.into_iter().map(|(partition, next, stop)| KafkaSplit::new(partition, next, stop)).collect())
    }
}

/// Discovers partitions and assigns them to readers.
pub struct KafkaEnumerator {
    settings: Arc<Settings>,
    state: State,
    /// Whether more partitions may be found.
    goes_on: bool,
}

impl KafkaEnumerator {
    pub(super) fn new(settings: Arc<Settings>) -> Result<Self> {
        let goes_on = settings.discovery_interval()?.is_some();
        Ok(KafkaEnumerator { settings, state: State::default(), goes_on })
    }

    /// Whether the source is bounded and has its partitions. Only topics or partitions that the user has added
    /// since the snapshot change them.
    fn is_complete(&self) -> bool {
        let seen = &self.state.seen;
        let has_all = match &self.settings.subscription {
            Some(Subscription::Topics(topics)) => {
                let seen: BTreeSet<_> = seen.iter().map(|partition| &partition.topic).collect();
                topics.iter().all(|topic| seen.contains(topic))
            }
            Some(Subscription::Partitions(partitions)) => partitions.is_subset(seen),
            Some(Subscription::Pattern(_)) | None => true,
        };
        self.state.is_begun && self.settings.boundedness == Boundedness::Bounded && has_all
    }

    /// Whether the source is to read this partition; the subscription may have changed since a snapshot.
    fn is_meant(&self, partition: &TopicPartition) -> bool {
        self.settings.subscription.as_ref().is_some_and(|subscription| subscription.takes(partition))
    }
}

impl SplitEnumerator for KafkaEnumerator {
    type Split = KafkaSplit;

    fn discovery(&mut self) -> Option<Discovery<KafkaSplit>> {
        if self.is_complete() {
            return None;
        }
        let mut look = Look::new(self.settings.clone(), self.state.seen.clone(), self.state.is_begun);
        Some(match self.settings.discovery_interval() {
            Ok(Some(interval)) => Discovery::every(interval, move || look.look()),
            _ => Discovery::once(move || look.look_once()),
        })
    }

    fn discovered(&mut self, found: Vec<KafkaSplit>) -> Result<()> {
        self.state.is_begun = true;
        for split in found {
            if self.state.seen.insert(split.partition.clone()) {
                info!("{} is read from offset {}", split.partition, split.next);
                self.state.waiting.push(split);
            }
        }
        Ok(())
    }

    fn take_back(&mut self, splits: Vec<KafkaSplit>) -> Result<()> {
        for split in splits.into_iter().filter(|split| !split.is_read()) {
            match self.is_meant(&split.partition) {
                true => self.state.waiting.push(split),
                false => warn!("{} is no longer read: the source no longer lists it", split.partition),
            }
        }
        Ok(())
    }

    fn assign(&mut self, reader: &ReaderInfo<'_>) -> Result<Assigned<KafkaSplit>> {
        let owned = self.state.waiting.extract_if(.., |split| {
            // A topic's partitions are assigned round-robin, and topics start at different readers.
            let first = id_of(&split.partition.topic, 0).0;
            reader.owns(first.wrapping_add(split.partition.partition.unsigned_abs().into()))
        });
        let splits = Assigned::splits(owned.collect());
        // Readers that get "no more splits" are excluded when the rest is assigned.
        let is_last = !self.goes_on && self.state.waiting.is_empty();
        Ok(if is_last { splits.and_no_more() } else { splits })
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut state = vec![VERSION];
        encode_value(&self.state, &mut state)?;
        Ok(state)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        let Some((&VERSION, state)) = state.split_first() else {
            return Err(Error::configuration("the state of a Kafka source is from a later version of Flott")
                .with_remedy("use that version, or start from an earlier checkpoint"));
        };
        self.state = decode_value(state)?;
        let (state, settings) = (&mut self.state, &self.settings);
        let is_meant = |partition: &TopicPartition| {
            settings.subscription.as_ref().is_some_and(|subscription| subscription.takes(partition))
        };
        state.seen.retain(is_meant);
        state.waiting.retain(|split| is_meant(&split.partition));
        Ok(())
    }
}

#[cfg(test)]
#[path = "enumerator_tests.rs"]
mod tests;
