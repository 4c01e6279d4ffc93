//! Per-task snapshot details for users. They are lost on a leader change.

use std::collections::BTreeMap;

use flott_schema::ids::{OperatorId, TaskId};
use flott_schema::snapshot::SnapshotTimes;

/// A task's part of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartDetails {
    /// When the part arrived (milliseconds since 1970).
    pub at_ms: u64,
    /// The task's snapshot statistics.
    pub times: SnapshotTimes,
    /// Whether the task had finished.
    pub finished: bool,
}

/// Per-task details of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckpointDetails {
    pub id: u64,
    /// The tasks that have acknowledged.
    pub parts: BTreeMap<TaskId, PartDetails>,
    /// State size per operator, summed over these tasks.
    pub operator_bytes: BTreeMap<OperatorId, u64>,
}
