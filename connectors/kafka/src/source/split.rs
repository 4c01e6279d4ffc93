//! A partition and its read position.

use std::fmt;
use std::sync::Arc;

use flott_dataflow::source::{SplitId, split_id};
use serde::{Deserialize, Serialize};

/// One partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: i32,
}

impl TopicPartition {
    /// Identifies `partition` of `topic`.
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> Self {
        TopicPartition { topic: topic.into(), partition }
    }
}

impl<T: Into<Arc<str>>> From<(T, i32)> for TopicPartition {
    fn from((topic, partition): (T, i32)) -> Self {
        TopicPartition::new(topic, partition)
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "topic '{}', partition {}", self.topic, self.partition)
    }
}

/// Tells a topic from an earlier one of its name. Brokers before 2.8 have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TopicId {
    /// A hash of the cluster's id.
    pub cluster: u64,
    pub topic: u128,
}

impl TopicId {
    /// A topic in another cluster may be a mirror with the same offsets.
    pub fn replaces(self, earlier: TopicId) -> bool {
        self.cluster == earlier.cluster && self.topic != earlier.topic
    }
}

/// A partition and its offsets, stored in checkpoints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KafkaSplit {
    /// The partition to read.
    pub partition: TopicPartition,
    /// The next offset to read; [`BEGINNING`] or [`END`] until the broker resolves it.
    pub next: i64,
    /// The exclusive stopping offset.
    pub stop: Option<i64>,
    /// That of the topic whose offsets these are, once a reader has asked for it.
    pub(super) topic_id: Option<TopicId>,
}

/// The Kafka protocol's sentinel for the earliest offset.
pub const BEGINNING: i64 = -2;
/// The sentinel for the end offset.
pub const END: i64 = -1;

impl KafkaSplit {
    pub(super) fn new(partition: TopicPartition, next: i64, stop: Option<i64>) -> Self {
        KafkaSplit { partition, next, stop, topic_id: None }
    }

    /// Whether there is nothing left to read.
    pub fn is_read(&self) -> bool {
        self.stop.is_some_and(|stop| self.next >= stop)
    }

    /// Identifies the split within a reader.
    pub fn id(&self) -> SplitId {
        id_of(&self.partition.topic, self.partition.partition)
    }
}

/// The id of a partition's split.
pub fn id_of(topic: &str, partition: i32) -> SplitId {
    split_id(&(topic, partition))
}
