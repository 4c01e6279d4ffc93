//! Coordinator metrics in the Prometheus text format, named as by Flink's Prometheus reporter.
//!
//! State metrics are computed per scrape, into a recorder that lasts for that response, so an evicted job
//! leaves no series behind.

use std::collections::BTreeMap;

use flott_schema::graph::ExecutionMode;
use metrics::{describe_gauge, gauge, with_local_recorder};
use metrics_exporter_prometheus::PrometheusBuilder;

use crate::machine::{ClusterState, JobRecord, JobState};
use crate::rest::checkpoint_metrics;

/// How long a failed job keeps its series.
const FAILED_SHOWN_MS: u64 = 24 * 3_600_000;

/// Cluster metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterNumbers {
    /// Registered workers.
    pub workers: u64,
    /// Workers that a launcher is starting.
    pub workers_pending: u64,
    pub slots_total: u64,
    /// Free slots.
    pub slots_available: u64,
    /// Jobs that have not ended.
    pub jobs_running: u64,
    /// Metrics of each of those jobs.
    pub jobs: Vec<JobNumbers>,
    /// The failed jobs among those that the cluster remembers.
    pub failed: Vec<FailedJob>,
}

/// A job that has ended by a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailedJob {
    pub id: String,
    pub name: String,
    pub failed_ms: u64,
    /// Whether a job of the same name was submitted after the failure.
    pub is_replaced: bool,
}

impl FailedJob {
    fn all(state: &ClusterState) -> Vec<Self> {
        let mut submitted: BTreeMap<&str, Option<u64>> = BTreeMap::new();
        for job in state.jobs() {
            let latest = submitted.entry(&job.graph().name).or_default();
            *latest = job.entered_ms(JobState::Created).max(*latest);
        }
        let failed = |job: &JobRecord| {
            let (name, failed_ms) = (job.graph().name.clone(), job.entered_ms(JobState::Failed)?);
            let is_replaced = submitted[name.as_str()] > Some(failed_ms);
            Some(FailedJob { id: job.id().to_string(), name, failed_ms, is_replaced })
        };
        state.jobs().filter(|job| job.state() == JobState::Failed).filter_map(failed).collect()
    }
}

/// When a job with periodic checkpoints is expected to complete the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckpointPace {
    /// The interval, or the minimum pause if that is longer.
    pub interval_ms: u64,
    /// When the last was completed; before the first, when the job was submitted.
    pub last_ms: u64,
}

impl CheckpointPace {
    fn of(job: &JobRecord) -> Option<Self> {
        let settings = &job.spec().settings.checkpoints;
        let interval_ms = settings.interval_ms.filter(|_| job.graph().mode == ExecutionMode::Streaming)?;
        let [completed, ..] = job.checkpoints().latest();
        let last_ms = completed.and_then(|last| last.ended_ms()).or(job.entered_ms(JobState::Created))?;
        Some(CheckpointPace { interval_ms: interval_ms.max(settings.min_pause_ms), last_ms })
    }
}

/// Job metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobNumbers {
    pub id: String,
    pub name: String,
    /// Flink's name for the state, in lower case.
    pub state: String,
    pub restarts: u64,
    pub tasks_running: u64,
    /// Total number of tasks.
    pub tasks: u64,
    /// Flink's checkpoint metrics.
    pub checkpoints: Vec<(&'static str, i64)>,
    pub pace: Option<CheckpointPace>,
    /// Scheduled savepoints that have failed in a row.
    pub savepoints_failed: u64,
    /// Workers that have stopped reporting, each with its number of tasks. Only the leader knows them.
    pub silent: Vec<(String, u32)>,
}

impl ClusterNumbers {
    /// Computes the metrics from the state.
    pub fn of(state: &ClusterState) -> Self {
        let open = state.jobs().filter(|job| !job.state().is_terminal());
        let jobs: Vec<JobNumbers> = open
            .map(|job| JobNumbers {
                id: job.id().to_string(),
                name: job.graph().name.clone(),
                state: job.state().word().to_lowercase(),
                restarts: job.restarts().into(),
                tasks_running: job.counts().of(flott_schema::control::TaskState::Running).into(),
                tasks: job.counts().total().into(),
                checkpoints: checkpoint_metrics(job.checkpoints()).to_vec(),
                pace: CheckpointPace::of(job),
                savepoints_failed: job.checkpoints().failed_scheduled().count() as u64,
                silent: Vec::new(),
            })
            .collect();
        ClusterNumbers {
            workers: state.workers().len() as u64,
            workers_pending: state.launches().pending().into(),
            failed: FailedJob::all(state),
            slots_total: state.slots().total().into(),
            slots_available: state.slots().free().into(),
            jobs_running: jobs.len() as u64,
            jobs,
        }
    }
}

/// Resource usage of this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessNumbers {
    /// Resident memory, bytes.
    pub resident_bytes: u64,
    /// CPU time since process start, milliseconds.
    pub cpu_ms: u64,
    pub threads: u64,
}

/// Page size and kernel clock ticks per second, as on every current Linux machine.
const PAGE_BYTES: u64 = 4_096;
const TICKS_PER_SECOND: u64 = 100;

impl ProcessNumbers {
    /// Reads `/proc`; zeros if it is unavailable.
    pub fn read() -> Self {
        let Ok(stat) = std::fs::read_to_string("/proc/self/stat") else { return Self::default() };
        // The parenthesized program name may contain anything; the numbers follow it.
        let Some((_, rest)) = stat.rsplit_once(')') else { return Self::default() };
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let number = |index: usize| fields.get(index).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
        ProcessNumbers {
            resident_bytes: number(21) * PAGE_BYTES,
            cpu_ms: (number(11) + number(12)) * 1_000 / TICKS_PER_SECOND,
            threads: number(17),
        }
    }
}

/// This coordinator's role and counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Own {
    /// Whether this coordinator is the leader.
    pub leads: bool,
    /// Callers rejected at the control port.
    pub callers_refused: u64,
    /// Failed attempts to delete obsolete snapshot files.
    pub deletions_failed: u64,
    /// Its clock, from which ages are computed.
    pub now_ms: u64,
}

/// The metrics of a task or of one of its operators.
#[derive(Clone, Debug, PartialEq)]
pub struct TaskSeries {
    /// `task` or `task_operator`; part of the metric names.
    pub scope: &'static str,
    /// Identify the job, task and worker.
    pub labels: Vec<(&'static str, String)>,
    /// Flink's names and the values.
    pub values: Vec<(String, f64)>,
}

/// Renders all metrics as text.
pub fn render(cluster: &ClusterNumbers, process: &ProcessNumbers, own: Own, tasks: &[TaskSeries]) -> String {
    let recorder = PrometheusBuilder::new().build_recorder();
    let rendered = recorder.handle();
    with_local_recorder(&recorder, || {
        let set = |name: &'static str, help: &'static str, value: u64| {
            describe_gauge!(name, help);
            gauge!(name).set(value as f64);
        };
        set("flink_jobmanager_numRegisteredTaskManagers", "registered workers", cluster.workers);
        set(
            "flink_jobmanager_numPendingTaskManagers",
            "workers that are being started",
            cluster.workers_pending,
        );
        set("flink_jobmanager_taskSlotsTotal", "slots of all workers", cluster.slots_total);
        set("flink_jobmanager_taskSlotsAvailable", "free slots of all workers", cluster.slots_available);
        set("flink_jobmanager_numRunningJobs", "jobs that are not over", cluster.jobs_running);
        set("flink_jobmanager_Status_JVM_Memory_Heap_Used", "resident memory, bytes", process.resident_bytes);
        set(
            "flink_jobmanager_Status_JVM_CPU_Time",
            "processor time, nanoseconds",
            process.cpu_ms * 1_000_000,
        );
        set("flink_jobmanager_Status_JVM_Threads_Count", "threads", process.threads);
        set("flott_coordinator_leader", "1 if this coordinator leads its group", u64::from(own.leads));
        set(
            "flott_coordinator_callers_refused",
            "callers that were rejected at the control port",
            own.callers_refused,
        );
        set(
            "flott_coordinator_snapshot_deletions_failed",
            "files of snapshots that could not be deleted, each time it was tried",
            own.deletions_failed,
        );
        set("flott_jobs_failed", "failed jobs that the cluster remembers", cluster.failed.len() as u64);
        describe_gauge!(
            "flott_job_failed",
            "1 for a day after a job failed, or until its name is submitted again"
        );
        describe_gauge!("flott_job_checkpoint_age_seconds", "since the last checkpoint, or the submission");
        describe_gauge!("flott_job_checkpoint_interval_seconds", "expected time between checkpoints");
        describe_gauge!("flott_job_scheduled_savepoints_failed", "since the last one that completed");
        describe_gauge!("flott_job_silent_tasks", "running tasks on which a worker has stopped reporting");
        for job in
            cluster.failed.iter().filter(|job| own.now_ms.saturating_sub(job.failed_ms) < FAILED_SHOWN_MS)
        {
            let labels = [("job_id", job.id.clone()), ("job_name", job.name.clone())];
            gauge!("flott_job_failed", &labels).set(f64::from(u8::from(!job.is_replaced)));
        }
        for job in &cluster.jobs {
            let labels = [("job_id", job.id.clone()), ("job_name", job.name.clone())];
            let of_job = |name: &'static str, value: u64| gauge!(name, &labels).set(value as f64);
            for state in ["created", "running", "restarting", "failing", "cancelling"] {
                let name = format!("flink_jobmanager_job_{state}State");
                gauge!(name, &labels).set(f64::from(u8::from(job.state == state)));
            }
            of_job("flink_jobmanager_job_numRestarts", job.restarts);
            of_job("flink_jobmanager_job_numRunningTasks", job.tasks_running);
            of_job("flink_jobmanager_job_numTasks", job.tasks);
            of_job("flott_job_scheduled_savepoints_failed", job.savepoints_failed);
            for (name, value) in &job.checkpoints {
                gauge!(format!("flink_jobmanager_job_{name}"), &labels).set(*value as f64);
            }
            if let Some(pace) = job.pace {
                let seconds = |name: &'static str, ms: u64| gauge!(name, &labels).set(ms as f64 / 1_000.0);
                seconds("flott_job_checkpoint_age_seconds", own.now_ms.saturating_sub(pace.last_ms));
                seconds("flott_job_checkpoint_interval_seconds", pace.interval_ms);
            }
            for (worker, tasks) in &job.silent {
                let labels = [labels[0].clone(), labels[1].clone(), ("tm_id", worker.clone())];
                gauge!("flott_job_silent_tasks", &labels).set(f64::from(*tasks));
            }
        }
        for series in tasks {
            for (name, value) in &series.values {
                gauge!(format!("flink_taskmanager_job_{}_{name}", series.scope), &series.labels).set(*value);
            }
        }
    });
    rendered.render()
}
