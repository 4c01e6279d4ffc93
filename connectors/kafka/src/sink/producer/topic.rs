//! A topic as its writer sees it: partitions, their leaders, and the batches that wait for them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::super::record::ProducerRecord;
use super::partitioner::Partitioner;
use crate::records::{Identity, Pack};

/// What fails in passing is tried again after a pause that doubles, up to this.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// When something is tried again.
#[derive(Clone, Copy, Debug)]
pub struct Rest {
    first: Duration,
    pause: Duration,
    pub until: Option<Instant>,
}

impl Rest {
    pub fn new(first: Duration) -> Self {
        Rest { first, pause: first, until: None }
    }

    pub fn begin(&mut self, now: Instant) {
        self.until = Some(now + self.pause);
        self.pause = (self.pause * 2).min(PAUSE_MAX.max(self.first));
    }

    pub fn end(&mut self) {
        *self = Rest::new(self.first);
    }

    /// Until when it lasts, if it does.
    pub fn left(&self, now: Instant) -> Option<Instant> {
        self.until.filter(|until| *until > now)
    }
}

/// A batch, and since when its first record waits.
#[derive(Debug)]
pub struct Waiting {
    pub pack: Pack,
    pub since: Instant,
    /// How often it was sent.
    pub tries: u32,
    /// It takes no more records: what was sent may be at the broker.
    pub is_closed: bool,
}

/// Whether the transaction at hand writes to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Member {
    No,
    /// The broker is yet to be told.
    Soon,
    Yes,
}

#[derive(Debug)]
pub struct Partition {
    pub leader: Option<i32>,
    /// In their order. The last may take more records.
    pub packs: VecDeque<Waiting>,
    /// Since when the records wait that are being sent.
    pub under_way: Option<Instant>,
    /// The number of the next record, and who counts.
    pub next: (Option<Identity>, i32),
    pub member: Member,
    pub rest: Rest,
}

#[derive(Debug)]
pub struct Topic {
    pub name: Arc<str>,
    /// None before they are known.
    pub partitions: Vec<Partition>,
    /// Where messages go that belong nowhere.
    any: usize,
    /// When the brokers were last asked.
    pub found: Option<Instant>,
    /// There is a leader to be found, or a partition.
    pub is_stale: bool,
    pub rest: Rest,
    pub unknown_since: Option<Instant>,
    /// Since when a record waits for its partition to be known.
    pub missing_since: Option<Instant>,
}

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    Partition(usize),
    /// Any partition will do.
    Any,
    /// That is yet to be found out.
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
                // It may be new.
                Ok(_) if self.missing_since.is_none_or(|since| self.found < Some(since)) => {
                    Destination::NotKnown
                }
                _ => Destination::Nowhere,
            },
            None => {
                partitioner.partition(message.key(), count).map_or(Destination::Any, Destination::Partition)
            }
        }
    }

    /// Where messages go now that may go anywhere: to one partition, until its batch is full or sent.
    #[inline]
    pub fn any_that(&mut self, takes: impl Fn(&Waiting) -> bool) -> usize {
        let now = &self.partitions[self.any];
        if now.leader.is_none() || now.packs.back().is_some_and(|last| !takes(last)) {
            self.turn();
        }
        self.any
    }

    /// A batch has left a partition.
    pub fn left(&mut self, partition: usize) {
        if self.any == partition && self.partitions[partition].packs.is_empty() {
            self.turn();
        }
    }

    fn turn(&mut self) {
        let count = self.partitions.len();
        let mut others = (1..count).map(|step| (self.any + step) % count);
        self.any = others.find(|at| self.partitions[*at].leader.is_some()).unwrap_or(self.any);
    }
}

impl Partition {
    /// Since when its oldest record waits.
    pub fn waits_since(&self) -> Option<Instant> {
        self.under_way.or(self.packs.front().map(|first| first.since))
    }
}
