//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! The worker process and its executors.
//!
//! Contains the [`session`] with the leader, the `supervisor` that starts one process per job, and the
//! [`executor`] that runs the task runtime (`flott-runtime`) in that process. Called by the `flott` command
//! and by programs started as executors. Must never make decisions about a job, or handle records in the
//! worker process.

pub mod executor;
#[cfg(target_os = "linux")]
pub mod fd_passing;
pub mod rotate;
pub mod session;
#[cfg(target_os = "linux")]
pub mod supervisor;

// Re-exports the task runtime under its released paths.
#[doc(hidden)]
pub use flott_runtime::*;
