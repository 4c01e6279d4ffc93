//! Writes one operator's rows to its database, and its snapshots to snapshot storage.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{KeyedSnapshot, SavepointFormat, SnapshotFile, SnapshotKind, TableSnapshot};
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use super::ROCKSDB_FORMAT;
use super::database::Database;
use super::deferral::{Deferral, Usage};
use super::uploads::{Stored, Uploads};
use crate::checks::Checks;
use crate::files;
use crate::layer::Layer;
use crate::pipeline::{Store, nothing_to_write};
use crate::place::{OperatorFiles, discard, put_own};
use crate::pool::guarded;
use crate::rows::{ROWS_FORMAT, RowRef, RowsWriter, Run, merge};
use crate::snapshot::{Part, Pending, SnapshotTarget};

/// Whether a row belongs to these key groups.
pub(super) fn is_of(key_groups: KeyGroupRange, key_group: u16) -> bool {
    key_groups.contains(key_group.into())
}

/// One operator's database and its upload state.
pub(crate) struct RocksStore {
    /// Declared before `place`, so that the directory is deleted last.
    pub(crate) database: Database,
    place: Arc<OperatorFiles>,
    uploads: Arc<Mutex<Uploads>>,
    is_closed: Arc<AtomicBool>,
    /// Verification of the restored files.
    pub(super) checks: Arc<Checks>,
    deferral: Mutex<Deferral>,
}

/// A snapshot whose files are pinned, waiting for its target.
struct PinnedSnapshot {
    place: Arc<OperatorFiles>,
    pending: Arc<Pending>,
    tables: Vec<TableSnapshot>,
    /// Links to the files of the database at the barrier.
    folder: PathBuf,
    uploads: Arc<Mutex<Uploads>>,
    is_closed: Arc<AtomicBool>,
    checks: Arc<Checks>,
}

/// A snapshot being written.
struct Writing {
    held: PinnedSnapshot,
    target: SnapshotTarget,
}

impl RocksStore {
    /// `reusable` is a shared directory and the restored files in it. With `awaits_checks`, no snapshot is
    /// acknowledged until the restored files are verified.
    pub(crate) fn new(
        place: Arc<OperatorFiles>,
        database: Database,
        reusable: Option<(String, Vec<SnapshotFile>)>,
        awaits_checks: bool,
    ) -> Self {
        let uploads = reusable.map(|(folder, files)| Uploads::restored(folder, files)).unwrap_or_default();
        let checks = if awaits_checks { Arc::default() } else { Checks::none() };
        let (uploads, is_closed) = (Arc::new(Mutex::new(uploads)), Arc::default());
        RocksStore { database, place, uploads, is_closed, checks, deferral: Mutex::default() }
    }

    pub(super) fn record(&self, usage: Usage) {
        lock(&self.deferral).record(usage);
    }

    /// Adapts compaction to how the database is used. This writes a file, so readers leave it to the write path.
    fn adapt(&self) {
        let (may_defer, rows_expire) = (self.place.service.tuning.may_defer, self.database.expiry.is_used());
        let change =
            lock(&self.deferral).decide(may_defer, rows_expire).filter(|_| self.place.is_write_heavy);
        if let Some(Err(error)) = change.map(|urgency| self.database.set_urgency(urgency)) {
            tracing::warn!("compaction keeps its settings: {error}");
        }
    }

    /// Writes those of a layer's sorted rows that are in this store's key groups.
    fn write(
        &self,
        layer: &Layer,
        rows: impl FnOnce(&mut dyn FnMut(RowRef<'_>) -> Result<()>) -> Result<()>,
    ) -> Result<()> {
        let (key_groups, mut bytes) = (self.place.key_groups, 0);
        self.database.write(|row| {
            rows(&mut |one| {
                if !is_of(key_groups, one.key_group) {
                    return Ok(());
                }
                bytes += (one.key.len() + one.value.map_or(0, <[u8]>::len)) as u64;
                row(one)
            })
        })?;
        self.record(if layer.snapshot.is_some() { Usage::Snapshot(bytes) } else { Usage::Evicted(bytes) });
        Ok(())
    }

    pub(super) fn place(&self) -> &Arc<OperatorFiles> {
        &self.place
    }

    /// Called when the task ends; abandons writes in progress.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.checks.close();
    }

    /// Called when a snapshot completes.
    pub(crate) fn completed(&self, checkpoint: u64) {
        let kept = lock(&self.uploads).completed(checkpoint);
        if let Some(folder) = kept {
            let place = self.place.clone();
            let moved = self.place.service.transfer.submit(move || {
                if let Err(error) = place.keep_backup(checkpoint, &folder) {
                    tracing::warn!("the local backup of checkpoint {checkpoint} is not kept: {error}");
                }
            });
            drop(moved);
        }
    }

    /// Called when a later snapshot completes while this one's outcome is unknown.
    pub(crate) fn superseded(&self, checkpoint: u64) {
        let local = lock(&self.uploads).superseded(checkpoint);
        if let Some(folder) = local {
            // If the queue is full, the directory is deleted with the task's other working files.
            drop(self.place.service.transfer.submit(move || discard(&folder)));
        }
    }

    /// Called when a snapshot is aborted.
    pub(crate) fn aborted(&self, checkpoint: u64) {
        let stored = lock(&self.uploads).aborted(checkpoint);
        if let Some(stored) = stored {
            // If the queue is full, the files are left behind.
            drop(self.place.service.transfer.submit(move || delete(stored)));
        }
    }
}

/// Deletes the files written by a snapshot that will never be read.
fn delete(stored: Stored) {
    for (folder, name) in &stored.written {
        if let Err(error) = files::delete(folder, name) {
            tracing::warn!("cannot delete a file of an abandoned snapshot: {error}");
        }
    }
    if let Some(folder) = stored.local {
        discard(&folder);
    }
}

impl Store for RocksStore {
    // Keeps the rows of aborted snapshots too: the database is the task's working state.
    fn part(&self, layer: &Layer, runs: &[Arc<Run>]) -> Result<()> {
        self.write(layer, |row| merge(runs.iter().map(|run| &**run), row))
    }

    fn apply(&self, layer: &Layer) -> Result<()> {
        if !layer.is_empty() {
            flott_faults::point("rows.write");
            self.write(layer, |row| layer.each(row))?;
            flott_faults::point("rows.written");
        }
        self.adapt();
        let Some(pending) = &layer.snapshot else { return Ok(()) };
        let checkpoint = pending.barrier.checkpoint;
        if !pending.is_wanted() {
            self.database.expiry.release(checkpoint);
            nothing_to_write(layer);
            return Ok(());
        }
        let held = PinnedSnapshot {
            place: self.place.clone(),
            pending: pending.clone(),
            tables: layer.tables.clone(),
            folder: self.place.path(&format!("checkpoint-{checkpoint}")),
            uploads: self.uploads.clone(),
            is_closed: self.is_closed.clone(),
            checks: self.checks.clone(),
        };
        // From here on, errors fail the snapshot but not the state.
        let linked = self.database.checkpoint(&held.folder);
        self.database.expiry.release(checkpoint);
        if let Err(error) = linked.and_then(|()| held.begin()) {
            discard(&self.place.path(&format!("checkpoint-{checkpoint}")));
            lock(&self.uploads).forget(checkpoint);
            pending.part_done(Err(error));
        }
        Ok(())
    }

    fn needs_all_layers(&self) -> bool {
        true
    }
}

/// The names of the SST files and the RocksDB manifest in a directory.
struct Files {
    sorted: Vec<String>,
    manifest: String,
}

fn list(folder: &Path) -> Result<Files> {
    let refused = |error| Error::io(folder.display(), error);
    let mut sorted = Vec::new();
    let mut manifest = None;
    for entry in fs::read_dir(folder).map_err(refused)? {
        let name = entry.map_err(refused)?.file_name().to_string_lossy().into_owned();
        if name.ends_with(".sst") {
            sorted.push(name);
        } else if name.starts_with("MANIFEST-") {
            manifest = Some(name);
        }
    }
    sorted.sort_unstable();
    let manifest = manifest
        .ok_or_else(|| Error::internal(format!("a checkpoint in {} has no manifest", folder.display())))?;
    Ok(Files { sorted, manifest })
}

impl PinnedSnapshot {
    fn checkpoint(&self) -> u64 {
        self.pending.barrier.checkpoint
    }

    /// Selects the files to upload, before a later snapshot does, and uploads them once the target is known.
    fn begin(self) -> Result<()> {
        let kind = self.pending.barrier.kind;
        let files = match kind {
            SnapshotKind::Savepoint(SavepointFormat::Canonical) => None,
            _ => Some(list(&self.folder)?),
        };
        if let Some(files) = &files {
            let names = files.sorted.iter().map(String::as_str);
            lock(&self.uploads).begin(self.checkpoint(), kind, names);
        }
        let pending = self.pending.clone();
        pending.when_settled(Box::new(move |target| self.submit(target, files)));
        Ok(())
    }

    /// Called once the target, or its absence, is known.
    fn submit(self, target: Option<SnapshotTarget>, files: Option<Files>) {
        let (service, pending, uploads) =
            (self.place.service.clone(), self.pending.clone(), self.uploads.clone());
        let submitted = service.transfer.submit(move || match (target, files) {
            (Some(target), Some(files)) => Writing { held: self, target }.run(files),
            (Some(target), None) => {
                let writing = Writing { held: self, target };
                let checks = writing.held.checks.clone();
                let result = guarded(|| writing.write_rows().and_then(|rows| checks.wait().map(|()| rows)));
                discard(&writing.held.folder);
                writing.held.pending.part_done(result);
            }
            (None, _) => {
                discard(&self.folder);
                lock(&self.uploads).forget(self.checkpoint());
                self.pending.part_done(Ok((Part::None, 0)));
            }
        });
        if let Err(error) = submitted {
            lock(&uploads).forget(pending.barrier.checkpoint);
            pending.part_done(Err(error));
        }
    }
}

impl Writing {
    fn run(self, files: Files) {
        let checkpoint = self.held.checkpoint();
        let is_savepoint = self.held.pending.barrier.kind.is_savepoint();
        let shared = self.shared_folder();
        let mut again = lock(&self.held.uploads).aim(checkpoint, shared.as_deref());
        let writing = Arc::new(self);
        let held = &writing.held;
        let mut stored = Stored::default();
        let result = guarded(|| {
            if let Some(folder) = &shared {
                // Upload deleted files again: a snapshot must not reference missing files.
                for name in files::missing(folder, again.values(), checkpoint)? {
                    again.remove(&name);
                }
            }
            let written = writing.store(files, again, shared, &mut stored)?;
            held.checks.wait().map(|()| written)
        });
        if held.place.service.options.local_backup && !is_savepoint && result.is_ok() {
            stored.local = Some(held.folder.clone());
        } else {
            discard(&held.folder);
        }
        // An abandoned snapshot was or will be aborted. The later of upload and abort deletes its files.
        let mut uploads = lock(&held.uploads);
        let mut unwanted = uploads.stored(checkpoint, stored);
        if unwanted.is_none() && (result.is_err() || held.pending.is_lost()) {
            unwanted = uploads.aborted(checkpoint);
        }
        drop(uploads);
        if let Some(stored) = unwanted {
            delete(stored);
        }
        held.pending.part_done(result);
    }

    /// The shared directory, if it is a sibling of the snapshot's, so that relative paths can refer to its
    /// files.
    fn shared_folder(&self) -> Option<String> {
        let shared = self
            .target
            .shared_folder
            .as_deref()
            .filter(|_| !self.held.pending.barrier.kind.is_savepoint())?;
        if self.held.pending.barrier.kind != SnapshotKind::Checkpoint {
            return None;
        }
        let (parent, _) = self.target.folder.trim_end_matches('/').rsplit_once('/')?;
        let shared = shared.trim_end_matches('/');
        (shared.rsplit_once('/')?.0 == parent).then(|| shared.to_owned())
    }

    fn snapshot(&self, format: &str, files: Vec<SnapshotFile>) -> Part {
        let key_groups: KeyGroupRange = self.held.place.key_groups;
        let keyed =
            KeyedSnapshot { key_groups, format: format.into(), tables: self.held.tables.clone(), files };
        Part::Keyed(self.held.place.operator, keyed)
    }

    fn store(
        self: &Arc<Self>,
        files: Files,
        again: std::collections::BTreeMap<String, SnapshotFile>,
        shared: Option<String>,
        stored: &mut Stored,
    ) -> Result<(Part, u64)> {
        let new: Vec<String> = files.sorted.into_iter().filter(|name| !again.contains_key(name)).collect();
        let written = Arc::new(Mutex::new(Vec::new()));
        let (writing, folder, log) = (self.clone(), shared.clone(), written.clone());
        let uploaded = self
            .held
            .place
            .service
            .transfer
            .for_each(new, move |name: &String| writing.store_file(name, folder.as_deref(), &log));
        stored.written = std::mem::take(&mut *lock(&written));
        let uploaded = uploaded?;
        let manifest = put_own(
            &self.target,
            &self.held.place.stem,
            &files.manifest,
            &self.held.folder.join(&files.manifest),
        )?;
        stored.written.push((self.target.folder.clone(), manifest.path.clone()));
        let written_bytes = uploaded.iter().chain([&manifest]).map(|file| file.size).sum();
        let mut all: Vec<SnapshotFile> = again.into_values().chain(uploaded).collect();
        all.sort_unstable();
        if shared.is_some() {
            stored.shared = all.clone();
        }
        all.push(manifest);
        Ok((self.snapshot(ROCKSDB_FORMAT, all), written_bytes))
    }

    fn store_file(
        &self,
        name: &str,
        shared: Option<&str>,
        log: &Mutex<Vec<(String, String)>>,
    ) -> Result<SnapshotFile> {
        if self.held.pending.is_lost() || self.held.is_closed.load(Ordering::Acquire) {
            return Err(Error::internal("the snapshot is no longer needed")
                .with_kind(flott_schema::ErrorKind::Cancelled));
        }
        let local = self.held.folder.join(name);
        let Some(shared) = shared else {
            let file = put_own(&self.target, &self.held.place.stem, name, &local)?;
            lock(log).push((self.target.folder.clone(), file.path.clone()));
            return Ok(file);
        };
        // Include the checkpoint id, so that an aborted checkpoint's files can be deleted regardless of later
        // uploads.
        let unique = format!("{}-{}.{name}", self.held.place.stem, self.held.checkpoint());
        let file = files::put_file(shared, &unique, &local)?;
        lock(log).push((shared.to_owned(), unique.clone()));
        let folder = shared.rsplit('/').next().unwrap_or(shared);
        Ok(SnapshotFile { name: name.into(), path: format!("../{folder}/{unique}"), ..file })
    }

    /// Writes all rows in the canonical format, which every backend reads.
    fn write_rows(&self) -> Result<(Part, u64)> {
        let service = &self.held.place.service;
        let database = Database::open_to_read(&self.held.folder, &service.tuning)?;
        let path = self.held.folder.join("rows");
        let mut writer = RowsWriter::create(&path, self.held.place.key_groups, service.options.compress)?;
        database.each(self.held.place.key_groups, None, &mut |key_group, table, key, value| {
            writer.row(key_group, table, key, value)
        })?;
        writer.finish()?;
        let file = put_own(&self.target, &self.held.place.stem, "rows", &path)?;
        let size = file.size;
        Ok((self.snapshot(ROWS_FORMAT, vec![file]), size))
    }
}
