//! The worker process and its executors.
//!
//! What lives here: the [`session`] with the leading coordinator, the `supervisor` that starts one process per job, and the [`executor`] that runs the
//! task runtime (`flott-runtime`) in that process. Who may call it: the `flott` command, and a program that is started as an executor. What must never
//! happen here: a decision about a job, or a record in the worker process.

pub mod executor;
#[cfg(target_os = "linux")]
pub mod fd_passing;
pub mod rotate;
pub mod session;
#[cfg(target_os = "linux")]
pub mod supervisor;

// Released paths of the task runtime.
#[doc(hidden)]
pub use flott_runtime::*;
