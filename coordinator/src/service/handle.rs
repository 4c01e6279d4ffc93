//! The callers' side of the service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flott_schema::control::{RunningTask, ToCoordinator};
use flott_schema::ids::{JobId, VertexId, WorkerId};
use flott_schema::job::{JobSpec, ProgramDigest};
use flott_schema::snapshot::SnapshotKind;
use flott_schema::stats::WorkerProfile;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::timeout;

use super::error::CoordinatorError;
use crate::checkpoints::{Keeper, Ledger};
use crate::journal::Role;
use crate::launch::Ending;
use crate::machine::{
    ClusterState, Event, JobOutcome, JobRecord, JobState, OperationId, Purpose, ScalingDecision, Upgrade,
    check_graph,
};

/// A query on the state and the time, see [`Handle::read_with_time`].
pub(super) type Question = Box<dyn FnOnce(&ClusterState, u64) + Send>;

/// A query on the state and the ledger, see [`Handle::read_with_ledger`].
pub(super) type LedgerQuestion = Box<dyn FnOnce(&ClusterState, &Ledger) + Send>;

/// A user's request for a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotRequest {
    /// Determines who owns the snapshot.
    pub kind: SnapshotKind,
    /// What happens after the snapshot.
    pub purpose: Purpose,
    /// A savepoint's parent folder; `None` uses the job's configuration.
    pub target: Option<String>,
    /// With [`Purpose::Rescale`]: the new parallelism by vertex.
    pub parallelism: BTreeMap<VertexId, u32>,
    /// The request id. A request with a known id is not executed again.
    pub operation: OperationId,
    /// Whether a rescale goes ahead before its state is prefetched.
    pub is_urgent: bool,
}

impl SnapshotRequest {
    /// A rescale of these vertices.
    pub fn rescale(parallelism: BTreeMap<VertexId, u32>, operation: OperationId) -> Self {
        SnapshotRequest {
            kind: SnapshotKind::Checkpoint,
            purpose: Purpose::Rescale,
            target: None,
            parallelism,
            operation,
            is_urgent: false,
        }
    }
}

pub(super) type Reply<T> = oneshot::Sender<Result<T, CoordinatorError>>;

/// A request to the event loop.
pub(super) enum Command {
    /// Build an event from its timestamp and commit it.
    Write {
        event: Box<dyn FnOnce(u64) -> Event + Send>,
        reply: Reply<()>,
    },
    Wait {
        job: JobId,
        reply: Reply<JobOutcome>,
    },
    Status {
        job: JobId,
        reply: Reply<JobRecord>,
    },
    Read(Question),
    ReadLedger(LedgerQuestion),
    Snapshot {
        job: JobId,
        request: SnapshotRequest,
        reply: Reply<()>,
    },
    Scale {
        job: JobId,
        decision: ScalingDecision,
        reply: Reply<()>,
    },
    StandBy {
        job: JobId,
        reply: Reply<()>,
    },
    WarmUp {
        upgrade: Box<Upgrade>,
        reply: Reply<bool>,
    },
    NewWorker {
        reply: Reply<WorkerId>,
    },
    FromWorker {
        messages: Vec<ToCoordinator>,
        reply: Option<Reply<()>>,
    },
    WorkerLost(WorkerId),
    Expect(WorkerId),
    Stop(Ending),
}

/// A handle to a running [`super::Coordinator`]. Cheap to clone. Every call but [`Handle::wait`] has a
/// deadline (`request_timeout_ms`). Dropping a future that awaits its reply does not cancel the request. Only
/// the leader accepts writes; a follower refuses them with [`CoordinatorError::NotLeader`] and serves reads
/// from its own, possibly slightly stale, state.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) changes: broadcast::WeakSender<JobStateChange>,
    pub(super) role: watch::Receiver<Role>,
    pub(super) timeout_ms: u64,
    pub(super) keeper: Keeper,
}

impl Handle {
    /// Submits a job under an unused id. Returns once the submission is committed; [`Handle::status`] shows
    /// whether the job runs or waits for slots. Refuses a graph that cannot run.
    pub async fn submit(&self, job: JobId, spec: impl Into<Arc<JobSpec>>) -> Result<(), CoordinatorError> {
        let spec = spec.into();
        check_graph(&spec.graph).map_err(CoordinatorError::Graph)?;
        flott_storage::check_places(&spec).map_err(CoordinatorError::Storage)?;
        self.write("submit", move |at_ms| Event::JobSubmitted { job, spec, at_ms }).await
    }

    /// Cancels a job. Returns when its tasks are being stopped; [`Handle::wait`] returns when they have
    /// stopped. Cancelling again meanwhile is not an error.
    pub async fn cancel(&self, job: JobId) -> Result<(), CoordinatorError> {
        self.write("cancel", move |at_ms| Event::CancelRequested { job, at_ms }).await
    }

    /// Cancels a job unless it has completed a snapshot. Its record then tells which of the two it is.
    pub async fn roll_back(&self, job: JobId) -> Result<(), CoordinatorError> {
        self.write("roll back", move |at_ms| Event::RollbackRequested { job, at_ms }).await
    }

    /// Waits for a job to end, without a timeout.
    pub async fn wait(&self, job: JobId) -> Result<JobOutcome, CoordinatorError> {
        let (reply, answer) = oneshot::channel();
        self.send("wait", Command::Wait { job, reply }).await?;
        answer.await.map_err(|_| CoordinatorError::Stopped)?
    }

    /// A job's current record: its state, tasks and their timestamps.
    pub async fn status(&self, job: JobId) -> Result<JobRecord, CoordinatorError> {
        self.ask("status", |reply| Command::Status { job, reply }).await
    }

    /// Allocates an id for a registering worker. Attach the worker's link under this id first, since orders
    /// may follow immediately, then call [`Handle::register_worker`].
    pub async fn new_worker_id(&self) -> Result<WorkerId, CoordinatorError> {
        self.ask("new worker id", |reply| Command::NewWorker { reply }).await
    }

    /// Registers a worker under an id from [`Handle::new_worker_id`]. Returns once committed.
    pub async fn register_worker(
        &self,
        worker: WorkerId,
        profile: WorkerProfile,
    ) -> Result<(), CoordinatorError> {
        self.worker_reports(vec![ToCoordinator::Register { worker, profile }]).await
    }

    /// Readmits a worker under its old id after a lost connection or leader. `tasks` lists its tasks of
    /// unreleased jobs. Attach its link first, as for [`Handle::register_worker`]: its tasks are reconciled
    /// and orders follow. Fails if the worker was declared lost.
    pub async fn worker_returned(
        &self,
        worker: WorkerId,
        tasks: Vec<RunningTask>,
    ) -> Result<(), CoordinatorError> {
        self.write("worker returned", move |at_ms| Event::WorkerReturned { worker, tasks, at_ms }).await
    }

    /// Records that this coordinator and a majority of the group store a program, so jobs may use it.
    pub async fn program_stored(
        &self,
        digest: ProgramDigest,
        name: String,
        size: u64,
    ) -> Result<(), CoordinatorError> {
        self.write("program stored", move |at_ms| Event::ProgramStored { digest, name, size, at_ms }).await
    }

    /// Unlists a program, so jobs can no longer use it. Refused while an open job does.
    /// [`Programs::sweep`](crate::programs::Programs::sweep) deletes the files.
    pub async fn remove_program(&self, digest: ProgramDigest) -> Result<(), CoordinatorError> {
        self.write("remove program", move |at_ms| Event::ProgramRemoved { digest, at_ms }).await
    }

    /// Delivers a worker's messages and returns once they are committed. Calls for one worker must be
    /// sequential. After an error, redeliver the messages or declare the worker lost.
    pub async fn worker_reports(&self, messages: Vec<ToCoordinator>) -> Result<(), CoordinatorError> {
        self.ask("worker reports", |reply| Command::FromWorker { messages, reply: Some(reply) }).await
    }

    /// Delivers a worker's message without waiting for the commit. For in-process workers, which end with
    /// their coordinator.
    pub async fn worker_message(&self, message: ToCoordinator) -> Result<(), CoordinatorError> {
        self.send("worker message", Command::FromWorker { messages: vec![message], reply: None }).await
    }

    /// Reports a lost worker: its process ended or its connection broke.
    pub async fn worker_lost(&self, worker: WorkerId) -> Result<(), CoordinatorError> {
        self.send("worker lost", Command::WorkerLost(worker)).await
    }

    /// Reports that a worker disconnected before its return was answered. It is declared lost unless it
    /// reconnects in time.
    pub async fn expect_worker(&self, worker: WorkerId) -> Result<(), CoordinatorError> {
        self.send("expect worker", Command::Expect(worker)).await
    }

    /// This coordinator's current role in its group.
    pub fn role(&self) -> Role {
        self.role.borrow().clone()
    }

    /// Watches the role. The channel closes when the coordinator stops.
    pub fn watch_role(&self) -> watch::Receiver<Role> {
        self.role.clone()
    }

    /// Job state changes from now on.
    pub fn subscribe(&self) -> Result<JobStateChanges, CoordinatorError> {
        let changes = self.changes.upgrade().ok_or(CoordinatorError::Stopped)?;
        Ok(JobStateChanges { receiver: changes.subscribe() })
    }

    /// Stops the coordinator but not the jobs: workers keep their tasks running.
    pub async fn stop(&self) -> Result<(), CoordinatorError> {
        self.send("stop", Command::Stop(Ending::Coordinator)).await
    }

    /// Stops the coordinator and all on-demand workers.
    pub async fn stop_cluster(&self) -> Result<(), CoordinatorError> {
        self.send("stop", Command::Stop(Ending::Cluster)).await
    }

    pub(super) async fn ask<T>(
        &self,
        call: &'static str,
        command: impl FnOnce(Reply<T>) -> Command,
    ) -> Result<T, CoordinatorError> {
        let (reply, answer) = oneshot::channel();
        self.in_time(call, async {
            self.commands.send(command(reply)).await.map_err(|_| CoordinatorError::Stopped)?;
            answer.await.map_err(|_| CoordinatorError::Stopped)?
        })
        .await
    }

    pub(super) async fn write(
        &self,
        call: &'static str,
        event: impl FnOnce(u64) -> Event + Send + 'static,
    ) -> Result<(), CoordinatorError> {
        self.ask(call, |reply| Command::Write { event: Box::new(event), reply }).await
    }

    async fn send(&self, call: &'static str, command: Command) -> Result<(), CoordinatorError> {
        self.in_time(call, async { self.commands.send(command).await.map_err(|_| CoordinatorError::Stopped) })
            .await
    }

    async fn in_time<T>(
        &self,
        call: &'static str,
        work: impl Future<Output = Result<T, CoordinatorError>>,
    ) -> Result<T, CoordinatorError> {
        let late = |_| Err(CoordinatorError::Timeout { call, timeout_ms: self.timeout_ms });
        timeout(Duration::from_millis(self.timeout_ms), work).await.unwrap_or_else(late)
    }
}

/// A job entered a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobStateChange {
    pub job: JobId,
    /// The new state.
    pub state: JobState,
    /// Milliseconds since 1970.
    pub at_ms: u64,
}

/// An item received by a subscriber.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A job entered a state.
    State(JobStateChange),
    /// The subscriber lagged and missed this many changes: look jobs up with [`Handle::status`].
    Missed(u64),
}

/// A subscription, see [`Handle::subscribe`]. It never slows the coordinator down.
#[derive(Debug)]
pub struct JobStateChanges {
    receiver: broadcast::Receiver<JobStateChange>,
}

impl JobStateChanges {
    /// Waits for the next change; `None` once the coordinator has stopped. Cancel-safe.
    pub async fn next(&mut self) -> Option<Change> {
        match self.receiver.recv().await {
            Ok(change) => Some(Change::State(change)),
            Err(broadcast::error::RecvError::Lagged(missed)) => Some(Change::Missed(missed)),
            Err(broadcast::error::RecvError::Closed) => None,
        }
    }
}
