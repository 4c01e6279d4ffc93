//! The built-in operators.
//!
//! Contents: one file per operator or family. Callers: the API, which wraps them in factories.
//! Not allowed here: blocking, threads, knowledge of channels.

pub mod async_io;
pub mod basic;
pub mod bounded;
pub mod broadcast;
pub mod co_process;
mod commits;
pub mod factory;
pub mod global_commits;
mod integers;
pub mod interval_join;
mod keyed;
mod keyed_context;
pub mod keyed_process;
pub mod list_state;
pub mod open;
pub mod process;
pub mod reduce;
pub mod reducers;
pub mod sink;
mod sink_waits;
pub mod watermarks;

#[cfg(test)]
mod failure_tests;
