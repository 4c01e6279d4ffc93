//! Heartbeat statistics: process resource usage, and the task statistics that executors report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::graph::JobGraph;
use flott_schema::ids::{AttemptId, JobId, TaskId, WorkerId};
use flott_schema::samples::TaskSamples;
use flott_schema::stats::{TaskStats, WorkerStats, WorkerUsage};
use flott_schema::sync::lock;

use crate::supervisor::machine::ExecutorNumber;

/// Maximum ended tasks whose final statistics await a heartbeat.
const ENDED_MAX: usize = 10_000;

/// Executors report every second. Statistics older than this say nothing about the present.
const STALE_AFTER_MS: u64 = 10_000;

/// Shared statistics; cheap to clone.
#[derive(Clone)]
pub struct Statistics(Arc<Mutex<Numbers>>);

/// An executor's resource usage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutorUsage {
    /// Its process id.
    pub process: u32,
    /// Its job.
    pub job: JobId,
    /// Resident memory in bytes.
    pub resident_bytes: u64,
    /// CPU time in milliseconds.
    pub cpu_ms: u64,
}

/// All statistics at one point in time.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// Resource usage of the processes.
    pub usage: WorkerUsage,
    /// Usage per executor.
    pub executors: Vec<ExecutorUsage>,
    /// Slots held by executors.
    pub slots_used: u32,
    /// Jobs, each with its local tasks.
    pub jobs: Vec<(Arc<JobGraph>, Vec<TaskSamples>)>,
    /// The time on the clock of the samples.
    pub now_ms: u64,
}

impl Snapshot {
    /// Whether a task's executor still reports on it.
    pub fn is_current(&self, task: &TaskSamples) -> bool {
        self.now_ms.saturating_sub(task.latest.at_ms) <= STALE_AFTER_MS
    }
}

impl Default for Statistics {
    fn default() -> Self {
        Statistics(Arc::new(Mutex::new(Numbers {
            started: Instant::now(),
            usage: WorkerUsage::default(),
            executors: Vec::new(),
            slots_used: 0,
            jobs: BTreeMap::new(),
            tasks: BTreeMap::new(),
            reported: BTreeSet::new(),
            ended: Vec::new(),
            lease: None,
        })))
    }
}

struct Numbers {
    started: Instant,
    usage: WorkerUsage,
    executors: Vec<ExecutorUsage>,
    slots_used: u32,
    /// The tasks' job graphs, for display.
    jobs: BTreeMap<JobId, Arc<JobGraph>>,
    tasks: BTreeMap<ExecutorNumber, BTreeMap<TaskId, TaskSamples>>,
    /// The executors that have reported since the last heartbeat.
    reported: BTreeSet<ExecutorNumber>,
    /// Task statistics of exited executors, kept until read once.
    ended: Vec<TaskStats>,
    /// This worker's id, and until when the last heartbeat keeps it registered.
    lease: Option<(WorkerId, Instant)>,
}

impl Numbers {
    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl Statistics {
    pub(super) fn note_lease(&self, worker: WorkerId, until: Instant) {
        lock(&self.0).lease = Some((worker, until));
    }

    /// What is left of the lease. An executor that was started under an earlier id has been replaced, and gets none.
    pub(super) fn lease(&self, worker: WorkerId) -> Duration {
        let own = lock(&self.0).lease.filter(|(holder, _)| *holder == worker);
        own.map_or(Duration::ZERO, |(_, until)| until.saturating_duration_since(Instant::now()))
    }

    /// Records an executor's statistics for some or all of its tasks.
    pub fn note_tasks(&self, executor: ExecutorNumber, tasks: Vec<TaskStats>) {
        let mut numbers = lock(&self.0);
        let at_ms = numbers.now_ms();
        numbers.reported.insert(executor);
        let known = numbers.tasks.entry(executor).or_default();
        for stats in tasks {
            match known.get_mut(&stats.attempt.task) {
                Some(samples) => samples.note(stats, at_ms),
                None => drop(known.insert(stats.attempt.task, TaskSamples::new(stats, at_ms))),
            }
        }
    }

    /// Registers a job whose tasks will run here.
    pub fn note_job(&self, job: JobId, graph: Arc<JobGraph>) {
        lock(&self.0).jobs.insert(job, graph);
    }

    /// Removes a job that has ended.
    pub fn forget_job(&self, job: JobId) {
        lock(&self.0).jobs.remove(&job);
    }

    /// Updates resource usage and the number of slots in use.
    pub fn set_usage(&self, usage: WorkerUsage, executors: Vec<ExecutorUsage>, slots_used: u32) {
        let mut numbers = lock(&self.0);
        numbers.usage = usage;
        numbers.executors = executors;
        numbers.slots_used = slots_used;
    }

    /// Returns all statistics, for metrics.
    pub fn snapshot(&self) -> Snapshot {
        let numbers = lock(&self.0);
        let mut by_job: BTreeMap<JobId, Vec<TaskSamples>> = BTreeMap::new();
        for samples in numbers.tasks.values().flat_map(BTreeMap::values) {
            by_job.entry(samples.latest.value.job).or_default().push(samples.clone());
        }
        let named = |(job, tasks)| Some((numbers.jobs.get(&job)?.clone(), tasks));
        Snapshot {
            usage: numbers.usage.clone(),
            executors: numbers.executors.clone(),
            slots_used: numbers.slots_used,
            jobs: by_job.into_iter().filter_map(named).collect(),
            now_ms: numbers.now_ms(),
        }
    }

    /// Removes an executor that is gone.
    pub fn forget(&self, executor: ExecutorNumber) {
        let mut numbers = lock(&self.0);
        numbers.reported.remove(&executor);
        if let Some(tasks) = numbers.tasks.remove(&executor) {
            numbers.ended.extend(tasks.into_values().map(|samples| samples.latest.value));
            numbers.ended.truncate(ENDED_MAX);
        }
    }

    /// Takes the statistics for a heartbeat. A report is forwarded once: the leader dates it by its arrival,
    /// so a repetition would make a frozen executor look alive.
    pub fn take(&self) -> WorkerStats {
        let mut numbers = lock(&self.0);
        let mut tasks = std::mem::take(&mut numbers.ended);
        let reported = std::mem::take(&mut numbers.reported);
        let known =
            reported.iter().filter_map(|executor| numbers.tasks.get(executor)).flat_map(BTreeMap::values);
        tasks.extend(known.map(|samples| samples.latest.value.clone()));
        WorkerStats { usage: numbers.usage.clone(), tasks }
    }

    /// The known statistics of the given tasks.
    pub fn of(&self, tasks: &[(JobId, AttemptId)]) -> WorkerStats {
        let numbers = lock(&self.0);
        let of_task = |(job, attempt): &(JobId, AttemptId)| {
            let of_executors = numbers.tasks.values().filter_map(|tasks| tasks.get(&attempt.task));
            let mut known = of_executors.map(|samples| &samples.latest.value).chain(&numbers.ended);
            known.find(|stats| stats.job == *job && stats.attempt == *attempt).cloned()
        };
        WorkerStats { usage: numbers.usage.clone(), tasks: tasks.iter().filter_map(of_task).collect() }
    }
}

/// Resource usage of this worker process and its executors, according to the kernel. Unreadable values count
/// as zero.
pub fn usage(executors: &[(u32, JobId)]) -> (WorkerUsage, Vec<ExecutorUsage>) {
    let own = std::process::id();
    let (resident_bytes, own_cpu_ms) = process_usage(own).unwrap_or_default();
    let mut usage = WorkerUsage {
        resident_bytes,
        cpu_ms: own_cpu_ms,
        host_free_bytes: flott_runtime::memory::host_line("MemAvailable:").unwrap_or(0),
        executors: executors.len() as u32,
        ..WorkerUsage::default()
    };
    let mut each = Vec::with_capacity(executors.len());
    for (process, job) in executors {
        let Some((resident_bytes, cpu_ms)) = process_usage(*process) else { continue };
        usage.executors_resident_bytes += resident_bytes;
        usage.cpu_ms += cpu_ms;
        each.push(ExecutorUsage { process: *process, job: *job, resident_bytes, cpu_ms });
    }
    (usage, each)
}

/// Host memory in bytes; 0 if unknown.
pub fn host_memory_bytes() -> u64 {
    flott_runtime::memory::host_line("MemTotal:").unwrap_or(0)
}

/// Resident bytes and CPU milliseconds.
fn process_usage(process: u32) -> Option<(u64, u64)> {
    let memory = std::fs::read_to_string(format!("/proc/{process}/statm")).ok()?;
    let pages: u64 = memory.split_whitespace().nth(1)?.parse().ok()?;
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The second field is the program's name in brackets, which may hold anything; user and system time are
    // fields 14 and 15.
    let mut behind_name = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let ticks: u64 = behind_name.next()?.parse::<u64>().ok()? + behind_name.next()?.parse::<u64>().ok()?;
    // SAFETY: sysconf has no preconditions.
    let (page_bytes, ticks_per_second) =
        unsafe { (libc::sysconf(libc::_SC_PAGESIZE), libc::sysconf(libc::_SC_CLK_TCK)) };
    let (page_bytes, ticks_per_second) =
        (u64::try_from(page_bytes).ok()?, u64::try_from(ticks_per_second).ok()?.max(1));
    Some((pages * page_bytes, ticks * 1000 / ticks_per_second))
}

#[cfg(test)]
mod tests {
    use flott_schema::ids::VertexId;

    use super::*;

    #[test]
    fn the_kernel_counts_this_process() {
        let (usage, executors) = usage(&[(std::process::id(), JobId(1)), (u32::MAX, JobId(2))]);
        assert_eq!(executors.iter().map(|executor| executor.job).collect::<Vec<_>>(), [JobId(1)]);
        assert!(usage.resident_bytes > 1 << 20);
        assert!(usage.executors_resident_bytes > 1 << 20);
        assert!(usage.host_free_bytes > 0 && host_memory_bytes() > usage.host_free_bytes);
        assert_eq!(usage.executors, 2);
    }

    #[test]
    fn the_last_numbers_of_an_executor_that_is_gone_are_read_once() {
        let statistics = Statistics::default();
        let (first, second) = (stats(0, 5), stats(1, 9));
        statistics.note_tasks(ExecutorNumber(1), vec![first.clone()]);
        statistics.note_tasks(ExecutorNumber(1), vec![stats(1, 8)]);
        statistics.note_tasks(ExecutorNumber(1), vec![second.clone()]);
        assert_eq!(statistics.take().tasks, [first.clone(), second.clone()]);
        statistics.forget(ExecutorNumber(1));
        assert_eq!(statistics.take().tasks, [first, second]);
        assert_eq!(statistics.take().tasks, []);
    }

    #[test]
    fn an_executor_that_says_nothing_new_is_not_repeated() {
        let statistics = Statistics::default();
        statistics.note_tasks(ExecutorNumber(1), vec![stats(0, 5)]);
        statistics.note_tasks(ExecutorNumber(2), vec![stats(1, 5)]);
        assert_eq!(statistics.take().tasks.len(), 2);
        statistics.note_tasks(ExecutorNumber(2), vec![stats(1, 5)]);
        assert_eq!(statistics.take().tasks, [stats(1, 5)]);
    }

    #[test]
    fn tasks_that_have_ended_are_found_by_job_and_attempt() {
        let statistics = Statistics::default();
        let (first, second) = (stats(0, 5), stats(1, 9));
        statistics.note_tasks(ExecutorNumber(1), vec![first.clone()]);
        statistics.note_tasks(ExecutorNumber(2), vec![second.clone()]);
        let of = |job, attempt| statistics.of(&[(JobId(job), attempt)]).tasks;
        assert_eq!(of(1, second.attempt), std::slice::from_ref(&second));
        assert_eq!(of(2, second.attempt), []);
        assert_eq!(of(1, AttemptId { attempt: 7, ..second.attempt }), []);
        statistics.forget(ExecutorNumber(1));
        assert_eq!(of(1, first.attempt), std::slice::from_ref(&first));
        assert_eq!(statistics.take().tasks, [first, second], "what was looked up is sent again");
    }

    fn stats(subtask: u32, records_in: u64) -> TaskStats {
        let task = TaskId { vertex: VertexId(1), subtask };
        let attempt = AttemptId { task, job_epoch: 0, attempt: 0 };
        TaskStats { records_in, ..TaskStats::new(JobId(1), attempt) }
    }
}
