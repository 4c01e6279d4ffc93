//! The schedule of a job's savepoints, and their retention.

use std::time::Duration;

use flott_schema::snapshot::MANIFEST_FILE;

use super::settings::SavepointSchedule;
use crate::machine::{ClusterState, JobRecord, JobState};

impl SavepointSchedule {
    pub fn is_due(&self, job: &JobRecord, now_ms: u64) -> bool {
        let last_ms = job.scheduled_savepoints().last().map(|last| last.triggered_ms);
        let since_ms = last_ms.or(job.entered_ms(JobState::Created)).unwrap_or(now_ms);
        Duration::from_millis(now_ms.saturating_sub(since_ms)) >= self.interval
            && job.checkpoints().pending().all(|one| !one.kind.is_savepoint())
            && job.snapshot_obstacle().is_none()
    }

    /// The oldest savepoint beyond the retained ones that no job may still have to restore.
    pub fn expired(&self, state: &ClusterState, job: &JobRecord) -> Option<String> {
        let kept = job.scheduled_savepoints();
        let excess = if self.retained == 0 { 0 } else { kept.len().saturating_sub(self.retained) };
        // A folder has many spellings, but its name is unique.
        let is_needed = |folder: &str| {
            let open = state.open_jobs().filter_map(|job| state.job(job));
            let mut restores = open
                .filter(|job| job.checkpoints().retained().len() == 0)
                .flat_map(|job| &job.spec().restore);
            restores.any(|restore| name(&restore.folder) == name(folder))
        };
        kept[..excess].iter().find(|one| !is_needed(&one.folder)).map(|one| one.folder.clone())
    }
}

fn name(folder: &str) -> Option<&str> {
    folder.rsplit('/').find(|part| !part.is_empty() && *part != MANIFEST_FILE)
}
