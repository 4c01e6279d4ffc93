//! When the next checkpoint of a job is due.

use std::collections::BTreeSet;

use flott_schema::control::TaskState;
use flott_schema::ids::AttemptId;
use flott_schema::job::CheckpointSettings;

use crate::machine::{JobRecord, JobState};

/// The retry delay after a failure, if tasks are waiting for a snapshot.
const WANTED_AGAIN_MS: u64 = 1_000;

/// The poll interval while workers have yet to reconnect.
const POSTPONED_MS: u64 = 50;

/// A job's checkpoint schedule. All times are monotonic milliseconds.
#[derive(Debug, Default)]
pub(super) struct Trigger {
    /// Whether a snapshot can start now.
    possible: bool,
    /// Whether periodic checkpoints can start.
    periodic: bool,
    /// When the next periodic checkpoint is due; `None` while the job is not running.
    due_ms: Option<u64>,
    /// End times of the last snapshot, and of the last failed one.
    ended_ms: Option<u64>,
    failed_ms: Option<u64>,
    /// Tasks that have finished except for their commits.
    wanting: BTreeSet<AttemptId>,
    /// Whether no task is left that emits barriers or is about to.
    sources_ended: bool,
    /// No checkpoint starts before this time.
    not_before_ms: u64,
    /// Whether a trigger is being committed to the log.
    pub(super) asked: bool,
}

impl Trigger {
    /// The job has changed.
    pub(super) fn look(&mut self, job: &JobRecord, settings: &CheckpointSettings, now_ms: u64) {
        if job.state() != JobState::Running {
            (self.due_ms, self.possible, self.periodic) = (None, false, false);
            return;
        }
        self.possible = job.snapshot_obstacle().is_none();
        let finished = job.counts().of(TaskState::Finished) > 0;
        self.periodic = self.possible && (settings.after_tasks_finish || !finished);
        if self.possible && self.due_ms.is_none() {
            self.due_ms = settings.interval_ms.map(|interval_ms| now_ms.saturating_add(interval_ms));
        }
        self.look_at_sources(job);
    }

    fn look_at_sources(&mut self, job: &JobRecord) {
        if self.wanting.is_empty() {
            return;
        }
        self.wanting.retain(|attempt| {
            let task = job.task(attempt.task);
            task.is_some_and(|task| task.attempt() == *attempt && !task.state().is_terminal())
        });
        let ended = |vertex: &crate::machine::VertexRecord| {
            let has_ended = |task: &crate::machine::TaskRecord| {
                task.state() == TaskState::Finished || self.wanting.contains(&task.attempt())
            };
            vertex.tasks().iter().all(has_ended)
        };
        let sources = job.graph().vertices.iter().zip(job.vertices()).filter(|(vertex, _)| vertex.is_source);
        self.sources_ended = sources.into_iter().all(|(_, record)| ended(record));
    }

    /// A task waits for a snapshot.
    pub(super) fn want(&mut self, job: &JobRecord, attempt: AttemptId) {
        self.wanting.insert(attempt);
        self.look_at_sources(job);
    }

    /// The checkpoint cannot start yet: retries shortly.
    pub(super) fn postpone(&mut self, now_ms: u64) {
        self.not_before_ms = now_ms.saturating_add(POSTPONED_MS);
    }

    /// Continues the schedule of an earlier leader, whose last complete checkpoint began `ago_ms` before now.
    pub(super) fn resume(&mut self, settings: &CheckpointSettings, ago_ms: u64, now_ms: u64) {
        self.due_ms =
            settings.interval_ms.map(|interval_ms| now_ms.saturating_add(interval_ms.saturating_sub(ago_ms)));
    }

    /// Records the start of a snapshot.
    pub(super) fn began(&mut self, settings: &CheckpointSettings, now_ms: u64) {
        self.due_ms = settings.interval_ms.map(|interval_ms| now_ms.saturating_add(interval_ms));
    }

    /// Records the end of a snapshot. If completed, it holds the final state of the `served` tasks.
    pub(super) fn ended(&mut self, completed: bool, served: impl Fn(AttemptId) -> bool, now_ms: u64) {
        self.ended_ms = Some(now_ms);
        self.failed_ms = if completed { None } else { Some(now_ms) };
        if completed {
            self.wanting.retain(|attempt| !served(*attempt));
        }
    }

    /// When the next checkpoint should start, with `pending` in progress; `None` while unknown.
    pub(super) fn next_ms(&self, settings: &CheckpointSettings, pending: usize) -> Option<u64> {
        if self.asked || !self.possible {
            return None;
        }
        let pause_over_ms =
            self.ended_ms.map_or(0, |ended_ms| ended_ms.saturating_add(settings.min_pause_ms));
        let has_room = pending < settings.max_concurrent.max(1) as usize;
        let periodic =
            self.due_ms.filter(|_| self.periodic && has_room).map(|due_ms| due_ms.max(pause_over_ms));
        let wanted = (!self.wanting.is_empty() && self.sources_ended && pending == 0)
            .then(|| self.failed_ms.map_or(0, |failed_ms| failed_ms.saturating_add(WANTED_AGAIN_MS)));
        let next = [periodic, wanted].into_iter().flatten().min();
        next.map(|next_ms| next_ms.max(self.not_before_ms))
    }
}
