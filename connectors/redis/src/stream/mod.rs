//! The source of streams. Each is a split, which a thread of its own reads by entry id.
//!
//! It uses no consumer group: the checkpoint alone has the position, and the server keeps nothing for the job.

mod enumerator;
mod fetch;
mod position;
mod reader;
mod scan;
mod source;

pub use scan::StreamScan;
