//! Flink's REST API v1, served from the coordinator's state.
//!
//! [`Server::start`] serves the port on its own threads; [`RestOptions`], [`Services`], [`ServerHandle`] and
//! [`StartError`] are the public interface. Caller: the `flott` binary. Not allowed here: decisions about
//! jobs, state changes other than through the service's [`crate::Handle`], non-JSON responses where Flink
//! returns JSON, user code.
//!
//! * `table`: every path, built with `entry`; `route`, `router`: routing (pure); `path`: URL parsing
//! * `openapi`: the API description, generated from the table
//! * `server`: threads, port, shutdown; `gate`: middleware for token, origin, deadline and forwarding
//! * `door`: accepting TLS connections; `audit`: the audit log
//! * `origin`: cross-origin checks when there is no token (pure)
//! * `answer`: request handlers; `error`: error responses
//! * `body`: JSON response bodies, built from records (pure)
//! * `metrics`: the values of the metric endpoints, under Flink's names
//! * `disposals`: savepoint disposal requests
//! * `keep`: archives the responses for ended jobs; `archived`: reads them for evicted jobs
//! * `api`: the state shared by all requests; `flames`, `flame_cache`: flame graphs
//! * `sampler`: job metrics over time
//! * `page`: the dashboard's files
//! * `probe`: liveness and readiness probes
//! * `forward`: a follower proxies requests to the leader; `headers`: how it marks them
//! * `endpoint`: the server of the SQL gateway; `worksheet`: proxies the dashboard's requests to it

mod answer;
mod api;
mod archived;
mod audit;
mod body;
mod disposals;
mod door;
#[doc(hidden)]
pub mod endpoint;
mod entry;
mod error;
mod flame_cache;
mod flames;
mod forward;
mod gate;
mod headers;
mod keep;
mod metrics;
mod openapi;
mod options;
mod origin;
mod page;
mod path;
mod prefetching_upgrades;
mod probe;
mod redact;
mod rescales;
mod route;
mod router;
mod sampler;
mod server;
mod services;
mod table;
mod worksheet;

pub use audit::Audit;
pub(crate) use body::checkpoint_metrics;
pub use options::{RestOptions, StartError};
pub use page::DIRECT_PATH;
pub use server::{Server, ServerHandle};
pub use services::Services;

/// The former name of [`RestOptions`].
#[deprecated = "use `RestOptions`"]
pub type Options = RestOptions;

#[cfg(test)]
mod tests;
