//! The records of upgrades: what is asked, how far it has come, and what a job has replaced.

use std::sync::Arc;

use flott_schema::ids::JobId;
use flott_schema::job::JobSpec;
use flott_schema::snapshot::RestoreFrom;

use super::checkpoint::CheckpointRequest;

/// How far an upgrade has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeStage {
    /// The old job is to stop with a snapshot.
    Stopping,
    /// The old job can take no snapshot. It is cancelled, and its last checkpoint serves.
    Cancelling,
    /// The successor has completed no checkpoint, and so has committed nothing.
    Trial,
    /// The successor is being cancelled.
    RollingBack,
    Done,
    /// The old program was started again, as the fallback.
    RolledBack,
    /// Nothing more is started. The old job runs on, unless it has ended otherwise.
    Abandoned,
}

impl UpgradeStage {
    pub fn is_over(self) -> bool {
        matches!(self, UpgradeStage::Done | UpgradeStage::RolledBack | UpgradeStage::Abandoned)
    }

    pub fn word(self) -> &'static str {
        match self {
            UpgradeStage::Stopping => "STOPPING",
            UpgradeStage::Cancelling => "CANCELLING",
            UpgradeStage::Trial => "TRIAL",
            UpgradeStage::RollingBack => "ROLLING_BACK",
            UpgradeStage::Done => "DONE",
            UpgradeStage::RolledBack => "ROLLED_BACK",
            UpgradeStage::Abandoned => "ABANDONED",
        }
    }
}

/// The replacement of a job by another, which takes over its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    pub job: JobId,
    pub successor: JobId,
    /// The id under which the old program goes on if the successor fails.
    pub fallback: JobId,
    /// The successor's, until it is submitted.
    pub spec: Option<Arc<JobSpec>>,
    /// The snapshot with which a healthy job ends.
    pub stop: CheckpointRequest,
    /// Whether the successor starts from the snapshot of the old job's own [`Predecessor`].
    pub rewinds: bool,
    pub drops_unclaimed: bool,
    pub trial_ms: u64,
    pub timeout_ms: u64,
    pub stage: UpgradeStage,
    /// When the stage began.
    pub since_ms: u64,
    /// What the successor has started from.
    pub snapshot: Option<RestoreFrom>,
    /// Why it is rolled back or abandoned.
    pub reason: String,
}

/// The job that another has replaced. It outlasts that job's record, for a rollback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Predecessor {
    pub job: JobId,
    pub spec: Arc<JobSpec>,
    /// Its last state. If that is `own`, the cluster deletes it once no rollback can need it.
    pub snapshot: Option<RestoreFrom>,
    /// The folder of such a snapshot of the job before, which the first checkpoint makes needless.
    pub superseded: Option<String>,
}

impl Predecessor {
    /// The folder of its snapshot, unless that is the user's.
    pub fn owned_folder(&self) -> Option<String> {
        self.snapshot.as_ref().filter(|snapshot| snapshot.own).map(|snapshot| snapshot.folder.clone())
    }
}
