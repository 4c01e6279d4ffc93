//! The REST API's dependencies.

use std::sync::Arc;

use crate::journal::raft::Group;
use crate::live::{AskWorkers, ReadStats};
use crate::programs::Programs;
use crate::service::Handle;

/// The dependencies of a [`super::Server`]. Cheap to clone.
#[derive(Clone)]
pub struct Services {
    /// The job service.
    pub handle: Handle,
    /// Statistics from heartbeats.
    pub stats: Arc<dyn ReadStats>,
    /// Sends requests to workers.
    pub workers: Arc<dyn AskWorkers>,
    /// The program store, if the cluster has one.
    pub programs: Option<Programs>,
    /// The coordinator group, if any.
    pub group: Option<Group>,
    /// Ends the cluster's processes, for `DELETE /cluster`.
    pub stop_cluster: Arc<dyn Fn() + Send + Sync>,
    /// Number of callers that the control port rejected, for metrics.
    pub callers_refused: Arc<dyn Fn() -> u64 + Send + Sync>,
}

impl Services {
    /// Creates services without a program store or control port, and with a no-op `stop_cluster`.
    pub fn new(handle: Handle, stats: Arc<dyn ReadStats>, workers: Arc<dyn AskWorkers>) -> Self {
        Services {
            handle,
            stats,
            workers,
            programs: None,
            group: None,
            stop_cluster: Arc::new(|| ()),
            callers_refused: Arc::new(|| 0),
        }
    }
}
