//! Upgrades that are accepted, and wait while their state is fetched. Kept in the leader's memory, so a change of leader
//! abandons them, and their jobs keep running.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::ids::JobId;
use flott_schema::sync::lock;

use crate::machine::{Upgrade, UpgradeStage};
use crate::service::{CoordinatorError, Handle};

/// Maximum abandoned upgrades retained.
const ABANDONED_MAX: usize = 256;
const PAUSE: Duration = Duration::from_millis(100);

/// The upgrades that wait or were abandoned here, the oldest first. A job has at most one. Clones share them.
#[derive(Clone, Default)]
pub(super) struct PrefetchingUpgrades(Arc<Mutex<VecDeque<Upgrade>>>);

impl PrefetchingUpgrades {
    /// Commits the upgrade: at once, or in the background when its state is in place.
    pub(super) async fn begin(&self, handle: &Handle, upgrade: Upgrade) -> Result<(), CoordinatorError> {
        if !self.insert(&upgrade)? {
            return Ok(());
        }
        let (upgrades, handle) = (self.clone(), handle.clone());
        let (accepted, answer) = tokio::sync::oneshot::channel();
        // A client that hangs up must not leave the entry behind.
        actix_web::rt::spawn(async move {
            let job = upgrade.job;
            let mut accepted = Some(accepted);
            let result =
                commit(&handle, upgrade, || accepted.take().into_iter().for_each(|to| _ = to.send(Ok(()))))
                    .await;
            upgrades.end(job, result.as_ref().err().filter(|_| accepted.is_none()));
            if let Some(to) = accepted {
                // The client may be gone.
                let _ = to.send(result);
            }
        });
        answer.await.unwrap_or(Err(CoordinatorError::Stopped))
    }

    /// Returns false for a repeated request.
    fn insert(&self, upgrade: &Upgrade) -> Result<bool, CoordinatorError> {
        let (mut known, job) = (lock(&self.0), upgrade.job);
        match known.iter().find(|one| one.job == job && !one.stage.is_over()) {
            Some(waiting) if waiting.successor == upgrade.successor => return Ok(false),
            Some(_) => {
                let reason = "another upgrade of it is in progress; wait for that".into();
                return Err(CoordinatorError::NotUpgraded { job, reason });
            }
            None => known.retain(|one| one.job != job),
        }
        if known.iter().filter(|one| one.stage.is_over()).count() >= ABANDONED_MAX
            && let Some(oldest) = known.iter().position(|one| one.stage.is_over())
        {
            known.remove(oldest);
        }
        known.push_back(Upgrade { spec: None, ..upgrade.clone() });
        Ok(true)
    }

    /// Keeps the entry only for a failure that the client has yet to learn from this leader.
    fn end(&self, job: JobId, failure: Option<&CoordinatorError>) {
        let failure = failure.filter(|error| !matches!(error, CoordinatorError::NotLeader { .. }));
        lock(&self.0).retain_mut(|one| {
            if let Some(failure) = failure.filter(|_| one.job == job) {
                (one.stage, one.reason) = (UpgradeStage::Abandoned, failure.to_string());
            }
            one.job != job || failure.is_some()
        });
    }

    /// The job's upgrade, if it waits or was abandoned before it was committed.
    pub(super) fn of(&self, job: JobId) -> Option<Upgrade> {
        lock(&self.0).iter().find(|one| one.job == job).cloned()
    }
}

/// Calls `waits` whenever the state is not yet in place. After the upgrade's timeout the rest is fetched in the pause: the
/// job may be stuck, and the upgrade its cure.
async fn commit(handle: &Handle, upgrade: Upgrade, mut waits: impl FnMut()) -> Result<(), CoordinatorError> {
    let (began, patience) = (Instant::now(), Duration::from_millis(upgrade.timeout_ms));
    while began.elapsed() < patience && !handle.warm_up(&upgrade).await? {
        waits();
        tokio::time::sleep(PAUSE).await;
    }
    handle.upgrade(upgrade).await
}
