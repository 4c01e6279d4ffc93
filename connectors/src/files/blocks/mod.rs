//! Shared code for sources of block-based files: Parquet row groups, ORC stripes, Avro containers.
//!
//! Contents: distributing blocks over tasks, resuming inside a block, and bad records, on top of the
//! listing and splits of line-based files. A format locates and decodes blocks: [`BlockFormat`].
//!
//! Callers: the format crates; job authors see [`BlockFiles`] under the formats' names. What must
//! never happen here: knowledge of a format, a block read by two tasks or by none.

mod format;
mod reader;
mod source;
#[cfg(test)]
mod tests;

pub use format::{BlockDecoder, BlockFile, BlockFormat, BlockProgress, Rejects, without_panic};
pub use reader::BlockReader;
pub use source::BlockFiles;
