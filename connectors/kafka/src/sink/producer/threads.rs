//! The threads that write to brokers, and the queue that feeds them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpStream;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ApiKey, MetadataResponse, ProduceRequest, ProduceResponse, TransactionalId};
use kafka_protocol::protocol::StrBytes;

use flott_schema::{Error, ErrorKind, Result};

use super::super::markers::Position;
use super::super::record::ProducerRecord;
use super::Sent;
use super::settings::Settings;
use super::state::{Answer, ControlRequest, Found, Parcel, State};
use crate::client::wire::{Cluster, Connection, Security, address, topic_name};
use crate::client::{ClientConfig, Complaints, Doing, start};
use crate::records::Identity;

/// The newest version that identifies topics by name and supports adding partitions to a transaction up
/// front.
const PRODUCE: i16 = 11;
/// From this version on, a broker answers at once and leaves it to the client to wait out a quota.
const PRODUCE_THROTTLED: i16 = 6;
/// A connection that was unused this long is checked before a request, which would count as a try.
const UNUSED: Duration = Duration::from_millis(20);
/// How often a flush checks for cancellation.
const LOOK: Duration = Duration::from_millis(100);
/// Timeout of auxiliary requests; shorter if the delivery timeout requires it.
const ASK: Duration = Duration::from_secs(5);
const ASK_MIN: Duration = Duration::from_millis(300);
/// An idle thread exits after this, before brokers close its connection at ten minutes.
const IDLE: Duration = Duration::from_secs(240);

/// Writes to brokers. Dropping it discards unacknowledged messages; its threads exit soon after.
pub struct Producer {
    shared: Arc<ProducerShared>,
    /// Whether anything was written since the last `take_written`.
    written: bool,
}

/// A guard for queueing messages.
pub struct Queue<'a> {
    shared: &'a ProducerShared,
    guarded: MutexGuard<'a, ProducerLocked>,
    written: &'a mut bool,
    now: Instant,
    now_ms: i64,
}

struct ProducerShared {
    settings: Settings,
    security: Security,
    transactional_id: Option<TransactionalId>,
    guarded: Mutex<ProducerLocked>,
    /// Signaled when there may be records to send.
    has_work: Condvar,
    /// Signaled when a request may be due, or everything is acknowledged.
    has_news: Condvar,
}

struct ProducerLocked {
    state: State,
    is_closed: bool,
    /// The brokers that have a thread, each with a socket handle to interrupt it.
    threads: BTreeMap<i32, Option<TcpStream>>,
}

impl Producer {
    /// Creates a producer from client settings. If transactional, it writes nothing until [`Self::write_as`].
    pub fn new(config: &ClientConfig) -> Result<Self> {
        let settings = Settings::of(config)?;
        let state = State::new(settings.limits.clone());
        let id = config.get("transactional.id").map(|id| TransactionalId(StrBytes::from_string(id.into())));
        let shared = Arc::new(ProducerShared {
            settings,
            security: Security::of(config, Doing::Writing)?,
            transactional_id: id,
            guarded: Mutex::new(ProducerLocked { state, is_closed: false, threads: BTreeMap::new() }),
            has_work: Condvar::new(),
            has_news: Condvar::new(),
        });
        let (cluster, runs) = (Cluster::of(config, Doing::Writing)?, shared.clone());
        start("kafka-writes", move || runs.ask(cluster))?;
        Ok(Producer { shared, written: false })
    }

    /// Adopts an identity that has written nothing.
    pub fn write_as(&self, identity: Identity) {
        self.shared.lock().state.identified(identity);
        self.shared.has_news.notify_all();
    }

    /// The last transaction has ended; another one begins with the next record.
    pub fn begin_transaction(&self) {
        self.shared.lock().state.begin_transaction();
    }

    /// Locks the message queue. Fails if a message was lost.
    pub fn queue(&mut self) -> Result<Queue<'_>> {
        let (now, now_ms) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH));
        let mut guarded = self.shared.lock();
        guarded.state.check(now)?;
        let now_ms = now_ms.map_or(0, |time| time.as_millis() as i64);
        Ok(Queue { shared: &self.shared, guarded, written: &mut self.written, now, now_ms })
    }

    /// Fails if a message was lost.
    pub fn check(&self) -> Result<()> {
        self.shared.lock().state.check(Instant::now())
    }

    /// The number of unacknowledged messages.
    pub fn in_flight(&self) -> u64 {
        self.shared.lock().state.waiting_messages()
    }

    /// This transaction's last acknowledged batch in each partition.
    pub fn last_batches(&self) -> Vec<Position> {
        self.shared.lock().state.last_batches()
    }

    /// Whether anything was written since the last call.
    pub fn take_written(&mut self) -> bool {
        std::mem::take(&mut self.written)
    }

    /// Like [`Self::take_written`], without clearing the flag.
    pub fn has_written(&self) -> bool {
        self.written
    }

    /// Blocks until all messages are acknowledged, one is lost, or the caller cancels. Each message resolves
    /// by its own deadline.
    pub fn flush(&self, is_wanted: impl Fn() -> bool) -> Result<()> {
        let mut guarded = self.shared.lock();
        guarded.state.is_flushing = true;
        self.shared.has_work.notify_all();
        loop {
            let flushed = match guarded.state.check(Instant::now()) {
                Ok(()) if guarded.state.waiting_messages() == 0 => Ok(()),
                Ok(()) if is_wanted() => {
                    let waited = self.shared.has_news.wait_timeout(guarded, LOOK);
                    guarded = waited.unwrap_or_else(PoisonError::into_inner).0;
                    continue;
                }
                Ok(()) => Err(Error::new(ErrorKind::Cancelled, "nobody waits for the messages")),
                Err(error) => Err(error),
            };
            guarded.state.is_flushing = false;
            return flushed;
        }
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        let mut guarded = self.shared.lock();
        guarded.is_closed = true;
        for line in guarded.threads.values().flatten() {
            // The socket may already be closed.
            let _ = line.shutdown(std::net::Shutdown::Both);
        }
        self.shared.has_work.notify_all();
        self.shared.has_news.notify_all();
    }
}

impl Queue<'_> {
    /// Queues a message. Its timestamp defaults to the record's, then to the current time.
    #[inline]
    pub fn push(&mut self, message: &ProducerRecord, timestamp_ms: Option<i64>) -> Result<Sent> {
        let timestamp_ms = message.timestamp_ms().or(timestamp_ms).unwrap_or(self.now_ms);
        let sent = self.guarded.state.push(message, timestamp_ms, self.now)?;
        *self.written |= sent == Sent::Queued;
        Ok(sent)
    }

    /// 0 until the topic is known. The first call looks it up, but does not create it.
    #[inline]
    pub fn partition_count(&mut self, topic: &str) -> u32 {
        self.guarded.state.partition_count(topic)
    }
}

impl Drop for Queue<'_> {
    fn drop(&mut self) {
        if self.guarded.state.take_call() {
            self.shared.call(&self.guarded);
        }
    }
}

impl ProducerShared {
    fn lock(&self) -> MutexGuard<'_, ProducerLocked> {
        self.guarded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the threads that have work.
    fn call(&self, guarded: &ProducerLocked) {
        self.has_work.notify_all();
        let is_missing = |broker: &i32| !guarded.threads.contains_key(broker);
        if guarded.state.has_control_request() || guarded.state.in_use().iter().any(is_missing) {
            self.has_news.notify_all();
        }
    }

    /// Runs auxiliary requests and starts broker threads until the writer is dropped.
    fn ask(self: &Arc<Self>, mut cluster: Cluster) {
        let patience = (self.settings.limits.delivery / 4).clamp(ASK_MIN, ASK);
        let mut complaints = Complaints::new(Doing::Writing);
        let mut guarded = self.lock();
        while !guarded.is_closed {
            self.attend(&mut guarded);
            let control_request = guarded.state.control_request(Instant::now());
            if let ControlRequest::Wait(until) = control_request {
                let time = until.map_or(IDLE, |until| until.saturating_duration_since(Instant::now()));
                let waited = self.has_news.wait_timeout(guarded, time);
                guarded = waited.unwrap_or_else(PoisonError::into_inner).0;
                continue;
            }
            drop(guarded);
            let asked = self.run(&mut cluster, control_request, Instant::now() + patience);
            guarded = self.lock();
            match asked {
                Ok(take) => {
                    complaints.is_over(&self.settings.brokers);
                    take(&mut guarded.state);
                }
                Err(error) if error.kind() == ErrorKind::Configuration => guarded.state.fail(&error),
                Err(error) => {
                    complaints.say(&self.settings.brokers, &error);
                    guarded.state.not_found(&error, Instant::now());
                }
            }
            self.has_work.notify_all();
        }
    }

    /// Sends a request and returns the resulting state update.
    fn run(
        &self,
        cluster: &mut Cluster,
        control_request: ControlRequest,
        deadline: Instant,
    ) -> Result<Box<dyn FnOnce(&mut State)>> {
        let identified = |state: &mut State, identity| match identity {
            Ok(identity) => state.identified(identity),
            Err(error) => state.fail(&error),
        };
        Ok(match control_request {
            ControlRequest::Wait(_) => Box::new(|_| ()),
            ControlRequest::Find(topics, creates) => {
                let names: BTreeSet<&str> = topics.iter().map(|topic| &**topic).collect();
                let answer = cluster.topics(&names, creates, deadline)?;
                Box::new(move |state| {
                    let brokers = answer.brokers.iter();
                    let brokers =
                        brokers.map(|broker| (broker.node_id.0, address(&broker.host, broker.port)));
                    state.found(brokers.collect(), &leaders(&answer), Instant::now());
                })
            }
            ControlRequest::Identify => {
                let identity = cluster.identify(deadline)?;
                Box::new(move |state| identified(state, identity))
            }
            ControlRequest::Add(identity, partitions) => {
                let id = self.transactional_id.as_ref().map_or("", |id| &id.0);
                let added = cluster.add_to_transaction(id, identity, &partitions, deadline)?;
                Box::new(move |state| match added {
                    Ok(()) => state.added(&partitions),
                    Err(error) => state.fail(&error),
                })
            }
        })
    }

    /// Starts a thread for each broker that leads partitions with queued records.
    fn attend(self: &Arc<Self>, guarded: &mut ProducerLocked) {
        for broker in guarded.state.in_use() {
            if guarded.threads.contains_key(&broker) {
                continue;
            }
            let runs = self.clone();
            match start(&format!("kafka-to-{broker}"), move || runs.write(broker)) {
                Ok(()) => drop(guarded.threads.insert(broker, None)),
                Err(error) => guarded.state.fail(&error),
            }
        }
    }

    /// The send loop for one broker.
    fn write(self: &Arc<Self>, broker: i32) {
        let (mut connection, mut complaints) = (None, Complaints::new(Doing::Writing));
        let mut used = Instant::now();
        let mut guarded = self.lock();
        loop {
            if guarded.is_closed {
                return;
            }
            let mut parcels = match guarded.state.todo(broker, Instant::now()) {
                Ok(parcels) => parcels,
                Err(_) if used.elapsed() >= IDLE && !guarded.state.in_use().contains(&broker) => {
                    guarded.threads.remove(&broker);
                    return;
                }
                Err(until) => {
                    let time = until.map_or(IDLE, |until| until.saturating_duration_since(Instant::now()));
                    let waited = self.has_work.wait_timeout(guarded, time);
                    guarded = waited.unwrap_or_else(PoisonError::into_inner).0;
                    continue;
                }
            };
            let address = guarded.state.address_of(broker).unwrap_or_default().to_string();
            let line = guarded.threads.get(&broker).and_then(Option::as_ref);
            if used.elapsed() >= UNUSED && line.is_some_and(is_closed) {
                connection = None;
            }
            drop(guarded);
            let connected = self.connected(&mut connection, broker, &address);
            let is_sent = connected.is_ok();
            let answers = connected.and_then(|connection| self.send(connection, &mut parcels));
            guarded = self.lock();
            used = Instant::now();
            match answers {
                Ok((answers, throttle)) => {
                    complaints.is_over(&address);
                    for (parcel, answer) in parcels.into_iter().zip(&answers) {
                        guarded.state.answered(parcel, answer, used);
                    }
                    if !throttle.is_zero() {
                        guarded.state.throttle(broker, throttle, used);
                    }
                }
                Err(_) if guarded.is_closed => return,
                Err(error) => {
                    complaints.say(&address, &error);
                    connection = None;
                    guarded.threads.insert(broker, None);
                    if error.kind() == ErrorKind::Configuration {
                        guarded.state.fail(&error);
                    }
                    match is_sent {
                        true => guarded.state.unanswered(parcels, broker, &error, used),
                        false => guarded.state.unsent(parcels, broker, &error, used),
                    }
                }
            }
            if guarded.state.take_call() {
                self.call(&guarded);
            }
            if guarded.state.waiting_messages() == 0 {
                self.has_news.notify_all();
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
            let deadline = Instant::now() + self.settings.timeout;
            let new = Connection::open(address, &self.security, deadline)?;
            let mut guarded = self.lock();
            if guarded.is_closed {
                return Err(Error::new(ErrorKind::Cancelled, "the writer has stopped"));
            }
            // Without the handle the thread just exits a little later.
            guarded.threads.insert(broker, new.handle().ok());
            *connection = Some(new);
        }
        connection.as_mut().ok_or_else(|| Error::internal("a connection that was just made is gone"))
    }

    /// Sends batches and waits for the result of each. Also returns how long the broker wants no request.
    fn send(&self, connection: &mut Connection, parcels: &mut [Parcel]) -> Result<(Vec<Answer>, Duration)> {
        let sealed: Vec<_> = parcels
            .iter_mut()
            .map(|parcel| parcel.waiting.pack.seal(&self.settings.compression, &parcel.stamp))
            .collect();
        let answer = self.exchange(connection, parcels, &sealed);
        for (parcel, sealed) in parcels.iter_mut().zip(sealed) {
            if let Ok(sealed) = sealed {
                parcel.waiting.pack.take_back(sealed);
            }
        }
        let Some(answer) = answer? else {
            return Ok((vec![Answer::default(); parcels.len()], Duration::ZERO));
        };
        let is_ours =
            connection.version::<ProduceRequest>(ApiKey::Produce, PRODUCE) >= Some(PRODUCE_THROTTLED);
        let throttle_ms = u64::try_from(answer.throttle_time_ms).ok().filter(|_| is_ours).unwrap_or(0);
        let all = answer.responses.iter().flat_map(|topic| {
            topic.partition_responses.iter().map(|one| ((&*topic.name.0, one.index as usize), one))
        });
        let all: BTreeMap<_, _> = all.collect();
        let of = |parcel: &Parcel| match all.get(&(&*parcel.name, parcel.partition)) {
            Some(one) => Answer {
                code: one.error_code,
                offset: Some(one.base_offset).filter(|offset| *offset >= 0),
                record: one.record_errors.first().map(|record| record.batch_index.unsigned_abs()),
                text: one.error_message.as_ref().map(|text| text.to_string()),
            },
            None => Answer { code: ResponseError::UnknownServerError.code(), ..Answer::default() },
        };
        Ok((parcels.iter().map(of).collect(), Duration::from_millis(throttle_ms)))
    }

    /// Returns `None` if no response is expected.
    fn exchange(
        &self,
        connection: &mut Connection,
        parcels: &[Parcel],
        sealed: &[std::io::Result<Bytes>],
    ) -> Result<Option<ProduceResponse>> {
        let mut topics: Vec<TopicProduceData> = Vec::new();
        for (parcel, sealed) in parcels.iter().zip(sealed) {
            let records = sealed
                .as_ref()
                .map_err(|error| Error::internal(format!("a batch cannot be compressed: {error}")))?;
            let records = PartitionProduceData::default()
                .with_index(parcel.partition as i32)
                .with_records(Some(records.clone()));
            match topics.iter_mut().find(|topic| *topic.name.0 == *parcel.name) {
                Some(topic) => topic.partition_data.push(records),
                None => topics.push(
                    TopicProduceData::default()
                        .with_name(topic_name(&parcel.name))
                        .with_partition_data(vec![records]),
                ),
            }
        }
        let request = ProduceRequest::default()
            .with_transactional_id(self.transactional_id.clone())
            .with_acks(self.settings.acks)
            .with_timeout_ms(self.settings.followers_ms)
            .with_topic_data(topics);
        let deadline = Instant::now() + self.settings.timeout;
        match self.settings.acks {
            0 => connection.tell(ApiKey::Produce, PRODUCE, &request, deadline).map(|()| None),
            _ => connection.ask(ApiKey::Produce, PRODUCE, &request, deadline).map(Some),
        }
    }
}

/// Whether the broker has closed a connection without a request in flight. It sends nothing else unasked.
fn is_closed(line: &TcpStream) -> bool {
    let peeked = line.set_nonblocking(true).and_then(|()| line.peek(&mut [0]));
    let is_quiet = peeked.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
    line.set_nonblocking(false).is_err() || !is_quiet
}

fn leaders(answer: &MetadataResponse) -> Vec<Found> {
    let named = answer.topics.iter().filter_map(|topic| Some((topic.name.as_ref()?, topic)));
    let found = named.map(|(name, topic)| {
        let leaders = topic.partitions.iter().map(|partition| {
            (partition.partition_index, Some(partition.leader_id.0).filter(|broker| *broker >= 0))
        });
        Found {
            name: name.0.as_str().into(),
            code: if topic.partitions.is_empty() { topic.error_code } else { 0 },
            leaders: leaders.collect(),
        }
    });
    found.collect()
}
