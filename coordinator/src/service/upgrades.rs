//! Commits upgrades, and tells the machine when one has waited long enough. The machine makes every move.

use std::time::Duration;

use flott_schema::ids::JobId;

use super::error::CoordinatorError;
use super::handle::{Handle, SnapshotRequest};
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

/// Why the successor would only wait for slots, in a cluster that starts no workers.
pub(super) fn lack_of_slots(state: &ClusterState, upgrade: &Upgrade) -> Option<String> {
    let (old, needed) = (state.job(upgrade.job)?, upgrade.spec.as_ref()?.effective_graph().slots_needed());
    let available = old.slots_available(state.slots());
    (needed > available.max(old.graph().slots_needed())).then(|| {
        format!("the new job needs {needed} slots, and could get {available}; start workers, or lower the parallelism")
    })
}
