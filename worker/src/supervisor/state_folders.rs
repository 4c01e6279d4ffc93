//! Deletes the state that killed executors leave behind.
//!
//! An executor deletes its folder when it ends. After a kill, the folder's cache serves a successor. So the folder goes
//! once its job is released, or has had no executor here for a long time.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flott_runtime::state_folder_of;
use flott_schema::control::{PrepareOrder, ToWorker};
use flott_schema::ids::JobId;
use tokio::time::Instant;

/// How long a folder waits for another executor of its job.
const PATIENCE: Duration = Duration::from_secs(600);

/// The state folders of this worker's jobs.
#[derive(Debug, Default)]
pub(super) struct StateFolders {
    folders: BTreeMap<PathBuf, Folder>,
    /// Numbers the folders that are being deleted.
    discarded: u64,
}

#[derive(Debug)]
struct Folder {
    job: JobId,
    is_released: bool,
    used: Instant,
}

impl StateFolders {
    /// Notes an order. `default` holds the folders of jobs that configure no other.
    pub(super) fn note(&mut self, order: &ToWorker, default: &Path) {
        match order {
            ToWorker::Deploy { job, spec, tasks, .. }
            | ToWorker::Prepare(PrepareOrder { job, spec, tasks, .. }) => {
                let Some(first) = tasks.first() else { return };
                let folder = Folder { job: *job, is_released: false, used: Instant::now() };
                self.folders.insert(state_folder_of(*job, spec, default, first.slot.worker), folder);
            }
            ToWorker::Release { job } => {
                self.folders.values_mut().for_each(|folder| folder.is_released |= folder.job == *job);
            }
            ToWorker::Cancel { .. } | ToWorker::Checkpoint(_) | ToWorker::CheckpointEnded { .. } => {}
        }
    }

    /// Deletes the folders that are due, in the background.
    pub(super) fn sweep(&mut self, has_executor: impl Fn(JobId) -> bool) {
        let is_due = |_: &PathBuf, folder: &mut Folder| {
            let is_used = has_executor(folder.job);
            if is_used {
                folder.used = Instant::now();
            }
            !is_used && (folder.is_released || folder.used.elapsed() >= PATIENCE)
        };
        for (path, _) in self.folders.extract_if(.., is_due) {
            // Renamed first, so that a new executor of the job cannot lose its files.
            self.discarded += 1;
            let discarded = path.with_extension(format!("discarded-{}", self.discarded));
            if std::fs::rename(&path, &discarded).is_ok() {
                tokio::task::spawn_blocking(move || match std::fs::remove_dir_all(&discarded) {
                    Ok(()) => tracing::info!("{}: left behind by a killed executor; deleted", path.display()),
                    Err(error) => tracing::warn!("{}: cannot be deleted: {error}", discarded.display()),
                });
            }
        }
    }
}
