//! Writes one database's part of a snapshot to snapshot storage.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use flott_schema::snapshot::{KeyedSnapshot, SnapshotFile, TableSnapshot};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use super::ROCKSDB_FORMAT;
use super::database::Database;
use super::early::EarlyUploads;
use super::originals::Originals;
use super::pins::{Pin, Pinned};
use super::uploads::{Stored, Uploads};
use crate::checks::Checks;
use crate::files;
use crate::place::{OperatorFiles, discard, is_cached, put_own};
use crate::pool::guarded;
use crate::rows::{ROWS_FORMAT, RowsWriter};
use crate::snapshot::{Part, Pending, SnapshotTarget};

/// What the snapshots of one database share.
pub(super) struct Uploader {
    pub(super) place: Arc<OperatorFiles>,
    pub(super) uploads: Mutex<Uploads>,
    pub(super) early: Arc<EarlyUploads>,
    pub(super) originals: Originals,
    /// Verification of the restored files.
    pub(super) checks: Arc<Checks>,
    pub(super) is_closed: AtomicBool,
}

/// The database as of a barrier.
pub(super) enum Content {
    Files(Arc<Pinned>),
    /// A database of its own, whose rows are written out.
    Rows(PathBuf),
}

/// A snapshot whose content is fixed, waiting for its target.
pub(super) struct PinnedSnapshot {
    pub(super) of: Arc<Uploader>,
    pub(super) pending: Arc<Pending>,
    pub(super) tables: Vec<TableSnapshot>,
    pub(super) content: Content,
}

/// A snapshot being written.
struct Writing {
    held: PinnedSnapshot,
    target: SnapshotTarget,
    /// Directory and name of every object that it has written, except packs.
    written: Mutex<Vec<(String, String)>>,
}

impl PinnedSnapshot {
    fn checkpoint(&self) -> u64 {
        self.pending.barrier.checkpoint
    }

    /// Selects the files to upload, before a later snapshot does, and uploads them once the target is known.
    pub(super) fn begin(self) {
        if let Content::Files(pinned) = &self.content {
            let names = pinned.sorted.keys().chain([&pinned.manifest_name]).map(String::as_str);
            lock(&self.of.uploads).begin(self.checkpoint(), self.pending.barrier.kind, names);
        }
        let pending = self.pending.clone();
        pending.when_settled(Box::new(move |target| self.submit(target)));
    }

    /// Called once the target, or its absence, is known.
    fn submit(self, target: Option<SnapshotTarget>) {
        let (of, pending) = (self.of.clone(), self.pending.clone());
        let submitted = of.place.service.transfer.submit(move || {
            let pending = self.pending.clone();
            let folder = if let Content::Rows(folder) = &self.content { Some(folder.clone()) } else { None };
            let result = match target {
                Some(target) => Arc::new(Writing { held: self, target, written: Mutex::default() }).run(),
                None => {
                    lock(&self.of.uploads).forget(self.checkpoint());
                    Ok((Part::None, 0))
                }
            };
            folder.as_deref().into_iter().for_each(discard);
            pending.part_done(result);
        });
        if let Err(error) = submitted {
            lock(&of.uploads).forget(pending.barrier.checkpoint);
            pending.part_done(Err(error));
        }
    }
}

impl Writing {
    fn run(self: Arc<Self>) -> Result<(Part, u64)> {
        let PinnedSnapshot { of, pending, content, .. } = &self.held;
        let pinned = match content {
            Content::Files(pinned) => pinned,
            Content::Rows(folder) => {
                return guarded(|| self.write_rows(folder).and_then(|rows| of.checks.wait().map(|()| rows)));
            }
        };
        let (checkpoint, shared) = (self.held.checkpoint(), self.shared_folder());
        let reusable = lock(&of.uploads).aim(checkpoint, shared);
        if shared.is_some() {
            of.early.aim(shared.filter(|_| self.target.storage.keeps_early_uploads));
        }
        let result = guarded(|| self.store(pinned, reusable));
        let files = result.iter().flat_map(|(files, _)| files).filter(|file| file.path.starts_with("../"));
        let stored =
            Stored { shared: files.cloned().collect(), written: std::mem::take(&mut lock(&self.written)) };
        // An abandoned snapshot was or will be aborted. The later of upload and abort deletes its files.
        let mut uploads = lock(&of.uploads);
        let mut unwanted = uploads.stored(checkpoint, stored);
        if unwanted.is_none() && (result.is_err() || pending.is_lost()) {
            unwanted = uploads.aborted(checkpoint);
        }
        drop(uploads);
        unwanted.into_iter().for_each(Stored::delete);
        result.map(|(files, written_bytes)| (self.snapshot(ROCKSDB_FORMAT, files), written_bytes))
    }

    fn shared_folder(&self) -> Option<&str> {
        self.target.shared_by(self.held.pending.barrier.kind)
    }

    fn snapshot(&self, format: &str, files: Vec<SnapshotFile>) -> Part {
        let (place, tables) = (&self.held.of.place, self.held.tables.clone());
        let keyed = KeyedSnapshot { key_groups: place.key_groups, format: format.into(), tables, files };
        Part::Keyed(place.operator, keyed)
    }

    /// Returns all files of the database, and the bytes of those that are new.
    fn store(
        self: &Arc<Self>,
        pinned: &Pinned,
        mut reused: BTreeMap<String, SnapshotFile>,
    ) -> Result<(Vec<SnapshotFile>, u64)> {
        let Uploader { place, checks, .. } = &*self.held.of;
        // A snapshot must not name deleted files.
        let missing = place.service.audit.missing(self.held.checkpoint(), &self.target, reused.values())?;
        // The MANIFEST only grows, so its length tells whether the database has changed.
        let is_outdated = |name: &str, file: &SnapshotFile| {
            name == pinned.manifest_name && file.size != pinned.manifest.len() as u64
        };
        reused.retain(|name, file| !missing.contains(&file.path) && !is_outdated(name, file));
        let new = pinned.sorted.iter().filter(|(name, _)| !reused.contains_key(*name));
        let new = new.map(|(name, pin)| (name.clone(), pin.clone()));
        let writing = self.clone();
        let store = move |(name, pin): &(String, Arc<Pin>)| writing.store_file(name, pin);
        let mut new = place.service.transfer.for_each(new.collect(), store)?;
        if !reused.contains_key(&pinned.manifest_name) {
            new.push(self.store_manifest(pinned)?);
        }
        checks.wait_unless_reused(|name| reused.contains_key(name))?;
        let written_bytes = new.iter().map(|file| file.size).sum();
        let mut all: Vec<SnapshotFile> = reused.into_values().chain(new).collect();
        all.sort_unstable();
        Ok((all, written_bytes))
    }

    fn store_manifest(&self, Pinned { manifest_name: name, manifest, .. }: &Pinned) -> Result<SnapshotFile> {
        let place = &self.held.of.place;
        if let Some(shared) = self.shared_folder().filter(|_| place.service.options.packed_file_bytes > 0) {
            return place.service.packs.add(self.held.checkpoint(), &self.target, shared, name, manifest);
        }
        let file = files::put_bytes(&self.target.folder, &format!("{}.{name}", place.stem), manifest)?;
        lock(&self.written).push((self.target.folder.clone(), file.path.clone()));
        if is_cached(&self.held.pending.barrier) {
            place.service.cache.add_bytes(self.held.checkpoint(), &self.target.folder, &file, manifest);
        }
        Ok(SnapshotFile { name: name.clone(), ..file })
    }

    fn store_file(&self, name: &str, pin: &Pin) -> Result<SnapshotFile> {
        let (Uploader { place, early, originals, is_closed, .. }, checkpoint) =
            (&*self.held.of, self.held.checkpoint());
        if self.held.pending.is_lost() || is_closed.load(Ordering::Acquire) {
            return Err(Error::new(ErrorKind::Cancelled, "the snapshot is no longer needed"));
        }
        let Some(shared) = self.shared_folder() else {
            let file = put_own(place, &self.held.pending.barrier, &self.target, name, &pin.path)?;
            lock(&self.written).push((self.target.folder.clone(), file.path.clone()));
            return Ok(file);
        };
        if pin.size <= place.service.options.packed_file_bytes {
            let bytes = fs::read(&pin.path).map_err(|error| Error::io(pin.path.display(), error))?;
            return place.service.packs.add(checkpoint, &self.target, shared, name, &bytes);
        }
        // With the checkpoint id, an aborted checkpoint's files can be deleted regardless of later uploads.
        let unique = format!("{}-{checkpoint}.{name}", place.stem);
        let file = match early.take(shared, name).or_else(|| originals.copy(name, shared, &unique)) {
            Some(file) => file,
            None => files::put_file(shared, &unique, &pin.path)?,
        };
        lock(&self.written).push((shared.to_owned(), file.path.clone()));
        let file = SnapshotFile { name: name.into(), path: files::shared_path(shared, &file.path), ..file };
        place.service.cache.add(checkpoint, &self.target.folder, &file, &pin.path);
        Ok(file)
    }

    /// Writes all rows in the canonical format, which every backend reads.
    fn write_rows(&self, folder: &std::path::Path) -> Result<(Part, u64)> {
        let place = &self.held.of.place;
        let database = Database::open_to_read(folder, &place.service.tuning)?;
        let path = folder.join("rows");
        let mut writer = RowsWriter::create(&path, place.key_groups, place.service.options.compress)?;
        database.each(place.key_groups, None, &mut |key_group, table, key, value| {
            writer.row(key_group, table, key, value)
        })?;
        writer.finish()?;
        let file = put_own(place, &self.held.pending.barrier, &self.target, "rows", &path)?;
        let size = file.size;
        Ok((self.snapshot(ROWS_FORMAT, vec![file]), size))
    }
}
