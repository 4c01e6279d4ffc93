//! The store of one coordinator: a folder of files named by their SHA-256, and uploads into it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flott_schema::answer::FilePart;
use flott_schema::error::Result;
use flott_schema::job::ProgramDigest;
use flott_schema::stable_hash::stable_hash;
use flott_security::ProgramHasher;
use futures_util::future::BoxFuture;
use tokio::sync::Mutex as AsyncMutex;

use super::error::ProgramError;
use super::peers::ProgramPeers;
use crate::rpc::ReadProgram;

/// Suffix of incomplete files.
const PART: &str = ".part";
/// Maximum concurrent transfers from other members; the longest idle one is evicted.
const INCOMING_MAX: usize = 8;
/// Maximum bytes returned by one read.
pub(super) const READ_BYTES_MAX: u32 = 4 << 20;

/// A program in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredProgram {
    /// SHA-256 of the file.
    pub digest: ProgramDigest,
    pub size_bytes: u64,
}

/// The store. Clones share it.
#[derive(Clone, Debug)]
pub struct Programs {
    inner: Arc<ProgramStore>,
}

impl ReadProgram for Programs {
    fn read(&self, digest: ProgramDigest, offset: u64, length_max: u32) -> Result<FilePart> {
        let read = Programs::read(self, digest, offset, length_max);
        let (bytes, size) = read.map_err(ProgramError::into_error)?;
        Ok(FilePart { bytes, size })
    }

    fn is_here(&self, digest: ProgramDigest) -> bool {
        self.contains(digest)
    }

    fn fetch(&self, digest: ProgramDigest) -> BoxFuture<'static, ()> {
        let programs = self.clone();
        Box::pin(async move {
            if let Err(error) = Programs::fetch(&programs, digest).await {
                tracing::warn!(%digest, %error, "a required program is missing");
            }
        })
    }
}

#[derive(Debug)]
struct ProgramStore {
    directory: PathBuf,
    max_bytes: u64,
    peers: ProgramPeers,
    uploads: AtomicU64,
    /// Transfers from other members.
    incoming: Mutex<Incoming>,
    /// Per-program locks that serialize sending to and fetching from peers.
    turns: Mutex<BTreeMap<ProgramDigest, Weak<AsyncMutex<()>>>>,
}

/// Uploads by sender id and digest, each with the sequence number of its latest part.
#[derive(Debug, Default)]
struct Incoming {
    uploads: BTreeMap<(u64, ProgramDigest), (u64, Upload)>,
    parts: u64,
}

impl Programs {
    /// Opens or creates the store in `directory` and removes incomplete files from an earlier run.
    /// `max_bytes` limits the size of a program.
    pub fn open(
        directory: impl Into<PathBuf>,
        max_bytes: u64,
        peers: ProgramPeers,
    ) -> Result<Self, ProgramError> {
        let directory = directory.into();
        let disk = |reason| ProgramError::Disk { path: directory.clone(), reason };
        fs::create_dir_all(&directory).map_err(disk)?;
        for entry in fs::read_dir(&directory).map_err(disk)? {
            let entry = entry.map_err(disk)?;
            if entry.file_name().to_string_lossy().ends_with(PART) {
                fs::remove_file(entry.path()).map_err(disk)?;
            }
        }
        let inner = ProgramStore {
            directory,
            max_bytes,
            peers,
            uploads: AtomicU64::new(0),
            incoming: Mutex::default(),
            turns: Mutex::default(),
        };
        Ok(Programs { inner: Arc::new(inner) })
    }

    pub(super) fn peers(&self) -> &ProgramPeers {
        &self.inner.peers
    }

    pub(super) fn directory(&self) -> &Path {
        &self.inner.directory
    }

    /// The path of a program's file, which need not exist.
    pub fn path(&self, digest: ProgramDigest) -> PathBuf {
        self.inner.directory.join(digest.to_string())
    }

    /// Starts an upload.
    pub fn upload(&self) -> Result<Upload, ProgramError> {
        let number = self.inner.uploads.fetch_add(1, Ordering::Relaxed);
        Upload::begin(self.inner.directory.join(format!("{number}{PART}")), self.inner.max_bytes)
    }

    /// Whether the program is stored here.
    pub fn contains(&self, digest: ProgramDigest) -> bool {
        self.path(digest).is_file()
    }

    /// The local programs, sorted by digest.
    pub fn list(&self) -> Result<Vec<StoredProgram>, ProgramError> {
        let disk = |reason| ProgramError::Disk { path: self.inner.directory.clone(), reason };
        let mut programs = Vec::new();
        for entry in fs::read_dir(&self.inner.directory).map_err(disk)? {
            let entry = entry.map_err(disk)?;
            let name = entry.file_name();
            let Ok(digest) = name.to_string_lossy().parse::<ProgramDigest>() else { continue };
            match entry.metadata() {
                Ok(metadata) => programs.push(StoredProgram { digest, size_bytes: metadata.len() }),
                // Removed meanwhile.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(disk(error)),
            }
        }
        programs.sort_by_key(|program| program.digest);
        Ok(programs)
    }

    /// Returns up to `length` bytes of a program from `offset` (fewer at the end, and never more than a few
    /// megabytes), and its size.
    pub fn read(
        &self,
        digest: ProgramDigest,
        offset: u64,
        length: u32,
    ) -> Result<(Vec<u8>, u64), ProgramError> {
        let path = self.path(digest);
        let disk = |reason: io::Error| match reason.kind() {
            ErrorKind::NotFound => ProgramError::Unknown(digest),
            _ => ProgramError::Disk { path: path.clone(), reason },
        };
        let file = File::open(&path).map_err(disk)?;
        let size = file.metadata().map_err(disk)?.len();
        let length = u64::from(length.min(READ_BYTES_MAX)).min(size.saturating_sub(offset));
        let mut part = vec![0; length as usize];
        flott_host::read_exact_at(&file, &mut part, offset).map_err(disk)?;
        Ok((part, size))
    }

    /// Removes a program and returns whether it existed. The caller must ensure that no job needs it.
    pub fn remove(&self, digest: ProgramDigest) -> Result<bool, ProgramError> {
        let path = self.path(digest);
        match fs::remove_file(&path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(reason) => Err(ProgramError::Disk { path, reason }),
        }
    }

    /// The transfer lock of a program. After acquiring it, recheck whether the transfer is still needed.
    pub(super) fn turn(&self, digest: ProgramDigest) -> Arc<AsyncMutex<()>> {
        let mut turns = self.inner.turns.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(turn) = turns.get(&digest).and_then(Weak::upgrade) {
            return turn;
        }
        turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = Arc::new(AsyncMutex::new(()));
        turns.insert(digest, Arc::downgrade(&turn));
        turn
    }

    /// A transfer id that is unique across all members.
    pub(super) fn new_sender(&self, own_id: u64) -> u64 {
        let number = self.inner.uploads.fetch_add(1, Ordering::Relaxed);
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        stable_hash(&(own_id, number, since_epoch.as_nanos() as u64))
    }

    /// Accepts a part from sender `from` and returns whether the program is now complete. Offset 0 restarts
    /// the transfer.
    pub(crate) fn take_part(
        &self,
        from: u64,
        digest: ProgramDigest,
        offset: u64,
        data: &[u8],
        is_last: bool,
    ) -> Result<bool, ProgramError> {
        if self.contains(digest) {
            return Ok(true);
        }
        let key = (from, digest);
        let taken = self.lock().uploads.remove(&key);
        let mut upload = match taken {
            Some((_, upload)) if offset != 0 => upload,
            _ => self.upload()?,
        };
        let expected = upload.size_bytes();
        if offset != expected {
            return Err(ProgramError::OutOfOrder { digest, offset, expected });
        }
        upload.write(data)?;
        if is_last {
            return upload.finish_as(self, Some(digest)).map(|_| true);
        }
        let mut incoming = self.lock();
        while incoming.uploads.len() >= INCOMING_MAX {
            let latest = |(key, (part, _)): (&(u64, ProgramDigest), &(u64, Upload))| (*part, *key);
            if let Some((_, oldest)) = incoming.uploads.iter().map(latest).min() {
                incoming.uploads.remove(&oldest);
            }
        }
        incoming.parts += 1;
        let part = incoming.parts;
        incoming.uploads.insert(key, (part, upload));
        Ok(false)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Incoming> {
        // The map is always consistent, even if a lock holder panicked.
        self.inner.incoming.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A file that is hashed as it is written. Dropping an unfinished upload deletes it.
#[derive(Debug)]
pub struct Upload {
    path: PathBuf,
    file: File,
    hash: ProgramHasher,
    size_bytes: u64,
    max_bytes: u64,
    is_kept: bool,
}

impl Upload {
    fn begin(path: PathBuf, max_bytes: u64) -> Result<Self, ProgramError> {
        match File::create(&path) {
            Ok(file) => Ok(Upload {
                path,
                file,
                hash: ProgramHasher::default(),
                size_bytes: 0,
                max_bytes,
                is_kept: false,
            }),
            Err(reason) => Err(ProgramError::Disk { path, reason }),
        }
    }

    /// Bytes received so far.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// Appends bytes. They go to the page cache and are synced at the end.
    pub fn write(&mut self, part: &[u8]) -> Result<(), ProgramError> {
        self.size_bytes += part.len() as u64;
        if self.size_bytes > self.max_bytes {
            return Err(ProgramError::TooLarge { max_bytes: self.max_bytes });
        }
        self.hash.update(part);
        self.file.write_all(part).map_err(|reason| self.disk(reason))
    }

    /// [`Upload::write`] on a blocking thread, since the OS throttles heavy writers.
    pub(super) async fn write_aside(mut self, part: Vec<u8>) -> Result<Self, ProgramError> {
        let path = self.path.clone();
        let writing = tokio::task::spawn_blocking(move || self.write(&part).map(|()| self));
        match writing.await {
            Ok(written) => written,
            Err(error) => Err(ProgramError::Disk { path, reason: io::Error::other(error) }),
        }
    }

    /// Stores the received bytes durably. `expected` is the sender's digest. Blocks on the disk, so do not
    /// call it on a shared thread; see [`Upload::finish`].
    pub fn finish_as(
        mut self,
        programs: &Programs,
        expected: Option<ProgramDigest>,
    ) -> Result<StoredProgram, ProgramError> {
        let digest = self.hash.digest();
        if let Some(expected) = expected.filter(|expected| *expected != digest) {
            return Err(ProgramError::WrongDigest { expected, found: digest });
        }
        self.file.sync_all().map_err(|reason| self.disk(reason))?;
        let target = programs.path(digest);
        // An existing file has the same content.
        fs::rename(&self.path, &target).map_err(|reason| self.disk(reason))?;
        self.is_kept = true;
        let directory = programs.directory();
        let synced = flott_host::sync_folder(directory);
        synced.map_err(|reason| ProgramError::Disk { path: directory.into(), reason })?;
        Ok(StoredProgram { digest, size_bytes: self.size_bytes })
    }

    /// [`Upload::finish_as`] on a blocking thread.
    pub async fn finish(
        self,
        programs: &Programs,
        expected: Option<ProgramDigest>,
    ) -> Result<StoredProgram, ProgramError> {
        let programs = programs.clone();
        let path = self.path.clone();
        match tokio::task::spawn_blocking(move || self.finish_as(&programs, expected)).await {
            Ok(stored) => stored,
            Err(error) => Err(ProgramError::Disk { path, reason: io::Error::other(error) }),
        }
    }

    fn disk(&self, reason: io::Error) -> ProgramError {
        ProgramError::Disk { path: self.path.clone(), reason }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if !self.is_kept {
            // On failure, the file is removed when the store is next opened.
            let _ = fs::remove_file(&self.path);
        }
    }
}
