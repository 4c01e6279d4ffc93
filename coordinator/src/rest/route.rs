//! Which path means what.

use actix_web::http::Method;
use flott_schema::ids::{JobId, VertexId};
use flott_schema::job::ProgramDigest;

use super::error::ApiError;
use super::table::ENTRIES;
use crate::machine::OperationId;

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Overview,
    Config,
    OpenApi,
    StopCluster,
    /// Flott's own: the group of coordinators, and its changes.
    Coordinators,
    AddCoordinator,
    RemoveCoordinator(String),
    Prometheus,
    Datasets,
    Applications,
    Jobs,
    JobsOverview,
    JobsMetrics,
    /// Flott's own: what is wrong with which job.
    JobsHealth,
    /// `GET /jobs/trends`
    JobsTrends,
    Submit,
    Job(JobId, JobPart),
    /// The snapshots of a job, and requests for them.
    Snapshots(JobId, SnapshotPart),
    /// A savepoint is to be deleted.
    Dispose,
    /// What came of that.
    Disposal(OperationId),
    CancelJob(JobId),
    /// A way of cancelling that passes proxies which let nothing but GET through.
    CancelJobByGet(JobId),
    Vertex(JobId, VertexId, VertexPart),
    Workers,
    WorkersMetrics,
    Worker(String, ProcessPart),
    Coordinator(ProcessPart),
    Programs,
    UploadProgram,
    DeleteProgram(ProgramDigest),
    RunProgram(ProgramDigest),
    PlanProgram(ProgramDigest),
}

/// What of a job.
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
    /// Flott's own: what its vertices do.
    Figures,
    /// Flott's own: how its numbers went.
    Trends,
    CoordinatorConfig,
    CoordinatorEnvironment,
    Heartbeat,
    /// It as Flink's application of one job.
    Application,
    ApplicationExceptions,
}

/// What of the snapshots of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotPart {
    /// Flott's own: what a job can be started from again.
    Retained,
    All,
    Config,
    Details(u64),
    SubtaskDetails(u64, VertexId),
    /// One is to be taken.
    Checkpoint,
    Savepoint,
    /// One is to be taken with which the job ends.
    Stop,
    CheckpointStatus(OperationId),
    SavepointStatus(OperationId),
    /// The parallelism of the vertices.
    Requirements,
    /// They are to have another.
    Require,
    /// All are to have the same.
    Rescale,
    RescaleStatus(OperationId),
}

/// What of a vertex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VertexPart {
    Detail,
    SubtaskTimes,
    Workers,
    Backpressure,
    Watermarks,
    Metrics,
    /// Flott's own: what its subtasks do.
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

/// What of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProcessPart {
    Detail,
    Config,
    Environment,
    Metrics,
    ThreadDump,
    Logs,
    /// A log file by name; nothing: the main one.
    Log(Option<String>),
    Stdout,
}

/// Reads method and segments. A method that a path does not know is not found, as in Flink.
pub(super) fn route(method: &Method, segments: &[String]) -> Result<Route, ApiError> {
    let parts: Vec<&str> = segments.iter().map(String::as_str).collect();
    // A client that wants the head only gets what GET would answer.
    let asked = if *method == Method::HEAD { "GET" } else { method.as_str() };
    if let Some(route) = find(asked, &parts) {
        return route;
    }
    let others = ["GET", "POST", "PATCH", "DELETE", "PUT"];
    let known = others.into_iter().filter(|other| matches!(find(other, &parts), Some(Ok(_))));
    let known: Vec<&str> = known.collect();
    Err(ApiError::not_found(match (asked, known.as_slice()) {
        // As Flink, which looks for a page of its dashboard then.
        ("GET", []) => format!("Unable to load requested file /{}.", parts.join("/")),
        (_, []) => format!("Not found: /{}", parts.join("/")),
        (_, known) => format!("Not found: /{} answers {} only", parts.join("/"), known.join(" and ")),
    }))
}

fn find(method: &str, parts: &[&str]) -> Option<Result<Route, ApiError>> {
    let found = ENTRIES.iter().find(|entry| entry.method == method && entry.fits(parts));
    found.map(|entry| entry.read(parts))
}

fn unresolved(parameter: &str, text: &str) -> ApiError {
    ApiError::parameters(format!("Cannot resolve path parameter ({parameter}) from value \"{text}\"."))
}

/// The id of a job.
pub(super) fn job_id(text: &str) -> Result<JobId, ApiError> {
    hex(text).map(JobId).ok_or_else(|| unresolved("jobid", text))
}

pub(super) fn vertex_id(text: &str) -> Result<VertexId, ApiError> {
    hex(text).map(VertexId).ok_or_else(|| unresolved("vertexid", text))
}

/// The number of a request.
pub(super) fn operation_id(text: &str) -> Result<OperationId, ApiError> {
    hex(text).map(OperationId).ok_or_else(|| unresolved("triggerid", text))
}

/// 32 hex digits.
pub(super) fn hex(text: &str) -> Option<u128> {
    let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hex.then(|| u128::from_str_radix(text, 16).ok())?
}
