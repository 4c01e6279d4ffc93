//! Errors returned by handle calls.

use flott_schema::error::{Error, ErrorKind};
use flott_schema::ids::{JobId, WorkerId};
use flott_schema::job::ProgramDigest;

use crate::journal::LeaderAddresses;
use crate::machine::JobState;

/// Why a request to the coordinator failed.
#[derive(Debug, thiserror::Error)]
pub enum CoordinatorError {
    /// The graph cannot run; nothing was submitted.
    #[error("{0}")]
    Graph(Error),
    /// No such job, or it ended long ago and was evicted.
    #[error("there is no job {0}")]
    UnknownJob(JobId),
    /// The job id is already taken.
    #[error("job {0} already exists; submit under a new id")]
    DuplicateJob(JobId),
    /// A job names a program that was never stored, or was removed.
    #[error("there is no program {0}; upload it first")]
    UnknownProgram(ProgramDigest),
    /// A program that is still needed.
    #[error("program {digest} is needed by job {job}; cancel the job first")]
    ProgramInUse {
        digest: ProgramDigest,
        /// An open job that uses the program.
        job: JobId,
    },
    /// The request does not apply to an ended job.
    #[error("job {job} has already ended: it is {}", state.word())]
    JobEnded {
        job: JobId,
        /// The job's terminal state.
        state: JobState,
    },
    /// A worker cannot be accepted.
    #[error("worker {} cannot be registered: {reason}", .worker.0)]
    RefusedWorker { worker: WorkerId, reason: String },
    /// Another coordinator leads the group, or none does. A request made during a leader change may still
    /// have taken effect.
    #[error("this coordinator is not the leader; {}", leader_hint(.leader))]
    NotLeader {
        /// `None` during an election.
        leader: Option<LeaderAddresses>,
    },
    /// The commit queue is full; nothing was done.
    #[error("the coordinators' log is behind: {waiting} events are waiting to be committed; try again")]
    Busy {
        /// Queued events.
        waiting: usize,
    },
    /// Too large for one commit, most likely a job with a huge graph or settings; nothing was done.
    #[error(
        "{size_bytes} bytes are too many for an entry of the coordinators' log, which may have {max_bytes}; make the job \
         smaller: pass large settings in files, or split it into several jobs"
    )]
    TooLarge { size_bytes: usize, max_bytes: usize },
    /// The job keeps its parallelism.
    #[error("job {job} cannot be rescaled: {reason}")]
    NotRescaled { job: JobId, reason: String },
    /// The job is as it was.
    #[error("job {job} cannot be replaced: {reason}")]
    NotUpgraded { job: JobId, reason: String },
    /// A job of `flott apply` would run twice.
    #[error("job {0} has the same name, and is still open")]
    DuplicateName(JobId),
    /// A rescale is waiting for requested workers; retry it.
    #[error("job {job} waits for more workers before it is rescaled: {reason}")]
    AwaitsWorkers {
        job: JobId,
        /// Why the workers have not arrived yet.
        reason: String,
    },
    /// A rescale is waiting for the job's state to reach the new workers; retry it.
    #[error("job {job} keeps running until its state has reached the workers that need it")]
    AwaitsState { job: JobId },
    /// An error in snapshot storage or in the target location.
    #[error("{0}")]
    Storage(Error),
    /// The event cannot be serialized; nothing was done.
    #[error("it cannot be stored: {0}")]
    Unstorable(Error),
    /// The coordinator has stopped.
    #[error("the coordinator has stopped")]
    Stopped,
    /// The coordinator did not respond; the request may still take effect.
    #[error("the coordinator did not answer '{call}' within {timeout_ms} ms; it may still act on it")]
    Timeout {
        /// The name of the call.
        call: &'static str,
        timeout_ms: u64,
    },
}

impl CoordinatorError {
    /// The error kind, which indicates who can act on it.
    pub fn kind(&self) -> ErrorKind {
        match self {
            CoordinatorError::Graph(error) | CoordinatorError::Storage(error) => error.kind(),
            CoordinatorError::UnknownJob(_)
            | CoordinatorError::UnknownProgram(_)
            | CoordinatorError::ProgramInUse { .. }
            | CoordinatorError::DuplicateJob(_)
            | CoordinatorError::TooLarge { .. }
            | CoordinatorError::Unstorable(_)
            | CoordinatorError::NotRescaled { .. }
            | CoordinatorError::NotUpgraded { .. }
            | CoordinatorError::DuplicateName(_)
            | CoordinatorError::JobEnded { .. } => ErrorKind::BadInput,
            CoordinatorError::RefusedWorker { .. } => ErrorKind::BadInput,
            CoordinatorError::NotLeader { .. }
            | CoordinatorError::Busy { .. }
            | CoordinatorError::AwaitsWorkers { .. }
            | CoordinatorError::AwaitsState { .. }
            | CoordinatorError::Stopped
            | CoordinatorError::Timeout { .. } => ErrorKind::Io,
        }
    }

    /// Converts to the error type shared between crates.
    pub fn into_error(self) -> Error {
        match self {
            CoordinatorError::Graph(error) | CoordinatorError::Storage(error) => error,
            other => {
                let kind = other.kind();
                Error::from(other).with_kind(kind)
            }
        }
    }
}

fn leader_hint(leader: &Option<LeaderAddresses>) -> String {
    match leader {
        Some(leader) => format!("the leader is at {}", leader.control),
        None => "a leader election is in progress; try again".to_string(),
    }
}
