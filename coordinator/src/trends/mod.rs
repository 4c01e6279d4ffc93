//! In-memory metric history of running jobs: an hour by the second and a day by the minute.
//!
//! * `ring`: a ring buffer of metric rows (pure)
//! * `sample`: builds a row from a job's latest task statistics (pure)
//! * [`Trends`]: the history of all jobs, within a budget
//!
//! Caller: the REST API, which samples while its coordinator leads and serves the history. Must never block.
//! Followers copy the leader's rows, so the history survives an election.

mod ring;
mod sample;
mod table;

pub use ring::Line;
pub use sample::{OF_JOB, OF_VERTEX};
pub use table::{Recent, Trend, Trends};
