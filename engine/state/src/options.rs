//! An executor's state settings, and the identity of a backend's task.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use flott_schema::config::options::StateBackend;
use flott_schema::ids::{AttemptId, JobId, OperatorId};
use flott_schema::job::JobSettings;
use flott_schema::key_group::KeyGroupRange;

/// Write buffer size per operator and task.
const BUFFER_BYTES: usize = 64 << 20;

/// Name prefix of the jobs' working directories.
pub const FOLDER_PREFIX: &str = "flott-state-";

/// The default of [`StateOptions::cache_bytes`].
pub const CACHE_BYTES: u64 = 32 << 30;

/// Where tasks keep keyed state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Backend {
    /// In memory; every snapshot holds all rows.
    HashMap,
    /// In memory and in RocksDB: rows that do not fit in memory are fetched on demand, and snapshots are
    /// incremental.
    #[default]
    RocksDb,
}

/// State settings for all tasks of an executor.
#[derive(Clone, Debug)]
pub struct StateOptions {
    /// Where tasks keep keyed state.
    pub backend: Backend,
    /// This executor's private working directory. Cleared when the service starts, except for the
    /// cache.
    pub directory: PathBuf,
    /// Threads that encode, sort and write rows; RocksDB has as many for compactions.
    pub threads: usize,
    /// Threads that move files to and from snapshot storage.
    pub transfer_threads: usize,
    /// Approximate limit on the write buffer of each operator in a task.
    pub buffer_bytes: usize,
    /// Maximum size of a list state inlined in the manifest; larger ones go to a file.
    pub inline_bytes: usize,
    /// Whether row files are compressed.
    pub compress: bool,
    /// Whether a lookup checks a Bloom filter before it reads a block.
    pub bloom_filter: bool,
    /// With `recover_from_local`: snapshots on the same disk are cached too.
    pub local_backup: bool,
    /// See `local_backup`.
    pub recover_from_local: bool,
    /// The disk budget that the caches of all jobs beside `directory` share; 0 turns the cache off.
    pub cache_bytes: u64,
    /// Whether the cache outlasts the service, for the successor of an upgrade. Another process must then delete it.
    pub leaves_cache: bool,
    /// A checkpoint's files up to this size go into packs; with 0, none do.
    pub packed_file_bytes: u64,
    /// How long a task's part of a checkpoint waits for other tasks to fill its pack.
    pub pack_linger: Duration,
    /// The time between periodic checkpoints.
    pub checkpoint_interval: Option<Duration>,
}

impl StateOptions {
    /// Settings with working files in `directory`.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        StateOptions {
            backend: Backend::default(),
            directory: directory.into(),
            threads: 2,
            transfer_threads: 4,
            buffer_bytes: BUFFER_BYTES,
            inline_bytes: 20 << 10,
            compress: false,
            bloom_filter: true,
            local_backup: false,
            recover_from_local: false,
            cache_bytes: CACHE_BYTES,
            leaves_cache: false,
            packed_file_bytes: 256 << 10,
            pack_linger: Duration::from_millis(500),
            checkpoint_interval: None,
        }
    }

    /// Options from a job's settings, with working files in `directory`.
    pub fn of_job(settings: &JobSettings, directory: impl Into<PathBuf>) -> Self {
        let JobSettings { checkpoints, state, .. } = settings;
        StateOptions {
            backend: match state.backend {
                StateBackend::HashMap => Backend::HashMap,
                StateBackend::RocksDb | StateBackend::ForSt => Backend::RocksDb,
            },
            threads: state.threads as usize,
            transfer_threads: state.transfer_threads as usize,
            inline_bytes: usize::try_from(checkpoints.inline_threshold_bytes).unwrap_or(usize::MAX),
            compress: checkpoints.compress,
            bloom_filter: state.bloom_filter,
            local_backup: state.local_backup,
            recover_from_local: state.recover_from_local,
            checkpoint_interval: checkpoints.interval_ms.map(Duration::from_millis),
            ..StateOptions::new(directory)
        }
    }
}

/// The task that a backend is for.
#[derive(Clone, Debug)]
pub struct TaskIdentity {
    /// The job.
    pub job: JobId,
    /// The deployment.
    pub attempt: AttemptId,
    /// Number of tasks of the vertex.
    pub parallelism: u32,
    /// Number of key groups of the vertex.
    pub max_parallelism: u32,
    /// The operators of its chain.
    pub operators: Vec<OperatorId>,
    /// The task's share of the slot's state memory, for RocksDB caches and operator tables; 0 means
    /// unlimited. Does not limit tables that cannot fetch rows.
    pub memory_bytes: usize,
    /// Set when the task ends, to stop fetching its state.
    pub cancelled: Arc<AtomicBool>,
}

impl TaskIdentity {
    /// The key groups that the task owns.
    pub fn key_groups(&self) -> KeyGroupRange {
        KeyGroupRange::of_subtask(self.attempt.task.subtask, self.max_parallelism, self.parallelism)
    }

    /// A file name stem unique to this attempt within the job.
    pub(crate) fn file_stem(&self, operator: OperatorId) -> String {
        let AttemptId { task, job_epoch, attempt } = self.attempt;
        format!("{operator}-{}-{job_epoch}.{attempt}", task.subtask)
    }
}
