//! Recovery from a copy of the state after all coordinators were lost. The copy is older than the jobs' files
//! and the workers' status is unknown, so every job restarts from its newest checkpoint.
//!
//! Old tasks may still be running. They match nothing in this state: new ids are far above any that could
//! have been assigned since the copy.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::control::TaskState;
use flott_schema::ids::JobId;
use flott_schema::job::JobSpec;
use flott_schema::snapshot::{Alignment, SnapshotKind};

use super::checkpoint::{
    CHECKPOINT_ID_MAX, CheckpointOutcome, CheckpointRecord, CheckpointStats, Purpose, SAVEPOINTS_MAX,
};
use super::job::{JobRecord, JobState};
use super::lifecycle::Losses;
use super::slots::SlotTable;
use super::state::ClusterState;
use super::step::Step;

/// Upper bound on the workers, checkpoints and deployments created since the copy was made.
const IDS_APART: u32 = 1_000;

/// The snapshots found for a job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundSnapshots {
    /// The highest id seen, including incomplete checkpoints.
    pub last_id: u64,
    /// Folders of complete checkpoints, by id. No more than the job retains.
    pub checkpoints: BTreeMap<u64, String>,
    /// In-progress savepoints that turned out to be complete.
    pub savepoints: BTreeSet<u64>,
}

impl ClusterState {
    /// Turns a copy into the initial state of a new cluster. `found` is keyed by open job.
    pub fn start_again(&mut self, found: &BTreeMap<JobId, FoundSnapshots>, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms.min(u64::MAX - 1));
        // A surviving worker registers again and drops its tasks.
        self.slots = SlotTable::default();
        self.last_worker_id = self.last_worker_id.saturating_add(IDS_APART.into());
        for launch in self.launches.open.values_mut() {
            (launch.worker, launch.since_ms) = (None, self.now_ms);
        }
        let nothing = FoundSnapshots::default();
        for job in self.open.clone() {
            let mut step = Step::of(self);
            step.start_job_again(job, found.get(&job).unwrap_or(&nothing));
            // The resulting orders have no recipient: no worker is known.
            step.check();
        }
    }
}

impl Step<'_> {
    fn start_job_again(&mut self, job: JobId, found: &FoundSnapshots) {
        self.touch(job, true);
        let at_ms = self.state.now_ms;
        let record = self.state.jobs.get_mut(&job).expect("open jobs are known");
        record.workers.clear();
        record.adopt(found, at_ms);
        if let JobState::Failing | JobState::Cancelling = record.state {
            // Stopping the tasks was all that remained.
            record.end_tasks(at_ms, &mut Losses::default(), |_| Some((TaskState::Canceled, String::new())));
            return self.settle(job);
        }
        let spec = JobSpec::clone(&record.spec);
        record.epoch = record.epoch.saturating_add(IDS_APART);
        record.remake(spec, at_ms);
        record.restart = None;
        if record.state != JobState::Created {
            record.restarts = record.restarts.saturating_add(1);
            self.enter(job, JobState::Running);
        }
        self.place_job(job);
    }
}

impl JobRecord {
    /// Records the snapshots found and aborts those in progress.
    fn adopt(&mut self, found: &FoundSnapshots, at_ms: u64) {
        let (retained_max, tasks) = (self.retained_max(), self.counts().total());
        let checkpoints = &mut self.checkpoints;
        let last_id = checkpoints.last_id.max(found.last_id.min(CHECKPOINT_ID_MAX / 2));
        checkpoints.last_id = last_id.saturating_add(IDS_APART.into()).min(CHECKPOINT_ID_MAX);
        let lost = "all coordinators were lost meanwhile, and the job has started again";
        let mut complete: BTreeMap<u64, CheckpointRecord> = BTreeMap::new();
        for one in std::mem::take(&mut checkpoints.pending).into_values() {
            let is_savepoint = found.savepoints.contains(&one.id);
            if !is_savepoint && !found.checkpoints.contains_key(&one.id) {
                checkpoints.give_up(one, lost.to_string(), at_ms);
                continue;
            }
            let followed = match one.purpose {
                Purpose::GoOn => Ok(one.folder.clone()),
                _ => Err(lost.to_string()),
            };
            checkpoints.end_operation(one.operation, followed);
            checkpoints.end(one, CheckpointOutcome::Completed { at_ms });
            let done = checkpoints.history.back().cloned().expect("it was just noted");
            match is_savepoint {
                true => checkpoints.savepoints.push_back(done),
                false => drop(complete.insert(done.id, done)),
            }
        }
        while checkpoints.savepoints.len() > SAVEPOINTS_MAX {
            checkpoints.savepoints.pop_front();
        }
        if let Some(closing) = checkpoints.closing.take() {
            checkpoints.end_operation(closing.operation, Err(lost.to_string()));
        }
        if found.checkpoints.is_empty() {
            // If the known checkpoints are gone, the job must report it: starting from scratch would
            // duplicate committed output.
            return;
        }
        complete.extend(checkpoints.retained.drain(..).map(|one| (one.id, one)));
        for (id, folder) in &found.checkpoints {
            let known = complete.remove(id);
            let is_new = known.is_none();
            let record = known.unwrap_or_else(|| CheckpointRecord {
                id: *id,
                kind: SnapshotKind::Checkpoint,
                purpose: Purpose::GoOn,
                alignment: Alignment::Aligned,
                folder: folder.clone(),
                operation: None,
                triggered_ms: at_ms,
                tasks,
                stats: CheckpointStats::default(),
                outcome: CheckpointOutcome::Completed { at_ms },
            });
            if is_new {
                checkpoints.end(record.clone(), CheckpointOutcome::Completed { at_ms });
            }
            checkpoints.retained.push_back(record);
        }
        while checkpoints.retained.len() > retained_max {
            checkpoints.retained.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use flott_schema::ids::WorkerId;
    use flott_schema::job::RestartStrategy;
    use flott_schema::stats::WorkerProfile;

    use super::*;
    use crate::machine::tests::graph::{batch, streaming};
    use crate::machine::{CheckpointRequest, Event, Limits, apply, check_invariants};

    const JOB: JobId = JobId(1);

    fn register(state: &mut ClusterState, worker: WorkerId, slots: u32) {
        let profile = WorkerProfile { slots, ..WorkerProfile::default() };
        apply(state, Event::WorkerRegistered { worker, profile, at_ms: 1 });
    }

    fn three_jobs_on_a_worker() -> ClusterState {
        let mut state = ClusterState::new(Limits::default());
        register(&mut state, WorkerId(1), 4);
        let graphs = [
            streaming("job", &[("source", 1), ("sink", 2)], &["source > sink"]),
            batch("stages", &[("source", 1), ("sink", 1)], &["source >> sink"]),
            streaming("canceled", &[("source", 1)], &[]),
        ];
        for (job, graph) in (1..).map(JobId).zip(graphs) {
            let spec = JobSpec::embedded(graph);
            assert_eq!(spec.settings.restart, RestartStrategy::None, "it starts again whatever it says");
            apply(&mut state, Event::JobSubmitted { job, spec: spec.into(), at_ms: 2 });
        }
        let attempts: Vec<_> = state.jobs[&JOB].placements().map(|place| place.attempt).collect();
        for attempt in attempts {
            let running = TaskState::Running;
            apply(
                &mut state,
                Event::TaskStateChanged { job: JOB, attempt, state: running, failure: None, at_ms: 3 },
            );
        }
        state
    }

    fn request(folder: &str) -> Event {
        let request = CheckpointRequest {
            kind: SnapshotKind::Checkpoint,
            purpose: Purpose::GoOn,
            alignment: Alignment::Aligned,
            folder: folder.into(),
            operation: None,
            parallelism: BTreeMap::new(),
        };
        Event::CheckpointRequested { job: JOB, request, at_ms: 4 }
    }

    #[test]
    fn every_job_waits_for_workers_and_goes_on_from_the_newest_checkpoint() {
        let mut state = three_jobs_on_a_worker();
        apply(&mut state, request("/c/1"));
        assert_eq!(state.jobs[&JOB].checkpoints.pending().len(), 1);
        apply(&mut state, Event::CancelRequested { job: JobId(3), at_ms: 5 });
        let epoch = state.jobs[&JOB].epoch;

        let checkpoints = BTreeMap::from([(1, "/c/1/chk-1".to_string()), (7, "/c/1/chk-7".to_string())]);
        let found = FoundSnapshots { last_id: 9, checkpoints, ..FoundSnapshots::default() };
        state.start_again(&BTreeMap::from([(JOB, found)]), 1_000);
        check_invariants(&state).unwrap();
        assert!(state.workers().is_empty() && state.next_worker_id().0 > 1_000);
        assert_eq!(state.jobs[&JobId(3)].state(), JobState::Canceled);
        assert_eq!(state.open_jobs().collect::<Vec<_>>(), [JOB, JobId(2)]);
        assert_eq!(state.timers().len(), 2, "both wait for slots");

        let record = &state.jobs[&JOB];
        assert!(record.epoch >= epoch + 1_000 && record.checkpoints.last_id() > 1_000);
        let worker = state.next_worker_id();
        register(&mut state, worker, 3);
        check_invariants(&state).unwrap();
        let from = state.jobs[&JOB].restore().unwrap();
        assert_eq!((from.checkpoint, from.folder.as_str()), (7, "/c/1/chk-7"));
        assert_eq!(state.jobs[&JobId(2)].state(), JobState::Running);
    }

    #[test]
    fn where_no_checkpoint_is_found_the_known_one_stays() {
        let mut state = three_jobs_on_a_worker();
        apply(&mut state, request("/c/1"));
        let stats = CheckpointStats::default();
        apply(&mut state, Event::CheckpointCompleted { job: JOB, checkpoint: 1, stats, at_ms: 5 });
        state.start_again(&BTreeMap::new(), 6);
        check_invariants(&state).unwrap();
        assert_eq!(state.jobs[&JOB].restore_point().unwrap().folder, "/c/1/chk-1");
    }
}
