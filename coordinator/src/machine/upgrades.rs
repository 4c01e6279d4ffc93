//! Upgrades: a job ends, and its successor starts from its last snapshot within the same event.
//!
//! A successor that fails before its first checkpoint is replaced by the old program in the same way. So exactly one of the
//! three jobs is open at any time, whatever becomes of the client or the leader. Each step follows from the state alone.

use std::sync::Arc;

use flott_schema::config::options::{CheckpointRetention, RECOVERY_PATH};
use flott_schema::control::TaskState;
use flott_schema::graph::ExecutionMode;
use flott_schema::ids::JobId;
use flott_schema::job::JobSpec;
use flott_schema::snapshot::RestoreFrom;

use super::checkpoint::{CheckpointRequest, Purpose};
use super::job::{JobRecord, JobState};
use super::state::ClusterState;
use super::step::Step;
use super::upgrade_records::{Predecessor, Upgrade, UpgradeStage};

/// Ended upgrades whose outcome is kept.
const ENDED_MAX: usize = 256;
/// A successor with a longer checkpoint interval is asked for a checkpoint after this time.
const PROBE_MS: u64 = 10_000;

/// The next step of an upgrade.
enum Move {
    Stop,
    Cancel,
    HandOver,
    RollBack(String),
    FallBack,
    End(UpgradeStage, String),
}

impl JobRecord {
    /// The job that this one has replaced.
    pub fn predecessor(&self) -> Option<&Predecessor> {
        self.predecessor.as_ref()
    }

    /// The job that has replaced this one.
    pub fn successor(&self) -> Option<JobId> {
        self.successor
    }

    /// Whether a restart would start from a snapshot of its own, with which its sinks may have committed.
    pub fn has_taken_over(&self) -> bool {
        self.checkpoints.newest().is_some()
    }

    /// The snapshot that a successor would start from if the job ended now.
    pub fn last_state(&self) -> Option<RestoreFrom> {
        self.restore_point()
    }

    /// The snapshot that the cluster keeps for a rollback of this job.
    pub(crate) fn rollback_folder(&self) -> Option<String> {
        self.predecessor()?.owned_folder()
    }

    /// The one that it keeps for a rollback of the job before, until this one has a checkpoint.
    pub(crate) fn superseded_folder(&self) -> Option<String> {
        self.predecessor().filter(|_| !self.has_taken_over())?.superseded.clone()
    }

    /// Whether its checkpoints are the cluster's once it is replaced. Those of a failed job, and retained ones, are the user's.
    fn leaves_checkpoints(&self) -> bool {
        self.state != JobState::Failed
            && self.spec.settings.checkpoints.retention != CheckpointRetention::RetainOnCancellation
    }

    /// The snapshots of a replaced job that neither its successor nor a rollback needs.
    pub(crate) fn folders_left_behind(&self) -> Vec<String> {
        let last = self.restore_point().map(|last| last.folder);
        let own = self.checkpoints.retained().map(|one| one.folder.clone()).chain(self.claimed_folder());
        own.filter(|folder| {
            self.leaves_checkpoints() && self.has_taken_over() && Some(folder) != last.as_ref()
        })
        .collect()
    }

    /// Whether it has failed since its last checkpoint, from which it would restart again.
    pub(crate) fn is_in_restart_loop(&self) -> bool {
        let failed_ms = self.exceptions.latest().last().map(|exception| exception.at_ms);
        let completed_ms = self.checkpoints.retained().last().map(|last| last.triggered_ms);
        self.spec.settings.checkpoints.are_taken() && failed_ms > completed_ms
    }

    /// For how long all its tasks have run.
    fn running_ms(&self, now_ms: u64) -> Option<u64> {
        let mut tasks = self.vertices.iter().flat_map(|vertex| &vertex.tasks);
        let since_ms =
            tasks.try_fold(0, |latest, task| Some(task.entered_ms(TaskState::Running)?.max(latest)));
        since_ms.map(|since_ms| now_ms.saturating_sub(since_ms))
    }

    /// Whether it must run longer before its first checkpoint, after which it cannot be rolled back without a trace.
    pub fn is_on_trial(&self, now_ms: u64) -> bool {
        self.trial_ms > 0
            && !self.has_taken_over()
            && self.running_ms(now_ms).is_none_or(|running_ms| running_ms < self.trial_ms)
    }
}

impl ClusterState {
    /// The latest upgrade of a job.
    pub fn upgrade_of(&self, job: JobId) -> Option<&Upgrade> {
        self.upgrades.iter().rfind(|upgrade| upgrade.job == job)
    }

    pub(super) fn open_upgrades(&self) -> impl Iterator<Item = &Upgrade> {
        self.upgrades.iter().filter(|upgrade| !upgrade.stage.is_over())
    }

    /// Whether this very upgrade was accepted before.
    pub fn knows_upgrade(&self, upgrade: &Upgrade) -> bool {
        self.upgrades.iter().any(|known| (known.job, known.successor) == (upgrade.job, upgrade.successor))
    }

    /// Why an upgrade cannot begin, if it cannot.
    pub fn upgrade_obstacle(&self, upgrade: &Upgrade) -> Option<String> {
        let Some(old) = self.job(upgrade.job) else { return Some("it is unknown".into()) };
        let is_taken = |id: &JobId| {
            self.jobs.contains_key(id)
                || self.open_upgrades().any(|one| [one.successor, one.fallback].contains(id))
        };
        let is_batch = |spec: &JobSpec| spec.graph.mode == ExecutionMode::Batch;
        let has_past = old.predecessor().is_some_and(|past| past.snapshot.is_some());
        Some(match (old.state, old.successor) {
            (_, Some(successor)) => format!("job {successor} has replaced it"),
            _ if self.open_upgrades().any(|one| [one.job, one.successor].contains(&old.id)) => {
                "another upgrade of it is in progress; wait for that".into()
            }
            (JobState::Cancelling | JobState::Canceled | JobState::Finished, _) => {
                format!("it is {}; start the new program with -s and a snapshot", old.state.word())
            }
            _ if is_batch(&old.spec) || upgrade.spec.as_deref().is_some_and(is_batch) => {
                "a batch job takes no snapshots".into()
            }
            (JobState::Failed | JobState::Failing, _)
                if !old.spec.settings.checkpoints.are_taken() && old.restore_point().is_none() =>
            {
                "it has failed without checkpoints, so its state is lost; start the new program anew".into()
            }
            _ if upgrade.rewinds && !has_past => "no snapshot is left of the job before it".into(),
            _ if upgrade.spec.as_ref().is_none_or(|spec| super::check_graph(&spec.graph).is_err()) => {
                "the new job cannot run".into()
            }
            _ => format!(
                "job {} already exists",
                [upgrade.successor, upgrade.fallback].into_iter().find(is_taken)?
            ),
        })
    }

    /// Whether an upgrade waits only for an event that tells the time.
    pub fn has_due_upgrade(&self, now_ms: u64) -> bool {
        self.open_upgrades().any(|upgrade| self.next_move(upgrade, now_ms).is_some())
    }

    /// The successors that have passed their trial, and have no checkpoint in progress to show it.
    pub fn successors_to_probe(&self, now_ms: u64) -> Vec<&JobRecord> {
        let trials = self.open_upgrades().filter(|upgrade| upgrade.stage == UpgradeStage::Trial);
        let is_due = |upgrade: &Upgrade, job: &JobRecord| {
            let wait_ms =
                if upgrade.trial_ms > 0 { upgrade.trial_ms } else { PROBE_MS.min(upgrade.timeout_ms / 2) };
            job.snapshot_obstacle().is_none()
                && job.checkpoints.pending.is_empty()
                && job.running_ms(now_ms) >= Some(wait_ms)
        };
        trials.filter_map(|upgrade| self.job(upgrade.successor).filter(|job| is_due(upgrade, job))).collect()
    }

    fn next_move(&self, upgrade: &Upgrade, now_ms: u64) -> Option<Move> {
        let waited_ms = now_ms.saturating_sub(upgrade.since_ms);
        let is_old = matches!(upgrade.stage, UpgradeStage::Stopping | UpgradeStage::Cancelling);
        let abandon = |reason: String| Some(Move::End(UpgradeStage::Abandoned, reason));
        let Some(job) = self.job(if is_old { upgrade.job } else { upgrade.successor }) else {
            return abandon("the job is forgotten".into());
        };
        match upgrade.stage {
            UpgradeStage::Stopping => {
                let stop = upgrade.stop.operation.and_then(|operation| job.checkpoints.operation(operation));
                let is_late = waited_ms >= upgrade.timeout_ms;
                match (job.state, stop.map(|stop| &stop.result)) {
                    (JobState::Finished, Some(Some(Ok(_)))) | (JobState::Failed, _) => Some(Move::HandOver),
                    (JobState::Finished | JobState::Cancelling | JobState::Canceled, _) => {
                        abandon(format!("the job is {}", job.state.word()))
                    }
                    (JobState::Created | JobState::Restarting, _) => Some(Move::Cancel),
                    (JobState::Failing, _) => None,
                    (JobState::Running, Some(Some(Err(_)))) if job.is_in_restart_loop() => Some(Move::Cancel),
                    (JobState::Running, Some(Some(Err(reason)))) => {
                        abandon(format!("its snapshot failed: {reason}"))
                    }
                    (JobState::Running, None) if job.wait.is_some() => Some(Move::Cancel),
                    (JobState::Running, None) if job.snapshot_obstacle().is_none() => Some(Move::Stop),
                    // It is stuck. A restart would go back to the same checkpoint.
                    (JobState::Running, _) if is_late && job.spec.settings.checkpoints.are_taken() => {
                        Some(Move::Cancel)
                    }
                    (JobState::Running, None) if is_late => abandon(job.snapshot_obstacle()?),
                    (JobState::Running, _) => None,
                }
            }
            UpgradeStage::Cancelling => job.state.is_terminal().then_some(Move::HandOver),
            UpgradeStage::Trial if job.has_taken_over() || job.state == JobState::Finished => {
                Some(Move::End(UpgradeStage::Done, String::new()))
            }
            UpgradeStage::Trial if matches!(job.state, JobState::Cancelling | JobState::Canceled) => {
                abandon(format!("job {} was cancelled", job.id))
            }
            UpgradeStage::Trial => match job.exceptions.latest.front() {
                Some(exception) => {
                    Some(Move::RollBack(format!("job {} failed: {}", job.id, exception.cause.to_error())))
                }
                None => (waited_ms >= upgrade.timeout_ms.saturating_add(upgrade.trial_ms)).then(|| {
                    Move::RollBack(format!(
                        "job {} completed no checkpoint within {} ms",
                        job.id, upgrade.timeout_ms
                    ))
                }),
            },
            // A recovery of the cluster may have found a checkpoint, with which sinks have committed.
            UpgradeStage::RollingBack if job.has_taken_over() => abandon(upgrade.reason.clone()),
            UpgradeStage::RollingBack => job.state.is_terminal().then_some(Move::FallBack),
            UpgradeStage::Done | UpgradeStage::RolledBack | UpgradeStage::Abandoned => None,
        }
    }
}

/// A spec that starts from a snapshot. Programs read the path from their configuration.
fn starting_from(spec: &JobSpec, restore: Option<RestoreFrom>) -> Arc<JobSpec> {
    let mut spec = JobSpec { restore, ..spec.clone() };
    if let (Some(program), Some(restore)) = (&mut spec.program, &spec.restore) {
        let paths = program.configuration.iter_mut().filter(|(key, _)| key == RECOVERY_PATH.key());
        paths.for_each(|(_, path)| path.clone_from(&restore.folder));
    }
    Arc::new(spec)
}

impl Step<'_> {
    pub(super) fn begin_upgrade(&mut self, upgrade: Upgrade) {
        if self.state.knows_upgrade(&upgrade) {
            self.state.ignored.repeated += 1;
        } else if self.state.upgrade_obstacle(&upgrade).is_some() {
            self.state.ignored.refused_job += 1;
        } else {
            let upgrades = &mut self.state.upgrades;
            let mut excess =
                upgrades.iter().filter(|one| one.stage.is_over()).count().saturating_sub(ENDED_MAX);
            upgrades.retain(|one| {
                let goes = excess > 0 && one.stage.is_over();
                excess -= usize::from(goes);
                !goes
            });
            upgrades.push(Upgrade { stage: UpgradeStage::Stopping, since_ms: self.state.now_ms, ..upgrade });
        }
    }

    /// Whoever cancels a job wants no other in its place.
    pub(super) fn cancel_for_user(&mut self, job: JobId) {
        let is_meant = |upgrade: &Upgrade| match upgrade.stage {
            UpgradeStage::Cancelling => upgrade.job == job,
            UpgradeStage::RollingBack => upgrade.successor == job,
            _ => false,
        };
        if let Some(at) = self.state.upgrades.iter().position(is_meant) {
            self.enter_stage(at, UpgradeStage::Abandoned, format!("job {job} was cancelled"));
        }
        self.cancel(job);
    }

    /// Makes all moves that the state allows.
    pub(super) fn advance_upgrades(&mut self) {
        for at in 0..self.state.upgrades.len() {
            while !self.state.upgrades[at].stage.is_over()
                && let Some(next) = self.state.next_move(&self.state.upgrades[at], self.state.now_ms)
            {
                self.make(at, next);
            }
        }
    }

    fn enter_stage(&mut self, at: usize, stage: UpgradeStage, reason: String) {
        let upgrade = &mut self.state.upgrades[at];
        (upgrade.stage, upgrade.since_ms, upgrade.reason) = (stage, self.state.now_ms, reason);
        upgrade.spec.take_if(|_| stage != UpgradeStage::Cancelling);
    }

    fn make(&mut self, at: usize, next: Move) {
        let upgrade = self.state.upgrades[at].clone();
        match next {
            Move::Stop => {
                // The checkpoint that pauses the job then stores only the changes since this one.
                if !upgrade.stop.kind.is_savepoint() {
                    let ahead =
                        CheckpointRequest { purpose: Purpose::GoOn, operation: None, ..upgrade.stop.clone() };
                    self.request_checkpoint(upgrade.job, ahead);
                }
                self.request_checkpoint(upgrade.job, upgrade.stop.clone());
                let checkpoints = &self.state.jobs[&upgrade.job].checkpoints;
                if upgrade.stop.operation.and_then(|operation| checkpoints.operation(operation)).is_none() {
                    self.enter_stage(at, UpgradeStage::Abandoned, "its snapshot was not accepted".into());
                }
            }
            Move::Cancel => {
                self.enter_stage(at, UpgradeStage::Cancelling, String::new());
                self.cancel(upgrade.job);
            }
            Move::HandOver => self.hand_over(at, &upgrade),
            Move::RollBack(reason) => {
                self.enter_stage(at, UpgradeStage::RollingBack, reason);
                if !matches!(self.state.jobs[&upgrade.successor].state, JobState::Failing | JobState::Failed)
                {
                    self.cancel(upgrade.successor);
                }
            }
            Move::FallBack => self.fall_back(at, &upgrade),
            Move::End(stage, reason) => self.enter_stage(at, stage, reason),
        }
    }

    fn hand_over(&mut self, at: usize, upgrade: &Upgrade) {
        let old = &self.state.jobs[&upgrade.job];
        let Some(spec) = upgrade.spec.as_ref().filter(|_| !self.state.jobs.contains_key(&upgrade.successor))
        else {
            return self.enter_stage(
                at,
                UpgradeStage::Abandoned,
                format!("job {} exists", upgrade.successor),
            );
        };
        let last =
            old.restore_point().map(|last| RestoreFrom { own: last.own && old.leaves_checkpoints(), ..last });
        let earlier = old.predecessor();
        // A job without a checkpoint of its own passes on the snapshot that it has started from.
        let passed = earlier
            .and_then(|earlier| earlier.snapshot.clone())
            .filter(|snapshot| last.as_ref().is_some_and(|last| last.folder == snapshot.folder));
        let superseded = earlier.and_then(Predecessor::owned_folder).filter(|_| passed.is_none());
        let from =
            if upgrade.rewinds { earlier.and_then(|earlier| earlier.snapshot.clone()) } else { last.clone() };
        let from = from.map(|from| RestoreFrom {
            own: false,
            ignore_unclaimed: from.ignore_unclaimed || upgrade.drops_unclaimed,
            ..from
        });
        let snapshot =
            last.map(|last| RestoreFrom { own: passed.map_or(last.own, |passed| passed.own), ..last });
        let predecessor = Predecessor { job: old.id, spec: old.spec.clone(), snapshot, superseded };
        let spec = starting_from(spec, from.clone());
        self.enter_stage(at, UpgradeStage::Trial, String::new());
        self.state.upgrades[at].snapshot = from;
        self.succeed(upgrade.job, (upgrade.successor, spec), Some(predecessor), upgrade.trial_ms);
    }

    fn fall_back(&mut self, at: usize, upgrade: &Upgrade) {
        let failed = self.state.jobs[&upgrade.successor].predecessor.clone();
        let Some(old) = failed.filter(|_| !self.state.jobs.contains_key(&upgrade.fallback)) else {
            return self.enter_stage(at, UpgradeStage::Abandoned, upgrade.reason.clone());
        };
        let earlier = self.state.job(old.job).and_then(|old| old.predecessor.clone());
        // It claims its snapshot, unless a later rollback needs that.
        let kept = earlier.as_ref().and_then(Predecessor::owned_folder);
        let from = old
            .snapshot
            .map(|from| RestoreFrom { own: from.own && Some(&from.folder) != kept.as_ref(), ..from });
        self.enter_stage(at, UpgradeStage::RolledBack, upgrade.reason.clone());
        self.succeed(upgrade.successor, (upgrade.fallback, starting_from(&old.spec, from)), earlier, 0);
    }

    /// Submits a job into the slots that an ended one has just left, whose workers have its state.
    fn succeed(
        &mut self,
        ended: JobId,
        (job, spec): (JobId, Arc<JobSpec>),
        past: Option<Predecessor>,
        trial_ms: u64,
    ) {
        self.submit(job, spec);
        let mut new = self.state.jobs.remove(&job).expect("its graph was checked, and its id is free");
        let old = self.state.jobs.get_mut(&ended).expect("a move follows from its record");
        old.successor = Some(job);
        (new.predecessor, new.trial_ms) = (past, trial_ms);
        new.scheduled_savepoints = std::mem::take(&mut old.scheduled_savepoints);
        for (vertex, record) in new.graph.vertices.iter().zip(&mut new.vertices) {
            let Some(position) = old.positions.get(&vertex.id) else { continue };
            for (task, before) in record.tasks.iter_mut().zip(&old.vertices[*position].tasks) {
                task.previous = before.slot.or(before.previous);
            }
            let bounds = old.scaling.bounds.get(&vertex.id).filter(|bounds| {
                bounds.clamp(vertex.parallelism) == vertex.parallelism
                    && bounds.upper <= vertex.max_parallelism
            });
            new.scaling.bounds.extend(bounds.map(|bounds| (vertex.id, *bounds)));
        }
        self.state.jobs.insert(job, new);
        self.place_job(job);
    }
}
