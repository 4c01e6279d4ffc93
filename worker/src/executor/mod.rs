//! The code that runs in an executor: the job's own program, once it reaches the selected execution.
//!
//! * [`environment`]: how a program detects that it is an executor
//! * [`run`]: becomes the executor; never returns
//! * [`result`]: what a job keeps for its client to fetch
//! * private: `session` talks to the worker, `incoming` receives connections that the worker hands over
//!
//! Called by the facade when a program executes a job. An executor must never outlive its worker, or run user
//! code on the thread that talks to the worker.

pub mod environment;
#[cfg(target_os = "linux")]
pub mod incoming;
pub mod result;
#[cfg(target_os = "linux")]
mod rows;
mod run;
#[cfg(target_os = "linux")]
mod session;

pub use environment::{Environment, FOLDER_KEY, RuntimeOptions, StorageKeys, environment};
#[cfg(target_os = "linux")]
pub use run::{run, run_with};

/// The bytes of state memory for each slot of an executor whose job sets none. Older workers do not set it.
pub const SLOT_STATE_VARIABLE: &str = "FLOTT_SLOT_STATE_BYTES";
