//! Settings of the task runtime.

use std::path::PathBuf;

use flott_schema::ids::WorkerId;

/// Settings of a worker.
#[derive(Clone, Debug)]
pub struct WorkerOptions {
    /// The worker's id.
    pub worker: WorkerId,
    /// Number of slots, one thread each.
    pub slots: u32,
    /// Batches a channel takes before it blocks its sender.
    pub channel_capacity: usize,
    /// Bytes of spooled results kept in memory, per job.
    pub spool_memory_bytes: usize,
    /// The folder to which spooled results spill.
    pub scratch: PathBuf,
    /// The folder for state working files, unless the job sets one; defaults to `scratch`.
    pub state_folder: Option<PathBuf>,
    /// The disk budget for copies of snapshot files, which the worker's jobs share.
    pub snapshot_cache_bytes: u64,
    /// Whether another process deletes those copies after their job, so that the job's successor can use them.
    pub leaves_snapshot_cache: bool,
    /// Encodes and decodes every batch between tasks, as between processes: for tests of the codecs.
    pub encode_local: bool,
}

impl WorkerOptions {
    /// A worker with `slots` slots and otherwise default options.
    pub fn new(worker: WorkerId, slots: u32) -> Self {
        WorkerOptions {
            worker,
            slots,
            channel_capacity: 8,
            spool_memory_bytes: 64 << 20,
            scratch: std::env::temp_dir(),
            state_folder: None,
            snapshot_cache_bytes: flott_state::CACHE_BYTES,
            leaves_snapshot_cache: false,
            encode_local: false,
        }
    }
}
