//! Workers on demand: what starts them when jobs want slots, and ends them when they are idle.
//!
//! How many workers there should be is decided by [`crate::machine`] and performed by [`crate::service`]; where they come from, a
//! [`Launcher`] knows. Who may call one: the service of the coordinator that leads. What must never happen in one: a decision about
//! jobs or slots, a wait inside a call.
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

/// What ends with a launcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// This coordinator alone: another one, or itself started anew, may go on with the workers.
    Coordinator,
    /// The cluster: nothing of it may stay.
    Cluster,
}

/// Starts and ends workers.
///
/// Calls hand over what is wanted and return at once; the work is done on tasks or threads of the launcher's own, and what comes of it
/// is told by [`Launcher::next`]. Of each worker that was asked for, the end is told once: `Refused` or `Lost`. Every call may be
/// repeated, say by the next leader, and is of no effect then.
pub trait Launcher: Send + fmt::Debug {
    /// Its name in messages for people, such as `local`.
    fn name(&self) -> &'static str;

    /// Whether another coordinator of the group, with a launcher of the same kind, can go on with the workers of this one.
    fn serves_groups(&self) -> bool {
        false
    }

    /// This coordinator leads from now on. Workers find it at `control_address` (`host:port`), or at `coordinator.members`.
    /// `known` are all workers that are not known to have ended: who has an id is looked for, and told as lost if it is gone; who has
    /// none is started, unless the launcher finds that this has happened. Workers of this cluster that are not among them are ended.
    fn lead(&mut self, control_address: &str, known: Vec<KnownWorker>);

    /// This coordinator does not lead any more: nothing is started or ended until it does again. Workers live on.
    fn follow(&mut self);

    /// So many more workers are wanted.
    fn start(&mut self, workers: Vec<WorkerRequest>);

    /// This worker may go: it is idle, or has never come. It gets no more tasks. One that is not started yet is not wanted any more. Its end
    /// is told in any case, also if nothing of it is found.
    fn release(&mut self, name: &str);

    /// The next report. Waits for as long as there is none; to drop the future loses nothing.
    fn next(&mut self) -> BoxFuture<'_, LaunchReport>;

    /// Ends the launcher and, with the cluster, its workers. Has a deadline of its own.
    fn end(self: Box<Self>, ending: Ending) -> BoxFuture<'static, ()>;
}

/// When workers are started and ended, and how large they are, as `configuration` says.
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
        // Larger ones are as good as none.
        failures_max: configuration.get(&options::START_WORKER_FAILURES)? as u32,
        pause_ms: millis(configuration.get(&options::START_WORKER_PAUSE)?),
    })
}
