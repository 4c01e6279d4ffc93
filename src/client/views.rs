//! The parts of REST responses that this client reads. Field names follow Flink; fields that another version
//! omits get their defaults.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

/// Task counts by Flink state name (upper or lower case), plus `total`.
pub type TaskCounts = BTreeMap<String, u64>;

/// `GET /overview`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Overview {
    /// Registered workers.
    pub taskmanagers: u32,
    /// Their slots.
    pub slots_total: u32,
    /// Free slots.
    pub slots_available: u32,
    /// Jobs that have not ended.
    pub jobs_running: u32,
    pub jobs_finished: u32,
    pub jobs_cancelled: u32,
    pub jobs_failed: u32,
    /// The version of Flott.
    pub flott_version: String,
    /// Requested workers, if any are pending or fail to start.
    pub workers_on_demand: Option<WorkersOnDemand>,
}

/// Requested workers that have not registered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct WorkersOnDemand {
    /// Number of workers still expected.
    pub pending: u32,
    /// Why they are missing, if known.
    #[serde(default)]
    pub obstacle: Option<String>,
}

impl fmt::Display for WorkersOnDemand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let WorkersOnDemand { pending, obstacle } = self;
        match (pending, obstacle) {
            (0, Some(obstacle)) => write!(f, "{obstacle}"),
            (1, None) => write!(f, "1 worker was requested"),
            (1, Some(obstacle)) => write!(f, "1 worker was requested; {obstacle}"),
            (_, None) => write!(f, "{pending} workers were requested"),
            (_, Some(obstacle)) => write!(f, "{pending} workers were requested; {obstacle}"),
        }
    }
}

/// `GET /coordinators`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct Coordinators {
    /// The leader's id.
    pub leader: Option<String>,
    /// The highest term seen by any member.
    pub term: u64,
    /// The membership change in progress, as reported by the leader.
    pub change: Option<String>,
    /// The members.
    pub coordinators: Vec<CoordinatorView>,
}

/// An entry of [`Coordinators`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct CoordinatorView {
    /// Its id in the group.
    pub id: String,
    /// `host:port` of its control port.
    pub address: String,
    /// `host:port` of its REST API.
    pub rest_address: String,
    /// `LEADER`, `FOLLOWER`, `CANDIDATE`, `LEARNER`, `WAITING`, or `SILENT`.
    pub role: String,
    /// The latest term the member has seen.
    pub term: u64,
    /// Number of entries in its log.
    pub entries: u64,
    /// Number of the leader's entries that it has not applied.
    pub lag: Option<u64>,
    /// Why the member does not respond.
    pub failure: Option<String>,
}

/// `GET /jobs/overview`
#[derive(Clone, Debug, Default, Deserialize)]
pub struct JobsOverview {
    /// Every job the cluster knows.
    pub jobs: Vec<JobOverview>,
}

/// An entry of [`JobsOverview`].
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct JobOverview {
    /// Job id.
    pub jid: String,
    pub name: String,
    /// Flink's name for the job state.
    pub state: String,
    /// Submission time (milliseconds since 1970).
    pub start_time: i64,
    /// End time; -1 if the job has not ended.
    pub end_time: i64,
    /// Milliseconds from submission to the end, or to now.
    pub duration: i64,
    #[serde(default)]
    pub tasks: TaskCounts,
}

/// `GET /jobs/:id`
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct JobDetails {
    /// Job id.
    pub jid: String,
    pub name: String,
    /// Flink's name for the job state.
    pub state: String,
    /// `STREAMING` or `BATCH`.
    #[serde(default)]
    pub job_type: String,
    /// Submission time (milliseconds since 1970).
    pub start_time: i64,
    /// End time; -1 if the job has not ended.
    pub end_time: i64,
    /// Milliseconds from submission to the end, or to now.
    pub duration: i64,
    /// Its vertices, upstream first.
    pub vertices: Vec<VertexDetails>,
    /// When the job last entered each state (milliseconds since 1970); 0 if never.
    #[serde(default)]
    pub timestamps: BTreeMap<String, u64>,
    /// Set while the job waits for slots.
    #[serde(default)]
    pub slot_wait: Option<SlotWaitDetails>,
    /// Requested workers, while the job waits for slots.
    #[serde(default)]
    pub workers_on_demand: Option<WorkersOnDemand>,
}

/// A wait for slots.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SlotWaitDetails {
    /// Slots needed by the tasks that start next.
    pub slots_needed: u32,
}

impl JobDetails {
    /// The number of tasks in state `wanted`.
    pub fn tasks_in(&self, wanted: &str) -> u64 {
        self.vertices.iter().map(|vertex| count(&vertex.tasks, wanted)).sum()
    }

    /// The total number of tasks.
    pub fn task_count(&self) -> u64 {
        self.vertices.iter().map(|vertex| u64::from(vertex.parallelism)).sum()
    }
}

/// The number of tasks in a state.
pub fn count(tasks: &TaskCounts, state: &str) -> u64 {
    tasks.iter().filter(|(name, _)| name.eq_ignore_ascii_case(state)).map(|(_, count)| count).sum()
}

/// Whether a job state is terminal.
pub fn has_ended(state: &str) -> bool {
    matches!(state, "FINISHED" | "CANCELED" | "FAILED")
}

/// A vertex of [`JobDetails`].
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct VertexDetails {
    /// Vertex id.
    pub id: String,
    /// Its chain of operators.
    pub name: String,
    /// Number of its tasks.
    pub parallelism: u32,
    /// Number of key groups, which limits the number of tasks.
    #[serde(default, rename = "maxParallelism")]
    pub max_parallelism: u32,
    /// The aggregate state of the tasks.
    pub status: String,
    #[serde(default)]
    pub tasks: TaskCounts,
    #[serde(default)]
    pub metrics: IoMetrics,
}

/// Metrics of a vertex.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct IoMetrics {
    /// Records read from other tasks.
    pub read_records: u64,
    /// Records sent to other tasks.
    pub write_records: u64,
    /// Bytes read from other processes.
    pub read_bytes: u64,
    /// Bytes sent to other processes.
    pub write_bytes: u64,
    /// Busy time in milliseconds. Flink writes `"NaN"` if unknown.
    #[serde(deserialize_with = "number_or_zero")]
    pub accumulated_busy_time: f64,
}

fn number_or_zero<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    Ok(value.as_f64().unwrap_or(0.0))
}

/// `GET /jobs/:id/exceptions`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ExceptionHistory {
    /// The failures.
    pub exception_history: Exceptions,
}

/// The list in [`ExceptionHistory`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Exceptions {
    /// The latest first.
    pub entries: Vec<ExceptionEntry>,
}

/// A failure of a job.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ExceptionEntry {
    /// The error kind.
    pub exception_name: String,
    /// Its message and backtrace.
    pub stacktrace: String,
    /// Detection time (milliseconds since 1970).
    pub timestamp: i64,
    /// The task that failed.
    pub task_name: Option<String>,
}

/// `GET /taskmanagers`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Workers {
    /// The workers.
    pub taskmanagers: Vec<WorkerView>,
}

/// A worker.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct WorkerView {
    /// The worker's name.
    pub id: String,
    /// The worker's address.
    pub path: String,
    /// The port for records.
    pub data_port: u32,
    /// Total slots.
    pub slots_number: u32,
    pub free_slots: u32,
    /// The latest heartbeat (milliseconds since 1970).
    pub time_since_last_heartbeat: i64,
    /// The host.
    pub hardware: Hardware,
}

/// The host of a worker.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Hardware {
    /// Processor cores.
    pub cpu_cores: u32,
    /// Memory, bytes.
    pub physical_memory: u64,
    /// Free memory, bytes.
    pub free_memory: u64,
}

/// `GET /jars`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Programs {
    /// The stored programs.
    pub files: Vec<ProgramView>,
}

/// A stored program.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ProgramView {
    /// `<sha256>_<name>`
    pub id: String,
    pub name: String,
}

/// The response to `POST /jars/upload`.
#[derive(Clone, Debug, Deserialize)]
pub struct Uploaded {
    /// The path on the coordinator; its last component is the program id.
    pub filename: String,
}

/// The response to `POST /jobs`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Submitted {
    /// `/jobs/<id>`
    pub job_url: String,
}

/// A metric summed over the tasks of a vertex.
#[derive(Clone, Debug, Deserialize)]
pub struct MetricSum {
    /// The metric name.
    pub id: String,
    #[serde(default)]
    pub sum: f64,
}
