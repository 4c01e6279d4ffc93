//! Decides which partitions to fetch from where, and handles responses. Pure: callers pass in the time.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_dataflow::source::SplitId;
use flott_net::Backoff;
use kafka_protocol::ResponseError;

use crate::client::errors::Code;
use crate::records::{Chunk, Damage, Read};
use crate::source::split::{END, TopicId, TopicPartition};

/// The first delay after a transient failure.
const PAUSE: Duration = Duration::from_millis(50);
const BACKOFF: Backoff = Backoff::new(PAUSE, Duration::from_secs(1));
/// Maximum age of a partition's end offset while a slow reader holds back its fetches.
const END_AGE: Duration = Duration::from_secs(1);
/// A broker whose answer is this late counts as hung. It exceeds [`END_AGE`].
const OVERDUE: Duration = Duration::from_millis(1500);
/// An unreadable partition is reported after this long.
const TROUBLE: Duration = Duration::from_secs(10);
/// How long to read from a preferred replica before checking with the leader again.
const FOLLOWED: Duration = Duration::from_secs(300);

#[derive(Clone, Debug)]
pub struct Limits {
    /// Buffer limits, in total and per partition. One response may exceed them.
    pub waiting_bytes: usize,
    pub partition_bytes: usize,
    /// How long a topic may be unknown before it counts as deleted.
    pub propagation: Duration,
}

/// A partition event for the reader. Any event but records and the topic stops fetching until the partition is reassigned.
#[derive(Debug)]
pub enum News {
    Records(Chunk),
    /// The following events are of this topic.
    Topic(TopicId),
    /// The next record is gone.
    Lost(Lost),
    /// The partition is gone.
    Gone,
    /// The partition cannot be read.
    Failed(Code, String),
}

/// Why a record is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lost {
    /// Deleted, or never existed.
    Deleted,
    /// A new leader has only the records before this offset.
    BehindLeader(i64),
}

#[derive(Debug)]
struct Partition {
    /// Distinguishes successive assignments.
    turn: u64,
    assigned: Instant,
    place: TopicPartition,
    next: i64,
    topic_id: Option<TopicId>,
    /// The leader epoch of the last batch.
    epoch: Option<i32>,
    /// Broker and epoch.
    leader: Option<(i32, i32)>,
    follower: Option<(i32, Instant)>,
    /// Bytes buffered for the reader.
    waiting_bytes: usize,
    not_before: Option<Instant>,
    backoff: Backoff,
    unknown_since: Option<Instant>,
    /// When the partition became unreadable, and why.
    trouble: Option<(Instant, String)>,
    /// The reader has to act first.
    is_stopped: bool,
    /// When the partition last got records: a response may not have room for all partitions.
    served: u64,
    end_known: Option<Instant>,
}

/// One partition's part of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Want {
    pub split: SplitId,
    turn: u64,
    pub place: TopicPartition,
    pub next: i64,
    pub leader_epoch: i32,
    pub last_epoch: i32,
}

/// Whether the broker should respond early, without waiting for records.
pub type Soon = bool;

#[derive(Debug, PartialEq, Eq)]
pub enum Todo {
    /// Fetch records from `next`, up to this many bytes. An early response is requested if partitions were
    /// left out, since their reader may become ready.
    Fetch(Vec<Want>, usize, Soon),
    /// Resolve `next` to actual offsets.
    Offsets(Vec<Want>),
    /// Wait for a state change, or until this time.
    Wait(Option<Instant>),
}

/// A broker's response for one partition.
#[derive(Debug, Default)]
pub struct Fetched {
    pub code: i16,
    pub end: Option<i64>,
    /// Where the leader's log diverges from the records read.
    pub diverges_at: Option<i64>,
    pub better_replica: Option<i32>,
    pub read: Option<Result<Read, Damage>>,
}

/// A topic's leaders: partition number, broker and epoch.
pub struct Topic {
    pub name: Arc<str>,
    pub id: Option<TopicId>,
    pub code: i16,
    pub partitions: Vec<(i32, Option<(i32, i32)>)>,
}

pub struct State {
    limits: Limits,
    partitions: HashMap<SplitId, Partition>,
    news: VecDeque<(SplitId, News)>,
    waiting_bytes: usize,
    /// Includes paused partitions.
    ends: HashMap<TopicPartition, i64>,
    brokers: BTreeMap<i32, String>,
    /// Sequence counter for assignments and requests.
    count: u64,
}

impl State {
    pub fn new(limits: Limits) -> Self {
        State {
            limits,
            partitions: HashMap::new(),
            news: VecDeque::new(),
            waiting_bytes: 0,
            ends: HashMap::new(),
            brokers: BTreeMap::new(),
            count: 0,
        }
    }

    pub fn assign(&mut self, split: SplitId, place: TopicPartition, next: i64, now: Instant) {
        self.unassign(split);
        self.count += 1;
        let partition = Partition {
            turn: self.count,
            assigned: now,
            place,
            next,
            topic_id: None,
            epoch: None,
            leader: None,
            follower: None,
            waiting_bytes: 0,
            not_before: None,
            backoff: BACKOFF,
            unknown_since: None,
            trouble: None,
            is_stopped: false,
            served: 0,
            end_known: None,
        };
        self.partitions.insert(split, partition);
    }

    /// Drops all of the partition's fetched data.
    pub fn unassign(&mut self, split: SplitId) {
        if let Some(partition) = self.partitions.remove(&split) {
            self.waiting_bytes -= partition.waiting_bytes;
            self.news.retain(|(of, _)| *of != split);
        }
    }

    /// The next event for the reader.
    pub fn take(&mut self) -> Option<(SplitId, News)> {
        let (split, news) = self.news.pop_front()?;
        if let (News::Records(chunk), Some(partition)) = (&news, self.partitions.get_mut(&split)) {
            partition.waiting_bytes -= chunk.size;
            self.waiting_bytes -= chunk.size;
        }
        Some((split, news))
    }

    /// The partition's end offset, if known.
    pub fn end_of(&self, place: &TopicPartition) -> Option<i64> {
        self.ends.get(place).copied()
    }

    pub fn address_of(&self, broker: i32) -> Option<&str> {
        self.brokers.get(&broker).map(String::as_str)
    }

    /// Returns the topics that need a leader lookup, or else when to check again.
    pub fn to_find(&self, now: Instant) -> Result<BTreeSet<Arc<str>>, Option<Instant>> {
        let without = || self.partitions.values().filter(|one| one.leader.is_none() && !one.is_stopped);
        let due = without().filter(|one| one.not_before.is_none_or(|then| then <= now));
        let topics: BTreeSet<_> = due.map(|one| one.place.topic.clone()).collect();
        match topics.is_empty() {
            true => Err(without().filter_map(|one| one.not_before).min()),
            false => Ok(topics),
        }
    }

    /// Applies a metadata response.
    pub fn found(&mut self, brokers: BTreeMap<i32, String>, topics: &[Topic], now: Instant) {
        self.brokers = brokers;
        for (split, partition) in &mut self.partitions {
            let Some(topic) = topics.iter().find(|topic| topic.name == partition.place.topic) else {
                continue;
            };
            if partition.leader.is_some() || partition.is_stopped {
                continue;
            }
            let known = topic.partitions.iter().find(|(number, _)| *number == partition.place.partition);
            let news = match (ResponseError::try_from_code(topic.code), known) {
                (None, Some((_, leader))) => {
                    if let Some(id) = topic.id.filter(|id| partition.topic_id.replace(*id) != Some(*id)) {
                        self.news.push_back((*split, News::Topic(id)));
                    }
                    partition.leader = leader.filter(|(broker, _)| self.brokers.contains_key(broker));
                    partition.unknown_since = None;
                    if partition.leader.is_none() {
                        partition.rest(now, "it has no leader");
                    }
                    continue;
                }
                (None | Some(ResponseError::UnknownTopicOrPartition | ResponseError::UnknownTopicId), _) => {
                    let since = *partition.unknown_since.get_or_insert(now);
                    // A topic recreated under this name has different records.
                    partition.epoch = None;
                    partition.rest(now, "the brokers do not know it");
                    if now.saturating_duration_since(since) >= self.limits.propagation {
                        partition.unknown_since = Some(now);
                        self.news.push_back((*split, News::Gone));
                    }
                    continue;
                }
                (Some(error), _) if error.is_retriable() => {
                    partition.rest(now, &error.to_string());
                    continue;
                }
                (Some(error), _) => News::Failed(Code::Broker(error), String::new()),
            };
            partition.is_stopped = true;
            self.news.push_back((*split, news));
        }
    }

    /// Handles a failed leader lookup.
    pub fn not_found(&mut self, now: Instant) {
        self.partitions
            .values_mut()
            .filter(|one| one.leader.is_none())
            .for_each(|one| one.rest(now, "no broker answers"));
    }

    /// A partition that could not be read for a while, and why.
    pub fn trouble(&self, now: Instant) -> Option<String> {
        let lasts = |since: Instant| now.saturating_duration_since(since) >= TROUBLE;
        let found = self.partitions.values().filter(|one| !one.is_stopped).find_map(|one| {
            one.trouble.as_ref().filter(|(since, _)| lasts(*since)).map(|(_, why)| (&one.place, why))
        });
        found.map(|(place, why)| format!("{place}: {why}"))
    }

    /// When each broker that is still asked last answered. A partition with a full buffer is left out of its requests.
    fn last_answers(&self) -> BTreeMap<i32, Instant> {
        let mut answers = BTreeMap::new();
        for (broker, then) in self.existing().filter_map(|one| one.broker().zip(one.end_known)) {
            answers.entry(broker).and_modify(|last| *last = then.max(*last)).or_insert(then);
        }
        answers
    }

    /// The start of the longest wait for a broker. A resumed partition may be the only one of its broker.
    pub fn silent_since(&self) -> Option<Instant> {
        let answers = self.last_answers();
        let since = |one: &Partition| *one.broker().and_then(|at| answers.get(&at)).unwrap_or(&one.assigned);
        self.existing().map(since).min()
    }

    fn existing(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.values().filter(|one| !one.is_stopped && one.unknown_since.is_none())
    }

    /// Whether a partition may have records that cannot be fetched now. A deleted one has none. Brokers answer within
    /// `max_wait` even without records.
    pub fn is_disconnected(&self, now: Instant, max_wait: Duration) -> bool {
        let answers = self.last_answers();
        let is_silent = |one: &Partition| match one.end_known {
            Some(_) => one.broker().is_none_or(|broker| now > answers[&broker] + max_wait + OVERDUE),
            // One that has only been paused would otherwise restart the idle timeouts with each alignment.
            None => !self.ends.contains_key(&one.place),
        };
        self.existing().any(|one| one.trouble.is_some() || is_silent(one))
    }

    /// The brokers that have partitions to fetch.
    pub fn in_use(&self) -> BTreeSet<i32> {
        self.partitions.values().filter_map(Partition::broker).collect()
    }

    /// The next request for a broker.
    pub fn todo(&mut self, broker: i32, now: Instant) -> Todo {
        let (mut fetch, mut offsets, mut ends, mut wake) = (Vec::new(), Vec::new(), Vec::new(), None);
        let mut earlier = |then: Instant| wake = Some(wake.map_or(then, |wake: Instant| wake.min(then)));
        let has_room = self.waiting_bytes < self.limits.waiting_bytes;
        // The reader consumes one response while the next arrives.
        let full = self.limits.partition_bytes * 2;
        let mut soon = false;
        for (split, one) in &self.partitions {
            if one.is_stopped || one.broker() != Some(broker) {
                continue;
            }
            if let Some(then) = one.not_before.filter(|then| *then > now) {
                earlier(then);
            } else if one.next < 0 {
                offsets.push(one.want(*split));
            } else if one.waiting_bytes == 0 || (has_room && one.waiting_bytes < full) {
                fetch.push((one.served, one.want(*split)));
            } else {
                soon = true;
                let then = one.end_known.map_or(now, |known| known + END_AGE);
                if then > now {
                    earlier(then);
                } else {
                    ends.push(Want { next: END, ..one.want(*split) });
                }
            }
        }
        if !offsets.is_empty() {
            return Todo::Offsets(offsets);
        }
        // While the buffer is full, readers of many partitions have enough to do.
        if !fetch.is_empty() && (has_room || self.waiting_bytes == 0) {
            fetch.sort_unstable_by_key(|(served, _)| *served);
            let room = self.limits.waiting_bytes.saturating_sub(self.waiting_bytes);
            return Todo::Fetch(fetch.into_iter().map(|(_, want)| want).collect(), room, soon);
        }
        match ends.is_empty() {
            true => Todo::Wait(wake),
            false => Todo::Offsets(ends),
        }
    }

    fn of(&mut self, want: &Want) -> Option<&mut Partition> {
        self.partitions.get_mut(&want.split).filter(|one| one.turn == want.turn && !one.is_stopped)
    }

    /// Handles an offset response.
    pub fn offset(&mut self, want: &Want, code: i16, offset: i64, now: Instant) {
        if code != 0 || offset < 0 {
            return self.fetched(want, Fetched { code, ..Fetched::default() }, now);
        }
        let Some(one) = self.of(want) else { return };
        if one.next < 0 {
            one.next = offset;
            self.news.push_back((want.split, News::Records(Chunk::empty(offset))));
        } else {
            if offset < one.next {
                // The topic may have been created again. A lookup tells, before the new one outgrows the position.
                one.leader = None;
            }
            one.end_known = Some(now);
            self.ends.insert(want.place.clone(), offset);
        }
    }

    /// Handles a fetch response.
    pub fn fetched(&mut self, want: &Want, fetched: Fetched, now: Instant) {
        self.count += 1;
        let count = self.count;
        let Some(one) = self.of(want) else { return };
        let news = match (ResponseError::try_from_code(fetched.code), fetched.read) {
            (None, _) if fetched.diverges_at.is_some() => {
                News::Lost(Lost::BehindLeader(fetched.diverges_at.unwrap_or_default()))
            }
            (None, read) => {
                (one.backoff, one.unknown_since, one.trouble, one.end_known) =
                    (BACKOFF, None, None, Some(now));
                let follower = one.follower.filter(|(_, until)| now < *until);
                one.follower = fetched.better_replica.map(|replica| (replica, now + FOLLOWED)).or(follower);
                let taken = match read {
                    None => None,
                    Some(Ok(Read { chunk, epoch })) => {
                        one.epoch = epoch.or(one.epoch);
                        // Also advance past transaction markers.
                        (chunk.end > one.next).then_some(chunk)
                    }
                    Some(Err(damage)) => {
                        one.is_stopped = true;
                        self.news.push_back((want.split, News::Failed(Code::BadMessage, damage)));
                        return;
                    }
                };
                if let Some(chunk) = taken {
                    (one.next, one.served) = (chunk.end, count);
                    one.waiting_bytes += chunk.size;
                    self.waiting_bytes += chunk.size;
                    self.news.push_back((want.split, News::Records(chunk)));
                }
                if let Some(end) = fetched.end.filter(|end| *end >= 0) {
                    self.ends.insert(want.place.clone(), end);
                }
                return;
            }
            // The replica may be lagging; ask the leader.
            (Some(_), _) if one.follower.take().is_some() => return,
            (Some(ResponseError::OffsetOutOfRange), _) => News::Lost(Lost::Deleted),
            (Some(error), _) if is_passing(error) => {
                if error == ResponseError::UnknownTopicOrPartition {
                    one.epoch = None;
                }
                one.leader = None;
                one.rest(now, &error.to_string());
                return;
            }
            (Some(error), _) => News::Failed(Code::Broker(error), String::new()),
        };
        one.is_stopped = true;
        self.news.push_back((want.split, news));
    }

    /// Handles an unresponsive broker: the leader may have changed.
    pub fn failed(&mut self, broker: i32, now: Instant) {
        for one in self.partitions.values_mut().filter(|one| one.broker() == Some(broker)) {
            (one.leader, one.follower) = (None, None);
            one.rest(now, "its broker does not answer");
        }
    }

    pub fn has_news(&self) -> bool {
        !self.news.is_empty()
    }
}

/// Whether to look up the leader and retry.
fn is_passing(error: ResponseError) -> bool {
    match error {
        // A retry would return the same corrupt data.
        ResponseError::CorruptMessage => false,
        ResponseError::FencedLeaderEpoch | ResponseError::UnknownServerError => true,
        error => error.is_retriable(),
    }
}

impl Partition {
    /// Backs off, longer each time.
    fn rest(&mut self, now: Instant, why: &str) {
        self.trouble.get_or_insert_with(|| (now, why.into()));
        self.not_before = Some(now + self.backoff.next_delay());
    }

    fn broker(&self) -> Option<i32> {
        self.follower.map(|(broker, _)| broker).or(self.leader.map(|(broker, _)| broker))
    }

    fn want(&self, split: SplitId) -> Want {
        Want {
            split,
            turn: self.turn,
            place: self.place.clone(),
            next: self.next,
            leader_epoch: self.leader.map_or(-1, |(_, epoch)| epoch),
            last_epoch: self.epoch.unwrap_or(-1),
        }
    }
}

#[cfg(test)]
#[path = "state_tests.rs"]
mod tests;
