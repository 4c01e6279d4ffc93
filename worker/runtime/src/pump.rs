//! Drives one task: control first, then input, never longer than a quantum at a time.
//!
//! The pump is independent of actors and threads. [`Pump::poll`] runs until its quantum ends, its input is
//! empty or its outputs are congested; the event that it waits for wakes it. It flushes before waiting for
//! input, so that an idle task buffers no output.

mod cuts;
mod input;

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Context;
use std::time::{Duration, Instant};

use flott_dataflow::context::TaskContext;
use flott_dataflow::element::Signal;
use flott_dataflow::stage::Flow;
use flott_dataflow::task::Task;
use flott_schema::Result;
use flott_schema::control::{CheckpointOrder, LAST_SNAPSHOT};
use flott_schema::snapshot::SnapshotTimes;
use tokio::time::Sleep;

use crate::clock::{self, Clock};
use crate::debloat::Portion;
use crate::enumerator::{LastStates, Question, Splits};
use crate::gate::InputGate;
use crate::metrics::{TaskMetrics, Wait};
use crate::pace::Pace;
use crate::snapshots::{Ending, TaskSnapshots};

/// How long a task runs before it yields to others in its slot.
const QUANTUM: Duration = Duration::from_millis(1);
/// After a quantum this long, work from other threads goes first. Otherwise the runtime polls for it about
/// once in thirty quanta.
const LONG: Duration = Duration::from_millis(5);

/// Where the records of a task come from.
pub enum Origin {
    /// Channels.
    Gate(Box<InputGate>),
    /// An external system.
    Source(Splits),
}

/// What the pump needs from its caller.
#[derive(Debug, PartialEq, Eq)]
pub enum Progress {
    /// Waiting, with a wake-up arranged.
    Waiting,
    /// Needs a split; ask the enumerator, then call [`Pump::give_split`].
    NeedsSplit,
    /// Done: all input processed, all output sent.
    Finished,
}

/// A task and its input.
pub struct Pump {
    task: Box<dyn Task>,
    origin: Origin,
    ctx: Rc<TaskContext>,
    clock: Clock,
    metrics: Arc<TaskMetrics>,
    /// Signals not yet fully processed: one from the gate, or a sequence from a source.
    pending: VecDeque<Signal>,
    deferred: cuts::Deferred,
    /// The end of input has passed through the task.
    ended: bool,
    /// The task's poll returned `Again`.
    poll_again: bool,
    /// The task's snapshot state; `None` if the job takes no snapshots.
    snapshots: Option<TaskSnapshots>,
    /// The stop barrier that has passed. The task ends when that snapshot completes.
    stops_with: Option<u64>,
    /// The task has stopped with a snapshot.
    stopped: bool,
    /// When the pending barrier overtakes.
    overtakes: Option<Instant>,
    /// An `Again` without congestion was already retried in this call of `poll`.
    asked_twice: bool,
    sleep: Option<(i64, Pin<Box<Sleep>>)>,
    /// Record count and push time of the last batch, kept until its processing time is known.
    pushed: Option<(usize, Instant)>,
    pace: Pace,
    /// `None` if the channels have no windows.
    portion: Option<Portion>,
}

/// The outcome of one loop step.
enum Step {
    Worked,
    Wait(Wait),
    NeedsSplit,
    Finished,
}

impl Pump {
    /// A pump for an unopened task.
    pub fn new(
        task: Box<dyn Task>,
        mut origin: Origin,
        ctx: Rc<TaskContext>,
        clock: Clock,
        metrics: Arc<TaskMetrics>,
    ) -> Self {
        if let Origin::Gate(gate) = &mut origin {
            gate.set_clock(clock);
            if task.is_strictly_aligned() {
                gate.align_strictly();
            }
        }
        Pump {
            task,
            origin,
            ctx,
            clock,
            metrics,
            pending: VecDeque::new(),
            deferred: cuts::Deferred::default(),
            ended: false,
            poll_again: false,
            snapshots: None,
            stops_with: None,
            stopped: false,
            overtakes: None,
            asked_twice: false,
            sleep: None,
            pushed: None,
            pace: Pace::default(),
            portion: None,
        }
    }

    /// Makes the task take part in snapshots.
    pub fn with_snapshots(mut self, snapshots: Option<TaskSnapshots>) -> Self {
        self.snapshots = snapshots;
        self
    }

    /// Handles a snapshot order: a source emits the barrier. Returns whether the split enumerator's state is
    /// needed.
    pub fn order(&mut self, order: Arc<CheckpointOrder>) -> bool {
        let Some(snapshots) = &mut self.snapshots else { return false };
        let barrier = order.barrier;
        if !snapshots.order(order) {
            return false;
        }
        let (Origin::Source(splits), has_enumerator) = (&self.origin, snapshots.has_enumerator()) else {
            return false;
        };
        // If the source is already ending, the rest is handled when the task finishes.
        if !splits.ended {
            self.order_barrier(barrier);
        }
        has_enumerator
    }

    /// Supplies the split enumerator's state for a snapshot.
    pub fn enumerator_state(&mut self, checkpoint: u64, state: Result<Vec<u8>>) {
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.enumerator_state(checkpoint, state);
        }
    }

    /// Handles a snapshot's completion, on which sinks commit, or its abort.
    pub fn checkpoint_ended(&mut self, checkpoint: u64, completed: bool) -> Result<()> {
        let Some(snapshots) = &mut self.snapshots else { return Ok(()) };
        snapshots.ended(checkpoint, completed);
        self.deferred.forget(checkpoint);
        if let (Origin::Gate(gate), false) = (&mut self.origin, completed) {
            gate.give_up(checkpoint);
        }
        if let (Origin::Source(splits), false) = (&mut self.origin, completed) {
            // Lets a reader that waited for this barrier request splits again.
            splits.epoch = splits.epoch.max(checkpoint);
            if splits.stopped == Some(checkpoint) {
                splits.stopped = None;
            }
        }
        if completed && snapshots.commits_with(checkpoint) {
            self.ctx.snapshots.completed(checkpoint)?;
            self.stopped |= self.stops_with == Some(checkpoint);
        }
        if self.stops_with == Some(checkpoint) {
            self.stops_with = None;
        }
        Ok(())
    }

    /// Builds a split request and marks it as in flight.
    pub fn ask_split(&mut self) -> Question {
        let told = self.task.question();
        let epoch = match &mut self.origin {
            Origin::Source(splits) => {
                let epoch = splits.ask();
                if self.ctx.snapshots.had_finished() { LAST_SNAPSHOT } else { epoch }
            }
            Origin::Gate(_) => 0,
        };
        Question { epoch, told }
    }

    /// Allows another request after the enumerator had no split yet.
    pub fn ask_again(&mut self) {
        if let Origin::Source(splits) = &mut self.origin {
            splits.requested = false;
            self.task.ask_again();
        }
    }

    /// Marks the split request as answered.
    pub fn split_answered(&mut self) {
        if let Origin::Source(splits) = &mut self.origin {
            splits.answered(&mut self.pending);
        }
    }

    /// Whether the task needs the split enumerator's final states before it can end.
    pub fn wants_last_enumerator_states(&self) -> bool {
        let wants = |snapshots: &TaskSnapshots| {
            snapshots.wants_last_enumerator_states() && snapshots.ending != Ending::Reported
        };
        self.snapshots.as_ref().is_some_and(wants) && !self.stopped
    }

    /// Marks the final states as requested; the task runs until they arrive.
    pub fn last_enumerator_states_asked(&mut self) {
        self.snapshots.iter_mut().for_each(TaskSnapshots::last_enumerator_states_asked);
    }

    /// Supplies the enumerator's final states.
    pub fn last_enumerator_states(&mut self, last: LastStates) {
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.last_enumerator_states(last);
        }
    }

    /// Reports the finished task's part of all future snapshots.
    pub fn report_last(&mut self) {
        if let (Some(snapshots), false) = (&mut self.snapshots, self.stopped) {
            snapshots.report_last();
        }
    }

    /// Opens the task's operators.
    pub fn open(&mut self) -> Result<()> {
        self.ctx.set_now_ms(self.clock.now_ms());
        self.task.open()?;
        self.snapshots.as_ref().map_or(Ok(()), TaskSnapshots::opened)
    }

    /// Closes the task's operators; to be called once, whatever happened.
    pub fn close(&mut self) -> Result<()> {
        if let Some(snapshots) = &self.snapshots {
            snapshots.close();
        }
        let closed = self.task.close();
        self.ctx.snapshots.close();
        closed
    }

    /// How long a cancelled task may spend on pending commits; `None` if there are none.
    pub fn last_commits(&self) -> Option<Duration> {
        let wait = Duration::from_millis(self.ctx.commits.cancel_timeout_ms.max(0) as u64);
        (!wait.is_zero() && self.ctx.snapshots.is_committing()).then_some(wait)
    }

    /// Drives only the commits; returns `true` when none is pending.
    pub fn poll_last_commits(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        loop {
            self.ctx.set_now_ms(self.clock.now_ms());
            self.ctx.snapshots.poll_commits(self.ctx.now_ms(), cx)?;
            if !self.ctx.snapshots.is_committing() {
                return Ok(true);
            }
            if !self.sleep_until(self.ctx.snapshots.next_deadline_ms(), cx) {
                return Ok(false);
            }
        }
    }

    /// Delivers the enumerator's response: a split, or `None` if there are no more.
    pub fn give_split(&mut self, split: Option<&[u8]>) -> Result<()> {
        if let Origin::Source(splits) = &mut self.origin {
            splits.requested = false;
        }
        self.task.add_split(split)
    }

    /// Runs for up to a quantum. After `Waiting` the task's waker will be woken.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Result<Progress> {
        self.run_quantum(cx)
    }

    /// The root of sampled stacks.
    #[inline(never)]
    fn run_quantum(&mut self, cx: &mut Context<'_>) -> Result<Progress> {
        self.metrics.running.enter();
        let progress = self.work(cx);
        self.metrics.running.leave();
        progress
    }

    fn work(&mut self, cx: &mut Context<'_>) -> Result<Progress> {
        let started = Instant::now();
        self.metrics.waited(started);
        self.asked_twice = false;
        let mut now = started;
        let mut woken = true;
        self.look_ahead(cx)?;
        let progress = loop {
            self.ctx.set_now_ms(self.clock.at_ms(now));
            let step = self.step(std::mem::take(&mut woken), cx)?;
            if self.ctx.snapshots.take_request() {
                self.snapshots.iter().for_each(TaskSnapshots::request);
            }
            match step {
                Step::Worked => {}
                Step::Finished => break Progress::Finished,
                Step::NeedsSplit => break Progress::NeedsSplit,
                Step::Wait(wait) => {
                    if self.sleep_until_deadline(cx) {
                        woken = true;
                    } else {
                        self.metrics.wait(wait, Instant::now());
                        break Progress::Waiting;
                    }
                }
            }
            now = Instant::now();
            let took = now.duration_since(started);
            if took >= QUANTUM {
                if took < LONG || std::pin::pin!(tokio::task::yield_now()).poll(cx).is_ready() {
                    cx.waker().wake_by_ref();
                }
                break Progress::Waiting;
            }
        };
        self.metrics.busy_ns.fetch_add(started.elapsed().as_nanos() as u64, Ordering::Relaxed);
        Ok(progress)
    }

    /// Lets barriers overtake whatever the task is doing. The task handles them once it finishes its current
    /// signal.
    fn look_ahead(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let (Origin::Gate(gate), Some(snapshots)) = (&mut self.origin, &mut self.snapshots) else {
            return Ok(());
        };
        if !snapshots.barriers_overtake() || gate.is_strict() {
            return Ok(());
        }
        self.overtakes = gate.look_ahead(cx)?;
        if let Some(recording) = gate.take_recording() {
            snapshots.recorded(recording);
        }
        if self.pending.is_empty()
            && let Some(barrier) = gate.next_overtaking()
        {
            self.pending.push_back(Signal::Barrier(barrier));
        }
        Ok(())
    }

    fn step(&mut self, woken: bool, cx: &mut Context<'_>) -> Result<Step> {
        let now_ms = self.ctx.now_ms();
        if woken {
            // In any task state: commits and records never wait for each other.
            self.ctx.snapshots.poll_commits(now_ms, cx)?;
        }
        if self.stopped {
            let commits = self.ctx.snapshots.is_committing();
            return Ok(if commits { Step::Wait(Wait::Idle) } else { Step::Finished });
        }
        if self.ended {
            return self.finish(cx);
        }
        if woken || self.poll_again || self.task.next_deadline_ms() <= now_ms {
            self.poll_again = self.task.poll(now_ms, cx)? == Flow::Again;
            if self.poll_again {
                return self.wait_for_outputs(cx);
            }
        }
        self.emit_deferred(now_ms);
        if let Some(signal) = self.pending.front().copied() {
            if let Signal::Barrier(barrier) = &signal {
                let cut = self.cut_of(barrier);
                self.ctx.snapshots.set_cut(cut);
            }
            if let (Signal::Barrier(barrier), Some(snapshots)) = (signal, &mut self.snapshots) {
                snapshots.begin(barrier)?;
            }
            if self.task.signal(signal)? == Flow::Again {
                return self.wait_for_outputs(cx);
            }
            self.pending.pop_front();
            self.ended = signal == Signal::EndOfInput;
            if let Signal::Barrier(barrier) = signal {
                let times = match &mut self.origin {
                    Origin::Gate(gate) => gate.take_alignment(),
                    Origin::Source(_) => SnapshotTimes::default(),
                };
                if barrier.after.stops() {
                    self.stops_with = Some(barrier.checkpoint);
                }
                if let Some(snapshots) = &mut self.snapshots {
                    snapshots.passed(barrier, now_ms, times);
                }
            }
            return Ok(Step::Worked);
        }
        if self.ctx.congestion.register(cx.waker()) {
            if self.ctx.congestion.is_congested() {
                // Downstream is slow: do not attribute the wait to these operators.
                self.pushed = None;
                return Ok(Step::Wait(Wait::Backpressured));
            }
            // A blocked operator may wait a long time; its output so far must not wait with it.
            self.task.flush()?;
            return Ok(Step::Wait(Wait::Blocked));
        }
        match &mut self.origin {
            Origin::Source(_) => self.read_source(cx),
            Origin::Gate(_) => self.read_gate(cx),
        }
    }

    /// Runs after all output is sent. The task finishes only once that output can no longer be lost in
    /// transit to another executor, because a loss must be able to fail the task. Sinks with committables
    /// wait for a snapshot, as does a split enumerator with splits left for other readers.
    fn finish(&mut self, cx: &mut Context<'_>) -> Result<Step> {
        self.ctx.congestion.watch(cx.waker());
        if self.ctx.congestion.is_congested() {
            return Ok(Step::Wait(Wait::Backpressured));
        }
        if let Some(snapshots) = &mut self.snapshots {
            let waits = self.ctx.snapshots.has_uncommitted() || snapshots.awaits_last_enumerator_states();
            // The enumerator's final state does not cover snapshots ordered before it arrived.
            if (waits || snapshots.has_enumerator())
                && let Some(checkpoint) = snapshots.take_part_at_the_end(&self.ctx)?
            {
                self.stops_with = Some(checkpoint);
            }
            if waits {
                // An order or the end of a snapshot wakes the task.
                return Ok(Step::Wait(Wait::Idle));
            }
        }
        if self.ctx.snapshots.is_committing()
            || self.snapshots.as_ref().is_some_and(|snapshots| snapshots.is_taking_part(cx.waker()))
        {
            return Ok(Step::Wait(Wait::Idle));
        }
        Ok(Step::Finished)
    }

    /// Defers a retry until the outputs have credit or an operator wakes the task.
    fn wait_for_outputs(&mut self, cx: &mut Context<'_>) -> Result<Step> {
        // From here on, returned credit wakes the task. Credit returned between the task's check and this
        // point caused no wake-up, so retry once if there is credit now.
        self.ctx.congestion.watch(cx.waker());
        if self.ctx.congestion.is_congested() {
            return Ok(Step::Wait(Wait::Backpressured));
        }
        if std::mem::replace(&mut self.asked_twice, true) {
            self.task.flush()?;
            return Ok(Step::Wait(Wait::Blocked));
        }
        Ok(Step::Worked)
    }

    /// Schedules a wake-up at the task's next deadline; returns `true` if it is already due.
    fn sleep_until_deadline(&mut self, cx: &mut Context<'_>) -> bool {
        let overtakes_ms = self.overtakes.map_or(i64::MAX, |at| {
            let left = at.saturating_duration_since(Instant::now()).as_millis() as i64;
            self.clock.now_ms() + left.max(1)
        });
        // A task that waits inside `poll` does not get to its barriers, and is woken when it can.
        let deferred_ms = if self.poll_again { i64::MAX } else { self.deferred.next_deadline_ms() };
        let of_task =
            if self.ended || self.stopped { i64::MAX } else { self.task.next_deadline_ms().min(deferred_ms) };
        self.sleep_until(of_task.min(overtakes_ms).min(self.ctx.snapshots.next_deadline_ms()), cx)
    }

    fn sleep_until(&mut self, deadline_ms: i64, cx: &mut Context<'_>) -> bool {
        if deadline_ms == i64::MAX {
            self.sleep = None;
            return false;
        }
        if deadline_ms <= self.clock.now_ms() {
            self.sleep = None;
            return true;
        }
        if self.sleep.as_ref().is_none_or(|(at_ms, _)| *at_ms != deadline_ms) {
            let wait_ms = deadline_ms.saturating_sub(self.clock.now_ms()).max(0) as u64;
            let wait = Duration::from_millis(wait_ms).min(clock::SLEEP_MAX);
            self.sleep = Some((deadline_ms, Box::pin(tokio::time::sleep(wait))));
        }
        let Some((_, sleep)) = &mut self.sleep else { return false };
        let due = sleep.as_mut().poll(cx).is_ready();
        if due {
            self.sleep = None;
        }
        due
    }
}
