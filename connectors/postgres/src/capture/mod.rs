//! `postgres-cdc`: a snapshot in chunks, then the log of a replication slot.
//!
//! `session` leads through the steps. `catalog` reads the tables, `check` finds what is missing, and `publication` and
//! `slot` prepare the server. `snapshot` reads chunks of a `key`. `log` reads the stream, `pgoutput` parses its messages,
//! and `changes` turns them into rows by the `layout` of their table. `progress` is what checkpoints hold, with the `chunks`
//! that were read. `ghosts` removes what a failed attempt has left in sinks. `reselect` reads large values that the log lacks.
//! `watch` looks for what the log does not show. If a table's `fingerprint` changes, `verify` compares its rows with those sent.
//! `unseen` waits for commits that queries do not see yet. `follow` describes the database to a pipeline, whose next
//! capture reads the stream's `tape` again.
//!
//! A change is dropped if its transaction is visible in the snapshot that read its key. The slot is confirmed only up to
//! a completed checkpoint.

mod catalog;
mod changes;
mod check;
mod chunks;
mod connector;
mod fingerprint;
mod follow;
mod ghosts;
mod key;
mod layout;
mod log;
mod options;
mod order;
pub mod pgoutput;
mod progress;
mod publication;
mod reselect;
mod session;
mod slot;
mod snapshot;
mod tape;
mod unseen;
mod verify;
mod watch;

pub use connector::cdc;
pub use follow::upstream;
