//! Tracks one task's snapshots: those ordered, those started, and what each still needs.
//!
//! A task's snapshot begins when the barrier reaches its first operator, and is handed over when the barrier
//! leaves the last. Files are written afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Waker;
use std::time::Instant;

use flott_dataflow::context::TaskContext;
use flott_schema::control::{CheckpointOrder, LAST_SNAPSHOT, SnapshotReport, StorageFacts, ToCoordinator};
use flott_schema::ids::{AttemptId, JobId, OperatorId};
use flott_schema::snapshot::{Barrier, OperatorSnapshot, SnapshotTimes, TaskSnapshot};
use flott_schema::{ErrorCode, Result};
use futures_util::task::AtomicWaker;
use tokio::sync::mpsc;

use crate::enumerator::LastStates;
use crate::overtaking::Recording;

/// How many incomplete snapshots are tracked: their missing pieces arrive soon or never.
const KEPT: usize = 16;
/// How many snapshot ids are remembered: messages for them may still be in flight.
const IDS_KEPT: usize = 64;

fn remember(ids: &mut BTreeSet<u64>, id: u64) {
    ids.insert(id);
    while ids.len() > IDS_KEPT {
        ids.pop_first();
    }
}

/// Callback for the result of a task's snapshot; may run on any thread.
pub type Taken = Box<dyn FnOnce(Result<TaskSnapshot>) + Send>;

/// The contents of a task's snapshot other than operator state.
#[derive(Debug, Default)]
pub struct Extras {
    /// Whether the task has ended.
    pub finished: bool,
    /// State of the split enumerator of a source.
    pub enumerator: Option<(OperatorId, Vec<u8>)>,
    /// In-flight records as concatenated frames, by input channel index.
    pub channels: BTreeMap<u32, Vec<u8>>,
    /// Timings so far.
    pub times: SnapshotTimes,
}

/// Manages the state of one task; called on the task's thread.
pub trait StateKeeper {
    /// Called once all operators have opened. Unclaimed restored state is an error, unless it may be dropped.
    fn opened(&self) -> Result<()>;
    /// Starts a snapshot: operators submit their state from now on.
    fn begin(&self, barrier: &Barrier) -> Result<()>;
    /// All operators have submitted their state: the barrier has left the last one, or the task had already
    /// ended.
    fn passed(&self, checkpoint: u64, finished: bool);
    /// Sets the destination of the submitted state; other threads do the rest. May be called long after
    /// `passed`, and out of order.
    fn end(&self, order: &CheckpointOrder, extras: Extras, taken: Taken);
    /// The snapshot completed or was aborted.
    fn ended(&self, checkpoint: u64, completed: bool);
}

/// Reports a task's snapshot parts to the coordinator.
#[derive(Clone)]
pub struct Reporter {
    /// The job.
    pub job: JobId,
    /// The task attempt.
    pub attempt: AttemptId,
    /// The channel to the coordinator.
    pub sender: mpsc::Sender<ToCoordinator>,
}

impl Reporter {
    /// Reports a part; from any thread, without waiting.
    pub fn report(&self, checkpoint: u64, result: Result<TaskSnapshot>) {
        self.send_report(checkpoint, 0, false, result);
    }

    /// Reports the task's part of all snapshots after `handed_in`.
    pub fn report_last(&self, handed_in: u64, result: Result<TaskSnapshot>) {
        self.send_report(LAST_SNAPSHOT, handed_in, false, result);
    }

    fn send_report(&self, checkpoint: u64, handed_in: u64, has_marker: bool, result: Result<TaskSnapshot>) {
        let is_outage = result.as_ref().is_err_and(|error| error.code() == ErrorCode::StorageUnavailable);
        let storage = StorageFacts { has_marker, is_outage };
        let result = result.map_err(|error| error.to_string());
        let report =
            SnapshotReport { job: self.job, attempt: self.attempt, checkpoint, handed_in, result, storage };
        flott_faults::point("task.report");
        self.send(ToCoordinator::Snapshot(Box::new(report)));
        flott_faults::point("task.reported");
    }

    /// Asks for a snapshot.
    pub fn want(&self) {
        self.send(ToCoordinator::SnapshotWanted { job: self.job, attempt: self.attempt });
    }

    fn send(&self, message: ToCoordinator) {
        // If the queue stays full, the coordinator is gone; the checkpoint will be aborted, and the next one
        // asks again.
        if let Err(mpsc::error::TrySendError::Full(message)) = self.sender.try_send(message) {
            let sender = self.sender.clone();
            match tokio::runtime::Handle::try_current() {
                Ok(_) => drop(tokio::task::spawn_local(async move {
                    let _ = sender.send(message).await;
                })),
                Err(_) => drop(sender.blocking_send(message)),
            }
        }
    }
}

/// Snapshots of one task.
pub struct TaskSnapshots {
    keeper: Box<dyn StateKeeper>,
    reporter: Reporter,
    /// The operator whose split enumerator this task hosts.
    enumerator: Option<OperatorId>,
    /// Whether barriers may overtake records.
    overtaking: bool,
    /// Orders for snapshots that the task has yet to hand over.
    orders: BTreeMap<u64, Arc<CheckpointOrder>>,
    /// Barriers that have passed the task.
    passed: BTreeMap<u64, Passed>,
    /// States of the enumerator.
    enumerator_states: BTreeMap<u64, Result<Vec<u8>>>,
    /// Records that the last barrier has overtaken.
    recording: Option<Recording>,
    /// Recently aborted snapshots.
    given_up: BTreeSet<u64>,
    /// Recent savepoints that do not stop the job. As in Flink (FLIP-203), sinks do not commit on them: the
    /// user owns them, and they may be gone when the job recovers from an earlier checkpoint.
    beside: BTreeSet<u64>,
    /// Parts that are being written.
    writing: Arc<Writing>,
    /// The last barrier begun, and when.
    begun: Option<(Barrier, Instant)>,
    /// The last snapshot that the task took part in.
    last: u64,
    pub(crate) ending: Ending,
    /// The newest snapshot that the task was ordered to take part in.
    ordered: u64,
    last_enumerator: LastState,
}

/// The number of parts being written, and the waiting task's waker.
#[derive(Default)]
struct Writing {
    parts: AtomicUsize,
    waker: AtomicWaker,
    is_task_closed: AtomicBool,
}

impl Writing {
    fn begin(&self) {
        self.parts.fetch_add(1, Ordering::AcqRel);
    }

    fn end(&self) {
        self.parts.fetch_sub(1, Ordering::AcqRel);
        self.waker.wake();
    }

    /// Whether any write is pending; if so, `waker` is woken when one ends.
    fn is_left(&self, waker: &Waker) -> bool {
        self.waker.register(waker);
        self.parts.load(Ordering::Acquire) > 0
    }
}

/// A barrier that has passed.
struct Passed {
    barrier: Barrier,
    times: SnapshotTimes,
    /// The task had already ended.
    finished: bool,
}

/// A task's progress after its end of input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The task has not ended.
    Not,
    /// Its sinks wait for a snapshot to commit.
    Waits,
    /// Its final report was sent.
    Reported,
}

/// Status of a finished task's request for its enumerator's final states.
enum LastState {
    Unasked,
    /// The states arrive once no reader can receive another split.
    Asked,
    Here(LastStates),
}

impl TaskSnapshots {
    /// Tracks snapshots for `reporter`'s task, whose state `keeper` manages.
    pub fn new(
        keeper: Box<dyn StateKeeper>,
        reporter: Reporter,
        enumerator: Option<OperatorId>,
        overtaking: bool,
    ) -> Self {
        TaskSnapshots {
            keeper,
            reporter,
            enumerator,
            overtaking,
            orders: BTreeMap::new(),
            passed: BTreeMap::new(),
            enumerator_states: BTreeMap::new(),
            recording: None,
            given_up: BTreeSet::new(),
            beside: BTreeSet::new(),
            writing: Arc::default(),
            begun: None,
            last: 0,
            ending: Ending::Not,
            ordered: 0,
            last_enumerator: LastState::Unasked,
        }
    }

    /// Whether barriers may overtake records.
    pub fn barriers_overtake(&self) -> bool {
        self.overtaking
    }

    /// Asks for a checkpoint, since changes wait for one.
    pub fn request(&self) {
        self.reporter.want();
    }

    /// Whether this task hosts a split enumerator.
    pub fn has_enumerator(&self) -> bool {
        self.enumerator.is_some()
    }

    /// A barrier is about to reach the first operator; repeated calls for one barrier count once.
    pub fn begin(&mut self, barrier: Barrier) -> Result<()> {
        if self.begun.is_some_and(|(begun, _)| begun.checkpoint == barrier.checkpoint) {
            return Ok(());
        }
        flott_faults::point("task.barrier");
        self.begun = Some((barrier, Instant::now()));
        self.keeper.begin(&barrier)
    }

    /// All operators of the task have opened.
    pub fn opened(&self) -> Result<()> {
        self.keeper.opened()
    }

    /// The barrier has left the last operator.
    pub fn passed(&mut self, barrier: Barrier, now_ms: i64, times: SnapshotTimes) {
        let since = self.begun.map_or_else(Instant::now, |(_, since)| since);
        let times = SnapshotTimes {
            start_delay_ms: (now_ms - barrier.timestamp_ms).max(0) as u64,
            sync_us: since.elapsed().as_micros() as u64,
            ..times
        };
        self.take_part(Passed { barrier, times, finished: false });
    }

    fn take_part(&mut self, passed: Passed) {
        let checkpoint = passed.barrier.checkpoint;
        flott_faults::point("task.passed");
        self.keeper.passed(checkpoint, passed.finished);
        self.last = self.last.max(checkpoint);
        if passed.barrier.kind.is_savepoint() && !passed.barrier.after.stops() {
            remember(&mut self.beside, checkpoint);
        }
        if self.given_up.contains(&checkpoint) {
            // A late barrier: its snapshot will never be requested.
            return self.keeper.ended(checkpoint, false);
        }
        self.passed.insert(checkpoint, passed);
        while self.passed.len() > KEPT {
            self.passed.pop_first();
        }
        self.hand_over(checkpoint);
    }

    /// Records a snapshot order. Returns `true` unless it is a duplicate.
    pub fn order(&mut self, order: Arc<CheckpointOrder>) -> bool {
        let checkpoint = order.barrier.checkpoint;
        self.ordered = self.ordered.max(checkpoint);
        // Orders arrive in sequence, so a missing earlier one was never issued.
        self.passed.retain(|other, _| *other >= checkpoint || self.orders.contains_key(other));
        let is_new = self.orders.insert(checkpoint, order).is_none();
        while self.orders.len() > KEPT {
            self.orders.pop_first();
        }
        self.hand_over(checkpoint);
        is_new
    }

    /// Supplies the split enumerator's state for a snapshot.
    pub fn enumerator_state(&mut self, checkpoint: u64, state: Result<Vec<u8>>) {
        self.enumerator_states.insert(checkpoint, state);
        while self.enumerator_states.len() > KEPT {
            self.enumerator_states.pop_first();
        }
        self.hand_over(checkpoint);
    }

    /// Supplies the records that a barrier has overtaken.
    pub fn recorded(&mut self, recording: Recording) {
        let checkpoint = recording.checkpoint;
        self.recording = Some(recording);
        self.hand_over(checkpoint);
    }

    /// Hands the state over once the barrier has passed and all inputs have arrived: the order with the file
    /// destination, the enumerator's state, and the overtaken records.
    fn hand_over(&mut self, checkpoint: u64) {
        let Some(passed) = self.passed.get(&checkpoint) else { return };
        let has_recording =
            self.recording.as_ref().is_some_and(|recording| recording.checkpoint == checkpoint);
        let waits_for_records = passed.times.unaligned && !has_recording;
        let waits_for_enumerator =
            self.enumerator.is_some() && !self.enumerator_states.contains_key(&checkpoint);
        if waits_for_records || waits_for_enumerator {
            return;
        }
        let Some(order) = self.orders.remove(&checkpoint) else { return };
        let Some(Passed { barrier, times, finished }) = self.passed.remove(&checkpoint) else { return };
        let recording = self.recording.take_if(|recording| recording.checkpoint == checkpoint);
        let state = self.enumerator_states.remove(&checkpoint);
        let reporter = self.reporter.clone();
        let enumerator = match (self.enumerator, state) {
            (Some(operator), Some(Ok(state))) => Some((operator, state)),
            (_, Some(Err(error))) => return reporter.report(checkpoint, Err(error.at("split enumerator"))),
            _ => None,
        };
        let channels = recording.map(|recording| recording.channels).unwrap_or_default();
        let extras = Extras { finished, enumerator, channels, times };
        let order = CheckpointOrder { barrier, ..CheckpointOrder::clone(&order) };
        let (writing, has_marker) = (self.writing.clone(), order.storage.wants_marker);
        writing.begin();
        let taken = move |task: Result<TaskSnapshot>| {
            if task.is_ok() || !writing.is_task_closed.load(Ordering::Acquire) {
                reporter.send_report(checkpoint, 0, has_marker, task);
            }
            writing.end();
        };
        self.keeper.end(&order, extras, Box::new(taken));
    }

    /// Call before closing the task, which fails its unwritten parts. Reporting those would hide why the task
    /// ended; its end aborts their snapshots anyway.
    pub(crate) fn close(&self) {
        self.writing.is_task_closed.store(true, Ordering::Release);
    }

    /// Handles a snapshot's completion or abort.
    pub fn ended(&mut self, checkpoint: u64, completed: bool) {
        self.orders.remove(&checkpoint);
        self.passed.remove(&checkpoint);
        self.enumerator_states.remove(&checkpoint);
        flott_faults::point("task.ended");
        self.keeper.ended(checkpoint, completed);
        if !completed {
            self.recording.take_if(|recording| recording.checkpoint == checkpoint);
            remember(&mut self.given_up, checkpoint);
        }
    }

    /// Whether sinks commit when this snapshot is complete.
    pub fn commits_with(&self, checkpoint: u64) -> bool {
        !self.beside.contains(&checkpoint)
    }

    /// Takes every ordered snapshot for a finished task whose sinks wait to commit. The newest alone is not
    /// enough: it may be a savepoint, on which sinks do not commit. Returns the snapshot that stops the job,
    /// if any.
    pub fn take_part_at_the_end(&mut self, ctx: &TaskContext) -> Result<Option<u64>> {
        if self.ending == Ending::Not && ctx.snapshots.awaits_snapshot() {
            self.ending = Ending::Waits;
            self.reporter.want();
        }
        let mut stops_with = None;
        let orders: Vec<Barrier> =
            self.orders.range(self.last + 1..).map(|(_, order)| order.barrier).collect();
        for barrier in orders {
            self.begin(barrier)?;
            ctx.snapshots.last_snapshot(&barrier)?;
            self.take_part(Passed { barrier, times: SnapshotTimes::default(), finished: true });
            if barrier.after.stops() {
                stops_with = Some(barrier.checkpoint);
            }
        }
        Ok(stops_with)
    }

    /// Whether the task must request the split enumerator's final states before it can end.
    pub fn wants_last_enumerator_states(&self) -> bool {
        self.has_enumerator() && matches!(self.last_enumerator, LastState::Unasked)
    }

    /// Marks the final states as requested.
    pub fn last_enumerator_states_asked(&mut self) {
        self.last_enumerator = LastState::Asked;
    }

    /// Whether that request is pending. Meanwhile the task takes part in snapshots on the enumerator's
    /// behalf.
    pub fn awaits_last_enumerator_states(&self) -> bool {
        matches!(self.last_enumerator, LastState::Asked)
    }

    /// Supplies the enumerator's final states.
    pub fn last_enumerator_states(&mut self, last: LastStates) {
        self.last_enumerator = LastState::Here(last);
    }

    /// Whether the task must stay alive until its part of a snapshot is written. That part must be reported
    /// before the final one, which covers all future snapshots.
    pub fn is_taking_part(&self, waker: &Waker) -> bool {
        self.writing.is_left(waker) || !self.passed.is_empty()
    }

    /// Reports the part of all future snapshots for a finished task with nothing to commit. An error from
    /// snapshotting the enumerator also applies to all of them.
    ///
    /// Other readers may be ahead, and have received splits after a barrier whose order has not reached this
    /// task. For each such snapshot the task reports a separate part, with the enumerator's state at that
    /// time.
    pub fn report_last(&mut self) {
        if self.ending == Ending::Reported {
            return;
        }
        self.ending = Ending::Reported;
        let LastState::Here(last) = std::mem::replace(&mut self.last_enumerator, LastState::Unasked) else {
            return self.reporter.report_last(self.last, Ok(self.finished_with(None)));
        };
        let is_ahead = last.epoch.saturating_sub(KEPT as u64).max(self.ordered) + 1..=last.epoch;
        for checkpoint in is_ahead {
            self.reporter.report(checkpoint, self.finished_with_state(last.state_in(checkpoint)));
        }
        self.reporter.report_last(self.last.max(last.epoch), self.finished_with_state(last.state));
    }

    fn finished_with_state(&self, enumerator: Result<Vec<u8>>) -> Result<TaskSnapshot> {
        let state = enumerator.map_err(|error| error.at("split enumerator"))?;
        Ok(self.finished_with(Some(state)))
    }

    /// The snapshot part of a finished task.
    fn finished_with(&self, enumerator: Option<Vec<u8>>) -> TaskSnapshot {
        let of_enumerator = self.enumerator.zip(enumerator).map(|(operator, state)| OperatorSnapshot {
            operator: Some(operator),
            enumerator: Some(state),
            ..OperatorSnapshot::default()
        });
        TaskSnapshot {
            task: self.reporter.attempt.task,
            finished: true,
            operators: of_enumerator.into_iter().collect(),
            channels: Vec::new(),
            times: SnapshotTimes::default(),
        }
    }
}

#[cfg(test)]
#[path = "snapshots_tests.rs"]
mod tests;
