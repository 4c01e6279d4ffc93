//! Errors of a coordinator's log.

use std::path::PathBuf;

use flott_schema::error::{Error, ErrorKind};

/// What to do about a log that has lost something.
pub(super) const REBUILD: &str = "If other coordinators have the log, start this one once with --rebuild HOST:PORT, the REST address of \
                                  one of them. Restore the directory from a copy only if it is the only coordinator";

/// Why the log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// A record is corrupt on disk.
    #[error("{record} is damaged: its checksum does not match ({bytes} bytes). {REBUILD}")]
    Damaged {
        record: String,
        /// The record's length.
        bytes: usize,
    },
    /// A record has a valid checksum but cannot be decoded: another version wrote it.
    #[error("{record} cannot be read: {reason}")]
    Unreadable { record: String, reason: String },
    /// A database operation failed.
    #[error("the coordinator's log in '{}': {reason}", .directory.display())]
    Database {
        directory: PathBuf,
        /// The database's error message.
        reason: String,
    },
    /// The directory has a newer or foreign format.
    #[error("'{}' holds the log of another version of Flott (format {found}, this one reads {known})", .directory.display())]
    Format {
        directory: PathBuf,
        /// The directory's format.
        found: String,
        /// The supported format.
        known: u32,
    },
    /// The group has removed this member.
    #[error(
        "the group has removed this coordinator, whose log is in '{}': to add it again, remove that directory and start it with \
         --join", .directory.display()
    )]
    Removed {
        /// The log directory.
        directory: PathBuf,
    },
    /// Another process answers as this member.
    #[error(
        "the coordinator at {address} has the same id, {id:x}, so '{}' is a copy of its directory: a further member starts with \
         an empty one and --join", .directory.display()
    )]
    Duplicate { directory: PathBuf, id: u64, address: String },
    /// The log is shorter than this member has reported, so it may have forgotten votes too.
    #[error(
        "the log in '{}' is stale: it has {entries} entries, but this coordinator has acknowledged {acknowledged}. {REBUILD}",
        .directory.display()
    )]
    Stale { directory: PathBuf, entries: u64, acknowledged: u64 },
    /// The group configuration is invalid.
    #[error("coordinator.members: {0}")]
    Members(String),
    /// The metadata copy is unreadable. Starting without it could lose the jobs permanently, or create a
    /// second leader.
    #[error(
        "the copy of the cluster's metadata cannot be read (high-availability.storageDir): {0}; to begin without it, use another \
         high-availability.cluster-id"
    )]
    Copy(String),
    /// Another coordinator has recovered from the copy since this one last led.
    #[error(
        "another coordinator has taken over from the copy of this cluster's metadata, so the log in '{}' is stale: remove that \
         directory; a coordinator that starts with an empty one takes over when the other one has ended", .directory.display()
    )]
    Succeeded {
        /// The log directory.
        directory: PathBuf,
    },
    /// The cluster that wrote the copy is still running.
    #[error(
        "the coordinator at {address} leads the cluster whose metadata are in high-availability.storageDir: stop it first, or use another \
         high-availability.cluster-id"
    )]
    Led {
        /// The leader's control address.
        address: String,
    },
    /// openraft has stopped.
    #[error("the group of coordinators: {0}")]
    Raft(String),
}

impl JournalError {
    /// Converts to the error type shared between crates.
    pub fn into_error(self) -> Error {
        let kind = match &self {
            JournalError::Members(_)
            | JournalError::Removed { .. }
            | JournalError::Duplicate { .. }
            | JournalError::Stale { .. }
            | JournalError::Succeeded { .. }
            | JournalError::Led { .. } => ErrorKind::Configuration,
            _ => ErrorKind::Io,
        };
        Error::from(self).with_kind(kind)
    }
}
