//! Errors of the program store.

use std::path::PathBuf;

use flott_schema::error::{Error, ErrorKind};
use flott_schema::job::ProgramDigest;

/// Why a program could not be stored or found.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    /// The program is not stored.
    #[error("there is no program {0}; upload it first")]
    Unknown(ProgramDigest),
    /// The program exceeds the size limit.
    #[error("the program is larger than {max_bytes} bytes, the limit (coordinator.programs.max-size)")]
    TooLarge { max_bytes: u64 },
    /// The file was truncated or altered in transit.
    #[error("the program's SHA-256 is {found}, not {expected}; upload it again")]
    WrongDigest {
        /// The declared digest.
        expected: ProgramDigest,
        /// The digest of the received bytes.
        found: ProgramDigest,
    },
    /// Parts arrived out of order.
    #[error("a part of program {digest} begins at {offset}, but {expected} bytes were received")]
    OutOfOrder {
        digest: ProgramDigest,
        /// Where the part begins.
        offset: u64,
        /// The expected offset.
        expected: u64,
    },
    /// A disk operation failed.
    #[error("'{}': {reason}", .path.display())]
    Disk { path: PathBuf, reason: std::io::Error },
    /// Too few coordinators have the program to survive the loss of one.
    #[error("only {stored} of {members} coordinators could store program {digest}: {reason}")]
    NoMajority {
        digest: ProgramDigest,
        /// Members that have the program.
        stored: usize,
        /// Members in the group.
        members: usize,
        /// Why one of the others lacks the program.
        reason: String,
    },
}

impl ProgramError {
    /// The error kind, which indicates who can act on it.
    pub fn kind(&self) -> ErrorKind {
        match self {
            ProgramError::Unknown(_)
            | ProgramError::TooLarge { .. }
            | ProgramError::WrongDigest { .. }
            | ProgramError::OutOfOrder { .. } => ErrorKind::BadInput,
            ProgramError::Disk { .. } | ProgramError::NoMajority { .. } => ErrorKind::Io,
        }
    }

    /// Converts to the error type shared between crates.
    pub fn into_error(self) -> Error {
        let kind = self.kind();
        Error::from(self).with_kind(kind)
    }
}
