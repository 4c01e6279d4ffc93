//! Unreplicated data on workers and tasks: heartbeat statistics, and on-demand worker queries.
//!
//! The REST API reads through these traits, so that it depends on neither the control port nor the worker
//! link. The state machine never reads this data.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::answer::ResultPiece;
use flott_schema::error::{Error, Result};
use flott_schema::ids::{AttemptId, JobId, TaskId, WorkerId};
use flott_schema::job::ProgramRef;
use flott_schema::stats::{LogFile, SampledStack, TaskStats, ThreadInfo, WorkerUsage};
use futures_util::future::BoxFuture;

pub use flott_schema::answer::{FilePart, ProgramRun};
pub use flott_schema::samples::{Sample, TaskSamples};

/// Workers report every second. Statistics older than this say nothing about the present.
const STALE_AFTER_MS: u64 = 10_000;

/// Whether something last heard at `at_ms` has missed so many heartbeats that its figures must not be shown.
pub fn is_stale(at_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(at_ms) > STALE_AFTER_MS
}

/// The records that a source task has read, however many vertices it sends them to.
pub(crate) fn source_records(stats: &TaskStats) -> u64 {
    stats.operators.first().map_or(0, |source| source.records_out)
}

/// Reads the latest statistics from memory, without blocking.
pub trait ReadStats: Send + Sync {
    /// A worker's resource usage at its last heartbeat; `None` before the first.
    fn worker(&self, worker: WorkerId) -> Option<Sample<WorkerUsage>>;

    /// The statistics of a job's tasks. Those of jobs that have ended may be gone.
    fn tasks(&self, job: JobId) -> BTreeMap<TaskId, TaskSamples>;

    /// Lends the statistics to `reader`, where that is cheaper than copying them. `reader` must not block.
    fn look(&self, job: JobId, reader: &mut dyn FnMut(&BTreeMap<TaskId, TaskSamples>)) {
        reader(&self.tasks(job));
    }

    /// Drops the statistics of all other jobs.
    fn retain(&self, _jobs: &BTreeSet<JobId>) {}
}

/// Queries workers for data that only they have. Every call has its own timeout.
pub trait AskWorkers: Send + Sync {
    /// The log files a worker keeps.
    fn list_logs(&self, worker: WorkerId) -> BoxFuture<'static, Result<Vec<LogFile>>>;

    /// Reads at most `length_max` bytes of a log file from `offset`.
    fn read_log(
        &self,
        worker: WorkerId,
        name: String,
        offset: u64,
        length_max: u32,
    ) -> BoxFuture<'static, Result<FilePart>>;

    /// The threads of the worker and its executors; empty if it does not report them.
    fn list_threads(&self, worker: WorkerId) -> BoxFuture<'static, Result<Vec<ThreadInfo>>> {
        let _ = worker;
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Samples the call stacks of tasks that run on the worker, for some seconds.
    fn sample_stacks(
        &self,
        worker: WorkerId,
        job: JobId,
        tasks: Vec<AttemptId>,
    ) -> BoxFuture<'static, Result<Vec<SampledStack>>> {
        let _ = (job, tasks);
        Box::pin(async move { Err(not_connected(worker)) })
    }

    /// Watches the rows of an operator on the worker, for a moment. Takes and returns JSON.
    fn sample_rows(
        &self,
        worker: WorkerId,
        job: JobId,
        request: String,
    ) -> BoxFuture<'static, Result<String>> {
        let _ = (job, request);
        Box::pin(async move { Err(not_connected(worker)) })
    }

    /// Fetches the piece at `token` of a job's result, which acknowledges those before it.
    fn fetch_result(
        &self,
        worker: WorkerId,
        job: JobId,
        token: u64,
    ) -> BoxFuture<'static, Result<ResultPiece>> {
        let _ = (job, token);
        Box::pin(async move { Err(not_connected(worker)) })
    }

    /// Runs a stored program's main on the worker's host, as a client would; it submits to `rest_address`.
    fn run_program(
        &self,
        worker: WorkerId,
        program: ProgramRef,
        rest_address: String,
        plan_only: bool,
    ) -> BoxFuture<'static, Result<ProgramRun>>;
}

/// For the embedded cluster, whose workers send no statistics and answer no queries.
#[derive(Clone, Copy, Debug, Default)]
pub struct Silent;

impl ReadStats for Silent {
    fn worker(&self, _: WorkerId) -> Option<Sample<WorkerUsage>> {
        None
    }

    fn tasks(&self, _: JobId) -> BTreeMap<TaskId, TaskSamples> {
        BTreeMap::new()
    }
}

impl AskWorkers for Silent {
    fn list_logs(&self, worker: WorkerId) -> BoxFuture<'static, Result<Vec<LogFile>>> {
        Box::pin(async move { Err(not_connected(worker)) })
    }

    fn read_log(&self, worker: WorkerId, _: String, _: u64, _: u32) -> BoxFuture<'static, Result<FilePart>> {
        Box::pin(async move { Err(not_connected(worker)) })
    }

    fn run_program(
        &self,
        worker: WorkerId,
        _: ProgramRef,
        _: String,
        _: bool,
    ) -> BoxFuture<'static, Result<ProgramRun>> {
        Box::pin(async move { Err(not_connected(worker)) })
    }
}

fn not_connected(worker: WorkerId) -> Error {
    Error::new(
        flott_schema::error::ErrorKind::Io,
        format!("worker {} runs in this process and cannot be queried", worker.0),
    )
}
