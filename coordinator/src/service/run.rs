//! The event loop: turns commands, journal notices and due timers into proposals and effects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flott_schema::control::{TaskFailure, TaskReport, ToCoordinator};
use flott_schema::ids::{JobId, WorkerId};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use super::cold_start::InheritedWorkers;
use super::error::CoordinatorError;
use super::handle::{Command, Handle, JobStateChange};
use super::launching::Workers;
use super::options::CoordinatorOptions;
use super::stamps::Stamps;
use super::timers::{Due, Timers};
use super::writes::Writes;
use crate::checkpoints::keeper::Done;
use crate::checkpoints::{Keeper, Ledger, Places};
use crate::journal::{Journal, MemoryJournal, Notice, Role};
use crate::launch::Ending;
use crate::link::WorkerLink;
use crate::machine::{ClusterState, Event, JobOutcome, Limits};

/// Commands drained before proposing, so that many reports are committed together.
const COMMANDS_AT_ONCE: usize = 1_024;
/// How long a delay's expiry may take to commit before it is proposed again.
const RESTART_REPEAT: Duration = Duration::from_secs(1);

/// The service. It owns the state of the cluster and the receiving end of every queue.
#[derive(Debug)]
pub struct Coordinator<L, J = MemoryJournal> {
    pub(super) state: ClusterState,
    pub(super) link: L,
    pub(super) journal: J,
    pub(super) role: watch::Sender<Role>,
    commands: mpsc::Receiver<Command>,
    pub(super) changes: broadcast::Sender<JobStateChange>,
    /// Callers waiting for a job to end.
    pub(super) waiters: BTreeMap<JobId, Vec<oneshot::Sender<Result<JobOutcome, CoordinatorError>>>>,
    pub(super) writes: Writes,
    pub(super) timers: Timers,
    /// Workers whose loss is not yet committed.
    pub(super) losing: BTreeSet<WorkerId>,
    /// The workers at this leader's takeover, until one of them returns or all are replaced.
    pub(super) inherited: Option<InheritedWorkers>,
    /// The highest worker id assigned by this process.
    pub(super) last_worker: u64,
    pub(super) options: CoordinatorOptions,
    /// Pending snapshots, while this coordinator leads.
    pub(super) ledger: Ledger,
    pub(super) keeper: Keeper,
    pub(super) kept: mpsc::Receiver<Done>,
    /// Jobs that the ledger must re-examine.
    pub(super) changed: BTreeSet<JobId>,
    /// The origin of the ledger's clock.
    pub(super) began: Instant,
    stamps: Stamps,
    /// The launcher of on-demand workers, if any.
    pub(super) workers: Option<Workers>,
    /// What shuts down along with this coordinator.
    ending: Ending,
}

impl<L: WorkerLink> Coordinator<L> {
    /// Creates an empty, standalone, non-persistent coordinator and its handle. Nothing happens until
    /// [`Coordinator::run`].
    pub fn new(options: CoordinatorOptions, link: L) -> (Self, Handle) {
        Coordinator::with_journal(options, link, MemoryJournal)
    }
}

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    /// Creates a coordinator that commits through `journal`, and its handle. Nothing happens until
    /// [`Coordinator::run`], which loads the state from the journal.
    pub fn with_journal(options: CoordinatorOptions, link: L, journal: J) -> (Self, Handle) {
        let (sender, commands) = mpsc::channel(options.queue_capacity.max(1));
        let (changes, _) = broadcast::channel(options.changes_kept.max(1));
        let (role, watched) = watch::channel(journal.role());
        let (keeper, kept) = Keeper::start_on(options.fence.clone(), options.storage_executor.clone());
        let handle = Handle {
            commands: sender,
            keeper: keeper.clone(),
            changes: changes.downgrade(),
            role: watched,
            timeout_ms: options.request_timeout_ms,
        };
        let coordinator = Coordinator {
            state: ClusterState::new(Limits {
                ended_jobs_max: options.ended_jobs_max,
                exceptions_max: options.exceptions_max,
            }),
            link,
            journal,
            role,
            commands,
            changes,
            waiters: BTreeMap::new(),
            writes: Writes::default(),
            timers: Timers::default(),
            losing: BTreeSet::new(),
            inherited: None,
            last_worker: 0,
            ledger: Ledger::new(Places { checkpoints: options.checkpoint_directory.clone() }),
            keeper,
            kept,
            changed: BTreeSet::new(),
            began: Instant::now(),
            stamps: Stamps::default(),
            workers: None,
            ending: Ending::Coordinator,
            options,
        };
        (coordinator, handle)
    }

    /// Runs until [`Handle::stop`], until all handles are gone, or until the journal is broken.
    pub async fn run(mut self) {
        self.begin();
        while self.keep_snapshots() | self.keep_workers() {
            self.flush();
        }
        loop {
            self.expire_due();
            let due = [self.timers.next_due(), self.snapshots_due(), self.workers_due()];
            let due = due.into_iter().flatten().min();
            // Without a timer this branch is disabled, and the instant is a placeholder.
            let timer = sleep_until(due.unwrap_or_else(Instant::now));
            tokio::select! {
                biased;
                notice = self.journal.next() => {
                    if self.heed(notice).is_break() {
                        break;
                    }
                }
                command = self.commands.recv() => {
                    let Some(command) = command else { break };
                    if self.obey(command).is_break() || self.obey_waiting().is_break() {
                        break;
                    }
                }
                Some(done) = self.kept.recv() => self.kept(done),
                report = Workers::next(&mut self.workers) => self.launcher_reports(report),
                () = timer, if due.is_some() => {}
            }
            self.flush();
            while self.keep_snapshots() | self.keep_workers() {
                self.flush();
            }
        }
        // Stop accepting commands and fail the queued ones immediately.
        self.commands.close();
        while self.commands.try_recv().is_ok() {}
        let workers = Workers::end(self.workers.take(), self.ending);
        tokio::join!(workers, self.settle());
        self.journal.close().await;
    }

    /// Handles already queued commands, up to a limit.
    fn obey_waiting(&mut self) -> std::ops::ControlFlow<()> {
        for _ in 1..COMMANDS_AT_ONCE {
            let Ok(command) = self.commands.try_recv() else { break };
            self.obey(command)?;
        }
        std::ops::ControlFlow::Continue(())
    }

    /// Fires the due timers.
    pub(super) fn expire_due(&mut self) {
        let now = Instant::now();
        while let Some(due) = self.timers.pop_due(now) {
            match due {
                Due::SlotWait { job, wait } => {
                    // Most waits end because slots became available.
                    let current = self.state.job(job).and_then(|record| record.slot_wait());
                    if current.is_some_and(|current| current.number == wait) {
                        self.note(Event::SlotWaitExpired { job, wait, at_ms: self.now_ms() });
                    }
                }
                Due::RestartDelay { job, number } => {
                    let restart = self.state.job(job).and_then(|record| record.pending_restart());
                    if restart.is_some_and(|restart| restart.number == number && !restart.delay_is_over()) {
                        // Repeat until committed: nothing else would restart the job.
                        self.timers.set(now + RESTART_REPEAT, Due::RestartDelay { job, number });
                        self.note(Event::RestartDelayExpired { job, number, at_ms: self.now_ms() });
                    }
                }
                Due::Return(worker) => {
                    // A connected worker is mid-registration; its session declares it lost if necessary.
                    if self.state.workers().contains_key(&worker) && !self.link.is_connected(worker) {
                        self.give_up(worker, "it did not reconnect to the new leader");
                    }
                }
            }
        }
        self.flush();
    }

    pub(super) fn heed(&mut self, notice: Notice) -> std::ops::ControlFlow<()> {
        match notice {
            Notice::Committed { proposal, events } => self.committed(proposal, events),
            Notice::Refused { proposal } => self.refused(proposal),
            Notice::Role(role) => self.enter(role),
            // If the requester is gone, the snapshot is not needed.
            Notice::Capture(reply) => drop(reply.send(self.state.clone())),
            Notice::Restore(state, done) => {
                self.restore(*state);
                let _ = done.send(());
            }
            Notice::Dismissed => {
                tracing::warn!("the coordinator is stopping: the group has removed it");
                return std::ops::ControlFlow::Break(());
            }
            Notice::Broken(reason) => {
                tracing::error!(reason, "the coordinator is stopping: its log is broken");
                return std::ops::ControlFlow::Break(());
            }
        }
        std::ops::ControlFlow::Continue(())
    }

    fn obey(&mut self, command: Command) -> std::ops::ControlFlow<()> {
        let at_ms = self.now_ms();
        // If the caller is gone, the reply is dropped.
        match command {
            Command::Write { event, reply } => self.write(event(at_ms), Some(reply)),
            Command::NewWorker { reply } => {
                let _ = reply.send(self.new_worker());
            }
            Command::FromWorker { messages, reply } => {
                let events = self.events_of(messages, at_ms);
                self.write_all(events, reply);
            }
            Command::WorkerLost(worker) => self.give_up(worker, "it was reported lost"),
            Command::Expect(worker) => {
                if self.role.borrow().term().is_some() {
                    self.expect(worker);
                }
            }
            Command::Snapshot { job, request, reply } => self.request_snapshot(job, request, reply),
            Command::Scale { job, decision, reply } => match self.events_of_decision(job, decision) {
                Ok(events) => self.write_all(events, Some(reply)),
                Err(error) => drop(reply.send(Err(error))),
            },
            Command::StandBy { job, reply } => {
                let now = self.now();
                self.ledger.stand_by(&self.state, job, now);
                let _ = reply.send(Ok(()));
            }
            Command::WarmUp { upgrade, reply } => drop(reply.send(Ok(self.warm_up(&upgrade)))),
            Command::Stop(ending) => {
                self.ending = ending;
                return std::ops::ControlFlow::Break(());
            }
            question => {
                // Make earlier writes visible to this read if they commit immediately.
                self.flush();
                self.answer(question);
            }
        }
        std::ops::ControlFlow::Continue(())
    }

    /// Answers a read-only command.
    fn answer(&mut self, question: Command) {
        match question {
            Command::Wait { job, reply } => match self.state.job(job).map(|record| record.outcome()) {
                None => {
                    let _ = reply.send(Err(CoordinatorError::UnknownJob(job)));
                }
                Some(Some(outcome)) => {
                    let _ = reply.send(Ok(outcome));
                }
                Some(None) => {
                    let waiters = self.waiters.entry(job).or_default();
                    waiters.retain(|waiter| !waiter.is_closed());
                    waiters.push(reply);
                }
            },
            Command::Status { job, reply } => {
                let _ = reply.send(self.state.job(job).cloned().ok_or(CoordinatorError::UnknownJob(job)));
            }
            Command::Read(question) => question(&self.state, self.now_ms()),
            Command::ReadLedger(question) => question(&self.state, &self.ledger),
            Command::Snapshot { .. }
            | Command::Scale { .. }
            | Command::StandBy { .. }
            | Command::WarmUp { .. }
            | Command::Write { .. }
            | Command::NewWorker { .. }
            | Command::FromWorker { .. }
            | Command::WorkerLost(_)
            | Command::Expect(_)
            | Command::Stop(_) => unreachable!("no question"),
        }
    }

    pub(super) fn event_of(message: ToCoordinator, at_ms: u64) -> Option<Event> {
        Some(match message {
            ToCoordinator::Register { worker, profile } => Event::WorkerRegistered { worker, profile, at_ms },
            ToCoordinator::TaskState(TaskReport { job, attempt, state, failure }) => {
                let failure = failure.map(TaskFailure::cut);
                Event::TaskStateChanged { job, attempt, state, failure, at_ms }
            }
            // These go to the ledger.
            ToCoordinator::Snapshot(_)
            | ToCoordinator::SnapshotWanted { .. }
            | ToCoordinator::Prefetch(_) => return None,
        })
    }

    /// The timestamp for a new event.
    pub(super) fn now_ms(&self) -> u64 {
        self.stamps.now_ms(Instant::now(), (self.options.now_ms)(), self.state.latest_ms())
    }
}
