//! The cluster's programs: the files, and the events that record them.

use flott_schema::error::Result;
use flott_schema::job::ProgramDigest;

use super::error::ProgramError;
use super::files::Upload;
use super::files::{Programs, StoredProgram};
use crate::journal::Role;
use crate::service::{CoordinatorError, Handle};

/// Stores, lists and removes programs for the whole group. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Library {
    files: Programs,
    handle: Handle,
}

impl Library {
    /// Creates the library of the coordinator behind `handle`.
    pub fn new(files: Programs, handle: Handle) -> Self {
        Library { files, handle }
    }

    /// The files of this coordinator.
    pub fn files(&self) -> &Programs {
        &self.files
    }

    /// Starts an upload, which [`Library::add`] completes. A follower refuses before any data is sent.
    pub fn upload(&self) -> Result<Upload> {
        match self.handle.role() {
            Role::Leader { .. } => self.files.upload().map_err(ProgramError::into_error),
            Role::Follower { leader } => Err(CoordinatorError::NotLeader { leader }.into_error()),
        }
    }

    /// Completes an upload. On return jobs may use the program, even if this coordinator is lost.
    pub async fn add(
        &self,
        upload: Upload,
        name: String,
        expected: Option<ProgramDigest>,
    ) -> Result<StoredProgram> {
        let stored = upload.finish(&self.files, expected).await.map_err(ProgramError::into_error)?;
        self.files.replicate(stored.digest).await.map_err(ProgramError::into_error)?;
        let committed = self.handle.program_stored(stored.digest, name, stored.size_bytes).await;
        committed.map_err(CoordinatorError::into_error)?;
        Ok(stored)
    }

    /// Unlists a program and returns whether it was listed. Refused while an open job needs it. A later sweep
    /// deletes the file.
    pub async fn remove(&self, digest: ProgramDigest) -> Result<bool> {
        match self.handle.remove_program(digest).await {
            Ok(()) => Ok(true),
            Err(CoordinatorError::UnknownProgram(_)) => Ok(false),
            Err(error) => Err(error.into_error()),
        }
    }
}
