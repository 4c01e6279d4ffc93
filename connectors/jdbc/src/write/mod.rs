//! The sink. `target` is the table on the server, and `keyed` writes to one with a key: for `atomic`, which commits all
//! such tables of a database together, or for `upsert`, which writes key by key. `marker` keeps earlier attempts out.
//! `mirror` is the target of a pipeline.
//!
//! Appends are exactly once without two-phase commit. Writers (`append`) stage their rows in a table of Flott's own
//! (`log`). When a checkpoint is complete, `commit` moves them: one transaction deletes a staged chunk and appends its
//! rows, so any repetition finds nothing to do.

mod append;
mod atomic;
mod commit;
mod keyed;
mod log;
mod marker;
pub mod mirror;
mod options;
mod sink;
mod target;
mod upsert;

pub use options::TableWrite;
