//! The connector `mysql-cdc`: a table's rows, then its changes, as one exact changelog.
//!
//! One thread reads the `log` for all tables, and decides what is sent. While a table's `snapshot` runs, other threads read
//! its chunks. `binlog` decodes bytes and `schema` statements; neither does I/O. `progress` is what checkpoints hold.
//! Each `session` starts from the progress that was last sent, so a reconnect is like a restore.
//! `follow` describes the server to a pipeline.
//!
//! Callers: the registry of connectors. Nothing here writes to the server, or takes a lock.

mod binlog;
mod catalog;
mod charsets;
mod check;
mod connector;
mod dump;
mod follow;
mod history;
mod log;
mod options;
mod progress;
mod schema;
mod server;
mod session;
mod snapshot;
mod start;
mod zone;

pub use connector::cdc;
pub use follow::upstream;
