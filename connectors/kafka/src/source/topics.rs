//! Which partitions a source reads.

use std::collections::BTreeSet;
use std::sync::Arc;

use flott_schema::{Error, Result};
use regex::Regex;

use super::split::TopicPartition;

/// Kafka's internal topics, which patterns never match.
const INTERNAL: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// What a source subscribes to.
#[derive(Clone, Debug)]
pub(super) enum Subscription {
    /// All partitions of these topics.
    Topics(BTreeSet<Arc<str>>),
    /// All partitions of topics whose whole name matches.
    Pattern(Regex),
    /// Only these partitions.
    Partitions(BTreeSet<TopicPartition>),
}

impl Subscription {
    /// Topics whose full name matches, as in Java.
    pub fn pattern(pattern: &str) -> Result<Self> {
        let whole = Regex::new(&format!("^(?:{pattern})$"));
        // The error shows the pattern over several lines; the last line has the reason.
        whole.map(Subscription::Pattern).map_err(|error| {
            let text = error.to_string();
            let reason = text.lines().last().unwrap_or_default().trim_start_matches("error: ").to_string();
            Error::configuration(format!("the topic pattern '{pattern}' is not valid: {reason}"))
        })
    }

    /// Whether the subscription lists nothing.
    pub fn is_empty(&self) -> bool {
        match self {
            Subscription::Topics(topics) => topics.is_empty(),
            Subscription::Pattern(_) => false,
            Subscription::Partitions(partitions) => partitions.is_empty(),
        }
    }

    /// The topics to request; `None` means all.
    pub fn topics(&self) -> Option<BTreeSet<Arc<str>>> {
        match self {
            Subscription::Topics(topics) => Some(topics.clone()),
            Subscription::Pattern(_) => None,
            Subscription::Partitions(partitions) => {
                Some(partitions.iter().map(|partition| partition.topic.clone()).collect())
            }
        }
    }

    /// Whether any part of a topic is subscribed to.
    pub fn takes_topic(&self, topic: &str) -> bool {
        match self {
            Subscription::Topics(topics) => topics.contains(topic),
            Subscription::Pattern(pattern) => pattern.is_match(topic) && !INTERNAL.contains(&topic),
            Subscription::Partitions(partitions) => {
                partitions.iter().any(|partition| *partition.topic == *topic)
            }
        }
    }

    /// Whether a partition is subscribed to.
    pub fn takes(&self, partition: &TopicPartition) -> bool {
        match self {
            Subscription::Partitions(partitions) => partitions.contains(partition),
            _ => self.takes_topic(&partition.topic),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_means_whole_names_and_no_internal_topics() {
        let pattern = Subscription::pattern("orders-.*|.*state.*").unwrap();
        let taken = ["orders-eu", "old-orders-eu", "orders", "__transaction_state"]
            .map(|topic| pattern.takes_topic(topic));
        assert_eq!(taken, [true, false, false, false]);
        let error = Subscription::pattern("orders-(").unwrap_err().to_string();
        assert_eq!(error, "the topic pattern 'orders-(' is not valid: unclosed group");
    }

    #[test]
    fn partitions_are_meant_alone() {
        let partitions = Subscription::Partitions([("a", 1).into(), ("b", 0).into()].into());
        assert_eq!(partitions.topics().unwrap().len(), 2);
        assert!(partitions.takes(&("a", 1).into()) && !partitions.takes(&("a", 0).into()));
    }
}
