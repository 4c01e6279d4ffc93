//! Writes one operator's rows to its database, and begins its snapshots.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use flott_schema::Result;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{SavepointFormat, SnapshotFile, SnapshotKind};
use flott_schema::sync::lock;

use super::database::Database;
use super::deferral::{Deferral, Usage};
use super::early::EarlyUploads;
use super::native;
use super::originals::Originals;
use super::pins::Pins;
use super::uploads::Uploads;
use super::writing::{Content, PinnedSnapshot, Uploader};
use crate::checks::Checks;
use crate::layer::Layer;
use crate::pipeline::{Store, nothing_to_write};
use crate::place::{OperatorFiles, discard};
use crate::rows::{RowRef, Run, merge};

/// Rows of less memory make a small file, which must not stay by itself.
const SMALL_BYTES: usize = 1 << 20;

/// Whether a row belongs to these key groups.
pub(super) fn is_of(key_groups: KeyGroupRange, key_group: u16) -> bool {
    key_groups.contains(key_group.into())
}

/// One operator's database and its upload state.
pub(crate) struct RocksStore {
    /// Declared before `place`, so that the directory is deleted last.
    pub(crate) database: Database,
    pins: Mutex<Pins>,
    place: Arc<OperatorFiles>,
    uploader: Arc<Uploader>,
    deferral: Mutex<Deferral>,
}

impl RocksStore {
    /// `reusable` is a shared directory and the restored files in it. With `awaits_checks`, no snapshot is
    /// acknowledged until the restored files are verified.
    pub(crate) fn new(
        place: Arc<OperatorFiles>,
        database: Database,
        reusable: Option<(String, Vec<SnapshotFile>)>,
        originals: Originals,
        awaits_checks: bool,
    ) -> Self {
        let uploads = reusable.map(|(folder, files)| Uploads::restored(folder, files)).unwrap_or_default();
        let checks = if awaits_checks { Arc::default() } else { Checks::none() };
        let early = Arc::new(EarlyUploads::new(place.clone()));
        native::listen(database.directory(), Arc::<EarlyUploads>::downgrade(&early));
        let (uploads, is_closed) = (Mutex::new(uploads), false.into());
        let uploader =
            Arc::new(Uploader { place: place.clone(), uploads, early, originals, checks, is_closed });
        let pins = Mutex::new(Pins::new(place.path("pinned")));
        RocksStore { database, pins, place, uploader, deferral: Mutex::default() }
    }

    /// Verification of the restored files.
    pub(super) fn checks(&self) -> &Checks {
        &self.uploader.checks
    }

    pub(super) fn record(&self, usage: Usage) {
        lock(&self.deferral).record(usage);
    }

    /// Adapts compaction to how the database is used. This writes a file, so readers leave it to the write path.
    fn adapt(&self) {
        let (may_defer, rows_expire) = (self.place.service.tuning.may_defer, self.database.expiry.is_used());
        let change =
            lock(&self.deferral).decide(may_defer, rows_expire).filter(|_| self.place.is_write_heavy);
        if let Some(Err(error)) =
            change.map(|urgency| self.database.set_urgency(urgency, &self.place.service.tuning))
        {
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
        self.database.write_spanning(layer.memory_bytes() < SMALL_BYTES, |row| {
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
        self.uploader.is_closed.store(true, Ordering::Release);
        self.uploader.checks.close();
        self.uploader.early.close();
    }

    /// Called when a snapshot completes.
    pub(crate) fn completed(&self, checkpoint: u64) {
        lock(&self.uploader.uploads).completed(checkpoint);
    }

    /// Called when a later snapshot completes while this one's outcome is unknown.
    pub(crate) fn superseded(&self, checkpoint: u64) {
        lock(&self.uploader.uploads).superseded(checkpoint);
    }

    /// Called when a snapshot is aborted.
    pub(crate) fn aborted(&self, checkpoint: u64) {
        let stored = lock(&self.uploader.uploads).aborted(checkpoint);
        if let Some(stored) = stored {
            // If the queue is full, the files are left behind.
            drop(self.place.service.transfer.submit(move || stored.delete()));
        }
    }

    fn freeze(&self, checkpoint: u64, kind: SnapshotKind) -> Result<Content> {
        if kind != SnapshotKind::Savepoint(SavepointFormat::Canonical) {
            return lock(&self.pins)
                .pin(&self.database, kind == SnapshotKind::Checkpoint)
                .map(Content::Files);
        }
        let folder = self.place.path(&format!("checkpoint-{checkpoint}"));
        self.database.checkpoint(&folder).inspect_err(|_| discard(&folder))?;
        Ok(Content::Rows(folder))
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
        // From here on, errors fail the snapshot but not the state.
        let content = self.freeze(checkpoint, pending.barrier.kind);
        self.database.expiry.release(checkpoint);
        let (of, pending, tables) = (self.uploader.clone(), pending.clone(), layer.tables.clone());
        match content {
            Ok(content) => PinnedSnapshot { of, pending, tables, content }.begin(),
            Err(error) => pending.part_done(Err(error)),
        }
        Ok(())
    }

    fn needs_all_layers(&self) -> bool {
        true
    }
}
