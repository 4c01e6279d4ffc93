//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! The task runtime, which executors and the embedded cluster share.
//!
//! Contains slots (threads), subtask actors, the pump that drives a task, input gates and channels, spooled
//! results, split enumerators, snapshots, the exchange with other executors, and the service that deploys and
//! cancels tasks on the coordinator's orders. Called by executors and the embedded cluster. Must never make
//! decisions about a job, depend on particular operators, spawn processes or use RPC.

pub mod channel;
pub mod clock;
mod credit;
mod debloat;
pub mod enumerator;
pub mod exchange;
pub mod frame;
pub mod gate;
mod key_sample;
pub mod leftovers;
mod links;
pub mod memory;
pub mod metrics;
pub mod open_files;
mod options;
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
pub use options::WorkerOptions;
#[allow(deprecated)]
pub use service::Options;
pub use service::{Worker, WorkerHandle};

pub use state::folder_of as state_folder_of;
