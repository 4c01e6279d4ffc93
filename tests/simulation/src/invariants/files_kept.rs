//! The newest checkpoint of a job can be restored at any time: it has its manifest, all its files, and parts of one deployment.
//! Nor is a file deleted that a pending checkpoint names, such as an early upload.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flott_coordinator::machine::CheckpointOutcome;
use flott_schema::snapshot::MANIFEST_FILE;
use flott_storage::{Storage, manifest};

use super::{Invariant, Latest, Seen};

#[derive(Default)]
pub struct FilesKept {
    latest: Latest,
    /// By the folder of their checkpoint.
    files: BTreeMap<String, Vec<PathBuf>>,
}

impl Invariant for FilesKept {
    fn name(&self) -> &'static str {
        "a checkpoint keeps the files that it needs"
    }

    fn check(&mut self, seen: Seen<'_>) -> Result<(), String> {
        let Some(state) = self.latest.state(seen) else { return Ok(()) };
        let open = state.open_jobs().filter_map(|job| state.job(job));
        for one in state.jobs().flat_map(|job| job.checkpoints().history()) {
            if let CheckpointOutcome::Failed { reason, .. } = &one.outcome
                && reason.contains("does not see the file")
            {
                return Err(format!("checkpoint {} has failed: {reason}", one.id));
            }
        }
        for folder in open.filter_map(|job| job.checkpoints().retained().next_back()).map(|one| &one.folder) {
            if !self.files.contains_key(folder) {
                self.files.insert(folder.clone(), files_of(folder)?);
            }
            if let Some(missing) = self.files[folder].iter().find(|file| !file.exists()) {
                return Err(format!("{} is gone", missing.display()));
            }
        }
        Ok(())
    }
}

fn files_of(folder: &str) -> Result<Vec<PathBuf>, String> {
    let manifest = Storage::open(folder)
        .and_then(|folder| manifest::read(&folder))
        .map_err(|error| error.to_string())?;
    let parts = manifest.tasks.iter().flat_map(|task| &task.operators).flat_map(|operator| &operator.keyed);
    let epochs: BTreeSet<&str> = parts.clone().map(|part| part.format.as_str()).collect();
    let tasks: u32 = manifest.vertices.iter().map(|vertex| vertex.parallelism).sum();
    if epochs.len() != 1 || parts.clone().count() != tasks as usize {
        return Err(format!(
            "{folder} has {} parts for {tasks} tasks, of the epochs {epochs:?}",
            parts.count()
        ));
    }
    let names = parts.flat_map(|part| &part.files).map(|file| file.path.as_str());
    Ok(names.chain([MANIFEST_FILE]).map(|name| Path::new(folder).join(name)).collect())
}
