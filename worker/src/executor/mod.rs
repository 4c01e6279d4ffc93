//! What runs inside the process of an executor: the job's own program, once it has come to the execution that
//! is meant.
//!
//! * [`environment`]: how a program learns that it is an executor
//! * [`run`]: becomes the executor; never returns
//! * inside: `session` speaks with the worker, `incoming` takes connections that the worker hands over
//!
//! Who may call it: the facade, when a program executes a job. What must never happen here: an executor that
//! outlives its worker, user code on the thread that speaks with the worker.

pub mod environment;
#[cfg(target_os = "linux")]
pub mod incoming;
#[cfg(target_os = "linux")]
mod run;
#[cfg(target_os = "linux")]
mod session;

pub use environment::{Environment, FOLDER_KEY, RuntimeOptions, StorageKeys, environment};
#[cfg(target_os = "linux")]
pub use run::run;
