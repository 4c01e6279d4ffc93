//! The files from which a database was restored. Its first checkpoint has the store copy them, instead of uploading them again.

use std::collections::BTreeMap;

use flott_schema::snapshot::SnapshotFile;
use flott_storage::Storage;

/// The snapshot's directory, and its files by their names in the database.
#[derive(Default)]
pub(crate) struct Originals {
    folder: String,
    files: BTreeMap<String, SnapshotFile>,
}

impl Originals {
    pub(super) fn new(folder: &str, files: &[SnapshotFile]) -> Self {
        let files = files.iter().map(|file| (file.local_name().to_owned(), file.clone())).collect();
        Originals { folder: folder.into(), files }
    }

    /// Copies the original of the database's file `name` to `copy` in `folder`. `None` means that it must be uploaded: the
    /// store cannot copy, or the user has deleted the snapshot.
    pub(super) fn copy(&self, name: &str, folder: &str, copy: &str) -> Option<SnapshotFile> {
        let file = self.files.get(name)?;
        let copy = || Storage::open(folder)?.copy_on_server(copy, &Storage::open(&self.folder)?, file);
        copy().inspect_err(|error| tracing::debug!("{name} is uploaded: {error}")).ok()?
    }
}
