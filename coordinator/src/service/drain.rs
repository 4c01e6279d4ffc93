//! Moves jobs off a worker that is about to shut down.
//!
//! A move is a rescale to the same parallelism: the job stops at a checkpoint and continues on other slots, without a restart and without
//! processing a record twice. Batch tasks run to their end. Each step starts from the state, so a new leader simply continues.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flott_schema::ids::{JobId, WorkerId};

use super::error::CoordinatorError;
use super::handle::{Handle, SnapshotRequest};
use crate::machine::{ClusterState, Event, OperationId, Purpose};

const STEP_INTERVAL: Duration = Duration::from_secs(1);

impl Handle {
    /// Drives the drain of every draining worker. Never returns.
    pub(crate) async fn keep_draining(&self) {
        let unfinished = |state: &ClusterState| -> Vec<WorkerId> {
            let draining =
                state.workers().iter().filter(|(_, record)| record.is_draining()).map(|(worker, _)| *worker);
            draining.filter(|worker| !state.slots().is_idle(*worker)).collect()
        };
        loop {
            tokio::time::sleep(STEP_INTERVAL).await;
            for worker in self.read("drain", unfinished).await.unwrap_or_default() {
                if let Err(error) = self.drain_worker(worker).await {
                    tracing::debug!(worker = worker.0, %error, "retrying a drain step");
                }
            }
        }
    }

    /// Runs the next step of draining a worker. Returns whether it may exit.
    pub async fn drain_worker(&self, worker: WorkerId) -> Result<bool, CoordinatorError> {
        self.drain_step(worker, false).await
    }

    /// The same. With `is_urgent`, jobs move before their state is prefetched.
    pub(crate) async fn drain_step(
        &self,
        worker: WorkerId,
        is_urgent: bool,
    ) -> Result<bool, CoordinatorError> {
        let takes_tasks = move |state: &ClusterState| {
            state.workers().get(&worker).is_some_and(|record| !record.is_draining())
        };
        if self.read("drain", takes_tasks).await? {
            tracing::info!(worker = worker.0, "worker is draining");
            self.write("drain", move |at_ms| Event::WorkerDraining { worker, at_ms }).await?;
        }
        if let Some((job, request)) = self.read("drain", move |state| next_move(state, worker)).await? {
            match self.request_snapshot(job, SnapshotRequest { is_urgent, ..request }).await {
                Err(CoordinatorError::AwaitsState { .. }) => {}
                requested => requested?,
            }
        }
        self.read("drain", move |state| state.is_drained(worker)).await
    }
}

/// One job at a time, so that no two count on the same free slots.
fn next_move(state: &ClusterState, worker: WorkerId) -> Option<(JobId, SnapshotRequest)> {
    let mut closing = state.open_jobs().filter_map(|job| state.job(job)?.checkpoints().closing());
    if closing.any(|closing| closing.purpose == Purpose::Rescale && closing.parallelism.is_empty()) {
        return None;
    }
    let parallelism = BTreeMap::new();
    let owners = state.workers().get(&worker)?.owners().iter().flatten();
    let jobs: BTreeSet<JobId> = owners.map(|owner| owner.job).collect();
    let movable = jobs.into_iter().filter_map(|job| state.job(job)).filter(|job| {
        job.snapshot_obstacle().or_else(|| job.rescale_obstacle(&parallelism, state.slots())).is_none()
    });
    // A job whose checkpoints fail must not starve the others.
    let job = movable.min_by_key(|job| {
        job.checkpoints().history().rfind(|one| one.purpose == Purpose::Rescale).map(|one| one.triggered_ms)
    })?;
    let operation = OperationId(u128::from(worker.0) << 64 | u128::from(job.checkpoints().last_id()));
    Some((job.id(), SnapshotRequest::rescale(parallelism, operation)))
}
