//! A job's bounded exception history, shown to users.

use std::collections::VecDeque;

use flott_schema::control::TaskFailure;
use flott_schema::error::{Error, ErrorKind};
use flott_schema::ids::{AttemptId, WorkerId};

/// Why a job failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobFailure {
    /// A task failed.
    Task(TaskFailure),
    /// Not caused by a task: there were not enough slots.
    Job {
        /// Indicates who can act on the error.
        kind: ErrorKind,
        message: String,
    },
}

impl JobFailure {
    /// The error kind, which indicates who can act on it.
    pub fn kind(&self) -> ErrorKind {
        match self {
            JobFailure::Task(failure) => failure.kind,
            JobFailure::Job { kind, .. } => *kind,
        }
    }

    /// Appends to the message.
    pub(super) fn add(&mut self, text: &str) {
        match self {
            JobFailure::Task(failure) => failure.message.push_str(text),
            JobFailure::Job { message, .. } => message.push_str(text),
        }
    }

    /// The failure as an error. A task failure names its vertex and subtask.
    pub fn to_error(&self) -> Error {
        match self {
            JobFailure::Task(failure) => failure.to_error(),
            JobFailure::Job { kind, message } => Error::new(*kind, message.clone()),
        }
    }
}

/// Maximum failures kept besides the first. When a worker with many tasks is lost, the rest add nothing.
pub const CONCURRENT_FAILURES_MAX: usize = 100;

/// The failure of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTask {
    /// When the failure was recorded (milliseconds since 1970).
    pub at_ms: u64,
    pub attempt: AttemptId,
    /// `None` if the task was never placed.
    pub worker: Option<WorkerId>,
    pub failure: TaskFailure,
}

/// A failure that restarted or ended a job, with its concurrent failures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobException {
    /// When the failure was recorded (milliseconds since 1970).
    pub at_ms: u64,
    pub cause: JobFailure,
    /// The failed attempt; `None` if no task caused the failure.
    pub attempt: Option<AttemptId>,
    /// The worker that ran the attempt.
    pub worker: Option<WorkerId>,
    /// Whether the job was restarted.
    pub restarted: bool,
    /// Other tasks that failed before the job was up again; at most [`CONCURRENT_FAILURES_MAX`].
    pub concurrent: Vec<FailedTask>,
}

impl JobException {
    /// The first task is the cause. `failed` must not be empty.
    pub(super) fn of_tasks(mut failed: Vec<FailedTask>) -> Self {
        let FailedTask { at_ms, attempt, worker, failure } = failed.remove(0);
        failed.truncate(CONCURRENT_FAILURES_MAX);
        JobException {
            at_ms,
            cause: JobFailure::Task(failure),
            attempt: Some(attempt),
            worker,
            restarted: false,
            concurrent: failed,
        }
    }

    /// The failed tasks, for merging into another exception; `None` if no task caused this one.
    pub(super) fn as_concurrent(&self) -> Option<Vec<FailedTask>> {
        let (JobFailure::Task(failure), Some(attempt)) = (&self.cause, self.attempt) else { return None };
        let first = FailedTask { at_ms: self.at_ms, attempt, worker: self.worker, failure: failure.clone() };
        Some(std::iter::once(first).chain(self.concurrent.iter().cloned()).collect())
    }

    /// A failure not caused by a task.
    pub(super) fn of_job(at_ms: u64, cause: JobFailure) -> Self {
        JobException { at_ms, cause, attempt: None, worker: None, restarted: false, concurrent: Vec::new() }
    }

    pub(super) fn add(&mut self, failed: FailedTask) {
        if self.concurrent.len() < CONCURRENT_FAILURES_MAX {
            self.concurrent.push(failed);
        }
    }
}

/// A job's latest exceptions and the total count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExceptionHistory {
    pub(super) latest: VecDeque<JobException>,
    pub(super) total: u64,
}

impl ExceptionHistory {
    /// The retained exceptions, oldest first.
    pub fn latest(&self) -> impl DoubleEndedIterator<Item = &JobException> + ExactSizeIterator {
        self.latest.iter()
    }

    /// Number of exceptions, including dropped ones.
    pub fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn push(&mut self, exception: JobException, kept_max: usize) {
        self.total += 1;
        self.latest.push_back(exception);
        self.keep(kept_max);
    }

    /// Drops all but the latest `kept_max`.
    pub(super) fn keep(&mut self, kept_max: usize) {
        while self.latest.len() > kept_max {
            self.latest.pop_front();
        }
    }

    /// Adds concurrent failures to the latest exception.
    pub(super) fn add_concurrent(&mut self, failed: impl IntoIterator<Item = FailedTask>) {
        if let Some(latest) = self.latest.back_mut() {
            failed.into_iter().for_each(|failed| latest.add(failed));
        }
    }
}
