//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Runs users' Python and Java functions in child processes.
//!
//! Each thread of a job has at most one child for each language, which serves all its functions. Whole batches travel
//! over pipes as Arrow's IPC messages. The children's programs are in `python/` and `java/`, and are embedded as source.

mod attached;
mod cache;
mod child;
mod hosts;
mod instance;
mod launch;
mod settings;
mod signature;
mod wire;

pub use attached::local_path;
pub use hosts::{Descriptions, Hosted, Hosts};
pub use settings::Settings;
pub use signature::{Signature, choose, parse_type};
