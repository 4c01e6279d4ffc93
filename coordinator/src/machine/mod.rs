//! The job state machine: the state of workers, slots, jobs and tasks, and its transitions.
//!
//! [`apply`] takes the state and an event and returns effects: actions to perform. Every coordinator replica
//! applies the same events in the same order and holds the same state; only the leader performs the effects.
//! Callers: [`crate::service`] and tests. Not allowed here: I/O, clocks (events carry timestamps),
//! randomness, an async runtime, maps with random iteration order. Imports only `flott_schema` and the
//! scheduler.
//!
//! * [`event`]: the events and the effects
//! * [`state`]: [`ClusterState`], the complete state
//! * [`slots`]: workers and slot ownership
//! * [`job`], [`task`]: job and task records, with states and timestamps; [`checkpoint`]: snapshot records
//! * `restart`: restart strategies; [`exception`]: the exception history
//! * [`launches`]: requested workers; `launch_records`: their records; [`demand`]: how many are needed
//! * `recovered`: recovery of a lost cluster from a copy of its state
//! * `returned`: reconciliation with a reconnected worker; [`programs`]: the stored programs
//! * [`region`]: the parts of a graph that are placed together
//! * `step`: event dispatch; `placement`: placing regions in slots; `lifecycle`: how tasks and jobs end;
//!   `failover`: which regions restart after a failure, and how; `checkpointing`: how snapshots begin and
//!   end; `rescale`: changing parallelism; `scaling`: its bounds, and the decisions behind it
//! * `upgrades`: replacing a job by another; `upgrade_records`: their records
//! * [`persist`]: serialization of events and state
//! * [`invariants`]: what holds after every event

pub mod checkpoint;
mod checkpointing;
pub mod demand;
pub mod event;
pub mod exception;
mod failover;
pub mod invariants;
pub mod job;
mod launch_records;
pub mod launches;
mod lifecycle;
pub mod persist;
mod placement;
pub mod programs;
mod recovered;
pub mod region;
mod rescale;
mod restart;
mod returned;
mod scaling;
pub mod slots;
pub mod state;
mod step;
pub mod task;
mod upgrade_records;
mod upgrades;

pub use checkpoint::{
    CheckpointEffect, CheckpointOutcome, CheckpointRecord, CheckpointRequest, CheckpointStats,
    JobCheckpoints, Operation, OperationId, Purpose, Restored, ScheduledSavepoint,
};
pub use demand::{Demand, DemandPolicy};
pub use event::{Effect, Event};
pub use exception::JobFailure;
pub use exception::{CONCURRENT_FAILURES_MAX, ExceptionHistory, FailedTask, JobException};
pub use invariants::check_invariants;
pub use job::{JobOutcome, JobRecord, JobState, PendingRestart, SlotWait, VertexRecord};
pub use launch_records::{KnownWorker, Launch, LaunchReport, Launches, WorkerRequest, WorkerSize};
pub use recovered::FoundSnapshots;
pub use region::check_graph;
pub use scaling::{Bounds, JobScaling, ScalingCause, ScalingDecision, VertexChange};
pub use state::StoredProgram;
pub use state::{ClusterState, Ignored, Limits, Timer};
pub use step::{Transition, apply, transition};
pub use task::{StateTimes, TaskCounts, TaskRecord};
pub use upgrade_records::{Predecessor, Upgrade, UpgradeStage};

#[cfg(test)]
pub(crate) mod tests;
