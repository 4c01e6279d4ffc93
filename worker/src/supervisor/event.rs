//! Events and actions of the executor supervisor.

use flott_schema::control::{PrefetchReport, SnapshotReport, TaskReport, ToWorker};
use flott_schema::error::ErrorKind;
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::job::ProgramRef;

/// Identifies an executor of this worker; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExecutorNumber(pub u64);

/// A pending timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The executor has to say hello.
    Hello,
    /// The tasks of the cancellation with this number have to end.
    Cancellation(u64),
    /// The executor has to end.
    End,
    /// The lease with this number runs out.
    Lease(u64),
}

/// An input to the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The coordinator's order.
    Order(ToWorker),
    /// An executor's process has started.
    Spawned(ExecutorNumber),
    /// An executor could not be started: its program could not be fetched or executed.
    NotStarted {
        /// The executor.
        executor: ExecutorNumber,
        /// The error kind, which indicates who can fix it.
        kind: ErrorKind,
        /// The error message.
        reason: String,
    },
    /// The executor said hello and now accepts orders.
    Connected(ExecutorNumber),
    /// The executor's control connection has closed.
    Disconnected(ExecutorNumber),
    /// The executor has been silent for too long, and is probably frozen.
    Silent(ExecutorNumber),
    /// The executor's queue of orders is full.
    Overloaded(ExecutorNumber),
    /// The executor cannot run its job.
    Refused {
        /// The executor.
        executor: ExecutorNumber,
        /// The error message.
        reason: String,
    },
    /// A task changed state.
    Report {
        /// The executor.
        executor: ExecutorNumber,
        /// The task's new state.
        report: TaskReport,
    },
    /// A task reported its part of a snapshot.
    Snapshot {
        /// The executor.
        executor: ExecutorNumber,
        /// The part.
        report: Box<SnapshotReport>,
    },
    /// A task has finished except for its sinks' commits.
    SnapshotWanted {
        /// The executor.
        executor: ExecutorNumber,
        /// The task.
        attempt: AttemptId,
    },
    /// An executor reported the progress of its prefetch.
    Prefetch {
        /// The executor.
        executor: ExecutorNumber,
        /// The progress.
        report: PrefetchReport,
    },
    /// The executor's process has exited.
    Exited {
        /// The executor.
        executor: ExecutorNumber,
        /// The exit status or signal.
        how: String,
        /// Further details: the last lines of stderr, an exceeded limit.
        details: String,
        /// Whether it ran into its memory limit.
        out_of_memory: bool,
    },
    /// A timer is due.
    Due(ExecutorNumber, Timer),
    /// End all executors: the worker is stopping or has lost its cluster membership.
    EndAll,
}

/// An output of the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Fetch the program and start an executor; answered by `Spawned` or `NotStarted`.
    Start {
        /// Its number.
        executor: ExecutorNumber,
        /// Its job.
        job: JobId,
        /// The worker's id in the cluster.
        worker: WorkerId,
        /// Its program.
        program: ProgramRef,
        /// Slots of this worker that the job holds.
        slots: u32,
    },
    /// Adjust the executor's limits to the job's new slot count.
    Resize(ExecutorNumber, u32),
    /// Forward an order.
    Send(ExecutorNumber, ToWorker),
    /// Report to the coordinator.
    Report(TaskReport),
    /// Forward a snapshot part to the coordinator.
    Snapshot(Box<SnapshotReport>),
    /// Tell the coordinator that a task waits for a snapshot.
    SnapshotWanted(JobId, AttemptId),
    /// Forward the progress of a prefetch to the coordinator.
    Prefetch(PrefetchReport),
    /// Deliver `Due` after this delay.
    SetTimer(ExecutorNumber, Timer, u64),
    /// Kill the process; answered by `Exited`, or `NotStarted` if it was not running yet.
    Kill(ExecutorNumber),
    /// The executor is gone: forget its connection, limits and timers.
    Forget(ExecutorNumber),
}
