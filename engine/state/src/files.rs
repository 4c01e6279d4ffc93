//! Uploads and downloads snapshot files.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use flott_schema::snapshot::{ListSnapshot, Manifest, SnapshotFile};
use flott_schema::{Error, Result};
use flott_storage::{Storage, lists, manifest};

/// Stores an immutable local file in `folder`.
pub(crate) fn put_file(folder: &str, name: &str, local: &Path) -> Result<SnapshotFile> {
    let folder = Storage::open(folder)?;
    folder.create()?;
    folder.put_file(name, local)
}

/// Writes a file into `folder`.
pub(crate) fn put_bytes(folder: &str, name: &str, bytes: &[u8]) -> Result<SnapshotFile> {
    let folder = Storage::open(folder)?;
    folder.create()?;
    folder.put_atomic(name, bytes)
}

/// Fetches a snapshot file from `folder` to `local`. Returns whether it was verified; if not, call [`verify`]
/// later. Fails soon after `cancelled` is set.
pub(crate) fn get_file(
    folder: &str,
    file: &SnapshotFile,
    local: &Path,
    cancelled: &AtomicBool,
) -> Result<bool> {
    let folder = Storage::open(folder)?;
    // RocksDB modifies only its manifest; its other files have per-block checksums.
    if file.local_name().ends_with(".sst") {
        folder.link_file(file, local, cancelled)
    } else {
        folder.get_file(file, local, cancelled).map(|()| true)
    }
}

/// Verifies `local` against the snapshot file. A missing file passes: whatever replaced it has read it fully
/// and verified its blocks.
pub(crate) fn verify(file: &SnapshotFile, local: &Path) -> Result<()> {
    let (folder, name) = split(local)?;
    let here = SnapshotFile { path: name.into(), ..file.clone() };
    match Storage::open(folder)?.verify(&here) {
        Err(error) if local.exists() => Err(error.at(file.path.clone())),
        _ => Ok(()),
    }
}

/// Reads and verifies a file of the snapshot in `folder`.
pub(crate) fn get_bytes(folder: &str, file: &SnapshotFile) -> Result<Vec<u8>> {
    Storage::open(folder)?.read(file)
}

/// The items of a list state of the snapshot in `folder`, verified if stored in a file.
pub(crate) fn get_items(folder: &str, list: &ListSnapshot) -> Result<Vec<Vec<u8>>> {
    match list.file {
        None => Ok(list.items.clone()),
        Some(_) => lists::items(&Storage::open(folder)?, list),
    }
}

/// Like [`get_file`], from a local copy of the object that holds the file.
pub(crate) fn get_copy(
    copy: &Path,
    file: &SnapshotFile,
    local: &Path,
    cancelled: &AtomicBool,
) -> Result<bool> {
    let (folder, path) = split(copy)?;
    get_file(folder, &SnapshotFile { path: path.into(), ..file.clone() }, local, cancelled)
}

/// The directory and name of a local file.
fn split(local: &Path) -> Result<(&str, &str)> {
    let parts = local.parent().and_then(Path::to_str).zip(local.file_name().and_then(|name| name.to_str()));
    parts.ok_or_else(|| Error::internal(format!("{}: not a text", local.display())))
}

/// The path by which a checkpoint names a file in the shared directory, its sibling.
pub(crate) fn shared_path(shared: &str, name: &str) -> String {
    format!("../{}/{name}", shared.rsplit('/').next().unwrap_or(shared))
}

/// Deletes a file that no snapshot will name.
pub(crate) fn abandon(folder: &str, name: &str) {
    let kept = Storage::open(folder).map(|folder| folder.delete_all(&[name]).map(|(_, error)| error));
    if let Ok(Some(error)) | Err(error) = kept {
        tracing::warn!("cannot delete a file of an abandoned snapshot: {error}");
    }
}

/// The manifest of the snapshot in `folder`.
pub(crate) fn read_manifest(folder: &str) -> Result<Manifest> {
    manifest::read(&Storage::open(folder)?)
}

/// Deletes a working directory; any leftovers are deleted with the task.
pub(crate) fn discard(folder: &std::path::Path) {
    if let Err(error) = std::fs::remove_dir_all(folder)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!("{}: cannot be deleted: {error}", folder.display());
    }
}
