//! Task counters, and their summaries for display.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Instant;

use flott_dataflow::context::{AtomicI64Min, CommitMetrics, NamedCounters, OperatorMetrics};
use flott_schema::graph::{JobGraph, OperatorSpec, Vertex};
use flott_schema::ids::{AttemptId, JobId};
use flott_schema::stats::{CommitStats, LoadStats, OperatorStats, TaskStats};

use crate::key_sample::KeySample;
use crate::queue_meter::QueueMeter;
use crate::stacks::Running;

/// Adds to a counter.
#[inline]
pub(crate) fn add(counter: &AtomicU64, amount: usize) {
    counter.fetch_add(amount as u64, Ordering::Relaxed);
}

/// Traffic on the channels of one task; updated once per batch.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Bytes read from other executors.
    pub bytes_in: AtomicU64,
    /// Bytes sent to other executors.
    pub bytes_out: AtomicU64,
    /// Batches read.
    pub batches_in: AtomicU64,
    /// Batches sent.
    pub batches_out: AtomicU64,
    /// The input gate's meter; a source has none.
    pub(crate) queues: OnceLock<Arc<QueueMeter>>,
    /// One for each keyed output.
    pub(crate) key_samples: OnceLock<Vec<Arc<KeySample>>>,
    /// The fullest that an output's window has been since the pump last reset this.
    pub(crate) peak_fill_percent: AtomicUsize,
}

/// What a task waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Input.
    Idle,
    /// Output capacity.
    Backpressured,
    /// One of its own operators. This counts as backpressure too.
    Blocked,
}

const BACKPRESSURED: u64 = 1;
const BLOCKED: u64 = 2;

/// Counters of one task.
pub struct TaskMetrics {
    /// The task attempt.
    pub attempt: AttemptId,
    /// Its operators, upstream first.
    pub operators: Vec<(OperatorSpec, Arc<OperatorMetrics>)>,
    /// Records sent to other tasks, over all edges.
    pub records_sent: Arc<AtomicU64>,
    /// Batches and bytes over all channels.
    pub traffic: Arc<Traffic>,
    /// The combined watermark of the inputs; `i64::MIN` before the first.
    pub input_watermark_ms: AtomicI64Min,
    /// Time spent working, nanoseconds.
    pub busy_ns: AtomicU64,
    /// Nanoseconds spent waiting for input, excluding the current wait.
    pub idle_ns: AtomicU64,
    /// Nanoseconds spent backpressured, excluding the current wait.
    pub backpressured_ns: AtomicU64,
    /// Nanoseconds of those in which it was [`Wait::Blocked`].
    blocked_ns: AtomicU64,
    /// The start of the current wait in nanoseconds since `born`, above the bits [`BACKPRESSURED`] and [`BLOCKED`]. 0 if
    /// not waiting.
    waiting: AtomicU64,
    born: Instant,
    counters: Arc<NamedCounters>,
    pub(crate) running: Running,
}

impl TaskMetrics {
    /// Counters at zero.
    pub fn new(
        attempt: AttemptId,
        operators: Vec<(OperatorSpec, Arc<OperatorMetrics>)>,
        records_sent: Arc<AtomicU64>,
        counters: Arc<NamedCounters>,
        traffic: Arc<Traffic>,
    ) -> Self {
        TaskMetrics {
            attempt,
            operators,
            records_sent,
            traffic,
            input_watermark_ms: AtomicI64Min::default(),
            busy_ns: AtomicU64::new(0),
            idle_ns: AtomicU64::new(0),
            backpressured_ns: AtomicU64::new(0),
            blocked_ns: AtomicU64::new(0),
            waiting: AtomicU64::new(0),
            born: Instant::now(),
            counters,
            running: Running::default(),
        }
    }

    fn age_ns(&self, now: Instant) -> u64 {
        now.saturating_duration_since(self.born).as_nanos() as u64
    }

    /// Records the start of a wait.
    pub(crate) fn wait(&self, wait: Wait, now: Instant) {
        let bits = match wait {
            Wait::Idle => 0,
            Wait::Backpressured => BACKPRESSURED,
            Wait::Blocked => BACKPRESSURED | BLOCKED,
        };
        self.waiting.store(self.age_ns(now).max(1) << 2 | bits, Ordering::Relaxed);
    }

    /// What the task waits for now.
    #[cfg(target_os = "linux")]
    pub(crate) fn waits_for(&self) -> Option<Wait> {
        let waiting = self.waiting.load(Ordering::Relaxed);
        (waiting != 0).then_some(if waiting & BACKPRESSURED == 0 { Wait::Idle } else { Wait::Backpressured })
    }

    /// Ends the current wait, if any.
    pub(crate) fn waited(&self, now: Instant) {
        let waiting = self.waiting.load(Ordering::Relaxed);
        if waiting != 0 {
            // Clear before adding, so that a concurrent reader counts the wait at most once.
            self.waiting.store(0, Ordering::Relaxed);
            let counter = if waiting & BACKPRESSURED == 0 { &self.idle_ns } else { &self.backpressured_ns };
            let waited_ns = self.age_ns(now).saturating_sub(waiting >> 2);
            counter.fetch_add(waited_ns, Ordering::Release);
            if waiting & BLOCKED != 0 {
                self.blocked_ns.fetch_add(waited_ns, Ordering::Relaxed);
            }
        }
    }

    /// Idle and backpressured time in nanoseconds. Includes the current wait, so that a long stall shows
    /// while it lasts and not only when it ends.
    fn waits_ns(&self, now: Instant) -> [u64; 2] {
        let mut waits =
            [&self.idle_ns, &self.backpressured_ns].map(|counter| counter.load(Ordering::Acquire));
        let waiting = self.waiting.load(Ordering::Relaxed);
        if waiting != 0 {
            waits[(waiting & BACKPRESSURED) as usize] += self.age_ns(now).saturating_sub(waiting >> 2);
        }
        waits
    }

    /// Records the task has read; a source reads none.
    pub fn records_in(&self) -> u64 {
        self.operators.first().map_or(0, |(_, metrics)| metrics.records_in.load(Ordering::Relaxed))
    }

    /// Records sent to other tasks, excluding sink output.
    pub fn records_out(&self) -> u64 {
        self.records_sent.load(Ordering::Relaxed)
    }

    /// The current counters, in the form sent between processes.
    pub fn stats(&self, job: JobId) -> TaskStats {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let [idle_ns, backpressured_ns] = self.waits_ns(Instant::now());
        let operators = self.operators.iter().map(|(spec, metrics)| OperatorStats {
            operator: Some(spec.id),
            records_in: get(&metrics.records_in),
            records_out: get(&metrics.records_out),
            late_records_dropped: get(&metrics.late_records_dropped),
            undecodable_records: get(&metrics.undecodable_records),
            commits: (get(&metrics.commits.total) > 0).then(|| commits(&metrics.commits)),
            // Negative means unknown.
            pending_records: u64::try_from(metrics.pending_records.0.load(Ordering::Relaxed)).ok(),
            counters: self.counters.of(&spec.uid),
        });
        let watermark_ms = match self.traffic.queues.get() {
            Some(_) => self.input_watermark_ms.0.load(Ordering::Relaxed),
            // A source has no input, so its own counts.
            None => self
                .operators
                .iter()
                .map(|(_, metrics)| metrics.watermark_ms.0.load(Ordering::Relaxed))
                .fold(self.input_watermark_ms.0.load(Ordering::Relaxed), i64::max),
        };
        TaskStats {
            job,
            attempt: self.attempt,
            records_in: self.records_in(),
            records_out: self.records_out(),
            bytes_in: get(&self.traffic.bytes_in),
            bytes_out: get(&self.traffic.bytes_out),
            batches_in: get(&self.traffic.batches_in),
            batches_out: get(&self.traffic.batches_out),
            busy_ms: get(&self.busy_ns) / 1_000_000,
            idle_ms: idle_ns / 1_000_000,
            backpressured_ms: backpressured_ns / 1_000_000,
            input_watermark_ms: (watermark_ms > i64::MIN).then_some(watermark_ms),
            operators: operators.collect(),
            inputs: self.traffic.queues.get().map_or_else(Vec::new, |meter| meter.report(Instant::now())),
            load: self.load(),
        }
    }

    fn load(&self) -> LoadStats {
        let millis = |nanoseconds: &AtomicU64| nanoseconds.load(Ordering::Relaxed) / 1_000_000;
        let sinks =
            self.operators.iter().map(|(spec, metrics)| (spec.id, millis(&metrics.commits.waited_ns)));
        let samples = self.traffic.key_samples.get().into_iter().flatten();
        LoadStats {
            age_ms: self.born.elapsed().as_millis() as u64,
            blocked_ms: millis(&self.blocked_ns),
            slowest_sink: sinks
                .filter(|(_, waited_ms)| *waited_ms > 0)
                .max_by_key(|(_, waited_ms)| *waited_ms),
            frequent_keys: samples.filter_map(|sample| sample.most_frequent()).collect(),
        }
    }
}

fn commits(metrics: &CommitMetrics) -> CommitStats {
    let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    CommitStats {
        total: get(&metrics.total),
        successful: get(&metrics.successful),
        already_committed: get(&metrics.already_committed),
        retried: get(&metrics.retried),
        failed: get(&metrics.failed),
        pending: get(&metrics.pending),
    }
}

/// Sums over the tasks of a vertex.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VertexSummary {
    /// Vertex name.
    pub name: String,
    /// Number of tasks that have been deployed.
    pub tasks: usize,
    /// Records read.
    pub records_in: u64,
    /// Records emitted.
    pub records_out: u64,
    /// Records that a source read from external systems.
    pub source_records: u64,
    /// Records dropped as too late.
    pub late_records_dropped: u64,
    /// Records skipped as undecodable.
    pub undecodable_records: u64,
    /// Time spent working, nanoseconds.
    pub busy_ns: u64,
}

/// Counters of one job on one worker.
#[derive(Default)]
pub struct JobMetrics {
    tasks: Mutex<Vec<Arc<TaskMetrics>>>,
}

impl JobMetrics {
    /// Adds a task, replacing any earlier attempt.
    pub fn add(&self, task: Arc<TaskMetrics>) {
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        match tasks.iter_mut().find(|other| other.attempt.task == task.attempt.task) {
            Some(other) => *other = task,
            None => tasks.push(task),
        }
    }

    /// The counters of all tasks deployed so far.
    pub fn stats(&self, job: JobId) -> Vec<TaskStats> {
        self.tasks().iter().map(|task| task.stats(job)).collect()
    }

    /// The counters of the given attempts.
    pub fn stats_of(&self, job: JobId, attempts: &[AttemptId]) -> Vec<TaskStats> {
        let tasks = self.tasks();
        tasks.iter().filter(|task| attempts.contains(&task.attempt)).map(|task| task.stats(job)).collect()
    }

    /// The tasks deployed so far.
    pub fn tasks(&self) -> Vec<Arc<TaskMetrics>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Totals per vertex, in graph order.
    pub fn summary(&self, graph: &JobGraph) -> Vec<VertexSummary> {
        let tasks = self.tasks();
        graph.vertices.iter().map(|vertex| self.summarise(&tasks, vertex)).collect()
    }

    fn summarise(&self, tasks: &[Arc<TaskMetrics>], vertex: &Vertex) -> VertexSummary {
        let mut summary = VertexSummary { name: vertex.name.clone(), ..VertexSummary::default() };
        for task in tasks.iter().filter(|task| task.attempt.task.vertex == vertex.id) {
            summary.tasks += 1;
            summary.records_in += task.records_in();
            summary.records_out += task.records_out();
            if let (true, Some((_, head))) = (vertex.is_source, task.operators.first()) {
                summary.source_records += head.records_out.load(Ordering::Relaxed);
            }
            summary.busy_ns += task.busy_ns.load(Ordering::Relaxed);
            for (_, metrics) in &task.operators {
                summary.late_records_dropped += metrics.late_records_dropped.load(Ordering::Relaxed);
                summary.undecodable_records += metrics.undecodable_records.load(Ordering::Relaxed);
            }
        }
        summary
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flott_schema::ids::{TaskId, VertexId};

    use super::*;

    #[test]
    fn a_wait_counts_while_it_lasts_and_once() {
        let attempt =
            AttemptId { task: TaskId { vertex: VertexId(1), subtask: 0 }, job_epoch: 0, attempt: 0 };
        let metrics = TaskMetrics::new(attempt, Vec::new(), Arc::default(), Arc::default(), Arc::default());
        let at = |seconds| metrics.born + Duration::from_secs(seconds);
        let waits = |seconds| metrics.waits_ns(at(seconds)).map(|ns| ns / 1_000_000_000);
        metrics.wait(Wait::Backpressured, at(1));
        assert_eq!(waits(61), [0, 60]);
        metrics.waited(at(71));
        metrics.waited(at(72));
        assert_eq!(waits(100), [0, 70]);
        metrics.wait(Wait::Idle, at(100));
        assert_eq!(waits(105), [5, 70]);
        metrics.waited(at(110));
        assert_eq!(waits(111), [10, 70]);
    }
}
