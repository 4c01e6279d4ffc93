//! A coordinator's database: the log, its metadata, and the latest snapshot.
//!
//! Every record has a checksum ([`record`]). All are verified on open, so that corruption is found before any
//! decision relies on it. Snapshots keep the log short.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use flott_schema::error::Result as SchemaResult;
use flott_schema::sync::lock;
use flott_schema::wire::generated::raft_capnp as form;
use openraft::EntryPayload;
use tokio::sync::{oneshot, watch};

use super::codec;
use super::disk::{Change, Disk};
use super::error::{JournalError, REBUILD};
use super::flusher::Done;
use super::record;
use super::rocks::Rocks;
use super::types::{Entry, LogId, Membership, SnapshotMeta, Vote};

const LOG: &str = "log";
const META: &str = "meta";
const SNAPSHOT: &str = "snapshot";

const FORMAT: u32 = 1;
const FORMAT_KEY: &[u8] = b"format";
const VOTE_KEY: &[u8] = b"vote";
const COMMITTED_KEY: &[u8] = b"committed";
const PURGED_KEY: &[u8] = b"purged";
const AWAITED_KEY: &[u8] = b"awaited";
/// This member's identity; absent if an older version created the database.
const OWN_KEY: &[u8] = b"own";
/// Present if the group has removed this member.
const REMOVED_KEY: &[u8] = b"removed";
const SNAPSHOT_META_KEY: &[u8] = b"meta";
const SNAPSHOT_DATA_KEY: &[u8] = b"data";

type Result<T> = std::result::Result<T, JournalError>;

/// Work that waits for a leader's snapshot: openraft purges the log and appends to it before that snapshot is
/// on disk.
#[derive(Debug, Default)]
struct Awaited {
    /// The last entry to purge.
    up_to: Option<LogId>,
    /// Appends to acknowledge once everything before them is on disk. openraft has one append in flight.
    appended: Vec<Done>,
    /// Why the snapshot will not arrive.
    failed: Option<String>,
}

/// The database. Dropping the last reference closes it.
#[derive(Debug)]
pub(super) struct Store {
    disk: Arc<dyn Disk>,
    syncs: Arc<AtomicU64>,
    directory: PathBuf,
    /// Bytes appended to the log since the latest snapshot.
    log_bytes: AtomicU64,
    /// Held while a snapshot is stored.
    saving: Mutex<()>,
    awaited: Mutex<Awaited>,
    /// Dropped last.
    _open: watch::Sender<()>,
}

impl Store {
    /// Opens or creates the database in `directory`, and checks every record. The receiver's channel closes
    /// once the database is closed.
    pub(super) fn open(directory: &Path) -> Result<(Arc<Self>, watch::Receiver<()>)> {
        let disk = Rocks::open(directory, &[LOG, META, SNAPSHOT]).map_err(|error| {
            JournalError::Database { directory: directory.into(), reason: format!("{error}") }
        })?;
        let syncs = disk.sync_count();
        Store::checked(Arc::new(disk), syncs, directory)
    }

    /// Like [`Store::open`], on another disk. `directory` is for messages.
    pub(super) fn on(disk: Arc<dyn Disk>, directory: &Path) -> Result<(Arc<Self>, watch::Receiver<()>)> {
        Store::checked(disk, Arc::default(), directory)
    }

    fn checked(
        disk: Arc<dyn Disk>,
        syncs: Arc<AtomicU64>,
        directory: &Path,
    ) -> Result<(Arc<Self>, watch::Receiver<()>)> {
        let (open, closed) = watch::channel(());
        let store = Store {
            disk,
            syncs,
            directory: directory.into(),
            log_bytes: AtomicU64::new(0),
            saving: Mutex::default(),
            awaited: Mutex::default(),
            _open: open,
        };
        store.check_format()?;
        store.check()?;
        Ok((Arc::new(store), closed))
    }

    fn check_format(&self) -> Result<()> {
        let stored = self.get(META, FORMAT_KEY)?;
        let known = FORMAT.to_le_bytes();
        match stored.as_deref() {
            None => self.write(vec![sealed(META, FORMAT_KEY, &known)]),
            Some(stored) if stored == known => Ok(()),
            Some(stored) => Err(JournalError::Format {
                directory: self.directory.clone(),
                found: stored
                    .first_chunk()
                    .map_or("unknown".into(), |it| u32::from_le_bytes(*it).to_string()),
                known: FORMAT,
            }),
        }
    }

    /// Reads every record, and checks that the log continues where the snapshot ends.
    fn check(&self) -> Result<()> {
        let covered = self.snapshot_meta()?.and_then(|meta| meta.last_log_id);
        let to_purge = self.log_id(AWAITED_KEY)?;
        let awaited = to_purge.filter(|last| Some(*last) > covered);
        let mut next = covered.map_or(0, |id| id.index + 1);
        let mut bytes = 0;
        for record in self.disk.scan(LOG, &[]) {
            let (key, value) = record.map_err(|error| self.refused(error))?;
            let index = self.entry(&key, &value)?.log_id.index;
            if index > next {
                if awaited.is_none_or(|last| index > last.index + 1) {
                    return Err(self.missing(next, index - 1));
                }
                // These entries follow a snapshot that never reached the disk, so they were never
                // acknowledged.
                self.truncate(index)?;
                break;
            }
            if index == next {
                next += 1;
                bytes += value.len() as u64;
            }
        }
        self.log_bytes.store(bytes, Ordering::Relaxed);
        self.vote()?;
        let is_missing = |last: &LogId| last.index >= next;
        if awaited.is_some() && self.committed()?.as_ref().is_some_and(is_missing) {
            self.save_committed(None)?;
        }
        if let Some(last) = self.committed()?.max(self.log_id(PURGED_KEY)?).filter(is_missing) {
            return Err(self.missing(next, last.index));
        }
        self.get(SNAPSHOT, SNAPSHOT_DATA_KEY)?;
        let Some(last) = to_purge else { return Ok(()) };
        let mut batch = Vec::new();
        if awaited.is_none() {
            // The snapshot reached the disk, but the process ended before the log was purged.
            self.purge_in(&mut batch, &last)?;
        }
        // Any gap found later is a real one.
        batch.push(Change::Delete(META, AWAITED_KEY.into()));
        self.write(batch)
    }

    fn missing(&self, first: u64, last: u64) -> JournalError {
        self.refused(format!(
            "entries {first} to {last} are missing, and without them jobs may be lost. {REBUILD}"
        ))
    }

    // The log.

    /// Appends entries. They are readable immediately, and durable with all earlier ones when `done` is
    /// notified.
    pub(super) fn append(&self, entries: impl IntoIterator<Item = Entry>, done: Done) -> Result<()> {
        let mut batch = Vec::new();
        let mut first = None;
        for entry in entries {
            first.get_or_insert(entry.log_id.index);
            let key = entry.log_id.index.to_be_bytes();
            let message = self.message::<form::entry::Owned>(|form| codec::write_entry(&entry, form))?;
            batch.push(sealed(LOG, &key, &message));
            self.log_bytes.fetch_add((key.len() + message.len()) as u64, Ordering::Relaxed);
        }
        let mut awaited = lock(&self.awaited);
        if awaited.up_to.is_some() {
            if let Some(reason) = &awaited.failed {
                return Err(self.refused(reason));
            }
            let next = self.last()?.map_or(0, |last| last.index + 1);
            if !awaited.appended.is_empty() || first.is_some_and(|first| first > next) {
                awaited.appended.push(done);
                return self.write(batch);
            }
        }
        drop(awaited);
        self.write(batch)?;
        self.sync(done);
        Ok(())
    }

    /// Entries from `start` up to `end` (exclusive), in order; stops before `bytes_max`, but not before the first.
    pub(super) fn entries(&self, start: u64, end: Option<u64>, bytes_max: usize) -> Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        // To openraft, entries awaiting a purge are already gone.
        let from = start.max(lock(&self.awaited).up_to.map_or(0, |last| last.index + 1)).to_be_bytes();
        for record in self.disk.scan(LOG, &from) {
            let (key, value) = record.map_err(|error| self.refused(error))?;
            bytes += value.len();
            let is_full = bytes > bytes_max && !entries.is_empty();
            if end.is_some_and(|end| *key >= end.to_be_bytes()[..]) || is_full {
                break;
            }
            let entry = self.entry(&key, &value)?;
            let after = entries.last().map(|before: &Entry| before.log_id.index + 1);
            if let Some(missing) = after.filter(|after| *after != entry.log_id.index) {
                return Err(self.missing(missing, entry.log_id.index - 1));
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    /// The last entry's id, if there is an entry.
    pub(super) fn last(&self) -> Result<Option<LogId>> {
        let last = self.disk.last(LOG).map_err(|error| self.refused(error))?;
        last.map(|(key, value)| Ok(self.entry(&key, &value)?.log_id)).transpose()
    }

    /// Removes the entries from `index` on.
    pub(super) fn truncate(&self, index: u64) -> Result<()> {
        self.write(vec![Change::DeleteRange(LOG, index.to_be_bytes().into(), u64::MAX.to_be_bytes().into())])
    }

    /// Removes the entries up to `last` (inclusive), and records that. If no stored snapshot covers them yet,
    /// the purge waits for the next one: otherwise a crash would lose both.
    pub(super) fn purge(&self, last: &LogId) -> Result<()> {
        let mut awaited = lock(&self.awaited);
        let mut batch = Vec::new();
        if self.snapshot_meta()?.is_none_or(|meta| meta.last_log_id < Some(*last)) {
            awaited.up_to = Some(*last);
            self.put_log_id(&mut batch, AWAITED_KEY, last)?;
        } else {
            self.purge_in(&mut batch, last)?;
        }
        self.write(batch)
    }

    fn purge_in(&self, batch: &mut Vec<Change>, last: &LogId) -> Result<()> {
        batch.push(Change::DeleteRange(
            LOG,
            0u64.to_be_bytes().into(),
            (last.index + 1).to_be_bytes().into(),
        ));
        self.put_log_id(batch, PURGED_KEY, last)
    }

    /// The last entry that is purged or awaiting a purge.
    pub(super) fn purged(&self) -> Result<Option<LogId>> {
        Ok(lock(&self.awaited).up_to.max(self.log_id(PURGED_KEY)?))
    }

    /// Runs the work that waited for a snapshot covering the log up to `covered`.
    fn end_wait(&self, covered: Option<LogId>) -> Result<()> {
        let mut awaited = lock(&self.awaited);
        let Some(up_to) = awaited.up_to.filter(|last| Some(*last) <= covered) else { return Ok(()) };
        let mut batch = Vec::new();
        self.purge_in(&mut batch, &up_to)?;
        batch.push(Change::Delete(META, AWAITED_KEY.into()));
        self.write(batch)?;
        awaited.up_to = None;
        for done in awaited.appended.drain(..) {
            self.sync(done);
        }
        Ok(())
    }

    /// Fails the waiters when a leader's snapshot will not arrive: openraft handles nothing else until an
    /// append completes.
    pub(super) fn fail_wait(&self, reason: &str) {
        let mut awaited = lock(&self.awaited);
        let first = awaited.failed.get_or_insert_with(|| reason.to_string()).clone();
        for done in awaited.appended.drain(..) {
            done.tell(Err(std::io::Error::other(first.clone())));
        }
    }

    /// Bytes appended since the latest snapshot, roughly.
    pub(super) fn log_bytes(&self) -> u64 {
        self.log_bytes.load(Ordering::Relaxed)
    }

    /// Counts disk syncs.
    pub(super) fn sync_count(&self) -> Arc<AtomicU64> {
        self.syncs.clone()
    }

    /// See [`Disk::blocks`].
    pub(super) fn blocks(&self) -> bool {
        self.disk.blocks()
    }

    // Log metadata.

    /// Saves a vote; it is durable when the receiver resolves.
    pub(super) fn save_vote(&self, vote: &Vote) -> Result<oneshot::Receiver<std::io::Result<()>>> {
        let message = self.message::<form::vote::Owned>(|form| codec::write_vote(vote, form))?;
        self.write(vec![sealed(META, VOTE_KEY, &message)])?;
        Ok(self.synced())
    }

    pub(super) fn vote(&self) -> Result<Option<Vote>> {
        self.read::<form::vote::Owned, _>(META, VOTE_KEY, |form| Ok(codec::read_vote(form)))
    }

    /// Saves the commit position without a sync: it may lag after a host crash.
    pub(super) fn save_committed(&self, committed: Option<&LogId>) -> Result<()> {
        let mut batch = Vec::new();
        match committed {
            Some(id) => self.put_log_id(&mut batch, COMMITTED_KEY, id)?,
            None => batch.push(Change::Delete(META, COMMITTED_KEY.into())),
        }
        self.write(batch)
    }

    pub(super) fn committed(&self) -> Result<Option<LogId>> {
        self.log_id(COMMITTED_KEY)
    }

    /// This member's id and original address.
    pub(super) fn own(&self) -> Result<Option<(u64, String)>> {
        self.read::<form::member::Owned, _>(META, OWN_KEY, codec::read_member)
    }

    /// Saves this member's identity. It is durable before the first vote, which is written later.
    pub(super) fn save_own(&self, id: u64, address: &str) -> Result<()> {
        self.put_member(OWN_KEY, id, address)
    }

    /// Whether the group has removed this member.
    pub(super) fn is_removed(&self) -> Result<bool> {
        Ok(self.get(META, REMOVED_KEY)?.is_some())
    }

    /// Saves this member's removal; it is durable when the receiver resolves.
    pub(super) fn save_removed(&self, id: u64) -> Result<oneshot::Receiver<std::io::Result<()>>> {
        self.put_member(REMOVED_KEY, id, "")?;
        Ok(self.synced())
    }

    fn put_member(&self, key: &[u8], id: u64, address: &str) -> Result<()> {
        let message = self.message::<form::member::Owned>(|form| codec::write_member(id, address, form))?;
        self.write(vec![sealed(META, key, &message)])
    }

    /// The last membership in log and snapshot.
    pub(super) fn membership(&self) -> Result<Option<Membership>> {
        let of_snapshot = self.snapshot_meta()?.map(|meta| meta.last_membership.membership().clone());
        let in_log =
            self.entries(0, None, usize::MAX)?.into_iter().rev().find_map(|entry| match entry.payload {
                EntryPayload::Membership(membership) => Some(membership),
                _ => None,
            });
        Ok(in_log.or(of_snapshot))
    }

    // The snapshot.

    /// Replaces the snapshot, unless the stored one is newer: a local snapshot may finish after the leader's
    /// arrives. The stored snapshot is durable when the receiver resolves.
    pub(super) fn save_snapshot(
        &self,
        meta: &SnapshotMeta,
        data: &[u8],
    ) -> Result<oneshot::Receiver<std::io::Result<()>>> {
        let message =
            self.message::<form::snapshot_meta::Owned>(|form| codec::write_snapshot_meta(meta, form))?;
        let _saving = self.saving.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(newer) = self.snapshot_meta()?.filter(|stored| stored.last_log_id > meta.last_log_id) {
            tracing::info!(newer = newer.snapshot_id, older = meta.snapshot_id, "keeping the newer snapshot");
            return Ok(self.synced());
        }
        self.write(vec![
            sealed(SNAPSHOT, SNAPSHOT_META_KEY, &message),
            sealed(SNAPSHOT, SNAPSHOT_DATA_KEY, data),
        ])?;
        self.end_wait(meta.last_log_id)?;
        self.log_bytes.store(0, Ordering::Relaxed);
        Ok(self.synced())
    }

    pub(super) fn snapshot_meta(&self) -> Result<Option<SnapshotMeta>> {
        self.read::<form::snapshot_meta::Owned, _>(SNAPSHOT, SNAPSHOT_META_KEY, codec::read_snapshot_meta)
    }

    /// The snapshot with its metadata.
    pub(super) fn snapshot(&self) -> Result<Option<(SnapshotMeta, Vec<u8>)>> {
        loop {
            let (meta, data) = (self.snapshot_meta()?, self.get(SNAPSHOT, SNAPSHOT_DATA_KEY)?);
            // The snapshot may have been replaced meanwhile.
            if self.snapshot_meta()? == meta {
                return Ok(meta.zip(data));
            }
        }
    }

    // Records.

    fn entry(&self, key: &[u8], value: &[u8]) -> Result<Entry> {
        let name = || {
            let index = key.first_chunk().map_or("?".to_string(), |it| u64::from_be_bytes(*it).to_string());
            format!("entry {index} of the coordinator's log in '{}'", self.directory.display())
        };
        let message = record::open(key, value, name)?;
        codec::from_message::<form::entry::Owned, _>(message, codec::read_entry)
            .map_err(|error| JournalError::Unreadable { record: name(), reason: error.to_string() })
    }

    fn log_id(&self, key: &[u8]) -> Result<Option<LogId>> {
        self.read::<form::log_id::Owned, _>(META, key, |form| Ok(codec::read_log_id(form)))
    }

    fn put_log_id(&self, batch: &mut Vec<Change>, key: &[u8], id: &LogId) -> Result<()> {
        let message = self.message::<form::log_id::Owned>(|form| codec::write_log_id(id, form))?;
        batch.push(sealed(META, key, &message));
        Ok(())
    }

    fn name(&self, family: &str, key: &[u8]) -> String {
        let key = String::from_utf8_lossy(key);
        format!("record '{family}/{key}' of the coordinator's log in '{}'", self.directory.display())
    }

    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let value = self.disk.get(family, key).map_err(|error| self.refused(error))?;
        let Some(value) = value else { return Ok(None) };
        record::open(key, &value, || self.name(family, key)).map(|message| Some(message.to_vec()))
    }

    fn read<F: capnp::traits::Owned, T>(
        &self,
        family: &str,
        key: &[u8],
        read: impl FnOnce(F::Reader<'_>) -> SchemaResult<T>,
    ) -> Result<Option<T>> {
        let Some(message) = self.get(family, key)? else { return Ok(None) };
        let unreadable = |error: flott_schema::error::Error| JournalError::Unreadable {
            record: self.name(family, key),
            reason: error.to_string(),
        };
        codec::from_message::<F, T>(&message, read).map(Some).map_err(unreadable)
    }

    fn message<F: capnp::traits::Owned>(&self, write: impl FnOnce(F::Builder<'_>)) -> Result<Vec<u8>> {
        codec::message::<F>(|form| {
            write(form);
            Ok(())
        })
        .map_err(|error| self.refused(error))
    }

    fn sync(&self, done: Done) {
        self.disk.sync(Box::new(|result| done.tell(result)));
    }

    fn write(&self, batch: Vec<Change>) -> Result<()> {
        self.disk.write(batch).map_err(|error| self.refused(error))
    }

    fn synced(&self) -> oneshot::Receiver<std::io::Result<()>> {
        let (done, saved) = oneshot::channel();
        self.sync(Done::Saved(done));
        saved
    }

    fn refused(&self, error: impl ToString) -> JournalError {
        JournalError::Database { directory: self.directory.clone(), reason: error.to_string() }
    }
}

fn sealed(family: &'static str, key: &[u8], message: &[u8]) -> Change {
    Change::Put(family, key.into(), record::seal(key, message))
}
