//! What the brokers' answers to look-ups mean, and whether to ask again. Pure.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use flott_schema::{Error, ErrorKind};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ListOffsetsResponse, MetadataResponse, OffsetFetchResponse};

use super::split::TopicPartition;
use crate::client::Doing;
use crate::client::errors::{Code, explain, is_lasting, remedy};
use crate::client::wire::address;

/// Offsets by partition. A negative one means that the brokers have none.
pub(super) type Found = BTreeMap<TopicPartition, i64>;

/// Why an attempt failed.
#[derive(Debug)]
pub(super) enum AttemptError {
    /// The brokers answered with an error.
    Refused(Code),
    /// The brokers answered with an error that is about to pass, whatever its code.
    NotYet(Code),
    /// There was no answer.
    Broken(Error),
}

impl AttemptError {
    /// Whether asking again is pointless.
    pub fn is_lasting(&self) -> bool {
        match self {
            AttemptError::Refused(code) => is_lasting(*code),
            AttemptError::NotYet(_) => false,
            AttemptError::Broken(error) => error.kind() == ErrorKind::Configuration,
        }
    }

    /// The error for `what` was attempted.
    pub fn explain(&self, what: &str) -> Error {
        match self {
            AttemptError::Refused(code) | AttemptError::NotYet(code) => {
                explain(Doing::Reading, what, *code, "")
            }
            AttemptError::Broken(error) => {
                let mut text = format!("{what}: {error}");
                // A connection that breaks after it is open comes without a remedy.
                let remedy = remedy(Doing::Reading, Code::Transport).unwrap_or_default();
                if !self.is_lasting() && !text.contains(remedy) {
                    text += &format!("; {remedy}");
                }
                error.reworded(text)
            }
        }
    }

    /// The error when the configured time has passed: the job fails, and may be restarted.
    pub fn overdue(&self, what: &str, timeout: Duration) -> Error {
        let what = format!("{what} within {} s (`default.api.timeout.ms`)", timeout.as_secs_f32());
        self.explain(&what).with_kind(ErrorKind::Resources)
    }
}

/// Turns a response's error code into a failure.
pub(super) fn accepted(code: i16) -> Result<(), AttemptError> {
    ResponseError::try_from_code(code).map_or(Ok(()), |error| Err(AttemptError::Refused(Code::Broker(error))))
}

/// The address and epoch of each partition's leader; `None` while it has none.
pub(super) fn leaders<'a>(
    metadata: &MetadataResponse,
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> Result<Vec<Option<(String, i32)>>, AttemptError> {
    let brokers: HashMap<_, _> = metadata
        .brokers
        .iter()
        .map(|broker| (broker.node_id.0, address(&broker.host, broker.port)))
        .collect();
    let mut leaders = HashMap::new();
    for topic in &metadata.topics {
        accepted(topic.error_code)?;
        let Some(name) = &topic.name else { continue };
        for partition in &topic.partitions {
            let leader =
                brokers.get(&partition.leader_id.0).map(|broker| (broker.clone(), partition.leader_epoch));
            leaders.insert((name.0.as_str(), partition.partition_index), leader);
        }
    }
    partitions
        .map(|place| leaders.get(&(&*place.topic, place.partition)).cloned())
        .map(|leader| leader.ok_or(AttemptError::Refused(Code::UnknownPartition)))
        .collect()
}

/// Adds the offsets that a leader has listed, even if it refused others.
pub(super) fn listed(answer: &ListOffsetsResponse, found: &mut Found) -> Result<(), AttemptError> {
    let mut outcome = Ok(());
    for topic in &answer.topics {
        for partition in &topic.partitions {
            match accepted(partition.error_code) {
                Ok(()) => {
                    let place = TopicPartition::new(topic.name.0.as_str(), partition.partition_index);
                    found.insert(place, partition.offset);
                }
                // A leader may hear of a new partition late. If it is really gone, the next metadata says so.
                Err(AttemptError::Refused(code @ Code::Broker(ResponseError::UnknownTopicOrPartition))) => {
                    outcome = Err(AttemptError::NotYet(code));
                }
                Err(failure) if failure.is_lasting() => return Err(failure),
                Err(failure) => outcome = Err(failure),
            }
        }
    }
    outcome
}

/// The offsets that a group has committed.
pub(super) fn committed(answer: &OffsetFetchResponse) -> Result<Found, AttemptError> {
    accepted(answer.error_code)?;
    let mut found = Found::new();
    for topic in &answer.topics {
        for partition in &topic.partitions {
            accepted(partition.error_code)?;
            let place = TopicPartition::new(topic.name.0.as_str(), partition.partition_index);
            found.insert(place, partition.committed_offset);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::list_offsets_response::{
        ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
    };

    use super::*;
    use crate::client::wire::topic_name;

    #[test]
    fn offsets_are_kept_while_other_partitions_are_asked_for_again() {
        let refused = |error: ResponseError| {
            let partitions = vec![
                ListOffsetsPartitionResponse::default().with_partition_index(0).with_offset(7),
                ListOffsetsPartitionResponse::default().with_partition_index(1).with_error_code(error.code()),
            ];
            let topic =
                ListOffsetsTopicResponse::default().with_name(topic_name("a")).with_partitions(partitions);
            let mut found = Found::new();
            let failure =
                listed(&ListOffsetsResponse::default().with_topics(vec![topic]), &mut found).unwrap_err();
            assert_eq!(found, Found::from([(TopicPartition::new("a", 0), 7)]));
            failure
        };
        assert!(!refused(ResponseError::NotLeaderOrFollower).is_lasting());
        assert!(!refused(ResponseError::UnknownTopicOrPartition).is_lasting());
        assert!(refused(ResponseError::TopicAuthorizationFailed).is_lasting());
    }

    #[test]
    fn silence_is_reported_with_the_setting_and_a_remedy() {
        let silence = AttemptError::Broken(Error::new(ErrorKind::Io, "no answer in time"));
        let error = silence.overdue("cannot list the topics", Duration::from_millis(1500));
        assert_eq!(error.kind(), ErrorKind::Resources);
        for part in ["within 1.5 s", "no answer in time", "check `bootstrap.servers`"] {
            assert!(error.to_string().contains(part), "{error}");
        }
    }
}
