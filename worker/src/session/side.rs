//! Requests to a worker other than orders.

use std::time::Instant;

use flott_schema::answer::{FilePart, ProgramRun, ResultPiece};
use flott_schema::error::{Error, Result};
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::job::ProgramRef;
use flott_schema::stats::{LogFile, SampledStack, ThreadInfo, WorkerStats};
use futures_util::future::BoxFuture;

/// Handles coordinator requests other than orders.
pub trait WorkerSide: Send + Sync + 'static {
    /// The statistics for a heartbeat. Called on the session thread, so it must not block.
    fn stats(&self) -> WorkerStats;

    /// The statistics of tasks that have just ended, sent before their terminal reports. Same rules as
    /// [`Self::stats`], which is the default.
    fn last_stats(&self, tasks: &[(JobId, AttemptId)]) -> WorkerStats {
        let _ = tasks;
        self.stats()
    }

    /// The leader has answered a heartbeat, so no timeout takes this worker for lost before `until`. Replaces the last call.
    fn confirmed(&self, worker: WorkerId, until: Instant) {
        let _ = (worker, until);
    }

    /// Whether the worker wants its jobs moved elsewhere. The session ends once they have moved.
    fn is_leaving(&self) -> bool {
        false
    }

    /// The threads of the worker and its executors. May block.
    fn list_threads(&self) -> Vec<ThreadInfo> {
        Vec::new()
    }

    /// Samples the call stacks of tasks. The future must not block.
    fn sample_stacks(
        &self,
        job: JobId,
        tasks: Vec<AttemptId>,
    ) -> BoxFuture<'static, Result<Vec<SampledStack>>> {
        let _ = (job, tasks);
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Watches an operator's rows. Takes and returns JSON. The future must not block.
    fn sample_rows(&self, job: JobId, request: String) -> BoxFuture<'static, Result<String>> {
        let _ = (job, request);
        Box::pin(async { Err(Error::internal("this worker shows no rows")) })
    }

    /// The piece at `token` of a job's result. The future must not block.
    fn fetch_result(&self, job: JobId, token: u64) -> BoxFuture<'static, Result<ResultPiece>> {
        let _ = (job, token);
        Box::pin(async { Err(Error::internal("this worker serves no results")) })
    }

    /// The worker's log files. May block.
    fn list_logs(&self) -> Result<Vec<LogFile>>;

    /// Reads up to `length_max` bytes of a log file at `offset`. May block.
    fn read_log(&self, name: &str, offset: u64, length_max: u32) -> Result<FilePart>;

    /// Runs a stored program's main on this host as a client, which submits to `rest_address` or only returns
    /// its plan. The future is polled on the session thread, so it must not block; it is dropped if the
    /// caller stops waiting.
    fn run_program(
        &self,
        program: ProgramRef,
        rest_address: String,
        plan_only: bool,
    ) -> BoxFuture<'static, Result<ProgramRun>>;
}

/// Locates coordinators that may restart at another address.
pub trait Directory: std::fmt::Debug + Send + Sync {
    /// `host:port` of a control port, or `None` if unknown.
    fn find(&self) -> BoxFuture<'static, Option<String>>;
}
