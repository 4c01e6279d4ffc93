//! A client of a cluster's REST API.
//!
//! * [`Addresses`]: coordinator addresses; any of them can serve a request
//! * [`Client`]: requests with timeouts, retried on the next coordinator if one is unreachable
//! * [`views`]: response types; `jobs`: job lookup by id prefix
//! * [`logs`]: the output of a job's processes
//! * [`metrics`]: vertex metrics
//! * [`snapshots`]: checkpoints, savepoints and parallelism of running jobs
//! * `upload`: streaming program uploads; `tls`: trust settings
//!
//! Used by the command line, self-submitting programs and tests. Must never send a request without a timeout,
//! or make decisions about a job.

mod addresses;
mod error;
mod jobs;
pub mod logs;
pub mod metrics;
#[cfg(test)]
mod server_tests;
pub mod snapshots;
mod tls;
mod transport;
#[doc(hidden)]
pub mod upgrades;
mod upload;
pub mod views;

pub use addresses::{Addresses, COORDINATOR_VARIABLE};
pub use error::ClientError;
pub use transport::Client;
