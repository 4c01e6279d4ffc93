//! The lifecycle of one task's transactions, shared by the writer and the committer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use super::cleanup::{Cleanup, Written};
use super::leftovers::{Left, Prepared, Start, TaskName};
use super::markers::Position;
use super::producer::Producer;
use super::repairs::{Ended, Marked};
use super::wire::{Described, Requests};
use crate::client::wire::Cluster;
use crate::client::{ClientConfig, Doing};
use crate::records::{Identity, Marker};

/// Maximum idle clients kept for later transactions; the rest are closed.
const IDLE_MAX: usize = 2;
/// How long task shutdown may spend on an abort, which spares consumers waiting for the next start.
const ABORT: Duration = Duration::from_secs(10);

/// A transaction to commit. Stored in checkpoints; fields may be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KafkaCommittable {
    /// The transaction's `transactional.id`.
    pub transactional_id: String,
    /// The broker-assigned producer id.
    pub producer_id: i64,
    /// Increases when another producer takes over the id.
    pub producer_epoch: i16,
    /// Start time at the broker; distinguishes successive transactions of one id and producer.
    pub started_ms: i64,
    /// The transaction's last batch. Only in committables of version 2.
    #[serde(default)]
    pub(super) last_batch: Option<Position>,
    /// Its last batch in each partition. Empty before version 3.
    #[serde(default)]
    pub(super) batches: Vec<Position>,
}

/// How a sink uses transactions.
pub struct Settings {
    /// The client configuration, without a transactional id.
    pub config: ClientConfig,
    pub prefix: String,
    pub timeout: Duration,
    /// Timeout for broker responses.
    pub patience: Duration,
    pub accepts_losses: bool,
    /// The topics that are known before any record is written.
    pub topics: Vec<String>,
}

/// A client in a transaction.
pub struct Open {
    pub id: String,
    pub producer: Producer,
    identity: Identity,
    slot: u32,
}

/// See the module documentation.
pub struct Transactions {
    settings: Arc<Settings>,
    task: TaskName,
    /// Created on first use.
    cluster: Mutex<Option<Cluster>>,
    /// For commits, which may wait for a partition's leader while checkpoints go on. Its lock serializes
    /// them: a retry may arrive while the first attempt is still taking effect.
    committing: Mutex<Option<Cluster>>,
    held: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    /// Transactions awaiting commit, by id. Bounded by the number of checkpoints that may await their
    /// commits.
    prepared: BTreeMap<String, Open>,
    /// Their committables, kept until the commit is confirmed.
    uncommitted: BTreeMap<String, KafkaCommittable>,
    /// The ids of restored committables whose repair has begun and not ended.
    repairing: BTreeSet<String>,
    /// The topics of this run's transactions.
    topics: BTreeSet<String>,
    /// The topics of earlier runs, until their leftovers are ended.
    earlier_topics: BTreeSet<String>,
    idle: Vec<Open>,
    /// Unused id slots below `slots`.
    free: Vec<u32>,
    slots: u32,
}

impl Transactions {
    /// Starts with no transactions.
    pub fn new(settings: Arc<Settings>, task: TaskName) -> Self {
        let (cluster, committing) = (Mutex::new(None), Mutex::new(None));
        Transactions { settings, task, cluster, committing, held: Mutex::default() }
    }

    /// See [`Settings`].
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.settings.patience
    }

    fn with_cluster<R>(&self, ask: impl FnOnce(&mut Cluster) -> Result<R>) -> Result<R> {
        self.with(&self.cluster, ask)
    }

    fn committing<R>(&self, ask: impl FnOnce(&mut Cluster) -> Result<R>) -> Result<R> {
        self.with(&self.committing, ask)
    }

    fn with<R>(
        &self,
        cluster: &Mutex<Option<Cluster>>,
        ask: impl FnOnce(&mut Cluster) -> Result<R>,
    ) -> Result<R> {
        let mut cluster = lock(cluster);
        if cluster.is_none() {
            *cluster = Some(Cluster::of(&self.settings.config, Doing::Writing)?);
        }
        cluster.as_mut().map_or_else(|| Err(Error::internal("the brokers are not known")), ask)
    }

    /// Keeps the topics of earlier runs in checkpoints until [`Self::begin_first`] has checked them.
    pub fn inherit(&self, topics: &BTreeSet<String>) {
        lock(&self.held).earlier_topics.extend(topics.iter().cloned());
    }

    /// Ends leftovers of earlier runs and begins the first transaction. Blocks.
    pub fn begin_first(
        &self,
        start: &Start,
        written: &Written,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Open> {
        let (settings, task, deadline) = (&*self.settings, self.task, self.deadline());
        let cleanup = Cleanup { settings, task, start, written, is_wanted, deadline };
        self.with_cluster(|cluster| {
            let aborts =
                |open: &Described| lock(&self.held).earlier_topics.extend(open.topics.iter().cloned());
            cleanup.abort_open(cluster, &aborts)?;
            let mut topics = lock(&self.held).earlier_topics.clone();
            topics.extend(settings.topics.iter().cloned());
            cleanup.repair(cluster, &topics)
        })?;
        lock(&self.held).earlier_topics.clear();
        self.begin(is_wanted)
    }

    /// Begins a transaction with a new client. Blocks.
    pub fn begin(&self, is_wanted: &dyn Fn() -> bool) -> Result<Open> {
        let slot = {
            let mut held = lock(&self.held);
            held.free.pop().unwrap_or_else(|| {
                held.slots += 1;
                held.slots - 1
            })
        };
        let id = self.task.id(&self.settings.prefix, slot);
        let mut config = self.settings.config.clone();
        config.set("transactional.id", &id);
        // Brokers may be slow to end another producer's transaction; commits must not wait for that.
        let mut cluster = Cluster::of(&config, Doing::Writing)?;
        let identity = cluster.take_over(&id, is_wanted, self.settings.timeout, self.deadline())?;
        let producer = Producer::new(&config)?;
        producer.write_as(identity);
        Ok(Open { id, producer, identity, slot })
    }

    /// Takes a client that has finished its last transaction and begun the next.
    pub fn take_idle(&self) -> Option<Open> {
        lock(&self.held).idle.pop()
    }

    /// Waits until all writes are acknowledged, then looks up the transaction's identity. Aborts it on
    /// failure.
    pub fn prepare(&self, mut open: Open, is_wanted: &dyn Fn() -> bool) -> Result<(Open, KafkaCommittable)> {
        let identified = open.producer.flush(is_wanted).and_then(|()| self.identify(&open));
        match identified {
            Ok(committable) => {
                open.producer.take_written();
                Ok((open, committable))
            }
            Err(error) => {
                self.abort(open);
                Err(error)
            }
        }
    }

    fn identify(&self, open: &Open) -> Result<KafkaCommittable> {
        let id = open.id.as_str();
        // The timeout starts once the lock is held.
        let described = self.with_cluster(|cluster| cluster.describe(id, self.deadline()))?;
        match described {
            // Another producer may have taken over the id and begun its own transaction.
            Some(Described { state, producer_id, producer_epoch, started_ms, .. })
                if state == "Ongoing"
                    && (producer_id, producer_epoch) == (open.identity.producer_id, open.identity.epoch) =>
            {
                Ok(KafkaCommittable {
                    transactional_id: id.into(),
                    producer_id,
                    producer_epoch,
                    started_ms,
                    last_batch: None,
                    batches: open.producer.last_batches(),
                })
            }
            other => {
                let state = other.map_or_else(|| "forgotten".into(), |described| described.state);
                Err(Error::new(
                    ErrorKind::Io,
                    format!(
                        "the transaction of '{id}' has ended before its checkpoint (it is {state}), after {} s at the latest; {}",
                        self.settings.timeout.as_secs(),
                        LONGER
                    ),
                ))
            }
        }
    }

    /// Aborts a transaction whose records will be replayed, so that consumers need not wait for its timeout.
    /// A later transaction of another producer is left alone.
    pub fn abort(&self, Open { id, producer, identity, .. }: Open) {
        // Pending sends are useless now.
        drop(producer);
        let (timeout, deadline) = (self.settings.timeout, Instant::now() + ABORT);
        let aborted = self
            .with_cluster(|cluster| cluster.abort(&id, |now| now.identity() == identity, timeout, deadline));
        if let Err(error) = aborted {
            tracing::debug!(id, %error, "a transaction is left to the next start");
        }
    }

    /// Keeps a prepared transaction for its commit.
    pub fn keep(&self, open: Open, committable: KafkaCommittable) {
        let mut held = lock(&self.held);
        held.topics.extend(committable.batches.iter().map(|batch| batch.topic.clone()));
        held.uncommitted.insert(open.id.clone(), committable);
        held.prepared.insert(open.id.clone(), open);
    }

    /// The state that a later writer needs.
    pub fn left(&self) -> (Left, Written) {
        let held = lock(&self.held);
        let prepared = held.uncommitted.values().map(KafkaCommittable::prepared).collect();
        let written = Written {
            topics: &held.topics | &held.earlier_topics,
            batches: held.uncommitted.iter().map(|(id, one)| (id.clone(), one.batches.clone())).collect(),
        };
        (Left { prefix: self.settings.prefix.clone(), task: self.task, prepared }, written)
    }

    /// Commits if the client that wrote the transaction is still here, which means the id has had no later
    /// one. Otherwise returns `false`.
    pub fn commit_here(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<bool> {
        self.committing(|cluster| {
            {
                let held = lock(&self.held);
                let id = &committable.transactional_id;
                if !held.prepared.contains_key(id) || held.uncommitted.get(id) != Some(committable) {
                    return Ok(false);
                }
            }
            let id = committable.transactional_id.as_str();
            let ended = cluster.commit(id, committable.identity(), deadline).and_then(|requests| {
                Ok((requests, cluster.mark_committed(&committable.ended(), &mut true, deadline)?))
            });
            match &ended {
                Ok((Requests::AllAnswered, Marked::Everywhere(Requests::AllAnswered))) => {
                    self.committed(committable)
                }
                Ok((_, Marked::Everywhere(_))) => self.retire(committable),
                // The commit may still take effect, so this identity must not write again.
                Ok((_, Marked::Never)) | Err(_) => drop(lock(&self.held).prepared.remove(id)),
            }
            ended.map(|(_, marked)| marked != Marked::Never)
        })
    }

    /// Checks and repairs the markers of a committed transaction whose client is gone.
    pub fn mark(
        &self,
        committable: &KafkaCommittable,
        is_restored: bool,
        deadline: Instant,
    ) -> Result<Marked> {
        let id = &committable.transactional_id;
        self.committing(|cluster| {
            let mut is_last = {
                let mut held = lock(&self.held);
                held.uncommitted.get(id) == Some(committable) || held.repairing.remove(id)
            };
            // An abandoned attempt has got through, and the client may be writing again.
            if !is_last && !is_restored {
                return Ok(Marked::Everywhere(Requests::AllAnswered));
            }
            let marked = cluster.mark_committed(&committable.ended(), &mut is_last, deadline);
            if marked.is_err() && is_last && is_restored {
                lock(&self.held).repairing.insert(id.clone());
            }
            marked
        })
    }

    /// Marks the transaction committed, freeing its client, if any, for another.
    pub fn committed(&self, committable: &KafkaCommittable) {
        let mut held = lock(&self.held);
        // The id may have a newer transaction by now.
        if held.uncommitted.get(&committable.transactional_id).is_some_and(|now| now != committable) {
            return;
        }
        held.uncommitted.remove(&committable.transactional_id);
        let Some(open) = held.prepared.remove(&committable.transactional_id) else { return };
        if held.idle.len() < IDLE_MAX {
            open.producer.begin_transaction();
            held.idle.push(open);
        } else {
            held.free.push(open.slot);
        }
    }

    /// Retires an ended transaction's client, which must not write again: the id's next transaction gets a
    /// new epoch.
    pub fn retire(&self, committable: &KafkaCommittable) {
        let mut held = lock(&self.held);
        if held.uncommitted.get(&committable.transactional_id).is_some_and(|now| now != committable) {
            return;
        }
        held.uncommitted.remove(&committable.transactional_id);
        let slot = held.prepared.remove(&committable.transactional_id).map(|open| open.slot);
        held.free.extend(slot);
    }

    /// The status of the id's latest transaction.
    pub fn describe(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<Option<Described>> {
        self.committing(|cluster| cluster.describe(&committable.transactional_id, deadline))
    }

    /// Commits the transaction, whichever producer wrote it.
    pub fn commit(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<()> {
        self.committing(|cluster| {
            cluster.commit(&committable.transactional_id, committable.identity(), deadline).map(drop)
        })
    }

    /// The transaction's outcome according to its topic; `None` if unknown.
    pub fn marker(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<Option<Marker>> {
        let batches = committable.last_batch.as_ref().map_or(&committable.batches[..], std::slice::from_ref);
        self.committing(|cluster| cluster.outcome(batches, committable.producer_id, deadline))
    }

    /// Whether the brokers keep a transaction's start time when it ends.
    pub fn tells_start_times(&self, deadline: Instant) -> Result<bool> {
        self.committing(|cluster| cluster.tells_start_times(deadline))
    }
}

impl KafkaCommittable {
    pub(super) fn prepared(&self) -> Prepared {
        let KafkaCommittable { producer_id, producer_epoch, started_ms, .. } = *self;
        Prepared { transactional_id: self.transactional_id.clone(), producer_id, producer_epoch, started_ms }
    }

    fn ended(&self) -> Ended<'_> {
        Ended { id: &self.transactional_id, identity: self.identity(), batches: &self.batches }
    }

    pub(super) fn identity(&self) -> Identity {
        Identity { producer_id: self.producer_id, epoch: self.producer_epoch }
    }
}

/// The remedy for a transaction timeout that is too short.
pub const LONGER: &str = "make `transaction_timeout` of the sink (in SQL 'properties.transaction.timeout.ms') longer than \
                          checkpoints and outages together, and `transaction.max.timeout.ms` of the brokers at least as \
                          long, or take checkpoints more often";
