//! The ledger of all jobs.

use std::collections::BTreeMap;

use flott_schema::control::{PrefetchProgress, PrefetchReport, SnapshotReport, StorageHints};
use flott_schema::ids::{AttemptId, JobId, VertexId, WorkerId};
use flott_schema::snapshot::{Alignment, SnapshotKind};

use super::action::{Action, Deletion, Failure, Now, Surveyed};
use super::details::CheckpointDetails;
use super::job::JobLedger;
use super::outage::Outage;
use super::places::Places;
use super::request::checkpoint_request;
use crate::machine::{
    CheckpointEffect, CheckpointRequest, CheckpointStats, ClusterState, Event, JobRecord, OperationId,
    Purpose,
};

/// The pending snapshots of all active jobs, while this coordinator leads.
#[derive(Debug)]
pub struct Ledger {
    places: Places,
    jobs: BTreeMap<JobId, JobLedger>,
    actions: Vec<Action>,
    deletions_failed: u64,
    /// The time of the last tick.
    now: Now,
}

impl Ledger {
    /// The ledger of a coordinator that does not lead yet.
    pub fn new(places: Places) -> Self {
        Ledger {
            places,
            jobs: BTreeMap::new(),
            actions: Vec::new(),
            deletions_failed: 0,
            now: Now::default(),
        }
    }

    /// Where snapshots go.
    pub fn places(&self) -> &Places {
        &self.places
    }

    /// Takes the actions to perform, in order.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// Called on losing leadership.
    pub fn clear(&mut self) {
        self.jobs.clear();
        self.actions.clear();
    }

    /// Called on gaining leadership. Aborts pending snapshots, since their acknowledgements are lost.
    pub fn take_over(&mut self, state: &ClusterState, now: Now) {
        self.clear();
        for record in state.jobs().filter(|job| !job.state().is_terminal()) {
            // Newest first, so that aborting one does not start a queued one.
            for pending in record.checkpoints().pending().rev() {
                self.actions.push(Action::Propose(Event::CheckpointFailed {
                    job: record.id(),
                    checkpoint: pending.id,
                    reason: "the coordinator that started it is no longer the leader".into(),
                    counts: false,
                    stats: CheckpointStats::default(),
                    at_ms: now.wall_ms,
                }));
            }
            self.job_changed(record, now);
        }
    }

    /// A job has changed.
    pub fn job_changed(&mut self, record: &JobRecord, now: Now) {
        let job = record.id();
        let Ledger { places, jobs, actions, .. } = self;
        if record.state().is_terminal() {
            if let Some(mut ledger) = jobs.remove(&job) {
                ledger.close(record, actions);
            }
            return;
        }
        let ledger = jobs.entry(job).or_insert_with(|| {
            let folder = places.of_job(job, &record.spec().settings.checkpoints);
            JobLedger::new(record, folder, now, actions)
        });
        ledger.look(record, now);
    }

    /// Follows the machine's decisions. Call it after each event, with the state that the event left.
    pub fn follow(&mut self, state: &ClusterState, effects: &[(JobId, CheckpointEffect)], now: Now) {
        for (job, effect) in effects {
            if let (Some(ledger), Some(record)) = (self.jobs.get_mut(job), state.job(*job)) {
                ledger.follow(record, *effect, now, &mut self.actions);
            }
        }
    }

    /// A task has reported its part of a snapshot.
    pub fn part(&mut self, report: SnapshotReport, now: Now) {
        if let Some(ledger) = self.jobs.get_mut(&report.job) {
            ledger.part(report, now, &mut self.actions);
        }
    }

    /// A task has sent its final part, for all snapshots after `handed_in`; it is not committed yet.
    pub fn last_comes(&mut self, job: JobId, attempt: AttemptId, handed_in: u64) {
        if let Some(ledger) = self.jobs.get_mut(&job) {
            ledger.last_comes(attempt, handed_in);
        }
    }

    /// A task waits for a snapshot.
    pub fn wanted(&mut self, record: &JobRecord, attempt: AttemptId) {
        let known = record.task(attempt.task).is_some_and(|task| task.attempt() == attempt);
        if let Some(ledger) = self.jobs.get_mut(&record.id()).filter(|_| known) {
            ledger.trigger.want(record, attempt);
        }
    }

    /// Handles the result of storing a manifest: its size in bytes, or an error.
    pub fn stored(&mut self, job: JobId, checkpoint: u64, result: Result<u64, Failure>, now: Now) {
        if let Some(ledger) = self.jobs.get_mut(&job) {
            ledger.stored(checkpoint, result, now, &mut self.actions);
        }
    }

    /// Handles a survey of the previous leader's files. A failed survey is retried after a delay.
    pub fn surveyed(&mut self, record: &JobRecord, surveyed: Surveyed, now: Now) {
        if let Some(ledger) = self.jobs.get_mut(&record.id()) {
            ledger.surveyed(record, surveyed, now, &mut self.actions);
        }
    }

    /// Records a failed deletion, to retry with the job's next one.
    pub fn not_deleted(&mut self, failed: Deletion) {
        self.deletions_failed +=
            (failed.files.len() + failed.trees.len() + usize::from(failed.claimed.is_some())) as u64;
        if let Some(ledger) = failed.job.and_then(|job| self.jobs.get_mut(&job)) {
            ledger.not_deleted(failed);
        }
    }

    /// Records that a job's claimed snapshot is deleted; unnecessary if the job has ended.
    pub fn claim_ended(&mut self, job: JobId, now: Now) {
        if self.jobs.contains_key(&job) {
            self.actions.push(Action::Propose(Event::ClaimEnded { job, at_ms: now.wall_ms }));
        }
    }

    /// Files and folders that could not be deleted, counting each attempt.
    pub fn deletions_failed(&self) -> u64 {
        self.deletions_failed
    }

    /// Runs the work that is due. `is_away`: whether a worker has yet to reconnect to this leader, or has a
    /// backlog of orders; no snapshot starts without it.
    pub fn tick(&mut self, state: &ClusterState, now: Now, is_away: impl Fn(WorkerId) -> bool) {
        self.now = now;
        for (job, ledger) in &mut self.jobs {
            if ledger.next_due_ms().is_some_and(|due_ms| due_ms <= now.clock_ms)
                && let Some(record) = state.job(*job)
            {
                ledger.tick(record, now, &is_away, &mut self.actions);
            }
        }
    }

    /// When [`Ledger::tick`] is next due, in monotonic time.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.jobs.values().filter_map(JobLedger::next_due_ms).min()
    }

    /// What the order for a pending snapshot says about its storage.
    pub fn hints(&self, job: JobId, checkpoint: u64) -> StorageHints {
        self.jobs.get(&job).map(|ledger| ledger.hints(checkpoint)).unwrap_or_default()
    }

    /// The outage that a job's checkpoints are waiting out.
    pub fn outage(&self, job: JobId) -> Option<Outage> {
        self.jobs.get(&job)?.outage
    }

    /// Has the state for a rescale fetched. Returns whether the job may stop now; if not, ask again soon.
    pub fn warm_up(
        &mut self,
        state: &ClusterState,
        job: JobId,
        parallelism: &BTreeMap<VertexId, u32>,
        now: Now,
    ) -> bool {
        let Some((ledger, record)) = self.jobs.get_mut(&job).zip(state.job(job)) else { return true };
        ledger.prefetching.warm_up(
            (record, state.slots()),
            parallelism,
            &ledger.folder,
            now,
            &mut self.actions,
        )
    }

    /// Keeps a job's standbys up to date. Call it often, for as long as the job wants them.
    pub fn stand_by(&mut self, state: &ClusterState, job: JobId, now: Now) {
        if let Some((ledger, record)) = self.jobs.get_mut(&job).zip(state.job(job)) {
            ledger.prefetching.stand_by(record, state.slots(), now, &mut self.actions);
        }
    }

    /// An executor has reported the progress of its prefetch.
    pub fn prefetched(&mut self, report: &PrefetchReport, now: Now) {
        if let Some(ledger) = self.jobs.get_mut(&report.job) {
            ledger.prefetching.report(report, now);
        }
    }

    /// How far workers have fetched a job's state, and whether a rescale waits for that.
    pub fn prefetch(&self, job: JobId) -> Option<(PrefetchProgress, bool)> {
        self.jobs.get(&job)?.prefetching.progress(self.now)
    }

    /// Per-task details of a recent snapshot taken by this leader.
    pub fn details(&self, job: JobId, checkpoint: u64) -> Option<&CheckpointDetails> {
        self.jobs.get(&job)?.details(checkpoint)
    }

    /// The progress of a pending snapshot.
    pub fn stats(&self, job: JobId, checkpoint: u64) -> Option<CheckpointStats> {
        self.jobs.get(&job)?.stats(checkpoint)
    }

    /// Builds a user's request from the job's settings. An error says what is missing.
    pub fn user_request(
        &self,
        record: &JobRecord,
        kind: SnapshotKind,
        purpose: Purpose,
        target: Option<&str>,
        operation: OperationId,
    ) -> flott_schema::error::Result<CheckpointRequest> {
        let settings = &record.spec().settings.checkpoints;
        let folder = match kind.is_savepoint() {
            true => {
                let random = (operation.0 ^ (operation.0 >> 64)) as u64;
                self.places.of_savepoint(record.id(), settings, target, random)?
            }
            false => self.places.of_job(record.id(), settings),
        };
        let request = checkpoint_request(settings, kind, folder);
        let alignment = if purpose.ends_tasks() { Alignment::Aligned } else { request.alignment };
        Ok(CheckpointRequest { purpose, alignment, operation: Some(operation), ..request })
    }
}
