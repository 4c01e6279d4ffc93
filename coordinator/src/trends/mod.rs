//! How the numbers of running jobs went: an hour in seconds and a day in minutes, in memory.
//!
//! * `ring`: rows of numbers by time (pure)
//! * `sample`: a row, made of what the tasks of a job told last (pure)
//! * [`Trends`]: those of all jobs, within a budget
//!
//! Who may call it: the REST API, which samples while its coordinator leads, and shows them. What must never happen here: a wait.
//! Followers copy the leader's rows, so the history survives an election.

mod ring;
mod sample;
mod table;

pub use ring::Line;
pub use sample::{OF_JOB, OF_VERTEX};
pub use table::{Recent, Trend, Trends};
