//! Tracks which files of a database are in snapshot storage.
//!
//! SST files are immutable, so a checkpoint reuses the files of the last completed one. Files uploaded by a
//! pending checkpoint are not reused: they are deleted if it is aborted.

use std::collections::BTreeMap;

use flott_schema::snapshot::{SnapshotFile, SnapshotKind};

/// Maximum number of superseded snapshots to track: an abort notification arrives soon or never.
const SUPERSEDED_MAX: usize = 16;

/// Bookkeeping of uploaded files.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// The shared directory, and the last completed checkpoint's files in it, by their names in the database.
    completed: Option<(String, BTreeMap<String, SnapshotFile>)>,
    pending: BTreeMap<u64, PendingUpload>,
}

#[derive(Debug, Default)]
struct PendingUpload {
    /// Savepoints and other snapshots never share files.
    is_savepoint: bool,
    shared_folder: Option<String>,
    /// Reused files, by their names in the database.
    reused: BTreeMap<String, SnapshotFile>,
    is_given_up: bool,
    /// Set once uploaded.
    stored: Option<Stored>,
}

/// A stored snapshot.
#[derive(Debug, Default)]
pub(super) struct Stored {
    /// All of its files that may be shared.
    pub(super) shared: Vec<SnapshotFile>,
    /// Directory and name of every file that the snapshot wrote.
    pub(super) written: Vec<(String, String)>,
}

impl Stored {
    /// Deletes the files written by a snapshot that will never be read.
    pub(super) fn delete(self) {
        self.written.iter().for_each(|(folder, name)| crate::files::abandon(folder, name));
    }
}

impl Uploads {
    /// For a database restored from these files in this shared directory.
    pub(super) fn restored(shared_folder: String, files: Vec<SnapshotFile>) -> Self {
        let files = files.into_iter().map(|file| (file.local_name().to_owned(), file)).collect();
        Uploads { completed: Some((shared_folder, files)), pending: BTreeMap::new() }
    }

    /// Begins a snapshot of the named files, before its target is known.
    ///
    /// A file must outlive the snapshot that reuses it. When a pending checkpoint completes, its predecessor
    /// may be deleted, with all files that no completed checkpoint references. So a file is reused only if
    /// all pending checkpoints reuse it too.
    pub(super) fn begin<'a>(
        &mut self,
        checkpoint: u64,
        kind: SnapshotKind,
        names: impl Iterator<Item = &'a str>,
    ) {
        let mut pending = PendingUpload { is_savepoint: kind.is_savepoint(), ..PendingUpload::default() };
        if let (SnapshotKind::Checkpoint, Some((_, completed))) = (kind, &self.completed) {
            let is_kept = |name: &str| {
                let is_harmless = |one: &PendingUpload| one.is_savepoint || one.is_given_up;
                self.pending.values().all(|one| is_harmless(one) || one.reused.contains_key(name))
            };
            let files = names.filter(|name| is_kept(name)).filter_map(|name| completed.get(name));
            pending.reused = files.map(|file| (file.local_name().to_owned(), file.clone())).collect();
            pending.shared_folder = self.completed.as_ref().map(|(folder, _)| folder.clone());
        }
        self.pending.insert(checkpoint, pending);
    }

    /// Sets the snapshot's shared directory, if any; returns the files that need no upload.
    pub(super) fn aim(
        &mut self,
        checkpoint: u64,
        shared_folder: Option<&str>,
    ) -> BTreeMap<String, SnapshotFile> {
        let Some(pending) = self.pending.get_mut(&checkpoint) else { return BTreeMap::new() };
        if pending.shared_folder.as_deref() != shared_folder {
            pending.reused.clear();
            pending.shared_folder = shared_folder.map(str::to_owned);
        }
        pending.reused.clone()
    }

    /// Records a finished upload. Returns it if the snapshot was aborted meanwhile; the caller must then
    /// delete its files.
    pub(super) fn stored(&mut self, checkpoint: u64, stored: Stored) -> Option<Stored> {
        match self.pending.get_mut(&checkpoint) {
            Some(pending) if !pending.is_given_up => {
                pending.stored = Some(stored);
                None
            }
            _ => {
                self.pending.remove(&checkpoint);
                Some(stored)
            }
        }
    }

    /// Records completion.
    pub(super) fn completed(&mut self, checkpoint: u64) {
        let Some(pending) = self.pending.remove(&checkpoint).filter(|pending| !pending.is_given_up) else {
            return;
        };
        let Some(stored) = pending.stored else { return };
        if !pending.is_savepoint {
            // A checkpoint without a shared directory leaves nothing to reuse.
            self.completed = pending.shared_folder.map(|folder| {
                (folder, stored.shared.into_iter().map(|file| (file.local_name().to_owned(), file)).collect())
            });
        }
    }

    /// Called when a later snapshot completes while this one's outcome is unknown. If acknowledged, it may
    /// have completed too, so its files stay unless an abort notification still arrives.
    pub(super) fn superseded(&mut self, checkpoint: u64) {
        let Some(pending) = self.pending.get_mut(&checkpoint) else { return };
        pending.is_given_up = true;
        let is_over = |one: &PendingUpload| one.is_given_up && one.stored.is_some();
        while self.pending.values().filter(|one| is_over(one)).count() > SUPERSEDED_MAX {
            let oldest = self.pending.iter().find(|(_, one)| is_over(one)).map(|(oldest, _)| *oldest);
            oldest.and_then(|oldest| self.pending.remove(&oldest));
        }
    }

    /// Forgets a snapshot that has stored nothing and never will.
    pub(super) fn forget(&mut self, checkpoint: u64) {
        self.pending.remove(&checkpoint);
    }

    /// Records an abort. Returns the files stored so far, to be deleted.
    pub(super) fn aborted(&mut self, checkpoint: u64) -> Option<Stored> {
        let pending = self.pending.get_mut(&checkpoint)?;
        pending.is_given_up = true;
        let stored = pending.stored.take()?;
        self.pending.remove(&checkpoint);
        Some(stored)
    }
}

#[cfg(test)]
mod tests {
    use flott_schema::snapshot::SavepointFormat;

    use super::*;

    fn file(name: &str, by: u64) -> SnapshotFile {
        SnapshotFile { name: name.into(), path: format!("../shared/{name}-{by}"), size: 1, crc32c: 2 }
    }

    fn stored(files: &[(&str, u64)]) -> Stored {
        Stored { shared: files.iter().map(|(name, by)| file(name, *by)).collect(), ..Stored::default() }
    }

    fn begin(uploads: &mut Uploads, checkpoint: u64, names: &[&str]) -> Vec<String> {
        uploads.begin(checkpoint, SnapshotKind::Checkpoint, names.iter().copied());
        uploads.aim(checkpoint, Some("shared")).into_values().map(|file| file.path).collect()
    }

    #[test]
    fn what_the_last_completed_checkpoint_has_is_named_again() {
        let mut uploads = Uploads::default();
        assert!(begin(&mut uploads, 1, &["a", "b"]).is_empty());
        assert!(uploads.stored(1, stored(&[("a", 1), ("b", 1)])).is_none());
        uploads.completed(1);
        assert_eq!(begin(&mut uploads, 2, &["b", "c"]), ["../shared/b-1"]);
    }

    #[test]
    fn nothing_of_a_checkpoint_that_was_given_up_is_named_again() {
        let mut uploads = Uploads::default();
        begin(&mut uploads, 1, &["a"]);
        uploads.stored(1, stored(&[("a", 1)]));
        assert_eq!(uploads.aborted(1).unwrap().shared.len(), 1);
        assert!(begin(&mut uploads, 2, &["a"]).is_empty());
        assert!(uploads.aborted(2).is_none());
        assert!(uploads.stored(2, stored(&[("a", 2)])).is_some(), "given up while it was stored");
        assert!(uploads.pending.is_empty());
    }

    #[test]
    fn one_whose_end_was_missed_keeps_its_files_and_hinders_nothing() {
        let mut uploads = Uploads::default();
        begin(&mut uploads, 1, &["a", "b"]);
        uploads.stored(1, stored(&[("a", 1), ("b", 1)]));
        uploads.completed(1);
        begin(&mut uploads, 2, &["b"]);
        uploads.stored(2, stored(&[("b", 1)]));
        assert_eq!(begin(&mut uploads, 3, &["a"]), [""; 0], "2 may be complete, and 1 gone");
        uploads.superseded(2);
        assert_eq!(begin(&mut uploads, 4, &["a"]), [""; 0], "3 has not named it again");
        uploads.superseded(3);
        assert_eq!(begin(&mut uploads, 5, &["a"]), [""; 0], "4 neither");
        uploads.superseded(4);
        uploads.superseded(5);
        assert_eq!(begin(&mut uploads, 6, &["a"]), ["../shared/a-1"]);
        assert!(uploads.stored(3, stored(&[("a", 3)])).is_some(), "it was given up before it was stored");
        assert_eq!(uploads.aborted(2).unwrap().shared.len(), 1, "the word came late");
        assert!(uploads.aborted(2).is_none());
    }

    #[test]
    fn what_a_pending_checkpoint_stores_anew_may_go_with_the_one_before_it() {
        let mut uploads = Uploads::default();
        begin(&mut uploads, 1, &["a"]);
        begin(&mut uploads, 2, &["a"]);
        uploads.stored(1, stored(&[("a", 1)]));
        uploads.completed(1);
        // When 2 completes, 1 is deleted along with its file.
        assert!(begin(&mut uploads, 3, &["a"]).is_empty());
        uploads.stored(2, stored(&[("a", 2)]));
        uploads.completed(2);
        uploads.stored(3, stored(&[("a", 3)]));
        uploads.completed(3);
        assert_eq!(begin(&mut uploads, 4, &["a"]), ["../shared/a-3"]);
    }

    #[test]
    fn a_full_checkpoint_leaves_nothing_to_name_again_and_a_savepoint_all() {
        let mut uploads = Uploads::default();
        begin(&mut uploads, 1, &["a"]);
        uploads.stored(1, stored(&[("a", 1)]));
        uploads.completed(1);
        uploads.begin(2, SnapshotKind::Savepoint(SavepointFormat::Native), ["a"].into_iter());
        assert!(uploads.aim(2, None).is_empty());
        uploads.stored(2, Stored::default());
        uploads.completed(2);
        assert_eq!(begin(&mut uploads, 3, &["a"]), ["../shared/a-1"]);
        uploads.aborted(3);
        uploads.stored(3, Stored::default());
        uploads.begin(4, SnapshotKind::FullCheckpoint, ["a"].into_iter());
        assert!(uploads.aim(4, None).is_empty());
        uploads.stored(4, Stored::default());
        uploads.completed(4);
        assert!(begin(&mut uploads, 5, &["a"]).is_empty());
    }
}
