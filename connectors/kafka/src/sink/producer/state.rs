//! The producer's ordered queues and response handling. Pure: callers pass in the time.
//!
//! Each partition has one batch in flight at a time, so retries cannot reorder batches. The next batch fills
//! meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;

use flott_schema::{Error, Result};

use super::super::failures::{Refused, overdue, refused};
use super::super::markers::Position;
use super::super::record::ProducerRecord;
use super::Sent;
use super::settings::Limits;
use super::topic::{Destination, Member, Topic, Waiting};
use crate::client::errors::Code;
use crate::records::{Identity, NO_HEADERS, Pack, Stamp, put_header, put_number};

/// Interval between timeout checks.
const LOOK: Duration = Duration::from_millis(100);
/// Batch buffers kept for reuse.
const ROOMS: usize = 8;
/// What a request adds to each batch at most, besides the topic's name.
pub const PARCEL_BYTES: usize = 16;

/// A request other than those to partition leaders.
#[derive(Debug, PartialEq, Eq)]
pub enum ControlRequest {
    /// Fetch these topics' partition leaders. Missing topics may be auto-created if one of them is being
    /// written to.
    Find(BTreeSet<Arc<str>>, bool),
    /// Obtain a producer id.
    Identify,
    /// Add these partitions to the transaction.
    Add(Identity, BTreeMap<Arc<str>, Vec<i32>>),
    /// Wait for a state change, or until this time.
    Wait(Option<Instant>),
}

/// An in-flight batch.
#[derive(Debug)]
pub struct Parcel {
    pub name: Arc<str>,
    pub partition: usize,
    pub stamp: Stamp,
    pub waiting: Waiting,
    topic: usize,
}

/// A leader's response for a batch.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    pub code: i16,
    /// The batch's base offset.
    pub offset: Option<i64>,
    /// The record that caused the error.
    pub record: Option<u32>,
    pub text: Option<String>,
}

/// A topic's partition leaders.
pub struct Found {
    pub name: Arc<str>,
    pub code: i16,
    pub leaders: Vec<(i32, Option<i32>)>,
}

pub struct State {
    limits: Limits,
    topics: Vec<Topic>,
    /// The topic of the last message.
    last: usize,
    brokers: BTreeMap<i32, String>,
    /// When the brokers that enforce a quota read requests again.
    throttled: BTreeMap<i32, Instant>,
    identity: Option<Identity>,
    waiting_bytes: usize,
    waiting_messages: u64,
    /// A caller is waiting for all acknowledgements.
    pub is_flushing: bool,
    /// A thread has work and needs waking.
    is_called: bool,
    headers: Vec<u8>,
    rooms: Vec<Vec<u8>>,
    looked: Option<Instant>,
    /// The fatal error, if any.
    failure: Option<Error>,
    /// The last error, cleared by an acknowledgement.
    trouble: Option<String>,
}

impl State {
    pub fn new(limits: Limits) -> Self {
        State {
            limits,
            topics: Vec::new(),
            last: 0,
            brokers: BTreeMap::new(),
            throttled: BTreeMap::new(),
            identity: None,
            waiting_bytes: 0,
            waiting_messages: 0,
            is_flushing: false,
            is_called: false,
            headers: Vec::new(),
            rooms: Vec::new(),
            looked: None,
            failure: None,
            trouble: None,
        }
    }

    /// Queues a message if there is space and its partition is known.
    #[inline]
    pub fn push(&mut self, message: &ProducerRecord, timestamp_ms: i64, now: Instant) -> Result<Sent> {
        if self.waiting_bytes >= self.limits.waiting_bytes
            || self.waiting_messages >= self.limits.waiting_messages
        {
            return Ok(Sent::Full);
        }
        let len = message.len_bytes();
        if len > self.limits.message_bytes {
            return Err(Refused::of(message).because(Code::Broker(ResponseError::MessageTooLarge), ""));
        }
        self.select(message.topic());
        let takes = self.takes(len);
        let topic = &mut self.topics[self.last];
        let at = match topic.place(message, &self.limits.partitioner) {
            Destination::Partition(at) => at,
            Destination::Any => topic.any_that(takes),
            Destination::NotKnown => {
                if topic.missing_since.is_none() {
                    (topic.missing_since, topic.is_stale, self.is_called) = (Some(now), true, true);
                }
                return Ok(Sent::Full);
            }
            Destination::Nowhere => return Err(Refused::of(message).because(Code::UnknownPartition, "")),
        };
        topic.missing_since = None;
        match message.is_for_all_partitions() {
            true => (0..topic.partitions.len()).for_each(|at| self.append(at, message, timestamp_ms, now)),
            false => self.append(at, message, timestamp_ms, now),
        }
        Ok(Sent::Queued)
    }

    /// 0 until the topic is known.
    #[inline]
    pub fn partition_count(&mut self, name: &str) -> u32 {
        self.select(name).partitions.len() as u32
    }

    /// Whether a pack has room for a message of this size.
    #[inline]
    fn takes(&self, len: usize) -> impl Fn(&Waiting) -> bool + use<> {
        let (pack_bytes, pack_messages) = (self.limits.pack_bytes, self.limits.pack_messages);
        move |last| {
            !last.is_closed && last.pack.len_bytes() + len <= pack_bytes && last.pack.count() < pack_messages
        }
    }

    /// To a partition of the last topic.
    #[inline]
    fn append(&mut self, at: usize, message: &ProducerRecord, timestamp_ms: i64, now: Instant) {
        let len = message.len_bytes();
        let (takes, partition) = (self.takes(len), &mut self.topics[self.last].partitions[at]);
        if !partition.packs.back().is_some_and(takes) {
            // Behind a backlog it will fill like its predecessor, and growing would copy it repeatedly.
            let expected = partition.packs.back().map_or(0, |last| last.pack.len_bytes() + len.min(1024));
            let pack = Pack::new(self.rooms.pop().unwrap_or_else(|| Vec::with_capacity(expected)));
            self.waiting_bytes += pack.len_bytes();
            partition.packs.push_back(Waiting { pack, since: now, tries: 0, is_closed: false });
            self.is_called = true;
        }
        if partition.member == Member::No && self.limits.is_transactional {
            partition.member = Member::Soon;
        }
        let headers = match message.headers() {
            headers if headers.len() == 0 => NO_HEADERS,
            headers => {
                self.headers.clear();
                put_number(headers.len() as i64, &mut self.headers);
                headers.for_each(|(name, value)| put_header(name, value, &mut self.headers));
                &self.headers
            }
        };
        if let Some(last) = partition.packs.back_mut() {
            let before = last.pack.len_bytes();
            last.pack.push(timestamp_ms, message.key(), message.value(), headers);
            self.waiting_bytes += last.pack.len_bytes() - before;
            self.waiting_messages += 1;
        }
    }

    #[inline]
    fn select(&mut self, name: &str) -> &Topic {
        if self.topics.get(self.last).is_none_or(|topic| *topic.name != *name) {
            self.last = self.topic(name);
        }
        &self.topics[self.last]
    }

    #[cold]
    fn topic(&mut self, name: &str) -> usize {
        if let Some(known) = self.topics.iter().position(|topic| *topic.name == *name) {
            return known;
        }
        self.topics.push(Topic::new(name, self.limits.pause));
        self.is_called = true;
        self.topics.len() - 1
    }

    /// Returns and clears the wake-up flag.
    pub fn take_call(&mut self) -> bool {
        std::mem::take(&mut self.is_called)
    }

    /// The number of unacknowledged messages.
    pub fn waiting_messages(&self) -> u64 {
        self.waiting_messages
    }

    pub fn address_of(&self, broker: i32) -> Option<&str> {
        self.brokers.get(&broker).map(String::as_str)
    }

    /// Whether [`Self::control_request`] may have something new.
    pub fn has_control_request(&self) -> bool {
        let is_told = |topic: &Topic| topic.partitions.iter().all(|one| one.member != Member::Soon);
        self.failure.is_some()
            || self.topics.iter().any(|topic| topic.is_stale || !is_told(topic))
            || (self.limits.is_idempotent && self.identity.is_none())
    }

    /// The brokers that lead partitions with records.
    pub fn in_use(&self) -> BTreeSet<i32> {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.filter(|one| !one.packs.is_empty()).filter_map(|one| one.leader).collect()
    }

    /// The next request other than those to partition leaders.
    pub fn control_request(&mut self, now: Instant) -> ControlRequest {
        let mut wake: Option<Instant> = None;
        let mut earlier = |then: Option<Instant>| wake = wake.into_iter().chain(then).min();
        let (mut topics, mut creates) = (BTreeSet::new(), false);
        for topic in &self.topics {
            // The deadline may overflow `Instant`.
            let refresh = topic.found.and_then(|found| found.checked_add(self.limits.refresh));
            if let Some(until) = topic.rest.left(now).filter(|_| topic.is_stale) {
                earlier(Some(until));
            } else if topic.is_stale || refresh.is_some_and(|then| then <= now) {
                creates |= topic.is_stale && (topic.missing_since.is_some() || !topic.partitions.is_empty());
                topics.insert(topic.name.clone());
            } else {
                earlier(refresh);
            }
        }
        if !topics.is_empty() {
            return ControlRequest::Find(topics, creates);
        }
        match self.identity {
            None if self.limits.is_idempotent && !self.limits.is_transactional => ControlRequest::Identify,
            Some(identity) if self.limits.is_transactional => {
                let mut soon = BTreeMap::<_, Vec<i32>>::new();
                for topic in &self.topics {
                    let partitions = topic.partitions.iter().zip(0..);
                    for (_, number) in partitions.filter(|(one, _)| one.member == Member::Soon) {
                        soon.entry(topic.name.clone()).or_default().push(number);
                    }
                }
                if soon.is_empty() { ControlRequest::Wait(wake) } else { ControlRequest::Add(identity, soon) }
            }
            _ => ControlRequest::Wait(wake),
        }
    }

    /// Switches to this producer identity, which has written nothing yet.
    pub fn identified(&mut self, identity: Identity) {
        self.identity = Some(identity);
    }

    /// Marks these partitions as added to the transaction.
    pub fn added(&mut self, partitions: &BTreeMap<Arc<str>, Vec<i32>>) {
        for topic in &mut self.topics {
            for number in partitions.get(&topic.name).into_iter().flatten() {
                if let Some(one) = topic.partitions.get_mut(*number as usize) {
                    one.member = Member::Yes;
                }
            }
        }
    }

    /// Call once the previous transaction has ended and nothing is queued.
    pub fn begin_transaction(&mut self) {
        let partitions = self.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|one| (one.member, one.last_batch) = (Member::No, None));
    }

    /// This transaction's last acknowledged batch in each partition.
    pub fn last_batches(&self) -> Vec<Position> {
        self.topics.iter().flat_map(Topic::last_batches).collect()
    }

    /// Applies a metadata response.
    pub fn found(&mut self, brokers: BTreeMap<i32, String>, found: &[Found], now: Instant) {
        self.brokers = brokers;
        let mut failure = None;
        for topic in &mut self.topics {
            let Some(found) = found.iter().find(|found| found.name == topic.name) else { continue };
            let is_idle = topic.missing_since.is_none()
                && topic.partitions.iter().all(|one| one.waits_since().is_none());
            if is_idle && found.code != 0 {
                // This only matters once the topic is written to again.
                (topic.found, topic.unknown_since, topic.is_stale) = (Some(now), None, false);
                topic.rest.end();
                continue;
            }
            let what = || format!("cannot write to topic '{}'", topic.name);
            let why = match ResponseError::try_from_code(found.code) {
                None => {
                    let count = found.leaders.iter().map(|(number, _)| number + 1).max().unwrap_or(0);
                    topic.has_partitions(usize::try_from(count).unwrap_or(0), self.limits.pause);
                    for (partition, number) in topic.partitions.iter_mut().zip(0..) {
                        let leader = found.leaders.iter().find(|(known, _)| *known == number);
                        partition.leader =
                            leader.and_then(|(_, leader)| *leader).filter(|id| self.brokers.contains_key(id));
                    }
                    (topic.found, topic.unknown_since) = (Some(now), None);
                    topic.is_stale = topic.partitions.iter().any(|one| one.leader.is_none());
                    if !topic.is_stale {
                        topic.rest.end();
                        continue;
                    }
                    format!("topic '{}' has a partition without a leader", topic.name)
                }
                Some(error @ (ResponseError::UnknownTopicOrPartition | ResponseError::UnknownTopicId)) => {
                    let since = *topic.unknown_since.get_or_insert(now);
                    if now.saturating_duration_since(since) >= self.limits.propagation {
                        failure.get_or_insert_with(|| refused(&what(), Code::Broker(error), ""));
                    }
                    refused(&what(), Code::Broker(error), "").to_string()
                }
                Some(error) if error.is_retriable() => refused(&what(), Code::Broker(error), "").to_string(),
                Some(error) => {
                    failure.get_or_insert_with(|| refused(&what(), Code::Broker(error), ""));
                    continue;
                }
            };
            self.trouble = Some(why);
            topic.is_stale = true;
            topic.rest.begin(now);
        }
        if let Some(failure) = failure {
            self.fail(&failure);
        }
    }

    /// Handles a failed metadata request.
    pub fn not_found(&mut self, error: &Error, now: Instant) {
        self.trouble = Some(error.to_string());
        self.topics.iter_mut().filter(|topic| topic.is_stale).for_each(|topic| topic.rest.begin(now));
    }

    /// Returns the batches ready for a broker, or else when to check again.
    pub fn todo(&mut self, broker: i32, now: Instant) -> Result<Vec<Parcel>, Option<Instant>> {
        let (mut parcels, mut wake) = (Vec::new(), None::<Instant>);
        let mut room = self.limits.request_bytes;
        let identity = self.identity.filter(|_| self.limits.is_idempotent);
        if self.limits.is_idempotent && identity.is_none() {
            return Err(None);
        }
        if let Some(until) = self.throttled.get(&broker).filter(|until| **until > now) {
            return Err(Some(*until));
        }
        let mut ready = Vec::new();
        for (topic_at, topic) in self.topics.iter().enumerate() {
            for (at, one) in topic.partitions.iter().enumerate() {
                let Some(first) = one.packs.front() else { continue };
                let is_open = !self.limits.is_transactional || one.member == Member::Yes;
                if one.leader != Some(broker) || one.under_way.is_some() || !is_open {
                    continue;
                }
                let is_full = first.is_closed || one.packs.len() > 1 || self.is_flushing;
                let due = if is_full { now } else { first.since + self.limits.linger };
                match one.rest.left(now).unwrap_or(due) {
                    due if due > now => wake = wake.into_iter().chain([due]).min(),
                    _ => ready.push((first.since, topic_at, at)),
                }
            }
        }
        // Not all may fit in the request.
        ready.sort_unstable();
        for (since, topic_at, at) in ready {
            let topic = &mut self.topics[topic_at];
            let one = &mut topic.partitions[at];
            let Some(waiting) = one.packs.pop_front() else { continue };
            let len = waiting.pack.len_bytes() + topic.name.len() + PARCEL_BYTES;
            if len > room && !parcels.is_empty() {
                one.packs.push_front(waiting);
                break;
            }
            room = room.saturating_sub(len);
            one.under_way = Some(since);
            // A batch that may have reached the broker is retried under its original identity.
            if one.next.0 != identity && (waiting.tries == 0 || one.next.0.is_none()) {
                one.next = (identity, 0);
            }
            let stamp = Stamp {
                identity: one.next.0.map(|who| (who, one.next.1)),
                is_transactional: self.limits.is_transactional,
            };
            topic.left(at);
            let name = topic.name.clone();
            parcels.push(Parcel { name, partition: at, stamp, waiting, topic: topic_at });
        }
        if parcels.is_empty() { Err(wake) } else { Ok(parcels) }
    }

    /// Handles a leader's response.
    pub fn answered(&mut self, parcel: Parcel, answer: &Answer, now: Instant) {
        use ResponseError::*;
        let partition = &mut self.topics[parcel.topic].partitions[parcel.partition];
        let identity = parcel.stamp.identity.map(|(identity, _)| identity);
        let count = parcel.waiting.pack.count();
        let error = match ResponseError::try_from_code(answer.code) {
            // A duplicate was already written.
            None | Some(DuplicateSequenceNumber) => {
                (partition.under_way, self.trouble) = (None, None);
                partition.rest.end();
                partition.last_batch = answer.offset.or(partition.last_batch);
                partition.next.1 = partition.next.1.wrapping_add(count as i32) & i32::MAX;
                self.waiting_messages -= u64::from(count);
                self.waiting_bytes -= parcel.waiting.pack.len_bytes();
                if self.rooms.len() < ROOMS {
                    self.rooms.push(parcel.waiting.pack.into_room());
                }
                return;
            }
            Some(error) => error,
        };
        match error {
            // This topic has a lower limit for batches, or smaller segments.
            MessageTooLarge | RecordListTooLarge if count > 1 => {
                partition.under_way = None;
                self.waiting_bytes -= parcel.waiting.pack.len_bytes();
                for pack in parcel.waiting.pack.halves().into_iter().rev() {
                    self.waiting_bytes += pack.len_bytes();
                    let Waiting { since, .. } = parcel.waiting;
                    partition.packs.push_front(Waiting { pack, since, tries: 0, is_closed: true });
                }
            }
            // The broker has forgotten this producer; resend the batch under a new identity.
            UnknownProducerId
            | OutOfOrderSequenceNumber
            | InvalidProducerEpoch
            | InvalidProducerIdMapping
                if !self.limits.is_transactional =>
            {
                partition.next = (None, 0);
                if self.identity == identity {
                    (self.identity, self.is_called) = (None, true);
                }
                self.send_again(parcel, error, now);
            }
            ConcurrentTransactions | UnknownServerError => {
                self.send_again(parcel, error, now);
            }
            error if error.is_retriable() && parcel.waiting.tries < self.limits.tries => {
                // The leader may have changed.
                partition.leader = None;
                let topic = &mut self.topics[parcel.topic];
                (topic.is_stale, self.is_called) = (true, true);
                self.send_again(parcel, error, now);
            }
            error => {
                let (key, len_bytes) = parcel.waiting.pack.describe(answer.record.unwrap_or(0));
                let message = Refused {
                    topic: &parcel.name,
                    partition: Some(parcel.partition as i32),
                    key: key.as_deref(),
                    len_bytes,
                };
                let failure =
                    message.because(Code::Broker(error), answer.text.as_deref().unwrap_or_default());
                self.fail(&failure);
            }
        }
    }

    fn send_again(&mut self, parcel: Parcel, error: ResponseError, now: Instant) {
        let what = format!("topic '{}', partition {}", parcel.name, parcel.partition);
        self.trouble = Some(refused(&what, Code::Broker(error), "").to_string());
        let partition = &mut self.topics[parcel.topic].partitions[parcel.partition];
        let Waiting { pack, since, tries, .. } = parcel.waiting;
        partition.packs.push_front(Waiting { pack, since, tries: tries + 1, is_closed: true });
        partition.under_way = None;
        partition.rest.begin(now);
    }

    /// Handles a missing response: the batches may or may not be written, and the leader may have changed.
    pub fn unanswered(&mut self, parcels: Vec<Parcel>, broker: i32, error: &Error, now: Instant) {
        for parcel in parcels {
            if parcel.waiting.tries >= self.limits.tries {
                self.fail(error);
            }
            self.send_again(parcel, ResponseError::NetworkException, now);
        }
        self.lose(broker, error);
    }

    /// Handles a failure to connect. The batches have not left, so it does not count as a try.
    pub fn unsent(&mut self, parcels: Vec<Parcel>, broker: i32, error: &Error, now: Instant) {
        for Parcel { topic, partition, waiting, .. } in parcels {
            let partition = &mut self.topics[topic].partitions[partition];
            partition.packs.push_front(waiting);
            partition.under_way = None;
            partition.rest.begin(now);
        }
        self.lose(broker, error);
    }

    /// Sends nothing to a broker for a while. It does not read meanwhile, so a request would time out, and
    /// its retry could write the records twice.
    pub fn throttle(&mut self, broker: i32, pause: Duration, now: Instant) {
        self.throttled.insert(broker, now + pause);
        self.trouble = Some(format!(
            "broker {broker} throttles this client for {} ms; raise its quota, or lower `buffer.memory`",
            pause.as_millis()
        ));
    }

    fn lose(&mut self, broker: i32, error: &Error) {
        self.trouble = Some(error.to_string());
        self.is_called = true;
        for topic in &mut self.topics {
            let led = topic.partitions.iter_mut().filter(|one| one.leader == Some(broker));
            let count = led.map(|one| one.leader = None).count();
            topic.is_stale |= count > 0;
        }
    }

    /// Fails the producer permanently. The first error wins.
    pub fn fail(&mut self, error: &Error) {
        self.failure.get_or_insert_with(|| error.duplicate());
        self.is_called = true;
    }

    /// Fails if a message was lost or timed out.
    pub fn check(&mut self, now: Instant) -> Result<()> {
        if self.failure.is_none() && self.looked.is_none_or(|looked| looked + LOOK <= now) {
            self.looked = Some(now);
            if let Some(failure) = self.overdue(now) {
                self.fail(&failure);
            }
        }
        self.failure.as_ref().map_or(Ok(()), |error| Err(error.duplicate()))
    }

    fn overdue(&self, now: Instant) -> Option<Error> {
        let is_late = |since: &Instant| now.saturating_duration_since(*since) >= self.limits.delivery;
        let trouble = self.trouble.as_deref();
        self.topics.iter().find_map(|topic| {
            if topic.missing_since.filter(is_late).is_some() {
                return Some(overdue(&format!("cannot write to topic '{}'", topic.name), trouble));
            }
            let late = topic.partitions.iter().position(|one| one.waits_since().filter(is_late).is_some())?;
            Some(overdue(&format!("cannot write to topic '{}', partition {late}", topic.name), trouble))
        })
    }
}

#[cfg(test)]
#[path = "state_tests.rs"]
mod tests;
