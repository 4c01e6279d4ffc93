//! The transport from the coordinator to its workers.
//!
//! The service uses only the trait. The implementation here is for the embedded cluster, whose workers run in
//! this process.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use flott_schema::control::ToWorker;
use flott_schema::ids::WorkerId;
use flott_schema::sync::lock;
use thiserror::Error;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

/// Why a message cannot reach a worker. In each case the coordinator treats the worker as lost.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum LinkError {
    /// No worker with that id is connected.
    #[error("worker {} is not connected", .0.0)]
    Unknown(WorkerId),
    /// The worker is not reading its messages.
    #[error("worker {} has left {capacity} messages unread", .worker.0)]
    Full {
        worker: WorkerId,
        /// The queue's capacity in messages.
        capacity: usize,
    },
    /// The worker is gone.
    #[error("worker {} has disconnected", .0.0)]
    Closed(WorkerId),
}

/// Snapshots wait once a worker's queue is more than `1 / BEHIND_SHARE` full.
const BEHIND_SHARE: usize = 16;

/// Whether a queue with `room` free entries is too full for snapshots.
pub(crate) fn is_behind(room: usize, capacity: usize) -> bool {
    capacity - room > capacity / BEHIND_SHARE
}

/// Carries messages to workers, in order for each worker.
pub trait WorkerLink {
    /// Queues a message. Must not block: the link has a bounded queue per worker, and an error means that the
    /// worker is lost.
    fn send(&mut self, worker: WorkerId, message: ToWorker) -> Result<(), LinkError>;

    /// Disconnects a worker that the coordinator considers lost. A worker that notices must stop its tasks;
    /// it may rejoin under a new id.
    fn forget(&mut self, worker: WorkerId);

    /// Called just before a worker's reconnection is applied: it has reported what it runs, so earlier orders
    /// are void and later ones count. Returns false if it has disconnected and must be awaited again.
    fn returned(&mut self, worker: WorkerId) -> bool {
        let _ = worker;
        true
    }

    /// Whether the worker's connection is monitored, so that its loss is reported.
    fn is_connected(&self, worker: WorkerId) -> bool {
        let _ = worker;
        false
    }

    /// Whether the worker's backlog is too long to start a snapshot: each adds two orders, and neither may be
    /// lost. The rest of the queue is reserved for terminating orders, no more than the worker has tasks and
    /// snapshots.
    fn is_behind(&self, worker: WorkerId) -> bool {
        let _ = worker;
        false
    }

    /// Sets the term in which the coordinator leads, or `None` when it stops leading. Orders carry the term;
    /// a non-leader issues none, so its workers must be redirected to the leader. Called before the first
    /// order of a term.
    fn lead(&mut self, term: Option<u64>) {
        let _ = term;
    }
}

/// The link to workers in the same process: a bounded queue for each. Clones share the queues.
#[derive(Clone, Debug, Default)]
pub struct InMemoryLink {
    queues: Arc<Mutex<BTreeMap<WorkerId, mpsc::Sender<ToWorker>>>>,
}

impl InMemoryLink {
    /// A link without workers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Connects a worker before it registers, and returns the queue that it must read. The worker counts as
    /// lost if `capacity` messages are unread or the receiver is dropped. The queue closes when the
    /// coordinator drops the worker.
    pub fn attach(&self, worker: WorkerId, capacity: usize) -> mpsc::Receiver<ToWorker> {
        let (sender, receiver) = mpsc::channel(capacity.max(1));
        lock(&self.queues).insert(worker, sender);
        receiver
    }
}

impl WorkerLink for InMemoryLink {
    fn send(&mut self, worker: WorkerId, message: ToWorker) -> Result<(), LinkError> {
        let queues = lock(&self.queues);
        let queue = queues.get(&worker).ok_or(LinkError::Unknown(worker))?;
        queue.try_send(message).map_err(|error| match error {
            TrySendError::Full(_) => LinkError::Full { worker, capacity: queue.max_capacity() },
            TrySendError::Closed(_) => LinkError::Closed(worker),
        })
    }

    fn forget(&mut self, worker: WorkerId) {
        lock(&self.queues).remove(&worker);
    }

    fn is_behind(&self, worker: WorkerId) -> bool {
        lock(&self.queues).get(&worker).is_some_and(|queue| is_behind(queue.capacity(), queue.max_capacity()))
    }
}
