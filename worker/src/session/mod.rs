//! A worker's session with the cluster: the connection to the leader, maintained for the worker's lifetime.
//!
//! * [`start`]: a thread that registers, sends heartbeats and reports, receives orders, and searches for the
//!   leader when the connection breaks
//! * [`SessionHandle`]: the interface for the rest of the worker; orders arrive on the receiver that
//!   [`start`] returns
//! * [`WorkerSide`]: coordinator requests other than orders; [`Directory`]: locates coordinators that move
//! * private: `book` (unacknowledged tasks and reports) and `search` (which address to try when) are pure;
//!   `connect` opens a connection, `connected` serves it, `answers` is the object that coordinators call,
//!   `successor` finds the next leader while the last is silent
//!
//! Called by a worker's supervisor. Must never make decisions about a task, or wait indefinitely.

mod answers;
mod book;
mod connect;
mod connected;
mod handle;
mod run;
mod search;
mod side;
mod successor;

pub use flott_schema::answer::{FilePart, ProgramRun};
pub use handle::{SessionEnd, SessionHandle, SessionState};
pub use run::{SessionOptions, start, start_local};
pub use side::{Directory, WorkerSide};

/// The former name of [`SessionOptions`].
#[deprecated = "use `SessionOptions`"]
pub type Options = SessionOptions;

#[cfg(test)]
mod tests;
