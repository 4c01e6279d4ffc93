//! The worker's disk cache of programs: one executable file each, named by its SHA-256, fetched once and
//! verified.
//!
//! A file is written under a temporary name and renamed when complete. Over its size limit, the cache evicts
//! unused programs, least recently used first; files of earlier processes count as used when written.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::fs::{File, Permissions};
use std::future::Future;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use flott_net::Backoff;
use flott_schema::job::ProgramDigest;
use flott_schema::{Error, ErrorKind, Result};
use flott_security::ProgramHasher;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// A part of a program, and the program's total size.
pub type ProgramPart = Pin<Box<dyn Future<Output = Result<(Vec<u8>, u64)>>>>;

/// Where programs come from: the leading coordinator.
pub trait ProgramSource {
    /// Reads up to `length` bytes at `offset`. Calls are sequential. An `Io` error means that the coordinator
    /// was unreachable; any other is its answer.
    fn read(&self, digest: ProgramDigest, offset: u64, length: u32) -> ProgramPart;
}

/// Bytes fetched by one call.
const PART_BYTES: u32 = 1 << 20;
/// Initial and maximum backoff when no coordinator is reachable.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
/// Maximum program size.
const PROGRAM_BYTES_MAX: u64 = 4 << 30;

/// The cache.
pub struct ProgramCache {
    folder: PathBuf,
    bytes_max: u64,
    patience: Duration,
    /// One fetch at a time, so that a second request for a program finds it cached.
    fetching: Mutex<()>,
    used: RefCell<HashMap<ProgramDigest, Use>>,
    /// Programs whose files this process has read or written in full.
    checked: RefCell<HashSet<ProgramDigest>>,
}

/// A program in use, pinned in the cache.
pub struct HeldProgram {
    cache: Rc<ProgramCache>,
    digest: ProgramDigest,
    path: PathBuf,
}

impl HeldProgram {
    /// The executable file.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for HeldProgram {
    fn drop(&mut self) {
        self.cache.release(self.digest);
    }
}

struct Use {
    holders: u32,
    last: SystemTime,
}

impl ProgramCache {
    /// Opens a cache in `folder`, creating it if needed. Unused programs take at most `bytes_max`. A fetch
    /// resumes from the next coordinator if one becomes reachable within `patience`.
    pub fn open(folder: impl Into<PathBuf>, bytes_max: u64, patience: Duration) -> Result<Rc<Self>> {
        let folder = folder.into();
        std::fs::create_dir_all(&folder).map_err(|error| Error::io(folder.display(), error))?;
        let cache = ProgramCache {
            folder,
            bytes_max,
            patience,
            fetching: Mutex::new(()),
            used: RefCell::default(),
            checked: RefCell::default(),
        };
        cache.remove_fragments();
        Ok(Rc::new(cache))
    }

    /// Returns a program, fetching it if needed. It stays cached while the result is held.
    pub async fn acquire(
        self: &Rc<Self>,
        digest: ProgramDigest,
        source: &dyn ProgramSource,
    ) -> Result<HeldProgram> {
        let path = self.folder.join(digest.to_string());
        let now = SystemTime::now();
        self.used.borrow_mut().entry(digest).or_insert(Use { holders: 0, last: now }).holders += 1;
        let held = HeldProgram { cache: self.clone(), digest, path };
        let _one_at_a_time = self.fetching.lock().await;
        if !self.is_there(&held).await {
            let fetched = self.fetch(digest, source, &held.path).await;
            fetched.map_err(|error| error.at(format!("program {digest}")))?;
        }
        Ok(held)
    }

    /// Whether the file is present. One written by another process is verified once: the disk may have lost
    /// part of it.
    async fn is_there(&self, held: &HeldProgram) -> bool {
        if !held.path.is_file() {
            return false;
        }
        if self.checked.borrow().contains(&held.digest) {
            return true;
        }
        let path = held.path.clone();
        let found = tokio::task::spawn_blocking(move || digest_of_file(&path)).await;
        let is_whole = matches!(found, Ok(Ok(found)) if found == held.digest);
        if is_whole {
            self.checked.borrow_mut().insert(held.digest);
        }
        is_whole
    }

    fn release(&self, digest: ProgramDigest) {
        if let Some(held) = self.used.borrow_mut().get_mut(&digest) {
            held.holders = held.holders.saturating_sub(1);
            held.last = SystemTime::now();
        }
        self.evict();
    }

    async fn fetch(&self, digest: ProgramDigest, source: &dyn ProgramSource, path: &Path) -> Result<()> {
        let fragment = tempfile::Builder::new().prefix("fetching-").tempfile_in(&self.folder);
        let mut fragment = fragment.map_err(|error| Error::io(self.folder.display(), error))?;
        let mut hash = ProgramHasher::default();
        let mut offset = 0;
        loop {
            let (part, size) = self.read_part(digest, source, offset).await?;
            if size > PROGRAM_BYTES_MAX {
                let message = format!("it has {size} bytes, but the limit is {PROGRAM_BYTES_MAX}");
                return Err(Error::new(ErrorKind::Resources, message));
            }
            hash.update(&part);
            let written = fragment.as_file_mut().write_all(&part);
            written.map_err(|error| Error::io(self.folder.display(), error))?;
            offset += part.len() as u64;
            if offset >= size {
                break;
            }
            if part.is_empty() {
                let message = format!("the coordinator sent {offset} of {size} bytes");
                return Err(Error::new(ErrorKind::Io, message));
            }
        }
        let found = hash.digest();
        if found != digest {
            let message = format!("what the coordinator sent has a different SHA-256: {found}");
            return Err(Error::new(ErrorKind::Io, message));
        }
        let path = path.to_path_buf();
        let finished = tokio::task::spawn_blocking(move || finish(fragment, &path, digest)).await;
        let finished = finished.map_err(|error| Error::internal(format!("writing a program: {error}")))?;
        finished.map_err(|error| Error::io(self.folder.display(), error))?;
        self.checked.borrow_mut().insert(digest);
        Ok(())
    }

    async fn read_part(
        &self,
        digest: ProgramDigest,
        source: &dyn ProgramSource,
        offset: u64,
    ) -> Result<(Vec<u8>, u64)> {
        let deadline = Instant::now() + self.patience;
        let mut backoff = BACKOFF;
        loop {
            let pause = backoff.next_delay();
            match source.read(digest, offset, PART_BYTES).await {
                Err(error) if error.kind() == ErrorKind::Io && Instant::now() + pause < deadline => {
                    tracing::debug!(%digest, offset, "retrying a program read: {error}");
                    sleep(pause).await;
                }
                answer => return answer,
            }
        }
    }

    /// Evicts unused programs, least recently used first, until they fit the limit.
    fn evict(&self) {
        let mut unused = Vec::new();
        let mut bytes = 0;
        let used = self.used.borrow();
        for entry in std::fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let digest = name.to_str().and_then(|name| name.parse::<ProgramDigest>().ok());
            let (Some(digest), Ok(metadata)) = (digest, entry.metadata()) else { continue };
            let last = match used.get(&digest) {
                Some(held) if held.holders > 0 => continue,
                Some(held) => held.last,
                None => metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH),
            };
            bytes += metadata.len();
            unused.push((last, entry.path(), metadata.len()));
        }
        unused.sort();
        for (_, path, size) in unused {
            if bytes <= self.bytes_max {
                break;
            }
            // A failed removal is retried next time.
            let _ = std::fs::remove_file(path);
            bytes -= size;
        }
    }

    /// Removes partial downloads of killed processes. Only old ones: another worker may be fetching into this
    /// folder.
    fn remove_fragments(&self) {
        for entry in std::fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let is_fragment = entry.file_name().to_str().is_some_and(|name| name.starts_with("fetching-"));
            let age = entry.metadata().and_then(|metadata| metadata.modified()).map(|time| time.elapsed());
            let is_old = age.is_ok_and(|age| age.is_ok_and(|age| age.as_secs() > 3600));
            if is_fragment && is_old {
                let _ = std::fs::remove_file(entry.path());
            }
        }
    }
}

fn digest_of_file(path: &Path) -> std::io::Result<ProgramDigest> {
    Ok(ProgramHasher::of_file(path)?.0)
}

/// Makes a complete file executable, syncs it and renames it.
fn finish(fragment: tempfile::NamedTempFile, path: &Path, digest: ProgramDigest) -> std::io::Result<()> {
    fragment.as_file().set_permissions(Permissions::from_mode(0o755))?;
    fragment.as_file().sync_all()?;
    // The file must not be open for writing when it is executed, so it is closed here.
    let written = fragment.into_temp_path();
    // Another worker may be running its copy, and replacing the file would leave its stack traces without
    // symbols.
    if let Err(taken) = written.persist_noclobber(path)
        && digest_of_file(path).ok() != Some(digest)
    {
        taken.path.persist(path).map_err(|error| error.error)?;
    }
    match path.parent() {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use sha2::{Digest, Sha256};

    use super::*;

    /// A coordinator's programs, served in parts of `part` bytes.
    struct Programs {
        bytes: Rc<Vec<u8>>,
        part: usize,
        calls: Rc<Cell<u32>>,
        size: u64,
        /// How many calls fail to reach a coordinator, starting with the third.
        lost: Cell<u32>,
    }

    impl Programs {
        fn of(bytes: &[u8], part: usize) -> Self {
            Programs {
                bytes: Rc::new(bytes.to_vec()),
                part,
                calls: Rc::default(),
                size: bytes.len() as u64,
                lost: Cell::new(0),
            }
        }
    }

    impl ProgramSource for Programs {
        fn read(&self, _digest: ProgramDigest, offset: u64, length: u32) -> ProgramPart {
            self.calls.set(self.calls.get() + 1);
            if self.calls.get() > 2 && self.lost.get() > 0 {
                self.lost.set(self.lost.get() - 1);
                return Box::pin(async { Err(Error::new(ErrorKind::Io, "the connection broke")) });
            }
            let rest = &self.bytes[(offset as usize).min(self.bytes.len())..];
            let part = rest[..rest.len().min(self.part).min(length as usize)].to_vec();
            let size = self.size;
            Box::pin(async move { Ok((part, size)) })
        }
    }

    const PATIENCE: Duration = Duration::from_secs(120);

    fn digest_of(bytes: &[u8]) -> ProgramDigest {
        ProgramDigest(Sha256::digest(bytes).into())
    }

    fn run<T>(future: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
    }

    #[test]
    fn a_program_is_fetched_in_parts_once_and_is_executable() {
        let folder = tempfile::tempdir().unwrap();
        let cache = ProgramCache::open(folder.path().join("cache"), 1 << 20, PATIENCE).unwrap();
        let script = b"#!/bin/sh\necho hello\n";
        let programs = Programs::of(script, 5);
        let held = run(cache.acquire(digest_of(script), &programs)).unwrap();
        let output = std::process::Command::new(held.path()).output().unwrap();
        assert_eq!(output.stdout, b"hello\n");
        let calls = programs.calls.get();
        let again = run(cache.acquire(digest_of(script), &programs)).unwrap();
        assert_eq!(again.path(), held.path());
        assert_eq!(programs.calls.get(), calls);
        assert_eq!(std::fs::read_dir(folder.path().join("cache")).unwrap().count(), 1);
    }

    #[test]
    fn a_program_that_another_worker_has_fetched_meanwhile_is_not_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("program");
        let [first, second] = [(); 2].map(|()| {
            let mut fragment = tempfile::NamedTempFile::new_in(folder.path()).unwrap();
            fragment.write_all(b"same").unwrap();
            finish(fragment, &path, digest_of(b"same")).unwrap();
            flott_host::file_identity(&path.metadata().unwrap())
        });
        assert_eq!(first, second);
    }

    #[test]
    fn a_fetch_goes_on_where_it_was_when_the_coordinator_changes_and_not_for_ever() {
        let folder = tempfile::tempdir().unwrap();
        let cache = ProgramCache::open(folder.path(), 1 << 20, PATIENCE).unwrap();
        let programs = Programs { lost: Cell::new(2), ..Programs::of(b"0123456789", 3) };
        let held = run(cache.acquire(digest_of(b"0123456789"), &programs)).unwrap();
        assert_eq!(std::fs::read(held.path()).unwrap(), b"0123456789");
        assert_eq!(programs.calls.get(), 4 + 2);
        let cache = ProgramCache::open(folder.path(), 1 << 20, Duration::ZERO).unwrap();
        let programs = Programs { lost: Cell::new(u32::MAX), ..Programs::of(b"another one", 3) };
        let error = run(cache.acquire(digest_of(b"another one"), &programs)).err().unwrap();
        assert!(error.to_string().contains("the connection broke"), "{error}");
        assert_eq!(programs.calls.get(), 3);
    }

    #[test]
    fn a_file_of_an_earlier_process_is_fetched_again_if_it_is_not_whole() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(digest_of(b"whole").to_string());
        std::fs::write(&path, b"who").unwrap();
        let cache = ProgramCache::open(folder.path(), 1 << 20, PATIENCE).unwrap();
        let held = run(cache.acquire(digest_of(b"whole"), &Programs::of(b"whole", 100))).unwrap();
        assert_eq!(std::fs::read(held.path()).unwrap(), b"whole");
        let later = ProgramCache::open(folder.path(), 1 << 20, PATIENCE).unwrap();
        let programs = Programs::of(b"whole", 100);
        run(later.acquire(digest_of(b"whole"), &programs)).unwrap();
        assert_eq!(programs.calls.get(), 0);
    }

    #[test]
    fn a_program_with_another_hash_or_an_early_end_leaves_nothing_behind() {
        let folder = tempfile::tempdir().unwrap();
        let cache = ProgramCache::open(folder.path(), 1 << 20, PATIENCE).unwrap();
        let programs = Programs::of(b"other", 100);
        let error = run(cache.acquire(digest_of(b"wanted"), &programs)).err().unwrap();
        assert!(error.to_string().contains("a different SHA-256"), "{error}");
        let programs = Programs { size: 10, ..Programs::of(b"wanted", 100) };
        let error = run(cache.acquire(digest_of(b"wanted"), &programs)).err().unwrap();
        assert!(error.to_string().contains("6 of 10 bytes"), "{error}");
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn unused_programs_go_when_the_cache_is_over_its_size_and_used_ones_stay() {
        let folder = tempfile::tempdir().unwrap();
        let cache = ProgramCache::open(folder.path(), 10, PATIENCE).unwrap();
        let texts: [&[u8]; 3] = [b"first 7", b"second 8", b"third 7"];
        let [first, second, _third] =
            texts.map(|text| run(cache.acquire(digest_of(text), &Programs::of(text, 100))).unwrap());
        let there = || texts.map(|text| folder.path().join(digest_of(text).to_string()).is_file());
        drop(first);
        assert_eq!(there(), [true, true, true]);
        drop(second);
        assert_eq!(there(), [false, true, true]);
    }
}
