//! The transactions of one task, from their first record to their end. The writer and the committer share them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use serde::{Deserialize, Serialize};

use flott_schema::{Error, ErrorKind, Result};

use super::leftovers::{Fate, Left, Prepared, Start, TaskName};
use super::markers::Position;
use super::producer::Producer;
use super::wire::{Described, Requests};
use crate::client::Doing;
use crate::client::wire::Cluster;
use crate::records::{Identity, Marker};

/// Clients that wait for their next transaction; those beyond are closed.
const IDLE_MAX: usize = 2;
/// How long the end of a task may spend on an abort, so that readers need not wait for the next start.
const ABORT: Duration = Duration::from_secs(10);

/// A transaction that is to be committed. Checkpoints hold it. Fields may be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KafkaCommittable {
    /// Whose transaction.
    pub transactional_id: String,
    /// The broker's number for the producer.
    pub producer_id: i64,
    /// Grows when another one takes over the id.
    pub producer_epoch: i16,
    /// When the broker saw it begin: an id, and a producer, have many, one after the other.
    pub started_ms: i64,
    /// Its last batch. None in checkpoints of the first version.
    #[serde(default)]
    pub(super) last_batch: Option<Position>,
}

/// How a sink uses transactions.
pub struct Settings {
    /// Of a client, without a transactional id.
    pub config: ClientConfig,
    pub prefix: String,
    pub timeout: Duration,
    /// How long brokers may take to answer.
    pub patience: Duration,
    pub accepts_losses: bool,
}

/// A client in a transaction.
pub struct Open {
    pub id: String,
    pub producer: Producer,
    identity: Identity,
    slot: u32,
}

/// See the head of this file.
pub struct Transactions {
    settings: Arc<Settings>,
    task: TaskName,
    /// None before anybody asked something.
    cluster: Mutex<Option<Cluster>>,
    held: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    /// Those that wait for their commit, by id. Their number is limited by the checkpoints that may wait for their commits.
    prepared: BTreeMap<String, Open>,
    /// What they are, until they are known to be committed.
    uncommitted: BTreeMap<String, KafkaCommittable>,
    idle: Vec<Open>,
    /// Numbers of ids that nobody uses, below `slots`.
    free: Vec<u32>,
    slots: u32,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // It is whole at every moment.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Transactions {
    /// Of a task that has none yet.
    pub fn new(settings: Arc<Settings>, task: TaskName) -> Self {
        Transactions { settings, task, cluster: Mutex::new(None), held: Mutex::default() }
    }

    /// See [`Settings`].
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.settings.patience
    }

    fn with_cluster<R>(&self, ask: impl FnOnce(&mut Cluster) -> Result<R>) -> Result<R> {
        let mut cluster = lock(&self.cluster);
        if cluster.is_none() {
            *cluster = Some(Cluster::of(&self.settings.config, Doing::Writing)?);
        }
        cluster.as_mut().map_or_else(|| Err(Error::internal("the brokers are not known")), ask)
    }

    /// Aborts what earlier runs have left, and begins the first transaction. Waits.
    pub fn begin_first(&self, start: &Start, is_wanted: &dyn Fn() -> bool) -> Result<Open> {
        self.abort_leftovers(start, is_wanted)?;
        self.begin(is_wanted)
    }

    fn abort_leftovers(&self, start: &Start, is_wanted: &dyn Fn() -> bool) -> Result<()> {
        let (deadline, own) = (self.deadline(), self.settings.prefix.as_str());
        self.with_cluster(|cluster| {
            for prefix in start.prefixes(own) {
                for id in cluster.open_transactions(prefix, deadline)? {
                    let spared = match start.fate(self.task, own, prefix, &id) {
                        Fate::Leave => continue,
                        Fate::Abort => None,
                        Fate::AbortUnless(prepared) => Some(prepared),
                    };
                    // What is open after this task has ended may be its successor's.
                    let is_left = |now: &Described| {
                        let is_left =
                            now.is_open() && !spared.is_some_and(|spared| now.is(spared)) && is_wanted();
                        if is_left {
                            tracing::info!(%id, "aborting a transaction that an earlier run has left open");
                        }
                        is_left
                    };
                    cluster.abort(&id, is_left, self.settings.timeout, deadline)?;
                }
            }
            Ok(())
        })
    }

    /// Begins a transaction with a client of its own. Waits.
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
        // Brokers may take a while to end what another has begun: commits do not wait for it.
        let mut cluster = Cluster::of(&config, Doing::Writing)?;
        let identity = cluster.take_over(&id, is_wanted, self.settings.timeout, self.deadline())?;
        let producer = Producer::new(&config)?;
        producer.write_as(identity);
        Ok(Open { id, producer, identity, slot })
    }

    /// A client that is done with its last transaction, and in the next one.
    pub fn take_idle(&self) -> Option<Open> {
        lock(&self.held).idle.pop()
    }

    /// Waits until all that was written is confirmed, and asks how the transaction is known. If that fails it is aborted.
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
        // Counted from when nobody else asks.
        let described = self.with_cluster(|cluster| cluster.describe(id, self.deadline()))?;
        match described {
            // Somebody else may have taken the id, and have one of his own.
            Some(Described { state, producer_id, producer_epoch, started_ms })
                if state == "Ongoing"
                    && (producer_id, producer_epoch) == (open.identity.producer_id, open.identity.epoch) =>
            {
                Ok(KafkaCommittable {
                    transactional_id: id.into(),
                    producer_id,
                    producer_epoch,
                    started_ms,
                    last_batch: open.producer.last_batch(),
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

    /// Aborts a transaction whose records come again, so that readers need not wait for its timeout. One that another producer has begun since goes on.
    pub fn abort(&self, Open { id, producer, identity, .. }: Open) {
        // What it still sends is of no use.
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
        held.uncommitted.insert(open.id.clone(), committable);
        held.prepared.insert(open.id.clone(), open);
    }

    /// What a later writer has to know.
    pub fn left(&self) -> Left {
        let prepared = lock(&self.held).uncommitted.values().map(KafkaCommittable::prepared).collect();
        Left { prefix: self.settings.prefix.clone(), task: self.task, prepared }
    }

    /// Commits it if the client is here that has written it: then its id has had no other transaction since. Else `false`.
    pub fn commit_here(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<bool> {
        // One at a time: a commit may come again while the first still takes effect.
        self.with_cluster(|cluster| {
            {
                let held = lock(&self.held);
                let id = &committable.transactional_id;
                if !held.prepared.contains_key(id) || held.uncommitted.get(id) != Some(committable) {
                    return Ok(false);
                }
            }
            let ended = cluster.commit(&committable.transactional_id, committable.identity(), deadline);
            match &ended {
                Ok(Requests::AllAnswered) => self.committed(committable),
                Ok(Requests::InFlight) => self.retire(committable),
                // It may yet take effect: nobody writes on under this identity.
                Err(_) => drop(lock(&self.held).prepared.remove(&committable.transactional_id)),
            }
            ended.map(|_| true)
        })
    }

    /// It is known to be committed: its client, if there is one, can begin another one.
    pub fn committed(&self, committable: &KafkaCommittable) {
        let mut held = lock(&self.held);
        // Its id may have another one by now.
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

    /// It has ended, and its client must not write on: the next transaction of its id gets a new epoch.
    pub fn retire(&self, committable: &KafkaCommittable) {
        let mut held = lock(&self.held);
        if held.uncommitted.get(&committable.transactional_id).is_some_and(|now| now != committable) {
            return;
        }
        held.uncommitted.remove(&committable.transactional_id);
        let slot = held.prepared.remove(&committable.transactional_id).map(|open| open.slot);
        held.free.extend(slot);
    }

    /// How the last transaction of its id stands.
    pub fn describe(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<Option<Described>> {
        self.with_cluster(|cluster| cluster.describe(&committable.transactional_id, deadline))
    }

    /// Commits it, whoever has written.
    pub fn commit(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<()> {
        self.with_cluster(|cluster| {
            cluster.commit(&committable.transactional_id, committable.identity(), deadline).map(drop)
        })
    }

    /// How it ended according to its topic; none if that cannot tell.
    pub fn marker(&self, committable: &KafkaCommittable, deadline: Instant) -> Result<Option<Marker>> {
        let Some(batch) = &committable.last_batch else { return Ok(None) };
        self.with_cluster(|cluster| cluster.marker_behind(batch, committable.producer_id, deadline))
    }
}

impl KafkaCommittable {
    pub(super) fn prepared(&self) -> Prepared {
        let KafkaCommittable { producer_id, producer_epoch, started_ms, .. } = *self;
        Prepared { transactional_id: self.transactional_id.clone(), producer_id, producer_epoch, started_ms }
    }

    pub(super) fn identity(&self) -> Identity {
        Identity { producer_id: self.producer_id, epoch: self.producer_epoch }
    }
}

/// The remedy where transactions are too short.
pub const LONGER: &str = "make `transaction_timeout` of the sink longer than checkpoints and outages together, and \
                          `transaction.max.timeout.ms` of the brokers at least as long, or take checkpoints more often";
