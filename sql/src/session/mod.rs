//! Runs statements against catalogs and settings.

mod cluster;
mod dispatch;
mod jobs;
mod limit;
mod ready;
mod state;

pub(crate) use dispatch::unsupported;
pub(crate) use jobs::is_client;
pub(crate) use ready::ReadyJob;
pub use state::Session;
pub(crate) use state::on_large_stack;
