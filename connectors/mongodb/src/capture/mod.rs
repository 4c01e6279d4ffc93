//! The connector `mongodb-cdc`: a snapshot in chunks, and one change stream.
//!
//! `session` reads both in turn, and `progress` decides which changes a chunk already holds. `connector` fits Flink's
//! options to `flott_cdc`, which has the source, the batches and the checkpoints.

mod changes;
mod connector;
mod history;
mod moves;
mod names;
mod options;
mod progress;
mod session;
mod start;
mod stream;

pub use connector::cdc;
