//! Builds snapshot requests from a job's settings.

use std::collections::BTreeMap;

use flott_schema::config::options::CheckpointingMode;
use flott_schema::job::CheckpointSettings;
use flott_schema::snapshot::{Alignment, SnapshotKind};

use crate::machine::{CheckpointRequest, Purpose};

/// Builds a checkpoint request from the job's settings. `folder`: the job's checkpoint folder, or the
/// savepoint's folder.
pub fn checkpoint_request(
    settings: &CheckpointSettings,
    kind: SnapshotKind,
    folder: String,
) -> CheckpointRequest {
    let alignment = match settings.mode {
        CheckpointingMode::AtLeastOnce if !kind.is_savepoint() => Alignment::None,
        CheckpointingMode::ExactlyOnce if settings.unaligned && !kind.is_savepoint() => {
            Alignment::UnalignedAfter(u32::try_from(settings.aligned_timeout_ms).unwrap_or(u32::MAX))
        }
        _ => Alignment::Aligned,
    };
    let kind = match kind {
        SnapshotKind::Checkpoint if !settings.incremental => SnapshotKind::FullCheckpoint,
        kind => kind,
    };
    CheckpointRequest {
        kind,
        purpose: Purpose::GoOn,
        alignment,
        folder,
        operation: None,
        parallelism: BTreeMap::new(),
    }
}
