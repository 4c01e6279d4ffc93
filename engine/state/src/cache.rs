//! Local copies of a job's snapshot files, so that a restore fetches only what the worker lacks.
//!
//! The cache holds the files of the executor's last checkpoint, and prefetched ones. Most entries are links to working
//! files, which take no space. The rest count against a budget that the worker's jobs share. The directory outlives
//! an executor that is killed. A job that starts from another's snapshot links that job's copies. No failure here
//! fails a caller, and whoever uses a copy verifies it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use flott_schema::snapshot::{PACK_SUFFIX, SnapshotFile};
use flott_schema::stable_hash::stable_hash;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_storage::Storage;

use crate::files::discard;
use crate::options::{FOLDER_PREFIX, StateOptions};
use crate::sync::wait_until;

/// The cache's directory in a job's.
const CACHE: &str = "cache";
/// The cache leaves one part in so many of the disk free.
const FREE_SHARE: u64 = 20;
/// How long a measurement of the used space holds.
const MEASURED: Duration = Duration::from_secs(1);
/// How often a wait for another thread's download looks whether it is cancelled.
const POLL: Duration = Duration::from_millis(50);

/// The cache of one job on one worker.
pub(crate) struct Cache {
    folder: PathBuf,
    budget_bytes: u64,
    /// Whether to hold files that could be linked from their storage too.
    holds_all: bool,
    state: Mutex<State>,
    fetched: Condvar,
}

#[derive(Default)]
struct State {
    /// For each entry, the last checkpoint that names it.
    entries: BTreeMap<String, u64>,
    /// Prefetched entries, which stay whatever checkpoints name.
    wanted: BTreeSet<String>,
    fetching: BTreeSet<String>,
    /// Entries that were linked from another job's cache. That happens once, since the copy may be damaged.
    inherited: BTreeSet<String>,
    /// The bytes of the downloads in progress.
    fetching_bytes: u64,
    /// The bytes that may be added, and when that was measured.
    room: Option<(u64, Instant)>,
    /// The last directory of snapshots asked about, and whether its files are cached.
    served: Option<(String, bool)>,
}

/// A file in the cache.
pub(crate) struct Copy {
    pub(crate) path: PathBuf,
    /// Whether it was verified just now.
    pub(crate) is_fresh: bool,
}

fn entries(folder: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten()
}

fn parent(folder: &str) -> &str {
    folder.trim_end_matches('/').rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// The entry for the object that holds a file of the snapshot in `folder`.
pub(crate) fn key(folder: &str, file: &SnapshotFile) -> String {
    let place = if file.path.starts_with("../") { parent(folder) } else { folder };
    let hash = stable_hash(&(place, &file.path));
    match file.path.ends_with(PACK_SUFFIX) {
        true => format!("{hash:016x}{PACK_SUFFIX}"),
        false => format!("{hash:016x}-{}-{:08x}", file.size, file.crc32c),
    }
}

impl Cache {
    /// Opens the cache, with the entries that an earlier executor has left.
    pub(crate) fn open(options: &StateOptions) -> Self {
        let folder = options.directory.join(CACHE);
        let entries =
            entries(&folder).map(|entry| (entry.file_name().to_string_lossy().into_owned(), 0)).collect();
        Cache {
            folder,
            budget_bytes: options.cache_bytes,
            holds_all: options.local_backup && options.recover_from_local,
            state: Mutex::new(State { entries, ..State::default() }),
            fetched: Condvar::new(),
        }
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether files of the snapshot in `folder` are cached. Those on the same disk are linked from there instead.
    pub(crate) fn serves(&self, folder: &str) -> bool {
        if self.budget_bytes == 0 || self.holds_all {
            return self.budget_bytes > 0;
        }
        if let Some((_, serves)) =
            lock(&self.state).served.as_ref().filter(|(known, _)| known == parent(folder))
        {
            return *serves;
        }
        let device =
            |path: &Path| path.ancestors().find_map(|path| flott_host::device(&path.metadata().ok()?));
        let is_beside =
            |folder: Storage| folder.local_path().is_some_and(|path| device(path) == device(&self.folder));
        let serves = !Storage::open(folder).is_ok_and(is_beside);
        lock(&self.state).served = Some((parent(folder).into(), serves));
        serves
    }

    /// Links a local file that a checkpoint has just stored.
    pub(crate) fn add(&self, checkpoint: u64, folder: &str, file: &SnapshotFile, local: &Path) {
        if self.serves(folder) {
            self.insert(checkpoint, key(folder, file), |path| fs::hard_link(local, path));
        }
    }

    /// Writes an object that a checkpoint has just stored.
    pub(crate) fn add_bytes(&self, checkpoint: u64, folder: &str, file: &SnapshotFile, bytes: &[u8]) {
        if self.serves(folder) && self.reserve(bytes.len() as u64) {
            self.insert(checkpoint, key(folder, file), |path| fs::write(path, bytes));
        }
    }

    fn insert(&self, checkpoint: u64, key: String, create: impl Fn(&Path) -> std::io::Result<()>) {
        let path = self.folder.join(&key);
        lock(&self.state).entries.insert(key, checkpoint);
        // Not the job's directory: it is gone if the job has ended.
        let created = create(&path).or_else(|_| fs::create_dir(&self.folder).and_then(|()| create(&path)));
        if let Err(error) = created {
            tracing::debug!("{}: not cached: {error}", path.display());
        }
    }

    /// Keeps the files that a checkpoint names until a later one completes.
    pub(crate) fn keep<'a>(
        &self,
        checkpoint: u64,
        folder: &str,
        files: impl Iterator<Item = &'a SnapshotFile>,
    ) {
        if !self.serves(folder) {
            return;
        }
        let keys: Vec<String> = files.map(|file| key(folder, file)).collect();
        let mut state = lock(&self.state);
        for key in keys {
            state.entries.entry(key).and_modify(|last| *last = checkpoint.max(*last));
        }
    }

    /// Replaces the set of prefetched entries.
    pub(crate) fn want(&self, keys: BTreeSet<String>) {
        lock(&self.state).wanted = keys;
    }

    /// Deletes the entries that neither `checkpoint` nor a later one names, unless they are prefetched.
    pub(crate) fn sweep(&self, checkpoint: u64) {
        let mut state = lock(&self.state);
        let State { entries, wanted, fetching, .. } = &mut *state;
        let is_dead = |key: &String, last: &mut u64| {
            *last < checkpoint && !wanted.contains(key) && !fetching.contains(key)
        };
        let dead: Vec<(String, u64)> = entries.extract_if(.., is_dead).collect();
        drop(state);
        for (key, _) in dead {
            // It may never have been written.
            let _ = fs::remove_file(self.folder.join(key));
        }
    }

    /// Whether the object that holds the file is here.
    pub(crate) fn has(&self, folder: &str, file: &SnapshotFile) -> bool {
        self.folder.join(key(folder, file)).exists()
    }

    /// The copy of the object that holds the file, downloaded if need be; once, however many ask. `None` if the
    /// cache is full or does not serve that snapshot.
    pub(crate) fn fetch(
        &self,
        folder: &str,
        file: &SnapshotFile,
        cancelled: &AtomicBool,
    ) -> Result<Option<Copy>> {
        if !self.serves(folder) {
            return Ok(None);
        }
        let key = key(folder, file);
        let path = self.folder.join(&key);
        let mut state = lock(&self.state);
        while state.fetching.contains(&key) {
            if cancelled.load(Ordering::Acquire) {
                return Ok(None);
            }
            state = wait_until(&self.fetched, state, Instant::now() + POLL).0;
        }
        if path.exists() {
            return Ok(Some(Copy { path, is_fresh: false }));
        }
        state.fetching.insert(key.clone());
        state.entries.entry(key.clone()).or_default();
        let may_inherit = !state.inherited.contains(&key);
        drop(state);
        if may_inherit && self.inherit(&key) {
            let mut state = lock(&self.state);
            state.fetching.remove(&key);
            state.inherited.insert(key);
            self.fetched.notify_all();
            return Ok(Some(Copy { path, is_fresh: false }));
        }
        let bytes = file.size.saturating_add(file.offset().unwrap_or(0));
        let downloaded = self.reserve(bytes).then(|| {
            lock(&self.state).fetching_bytes += bytes;
            let downloaded = crate::pool::guarded(|| self.download(folder, file, &path, cancelled));
            lock(&self.state).fetching_bytes -= bytes;
            downloaded
        });
        lock(&self.state).fetching.remove(&key);
        self.fetched.notify_all();
        Ok(downloaded.transpose()?.map(|()| Copy { path, is_fresh: true }))
    }

    /// Links an entry from the cache of another job, such as the one that an upgrade has replaced.
    fn inherit(&self, key: &str) -> bool {
        // It mostly exists.
        let _ = fs::create_dir(&self.folder);
        let mut others = self.of_all_jobs().filter(|cache| *cache != self.folder);
        others.any(|cache| fs::hard_link(cache.join(key), self.folder.join(key)).is_ok())
    }

    /// The caches of the worker's jobs, whose directories are siblings.
    fn of_all_jobs(&self) -> impl Iterator<Item = PathBuf> {
        let jobs = self.folder.parent().and_then(Path::parent).into_iter().flat_map(entries);
        jobs.filter_map(|job| {
            let cache = job.path().join(CACHE);
            (cache == self.folder || job.file_name().to_string_lossy().starts_with(FOLDER_PREFIX))
                .then_some(cache)
        })
    }

    fn download(&self, folder: &str, file: &SnapshotFile, path: &Path, cancelled: &AtomicBool) -> Result<()> {
        // It mostly exists.
        let _ = fs::create_dir(&self.folder);
        let folder = Storage::open(folder)?;
        match file.offset() {
            // A partial pack fails the checksums of its files.
            Some(_) => {
                fs::write(path, folder.get(&file.path)?).map_err(|error| Error::io(path.display(), error))
            }
            None => folder.get_file(file, path, cancelled),
        }
    }

    /// Takes so many bytes from the budget, if it has them.
    fn reserve(&self, bytes: u64) -> bool {
        if lock(&self.state).room.is_none_or(|(_, at)| at.elapsed() >= MEASURED) {
            let room = self.measure_room();
            let mut state = lock(&self.state);
            state.room = Some((room.saturating_sub(state.fetching_bytes), Instant::now()));
        }
        let mut state = lock(&self.state);
        state.room.as_mut().filter(|(room, _)| *room >= bytes).map(|(room, _)| *room -= bytes).is_some()
    }

    /// The budget less the copies of all jobs.
    fn measure_room(&self) -> u64 {
        let Some(all) = self.folder.parent().and_then(Path::parent) else { return 0 };
        let files =
            self.of_all_jobs().flat_map(|cache| entries(&cache)).filter_map(|file| file.metadata().ok());
        let used: u64 = files.filter(flott_host::is_only_link).map(|file| file.len()).sum();
        let free = flott_host::disk_space(all).map(|(free, total)| free.saturating_sub(total / FREE_SHARE));
        self.budget_bytes.saturating_sub(used).min(free.unwrap_or(u64::MAX))
    }

    /// Whether it has an entry.
    pub(crate) fn is_used(&self) -> bool {
        entries(&self.folder).next().is_some()
    }

    /// Deletes all entries.
    pub(crate) fn clear(&self) {
        lock(&self.state).entries.clear();
        discard(&self.folder);
    }
}
