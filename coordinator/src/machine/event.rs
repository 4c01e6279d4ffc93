//! The state machine's inputs (events) and outputs (effects).

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_schema::control::{
    CheckpointOrder, Placement, PrepareOrder, RunningTask, TaskFailure, TaskState, WorkerHost,
};
use flott_schema::ids::{AttemptId, JobId, VertexId, WorkerId};
use flott_schema::job::{JobSpec, ProgramDigest};
use flott_schema::snapshot::{RestoreFrom, TaskSnapshot};
use flott_schema::stats::WorkerProfile;

use super::checkpoint::{CheckpointRequest, CheckpointStats};
use super::job::{JobOutcome, JobState};
use super::launch_records::{LaunchReport, WorkerRequest, WorkerSize};
use super::scaling::{Bounds, ScalingDecision};
use super::upgrade_records::Upgrade;

/// A fact, with the time it was recorded (milliseconds since 1970). The machine's time is monotonic: an
/// earlier timestamp is raised to the latest one seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A worker offers its slots. A worker that registers again has a new id.
    WorkerRegistered {
        worker: WorkerId,
        /// The worker's slots and display details.
        profile: WorkerProfile,
        at_ms: u64,
    },
    /// A worker is about to shut down and gets no more tasks.
    WorkerDraining { worker: WorkerId, at_ms: u64 },
    /// A worker is lost, along with its tasks and stored results.
    WorkerLost { worker: WorkerId, at_ms: u64 },
    /// A registered worker reconnected after losing its connection or its coordinator. Its slots are
    /// unchanged.
    WorkerReturned {
        worker: WorkerId,
        /// The ordered attempts whose end is unacknowledged, each in its current or an earlier state
        /// (unacknowledged reports follow). May include others, such as ended attempts whose results the
        /// worker keeps. Orders from the previous session must not take effect once this list is built. A
        /// live task placed on the worker but missing here has failed (or was cancelled, if it was stopping),
        /// unless it was still deploying: then it is deployed again.
        tasks: Vec<RunningTask>,
        at_ms: u64,
    },
    /// A job to run. The caller chooses an unused id.
    JobSubmitted {
        job: JobId,
        /// The graph has passed [`super::check_graph`].
        spec: Arc<JobSpec>,
        at_ms: u64,
    },
    /// A worker's report on a task. `Failed` for a finished task means that its result is lost, e.g. with the
    /// process that held it.
    TaskStateChanged {
        job: JobId,
        attempt: AttemptId,
        /// The task's new state.
        state: TaskState,
        /// The cause, if the state is `Failed`.
        failure: Option<TaskFailure>,
        at_ms: u64,
    },
    /// A user asked to cancel the job.
    CancelRequested { job: JobId, at_ms: u64 },
    /// An upgrade is taken back: the job is cancelled, unless it has completed a snapshot and so may have committed output.
    RollbackRequested { job: JobId, at_ms: u64 },
    /// A job is to be replaced by another.
    UpgradeRequested { upgrade: Box<Upgrade>, at_ms: u64 },
    /// An upgrade has waited long enough.
    UpgradeDue { at_ms: u64 },
    /// The range within which the job's parallelism follows slots and load.
    BoundsSet { job: JobId, bounds: BTreeMap<VertexId, Bounds>, at_ms: u64 },
    /// The adaptive scheduler or the autoscaler has decided.
    ScalingDecided { job: JobId, decision: ScalingDecision, at_ms: u64 },
    /// The job's wait for slots timed out.
    SlotWaitExpired {
        job: JobId,
        /// The number from [`Effect::StartSlotWait`]; other waits are unaffected.
        wait: u32,
        at_ms: u64,
    },
    /// The restart delay has expired.
    RestartDelayExpired {
        job: JobId,
        /// The number from [`Effect::StartRestartDelay`]; other delays are unaffected.
        number: u32,
        at_ms: u64,
    },
    /// A program is stored on enough cluster members to be durable.
    ProgramStored {
        /// The program's SHA-256.
        digest: ProgramDigest,
        /// The file name.
        name: String,
        /// In bytes.
        size: u64,
        at_ms: u64,
    },
    /// A program is no longer listed. Its file stays while [`super::ClusterState::needs_program`].
    ProgramRemoved {
        /// The program's SHA-256.
        digest: ProgramDigest,
        at_ms: u64,
    },
    /// A snapshot is requested. The machine assigns it an id or refuses it.
    CheckpointRequested {
        job: JobId,
        /// The snapshot's purpose.
        request: CheckpointRequest,
        at_ms: u64,
    },
    /// A snapshot's complete manifest is stored: the job can restore from it, and sinks may commit.
    CheckpointCompleted { job: JobId, checkpoint: u64, stats: CheckpointStats, at_ms: u64 },
    /// A snapshot is aborted.
    CheckpointFailed {
        job: JobId,
        checkpoint: u64,
        reason: String,
        /// Whether this counts toward the job's limit of consecutive failures.
        counts: bool,
        stats: CheckpointStats,
        at_ms: u64,
    },
    /// A task has finished its work and reports its part of all future snapshots.
    LastSnapshot {
        job: JobId,
        attempt: AttemptId,
        /// The task's state.
        snapshot: Arc<TaskSnapshot>,
        at_ms: u64,
    },
    /// A user deletes the files of a savepoint.
    SavepointDisposed { folder: String, at_ms: u64 },
    /// The snapshot that a job claimed is deleted: the job no longer owns the folder's contents.
    ClaimEnded { job: JobId, at_ms: u64 },
    /// More workers are requested.
    WorkersAsked {
        /// 0 if none may be requested although jobs are waiting.
        count: u32,
        /// The required size of each worker.
        size: WorkerSize,
        /// Human-readable reason why no more can be requested.
        limit: Option<String>,
        at_ms: u64,
    },
    /// A launcher's report on a requested worker.
    LaunchReported { report: LaunchReport, at_ms: u64 },
    /// A requested worker is released, unless it has received tasks meanwhile.
    WorkerReleased {
        name: String,
        /// Why the worker is abandoned, if it never registered; `None` if it is idle.
        reason: Option<String>,
        at_ms: u64,
    },
}

impl Event {
    /// When the event was recorded.
    pub fn at_ms(&self) -> u64 {
        match self {
            Event::WorkerRegistered { at_ms, .. }
            | Event::WorkerDraining { at_ms, .. }
            | Event::WorkerLost { at_ms, .. }
            | Event::WorkerReturned { at_ms, .. }
            | Event::ProgramStored { at_ms, .. }
            | Event::ProgramRemoved { at_ms, .. }
            | Event::CheckpointRequested { at_ms, .. }
            | Event::CheckpointCompleted { at_ms, .. }
            | Event::CheckpointFailed { at_ms, .. }
            | Event::LastSnapshot { at_ms, .. }
            | Event::SavepointDisposed { at_ms, .. }
            | Event::ClaimEnded { at_ms, .. }
            | Event::WorkersAsked { at_ms, .. }
            | Event::LaunchReported { at_ms, .. }
            | Event::WorkerReleased { at_ms, .. }
            | Event::JobSubmitted { at_ms, .. }
            | Event::TaskStateChanged { at_ms, .. }
            | Event::CancelRequested { at_ms, .. }
            | Event::RollbackRequested { at_ms, .. }
            | Event::UpgradeRequested { at_ms, .. }
            | Event::UpgradeDue { at_ms }
            | Event::BoundsSet { at_ms, .. }
            | Event::ScalingDecided { at_ms, .. }
            | Event::SlotWaitExpired { at_ms, .. }
            | Event::RestartDelayExpired { at_ms, .. } => *at_ms,
        }
    }
}

/// An action outside the machine. Effects are performed in order and are safe to repeat: attempts fence
/// deployments, and the rest is idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Start tasks on a worker.
    Deploy {
        worker: WorkerId,
        job: JobId,
        spec: Arc<JobSpec>,
        /// The tasks to start there.
        tasks: Vec<Placement>,
        /// Every task of the job placed so far, on all workers.
        peers: Arc<[Placement]>,
        /// The workers in `peers`, with their executors' addresses.
        hosts: Arc<[WorkerHost]>,
        /// The snapshot to restore from.
        restore: Option<Arc<RestoreFrom>>,
    },
    /// Prepare a worker for tasks that may be deployed there soon.
    Prepare { worker: WorkerId, order: PrepareOrder },
    /// Trigger a snapshot of the tasks on a worker.
    Checkpoint { worker: WorkerId, order: CheckpointOrder },
    /// Notify the tasks on a worker that a snapshot completed or was aborted. Idempotent.
    CheckpointEnded {
        worker: WorkerId,
        job: JobId,
        checkpoint: u64,
        /// False if the snapshot was aborted.
        completed: bool,
        /// The attempts on that worker.
        attempts: Vec<AttemptId>,
    },
    /// Stop tasks on a worker.
    Cancel {
        worker: WorkerId,
        job: JobId,
        /// The attempts to stop.
        attempts: Vec<AttemptId>,
    },
    /// The job has ended: the worker may free the job's resources.
    Release { worker: WorkerId, job: JobId },
    /// Launch workers.
    StartWorkers { workers: Vec<WorkerRequest> },
    /// Release a requested worker.
    ReleaseWorker { name: String },
    /// Set a timer that fires [`Event::SlotWaitExpired`] with the same number.
    StartSlotWait {
        job: JobId,
        /// Sequence number of the wait within the job.
        wait: u32,
    },
    /// Set a timer that fires [`Event::RestartDelayExpired`] with the same number. Replaces the job's earlier
    /// timer.
    StartRestartDelay {
        job: JobId,
        /// Sequence number of the delay within the job.
        number: u32,
        /// 0 fires immediately.
        delay_ms: u64,
    },
    /// The job changed state: notify watchers.
    JobStateChanged {
        job: JobId,
        /// The new state.
        state: JobState,
        at_ms: u64,
    },
    /// The job has ended: notify waiters.
    JobEnded { job: JobId, outcome: JobOutcome },
}
