//! The routes of the API, and the ids in their paths.

use flott_schema::ids::{JobId, VertexId};
use flott_schema::job::ProgramDigest;

use super::error::ApiError;
use crate::machine::OperationId;

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Overview,
    Config,
    OpenApi,
    StopCluster,
    /// Flott extension: the coordinator group and membership changes.
    Coordinators,
    AddCoordinator,
    RemoveCoordinator(String),
    Prometheus,
    Datasets,
    Applications,
    Jobs,
    JobsOverview,
    JobsMetrics,
    /// Flott extension: job health.
    JobsHealth,
    /// `GET /jobs/trends`
    JobsTrends,
    Submit,
    /// Flott extension: a job that has ended, once more from a snapshot.
    Resubmit(JobId),
    /// Flott extensions: the outcome of a job's upgrade, what a client needs to plan one, and the way back.
    Upgrade(JobId),
    UpgradeBasis(JobId),
    Rollback(JobId),
    /// Flott extension: a sample of what an operator emits.
    Rows(JobId),
    /// Flott extensions: the status of a pipeline's tables, and the request to read one again.
    Tables(JobId),
    Resync(JobId),
    Job(JobId, JobPart),
    /// Flott extension: the piece of a job's result at a token.
    ResultPiece(JobId, u64),
    /// The snapshots of a job, and requests for them.
    Snapshots(JobId, SnapshotPart),
    /// Delete a savepoint.
    Dispose,
    /// The status of a disposal.
    Disposal(OperationId),
    CancelJob(JobId),
    /// Cancellation through proxies that allow only GET.
    CancelJobByGet(JobId),
    Vertex(JobId, VertexId, VertexPart),
    Workers,
    WorkersMetrics,
    Worker(String, ProcessPart),
    /// Flott extension: moves all jobs off a worker.
    DrainWorker(String),
    Coordinator(ProcessPart),
    Programs,
    UploadProgram,
    DeleteProgram(ProgramDigest),
    RunProgram(ProgramDigest),
    PlanProgram(ProgramDigest),
}

/// A job's sub-resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JobPart {
    Detail,
    Status,
    Config,
    Plan,
    Exceptions,
    Result,
    Accumulators,
    Metrics,
    /// Flott extension: vertex figures.
    Figures,
    /// Flott extension: metrics over time.
    Trends,
    CoordinatorConfig,
    CoordinatorEnvironment,
    Heartbeat,
    /// The job as a single-job Flink application.
    Application,
    ApplicationExceptions,
}

/// A job's snapshot sub-resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotPart {
    /// Flott extension: the snapshots that the job can be restored from.
    Retained,
    All,
    Config,
    Details(u64),
    SubtaskDetails(u64, VertexId),
    /// Trigger a snapshot.
    Checkpoint,
    Savepoint,
    /// Trigger a snapshot and stop the job.
    Stop,
    CheckpointStatus(OperationId),
    SavepointStatus(OperationId),
    /// The parallelism of the vertices.
    Requirements,
    /// Change the parallelism per vertex.
    Require,
    /// Set one parallelism for all vertices.
    Rescale,
    RescaleStatus(OperationId),
    /// Flott extension: the decisions of the adaptive scheduler and the autoscaler.
    Scaling,
}

/// A vertex's sub-resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VertexPart {
    Detail,
    SubtaskTimes,
    Workers,
    Backpressure,
    Watermarks,
    Metrics,
    /// Flott extension: subtask figures.
    Figures,
    OperatorMetrics,
    Accumulators,
    FlameGraph,
    SubtasksMetrics,
    SubtasksAccumulators,
    Subtask {
        subtask: u32,
        attempt: Option<u32>,
    },
    SubtaskAccumulators {
        subtask: u32,
        attempt: u32,
    },
    SubtaskMetrics(u32),
}

/// A process's sub-resources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProcessPart {
    Detail,
    Config,
    Environment,
    Metrics,
    ThreadDump,
    Logs,
    /// A log file by name; `None` for the main one.
    Log(Option<String>),
    Stdout,
}

fn unresolved(parameter: &str, text: &str) -> ApiError {
    ApiError::parameters(format!("Cannot resolve path parameter ({parameter}) from value \"{text}\"."))
}

/// Parses a job id.
pub(super) fn job_id(text: &str) -> Result<JobId, ApiError> {
    hex(text).map(JobId).ok_or_else(|| unresolved("jobid", text))
}

pub(super) fn vertex_id(text: &str) -> Result<VertexId, ApiError> {
    hex(text).map(VertexId).ok_or_else(|| unresolved("vertexid", text))
}

/// Parses a trigger id.
pub(super) fn operation_id(text: &str) -> Result<OperationId, ApiError> {
    hex(text).map(OperationId).ok_or_else(|| unresolved("triggerid", text))
}

/// 32 hex digits.
pub(super) fn hex(text: &str) -> Option<u128> {
    let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hex.then(|| u128::from_str_radix(text, 16).ok())?
}
