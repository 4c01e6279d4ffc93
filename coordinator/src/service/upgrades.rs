//! Commits upgrades, and tells the machine when one has waited long enough. The machine makes every move.

use std::collections::BTreeMap;
use std::time::Duration;

use flott_schema::graph::{JobGraph, Vertex};
use flott_schema::ids::{JobId, VertexId};

use super::error::CoordinatorError;
use super::handle::{Command, Handle, SnapshotRequest};
use super::run::Coordinator;
use crate::checkpoints::stores_changes;
use crate::journal::Journal;
use crate::link::WorkerLink;
use crate::machine::{ClusterState, Event, JobRecord, OperationId, Purpose, Upgrade};

const STEP_INTERVAL: Duration = Duration::from_millis(250);

impl Handle {
    /// Begins to replace a job. From then on the cluster needs no client; [`ClusterState::upgrade_of`] has the outcome.
    pub async fn upgrade(&self, upgrade: Upgrade) -> Result<(), CoordinatorError> {
        if let Some(spec) = &upgrade.spec {
            crate::machine::check_graph(&spec.graph).map_err(CoordinatorError::Graph)?;
        }
        self.write("upgrade", move |at_ms| Event::UpgradeRequested { upgrade: Box::new(upgrade), at_ms })
            .await
    }

    /// Has the successor's state fetched where its tasks will run. Returns whether the job may stop now; if not, ask again soon.
    pub async fn warm_up(&self, upgrade: &Upgrade) -> Result<bool, CoordinatorError> {
        self.ask("upgrade", |reply| Command::WarmUp { upgrade: Box::new(upgrade.clone()), reply }).await
    }

    /// Never returns.
    pub(crate) async fn keep_upgrading(&self) {
        loop {
            tokio::time::sleep(STEP_INTERVAL).await;
            if let Err(error) = self.upgrade_step().await {
                tracing::debug!(%error, "retrying a step of an upgrade");
            }
        }
    }

    async fn upgrade_step(&self) -> Result<(), CoordinatorError> {
        let look = |state: &ClusterState, now_ms| -> (bool, Vec<(JobId, u64)>) {
            let probe = |job: &JobRecord| (job.id(), job.checkpoints().last_id());
            (
                state.has_due_upgrade(now_ms),
                state.successors_to_probe(now_ms).into_iter().map(probe).collect(),
            )
        };
        let (is_due, probes) = self.read_with_time("upgrades", look).await?;
        if is_due {
            self.write("upgrades", |at_ms| Event::UpgradeDue { at_ms }).await?;
        }
        for (job, number) in probes {
            let request = SnapshotRequest::rescale(Default::default(), OperationId::probe(number));
            self.request_snapshot(job, SnapshotRequest { purpose: Purpose::GoOn, ..request }).await?;
        }
        Ok(())
    }
}

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    /// The job's own executors fetch as for a rescale, and the successor inherits their caches. Missing workers are launched
    /// first. An upgrade that will be refused waits for nothing, nor does one of a failing job.
    pub(super) fn warm_up(&mut self, upgrade: &Upgrade) -> bool {
        let (state, now) = (&self.state, self.now());
        let Some((old, new)) = state.job(upgrade.job).zip(upgrade.spec.as_ref()) else { return true };
        let parallelism = changed_parallelism(old.graph(), &new.effective_graph());
        if parallelism.is_empty()
            || !stores_changes(old)
            || upgrade.rewinds
            || upgrade.stop.kind.is_savepoint()
            || state.upgrade_obstacle(upgrade).is_some()
            || old.is_in_restart_loop()
            || old.snapshot_obstacle().is_some()
        {
            return true;
        }
        match old.rescale_obstacle(&parallelism, state.slots()) {
            None => self.ledger.warm_up(state, upgrade.job, &parallelism, now),
            Some(_) => !self
                .workers
                .as_mut()
                .is_some_and(|workers| workers.reserve(state, old, &parallelism, now.wall_ms)),
        }
    }
}

/// The parallelism that `new` has in place of each vertex of `old`, where that differs.
fn changed_parallelism(old: &JobGraph, new: &JobGraph) -> BTreeMap<VertexId, u32> {
    let of_heir = |vertex: &Vertex| {
        let has = |other: &Vertex, uid: &str| other.operators.iter().any(|operator| operator.uid == uid);
        let heir =
            vertex.operators.iter().find_map(|one| new.vertices.iter().find(|other| has(other, &one.uid)));
        heir.map(|heir| heir.parallelism)
    };
    let changed = |vertex: &Vertex| {
        let mut alike = old.vertices.iter().filter(|other| other.parallelism == vertex.parallelism);
        let tasks = of_heir(vertex).or_else(|| alike.find_map(of_heir))?.min(vertex.max_parallelism);
        (tasks != vertex.parallelism).then_some((vertex.id, tasks))
    };
    old.vertices.iter().filter_map(changed).collect()
}

/// Why the successor would only wait for slots, in a cluster that starts no workers.
pub(super) fn lack_of_slots(state: &ClusterState, upgrade: &Upgrade) -> Option<String> {
    let (old, needed) = (state.job(upgrade.job)?, upgrade.spec.as_ref()?.effective_graph().slots_needed());
    let available = old.slots_available(state.slots());
    (needed > available.max(old.graph().slots_needed())).then(|| {
        format!("the new job needs {needed} slots, and could get {available}; start workers, or lower the parallelism")
    })
}
