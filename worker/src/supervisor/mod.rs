//! A worker process: starts executors for jobs and provides their services.
//!
//! * [`run`](run()): a whole worker process, as its configuration describes it ([`WorkerProcess`])
//! * [`service`]: the loop, orders in and reports out; [`machine`]: its decisions, without processes, sockets
//!   or clock
//! * [`child`]: an executor's process; [`output`]: its stdout and stderr; [`limits`]: its memory limit
//! * [`program_cache`]: the programs on disk; [`clients`]: programs that are run to submit their jobs
//! * [`control_socket`], [`links`]: connections to the executors; [`data_port`]: connections between
//!   executors of the cluster
//! * `metrics_port`: the Prometheus endpoint; `prometheus`: its format
//! * [`statistics`]: heartbeat statistics; [`logs`]: log file access; [`rotate`]: log rotation; [`old_logs`]:
//!   log cleanup
//!
//! Called by `flott worker`; other processes also use the log modules. Must never run user code, handle
//! records, make decisions about a job, or let an executor outlive the worker. Everything except statistics,
//! log files and executor output runs on one thread, which never blocks on a disk or an executor.

pub mod child;
pub mod clients;
pub mod control_socket;
pub mod data_port;
mod event;
mod inspect;
pub mod limits;
mod lineage;
pub mod links;
pub mod logs;
pub mod machine;
mod metrics_port;
pub mod old_logs;
pub mod output;
mod process;
pub mod program_cache;
mod prometheus;
pub mod service;
mod side;
mod state_folders;
pub mod statistics;

pub use crate::rotate;
pub use process::{WorkerProcess, run, run_granting};
#[allow(deprecated)]
pub use service::Options;
pub use service::{Supervisor, SupervisorOptions};
