//! Tests of the ledger with the real machine and a manual clock.

mod claimed;
mod files;
mod finished;
mod prefetch;
mod savepoints;
mod storage;
mod takeover;
mod timing;

use std::sync::Arc;

use flott_schema::config::options::CheckpointRetention;
use flott_schema::control::{SnapshotReport, TaskState};
use flott_schema::ids::{AttemptId, JobId, OperatorId, WorkerId};
use flott_schema::job::{CheckpointSettings, JobSettings, JobSpec, RestartStrategy};
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{
    KeyedSnapshot, OperatorSnapshot, RestoreFrom, SavepointFormat, SnapshotFile, SnapshotKind, SnapshotTimes,
    TaskSnapshot,
};
use flott_schema::stats::WorkerProfile;

use super::action::Deletion;
use super::*;
use crate::machine::tests::graph::streaming;
use crate::machine::{ClusterState, Event, JobRecord, JobState, Limits, OperationId, Purpose, transition};

const JOB: JobId = JobId(7);
const FOLDER: &str = "/data/00000000000000000000000000000007";

/// The machine, and the ledger of its leader.
struct Leader {
    state: ClusterState,
    ledger: Ledger,
    clock_ms: u64,
    /// Whether the worker has yet to reconnect.
    away: bool,
    /// What each task reports as the size of its state.
    state_bytes: u64,
}

fn settings() -> CheckpointSettings {
    CheckpointSettings {
        interval_ms: Some(100),
        timeout_ms: 1_000,
        min_pause_ms: 0,
        max_concurrent: 1,
        tolerable_failures: 100,
        num_retained: 1,
        retention: CheckpointRetention::NoExternalizedCheckpoints,
        directory: Some("/data".into()),
        savepoint_directory: Some("/mine".into()),
        ..CheckpointSettings::default()
    }
}

impl Leader {
    /// A running job with a source and a map.
    fn of(checkpoints: CheckpointSettings) -> Self {
        Self::restored(checkpoints, None)
    }

    /// The same, started from a snapshot.
    fn restored(checkpoints: CheckpointSettings, restore: Option<RestoreFrom>) -> Self {
        let ledger = Ledger::new(Places { checkpoints: "/nowhere".into() });
        let state = ClusterState::new(Limits::default());
        let mut leader = Leader { state, ledger, clock_ms: 0, away: false, state_bytes: 20 };
        let profile = WorkerProfile { slots: 4, ..WorkerProfile::default() };
        leader.happen(Event::WorkerRegistered { worker: WorkerId(1), profile, at_ms: 0 });
        let graph = streaming("pipe", &[("source", 1), ("map", 1)], &["source > map"]);
        let restart = RestartStrategy::FixedDelay { attempts: 9, delay_ms: 0 };
        let settings = JobSettings { restart, checkpoints, ..JobSettings::default() };
        let spec = Arc::new(JobSpec { settings, restore, ..JobSpec::embedded(graph) });
        leader.happen(Event::JobSubmitted { job: JOB, spec, at_ms: 0 });
        leader.run();
        leader
    }

    fn run(&mut self) {
        for vertex in ["source", "map"] {
            self.report(vertex, TaskState::Running);
        }
    }

    fn now(&self) -> Now {
        Now { clock_ms: self.clock_ms, wall_ms: 1_000_000 + self.clock_ms }
    }

    fn job(&self) -> &JobRecord {
        self.state.job(JOB).unwrap()
    }

    fn attempt(&self, vertex: &str) -> AttemptId {
        let vertex = OperatorId::of_uid(vertex).into();
        self.job().task(flott_schema::ids::TaskId { vertex, subtask: 0 }).unwrap().attempt()
    }

    fn happen(&mut self, event: Event) {
        let (effects, now) = (transition(&mut self.state, event).checkpoints, self.now());
        self.ledger.follow(&self.state, &effects, now);
        if let Some(record) = self.state.job(JOB) {
            self.ledger.job_changed(record, now);
        }
    }

    fn report(&mut self, vertex: &str, state: TaskState) {
        let attempt = self.attempt(vertex);
        self.happen(Event::TaskStateChanged { job: JOB, attempt, state, failure: None, at_ms: 0 });
    }

    /// Advances time and commits all proposals. Returns the other actions.
    fn pass(&mut self, clock_ms: u64) -> Vec<Action> {
        self.clock_ms += clock_ms;
        let mut others = Vec::new();
        loop {
            let now = self.now();
            let away = self.away;
            self.ledger.tick(&self.state, now, |_| away);
            let actions = self.ledger.take_actions();
            if actions.is_empty() {
                return others;
            }
            for action in actions {
                match action {
                    Action::Propose(event) => self.happen(event),
                    other => others.push(other),
                }
            }
        }
    }

    fn ask_for_savepoint(&mut self, operation: u128) {
        let kind = SnapshotKind::Savepoint(SavepointFormat::Canonical);
        let (job, operation) = (self.job(), OperationId(operation));
        let request = self.ledger.user_request(job, kind, Purpose::GoOn, None, operation).unwrap();
        self.happen(Event::CheckpointRequested { job: JOB, request, at_ms: 0 });
    }

    fn pending(&self) -> Vec<u64> {
        self.job().checkpoints().pending().map(|one| one.id).collect()
    }

    /// A task acknowledges with a part that references these shared files.
    fn part(&mut self, vertex: &str, checkpoint: u64, shared: &[&str]) {
        let attempt = self.attempt(vertex);
        let mut part = part(attempt, shared, false);
        part.times.state_bytes = self.state_bytes;
        let report = SnapshotReport {
            job: JOB,
            attempt,
            checkpoint,
            handed_in: 0,
            result: Ok(part),
            storage: Default::default(),
        };
        let now = self.now();
        self.ledger.part(report, now);
    }

    /// All tasks acknowledge, and the manifest is stored. Returns the resulting actions.
    fn complete(&mut self, checkpoint: u64, shared: &[&str]) -> Vec<Action> {
        self.part("source", checkpoint, &[]);
        self.part("map", checkpoint, shared);
        let stored = self.pass(0);
        assert!(
            matches!(&stored[..], [Action::Store { checkpoint: stored, .. }] if *stored == checkpoint),
            "{stored:?}"
        );
        let now = self.now();
        self.ledger.stored(JOB, checkpoint, Ok(99), now);
        self.pass(0)
    }
}

fn part(attempt: AttemptId, shared: &[&str], finished: bool) -> TaskSnapshot {
    let file = |name: &&str| SnapshotFile {
        name: name.to_string(),
        path: format!("../shared/{name}"),
        size: 1,
        crc32c: 2,
    };
    let keyed = KeyedSnapshot {
        key_groups: KeyGroupRange { start: 0, end: 128 },
        format: "rows-1".into(),
        tables: Vec::new(),
        files: shared.iter().map(file).collect(),
    };
    TaskSnapshot {
        task: attempt.task,
        finished,
        operators: vec![OperatorSnapshot { keyed: vec![keyed], ..OperatorSnapshot::default() }],
        channels: Vec::new(),
        times: SnapshotTimes { written_bytes: 10, state_bytes: 20, ..SnapshotTimes::default() },
    }
}

fn deletions(actions: Vec<Action>) -> Deletion {
    let mut all = Deletion::default();
    for action in actions {
        let Action::Delete(one) = action else { panic!("{action:?}") };
        all.files.extend(one.files);
        all.trees.extend(one.trees);
        all.claimed = all.claimed.or(one.claimed);
        all.empty_folder = all.empty_folder.or(one.empty_folder);
    }
    all.files.sort();
    all
}
