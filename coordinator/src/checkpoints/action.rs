//! Plain data: the ledger's actions, their results, and the time.
//!
//! Callers: everything in this crate. Not allowed here: a decision.

use flott_schema::control::ToWorker;
use flott_schema::ids::{JobId, WorkerId};
use flott_schema::snapshot::Manifest;

use crate::machine::Event;

/// Monotonic and wall-clock time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds since an arbitrary start.
    pub clock_ms: u64,
    /// Milliseconds since 1970.
    pub wall_ms: u64,
}

/// A side effect to perform.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Propose the event to the journal.
    Propose(Event),
    /// Write the manifest of a snapshot into its folder; [`Ledger::stored`](super::Ledger::stored) follows.
    Store {
        job: JobId,
        checkpoint: u64,
        /// The snapshot's folder.
        folder: String,
        manifest: Box<Manifest>,
        /// The markers that tasks have written. If this is set, all files are looked for in remote storage too.
        markers: Option<Vec<String>>,
    },
    /// Send an order that the log does not know. It is dropped if the worker is away.
    Order(WorkerId, Box<ToWorker>),
    /// Delete unneeded files; failures are reported to [`Ledger::not_deleted`](super::Ledger::not_deleted).
    Delete(Deletion),
    /// Scan the previous leader's files; [`Ledger::surveyed`](super::Ledger::surveyed) follows.
    Survey(Survey),
}

/// Why a snapshot has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub reason: String,
    pub cause: Cause,
}

/// What a failure means for the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The storage is unavailable.
    Outage,
    /// The leader does not see the tasks' files.
    Unseen,
    Other,
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Failure { reason, cause: Cause::Other }
    }
}

/// Files to delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deletion {
    /// The owning job.
    pub job: Option<JobId>,
    /// Single files.
    pub files: Vec<String>,
    /// Folders to delete recursively.
    pub trees: Vec<String>,
    /// The job's claimed snapshot, deleted with the files that only it references.
    pub claimed: Option<Box<ClaimedSnapshot>>,
    /// A folder to delete if it is empty.
    pub empty_folder: Option<String>,
}

/// Another job's snapshot that this job now owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimedSnapshot {
    pub folder: String,
}

impl Deletion {
    /// Whether there is nothing to delete.
    pub fn is_empty(&self) -> bool {
        let Deletion { job: _, files, trees, claimed, empty_folder } = self;
        files.is_empty() && trees.is_empty() && claimed.is_none() && empty_folder.is_none()
    }
}

/// A request to scan a job's checkpoint storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    pub job: JobId,
    /// The job's checkpoint folder.
    pub folder: String,
    /// Id and folder of each retained checkpoint.
    pub retained: Vec<(u64, String)>,
}

/// The result of a survey.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Surveyed {
    /// The shared files that each checkpoint references; `None` if a manifest was unreadable.
    pub manifests: Option<Vec<(u64, Vec<String>)>>,
    /// Names of the files in the shared folder.
    pub files: Vec<String>,
    /// Ids of the checkpoints that have a folder.
    pub folders: Vec<u64>,
}
