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

/// A piece of the result that a job keeps for its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultPiece {
    /// Bytes in a format that the program chooses.
    pub bytes: Vec<u8>,
    /// The token of the next piece. Fetching it acknowledges this one.
    pub next: u64,
    /// Whether the result ends with this piece.
    pub is_last: bool,
}

impl ResultPiece {
    /// A piece without bytes at `token`.
    pub fn empty(token: u64) -> Self {
        ResultPiece { bytes: Vec::new(), next: token, is_last: false }
    }

    /// Whether this is the piece at `token`. An executor answers a wrong token with an empty piece elsewhere.
    pub fn starts_at(&self, token: u64) -> bool {
        self.next.checked_sub(self.bytes.len() as u64 + u64::from(self.is_last)) == Some(token)
    }
}
