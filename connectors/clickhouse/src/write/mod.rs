//! The sink. `sink` has its options, and `plan` decides from the server's table what each change becomes.
//!
//! `rows` encodes changes, and `target` inserts them as a `block` with a random token. Upserts go at once, with a
//! `version`. Appends wait in the checkpoint (`writer`, `commit`), so that a replay has the same bytes and token, and
//! the server drops it. `dedup` finds out whether it will. `mirror` is the target of a pipeline.

mod block;
mod commit;
mod dedup;
mod mirror;
mod options;
mod plan;
mod repeatable;
mod rows;
mod sink;
mod target;
mod version;
mod writer;

pub use mirror::mirror;
pub use options::TableWrite;
