//! The subtask actor: one task on one slot. Its mailbox carries only control messages, and is polled before
//! each quantum. Records flow through the pump, a future in the actor's context.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context as TaskCx, Poll};
use std::time::Duration;

use actix::fut::{ActorFuture, ActorFutureExt};
use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Message, WrapFuture};
use flott_dataflow::source::Assignment;
use flott_schema::control::{CheckpointOrder, TaskFailure, TaskState, ToWorker};
use flott_schema::ids::AttemptId;
use flott_schema::{Error, Result};

use crate::enumerator::{AskSplit, AskState, LastStates, WantedState};
use crate::panics;
use crate::pump::{Progress, Pump};

/// Maximum snapshot orders buffered while a task fetches its state.
const EARLY_MAX: usize = 16;

/// Receives a task's state changes. Called on the slot's thread; must not block.
pub type Report = Box<dyn FnMut(AttemptId, TaskState, Option<TaskFailure>)>;

/// Builds a task on the slot's thread.
pub type Build = Box<dyn FnOnce() -> Result<Pump> + Send>;
/// Fetches a task's initial state, and returns the function that builds the task from it.
pub type Fetch = Box<dyn FnOnce() -> Result<Build> + Send>;

/// The parameters of a subtask; sent to the slot's thread, where the task is built.
pub struct SubtaskPlan {
    /// The task attempt.
    pub attempt: AttemptId,
    /// Vertex name, for failure reports.
    pub vertex_name: String,
    /// The vertex's parallelism, for failure reports.
    pub parallelism: u32,
    /// Fetches the task's initial state, on a thread that may block on I/O.
    pub fetch: Fetch,
    /// Set when the task has ended, so that `fetch` stops early.
    pub cancelled: Arc<AtomicBool>,
    /// Set for sources.
    pub ask_split: Option<AskSplit>,
    /// Set for the source subtask that hosts the split enumerator.
    pub ask_state: Option<AskState>,
    /// Creates the report callback on the slot's thread.
    pub report: Box<dyn FnOnce() -> Report + Send>,
}

/// The subtask actor.
pub struct Subtask {
    attempt: AttemptId,
    vertex_name: String,
    parallelism: u32,
    fetch: Option<Fetch>,
    cancelled: Arc<AtomicBool>,
    /// The task is alive but has no pump yet.
    is_starting: bool,
    /// Orders received during startup.
    early: VecDeque<Arc<CheckpointOrder>>,
    pump: Option<Pump>,
    /// The task was cancelled or has failed, and is only finishing its commits.
    is_ending: bool,
    ask_split: Option<AskSplit>,
    ask_state: Option<AskState>,
    report: Report,
}

impl Subtask {
    /// An actor that builds and runs the planned task once it is started.
    pub fn new(plan: SubtaskPlan) -> Self {
        Subtask {
            attempt: plan.attempt,
            vertex_name: plan.vertex_name,
            parallelism: plan.parallelism,
            fetch: Some(plan.fetch),
            cancelled: plan.cancelled,
            is_starting: true,
            early: VecDeque::new(),
            pump: None,
            is_ending: false,
            ask_split: plan.ask_split,
            ask_state: plan.ask_state,
            report: (plan.report)(),
        }
    }

    fn open(&mut self, build: Build) -> Result<()> {
        let pump = self.pump.insert(panics::guard(build)?);
        self.is_starting = false;
        panics::guard(|| pump.open())
    }

    /// Handles the result of fetching the initial state.
    fn start(&mut self, fetched: Result<Build>, ctx: &mut Context<Self>) {
        if !self.is_starting {
            // Cancelled meanwhile.
            return;
        }
        match fetched.and_then(|build| self.open(build)) {
            Ok(()) => {
                (self.report)(self.attempt, TaskState::Running, None);
                ctx.spawn(DataLoop);
                let early = std::mem::take(&mut self.early);
                early.into_iter().for_each(|order| self.take_snapshot(order, ctx));
            }
            Err(error) => self.stop(Err(error), ctx),
        }
    }

    fn checkpoint_ended(&mut self, checkpoint: u64, completed: bool, ctx: &mut Context<Self>) {
        self.early.retain(|order| order.barrier.checkpoint != checkpoint);
        let Some(pump) = &mut self.pump else { return };
        if let Err(error) = panics::guard(|| pump.checkpoint_ended(checkpoint, completed)) {
            self.stop(Err(error), ctx);
        }
    }

    fn take_snapshot(&mut self, order: Arc<CheckpointOrder>, ctx: &mut Context<Self>) {
        if self.is_starting {
            self.early.push_back(order);
            if self.early.len() > EARLY_MAX {
                self.early.pop_front();
            }
            return;
        }
        let checkpoint = order.barrier.checkpoint;
        if self.pump.as_mut().is_some_and(|pump| pump.order(order)) {
            self.request_state(checkpoint, ctx);
        }
    }

    /// Ends a cancelled or failed task once pending commits finish or time out. The first cause wins.
    fn stop(&mut self, result: Result<TaskState>, ctx: &mut Context<Self>) {
        match self.pump.as_ref().and_then(Pump::last_commits) {
            _ if self.is_ending => {}
            Some(wait) => {
                self.is_ending = true;
                ctx.spawn(LastCommits { wait: Box::pin(tokio::time::sleep(wait)), result: Some(result) });
            }
            None => self.end(result, ctx),
        }
    }

    /// Closes the task and reports its last state; later calls do nothing.
    fn end(&mut self, result: Result<TaskState>, ctx: &mut Context<Self>) {
        let closed = match self.pump.take() {
            Some(mut pump) => panics::guard(move || pump.close()),
            None if self.is_starting => Ok(()),
            None => return ctx.stop(),
        };
        self.is_starting = false;
        // Cancel the fetch, so that it does not overlap with the next attempt's.
        self.cancelled.store(true, Ordering::Release);
        let result = match (result, closed) {
            (Ok(TaskState::Finished), Err(error)) => Err(error.at("close")),
            (result, _) => result,
        };
        match result {
            Ok(state) => (self.report)(self.attempt, state, None),
            Err(error) => self.report_failure(&error),
        }
        ctx.stop();
    }

    fn report_failure(&mut self, error: &Error) {
        let failure = TaskFailure {
            kind: error.kind(),
            vertex: self.vertex_name.clone(),
            subtask: self.attempt.task.subtask,
            parallelism: self.parallelism,
            message: error.to_string(),
            backtrace: error.backtrace().map(str::to_string),
            labels: error.labels(),
        };
        (self.report)(self.attempt, TaskState::Failed, Some(failure));
    }

    fn request_split(&mut self, ctx: &mut Context<Self>) {
        if let (Some(ask), Some(pump)) = (&self.ask_split, &mut self.pump) {
            let address = ctx.address();
            // A reader that is gone needs no answer.
            let reply = Box::new(move |answer| address.do_send(SplitAnswer(answer)));
            ask(self.attempt.task.subtask, pump.ask_split(), reply);
        }
    }

    fn request_state(&mut self, checkpoint: u64, ctx: &mut Context<Self>) {
        let address = ctx.address();
        let reply = Box::new(move |state| address.do_send(EnumeratorState(checkpoint, state)));
        match &self.ask_state {
            Some(ask) => ask(WantedState::In(checkpoint, reply)),
            None => reply(Err(not_here())),
        }
    }

    /// Requests the enumerator's state for all future snapshots, if this task hosts it.
    fn request_last_states(&mut self, ctx: &mut Context<Self>) {
        let address = ctx.address();
        let reply = Box::new(move |last| address.do_send(LastEnumeratorStates(last)));
        match &self.ask_state {
            Some(ask) => ask(WantedState::Last(reply)),
            None => reply(LastStates::of(Err(not_here()))),
        }
    }

    /// Finishes the task, reporting its part of all future snapshots.
    fn finish(&mut self, ctx: &mut Context<Self>) {
        if let Some(pump) = &mut self.pump {
            pump.report_last();
        }
        self.end(Ok(TaskState::Finished), ctx);
    }
}

fn not_here() -> Error {
    Error::internal("the split enumerator is unavailable")
}

impl Actor for Subtask {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        (self.report)(self.attempt, TaskState::Initializing, None);
        let Some(fetch) = self.fetch.take() else { return };
        // Meanwhile the slot's other tasks keep running, and this one can be cancelled.
        let fetched = tokio::task::spawn_blocking(move || panics::guard(fetch)).into_actor(self);
        ctx.spawn(fetched.map(|fetched, subtask, ctx| {
            let lost = |_| Err(Error::internal("the thread that fetched a task's state has exited"));
            subtask.start(fetched.unwrap_or_else(lost), ctx);
        }));
    }
}

/// The data loop: one future per subtask, polled after the mailbox.
struct DataLoop;

impl ActorFuture<Subtask> for DataLoop {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        subtask: &mut Subtask,
        ctx: &mut Context<Subtask>,
        cx: &mut TaskCx<'_>,
    ) -> Poll<()> {
        let Some(pump) = subtask.pump.as_mut().filter(|_| !subtask.is_ending) else {
            return Poll::Ready(());
        };
        match panics::guard(|| pump.poll(cx)) {
            Ok(Progress::Waiting) => Poll::Pending,
            Ok(Progress::NeedsSplit) => {
                subtask.request_split(ctx);
                Poll::Pending
            }
            Ok(Progress::Finished) if pump.wants_last_enumerator_states() => {
                pump.last_enumerator_states_asked();
                subtask.request_last_states(ctx);
                Poll::Pending
            }
            Ok(Progress::Finished) => {
                subtask.finish(ctx);
                Poll::Ready(())
            }
            Err(error) => {
                subtask.stop(Err(error), ctx);
                Poll::Ready(())
            }
        }
    }
}

/// Finishes the commits of a cancelled or failed task: their checkpoint is complete, and may be deleted with
/// the job.
struct LastCommits {
    /// The timeout for the commits.
    wait: Pin<Box<tokio::time::Sleep>>,
    /// The task's final result.
    result: Option<Result<TaskState>>,
}

impl ActorFuture<Subtask> for LastCommits {
    type Output = ();

    fn poll(
        mut self: Pin<&mut Self>,
        subtask: &mut Subtask,
        ctx: &mut Context<Subtask>,
        cx: &mut TaskCx<'_>,
    ) -> Poll<()> {
        let Some(pump) = &mut subtask.pump else { return Poll::Ready(()) };
        let name = &subtask.vertex_name;
        let is_done = panics::guard(|| pump.poll_last_commits(cx)).unwrap_or_else(|error| {
            tracing::warn!(task = %name, %error, "a stopping task could not commit");
            // The task's other sinks continue.
            cx.waker().wake_by_ref();
            false
        });
        if !is_done {
            if self.wait.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            tracing::warn!(task = %name, "a task is stopping before all checkpointed output was committed");
        }
        if let Some(result) = self.result.take() {
            subtask.end(result, ctx);
        }
        Poll::Ready(())
    }
}

/// Fails the task with an external error.
pub struct Fail(pub Error);

impl Message for Fail {
    type Result = ();
}

impl Handler<Fail> for Subtask {
    type Result = ();

    fn handle(&mut self, Fail(error): Fail, ctx: &mut Self::Context) {
        self.stop(Err(error), ctx);
    }
}

/// The enumerator's response.
pub struct SplitAnswer(pub Result<Assignment<Vec<u8>>>);

impl Message for SplitAnswer {
    type Result = ();
}

impl Handler<SplitAnswer> for Subtask {
    type Result = ();

    fn handle(&mut self, SplitAnswer(answer): SplitAnswer, ctx: &mut Self::Context) {
        let Some(pump) = self.pump.as_mut().filter(|_| !self.is_ending) else { return };
        pump.split_answered();
        let given = match answer {
            Ok(Assignment::Split(split)) => panics::guard(|| pump.give_split(Some(&split))),
            Ok(Assignment::NoMore) => panics::guard(|| pump.give_split(None)),
            Ok(Assignment::Later(wait_ms)) => {
                // Retry through the data loop, so that the request does not precede a pending barrier.
                ctx.run_later(Duration::from_millis(wait_ms.max(1)), |_subtask, ctx| {
                    // Use a message, so that the data loop is polled afterwards.
                    ctx.address().do_send(AskAgain);
                });
                Ok(())
            }
            Err(error) => Err(error),
        };
        if let Err(error) = given {
            self.stop(Err(error), ctx);
        }
        // The data loop is polled after the mailbox, in the same wake-up.
    }
}

/// The enumerator may have a split now.
struct AskAgain;

impl Message for AskAgain {
    type Result = ();
}

impl Handler<AskAgain> for Subtask {
    type Result = ();

    fn handle(&mut self, _again: AskAgain, _ctx: &mut Self::Context) {
        if let Some(pump) = &mut self.pump {
            pump.ask_again();
        }
    }
}

/// The state of the split enumerator in a snapshot.
pub struct EnumeratorState(pub u64, pub Result<Vec<u8>>);

impl Message for EnumeratorState {
    type Result = ();
}

impl Handler<EnumeratorState> for Subtask {
    type Result = ();

    fn handle(&mut self, EnumeratorState(checkpoint, state): EnumeratorState, _ctx: &mut Self::Context) {
        // The data loop is polled after the mailbox.
        if let Some(pump) = &mut self.pump {
            pump.enumerator_state(checkpoint, state);
        }
    }
}

/// The split enumerator's final states.
struct LastEnumeratorStates(LastStates);

impl Message for LastEnumeratorStates {
    type Result = ();
}

impl Handler<LastEnumeratorStates> for Subtask {
    type Result = ();

    fn handle(&mut self, LastEnumeratorStates(last): LastEnumeratorStates, _ctx: &mut Self::Context) {
        // As above.
        if let Some(pump) = &mut self.pump {
            pump.last_enumerator_states(last);
        }
    }
}

/// An order of the coordinator that concerns this task.
pub struct TaskCommand(pub Arc<ToWorker>);

#[doc(hidden)]
pub use TaskCommand as Obey;

impl Message for TaskCommand {
    type Result = ();
}

impl Handler<TaskCommand> for Subtask {
    type Result = ();

    fn handle(&mut self, TaskCommand(order): TaskCommand, ctx: &mut Self::Context) {
        match &*order {
            ToWorker::Checkpoint(order) => {
                // The task keeps the order, so leave out the other attempts.
                let (folder, shared_folder) = (order.folder.clone(), order.shared_folder.clone());
                let mut own =
                    CheckpointOrder { folder, shared_folder, attempts: vec![self.attempt], ..*order };
                own.storage.wants_marker &= order.attempts.first() == Some(&self.attempt);
                self.take_snapshot(Arc::new(own), ctx);
            }
            ToWorker::CheckpointEnded { checkpoint, completed, .. } => {
                self.checkpoint_ended(*checkpoint, *completed, ctx)
            }
            ToWorker::Cancel { .. } | ToWorker::Release { .. } => self.stop(Ok(TaskState::Canceled), ctx),
            ToWorker::Deploy { .. } | ToWorker::Prepare(_) => {}
        }
    }
}
