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

/// The least time between the starts of checkpoints that tasks request.
const SPACING_MS: u64 = 40;
/// The same where each request costs money, unless the job sets its own pause.
const OBJECT_STORE_SPACING_MS: u64 = 1_000;

/// The pause after a checkpoint of this cost, before one that tasks request. Cheap ones may take a third of the
/// time, and dear ones a tenth.
fn pause_after(cost_ms: u64) -> u64 {
    cost_ms.saturating_mul((cost_ms / 10).clamp(2, 9))
}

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
    /// The start of the last snapshot, and the time that the last complete one spent on work, not in queues.
    began_ms: Option<u64>,
    cost_ms: Option<u64>,
    /// After a snapshot, before one that tasks request.
    pause_ms: u64,
    /// Whether changes have begun to wait since that start.
    is_requested: bool,
    is_on_object_store: bool,
    /// Tasks that have asked for a snapshot. A source does so only once it has ended.
    wanting: BTreeSet<AttemptId>,
    /// Whether no task is left that emits barriers or is about to.
    sources_ended: bool,
    /// No checkpoint starts before this time.
    not_before_ms: u64,
    /// Whether a trigger is being committed to the log.
    pub(super) asked: bool,
}

impl Trigger {
    /// The schedule of a job with this checkpoint folder.
    pub(super) fn new(folder: &str) -> Self {
        let scheme = folder.split_once("://").map_or("file", |(scheme, _)| scheme);
        let is_on_object_store = !["file", "hdfs", "webhdfs"].contains(&scheme);
        Trigger { is_on_object_store, ..Trigger::default() }
    }

    /// Records what a complete snapshot has cost. The cheaper of the last two counts: one slow sync would otherwise
    /// delay changes nine times as long again.
    pub(super) fn paid(&mut self, cost_ms: u64) {
        let before_ms = self.cost_ms.replace(cost_ms);
        self.pause_ms = pause_after(cost_ms.min(before_ms.unwrap_or(cost_ms)));
    }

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
        self.is_requested |= job.graph().vertex(attempt.task.vertex).is_some_and(|vertex| !vertex.is_source);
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
        (self.began_ms, self.is_requested) = (Some(now_ms), false);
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
        let again_ms = self.failed_ms.map_or(0, |failed_ms| failed_ms.saturating_add(WANTED_AGAIN_MS));
        let wanted = (!self.wanting.is_empty() && self.sources_ended && pending == 0).then_some(again_ms);
        // Also after tasks have finished, whatever is set: held changes would otherwise wait forever.
        let is_requested = self.is_requested && self.possible && self.due_ms.is_some() && pending == 0;
        let requested = is_requested.then(|| self.paced_ms(settings).max(pause_over_ms).max(again_ms));
        let next = [periodic, wanted, requested].into_iter().flatten().min();
        next.map(|next_ms| next_ms.max(self.not_before_ms))
    }

    /// The earliest start of a checkpoint that tasks request.
    fn paced_ms(&self, settings: &CheckpointSettings) -> u64 {
        let is_dear = self.is_on_object_store && settings.min_pause_ms == 0;
        let spacing_ms = if is_dear { OBJECT_STORE_SPACING_MS } else { SPACING_MS };
        let after =
            |since: Option<u64>, wait_ms| since.map_or(0, |since_ms: u64| since_ms.saturating_add(wait_ms));
        after(self.began_ms, spacing_ms).max(after(self.ended_ms, self.pause_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When a request is served after a checkpoint from 1,000 to 1,005 ms. The interval is ten minutes.
    fn served_ms(folder: &str, cost_ms: u64, min_pause_ms: u64) -> Option<u64> {
        let settings = CheckpointSettings { interval_ms: Some(600_000), min_pause_ms, ..Default::default() };
        let mut trigger = Trigger { possible: true, periodic: true, ..Trigger::new(folder) };
        trigger.began(&settings, 1_000);
        trigger.paid(cost_ms);
        trigger.ended(true, |_| false, 1_005);
        assert_eq!(trigger.next_ms(&settings, 0), Some(601_000));
        trigger.is_requested = true;
        assert_eq!(trigger.next_ms(&settings, 1), None);
        trigger.next_ms(&settings, 0)
    }

    #[test]
    fn a_request_is_paced_by_cost_storage_and_the_minimum_pause() {
        assert_eq!(served_ms("/data", 5, 0), Some(1_040));
        assert_eq!(served_ms("hdfs://name/data", 30, 0), Some(1_095));
        assert_eq!(served_ms("/data", 1_000, 0), Some(10_005));
        assert_eq!(served_ms("/data", 100_000, 0), Some(601_000));
        assert_eq!(served_ms("/data", 5, 3_000), Some(4_005));
        assert_eq!(served_ms("s3://bucket", 5, 0), Some(2_000));
        assert_eq!(served_ms("s3://bucket", 5, 100), Some(1_105));
    }

    #[test]
    fn one_slow_checkpoint_causes_no_long_pause() {
        let mut trigger = Trigger::new("/data");
        let pauses_ms = [5, 600, 5, 600, 600].map(|cost_ms| {
            trigger.paid(cost_ms);
            trigger.pause_ms
        });
        assert_eq!(pauses_ms, [10, 10, 10, 10, 5_400]);
    }
}
