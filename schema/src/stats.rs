//! Statistics that workers report about themselves and their tasks: for display, metrics and the autoscaler. They are
//! not replicated; the leader keeps the latest.

use serde::{Deserialize, Serialize};

use crate::ids::{AttemptId, JobId, OperatorId};

/// What a worker offers when it registers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerProfile {
    /// Unique among live workers: `worker.id`, or the worker's address plus a random part.
    pub name: String,
    /// The worker's host, for display.
    pub host: String,
    /// `host:port` where executors of other workers reach those of this one.
    pub data_address: String,
    /// Number of slots.
    pub slots: u32,
    /// Processor cores of the host.
    pub cores: u32,
    /// Memory of the host, bytes.
    pub memory_bytes: u64,
    /// Memory that each slot's share of an executor may take, bytes; 0: not limited.
    pub slot_memory_bytes: u64,
    /// Port of its Prometheus endpoint; 0: none.
    pub metrics_port: u16,
    /// The worker's Flott version.
    pub version: String,
}

/// Counters of one operator of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorStats {
    /// The operator; its name is in the job graph.
    pub operator: Option<OperatorId>,
    /// Records read.
    pub records_in: u64,
    /// Records emitted.
    pub records_out: u64,
    /// Records dropped as too late.
    pub late_records_dropped: u64,
    /// Records skipped as undecodable.
    pub undecodable_records: u64,
    /// Set for a sink that has had committables.
    pub commits: Option<CommitStats>,
    /// For a source: records available but not yet read, if known.
    pub pending_records: Option<u64>,
    /// All other metrics. Workers and coordinators show them without knowing their names.
    pub counters: Vec<NamedCounter>,
}

/// A metric that its operator names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedCounter {
    pub name: String,
    pub value: u64,
}

/// Counters of committables of one task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitStats {
    /// Prepared, or restored from a snapshot.
    pub total: u64,
    /// Committed.
    pub successful: u64,
    /// Found to be already committed.
    pub already_committed: u64,
    /// Retried attempts.
    pub retried: u64,
    /// Abandoned.
    pub failed: u64,
    /// Currently awaiting commit.
    pub pending: u64,
}

/// Counters of one task since it was deployed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskStats {
    /// The job.
    pub job: JobId,
    /// The deployment.
    pub attempt: AttemptId,
    /// Records read from other tasks.
    pub records_in: u64,
    /// Records sent to other tasks.
    pub records_out: u64,
    /// Bytes read from executors of other workers.
    pub bytes_in: u64,
    /// Bytes sent to executors of other workers.
    pub bytes_out: u64,
    /// Batches read.
    pub batches_in: u64,
    /// Batches sent.
    pub batches_out: u64,
    /// Time spent working.
    pub busy_ms: u64,
    /// Time spent waiting for input.
    pub idle_ms: u64,
    /// Time spent waiting for output capacity.
    pub backpressured_ms: u64,
    /// The combined watermark of the inputs, epoch milliseconds; `None` before the first.
    pub input_watermark_ms: Option<i64>,
    /// Its operators, upstream first.
    pub operators: Vec<OperatorStats>,
    /// Its input queues, one for each pipelined edge.
    pub inputs: Vec<InputStats>,
    pub load: LoadStats,
}

/// What tells whether more tasks would help.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadStats {
    /// The age of the task when it was measured; 0 from an older program.
    pub age_ms: u64,
    /// The part of the backpressured time in which the task waited for its own operators, such as a lookup or a sink.
    pub blocked_ms: u64,
    /// The sink that has waited longest for its external system, and for how many milliseconds.
    pub slowest_sink: Option<(OperatorId, u64)>,
    pub frequent_keys: Vec<FrequentKey>,
}

/// The most frequent key in a sample of the recent records that a task sent over an edge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrequentKey {
    /// Index of the edge in the graph.
    pub edge: u32,
    /// As JSON; a long one is abbreviated.
    pub key: String,
    pub percent: u8,
}

/// A task's input queue for one edge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputStats {
    /// Index of the edge in the graph.
    pub edge: u32,
    /// How long recent batches waited in the queue, microseconds.
    pub wait_us: u64,
    /// How much of its credit the fullest channel uses.
    pub fill_percent: u8,
}

/// A call stack sampled from tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SampledStack {
    /// Functions, the outermost first.
    pub frames: Vec<String>,
    /// Whether the thread was running rather than waiting.
    pub on_cpu: bool,
    /// Number of samples.
    pub count: u32,
}

impl TaskStats {
    /// The statistics of a task that has done nothing yet.
    pub fn new(job: JobId, attempt: AttemptId) -> Self {
        TaskStats {
            job,
            attempt,
            records_in: 0,
            records_out: 0,
            bytes_in: 0,
            bytes_out: 0,
            batches_in: 0,
            batches_out: 0,
            busy_ms: 0,
            idle_ms: 0,
            backpressured_ms: 0,
            input_watermark_ms: None,
            operators: Vec::new(),
            inputs: Vec::new(),
            load: LoadStats::default(),
        }
    }
}

/// A worker's current resource usage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerUsage {
    /// Resident memory of the worker's own process, bytes.
    pub resident_bytes: u64,
    /// Resident memory of its executors, bytes.
    pub executors_resident_bytes: u64,
    /// Memory free on the host, bytes.
    pub host_free_bytes: u64,
    /// Processor time of the worker and its executors, milliseconds.
    pub cpu_ms: u64,
    /// Number of live executors.
    pub executors: u32,
}

/// The statistics sent with a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerStats {
    /// The worker.
    pub usage: WorkerUsage,
    /// The worker's running tasks, and those that ended since the last heartbeat.
    pub tasks: Vec<TaskStats>,
}

/// A log file that a process keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    /// File name without folder.
    pub name: String,
    /// Bytes.
    pub size: u64,
    /// Modification time, epoch milliseconds.
    pub modified_ms: u64,
}

/// A thread of a process, as the kernel sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadInfo {
    /// The process.
    pub process: u32,
    /// The executor's job; `None` for the worker or coordinator itself.
    pub job: Option<JobId>,
    /// The kernel's thread id.
    pub id: u32,
    /// Its name, of which the kernel keeps 15 bytes.
    pub name: String,
    /// The kernel's state letter: `R` running, `S` sleeping, `D` waiting for disk.
    pub state: String,
    /// Processor time, milliseconds.
    pub cpu_ms: u64,
    /// The kernel function in which the thread waits; empty if none or not reported.
    pub waits_in: String,
}

/// Kernel clock ticks per second, on every machine that Linux runs on today.
const TICKS_PER_SECOND: u64 = 100;

impl ThreadInfo {
    /// Reads `/proc/PROCESS/task/ID/stat` and `wchan`.
    pub fn parse(process: u32, job: Option<JobId>, stat: &str, wchan: &str) -> Option<Self> {
        // The name is in parentheses and may contain anything.
        let (front, rest) = stat.rsplit_once(')')?;
        let (id, name) = front.split_once(" (")?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let ticks = |at: usize| fields.get(at)?.parse::<u64>().ok();
        Some(ThreadInfo {
            process,
            job,
            id: id.trim().parse().ok()?,
            name: name.to_owned(),
            state: (*fields.first()?).to_owned(),
            cpu_ms: (ticks(11)? + ticks(12)?) * 1_000 / TICKS_PER_SECOND,
            waits_in: if wchan.trim() == "0" { String::new() } else { wchan.trim().to_owned() },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_is_read_whatever_its_name() {
        let stat = "77 (slot 1) (x) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20";
        let thread = ThreadInfo::parse(7, None, stat, "futex_wait").unwrap();
        assert_eq!((thread.id, thread.name.as_str(), thread.state.as_str()), (77, "slot 1) (x", "S"));
        assert_eq!((thread.cpu_ms, thread.waits_in.as_str()), (2_000, "futex_wait"));
        assert_eq!(ThreadInfo::parse(7, None, stat, "0").unwrap().waits_in, "");
        assert_eq!(ThreadInfo::parse(7, None, "77 (cut) S 1", ""), None);
    }
}
