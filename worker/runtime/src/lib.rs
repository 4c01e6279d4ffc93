//! The task runtime, which executors and the embedded cluster share.
//!
//! What lives here: slots (threads), subtask actors, the pump that drives a task, input gates and channels, spooled results, split enumerators,
//! snapshots, the exchange with other executors, and the service that deploys and cancels tasks on the coordinator's orders. Who may call it: an executor
//! and the embedded cluster. What must never happen here: a decision about a job, knowledge of particular operators, a child process, RPC.

pub mod channel;
pub mod clock;
pub mod enumerator;
pub mod exchange;
pub mod frame;
pub mod gate;
pub mod leftovers;
mod links;
pub mod metrics;
pub mod open_files;
pub mod overtaking;
pub mod pace;
pub mod panics;
pub mod pump;
mod queue_meter;
pub mod service;
pub mod slot;
pub mod snapshots;
pub mod spool;
pub mod stacks;
mod state;
pub mod subtask;
pub mod wiring;

pub use metrics::{JobMetrics, TaskMetrics};
pub use service::{Options, Worker, WorkerHandle};
