//! Pipelines to one server, a cluster, or the master that sentinels name.
//!
//! The crate `redis` has the protocol. Routing is ours, since a sink must know what became of each command.

mod connection;
mod errors;
mod failover;
mod pipeline;
mod restarts;
mod router;
mod server;
mod topology;

pub use errors::{refused, unexpected};
pub use pipeline::Pipeline;
pub use router::{Client, Writer};
pub use server::{MODES, Server};
