//! Snapshots in the event loop: feeds the [ledger](crate::checkpoints) and performs its actions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flott_schema::control::{SnapshotReport, TaskFailure, TaskState, ToCoordinator};
use flott_schema::error::ErrorKind;
use flott_schema::ids::{AttemptId, JobId};
use flott_storage::{Storage, manifest};
use tokio::time::Instant;

use super::commit::EVENT_BYTES_MAX;
use super::error::CoordinatorError;
use super::handle::{Command, Handle, Reply, SnapshotRequest};
use super::run::Coordinator;
use crate::checkpoints::keeper::Done;
use crate::checkpoints::{Action, Ledger, Now, stores_changes};
use crate::journal::Journal;
use crate::link::WorkerLink;
use crate::machine::{CheckpointRequest, ClusterState, Event, JobState, Purpose};

impl Handle {
    /// Triggers a snapshot as soon as the pending ones allow. Returns when the request is committed;
    /// [`JobCheckpoints::operation`](crate::machine::JobCheckpoints::operation) reports the result. An
    /// impossible rescale is refused immediately.
    pub async fn request_snapshot(
        &self,
        job: JobId,
        request: SnapshotRequest,
    ) -> Result<(), CoordinatorError> {
        self.ask("request snapshot", |reply| Command::Snapshot { job, request, reply }).await
    }

    /// Takes the next step of keeping copies of a job's state on the workers that would take its tasks over.
    pub async fn stand_by(&self, job: JobId) -> Result<(), CoordinatorError> {
        self.ask("stand by", |reply| Command::StandBy { job, reply }).await
    }

    /// Deletes a savepoint; no job restores from it afterwards.
    pub async fn dispose_savepoint(&self, folder: String) -> Result<(), CoordinatorError> {
        let disposed = manifest::folder_of(&folder).map_err(CoordinatorError::Storage)?;
        // Record the disposal first: a job that fails meanwhile must not restore from half-deleted files.
        let uri = disposed.uri().to_string();
        let named = self
            .read("savepoints", move |state| {
                let savepoints = state.jobs().flat_map(|job| job.checkpoints().savepoints());
                let is_meant = |folder: &str| Storage::open(folder).is_ok_and(|folder| folder.uri() == uri);
                let names = savepoints.map(|one| one.folder.clone()).filter(|folder| is_meant(folder));
                names.collect::<std::collections::BTreeSet<_>>()
            })
            .await?;
        for folder in named {
            self.write("dispose", move |at_ms| Event::SavepointDisposed { folder, at_ms }).await?;
        }
        self.keeper.dispose(folder).await.map_err(CoordinatorError::Storage)
    }

    /// Deletes a scheduled savepoint, which the user may have deleted already.
    pub(crate) async fn expire_savepoint(&self, folder: String) -> Result<(), CoordinatorError> {
        let named = folder.clone();
        self.write("expire", move |at_ms| Event::SavepointDisposed { folder: named, at_ms }).await?;
        self.keeper.dispose(folder).await.map_err(CoordinatorError::Storage)
    }

    /// Like [`Handle::read`], with the leader's ledger of pending snapshots. A follower's ledger is empty.
    pub async fn read_with_ledger<T: Send + 'static>(
        &self,
        call: &'static str,
        question: impl FnOnce(&ClusterState, &Ledger) -> T + Send + 'static,
    ) -> Result<T, CoordinatorError> {
        self.ask(call, |reply| {
            Command::ReadLedger(Box::new(move |state, ledger| {
                // If the caller is gone, the reply is dropped.
                let _ = reply.send(Ok(question(state, ledger)));
            }))
        })
        .await
    }
}

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    pub(super) fn now(&self) -> Now {
        let clock_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        Now { clock_ms, wall_ms: self.now_ms() }
    }

    /// Resolves the parameters of a user's request; the machine then decides.
    pub(super) fn request_snapshot(&mut self, job: JobId, request: SnapshotRequest, reply: Reply<()>) {
        match self.events_of_request(job, request) {
            Ok(events) => self.write_all(events, Some(reply)),
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    pub(super) fn events_of_request(
        &mut self,
        job: JobId,
        request: SnapshotRequest,
    ) -> Result<Vec<Event>, CoordinatorError> {
        let record = self.state.job(job).ok_or(CoordinatorError::UnknownJob(job))?;
        let SnapshotRequest { kind, purpose, target, parallelism, operation, is_urgent } = request;
        if record.checkpoints().operation(operation).is_some() {
            return Ok(Vec::new());
        }
        if record.state().is_terminal() {
            return Err(CoordinatorError::JobEnded { job, state: record.state() });
        }
        let mut request = self
            .ledger
            .user_request(record, kind, purpose, target.as_deref(), operation)
            .map_err(CoordinatorError::Storage)?;
        request.parallelism = parallelism;
        if purpose == Purpose::Rescale
            && let Some(obstacle) = record.request_obstacle(&request, self.state.slots())
        {
            let now_ms = self.now_ms();
            if let Some(workers) = &mut self.workers
                && workers.reserve(&self.state, record, &request.parallelism, now_ms)
            {
                let reason =
                    self.state.launches().obstacle().unwrap_or_else(|| "they are being started".into());
                return Err(CoordinatorError::AwaitsWorkers { job, reason });
            }
            return Err(CoordinatorError::NotRescaled { job, reason: obstacle });
        }
        let (at_ms, now) = (self.now_ms(), self.now());
        if purpose == Purpose::Rescale
            && !is_urgent
            && !self.ledger.warm_up(&self.state, job, &request.parallelism, now)
        {
            return Err(CoordinatorError::AwaitsState { job });
        }
        if purpose == Purpose::Rescale {
            tracing::info!(%job, parallelism = ?request.parallelism, "rescale requested");
        }
        // Take a checkpoint first while tasks still run, so that the one that pauses them stores only the
        // changes since.
        let ahead = (purpose == Purpose::Rescale && stores_changes(record)).then(|| {
            let (purpose, parallelism) = (Purpose::GoOn, BTreeMap::new());
            CheckpointRequest { purpose, parallelism, operation: None, ..request.clone() }
        });
        let requests = ahead.into_iter().chain([request]);
        Ok(requests.map(|request| Event::CheckpointRequested { job, request, at_ms }).collect())
    }

    /// Handles a task's part of a snapshot: a final one becomes an event, others concern only the leader.
    pub(super) fn take_part(&mut self, report: SnapshotReport) -> Option<Event> {
        if !report.is_last() {
            if self.role.borrow().term().is_some() {
                let now = self.now();
                self.ledger.part(report, now);
            }
            return None;
        }
        let at_ms = self.now_ms();
        let SnapshotReport { job, attempt, handed_in, result, .. } = report;
        self.ledger.last_comes(job, attempt, handed_in);
        let snapshot = match result {
            Ok(snapshot) => snapshot,
            Err(reason) => return self.without_last(job, attempt, reason),
        };
        let event = Event::LastSnapshot { job, attempt, snapshot: Arc::new(snapshot), at_ms };
        match self.journal.size_of(&event) {
            Ok(size_bytes) if size_bytes <= EVENT_BYTES_MAX => Some(event),
            size => Some(self.too_large(job, attempt, size.unwrap_or(usize::MAX))),
        }
    }

    /// Fails a task that finished without a final snapshot in a checkpointing job: no checkpoint could
    /// follow, and sinks would wait forever to commit.
    fn without_last(&self, job: JobId, attempt: AttemptId, reason: String) -> Option<Event> {
        let settings = &self.state.job(job)?.spec().settings;
        if settings.checkpoints.interval_ms.is_none() {
            tracing::warn!(%job, reason, "a task has finished without a last snapshot; no savepoint can follow");
            return None;
        }
        let message = format!(
            "the task has finished, and no checkpoint can follow, since it leaves no state: {reason}"
        );
        Some(self.failed(job, attempt, ErrorKind::Internal, message))
    }

    /// Fails a task whose final snapshot is too large to keep; otherwise it would never be notified.
    fn too_large(&self, job: JobId, attempt: AttemptId, size_bytes: usize) -> Event {
        let message = format!(
            "the task's final state has {size_bytes} bytes, but the limit is \
             {EVENT_BYTES_MAX}; take checkpoints more often, so that fewer commits are pending"
        );
        self.failed(job, attempt, ErrorKind::Resources, message)
    }

    fn failed(&self, job: JobId, attempt: AttemptId, kind: ErrorKind, message: String) -> Event {
        let vertex = self.state.job(job).and_then(|record| record.graph().vertex(attempt.task.vertex));
        let failure = TaskFailure {
            kind,
            vertex: vertex.map_or_else(String::new, |vertex| vertex.name.clone()),
            subtask: attempt.task.subtask,
            parallelism: vertex.map_or(0, |vertex| vertex.parallelism),
            message,
            backtrace: None,
            labels: Default::default(),
        };
        let at_ms = self.now_ms();
        Event::TaskStateChanged { job, attempt, state: TaskState::Failed, failure: Some(failure), at_ms }
    }

    /// A task waits for a snapshot.
    pub(super) fn want_snapshot(&mut self, job: JobId, attempt: AttemptId) {
        if self.role.borrow().term().is_some()
            && let Some(record) = self.state.job(job)
        {
            self.ledger.wanted(record, attempt);
        }
    }

    /// Converts worker messages to events; snapshot parts that are not events go to the ledger.
    pub(super) fn events_of(&mut self, messages: Vec<ToCoordinator>, at_ms: u64) -> Vec<Event> {
        let mut events = Vec::with_capacity(messages.len());
        for message in messages {
            match message {
                ToCoordinator::Snapshot(report) => events.extend(self.take_part(*report)),
                ToCoordinator::SnapshotWanted { job, attempt } => self.want_snapshot(job, attempt),
                ToCoordinator::Prefetch(report) => {
                    let now = self.now();
                    self.ledger.prefetched(&report, now);
                }
                ToCoordinator::TaskState(mut report) => {
                    if let Some(failure) = &mut report.failure
                        && failure.kind == ErrorKind::Configuration
                        && self.state.job(report.job).is_some_and(|record| record.retries_refusal(at_ms))
                    {
                        failure.kind = ErrorKind::Io;
                    }
                    events.extend(Self::event_of(ToCoordinator::TaskState(report), at_ms));
                }
                other => events.extend(Self::event_of(other, at_ms)),
            }
        }
        events
    }

    /// Handles a result from the snapshot thread.
    pub(super) fn kept(&mut self, done: Done) {
        let now = self.now();
        match done {
            Done::Stored { job, checkpoint, result } => {
                flott_faults::point("leader.complete");
                self.ledger.stored(job, checkpoint, result, now);
            }
            Done::NotDeleted(failed) => self.ledger.not_deleted(failed),
            Done::ClaimEnded(job) => self.ledger.claim_ended(job, now),
            Done::Surveyed(job, surveyed) => {
                if let Some(record) = self.state.job(job) {
                    self.ledger.surveyed(record, surveyed, now);
                }
            }
        }
    }

    /// Passes changes and due timers to the ledger and performs its actions. Returns whether there are events
    /// to propose.
    pub(super) fn keep_snapshots(&mut self) -> bool {
        let changed = std::mem::take(&mut self.changed);
        if self.role.borrow().term().is_none() {
            return false;
        }
        let now = self.now();
        for record in changed.into_iter().filter_map(|job| self.state.job(job)) {
            if record.state() == JobState::Finished
                && let Some(mark) = &self.options.finish_mark
                && let Err(error) = std::fs::write(mark, &record.spec().graph.name)
            {
                tracing::warn!("{}: {error}; a kill now makes the job start over", mark.display());
            }
            self.ledger.job_changed(record, now);
        }
        let (timers, link) = (&self.timers, &self.link);
        self.ledger.tick(&self.state, now, |worker| timers.expects(worker) || link.is_behind(worker));
        let mut proposed = false;
        loop {
            let actions = self.ledger.take_actions();
            if actions.is_empty() {
                return proposed;
            }
            for action in actions {
                proposed |= matches!(action, Action::Propose(_));
                self.act(action, now);
            }
        }
    }

    fn act(&mut self, action: Action, now: Now) {
        match action {
            Action::Propose(event) => self.note(event),
            Action::Store { job, checkpoint, folder, manifest, markers } => {
                if let Err(reason) = self.keeper.store(job, checkpoint, folder, manifest, markers) {
                    self.ledger.stored(job, checkpoint, Err(reason.into()), now);
                }
            }
            Action::Order(worker, order) => {
                if self.state.workers().contains_key(&worker)
                    && !self.timers.expects(worker)
                    && !self.link.is_behind(worker)
                {
                    self.send(worker, *order);
                }
            }
            Action::Delete(deletion) => {
                if let Err(deletion) = self.keeper.delete(deletion) {
                    self.ledger.not_deleted(deletion);
                }
            }
            Action::Survey(survey) => {
                let job = survey.job;
                if !self.keeper.survey(survey)
                    && let Some(record) = self.state.job(job)
                {
                    // No shared file is deleted until the retry.
                    self.ledger.surveyed(record, crate::checkpoints::action::Surveyed::default(), now);
                }
            }
        }
    }

    /// The ledger's next deadline.
    pub(super) fn snapshots_due(&self) -> Option<Instant> {
        let due_ms = self.ledger.next_due_ms()?;
        self.began.checked_add(Duration::from_millis(due_ms))
    }
}
