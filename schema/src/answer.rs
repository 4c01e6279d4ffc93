//! Responses to requests for data that only one process has.

use crate::ids::JobId;

/// A piece of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePart {
    /// The bytes from the requested offset; fewer than requested at the end of the file.
    pub bytes: Vec<u8>,
    /// Bytes in the whole file.
    pub size: u64,
}

/// The outcome of a program that a worker ran on request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProgramRun {
    /// The program submitted these jobs.
    Submitted(Vec<JobId>),
    /// Only the plan was requested: Flink's `plan` object as JSON.
    Plan(String),
}
