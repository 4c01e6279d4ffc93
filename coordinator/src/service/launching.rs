//! The state of workers on demand: the demand policy and the launcher.

use std::collections::BTreeMap;

use flott_schema::ids::VertexId;

use crate::launch::{Ending, LaunchReport, Launcher};
use crate::machine::{ClusterState, Demand, JobRecord};

/// The demand policy and the launcher.
#[derive(Debug)]
pub(super) struct Workers {
    pub(super) launcher: Box<dyn Launcher>,
    pub(super) demand: Demand,
    /// The address at which workers reach this coordinator.
    pub(super) control_address: String,
    /// Decisions not yet applied; no new ones are made until they are.
    pub(super) under_way: usize,
    /// Whether demand needs re-evaluating.
    pub(super) changed: bool,
}

impl Workers {
    /// See [`Demand::reserve`].
    pub(super) fn reserve(
        &mut self,
        state: &ClusterState,
        job: &JobRecord,
        parallelism: &BTreeMap<VertexId, u32>,
        now_ms: u64,
    ) -> bool {
        self.changed = true;
        self.demand.reserve(state, job, parallelism, now_ms)
    }

    /// The launcher's next report; never resolves without a launcher. Cancel-safe.
    pub(super) async fn next(workers: &mut Option<Workers>) -> LaunchReport {
        match workers {
            Some(workers) => workers.launcher.next().await,
            None => std::future::pending().await,
        }
    }

    /// Shuts down the launcher.
    pub(super) async fn end(workers: Option<Workers>, ending: Ending) {
        if let Some(workers) = workers {
            workers.launcher.end(ending).await;
        }
    }
}
