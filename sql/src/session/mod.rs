//! Runs statements against catalogs and settings.

mod checkpoints;
mod cluster;
mod dispatch;
mod jobs;
mod limit;
mod ready;
mod state;

pub(crate) use ready::{ReadyJob, is_client};
pub use state::Session;
pub(crate) use state::on_large_stack;
