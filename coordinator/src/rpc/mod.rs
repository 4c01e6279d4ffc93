//! The control port: where workers and other coordinators call this coordinator.
//!
//! * [`start`] binds the port and serves it on its own thread, with [`RpcOptions`]; [`RpcHandle`] stops it and
//!   queries workers
//! * [`RpcLink`]: delivers the service's orders to registered workers
//! * [`LiveStats`]: statistics from heartbeats
//! * [`ReadProgram`]: reads parts of stored programs
//! * internal: `connection` (one caller), `guard` (limits before admission), `cluster` (the RPC interfaces),
//!   `session` (a registered worker), `refusals` (rejected callers), `listener` (the thread), `server` and
//!   `caller` (the state of the port and of one connection)
//!
//! Caller: the coordinator process, which wires service and port together. Not allowed here: decisions about
//! jobs, job records, calls that can hang forever.

mod caller;
mod cluster;
mod connection;
mod guard;
mod handle;
pub(crate) mod hosts;
mod link;
mod listener;
mod refusals;
mod server;
mod session;
mod stats;

pub use handle::RpcHandle;
pub use link::RpcLink;
pub use listener::{Parts, serve_connections, start};
pub use server::{ReadProgram, RpcOptions};
pub use stats::LiveStats;

/// The former name of [`RpcOptions`].
#[deprecated = "use `RpcOptions`"]
pub type Options = RpcOptions;

#[cfg(test)]
mod tests;
