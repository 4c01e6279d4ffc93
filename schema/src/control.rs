//! Messages between a coordinator and its workers. Within a process they pass through a queue unencoded;
//! between processes they use the wire format, see [`crate::wire`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind, LABEL_BYTES_MAX, Labels};
use crate::ids::{AttemptId, JobId, SlotId, WorkerId};
use crate::job::JobSpec;
use crate::snapshot::{Barrier, RestoreFrom, TaskSnapshot};
use crate::stats::WorkerProfile;

/// The state of a task, with Flink's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TaskState {
    /// Known, not yet placed.
    Created,
    /// Placed in a slot.
    Scheduled,
    /// On its way to the worker.
    Deploying,
    /// Opening its operators.
    Initializing,
    /// Processing.
    Running,
    /// Ended normally.
    Finished,
    /// Asked to stop.
    Canceling,
    /// Stopped on request.
    Canceled,
    /// Ended by an error.
    Failed,
}

impl TaskState {
    /// All states in lifecycle order; the discriminant is the index.
    pub const ALL: [TaskState; 9] = [
        TaskState::Created,
        TaskState::Scheduled,
        TaskState::Deploying,
        TaskState::Initializing,
        TaskState::Running,
        TaskState::Finished,
        TaskState::Canceling,
        TaskState::Canceled,
        TaskState::Failed,
    ];

    /// Whether the task will never run again in this attempt.
    pub fn is_terminal(self) -> bool {
        matches!(self, TaskState::Finished | TaskState::Canceled | TaskState::Failed)
    }

    /// Flink's name for the state.
    pub fn word(self) -> &'static str {
        match self {
            TaskState::Created => "CREATED",
            TaskState::Scheduled => "SCHEDULED",
            TaskState::Deploying => "DEPLOYING",
            TaskState::Initializing => "INITIALIZING",
            TaskState::Running => "RUNNING",
            TaskState::Finished => "FINISHED",
            TaskState::Canceling => "CANCELING",
            TaskState::Canceled => "CANCELED",
            TaskState::Failed => "FAILED",
        }
    }
}

/// Why a task failed, in a form that crosses processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFailure {
    /// The kind of error.
    pub kind: ErrorKind,
    /// Vertex name.
    pub vertex: String,
    /// Parallel index, from 0.
    pub subtask: u32,
    /// Number of tasks of the vertex.
    pub parallelism: u32,
    /// What happened.
    pub message: String,
    /// Text of a backtrace, for a panic.
    pub backtrace: Option<String>,
    /// See [`Error::labels`].
    #[serde(default)]
    pub labels: Labels,
}

/// Maximum bytes per text of a truncated [`TaskFailure`].
pub const FAILURE_TEXT_BYTES_MAX: usize = 16 << 10;
const LABELS_MAX: usize = 8;

impl TaskFailure {
    /// Truncates texts that are too long for the failure log, and marks them as truncated.
    pub fn cut(mut self) -> Self {
        for text in [&mut self.vertex, &mut self.message].into_iter().chain(&mut self.backtrace) {
            if text.len() > FAILURE_TEXT_BYTES_MAX {
                let note = format!("... (cut: {} bytes in all)", text.len());
                text.truncate(text.floor_char_boundary(FAILURE_TEXT_BYTES_MAX - note.len()));
                text.push_str(&note);
            }
        }
        let fits = |(name, value): &(String, String)| name.len().max(value.len()) <= LABEL_BYTES_MAX;
        self.labels = self.labels.into_iter().filter(fits).take(LABELS_MAX).collect();
        self
    }

    /// The bytes that its texts add to a message.
    pub fn text_bytes(&self) -> usize {
        // A label has two pointers, and each of its texts up to a word of padding.
        let labels: usize = self.labels.iter().map(|(name, value)| name.len() + value.len() + 32).sum();
        self.vertex.len() + self.message.len() + self.backtrace.as_ref().map_or(0, String::len) + labels
    }

    /// The failure as an error that names vertex and subtask.
    pub fn to_error(&self) -> Error {
        let error = Error::new(self.kind, self.message.clone()).with_labels(self.labels.clone()).at(format!(
            "task '{}' (subtask {} of {})",
            self.vertex,
            u64::from(self.subtask) + 1,
            self.parallelism
        ));
        match &self.backtrace {
            Some(backtrace) => error.with_backtrace(backtrace.clone()),
            None => error,
        }
    }
}

/// Where a task runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The deployment.
    pub attempt: AttemptId,
    /// The slot.
    pub slot: SlotId,
}

/// A running task, as reported by a worker that reconnects to a coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningTask {
    /// The job.
    pub job: JobId,
    /// The deployment.
    pub attempt: AttemptId,
    /// The task's state.
    pub state: TaskState,
}

/// Where other workers' executors can reach this worker's executors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerHost {
    /// The worker.
    pub worker: WorkerId,
    /// `host:port`; empty in an embedded cluster.
    pub data_address: String,
}

/// From the coordinator to a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToWorker {
    /// Start these tasks. All placements of the tasks they exchange records with are in `peers`.
    Deploy {
        /// The job.
        job: JobId,
        /// The job's spec; the worker checks its program's fingerprint against the graph.
        spec: Arc<JobSpec>,
        /// The tasks to start.
        tasks: Vec<Placement>,
        /// Where every task of the job placed so far runs or ran; one list, shared by the messages to all workers.
        peers: Arc<[Placement]>,
        /// Every worker that `peers` names.
        hosts: Arc<[WorkerHost]>,
        /// The snapshot that the tasks start from.
        restore: Option<Arc<RestoreFrom>>,
    },
    /// Take a snapshot. Sent to every worker with tasks of the job: sources emit the barrier, finished tasks
    /// report their final state, and all learn where to write files.
    Checkpoint(CheckpointOrder),
    /// A snapshot completed, so sinks commit, or was aborted.
    CheckpointEnded {
        /// The job.
        job: JobId,
        /// The snapshot.
        checkpoint: u64,
        /// Whether it is complete.
        completed: bool,
        /// The deployments on the worker that took part.
        attempts: Vec<AttemptId>,
    },
    /// Prepare for tasks that may be deployed soon. Executors answer with [`PrefetchReport`]s, unless they are older.
    Prepare(PrepareOrder),
    /// Stop these tasks; each reports `Canceled` (or the terminal state it was in).
    Cancel {
        /// The job.
        job: JobId,
        /// The deployments to stop.
        attempts: Vec<AttemptId>,
    },
    /// The job has ended: drop its resources (spooled results, enumerators).
    Release {
        /// The job.
        job: JobId,
    },
}

/// A command from a leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The sending leader's term. A worker rejects terms older than the latest it has seen.
    pub term: u64,
    /// What to do.
    pub message: ToWorker,
}

/// Prepare for the tasks of a rescaled job while its current tasks still run. This only affects how fast they
/// start: they may be deployed elsewhere, or never.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrepareOrder {
    /// The job.
    pub job: JobId,
    /// The job's spec after the rescale.
    pub spec: Arc<JobSpec>,
    /// The tasks that are planned for the worker.
    pub tasks: Vec<Placement>,
    /// Every worker for which tasks are planned.
    pub hosts: Arc<[WorkerHost]>,
    /// The latest snapshot, which holds most of the state that the tasks will restore.
    pub restore: Option<Arc<RestoreFrom>>,
    /// If not 0, the coordinators' log does not know this order. An executor that it starts ends after so many
    /// milliseconds without another order.
    #[serde(default)]
    pub lease_ms: u64,
}

/// How far an executor has fetched the state of the tasks in a [`PrepareOrder`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrefetchReport {
    /// The job.
    pub job: JobId,
    /// The executor's worker.
    pub worker: WorkerId,
    /// The snapshot.
    pub checkpoint: u64,
    /// The progress.
    pub progress: PrefetchProgress,
}

/// The progress of fetching the files of one snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrefetchProgress {
    /// Bytes that the tasks need.
    pub total_bytes: u64,
    /// Those of them that the worker lacks.
    pub missing_bytes: u64,
    /// Whether nothing more will be fetched: all is there, or the cache is full.
    pub is_over: bool,
    /// Whether the snapshot could not be read, as when a newer one has replaced it.
    pub has_failed: bool,
}

/// What a leader asks and allows concerning a snapshot's storage. Older leaders say nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageHints {
    /// The first of the tasks writes a [marker](crate::snapshot::marker_name).
    pub wants_marker: bool,
    /// The leader keeps [early uploads](crate::snapshot::early_upload_name).
    pub keeps_early_uploads: bool,
}

/// What a task has learnt of a snapshot's storage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageFacts {
    /// The task has written its marker.
    pub has_marker: bool,
    /// The task's part failed because the storage is unavailable.
    pub is_outage: bool,
}

/// Take a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointOrder {
    /// The job.
    pub job: JobId,
    /// The barrier to emit.
    pub barrier: Barrier,
    /// The folder for this snapshot's exclusive files, as a path or URI.
    pub folder: String,
    /// The folder for files that later checkpoints may share; none for a snapshot that shares nothing.
    pub shared_folder: Option<String>,
    /// The deployments on the worker that take part.
    pub attempts: Vec<AttemptId>,
    /// The leader's part in the use of the folders.
    #[serde(default)]
    pub storage: StorageHints,
}

/// From a worker to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToCoordinator {
    /// A worker offers its slots.
    Register {
        /// The worker.
        worker: WorkerId,
        /// The worker's slots, and details for display.
        profile: WorkerProfile,
    },
    /// A task changed state.
    TaskState(TaskReport),
    /// A task's part of a snapshot.
    Snapshot(Box<SnapshotReport>),
    /// A task has finished except for its sinks' commits, and waits for a snapshot.
    SnapshotWanted {
        /// The job.
        job: JobId,
        /// The deployment.
        attempt: AttemptId,
    },
    /// The progress of a prefetch.
    Prefetch(PrefetchReport),
}

/// A report that the leader acknowledges once committed; resent in order until then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    /// A task changed state.
    Task(TaskReport),
    /// A [`LAST_SNAPSHOT`]; precedes the report that the task has finished.
    LastSnapshot(Box<SnapshotReport>),
}

impl Report {
    /// The attempt that the report is about.
    pub fn task(&self) -> (JobId, AttemptId) {
        match self {
            Report::Task(report) => (report.job, report.attempt),
            Report::LastSnapshot(report) => (report.job, report.attempt),
        }
    }
}

impl Report {
    /// The reports as task reports, unless a last snapshot is among them.
    pub fn of_tasks_alone(reports: &[Report]) -> Option<Vec<TaskReport>> {
        let task = |report: &Report| match report {
            Report::Task(report) => Some(report.clone()),
            Report::LastSnapshot(_) => None,
        };
        reports.iter().map(task).collect()
    }
}

impl From<TaskReport> for ToCoordinator {
    fn from(report: TaskReport) -> Self {
        ToCoordinator::TaskState(report)
    }
}

impl From<Report> for ToCoordinator {
    fn from(report: Report) -> Self {
        match report {
            Report::Task(report) => ToCoordinator::TaskState(report),
            Report::LastSnapshot(report) => ToCoordinator::Snapshot(report),
        }
    }
}

/// In a [`SnapshotReport`]: the task is about to finish, and this is its part of all future snapshots.
pub const LAST_SNAPSHOT: u64 = u64::MAX;

/// A task's part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotReport {
    /// The job.
    pub job: JobId,
    /// The deployment.
    pub attempt: AttemptId,
    /// The snapshot, or [`LAST_SNAPSHOT`].
    pub checkpoint: u64,
    /// For a [`LAST_SNAPSHOT`]: the newest snapshot that it does not cover. The task reports separate parts
    /// for snapshots up to that one; they take another route and may arrive later.
    pub handed_in: u64,
    /// The task's snapshot, or why it failed.
    pub result: std::result::Result<TaskSnapshot, String>,
    /// What the task has learnt of the storage.
    #[serde(default)]
    pub storage: StorageFacts,
}

impl SnapshotReport {
    /// Whether the report covers all future snapshots.
    pub fn is_last(&self) -> bool {
        self.checkpoint == LAST_SNAPSHOT
    }
}

/// A task changed state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskReport {
    /// The job.
    pub job: JobId,
    /// The deployment.
    pub attempt: AttemptId,
    /// The new state.
    pub state: TaskState,
    /// Set if the state is `Failed`.
    pub failure: Option<TaskFailure>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_texts_of_a_failure_lose_their_ends() {
        let failure = TaskFailure {
            kind: ErrorKind::UserCode,
            vertex: "map".into(),
            subtask: 0,
            parallelism: 1,
            message: "\u{20ac}".repeat(FAILURE_TEXT_BYTES_MAX),
            backtrace: Some("x".repeat(FAILURE_TEXT_BYTES_MAX)),
            labels: Default::default(),
        };
        let cut = failure.clone().cut();
        assert_eq!((&cut.vertex, &cut.backtrace), (&failure.vertex, &failure.backtrace));
        assert!(cut.message.len() <= FAILURE_TEXT_BYTES_MAX);
        assert!(cut.message.ends_with("\u{20ac}... (cut: 49152 bytes in all)"), "{}", cut.message);
    }
}
