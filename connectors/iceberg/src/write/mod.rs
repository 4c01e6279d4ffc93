//! Writes rows to a table.
//!
//! Each task of the `sink` turns its changes into files (`task`, `files`, `parquet`, `metrics`). One `committer` makes a
//! snapshot of each checkpoint's files. `upsert` finds the rows that they replace, and `overwrite` the files. `rewrite`
//! serves compactions, and `mirror` pipelines.

mod committer;
mod drain;
mod files;
mod metrics;
mod mirror;
mod overwrite;
mod parquet;
mod rewrite;
mod settings;
mod sink;
mod task;
mod upsert;

pub(crate) use self::parquet::{CODECS, Overrides};
pub(crate) use drain::NoDrain;
#[cfg(test)]
pub(crate) use files::{Files, write_deletes};
pub use mirror::mirror;
pub(crate) use rewrite::{Rewritten, rewrite};
pub(crate) use settings::{Mode, Writing};
pub(crate) use sink::TableSink;
