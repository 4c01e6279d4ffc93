//! What workers tell about themselves and their tasks: numbers for people and metrics, never facts to decide by. They are
//! not replicated; the leader keeps the latest.

use serde::{Deserialize, Serialize};

use crate::ids::{AttemptId, JobId, OperatorId};

/// What a worker offers when it registers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerProfile {
    /// Its name, unique among workers that live: `worker.id`, or made of its address and a random part.
    pub name: String,
    /// The host it runs on, for people.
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
    /// Version of its Flott.
    pub version: String,
}

/// Counters of one operator of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorStats {
    /// The operator; its name stands in the job graph.
    pub operator: Option<OperatorId>,
    /// Records read.
    pub records_in: u64,
    /// Records emitted.
    pub records_out: u64,
    /// Records dropped as too late.
    pub late_records_dropped: u64,
    /// Records skipped as undecodable.
    pub undecodable_records: u64,
    /// Of a sink that has had something to commit.
    pub commits: Option<CommitStats>,
    /// Of a source that knows it: records that are there and not read yet.
    pub pending_records: Option<u64>,
}

/// Counters of committables of one task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitStats {
    /// Prepared, or found in a snapshot.
    pub total: u64,
    /// Committed.
    pub successful: u64,
    /// Found to be committed.
    pub already_committed: u64,
    /// Attempts that were repeated.
    pub retried: u64,
    /// Given up.
    pub failed: u64,
    /// Those that are open now.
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
    /// Time spent waiting for room in the outputs.
    pub backpressured_ms: u64,
    /// The combined watermark of the inputs (milliseconds since 1970); nothing before the first.
    pub input_watermark_ms: Option<i64>,
    /// Its operators, upstream first.
    pub operators: Vec<OperatorStats>,
    /// Its input queues, one for each pipelined edge.
    pub inputs: Vec<InputStats>,
}

/// The queue of one edge in front of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputStats {
    /// Index of the edge in the graph.
    pub edge: u32,
    /// How long recent batches have waited in it, microseconds.
    pub wait_us: u64,
    /// How much of its credit the fullest channel uses.
    pub fill_percent: u8,
}

/// A call stack in which tasks were found.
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
    /// Those of a task that has done nothing yet.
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
        }
    }
}

/// What a worker uses at a moment.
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
    /// Number of executors that live.
    pub executors: u32,
}

/// What comes with a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerStats {
    /// The worker.
    pub usage: WorkerUsage,
    /// The tasks that run on it, and those that ended since the last heartbeat.
    pub tasks: Vec<TaskStats>,
}

/// A log file that a process keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    /// File name without folder.
    pub name: String,
    /// Bytes.
    pub size: u64,
    /// When it was written last (milliseconds since 1970).
    pub modified_ms: u64,
}

/// A thread of a process, as the kernel sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadInfo {
    /// The process.
    pub process: u32,
    /// The job whose executor it is; nothing: it is the worker or the coordinator itself.
    pub job: Option<JobId>,
    /// The kernel's number for the thread.
    pub id: u32,
    /// Its name, of which the kernel keeps 15 bytes.
    pub name: String,
    /// The kernel's letter for what it does: `R` runs, `S` waits, `D` waits for a disk.
    pub state: String,
    /// Processor time, milliseconds.
    pub cpu_ms: u64,
    /// The function of the kernel in which it waits; empty: in none, or it is not told.
    pub waits_in: String,
}

/// Ticks of the kernel's clock in a second, on every machine that Linux runs on today.
const TICKS_PER_SECOND: u64 = 100;

impl ThreadInfo {
    /// Reads `/proc/PROCESS/task/ID/stat` and `wchan`.
    pub fn parse(process: u32, job: Option<JobId>, stat: &str, wchan: &str) -> Option<Self> {
        // The name stands in brackets and may hold anything.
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
