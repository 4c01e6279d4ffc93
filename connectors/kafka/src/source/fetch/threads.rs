//! The fetch threads, and the handoff to the reader.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{Duration, Instant};

use flott_dataflow::key::stable_hash;
use flott_dataflow::source::SplitId;
use flott_schema::{Error, ErrorKind, Result};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    ApiKey, BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
};
use kafka_protocol::protocol::StrBytes;
use tracing::warn;

use super::state::{Fetched, Limits, News, State, Todo, Topic, Want};
use crate::client::wire::{Cluster, Connection, Security, address, topic_name};
use crate::client::{ClientConfig, Complaints, Doing, number, start};
use crate::records::Chunk;
use crate::source::split::{TopicId, TopicPartition};

/// The newest versions that identify topics by name.
const FETCH: i16 = 12;
const LIST_OFFSETS: i16 = 7;
/// How long a broker waits for records when other partitions may need fetching soon.
const SOON_MS: i32 = 20;
/// Timeout of a leader lookup.
const FIND: Duration = Duration::from_secs(5);
/// A thread without partitions exits after this.
const IDLE: Duration = Duration::from_secs(10);

/// Fetches for one reader. Dropping it does not block; its threads exit soon after.
pub struct Fetcher(Arc<FetcherShared>);

struct FetcherShared {
    settings: FetchSettings,
    guarded: Mutex<FetcherLocked>,
    /// Signaled when there may be work.
    changed: Condvar,
}

struct FetcherLocked {
    state: State,
    waker: Option<Waker>,
    is_closed: bool,
    /// The brokers that have a thread, each with a socket handle to interrupt it.
    threads: BTreeMap<i32, Option<std::net::TcpStream>>,
}

/// Fetch settings from a client configuration.
struct FetchSettings {
    brokers: String,
    security: Security,
    wait_ms: i32,
    min_bytes: i32,
    max_bytes: i32,
    partition_bytes: i32,
    is_committed: bool,
    rack: String,
    timeout: Duration,
}

impl Fetcher {
    /// Creates a fetcher from client settings.
    pub fn new(config: &ClientConfig) -> Result<Self> {
        let number = |key: &str, default: i32| number(config, key, default);
        let millis =
            |key, default| Ok::<_, Error>(Duration::from_millis(number(key, default)?.max(0) as u64));
        let partition_bytes = number("fetch.message.max.bytes", 1 << 20)?.max(1);
        let limits = Limits {
            waiting_bytes: (number("queued.max.messages.kbytes", 16384)?.max(1) as usize) << 10,
            partition_bytes: partition_bytes as usize,
            propagation: millis("topic.metadata.propagation.max.ms", 30_000)?,
        };
        let settings = FetchSettings {
            brokers: config.get("bootstrap.servers").unwrap_or_default().into(),
            security: Security::of(config, Doing::Reading)?,
            wait_ms: number("fetch.wait.max.ms", 500)?,
            min_bytes: number("fetch.min.bytes", 1)?,
            max_bytes: number("fetch.max.bytes", 50 << 20)?,
            partition_bytes,
            is_committed: config.reads_committed(),
            rack: config.get("client.rack").unwrap_or_default().into(),
            timeout: millis("socket.timeout.ms", 30_000)?,
        };
        let guarded = FetcherLocked {
            state: State::new(limits),
            waker: None,
            is_closed: false,
            threads: BTreeMap::new(),
        };
        let shared =
            Arc::new(FetcherShared { settings, guarded: Mutex::new(guarded), changed: Condvar::new() });
        let cluster = Cluster::of(config, Doing::Reading)?;
        FetcherShared::start(&shared, "kafka-find", move |shared| shared.find(cluster))?;
        Ok(Fetcher(shared))
    }

    /// Adds partitions to fetch, starting at these offsets.
    pub fn assign(&self, partitions: impl IntoIterator<Item = (SplitId, TopicPartition, i64)>) {
        let mut guarded = self.0.lock();
        for (split, place, next) in partitions {
            guarded.state.assign(split, place, next, Instant::now());
        }
        self.0.changed.notify_all();
    }

    /// Stops fetching a partition and drops its fetched data.
    pub fn unassign(&self, split: SplitId) {
        self.0.lock().state.unassign(split);
        // Other partitions may have buffer space now.
        self.0.changed.notify_all();
    }

    /// Returns the next event, or registers `waker` if there is none.
    pub fn take(&self, waker: &Waker) -> Option<(SplitId, News)> {
        let mut guarded = self.0.lock();
        let news = guarded.state.take();
        match &news {
            // There may be buffer space now.
            Some(_) => self.0.changed.notify_all(),
            None if guarded.waker.as_ref().is_some_and(|known| known.will_wake(waker)) => {}
            None => guarded.waker = Some(waker.clone()),
        }
        news
    }

    /// A partition's end offset, if known.
    pub fn end_of(&self, partition: &TopicPartition) -> Option<i64> {
        self.0.lock().state.end_of(partition)
    }

    pub fn silence(&self) -> Option<Duration> {
        self.0.lock().state.silent_since().map(|then| then.elapsed())
    }

    pub fn is_disconnected(&self) -> bool {
        let max_wait = Duration::from_millis(self.0.settings.wait_ms.max(0) as u64);
        self.0.lock().state.is_disconnected(Instant::now(), max_wait)
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        let mut guarded = self.0.lock();
        guarded.is_closed = true;
        for line in guarded.threads.values().flatten() {
            // The socket may already be closed.
            let _ = line.shutdown(std::net::Shutdown::Both);
        }
        self.0.changed.notify_all();
    }
}

impl FetcherShared {
    fn lock(&self) -> MutexGuard<'_, FetcherLocked> {
        self.guarded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn start(
        shared: &Arc<FetcherShared>,
        name: &str,
        work: impl FnOnce(&Arc<FetcherShared>) + Send + 'static,
    ) -> Result<()> {
        let shared = shared.clone();
        start(name, move || work(&shared))
    }

    /// Waits for a state change, at most until `until`.
    fn wait<'a>(
        &self,
        guarded: MutexGuard<'a, FetcherLocked>,
        until: Option<Instant>,
    ) -> MutexGuard<'a, FetcherLocked> {
        let time = until.map_or(IDLE, |until| until.saturating_duration_since(Instant::now()));
        self.changed.wait_timeout(guarded, time).unwrap_or_else(PoisonError::into_inner).0
    }

    /// Wakes the reader if it has events.
    fn wake(guarded: &mut FetcherLocked) {
        if guarded.state.has_news()
            && let Some(waker) = guarded.waker.take()
        {
            waker.wake();
        }
    }

    /// Looks up leaders and starts their threads until the reader is dropped.
    fn find(self: &Arc<Self>, mut cluster: Cluster) {
        let (mut complaints, mut troubles) =
            (Complaints::new(Doing::Reading), Complaints::new(Doing::Reading));
        let mut guarded = self.lock();
        while !guarded.is_closed {
            if let Some(trouble) = guarded.state.trouble(Instant::now()) {
                troubles.say(&self.settings.brokers, &Error::new(ErrorKind::Io, trouble));
            }
            let topics = match guarded.state.to_find(Instant::now()) {
                Ok(topics) => topics,
                Err(until) => {
                    guarded = self.wait(guarded, until);
                    continue;
                }
            };
            drop(guarded);
            let names: BTreeSet<&str> = topics.iter().map(|topic| &**topic).collect();
            let answer = cluster.topics(&names, false, Instant::now() + FIND);
            guarded = self.lock();
            let answer = match answer {
                Ok(answer) => answer,
                Err(error) => {
                    complaints.say(&self.settings.brokers, &error);
                    guarded.state.not_found(Instant::now());
                    continue;
                }
            };
            complaints.is_over(&self.settings.brokers);
            let brokers =
                answer.brokers.iter().map(|broker| (broker.node_id.0, address(&broker.host, broker.port)));
            let cluster = stable_hash(&answer.cluster_id.as_ref().map_or("", |id| id.as_str()));
            let topics: Vec<_> = answer
                .topics
                .iter()
                .filter_map(|topic| {
                    let name = topic.name.as_ref()?;
                    let partitions = topic.partitions.iter().map(|partition| {
                        let leader = (partition.leader_id.0, partition.leader_epoch);
                        (partition.partition_index, Some(leader).filter(|(broker, _)| *broker >= 0))
                    });
                    Some(Topic {
                        name: name.0.as_str().into(),
                        id: (!topic.topic_id.is_nil())
                            .then(|| TopicId { cluster, topic: topic.topic_id.as_u128() }),
                        code: if topic.partitions.is_empty() { topic.error_code } else { 0 },
                        partitions: partitions.collect(),
                    })
                })
                .collect();
            guarded.state.found(brokers.collect(), &topics, Instant::now());
            self.attend(&mut guarded);
            Self::wake(&mut guarded);
            self.changed.notify_all();
        }
    }

    /// Starts a thread for each broker in use.
    fn attend(self: &Arc<Self>, guarded: &mut FetcherLocked) {
        for broker in guarded.state.in_use() {
            if guarded.threads.contains_key(&broker) {
                continue;
            }
            match Self::start(self, &format!("kafka-{broker}"), move |shared| shared.fetch(broker)) {
                Ok(()) => drop(guarded.threads.insert(broker, None)),
                Err(error) => {
                    warn!("{error}");
                    guarded.state.failed(broker, Instant::now());
                }
            }
        }
    }

    /// Fetches from one broker while it has partitions for this reader.
    fn fetch(self: &Arc<Self>, broker: i32) {
        let (mut connection, mut complaints, mut idle_since) =
            (None, Complaints::new(Doing::Reading), Instant::now());
        let mut guarded = self.lock();
        loop {
            if guarded.is_closed {
                return;
            }
            let todo = guarded.state.todo(broker, Instant::now());
            if let Todo::Wait(until) = todo {
                let is_needed = guarded.state.in_use().contains(&broker);
                if !is_needed && idle_since.elapsed() >= IDLE {
                    guarded.threads.remove(&broker);
                    return;
                }
                if is_needed {
                    idle_since = Instant::now();
                }
                guarded = self.wait(guarded, until);
                continue;
            }
            idle_since = Instant::now();
            let address = guarded.state.address_of(broker).unwrap_or_default().to_string();
            drop(guarded);
            let answer =
                self.connected(&mut connection, broker, &address).and_then(|connection| match &todo {
                    Todo::Fetch(wants, room, soon) => self.records(connection, wants, *room, *soon),
                    Todo::Offsets(wants) => self.offsets(connection, wants),
                    Todo::Wait(_) => Ok(PartitionResults::default()),
                });
            guarded = self.lock();
            let now = Instant::now();
            match answer {
                Ok(answer) => {
                    complaints.is_over(&address);
                    for (want, fetched) in answer.fetched {
                        guarded.state.fetched(&want, fetched, now);
                    }
                    for (want, code, offset) in answer.offsets {
                        guarded.state.offset(&want, code, offset, now);
                    }
                    // The response may have named a preferred replica.
                    self.attend(&mut guarded);
                    Self::wake(&mut guarded);
                    // Other threads may need to look up a leader, or fetch from one.
                    self.changed.notify_all();
                }
                Err(_) if guarded.is_closed => return,
                Err(error) => {
                    complaints.say(&address, &error);
                    connection = None;
                    guarded.threads.insert(broker, None);
                    guarded.state.failed(broker, now);
                    self.changed.notify_all();
                }
            }
        }
    }

    fn connected<'a>(
        &self,
        connection: &'a mut Option<Connection>,
        broker: i32,
        address: &str,
    ) -> Result<&'a mut Connection> {
        if connection.is_none() {
            let new = Connection::open(address, &self.settings.security, self.deadline())?;
            // Without the handle the thread just exits a little later.
            self.lock().threads.insert(broker, new.handle().ok());
            *connection = Some(new);
        }
        connection.as_mut().ok_or_else(|| Error::internal("a connection that was just made is gone"))
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.settings.timeout
    }

    fn records(
        &self,
        connection: &mut Connection,
        wants: &[Want],
        room: usize,
        soon: bool,
    ) -> Result<PartitionResults> {
        let settings = &self.settings;
        let wait_ms = if soon { settings.wait_ms.min(SOON_MS) } else { settings.wait_ms };
        // Older brokers do not detect log divergence.
        let compares = connection.version::<FetchRequest>(ApiKey::Fetch, FETCH) == Some(FETCH);
        let topics = by_topic(wants, |want| {
            FetchPartition::default()
                .with_partition(want.place.partition)
                .with_current_leader_epoch(want.leader_epoch)
                .with_fetch_offset(want.next)
                .with_last_fetched_epoch(if compares { want.last_epoch } else { -1 })
                .with_partition_max_bytes(settings.partition_bytes)
        });
        let topics = topics
            .into_iter()
            .map(|(topic, partitions)| {
                FetchTopic::default().with_topic(topic_name(topic)).with_partitions(partitions)
            })
            .collect();
        let room = i32::try_from(room).unwrap_or(i32::MAX).max(settings.partition_bytes);
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(wait_ms)
            .with_min_bytes(settings.min_bytes)
            .with_max_bytes(settings.max_bytes.min(room))
            .with_isolation_level(settings.is_committed.into())
            .with_session_epoch(-1)
            .with_topics(topics)
            .with_rack_id(StrBytes::from_string(settings.rack.clone()));
        let wait = Duration::from_millis(wait_ms.max(0).unsigned_abs().into());
        let answer: FetchResponse = connection.ask(ApiKey::Fetch, FETCH, &request, self.deadline() + wait)?;
        let of = by_place(wants);
        let mut fetched = Vec::with_capacity(wants.len());
        // Decompressing here spares the task's thread, but a response may grow a thousandfold.
        let mut room = room as usize;
        for topic in answer.responses {
            for partition in topic.partitions {
                let Some(want) = of.get(&(&*topic.topic.0, partition.partition_index)) else { continue };
                let aborted =
                    settings.is_committed.then(|| partition.aborted_transactions.unwrap_or_default());
                let records = partition.records.filter(|records| !records.is_empty());
                let diverges_at = partition.diverging_epoch.end_offset;
                let replica = partition.preferred_read_replica.0;
                let answer = Fetched {
                    code: partition.error_code,
                    end: Some(partition.high_watermark),
                    diverges_at: (diverges_at >= 0).then_some(diverges_at),
                    better_replica: (replica >= 0).then_some(replica),
                    read: records.map(|records| {
                        let mut read = Chunk::of(records, want.next, aborted)?;
                        read.chunk.unpack_ahead(&mut room)?;
                        Ok(read)
                    }),
                };
                fetched.push(((*want).clone(), answer));
            }
        }
        Ok(PartitionResults { fetched, offsets: Vec::new() })
    }

    fn offsets(&self, connection: &mut Connection, wants: &[Want]) -> Result<PartitionResults> {
        let topics = by_topic(wants, |want| {
            ListOffsetsPartition::default()
                .with_partition_index(want.place.partition)
                .with_current_leader_epoch(want.leader_epoch)
                .with_timestamp(want.next)
        });
        let topics = topics
            .into_iter()
            .map(|(topic, partitions)| {
                ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(partitions)
            })
            .collect();
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics);
        let answer: ListOffsetsResponse =
            connection.ask(ApiKey::ListOffsets, LIST_OFFSETS, &request, self.deadline())?;
        let of = by_place(wants);
        let mut offsets = Vec::with_capacity(wants.len());
        for topic in answer.topics {
            for partition in topic.partitions {
                if let Some(want) = of.get(&(&*topic.name.0, partition.partition_index)) {
                    offsets.push(((*want).clone(), partition.error_code, partition.offset));
                }
            }
        }
        Ok(PartitionResults { fetched: Vec::new(), offsets })
    }
}

/// A broker's per-partition results.
#[derive(Default)]
struct PartitionResults {
    fetched: Vec<(Want, Fetched)>,
    offsets: Vec<(Want, i16, i64)>,
}

/// Keeps the priority order: the response may not have room for all.
fn by_topic<P>(wants: &[Want], ask: impl Fn(&Want) -> P) -> Vec<(&str, Vec<P>)> {
    let (mut topics, mut index): (Vec<(&str, Vec<P>)>, HashMap<&str, usize>) = Default::default();
    for want in wants {
        let topic = &*want.place.topic;
        let at = *index.entry(topic).or_insert_with(|| {
            topics.push((topic, Vec::new()));
            topics.len() - 1
        });
        topics[at].1.push(ask(want));
    }
    topics
}

fn by_place(wants: &[Want]) -> HashMap<(&str, i32), &Want> {
    wants.iter().map(|want| ((&*want.place.topic, want.place.partition), want)).collect()
}
