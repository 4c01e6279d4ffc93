//! Upgrades in a simulated cluster: whatever fails, a job has one heir, which starts from its newest snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_schema::ids::JobId;
use flott_schema::snapshot::{Alignment, SnapshotKind};

use super::{Life, World};
use crate::machine::{
    CheckpointRequest, Event, JobOutcome, JobState, OperationId, Purpose, Upgrade, UpgradeStage,
};

/// Beyond the ids of submitted jobs and of their requests.
const FIRST_ID: u128 = 1 << 32;

/// For each job that an upgrade may start, the job whose state it must get.
pub(super) type Heirs = BTreeMap<JobId, JobId>;

impl World {
    pub(super) fn request_upgrade(&mut self) {
        let ready = Vec::from_iter(
            self.state.jobs().filter(|job| job.snapshot_obstacle().is_none()).map(|job| job.id()),
        );
        let job = if self.random.percent(50) {
            self.random.pick(ready)
        } else {
            self.random.pick(self.jobs.keys().copied())
        };
        let Some(old) = job.and_then(|job| self.state.job(job)) else { return };
        let [successor, fallback] = [0, 1].map(|at| JobId(FIRST_ID + self.heirs.len() as u128 + at));
        self.heirs.extend([(successor, old.id()), (fallback, old.id())]);
        let stop = CheckpointRequest {
            kind: SnapshotKind::Checkpoint,
            purpose: Purpose::Stop,
            alignment: Alignment::Aligned,
            folder: format!("/checkpoints/{}", old.id()),
            operation: Some(OperationId(successor.0)),
            parallelism: BTreeMap::new(),
        };
        let upgrade = Upgrade {
            job: old.id(),
            successor,
            fallback,
            spec: Some(Arc::new(flott_schema::job::JobSpec::clone(old.spec()))),
            stop,
            rewinds: false,
            drops_unclaimed: false,
            trial_ms: 0,
            timeout_ms: 1 + self.random.below(3_000) as u64,
            stage: UpgradeStage::Stopping,
            since_ms: 0,
            snapshot: None,
            reason: String::new(),
        };
        let event = Event::UpgradeRequested { upgrade: Box::new(upgrade), at_ms: self.now_ms };
        self.said.push(event.clone());
        self.apply(event);
    }

    /// Notes a job that the cluster has started by itself.
    pub(super) fn note_heir(&mut self, job: JobId) {
        let Some(&old) = self.heirs.get(&job).filter(|_| !self.jobs.contains_key(&job)) else { return };
        let mut line =
            self.heirs.iter().filter(|(_, of)| **of == old).filter_map(|(heir, _)| self.state.job(*heir));
        assert!(
            line.all(|other| other.id() == job || other.state().is_terminal() && !other.has_taken_over()),
            "job {old} has two heirs"
        );
        assert!(self.jobs[&old].state.is_terminal(), "job {job} starts beside job {old}");
        self.snapshots.pass_on(old, job);
        self.jobs
            .insert(job, Life { state: JobState::Created, cancelled: false, harmed: false, outcome: None });
    }

    /// Returns how many upgrades were done, rolled back and abandoned.
    pub(super) fn assert_upgrades_at_rest(&self) -> [u32; 3] {
        let mut counts = [0; 3];
        for upgrade in self.jobs.keys().filter_map(|job| self.state.upgrade_of(*job)) {
            let ends = [UpgradeStage::Done, UpgradeStage::RolledBack, UpgradeStage::Abandoned];
            counts[ends.iter().position(|stage| *stage == upgrade.stage).expect("every upgrade ends")] += 1;
            assert_eq!(self.jobs.contains_key(&upgrade.fallback), upgrade.stage == UpgradeStage::RolledBack);
            let is_stopped = self
                .state
                .job(upgrade.job)
                .and_then(|job| job.checkpoints().operation(OperationId(upgrade.successor.0)));
            let is_stopped = is_stopped.is_some_and(|stop| matches!(stop.result, Some(Ok(_))));
            if is_stopped && self.jobs[&upgrade.job].outcome == Some(JobOutcome::Finished) {
                assert!(
                    self.jobs.contains_key(&upgrade.successor),
                    "job {} was stopped for nothing",
                    upgrade.job
                );
            }
        }
        counts
    }
}
