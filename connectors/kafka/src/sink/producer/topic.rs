//! The producer's view of a topic: partitions, their leaders, and their queued batches.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_net::Backoff;

use super::super::markers::Position;
use super::super::record::ProducerRecord;
use super::partitioner::Partitioner;
use crate::records::{Identity, Pack};

/// Cap of the doubling backoff after transient failures.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Retry backoff.
#[derive(Clone, Copy, Debug)]
pub struct Rest {
    backoff: Backoff,
    pub until: Option<Instant>,
}

impl Rest {
    pub fn new(first: Duration) -> Self {
        Rest { backoff: Backoff::new(first, PAUSE_MAX.max(first)), until: None }
    }

    pub fn begin(&mut self, now: Instant) {
        self.until = Some(now + self.backoff.next_delay());
    }

    pub fn end(&mut self) {
        self.backoff.reset();
        self.until = None;
    }

    /// When the backoff ends, if it is active.
    pub fn left(&self, now: Instant) -> Option<Instant> {
        self.until.filter(|until| *until > now)
    }
}

/// A batch, and when its first record was queued.
#[derive(Debug)]
pub struct Waiting {
    pub pack: Pack,
    pub since: Instant,
    /// Send attempts so far.
    pub tries: u32,
    /// Accepts no more records: a sent batch may have reached the broker.
    pub is_closed: bool,
}

/// Whether a partition is part of the current transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Member {
    No,
    /// Yet to be added at the broker.
    Soon,
    Yes,
}

#[derive(Debug)]
pub struct Partition {
    pub leader: Option<i32>,
    /// Queued batches, in order. The last may accept more records.
    pub packs: VecDeque<Waiting>,
    /// When the in-flight records were queued.
    pub under_way: Option<Instant>,
    /// The producer identity and its next sequence number.
    pub next: (Option<Identity>, i32),
    pub member: Member,
    /// Where the current transaction's last acknowledged batch begins.
    pub last_batch: Option<i64>,
    pub rest: Rest,
}

#[derive(Debug)]
pub struct Topic {
    pub name: Arc<str>,
    /// Empty until metadata arrives.
    pub partitions: Vec<Partition>,
    /// The sticky partition, for messages that can go anywhere.
    any: usize,
    /// Time of the last metadata lookup.
    pub found: Option<Instant>,
    /// A leader or partition needs looking up.
    pub is_stale: bool,
    pub rest: Rest,
    pub unknown_since: Option<Instant>,
    /// When a record started waiting for its partition to be known.
    pub missing_since: Option<Instant>,
}

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    Partition(usize),
    /// Any partition will do.
    Any,
    /// Not known yet.
    NotKnown,
    /// There is no such partition.
    Nowhere,
}

impl Topic {
    pub fn new(name: &str, pause: Duration) -> Self {
        Topic {
            name: name.into(),
            partitions: Vec::new(),
            any: 0,
            found: None,
            is_stale: true,
            rest: Rest::new(pause),
            unknown_since: None,
            missing_since: None,
        }
    }

    pub fn has_partitions(&mut self, count: usize, pause: Duration) {
        while self.partitions.len() < count {
            self.partitions.push(Partition {
                leader: None,
                packs: VecDeque::new(),
                under_way: None,
                next: (None, 0),
                member: Member::No,
                last_batch: None,
                rest: Rest::new(pause),
            });
        }
    }

    #[inline]
    pub fn place(&self, message: &ProducerRecord, partitioner: &Partitioner) -> Destination {
        let count = self.partitions.len();
        if count == 0 {
            return Destination::NotKnown;
        }
        match message.partition() {
            Some(number) => match usize::try_from(number) {
                Ok(number) if number < count => Destination::Partition(number),
                // The partition may be new.
                Ok(_) if self.missing_since.is_none_or(|since| self.found < Some(since)) => {
                    Destination::NotKnown
                }
                _ => Destination::Nowhere,
            },
            None => {
                let count = message.pinned_count.map_or(count, |pinned| (pinned as usize).clamp(1, count));
                let ordered = || message.ordering_hash().map(|hash| (hash % count as u64) as usize);
                partitioner
                    .partition(message.key(), count)
                    .or_else(ordered)
                    .map_or(Destination::Any, Destination::Partition)
            }
        }
    }

    /// The sticky partition: messages that can go anywhere go to it until its batch is full or sent.
    #[inline]
    pub fn any_that(&mut self, takes: impl Fn(&Waiting) -> bool) -> usize {
        let now = &self.partitions[self.any];
        if now.leader.is_none() || now.packs.back().is_some_and(|last| !takes(last)) {
            self.turn();
        }
        self.any
    }

    /// Called when a batch leaves a partition's queue.
    pub fn left(&mut self, partition: usize) {
        if self.any == partition && self.partitions[partition].packs.is_empty() {
            self.turn();
        }
    }

    pub fn last_batches(&self) -> impl Iterator<Item = Position> {
        self.partitions.iter().zip(0..).filter_map(|(one, partition)| {
            one.last_batch.map(|offset| Position { topic: self.name.to_string(), partition, offset })
        })
    }

    fn turn(&mut self) {
        let count = self.partitions.len();
        let mut others = (1..count).map(|step| (self.any + step) % count);
        self.any = others.find(|at| self.partitions[*at].leader.is_some()).unwrap_or(self.any);
    }
}

impl Partition {
    /// When the oldest record was queued.
    pub fn waits_since(&self) -> Option<Instant> {
        self.under_way.or(self.packs.front().map(|first| first.since))
    }
}
