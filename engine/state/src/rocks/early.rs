//! Uploads the output of a compaction before it takes effect, so that no checkpoint waits for it.
//!
//! The first checkpoint that names such a file takes it over. If that one is aborted, the file is deleted with it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::snapshot::{SnapshotFile, early_upload_name};
use flott_schema::sync::lock;
use flott_storage::Storage;

use super::native::OutputListener;
use crate::files;
use crate::place::OperatorFiles;

/// Files that are written longer before the next checkpoint are left to it: many will be merged again by then.
const LEAD: Duration = Duration::from_secs(60);

/// The early uploads of one database.
pub(super) struct EarlyUploads {
    place: Arc<OperatorFiles>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The shared directory, while the leader keeps early uploads there.
    shared: Option<Arc<str>>,
    /// When uploads begin; `None` after one has failed.
    from: Option<Instant>,
    /// By their names in the database. Their paths are names in the shared directory.
    files: BTreeMap<String, SnapshotFile>,
    is_closed: bool,
}

impl EarlyUploads {
    pub(super) fn new(place: Arc<OperatorFiles>) -> Self {
        EarlyUploads { place, state: Mutex::default() }
    }

    /// Called for each checkpoint, with its shared directory if its leader keeps early uploads. Deletes those that
    /// are of no use any more.
    pub(super) fn aim(&self, shared: Option<&str>) {
        let mut state = lock(&self.state);
        let (before, directory) = (state.shared.clone(), self.place.path("db"));
        let stays = before.as_deref() == shared && !state.is_closed;
        if !stays {
            state.shared = shared.filter(|_| !state.is_closed).map(Arc::from);
        }
        let interval = self.place.service.options.checkpoint_interval;
        state.from = interval.and_then(|interval| Instant::now().checked_add(interval.saturating_sub(LEAD)));
        let dead: Vec<_> =
            state.files.extract_if(.., |name, _| !stays || !directory.join(name).exists()).collect();
        if let Some(before) = before.filter(|_| !dead.is_empty()) {
            let delete = move || dead.iter().for_each(|(_, file)| files::abandon(&before, &file.path));
            // If the queue is full, the leader deletes them after the next deployment.
            drop(self.place.service.transfer.submit(delete));
        }
    }

    /// Hands a file over to a checkpoint that shares files in `shared`.
    pub(super) fn take(&self, shared: &str, name: &str) -> Option<SnapshotFile> {
        let mut state = lock(&self.state);
        if state.shared.as_deref() == Some(shared) { state.files.remove(name) } else { None }
    }

    /// Called when the task ends.
    pub(super) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.aim(None);
    }
}

impl OutputListener for EarlyUploads {
    fn written(&self, name: &str, path: &Path) {
        let service = &self.place.service;
        let is_large = path.metadata().is_ok_and(|file| file.len() > service.options.packed_file_bytes);
        let state = lock(&self.state);
        let is_due = state.from.is_some_and(|from| from <= Instant::now());
        let Some(shared) = state.shared.clone().filter(|_| is_large && is_due) else { return };
        drop(state);
        let unique = format!("{:016x}-{}.{name}", service.token, self.place.stem);
        let unique = early_upload_name(self.place.job_epoch, &unique);
        // The directory is not created: it is missing once the job has ended.
        let uploaded = Storage::open(&shared).and_then(|folder| folder.put_file(&unique, path));
        let mut state = lock(&self.state);
        match uploaded {
            Ok(file) if state.shared.as_ref().is_some_and(|now| Arc::ptr_eq(now, &shared)) => {
                state.files.insert(name.into(), file);
            }
            Ok(_) => {
                drop(state);
                files::abandon(&shared, &unique);
            }
            Err(error) => {
                tracing::debug!("the next checkpoint uploads {name}: {error}");
                state.from = None;
            }
        }
    }
}
