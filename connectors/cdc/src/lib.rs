//! Change capture: what all databases share.
//!
//! A database implements [`Database`]: it reads its options, and captures on a thread. [`connector`] makes a table
//! connector of it. `table` has the options and patterns, `scan` the part in a job's graph, and `source` its one task.
//! A capture decodes into [`Batches`], and hands them to its [`Output`] with the progress that they make. `digest`
//! sums up the rows that were sent, and `kept` holds them for a resync, which is refused during a `replay`.
//! A pipeline reads the log through `follow`, and hears of DDL from a `follower`.
//!
//! Callers: the crates of databases. No protocol belongs here.

mod batches;
mod database;
mod digest;
#[doc(hidden)]
pub mod follow;
mod follower;
mod kept;
mod output;
mod pattern;
mod progress;
mod reader;
mod replay;
mod requests;
mod scan;
mod source;
mod table;

pub use batches::{Batches, Origin, RowChange};
pub use database::{Capture, Database, Problems};
#[doc(hidden)]
pub use follower::{Event, Follower, Handover, LOST_LOG};
pub use output::Output;
pub use pattern::Pattern;
pub use progress::{Progress, decode_progress, encode_progress};
#[doc(hidden)]
pub use requests::{request_files, request_folder};
pub use scan::connector;
#[doc(hidden)]
pub use source::OneSplit;
pub use table::{OPTIONS, Startup, Table};
