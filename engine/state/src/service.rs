//! State resources shared by an executor's tasks: threads, memory, working files, and the manifest to
//! restore.

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use flott_schema::graph::OperatorSpec;
use flott_schema::snapshot::{Manifest, RestoreFrom, SnapshotFile};
use flott_schema::{Context, Error, Result, uids};

use crate::audit::Audit;
use crate::cache::Cache;
use crate::checks::Unchecked;
use crate::files;
use crate::manifests::Manifests;
use crate::memory::StateMemory;
use crate::options::StateOptions;
use crate::packs::{Packs, Ticket};
use crate::pool::Pool;
use crate::prefetch::{Prefetch, Prefetcher, Progressed};
use crate::restored::RestoredPart;
use crate::rocks::Tuning;

/// Subdirectory of the executor's directory for the attempts' working files.
const WORK: &str = "work";

/// How long cached files stay that no task and no prefetch needs.
const UNUSED: Duration = Duration::from_secs(600);

/// How long a task waits for the manifest to restore. Even a large job's manifest loads within a second.
const MANIFEST_WAIT: Duration = Duration::from_secs(120);

/// State resources shared by an executor's tasks.
pub struct StateService {
    pub(crate) options: StateOptions,
    /// Encodes, sorts, writes rows.
    pub(crate) compute: Arc<Pool>,
    /// Transfers files. Separate from `compute`, so that slow storage does not block tables.
    pub(crate) transfer: Arc<Pool>,
    pub(crate) tuning: Tuning,
    /// Makes this executor's file names unique.
    pub(crate) token: u64,
    pub(crate) packs: Arc<Packs>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) audit: Arc<Audit>,
    prefetcher: Prefetcher,
    /// The last checkpoint for which the cache was swept.
    swept: AtomicU64,
    /// Unset if each task has a budget of its own.
    memory: std::sync::OnceLock<Arc<StateMemory>>,
    manifests: Arc<Manifests>,
    /// The operators of the job's program, which take over the state of their predecessors.
    operators: Arc<[OperatorSpec]>,
    /// Numbers the working directories, so that a new one never collides with one being closed.
    folders: AtomicUsize,
}

impl std::fmt::Debug for StateService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateService").field("options", &self.options).finish_non_exhaustive()
    }
}

impl StateService {
    /// Clears the working directory, except for the cache. The directory is deleted with the service.
    pub fn start(options: StateOptions) -> Result<Arc<Self>> {
        Self::start_for(options, Vec::new())
    }

    /// Like `start`, given the program's operators in order, so that state of operators without a uid is
    /// matched; see [`uids::adopt`].
    pub fn start_for(options: StateOptions, operators: Vec<OperatorSpec>) -> Result<Arc<Self>> {
        let work = options.directory.join(WORK);
        if work.exists() {
            fs::remove_dir_all(&work).map_err(|error| Error::io(work.display(), error))?;
        }
        fs::create_dir_all(&work).map_err(|error| Error::io(work.display(), error))?;
        let transfer = Arc::new(Pool::new("state-transfer", options.transfer_threads));
        let (cache, token) =
            (Arc::new(Cache::open(&options)), RandomState::new().hash_one(std::process::id()));
        Ok(Arc::new(StateService {
            compute: Arc::new(Pool::new("state", options.threads)),
            packs: Packs::new(transfer.clone(), cache.clone(), token, options.pack_linger),
            prefetcher: Prefetcher::new(cache.clone()),
            audit: Arc::default(),
            swept: AtomicU64::new(0),
            transfer,
            cache,
            token,
            tuning: Tuning::new(&options),
            memory: Default::default(),
            manifests: Arc::default(),
            operators: operators.into(),
            folders: AtomicUsize::new(0),
            options,
        }))
    }

    /// Has all later tasks share so many bytes; 0 means unlimited. Call it again when the executor's slots change.
    pub fn share_memory(&self, bytes: usize) {
        self.memory.get_or_init(|| StateMemory::new(bytes, self.options.buffer_bytes)).resize(bytes);
    }

    pub(crate) fn memory_of(&self, task: &crate::TaskIdentity) -> Arc<StateMemory> {
        let own = || StateMemory::new(task.memory_bytes, self.options.buffer_bytes);
        self.memory.get().cloned().unwrap_or_else(own)
    }

    /// Loads a snapshot's manifest, waiting up to two minutes. The last one is cached, since all tasks of an
    /// executor restore the same snapshot.
    pub fn manifest(&self, from: &RestoreFrom) -> Result<Arc<Manifest>> {
        let (folder, operators) = (from.folder.clone(), self.operators.clone());
        self.manifests.get(from, MANIFEST_WAIT, move || {
            let mut manifest = files::read_manifest(&folder)?;
            uids::adopt(&mut manifest, &operators);
            Ok(manifest)
        })
    }

    /// Fetches the files of planned tasks into the cache, in the background. Replaces the previous plan.
    pub fn prefetch(&self, plan: Prefetch, progressed: Progressed) {
        self.prefetcher.start(plan, progressed);
    }

    /// Called when tasks are deployed, which fetch what they still lack.
    pub fn stop_prefetch(&self) {
        self.prefetcher.stop();
    }

    /// Whether the cache has files that outlast the service.
    pub fn leaves_cache(&self) -> bool {
        self.options.leaves_cache && self.cache.is_used()
    }

    /// The directory of the tasks' working files, which is deleted with the service.
    pub fn work_folder(&self) -> PathBuf {
        self.options.directory.join(WORK)
    }

    /// Called by each task when a checkpoint completes.
    pub(crate) fn completed(self: &Arc<Self>, checkpoint: u64, folder: &str) {
        if self.cache.serves(folder) && self.swept.fetch_max(checkpoint, Ordering::Relaxed) < checkpoint {
            self.prefetcher.expire(UNUSED);
            let cache = self.cache.clone();
            // If the queue is full, the next checkpoint sweeps.
            drop(self.transfer.submit(move || cache.sweep(checkpoint)));
        }
    }

    /// Called when a task ends. If the job has moved away for good, its cache goes too.
    pub(crate) fn leave(self: &Arc<Self>, task: Ticket) {
        self.packs.leave(task);
        let Some(vacancy) = self.packs.vacancy().filter(|_| self.cache.folder().exists()) else { return };
        let service = Arc::downgrade(self);
        // If the queue is full, the cache stays until the job ends.
        drop(self.transfer.submit_after(UNUSED, move || {
            if let Some(service) =
                service.upgrade().filter(|service| service.packs.vacancy() == Some(vacancy))
            {
                service.prefetcher.expire(UNUSED);
                service.cache.sweep(u64::MAX);
            }
        }));
    }

    /// Creates an empty working directory; `name` is only for readability.
    pub(crate) fn work_directory(&self, name: &str) -> Result<Arc<WorkDirectory>> {
        let number = self.folders.fetch_add(1, Ordering::Relaxed);
        let path = self.work_folder().join(format!("{name}-{number}"));
        fs::create_dir(&path).map_err(|error| Error::io(path.display(), error))?;
        Ok(Arc::new(WorkDirectory(path)))
    }

    /// Fetches a snapshot file through the cache, or else straight from snapshot storage. A returned file still
    /// needs verification. Fails once the task of `part` has ended.
    pub(crate) fn get_file(
        &self,
        part: &RestoredPart,
        from: &RestoreFrom,
        file: &SnapshotFile,
        to: &Path,
    ) -> Result<Option<Unchecked>> {
        flott_faults::point("restore.file");
        part.check_wanted()?;
        let unchecked = |cache| Unchecked { file: file.clone(), local: to.to_owned(), cache };
        // The second attempt replaces a damaged copy, so that the next restore finds the file here.
        for is_first in [true, false] {
            let Ok(Some(copy)) = self.cache.fetch(&from.folder, file, &part.cancelled) else { break };
            match files::get_copy(&copy.path, file, to, &part.cancelled) {
                Ok(is_checked) => {
                    return Ok(
                        (!is_checked && !copy.is_fresh).then(|| unchecked(Some(self.cache.folder().into())))
                    );
                }
                Err(error) => {
                    part.check_wanted()?;
                    tracing::warn!("{from}: a cached file is fetched again: {error}");
                    if is_first {
                        // Another task may have removed it.
                        let _ = fs::remove_file(&copy.path);
                    }
                }
            }
        }
        part.check_wanted()?;
        let is_checked = files::get_file(&from.folder, file, to, &part.cancelled).at(|| from.to_string())?;
        Ok((!is_checked).then(|| unchecked(None)))
    }
}

impl Drop for StateService {
    fn drop(&mut self) {
        self.prefetcher.stop();
        if !self.leaves_cache() {
            self.cache.clear();
        }
        let work = self.work_folder();
        if let Err(error) = fs::remove_dir_all(&work)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!("{}: cannot be deleted: {error}", work.display());
        }
        // Leave foreign files in place.
        let _ = fs::remove_dir(&self.options.directory);
    }
}

/// A directory that is deleted when the last reference is dropped.
#[derive(Debug)]
pub(crate) struct WorkDirectory(PathBuf);

impl WorkDirectory {
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for WorkDirectory {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!("{}: cannot be deleted: {error}", self.0.display());
        }
    }
}
