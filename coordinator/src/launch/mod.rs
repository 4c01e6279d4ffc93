//! Workers on demand: started when jobs need slots, and stopped when idle.
//!
//! [`crate::machine`] decides the number of workers, [`crate::service`] acts on that, and a [`Launcher`]
//! provides them. Who may call one: the leader's service. What must never happen in one: a decision about
//! jobs or slots, a blocking call.
//!
//! * [`local`]: processes on the coordinator's own host

#[cfg(target_os = "linux")]
pub mod local;

use std::fmt;
use std::time::Duration;

use flott_schema::config::{Configuration, options};
use flott_schema::error::Result;
use futures_util::future::BoxFuture;

#[cfg(target_os = "linux")]
pub use self::local::LocalLauncher;
pub use crate::machine::{DemandPolicy, KnownWorker, LaunchReport, WorkerRequest, WorkerSize};

/// The scope of a launcher's shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Only this coordinator: another one, or this one after a restart, may take over the workers.
    Coordinator,
    /// The whole cluster: nothing may remain.
    Cluster,
}

/// Starts and stops workers.
///
/// Calls return immediately; the launcher does the work on its own tasks or threads, and reports results
/// through [`Launcher::next`]. The end of each requested worker is reported once: `Refused` or `Lost`. Calls
/// are idempotent, so the next leader, for example, may repeat them.
pub trait Launcher: Send + fmt::Debug {
    /// The name used in messages, such as `local`.
    fn name(&self) -> &'static str;

    /// Whether another coordinator of the group, with the same kind of launcher, can take over these workers.
    fn serves_groups(&self) -> bool {
        false
    }

    /// Called on gaining leadership. Workers reach this coordinator at `control_address` (`host:port`), or at
    /// `coordinator.members`. `known` lists all workers not known to have ended: one with an id is looked up,
    /// and reported lost if it is gone; one without is started, unless the launcher finds it already started.
    /// Any other workers of this cluster are stopped.
    fn lead(&mut self, control_address: &str, known: Vec<KnownWorker>);

    /// Called on losing leadership: nothing is started or stopped until it is regained. Workers keep running.
    fn follow(&mut self);

    /// Requests additional workers.
    fn start(&mut self, workers: Vec<WorkerRequest>);

    /// Releases a worker that is idle or never registered; it gets no more tasks. Cancels one that has not
    /// started yet. Its end is always reported, even if it is not found.
    fn release(&mut self, name: &str);

    /// Waits for the next report. Cancel-safe.
    fn next(&mut self) -> BoxFuture<'_, LaunchReport>;

    /// Stops the launcher, and its workers if the cluster is ending. Has its own timeout.
    fn end(self: Box<Self>, ending: Ending) -> BoxFuture<'static, ()>;
}

/// Reads the scaling policy and worker size from `configuration`.
pub fn policy_of(configuration: &Configuration) -> Result<DemandPolicy> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Ok(DemandPolicy {
        size: WorkerSize {
            slots: configuration.get(&options::WORKER_SLOTS)?,
            memory_bytes: configuration.get(&options::WORKER_MEMORY)?.bytes(),
        },
        slots_min: configuration.get(&options::SLOTS_MIN)?,
        slots_max: configuration.get(&options::SLOTS_MAX)?,
        spare_workers: configuration.get(&options::REDUNDANT_WORKERS)?,
        idle_ms: millis(configuration.get(&options::WORKER_IDLE_TIMEOUT)?),
        registration_ms: millis(configuration.get(&options::WORKER_ARRIVAL_TIMEOUT)?),
        // Larger limits amount to no limit.
        failures_max: configuration.get(&options::START_WORKER_FAILURES)? as u32,
        pause_ms: millis(configuration.get(&options::START_WORKER_PAUSE)?),
    })
}
