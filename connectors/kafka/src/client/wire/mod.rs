//! Direct Kafka protocol requests, where librdkafka has no API or a slow one.
//!
//! [`Cluster`] tracks the brokers and retries transient failures; `connection` talks to one broker;
//! `security` handles TLS and authentication.
//!
//! Used by source and sink, on threads that may block. Must never wait without a deadline, or handle records.

mod connection;
mod security;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    ApiKey, FindCoordinatorRequest, FindCoordinatorResponse, MetadataRequest, MetadataResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use rdkafka::ClientConfig;
use rdkafka::bindings::rd_kafka_resp_err_t;
use rdkafka::types::RDKafkaErrorCode as Code;

use flott_schema::{Error, ErrorKind, Result};

use super::Doing;
pub(crate) use connection::Connection;
pub(crate) use security::Security;

/// Timeout per attempt.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Backoff between attempts.
const PAUSE: Duration = Duration::from_millis(30);
/// The newest Metadata version that identifies topics by name.
const METADATA: i16 = 9;

/// Selects a Kafka coordinator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coordinated {
    /// Offsets of this group.
    Group(String),
    /// Transactions of this id.
    Transaction(String),
}

/// The brokers, and the connections to them.
pub(crate) struct Cluster {
    bootstrap: Vec<String>,
    security: Security,
    /// By `host:port`.
    connections: BTreeMap<String, Connection>,
    coordinators: BTreeMap<Coordinated, String>,
}

/// Why a request failed.
enum Failure {
    /// Transient: a retry may succeed, on this or another broker.
    Passing(Error),
    /// Rejected by the broker.
    Final(ResponseError),
}

impl Cluster {
    /// Creates a cluster from client settings. Connects lazily.
    pub fn of(config: &ClientConfig, doing: Doing) -> Result<Self> {
        let bootstrap = config.get("bootstrap.servers").unwrap_or_default();
        let bootstrap =
            bootstrap.split(',').map(|broker| broker.trim().to_string()).filter(|broker| !broker.is_empty());
        let security = Security::of(config, doing)?;
        Ok(Cluster {
            bootstrap: bootstrap.collect(),
            security,
            connections: BTreeMap::new(),
            coordinators: BTreeMap::new(),
        })
    }

    /// The addresses of all brokers.
    pub fn brokers(&mut self, deadline: Instant) -> Result<Vec<String>> {
        let answer = self.topics(&BTreeSet::new(), false, deadline)?;
        Ok(answer.brokers.iter().map(|broker| address(&broker.host, broker.port)).collect())
    }

    /// Fetches the brokers and the partition leaders of `topics`. With `creates`, missing topics are
    /// auto-created if the brokers allow it.
    pub fn topics(
        &mut self,
        topics: &BTreeSet<&str>,
        creates: bool,
        deadline: Instant,
    ) -> Result<MetadataResponse> {
        let named = |topic: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
        let request = MetadataRequest::default()
            .with_topics(Some(topics.iter().map(named).collect()))
            .with_allow_auto_topic_creation(creates);
        let answer = self.repeat(deadline, |cluster, deadline| {
            let answer: MetadataResponse =
                cluster.any(deadline)?.ask(ApiKey::Metadata, METADATA, &request, deadline)?;
            Ok((0, answer))
        })?;
        answer.map_err(|error| Error::new(ErrorKind::Io, format!("the brokers cannot be listed: {error}")))
    }

    /// Sends a request to the coordinator of a group or transactional id.
    pub fn of_coordinator<A>(
        &mut self,
        of: &Coordinated,
        deadline: Instant,
        mut ask: impl FnMut(&mut Connection, Instant) -> Result<(i16, A)>,
    ) -> Result<Result<A, ResponseError>> {
        self.repeat(deadline, |cluster, deadline| {
            let broker = match cluster.coordinators.get(of) {
                Some(broker) => broker.clone(),
                None => match cluster.find_coordinator(of, deadline)? {
                    (0, broker) => broker,
                    (code, _) => return Ok((code, None)),
                },
            };
            cluster.coordinators.insert(of.clone(), broker.clone());
            // On failure, forget the coordinator: it may have moved.
            let answer =
                cluster.connection(&broker, deadline).and_then(|connection| ask(connection, deadline));
            if !matches!(answer, Ok((0, _))) {
                cluster.coordinators.remove(of);
            }
            answer.map(|(code, answer)| (code, Some(answer)))
        })
        .map(|answer| answer.and_then(|answer| answer.ok_or(ResponseError::CoordinatorNotAvailable)))
    }

    fn find_coordinator(&mut self, of: &Coordinated, deadline: Instant) -> Result<(i16, String)> {
        let (kind, id) = match of {
            Coordinated::Group(id) => (0, id),
            Coordinated::Transaction(id) => (1, id),
        };
        let request =
            FindCoordinatorRequest::default().with_key(StrBytes::from_string(id.clone())).with_key_type(kind);
        let answer: FindCoordinatorResponse =
            self.any(deadline)?.ask(ApiKey::FindCoordinator, 3, &request, deadline)?;
        Ok((answer.error_code, address(&answer.host, answer.port)))
    }

    /// Retries transient failures until the deadline. `attempt` returns the broker's error code and response.
    pub fn repeat<A>(
        &mut self,
        deadline: Instant,
        mut attempt: impl FnMut(&mut Cluster, Instant) -> Result<(i16, A)>,
    ) -> Result<Result<A, ResponseError>> {
        let mut earlier = None;
        loop {
            let failure = match attempt(self, deadline.min(Instant::now() + ATTEMPT)) {
                Ok((code, answer)) => match ResponseError::try_from_code(code) {
                    None => return Ok(Ok(answer)),
                    Some(error) if is_passing(error) => {
                        Failure::Passing(Error::new(ErrorKind::Io, error.to_string()))
                    }
                    Some(error) => Failure::Final(error),
                },
                Err(error) if matches!(error.kind(), ErrorKind::Configuration | ErrorKind::Cancelled) => {
                    return Err(error);
                }
                Err(error) => {
                    // A connection that fails is not used again.
                    self.connections.clear();
                    Failure::Passing(error)
                }
            };
            match failure {
                Failure::Final(error) => return Ok(Err(error)),
                // The deadline may have cut the last attempt short; the previous error has the real cause.
                Failure::Passing(error) if Instant::now() + PAUSE >= deadline => {
                    return Err(earlier.unwrap_or(error));
                }
                Failure::Passing(error) => {
                    earlier = Some(error);
                    std::thread::sleep(PAUSE);
                }
            }
        }
    }

    pub fn connection(&mut self, broker: &str, deadline: Instant) -> Result<&mut Connection> {
        if !self.connections.contains_key(broker) {
            let connection = Connection::open(broker, &self.security, deadline)?;
            self.connections.insert(broker.into(), connection);
        }
        Ok(self.connections.get_mut(broker).expect("it is there now"))
    }

    /// A connection to any broker.
    pub fn any(&mut self, deadline: Instant) -> Result<&mut Connection> {
        if let Some(known) = self.connections.keys().next().cloned() {
            return self.connection(&known, deadline);
        }
        let mut failure = Error::configuration("`bootstrap.servers` names no broker");
        let brokers = self.bootstrap.clone();
        for (tried, broker) in brokers.iter().enumerate() {
            // An unresponsive broker must leave time for the others, and is tried last next time.
            let left = deadline.saturating_duration_since(Instant::now()) / (brokers.len() - tried) as u32;
            match self.connection(broker, Instant::now() + left) {
                Ok(_) => return self.connection(broker, deadline),
                Err(error) => failure = error,
            }
            self.bootstrap.rotate_left(1);
        }
        Err(failure)
    }
}

/// Both libraries number errors as the protocol does.
pub(crate) fn code_of(error: ResponseError) -> Code {
    rd_kafka_resp_err_t::try_from(i32::from(error.code())).map_or(Code::Unknown, Code::from)
}

/// Whether the same request may succeed a moment later.
fn is_passing(error: ResponseError) -> bool {
    error.is_retriable()
        || matches!(error, ResponseError::ConcurrentTransactions | ResponseError::CoordinatorLoadInProgress)
}

pub(crate) fn topic_name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.into()))
}

pub(crate) fn address(host: &str, port: i32) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}
