//! The snapshot lifecycle: trigger, completion or abort, and restore.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_schema::control::{CheckpointOrder, TaskState};
use flott_schema::error::ErrorKind;
use flott_schema::graph::ExecutionMode;
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::snapshot::{Barrier, RestoreFrom, TaskSnapshot};

use super::checkpoint::{
    CHECKPOINT_ID_MAX, CheckpointEffect, CheckpointOutcome, CheckpointRecord, CheckpointRequest,
    CheckpointStats, Closing, OperationId, PENDING_CHECKPOINTS_MAX, Purpose, Restored, SAVEPOINTS_MAX,
    SCHEDULED_SAVEPOINTS_MAX, ScheduledSavepoint,
};
use super::event::Effect;
use super::exception::{JobException, JobFailure};
use super::job::{JobRecord, JobState};
use super::slots::SlotTable;
use super::step::Step;
use super::task::TaskRecord;

/// Length limit for a failed snapshot's reason.
const REASON_BYTES_MAX: usize = 4 << 10;

impl JobRecord {
    /// What prevents a snapshot of the job from starting now, if anything.
    pub fn snapshot_obstacle(&self) -> Option<String> {
        if self.graph().mode == ExecutionMode::Batch {
            return Some("a batch job takes no snapshots: it runs its stages again instead".into());
        }
        if self.state != JobState::Running {
            return Some(format!(
                "the job is {}; snapshots are taken while it is RUNNING",
                self.state.word()
            ));
        }
        if let Some(closing) = &self.checkpoints.closing {
            let what = match closing.purpose {
                Purpose::Rescale => "its parallelism is being changed",
                _ => "it is being stopped",
            };
            return Some(format!("{what}, with snapshot {}", closing.checkpoint));
        }
        if self.checkpoints.pending.len() >= PENDING_CHECKPOINTS_MAX {
            return Some(format!(
                "{PENDING_CHECKPOINTS_MAX} snapshots of the job are under way; try again later"
            ));
        }
        if self.checkpoints.last_id >= CHECKPOINT_ID_MAX {
            return Some("no id is left for another snapshot".into());
        }
        self.task_obstacle()
    }

    /// What prevents the tasks from taking a snapshot now, if anything.
    fn task_obstacle(&self) -> Option<String> {
        let mut running = false;
        for (vertex, record) in self.graph().vertices.iter().zip(&self.vertices) {
            // Use the counts to avoid scanning every task.
            let counts = &record.counts;
            running |= counts.of(TaskState::Running) > 0;
            if counts.of(TaskState::Running) == counts.total() {
                continue;
            }
            for task in &record.tasks {
                let lacking = match task.state {
                    TaskState::Running => continue,
                    TaskState::Finished if task.last.is_some() => continue,
                    TaskState::Finished => "has finished and left no last snapshot".to_string(),
                    state => format!("is {}; try again when all tasks are RUNNING", state.word()),
                };
                return Some(format!(
                    "task '{}' (subtask {} of {}) {lacking}",
                    vertex.name,
                    u64::from(task.attempt.task.subtask) + 1,
                    vertex.parallelism
                ));
            }
        }
        (!running).then(|| "all its tasks have finished".into())
    }

    /// What prevents a requested snapshot from starting, if anything.
    pub(crate) fn request_obstacle(&self, request: &CheckpointRequest, slots: &SlotTable) -> Option<String> {
        self.snapshot_obstacle().or_else(|| match request.purpose {
            Purpose::Rescale => self.rescale_obstacle(&request.parallelism, slots),
            _ => None,
        })
    }

    /// Pending snapshots that have started, oldest first, up to the concurrency limit. The rest are queued
    /// and start in id order. A rescale's snapshot runs alone, since there is no output until it completes.
    fn begun(&self) -> impl Iterator<Item = u64> {
        let concurrent_max = self.spec.settings.checkpoints.max_concurrent.max(1) as usize;
        let begun = self.checkpoints.pending.values().take(concurrent_max).enumerate();
        begun
            .filter(|(position, one)| *position == 0 || one.purpose != Purpose::Rescale)
            .map(|(_, one)| one.id)
    }

    /// Whether a pending snapshot is queued behind others.
    pub fn awaits_its_turn(&self, id: u64) -> bool {
        self.checkpoints.pending.contains_key(&id) && self.begun().all(|begun| begun != id)
    }

    /// Whether another snapshot would begin at once.
    fn has_room(&self) -> bool {
        self.checkpoints.pending.len() < self.spec.settings.checkpoints.max_concurrent.max(1) as usize
    }

    /// The job's running tasks that match `meant`, by worker.
    fn running_tasks(&self, meant: impl Fn(&TaskRecord) -> bool) -> BTreeMap<WorkerId, Vec<AttemptId>> {
        let mut running: BTreeMap<WorkerId, Vec<AttemptId>> = BTreeMap::new();
        for task in self.vertices.iter().flat_map(|vertex| &vertex.tasks).filter(|task| meant(task)) {
            if let (TaskState::Running, Some(slot)) = (task.state, task.slot) {
                running.entry(slot.worker).or_default().push(task.attempt);
            }
        }
        running
    }

    /// The newest completed snapshot, else the one that the job was submitted with.
    pub(super) fn restore_point(&self) -> Option<RestoreFrom> {
        match self.graph().mode {
            ExecutionMode::Streaming => self.checkpoints.newest().or_else(|| self.spec.restore.clone()),
            ExecutionMode::Batch => None,
        }
    }

    /// The snapshot that the job was submitted with and owns.
    pub(crate) fn claimed_folder(&self) -> Option<String> {
        let restore =
            self.spec.restore.as_ref().filter(|restore| restore.own && !self.checkpoints.claim_ended)?;
        (self.graph().mode == ExecutionMode::Streaming).then(|| restore.folder.clone())
    }

    /// Chooses the restore point for a new deployment.
    pub(super) fn choose_restore_point(&mut self, at_ms: u64) {
        let from = self.restore_point().map(Arc::new);
        self.checkpoints.restores += u64::from(from.is_some());
        self.checkpoints.restored = from.map(|from| Restored { from, at_ms });
    }

    /// The restore point of the tasks being deployed.
    pub(super) fn restore(&self) -> Option<Arc<RestoreFrom>> {
        self.checkpoints.restored.as_ref().map(|restored| restored.from.clone())
    }
}

impl Step<'_> {
    pub(super) fn request_checkpoint(&mut self, job: JobId, request: CheckpointRequest) {
        self.checkpoints.push((job, CheckpointEffect::Answered));
        let at_ms = self.state.now_ms;
        let Some(record) = self.state.jobs.get_mut(&job) else {
            self.state.ignored.unknown_job += 1;
            return;
        };
        if request.operation.is_some_and(|id| record.checkpoints.operation(id).is_some()) {
            self.state.ignored.repeated += 1;
            return;
        }
        // A periodic checkpoint need not queue: it is triggered again.
        let crowded = || {
            let waits = request.operation.is_none() && !record.has_room();
            waits.then(|| "as many snapshots are under way as may be".to_string())
        };
        if let Some(obstacle) = record.request_obstacle(&request, &self.state.slots).or_else(crowded) {
            self.state.ignored.refused_checkpoint += 1;
            if let Some(operation) = request.operation {
                record.checkpoints.begin_operation(operation, request.purpose, 0, at_ms);
                record.checkpoints.end_operation(Some(operation), Err(obstacle));
                self.touch(job, false);
            }
            return;
        }

        let id = record.checkpoints.last_id + 1;
        let folder = request.folder_of(id);
        let begun = CheckpointRecord {
            id,
            kind: request.kind,
            purpose: request.purpose,
            alignment: request.alignment,
            folder: folder.clone(),
            operation: request.operation,
            triggered_ms: at_ms,
            tasks: record.counts().total(),
            stats: CheckpointStats::default(),
            outcome: CheckpointOutcome::Pending,
        };
        let checkpoints = &mut record.checkpoints;
        checkpoints.last_id = id;
        checkpoints.pending.insert(id, begun);
        self.checkpoints.push((job, CheckpointEffect::Accepted(id)));
        if let Some(operation) = request.operation {
            checkpoints.begin_operation(operation, request.purpose, id, at_ms);
        }
        let parallelism = request.parallelism.clone();
        if request.purpose.ends_tasks() {
            checkpoints.closing = Some(Closing {
                checkpoint: id,
                completed: false,
                purpose: request.purpose,
                folder: folder.clone(),
                operation: request.operation,
                parallelism: request.parallelism,
            });
        }
        if request.purpose == Purpose::Rescale {
            self.prepare(job, &parallelism);
        }
        if !self.state.jobs[&job].awaits_its_turn(id) {
            self.order_snapshot(job, id);
        }
        self.touch(job, false);
    }

    /// Orders the tasks to take a pending snapshot.
    fn order_snapshot(&mut self, job: JobId, id: u64) {
        self.checkpoints.push((job, CheckpointEffect::Started(id)));
        let record = &self.state.jobs[&job];
        let one = &record.checkpoints.pending[&id];
        // Time spent queued does not count as barrier delay.
        let timestamp_ms = i64::try_from(self.state.now_ms).unwrap_or(i64::MAX);
        let barrier = Barrier { timestamp_ms, ..one.barrier() };
        let (folder, shared_folder) = (&one.folder, one.shared_folder());
        // A task that has sent its final part no longer responds.
        let asked = record.running_tasks(|task| task.last.is_none());
        self.effects.extend(asked.into_iter().map(|(worker, attempts)| {
            let (folder, shared_folder) = (folder.clone(), shared_folder.clone());
            Effect::Checkpoint {
                worker,
                order: CheckpointOrder {
                    job,
                    barrier,
                    folder,
                    shared_folder,
                    attempts,
                    storage: Default::default(),
                },
            }
        }));
    }

    /// Starts queued snapshots after others have ended. `begun` lists those already started.
    fn begin_waiting(&mut self, job: JobId, mut begun: Vec<u64>) {
        loop {
            // The last snapshot's outcome may have ended the job.
            let Some(record) = self.state.jobs.get(&job).filter(|record| record.state == JobState::Running)
            else {
                return;
            };
            let Some(next) = record.begun().find(|id| !begun.contains(id)) else { return };
            match record.task_obstacle() {
                None => self.order_snapshot(job, next),
                Some(obstacle) => self.give_up_waiting(job, next, obstacle),
            }
            begun.push(next);
        }
    }

    /// Aborts a snapshot that no task has seen.
    fn give_up_waiting(&mut self, job: JobId, id: u64, reason: String) {
        let at_ms = self.state.now_ms;
        let Some((record, one)) = self.take_pending(job, id) else { return };
        record.checkpoints.give_up(one, cut(reason), at_ms);
        let closing = record.checkpoints.closing.take_if(|closing| closing.checkpoint == id);
        self.checkpoints.push((job, CheckpointEffect::Aborted(id)));
        self.not_closed(job, closing);
        self.touch(job, false);
    }

    /// A stop or rescale has failed, and the job continues unchanged.
    fn not_closed(&mut self, job: JobId, closing: Option<Closing>) {
        if closing.is_some_and(|closing| closing.purpose == Purpose::Rescale) {
            self.release_prepared(job);
        }
    }

    fn begun(&self, job: JobId) -> Vec<u64> {
        self.state.jobs.get(&job).map_or_else(Vec::new, |record| record.begun().collect())
    }

    pub(super) fn complete_checkpoint(&mut self, job: JobId, id: u64, stats: CheckpointStats) {
        let at_ms = self.state.now_ms;
        let begun = self.begun(job);
        let Some((record, mut done)) = self.take_pending(job, id) else { return };
        done.stats = stats;
        let (operation, purpose, folder) = (done.operation, done.purpose, done.folder.clone());
        let is_savepoint = done.kind.is_savepoint();
        if is_savepoint && operation.is_some_and(OperationId::is_scheduled) {
            let scheduled = &mut record.scheduled_savepoints;
            scheduled.push(ScheduledSavepoint { triggered_ms: done.triggered_ms, folder: folder.clone() });
            scheduled.drain(..scheduled.len().saturating_sub(SCHEDULED_SAVEPOINTS_MAX));
        }
        let retained_max = record.retained_max();
        let checkpoints = &mut record.checkpoints;
        checkpoints.failures_in_a_row = 0;
        checkpoints.end(done, CheckpointOutcome::Completed { at_ms });
        let done = checkpoints.history.back().cloned().expect("it was just noted");
        let (kept, kept_max) = match is_savepoint {
            true => (&mut checkpoints.savepoints, SAVEPOINTS_MAX),
            false => (&mut checkpoints.retained, retained_max),
        };
        kept.push_back(done);
        let dropped = kept.drain(..kept.len().saturating_sub(kept_max));
        let subsumed: Vec<u64> = dropped.filter(|_| !is_savepoint).map(|one| one.id).collect();
        let mut ended = vec![(id, true)];
        if !is_savepoint {
            // Older checkpoints are subsumed.
            let older = checkpoints.pending.range(..id).filter(|(_, one)| !one.kind.is_savepoint());
            for older in older.map(|(older, _)| *older).collect::<Vec<_>>() {
                let one = checkpoints.pending.remove(&older).expect("it was just found");
                let reason = format!("checkpoint {id}, which is newer, was complete before it");
                checkpoints.give_up(one, reason, at_ms);
                ended.push((older, false));
            }
        }
        match &mut checkpoints.closing {
            Some(closing) if closing.checkpoint == id => closing.completed = true,
            _ => checkpoints.end_operation(operation, Ok(folder)),
        }
        self.tell_ended(job, &ended);
        self.checkpoints.extend(subsumed.into_iter().map(|id| (job, CheckpointEffect::Subsumed(id))));
        if purpose == Purpose::Cancel {
            self.cancel(job);
        }
        self.begin_waiting(job, begun);
        self.touch(job, false);
    }

    /// `counts`: whether this counts towards the consecutive failures that fail the job.
    pub(super) fn fail_checkpoint(
        &mut self,
        job: JobId,
        id: u64,
        reason: String,
        counts: bool,
        stats: CheckpointStats,
    ) {
        if self.state.jobs.get(&job).is_some_and(|record| record.awaits_its_turn(id)) {
            return self.give_up_waiting(job, id, reason);
        }
        let at_ms = self.state.now_ms;
        let begun = self.begun(job);
        let Some((record, mut one)) = self.take_pending(job, id) else { return };
        one.stats = stats;
        let (kind, purpose) = (one.kind, one.purpose);
        let tolerable = record.spec.settings.checkpoints.tolerable_failures;
        let checkpoints = &mut record.checkpoints;
        let reason = cut(reason);
        checkpoints.give_up(one, reason.clone(), at_ms);
        let closing = checkpoints.closing.take_if(|closing| closing.checkpoint == id);
        let counts = counts && !kind.is_savepoint();
        checkpoints.failures_in_a_row += u32::from(counts);
        let failures = checkpoints.failures_in_a_row;
        self.tell_ended(job, &[(id, false)]);
        self.touch(job, false);
        let message = match purpose {
            // Its tasks are past the end of event time and cannot go back.
            Purpose::Drain => format!("the job could not be stopped: snapshot {id} failed: {reason}"),
            _ if counts && failures > tolerable => format!(
                "checkpoint {id} failed: {reason} ({failures} in a row are more than execution.checkpointing.\
                 tolerable-failed-checkpoints allows, which is {tolerable})"
            ),
            _ => {
                self.not_closed(job, closing);
                return self.begin_waiting(job, begun);
            }
        };
        let record = self.state.jobs.get_mut(&job).expect("its job is known");
        record.checkpoints.failures_in_a_row = 0;
        let regions = (0..record.regions.len()).filter(|region| record.regions[*region].placed).collect();
        let cause = JobFailure::Job { kind: ErrorKind::Io, message };
        self.fail(job, JobException::of_job(at_ms, cause), regions);
        self.settle(job);
    }

    /// Stores a finishing task's final part, which applies to all future snapshots.
    pub(super) fn keep_last(&mut self, job: JobId, attempt: AttemptId, snapshot: Arc<TaskSnapshot>) {
        let ignored = &mut self.state.ignored;
        let Some(record) = self.state.jobs.get_mut(&job) else {
            ignored.unknown_job += 1;
            return;
        };
        let Some(task) = record.task(attempt.task) else {
            ignored.unknown_task += 1;
            return;
        };
        if snapshot.task != attempt.task {
            ignored.unknown_task += 1;
            return;
        }
        if task.attempt != attempt {
            ignored.stale_attempt += 1;
            return;
        }
        let position = record.positions[&attempt.task.vertex];
        let task = &mut record.vertices[position].tasks[attempt.task.subtask as usize];
        match task.state {
            // Reports may be reordered: the task may already be marked finished.
            TaskState::Deploying | TaskState::Initializing | TaskState::Running | TaskState::Finished
                if task.last.is_none() =>
            {
                task.last = Some(snapshot);
                self.checkpoints.push((job, CheckpointEffect::LastPart(attempt)));
            }
            TaskState::Canceling => ignored.overtaken += 1,
            _ => ignored.repeated += 1,
        }
        self.touch(job, false);
    }

    /// The user has disposed of a savepoint: no job restores from it.
    pub(super) fn dispose(&mut self, folder: &str) {
        let folder = folder.trim_end_matches('/');
        for job in self.state.jobs.values_mut() {
            job.checkpoints.savepoints.retain(|one| one.folder.trim_end_matches('/') != folder);
            job.scheduled_savepoints.retain(|one| one.folder != folder);
        }
    }

    /// The snapshot that the job has claimed is deleted.
    pub(super) fn end_claim(&mut self, job: JobId) {
        match self.state.jobs.get_mut(&job) {
            Some(record) => record.checkpoints.claim_ended = true,
            None => self.state.ignored.unknown_job += 1,
        }
    }

    /// The job has stopped running, or its deployment changed: aborts pending snapshots and resolves their
    /// requests.
    pub(super) fn drop_pending(&mut self, job: JobId, state: JobState) {
        let at_ms = self.state.now_ms;
        let record = self.state.jobs.get_mut(&job).expect("its job is known");
        let checkpoints = &mut record.checkpoints;
        for one in std::mem::take(&mut checkpoints.pending).into_values() {
            self.checkpoints.push((job, CheckpointEffect::Aborted(one.id)));
            let reason = match state {
                JobState::Finished => "the job has finished before it was complete".to_string(),
                state => format!("the job is {}", state.word()),
            };
            checkpoints.give_up(one, reason, at_ms);
        }
        let Some(closing) = checkpoints.closing.take() else { return };
        let Closing { purpose, folder, operation, .. } = closing;
        let result = match (purpose, state) {
            (Purpose::Stop | Purpose::Drain, JobState::Finished) => Ok(folder),
            (Purpose::Stop | Purpose::Drain, state) => Err(format!(
                "the savepoint in {folder} is complete, but the job is {} instead of FINISHED; see its exceptions",
                state.word()
            )),
            (_, state) => {
                Err(format!("the job is {} and keeps its parallelism; see its exceptions", state.word()))
            }
        };
        checkpoints.end_operation(operation, result);
    }

    /// A reconnected worker may have missed triggers and outcomes: aborts snapshots in progress, and notifies
    /// its tasks, which are `placed`, about those they may have seen.
    pub(super) fn end_missed(&mut self, worker: WorkerId, job: JobId, placed: &[AttemptId]) {
        // This same event may have ended and evicted the job.
        let Some(record) = self.state.jobs.get(&job) else { return };
        if record.checkpoints.last_id == 0 {
            return;
        }
        // Nothing was missed for queued snapshots.
        for id in self.begun(job) {
            let reason = format!("the connection to worker {} was lost meanwhile", worker.0);
            self.fail_checkpoint(job, id, reason, false, CheckpointStats::default());
        }
        let Some(record) = self.state.jobs.get(&job) else { return };
        let latest = record.checkpoints.latest().into_iter().flatten();
        let mut ended: Vec<&CheckpointRecord> = latest.collect();
        ended.sort_unstable_by_key(|one| one.id);
        for one in ended {
            // A snapshot begins when all tasks run: those that ran later were deployed after it and know nothing of it.
            let saw = |task: &&TaskRecord| {
                task.is_on(worker)
                    && task.state == TaskState::Running
                    && task.entered_ms(TaskState::Running).is_some_and(|ran_ms| ran_ms <= one.triggered_ms)
            };
            let tasks = placed.iter().filter_map(|attempt| record.task(attempt.task));
            let attempts: Vec<AttemptId> = tasks.filter(saw).map(TaskRecord::attempt).collect();
            if !attempts.is_empty() {
                let (checkpoint, completed) = (one.id, one.is_completed());
                self.effects.push(Effect::CheckpointEnded { worker, job, checkpoint, completed, attempts });
            }
        }
    }

    fn tell_ended(&mut self, job: JobId, ended: &[(u64, bool)]) {
        let running = self.state.jobs[&job].running_tasks(|_| true);
        for (checkpoint, completed) in ended.iter().copied() {
            let effect = if completed { CheckpointEffect::Completed } else { CheckpointEffect::Aborted };
            self.checkpoints.push((job, effect(checkpoint)));
            self.effects.extend(running.iter().map(|(worker, attempts)| Effect::CheckpointEnded {
                worker: *worker,
                job,
                checkpoint,
                completed,
                attempts: attempts.clone(),
            }));
        }
    }

    fn take_pending(&mut self, job: JobId, id: u64) -> Option<(&mut JobRecord, CheckpointRecord)> {
        let Some(record) = self.state.jobs.get_mut(&job) else {
            self.state.ignored.unknown_job += 1;
            return None;
        };
        let Some(one) = record.checkpoints.pending.remove(&id) else {
            self.state.ignored.stale_checkpoint += 1;
            return None;
        };
        Some((record, one))
    }
}

/// Truncates a reason to fit in the log.
fn cut(mut reason: String) -> String {
    if reason.len() > REASON_BYTES_MAX {
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        reason.push_str("...");
    }
    reason
}
