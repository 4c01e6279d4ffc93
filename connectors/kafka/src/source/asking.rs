//! Asks the brokers for topics and offsets, until they answer or time runs out. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_schema::Result;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    ApiKey, BrokerId, GroupId, ListOffsetsRequest, ListOffsetsResponse, OffsetFetchRequest,
    OffsetFetchResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::answers::{self, AttemptError, Found, accepted};
use super::split::TopicPartition;
use crate::client::errors::Code;
use crate::client::wire::{Cluster, Coordinated, topic_name};
use crate::client::{Alive, ClientConfig};

/// The newest versions that identify topics by name, and ask for a single group.
const LIST_OFFSETS: i16 = 7;
const OFFSET_FETCH: i16 = 7;
/// The first version that can wait for offsets that a transaction is committing.
const STABLE_OFFSETS: i16 = 7;
/// Timeout of the first attempt. It doubles whenever it proves too short.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Backoff between attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// How long brokers may call a topic unknown while they create it.
const CREATION: Duration = Duration::from_secs(3);

/// Broker requests that share one deadline.
pub(super) struct Asking<'a> {
    cluster: &'a mut Cluster,
    creates_topics: bool,
    reads_committed: bool,
    began: Instant,
    timeout: Duration,
    /// Process exit must not tear down OpenSSL under a request.
    _alive: Alive,
}

impl<'a> Asking<'a> {
    pub fn new(cluster: &'a mut Cluster, config: &ClientConfig, timeout: Duration) -> Self {
        Asking {
            cluster,
            creates_topics: config.is_on("allow.auto.create.topics"),
            reads_committed: config.reads_committed(),
            began: Instant::now(),
            timeout,
            _alive: Alive::new(),
        }
    }

    /// The number of partitions of `topic`, or of every topic.
    pub fn partition_counts(&mut self, what: &str, topic: Option<&str>) -> Result<Vec<(Arc<str>, i32)>> {
        let named = topic.map(|topic| BTreeSet::from([topic]));
        let (creates, began) = (self.creates_topics && topic.is_some(), Instant::now());
        self.repeat(what, |cluster, deadline| {
            let metadata =
                cluster.metadata(named.as_ref(), creates, deadline).map_err(AttemptError::Broken)?;
            let mut counts = Vec::new();
            for found in &metadata.topics {
                match accepted(found.error_code) {
                    Err(AttemptError::Refused(
                        code @ Code::Broker(ResponseError::UnknownTopicOrPartition),
                    )) if creates && began.elapsed() < CREATION => {
                        return Err(AttemptError::NotYet(code));
                    }
                    // In a list of all topics, one's trouble must not hide the others.
                    Err(failure) if topic.is_some() => return Err(failure),
                    _ => {}
                }
                let count = found.partitions.len() as i32;
                counts.extend(found.name.as_ref().map(|name| (name.0.as_str().into(), count)));
            }
            Ok(counts)
        })
    }

    /// The offsets that `group` has committed.
    pub fn committed(&mut self, group: &str, partitions: &[&TopicPartition]) -> Result<Found> {
        let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for place in partitions {
            topics.entry(&place.topic).or_default().push(place.partition);
        }
        let topics = topics.into_iter().map(|(name, partitions)| {
            OffsetFetchRequestTopic::default().with_name(topic_name(name)).with_partition_indexes(partitions)
        });
        let mut request = OffsetFetchRequest::default()
            .with_group_id(GroupId(StrBytes::from_string(group.into())))
            .with_topics(Some(topics.collect()));
        let (of, reads_committed) = (Coordinated::Group(group.into()), self.reads_committed);
        let what = format!("cannot get the offsets that group '{group}' has committed");
        self.repeat(&what, |cluster, deadline| {
            let (code, coordinator) =
                cluster.find_coordinator(&of, deadline).map_err(AttemptError::Broken)?;
            accepted(code)?;
            let connection = cluster.connection(&coordinator, deadline).map_err(AttemptError::Broken)?;
            let version = connection.version::<OffsetFetchRequest>(ApiKey::OffsetFetch, OFFSET_FETCH);
            request.require_stable = reads_committed && version >= Some(STABLE_OFFSETS);
            let answer: OffsetFetchResponse = connection
                .ask(ApiKey::OffsetFetch, OFFSET_FETCH, &request, deadline)
                .map_err(AttemptError::Broken)?;
            answers::committed(&answer)
        })
    }

    /// The first offset of each partition at or after its time, which may be the beginning or the end.
    pub fn offsets_at(&mut self, times: &[(&TopicPartition, i64)]) -> Result<Found> {
        let (mut found, reads_committed, began) = (Found::new(), self.reads_committed, Instant::now());
        self.repeat("cannot get the offsets of topics", |cluster, deadline| {
            let open: Vec<_> = times.iter().filter(|(place, _)| !found.contains_key(*place)).collect();
            // Leaders may have changed since the last attempt.
            let topics = open.iter().map(|(place, _)| &*place.topic).collect();
            let metadata = cluster.metadata(Some(&topics), false, deadline).map_err(AttemptError::Broken)?;
            // These partitions were seen a moment ago, but this broker may hear of them late.
            let leaders = match answers::leaders(&metadata, open.iter().map(|(place, _)| *place)) {
                Err(AttemptError::Refused(
                    code @ (Code::UnknownPartition | Code::Broker(ResponseError::UnknownTopicOrPartition)),
                )) if began.elapsed() < CREATION => return Err(AttemptError::NotYet(code)),
                leaders => leaders?,
            };
            let mut outcome = Ok(());
            let mut by_leader: BTreeMap<String, BTreeMap<&str, Vec<_>>> = BTreeMap::new();
            for ((place, time), leader) in open.into_iter().zip(leaders) {
                let Some((broker, epoch)) = leader else {
                    outcome = Err(AttemptError::NotYet(Code::Broker(ResponseError::LeaderNotAvailable)));
                    continue;
                };
                let partition = ListOffsetsPartition::default()
                    .with_partition_index(place.partition)
                    .with_current_leader_epoch(epoch)
                    .with_timestamp(*time);
                by_leader.entry(broker).or_default().entry(&place.topic).or_default().push(partition);
            }
            for (broker, topics) in by_leader {
                let topics = topics.into_iter().map(|(name, partitions)| {
                    ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(partitions)
                });
                let request = ListOffsetsRequest::default()
                    .with_replica_id(BrokerId(-1))
                    .with_isolation_level(reads_committed.into())
                    .with_topics(topics.collect());
                let answer: ListOffsetsResponse = cluster
                    .connection(&broker, deadline)
                    .and_then(|connection| {
                        connection.ask(ApiKey::ListOffsets, LIST_OFFSETS, &request, deadline)
                    })
                    .map_err(AttemptError::Broken)?;
                match answers::listed(&answer, &mut found) {
                    Ok(()) => {}
                    Err(failure) if failure.is_lasting() => return Err(failure),
                    Err(failure) => outcome = Err(failure),
                }
            }
            outcome
        })?;
        Ok(found)
    }

    /// Repeats an attempt until it succeeds, time runs out, or the user must act.
    fn repeat<T>(
        &mut self,
        what: &str,
        mut attempt: impl FnMut(&mut Cluster, Instant) -> Result<T, AttemptError>,
    ) -> Result<T> {
        let left = || self.timeout.saturating_sub(self.began.elapsed());
        let (mut attempt_timeout, mut earlier) = (ATTEMPT, None);
        loop {
            let deadline = Instant::now() + attempt_timeout.min(left());
            let failure = match attempt(self.cluster, deadline) {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            if let AttemptError::Broken(_) = failure {
                self.cluster.disconnect();
            }
            if failure.is_lasting() {
                return Err(failure.explain(what));
            }
            if left() <= PAUSE {
                // The deadline may have cut this attempt short; then the previous one has the real cause.
                let cause = earlier.filter(|_| left().is_zero()).unwrap_or(failure);
                return Err(cause.overdue(what, self.timeout));
            }
            if Instant::now() >= deadline {
                attempt_timeout = attempt_timeout.saturating_mul(2);
            }
            earlier = Some(failure);
            std::thread::sleep(PAUSE);
        }
    }
}
