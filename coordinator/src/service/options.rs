//! Settings of a coordinator.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flott_schema::config::{Configuration, options};
use flott_schema::error::Result;

use crate::checkpoints::keeper::StorageExecutor;
use crate::copies::Fence;
use crate::machine::Limits;

/// A shorter timeout would keep a coordinator from answering at all.
const REQUEST_TIMEOUT_MIN_MS: u64 = 1_000;

/// Settings of a coordinator.
#[derive(Clone, Debug)]
pub struct CoordinatorOptions {
    /// Capacity of the command queue; callers wait when it is full.
    pub queue_capacity: usize,
    /// Maximum events waiting to be committed; further writes are refused.
    pub uncommitted_max: usize,
    /// How long a job with no running tasks may wait for slots.
    pub slot_wait_ms: u64,
    /// How long workers have to reconnect to a new leader before they are declared lost.
    pub worker_return_ms: u64,
    /// Timeout for handle calls.
    pub request_timeout_ms: u64,
    /// Job state changes kept for a slow subscriber.
    pub changes_kept: usize,
    /// Ended jobs to retain; must be the same on every coordinator of a group.
    pub ended_jobs_max: usize,
    /// Exceptions to retain per job; must be the same on every coordinator of a group.
    pub exceptions_max: usize,
    /// Path or URI of the default checkpoint folder. With workers on several hosts, all workers and
    /// coordinators must be able to reach it.
    pub checkpoint_directory: String,
    /// For an embedded cluster: a file that gets the name of its job when that has finished, before the job's checkpoints are deleted.
    pub finish_mark: Option<PathBuf>,
    /// Whether this coordinator may still make decisions.
    pub fence: Fence,
    /// Runs the work on snapshot storage, in place of threads.
    pub storage_executor: Option<Arc<dyn StorageExecutor>>,
    /// Milliseconds since 1970, for event timestamps.
    pub now_ms: fn() -> u64,
}

impl CoordinatorOptions {
    /// Reads the options from `configuration`, with defaults for the rest.
    pub fn from_configuration(configuration: &Configuration) -> Result<Self> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Ok(CoordinatorOptions {
            slot_wait_ms: millis(configuration.get(&options::SLOT_REQUEST_TIMEOUT)?),
            worker_return_ms: millis(configuration.get(&options::HEARTBEAT_TIMEOUT)?),
            request_timeout_ms: millis(configuration.get(&options::WEB_TIMEOUT)?).max(REQUEST_TIMEOUT_MIN_MS),
            exceptions_max: configuration.get(&options::WEB_EXCEPTION_HISTORY_SIZE)? as usize,
            ..CoordinatorOptions::default()
        })
    }
}

impl Default for CoordinatorOptions {
    /// Flink's five-minute slot wait and heartbeat timeout, and the system clock.
    fn default() -> Self {
        CoordinatorOptions {
            queue_capacity: 1_024,
            uncommitted_max: 65_536,
            slot_wait_ms: 300_000,
            worker_return_ms: 50_000,
            request_timeout_ms: 10_000,
            changes_kept: 256,
            ended_jobs_max: Limits::default().ended_jobs_max,
            exceptions_max: Limits::default().exceptions_max,
            checkpoint_directory: std::env::temp_dir().join("flott-checkpoints").display().to_string(),
            finish_mark: None,
            fence: Fence::default(),
            storage_executor: None,
            now_ms: || {
                SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
            },
        }
    }
}
