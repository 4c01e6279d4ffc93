//! Archives of ended jobs: one file per job, in Flink's archive format, so that each project's history server
//! can read the other's files.
//!
//! * `format`: the file format (pure)
//! * [`Shelf`]: the folders, an index of their files, and retention limits
//!
//! Callers: the REST API, which produces the archived responses and serves them. All calls block.
//! Not allowed here: interpreting a response, beyond the job's summary.

mod format;
mod shelf;

pub(crate) use format::Part;
pub use shelf::{Listed, Shelf, ShelfOptions};
