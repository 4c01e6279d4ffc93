//! The coordinator as a service: one task that owns the state of the machine, and handles that talk to it.
//!
//! [`Coordinator::new`] returns the service and its [`Handle`]; [`Coordinator::run`] is the loop, to be
//! spawned on any tokio runtime. Every event passes through one bounded queue and is committed in order by
//! the [journal](crate::journal); the machine decides, and the leader's loop performs the effects. Callers:
//! the `flott` binary and the embedded cluster. Not allowed here: decisions about jobs (the machine makes
//! them), or blocking the loop on a worker, user, subscriber or disk.
//!
//! * [`CoordinatorOptions`], [`Handle`], [`CoordinatorError`]; `run`: [`Coordinator`] and its loop
//! * `commit`: from a command to an applied event; `effects`: performing effects; `timers`: timeouts and
//!   delays; `workers`: on-demand workers; `lead`: leadership changes; `settle`: shutdown; `stamps`:
//!   timestamps; `view`: state queries; `snapshots`: job snapshots; `scaling`, `drain`: moving jobs; `upgrades`: replacing them
//! * `writes`, `launching`: the state of `commit` and of `workers`; `cold_start`: a restart of all processes

mod cold_start;
mod commit;
mod drain;
mod effects;
mod error;
mod handle;
mod launching;
mod lead;
mod options;
mod run;
mod scaling;
mod settle;
mod snapshots;
mod stamps;
mod timers;
mod upgrades;
mod view;
mod workers;
mod writes;

pub(crate) use commit::EVENT_BYTES_MAX;
pub use error::CoordinatorError;
pub use handle::SnapshotRequest;
pub use handle::{Change, Handle, JobStateChange, JobStateChanges};
pub use options::CoordinatorOptions;
pub use run::Coordinator;

/// The former name of [`CoordinatorOptions`].
#[deprecated = "use `CoordinatorOptions`"]
pub type Options = CoordinatorOptions;

#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
mod tests;
