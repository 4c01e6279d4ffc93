//! Deletes the state that executors leave behind.
//!
//! An executor that ends leaves its snapshot cache, which serves the successor of an upgrade. One that is killed leaves
//! all of its folder, which serves the job's next executor. So a folder goes soon after its job is released, or once
//! the job has had no executor here for a long time.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flott_runtime::state_folder_of;
use flott_schema::control::{PrepareOrder, ToWorker};
use flott_schema::ids::JobId;
use tokio::time::Instant;

/// How long a folder waits for another executor of its job.
const PATIENCE: Duration = Duration::from_secs(600);
/// An upgrade releases a job and deploys its successor at once, so the two orders arrive within this time.
const HANDOVER: Duration = Duration::from_secs(2);
/// How long a successor gets to fetch its program and link the copies.
const INHERITANCE: Duration = Duration::from_secs(60);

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
    /// When the job came here, if it has started from a snapshot.
    restored: Option<Instant>,
    released: Option<Instant>,
    used: Instant,
}

impl StateFolders {
    /// Notes an order. `default` holds the folders of jobs that configure no other.
    pub(super) fn note(&mut self, order: &ToWorker, default: &Path, now: Instant) {
        match order {
            ToWorker::Deploy { job, spec, tasks, .. }
            | ToWorker::Prepare(PrepareOrder { job, spec, tasks, .. }) => {
                let Some(first) = tasks.first() else { return };
                let path = state_folder_of(*job, spec, default, first.slot.worker);
                self.used(path, *job, spec.restore.is_some(), now);
            }
            ToWorker::Release { job } => self.release(*job, now),
            ToWorker::Cancel { .. } | ToWorker::Checkpoint(_) | ToWorker::CheckpointEnded { .. } => {}
        }
    }

    fn used(&mut self, path: PathBuf, job: JobId, restores: bool, now: Instant) {
        let restored = self.folders.get(&path).map_or(restores.then_some(now), |known| known.restored);
        self.folders.insert(path, Folder { job, restored, released: None, used: now });
    }

    fn release(&mut self, job: JobId, now: Instant) {
        for folder in self.folders.values_mut().filter(|folder| folder.job == job) {
            folder.released.get_or_insert(now);
        }
    }

    /// Forgets the folders that nobody needs any more, and returns them.
    fn take_due(&mut self, has_executor: impl Fn(JobId) -> bool, now: Instant) -> Vec<PathBuf> {
        let open = self.folders.values().filter(|folder| folder.released.is_none());
        let heirs =
            Vec::from_iter(open.filter_map(|folder| folder.restored).filter(|at| now - *at < INHERITANCE));
        let is_inherited = |released: Instant| {
            now - released < HANDOVER
                || heirs.iter().any(|at| released.max(*at) - released.min(*at) < HANDOVER)
        };
        let is_due = |_: &PathBuf, folder: &mut Folder| {
            let is_used = has_executor(folder.job);
            if is_used {
                folder.used = now;
            }
            !is_used
                && folder.released.map_or(now - folder.used >= PATIENCE, |released| !is_inherited(released))
        };
        self.folders.extract_if(.., is_due).map(|(path, _)| path).collect()
    }

    /// Deletes the folders that are due, in the background.
    pub(super) fn sweep(&mut self, has_executor: impl Fn(JobId) -> bool, now: Instant) {
        for path in self.take_due(has_executor, now) {
            // Renamed first, so that a new executor of the job cannot lose its files.
            self.discarded += 1;
            let discarded = path.with_extension(format!("discarded-{}", self.discarded));
            if std::fs::rename(&path, &discarded).is_ok() {
                tokio::task::spawn_blocking(move || delete(&discarded));
            }
        }
    }

    /// Deletes all folders. Called when the worker ends, after its executors.
    pub(super) fn close(&self) {
        self.folders.keys().for_each(|path| delete(path));
    }
}

fn delete(folder: &Path) {
    if let Err(error) = std::fs::remove_dir_all(folder)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!("{}: cannot be deleted: {error}", folder.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which the folder of a job goes that is released at second 10, if another comes at `next`.
    fn deleted_at(next: u64, restores: bool) -> Option<u64> {
        let (mut folders, began) = (StateFolders::default(), Instant::now());
        folders.used("old".into(), JobId(1), true, began);
        (0..1_000).find(|second| {
            let now = began + Duration::from_secs(*second);
            // Later deployments of the same job prolong nothing.
            if *second >= next {
                folders.used("new".into(), JobId(2), restores, now);
            }
            if *second == 10 {
                folders.release(JobId(1), now);
            }
            folders.take_due(|job| job == JobId(2) || *second < 10, now) == [PathBuf::from("old")]
        })
    }

    #[test]
    fn a_released_folder_waits_only_for_a_job_that_may_be_its_successor() {
        assert_eq!([9, 10, 11].map(|next| deleted_at(next, true)), [69, 70, 71].map(Some));
        assert_eq!([deleted_at(10, false), deleted_at(5, true), deleted_at(13, true)], [Some(12); 3]);
    }
}
