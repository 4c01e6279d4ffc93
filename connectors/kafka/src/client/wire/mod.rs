//! Requests in the Kafka protocol.
//!
//! [`Cluster`] tracks the brokers and retries transient failures; `connection` talks to one broker;
//! `security` handles authentication, and `tls` the certificates.
//!
//! Used by source and sink, on threads that may block. Must never wait without a deadline, or handle records.

mod connection;
mod security;
mod tls;
mod tokens;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    ApiKey, FindCoordinatorRequest, FindCoordinatorResponse, MetadataRequest, MetadataResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use flott_schema::{Error, ErrorKind, Result};

use super::known::KnownBrokers;
use super::{ClientConfig, Doing};
pub(crate) use connection::Connection;
pub(crate) use security::Security;

/// Timeout per attempt.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Backoff between attempts.
const PAUSE: Duration = Duration::from_millis(30);
/// The newest Metadata version in use. From version 10 on, the answer has the ids of topics.
const METADATA: i16 = 12;
/// The first Metadata version that can forbid the creation of topics.
const METADATA_MIN: i16 = 4;
/// An attempt's time is divided among at most this many brokers, so that each has enough for TLS and login.
const SHARES_MAX: u32 = 4;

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
    /// The bootstrap servers and the brokers of the latest metadata, in the order to try them.
    candidates: Vec<String>,
    known: KnownBrokers,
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
        let bootstrap: Vec<String> = bootstrap.collect();
        let security = Security::of(config, doing)?;
        Ok(Cluster {
            candidates: bootstrap.clone(),
            bootstrap,
            known: config.known.clone(),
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
        let answer = self.repeat(deadline, |cluster, deadline| {
            Ok((0, cluster.metadata(Some(topics), creates, deadline)?))
        })?;
        answer.map_err(|error| Error::new(ErrorKind::Io, format!("the brokers cannot be listed: {error}")))
    }

    /// One attempt at [`topics`](Self::topics); `None` asks for all of them.
    pub fn metadata(
        &mut self,
        topics: Option<&BTreeSet<&str>>,
        creates: bool,
        deadline: Instant,
    ) -> Result<MetadataResponse> {
        let named = |topic: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
        let request = MetadataRequest::default()
            .with_topics(topics.map(|topics| topics.iter().map(named).collect()))
            .with_allow_auto_topic_creation(creates);
        let connection = self.any(deadline)?;
        if connection.version::<MetadataRequest>(ApiKey::Metadata, METADATA) < Some(METADATA_MIN) {
            return Err(connection.is_too_old(ApiKey::Metadata));
        }
        let answer: MetadataResponse = connection.ask(ApiKey::Metadata, METADATA, &request, deadline)?;
        self.known.set(answer.brokers.iter().map(|broker| address(&broker.host, broker.port)).collect());
        Ok(answer)
    }

    /// Takes in the current brokers, which stand in for bootstrap servers that go away.
    fn update_candidates(&mut self) {
        let mut brokers = self.known.get();
        self.candidates.retain(|known| brokers.remove(known) || self.bootstrap.contains(known));
        self.candidates.extend(brokers);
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

    /// One attempt to find a coordinator; returns the error code and the address.
    pub fn find_coordinator(&mut self, of: &Coordinated, deadline: Instant) -> Result<(i16, String)> {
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
                    self.disconnect();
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

    /// Closes all connections. One that has failed must not be used again.
    pub fn disconnect(&mut self) {
        self.connections.clear();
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
        let mut failure: Option<Error> = None;
        self.update_candidates();
        let brokers = self.candidates.clone();
        let left = || deadline.saturating_duration_since(Instant::now());
        let least = left() / SHARES_MAX;
        for (tried, broker) in brokers.iter().enumerate() {
            // An unresponsive broker must leave time for the others, and is tried last next time.
            let share = least.max(left() / (brokers.len() - tried) as u32);
            match self.connection(broker, deadline.min(Instant::now() + share)) {
                Ok(_) => return self.connection(broker, deadline),
                // A wrong password or certificate says more than another broker that is down.
                Err(_) if failure.as_ref().is_some_and(|kept| kept.kind() == ErrorKind::Configuration) => {}
                Err(error) => failure = Some(error),
            }
            self.candidates.rotate_left(1);
            if left().is_zero() {
                break;
            }
        }
        Err(failure.unwrap_or_else(|| Error::configuration("`bootstrap.servers` names no broker")))
    }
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
