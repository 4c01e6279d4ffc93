//! Files that are written but not yet synced to disk.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flott_dataflow::snapshot::Background;
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use super::folders::{failed, sync_folder};
use crate::fs::OutputFile;

/// Limit on pending files, since each stays open; above it all are synced immediately. Exceeds a writer's
/// open-file limit, so the files of a barrier never reach it.
const WAITING_MAX: usize = 320;
/// Bytes of remote files that may wait for their upload; beyond that the writer uploads them itself.
const STAGED_BYTES_MAX: u64 = 1 << 30;

/// A writer's unsynced files and their folders. A snapshot waits for the sync on another thread.
///
/// After a failed sync the disk contents are unknown: no snapshot completes, and the task fails at the next
/// barrier.
#[derive(Clone, Default)]
pub struct Unsynced(Arc<SyncState>);

#[derive(Default)]
struct SyncState {
    waiting: Mutex<UnsyncedFiles>,
    /// Held during a sync: a later snapshot includes an earlier one's files, so it waits for their sync.
    at_work: Mutex<()>,
}

#[derive(Default)]
struct UnsyncedFiles {
    files: Vec<(OutputFile, PathBuf)>,
    failed: Option<String>,
}

impl Unsynced {
    /// Adds a file that is complete, or will only be appended to.
    pub fn add(&self, file: OutputFile, path: PathBuf) -> Result<()> {
        let mut waiting = lock(&self.0.waiting);
        waiting.files.push((file, path));
        let staged: u64 = waiting.files.iter().map(|(file, _)| file.staged_bytes()).sum();
        let is_full = waiting.files.len() > WAITING_MAX || staged > STAGED_BYTES_MAX;
        drop(waiting);
        if is_full { self.sync() } else { Ok(()) }
    }

    /// Returns an error if a sync has failed.
    pub fn check(&self) -> Result<()> {
        lock(&self.0.waiting).check()
    }

    /// Syncs all pending files.
    pub fn sync(&self) -> Result<()> {
        let _at_work = lock(&self.0.at_work);
        let files = std::mem::take(&mut lock(&self.0.waiting).files);
        let synced = sync_all(files);
        let mut waiting = lock(&self.0.waiting);
        if let Err(error) = &synced {
            waiting.failed.get_or_insert_with(|| error.to_string());
        }
        synced.and_then(|()| waiting.check())
    }

    /// Returns the sync as work for another thread.
    pub fn work(&self) -> Background {
        let unsynced = self.clone();
        Box::new(move || unsynced.sync())
    }
}

impl UnsyncedFiles {
    fn check(&self) -> Result<()> {
        match &self.failed {
            None => Ok(()),
            Some(reason) => {
                Err(Error::new(ErrorKind::Io, format!("a file could not be synced to disk: {reason}")))
            }
        }
    }
}

fn sync_all(files: Vec<(OutputFile, PathBuf)>) -> Result<()> {
    let mut folders = BTreeSet::new();
    for (file, path) in files {
        flott_faults::write("sink.sync").and_then(|()| file.sync()).map_err(|error| failed(&path, error))?;
        folders.extend(path.parent().map(Path::to_path_buf));
    }
    // The directory entries must be durable too.
    folders.iter().try_for_each(|folder| sync_folder(folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_told_to_every_later_snapshot() {
        let folder = tempfile::tempdir().unwrap();
        let (unsynced, path) = (Unsynced::default(), folder.path().join("gone/part"));
        std::fs::create_dir(path.parent().unwrap()).unwrap();
        unsynced.add(OutputFile::create(&path).unwrap(), path.clone()).unwrap();
        unsynced.work()().unwrap();
        assert!(unsynced.check().is_ok());

        unsynced.add(OutputFile::create(&path.with_extension("2")).unwrap(), path.clone()).unwrap();
        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
        let error = unsynced.work()().unwrap_err().to_string();
        assert!(error.contains("cannot write") && error.contains("gone"), "{error}");
        assert!(unsynced.sync().is_err() && unsynced.check().is_err(), "it may be lost for good");
    }

    #[test]
    fn no_more_files_are_open_than_may_be() {
        let folder = tempfile::tempdir().unwrap();
        let unsynced = Unsynced::default();
        for number in 0..=WAITING_MAX {
            assert_eq!(lock(&unsynced.0.waiting).files.len(), number);
            let path = folder.path().join(number.to_string());
            unsynced.add(OutputFile::create(&path).unwrap(), path).unwrap();
        }
        assert!(lock(&unsynced.0.waiting).files.is_empty());
    }
}
