//! Background verification of snapshot files that a task is already using.
//!
//! Linking a file is instant, but reading a gigabyte is not. So a task starts immediately, and checksums are
//! verified in the background. No snapshot that depends on unverified files is acknowledged, and corruption
//! fails the task. RocksDB's block checksums cover earlier reads.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::time::{Duration, Instant};

use flott_schema::snapshot::{RestoreFrom, SnapshotFile};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use crate::files::{self, discard};
use crate::sync::wait_until;

/// How long a snapshot waits for the check.
const DEADLINE: Duration = Duration::from_secs(3_600);

/// A file whose checksum has not been verified.
#[derive(Clone, Debug)]
pub(crate) struct Unchecked {
    pub(crate) file: SnapshotFile,
    /// The local link to the file.
    pub(crate) local: PathBuf,
    /// The cache that the file came from, if not from the snapshot.
    pub(crate) cache: Option<PathBuf>,
}

impl Unchecked {
    /// Verifies the file. Empties a cache that has a corrupt file, so that the next attempt fetches it.
    pub(crate) fn check(&self, from: &RestoreFrom) -> Result<()> {
        files::verify(&self.file, &self.local).map_err(|error| self.refused(from, error))
    }

    /// Classifies an error from reading the file.
    fn refused(&self, from: &RestoreFrom, error: Error) -> Error {
        let is_damage = error.kind() == ErrorKind::BadInput;
        match &self.cache {
            Some(cache) => {
                discard(cache);
                // The snapshot itself may be intact, so the task can be retried.
                error.with_kind(ErrorKind::Io).at(format!("{from}, the copy in {}", cache.display()))
            }
            None if is_damage => error.with_kind(ErrorKind::Snapshot).at(from.to_string()),
            None => error.at(from.to_string()),
        }
    }
}

/// Verification of a set of files on another thread.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    /// The files to verify.
    files: OnceLock<(RestoreFrom, Vec<Unchecked>)>,
    result: Mutex<Option<std::result::Result<(), (ErrorKind, String)>>>,
    changed: Condvar,
    is_closed: AtomicBool,
}

impl Checks {
    /// A check with no files to verify.
    pub(crate) fn none() -> Arc<Self> {
        Arc::new(Checks { result: Mutex::new(Some(Ok(()))), ..Checks::default() })
    }

    /// Sets the files to verify. Call once, before any read.
    pub(crate) fn begin(&self, from: RestoreFrom, files: Vec<Unchecked>) {
        self.files.get_or_init(|| (from, files));
    }

    /// Verifies the files, stopping at the first corrupt one. Call once.
    pub(crate) fn run(&self) -> Result<()> {
        let Some((from, files)) = self.files.get() else { return Ok(()) };
        let one = |file: &Unchecked| match self.is_closed.load(Ordering::Acquire) {
            true => Err(Error::new(ErrorKind::Cancelled, "the task is gone")),
            false => file.check(from),
        };
        let result = files.iter().try_for_each(one);
        let told = match &result {
            Ok(()) => Ok(()),
            Err(error) => Err((error.kind(), error.to_string())),
        };
        *lock(&self.result) = Some(told);
        self.changed.notify_all();
        result
    }

    /// Skips the remaining files once the task has ended.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
    }

    /// Like `wait`, for a checkpoint. One that names the stored originals does not depend on their cached copies.
    pub(crate) fn wait_unless_reused(&self, is_reused: impl Fn(&str) -> bool) -> Result<()> {
        let is_copy = |file: &Unchecked| file.cache.is_some() && is_reused(&file.file.name);
        match self.files.get() {
            Some((_, files)) if lock(&self.result).is_none() && files.iter().all(is_copy) => Ok(()),
            _ => self.wait(),
        }
    }

    /// Waits for verification; an error names the corrupt file.
    pub(crate) fn wait(&self) -> Result<()> {
        let deadline = Instant::now() + DEADLINE;
        let mut result = lock(&self.result);
        loop {
            match &*result {
                Some(Ok(())) => return Ok(()),
                Some(Err((kind, text))) => return Err(Error::new(*kind, text.clone())),
                None => {}
            }
            let (guard, is_early) = wait_until(&self.changed, result, deadline);
            result = guard;
            if !is_early {
                let text = format!("the files that the task started from are not read after {DEADLINE:?}");
                return Err(Error::new(ErrorKind::Io, text));
            }
        }
    }

    /// Attributes a read error to the corrupt file, if it is one of these. Does not wait for verification:
    /// the caller is the slot thread, and RocksDB names the file with the bad checksum.
    pub(crate) fn explain(&self, error: Error) -> Error {
        if error.kind() != ErrorKind::BadInput {
            return error;
        }
        match &*lock(&self.result) {
            Some(Ok(())) => return error,
            Some(Err((kind, text))) => return Error::new(*kind, text.clone()),
            None => {}
        }
        let Some((from, files)) = self.files.get() else { return error };
        let text = error.to_string();
        let is_named = |file: &&Unchecked| text.contains(&format!("/{} ", file.file.name));
        match files.iter().find(is_named) {
            Some(file) => file.refused(from, error.at(file.file.path.clone())),
            None => error,
        }
    }
}
