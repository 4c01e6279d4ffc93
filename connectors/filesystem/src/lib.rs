//! Files and folders as tables: the connector `filesystem`, and the base of tables in a [`warehouse`].
//!
//! `source` finds files under a path and `listed` through a metastore; `decode` reads them for both. `sink` commits with
//! each checkpoint, and `whole` once at the end. Both merge small files through `compaction`.

mod commit;
mod compaction;
mod connector;
mod cut;
mod decode;
mod encode;
mod guess;
mod infer;
mod late;
mod lines;
mod listed;
mod partitions;
mod pattern;
mod policy;
mod runtime_filters;
mod sink;
mod source;
mod statistics;
mod table;
mod target;
#[cfg(test)]
mod tests;
pub mod warehouse;
mod whole;
mod writer;
mod writing;

pub use connector::{Filesystem, filesystem};
pub use infer::infer;
