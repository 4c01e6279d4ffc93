//! Makes finished files visible.

use std::io::ErrorKind as IoErrorKind;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use flott_dataflow::sink::{
    BlockingCommitter, BoxedCommitter, Commit, CommitResult, Committed, Committer, NotCommitted, OnThreads,
};
use flott_schema::{Error, ErrorKind, Result};

use super::folders::{exists, failed, remove_if_there, sync_folder};
use crate::fs::{self};

/// The hidden and final paths of a finished file. Stored in snapshots; the format is frozen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileCommittable {
    /// The hidden path.
    pub in_progress: PathBuf,
    /// The final path, in the same folder.
    pub finished: PathBuf,
    /// Whether it may replace a file.
    pub replace: bool,
    /// Hidden files that the commit makes obsolete.
    pub superseded: Vec<PathBuf>,
}

impl FileCommittable {
    /// Renames the file durably. An already renamed file is left alone. A missing file is an error unless it
    /// `may_be_gone`: committed earlier, and since removed by a consumer.
    pub fn commit(&self, may_be_gone: bool) -> Result<()> {
        self.try_commit(may_be_gone).map(drop).map_err(NotCommitted::into_error)
    }

    /// Like `commit`, but reports whether a retry may help.
    pub fn try_commit(&self, may_be_gone: bool) -> CommitResult {
        let FileCommittable { in_progress, finished, replace, superseded } = self;
        if !replace && exists(finished)? && exists(in_progress)? {
            // An earlier attempt has copied the object and not deleted it yet.
            if may_be_gone
                && fs::is_object(finished)
                && fs::are_equal(in_progress, finished).map_err(|error| failed(finished, error))?
            {
                remove_if_there(in_progress)?;
                return Ok(Committed::AlreadyDone);
            }
            return Err(never(format!(
                "'{}' already exists and will not be overwritten; do two jobs write to one folder? The new file is '{}'",
                finished.display(),
                in_progress.display()
            )));
        }
        flott_faults::write("sink.rename").map_err(|error| failed(finished, error))?;
        let committed = match fs::rename(in_progress, finished) {
            Ok(()) => {
                flott_faults::point("sink.renamed");
                Committed::Done
            }
            Err(error) if error.kind() == IoErrorKind::NotFound => {
                if !exists(finished)? {
                    self.check_gone(may_be_gone)?;
                    return Ok(Committed::AlreadyDone);
                }
                Committed::AlreadyDone
            }
            Err(error) => return Err(failed(finished, error).into()),
        };
        // Sync on a retry too: the earlier attempt may have failed here.
        finished.parent().map_or(Ok(()), sync_folder)?;
        superseded.iter().try_for_each(|path| remove_if_there(path))?;
        Ok(committed)
    }

    /// Neither path exists: an error, unless the file was committed and then removed.
    fn check_gone(&self, may_be_gone: bool) -> std::result::Result<(), NotCommitted> {
        let FileCommittable { in_progress, finished, superseded, .. } = self;
        // Consumers do not remove the folder: a missing one is on another machine, or not mounted.
        let folder =
            finished.parent().filter(|folder| !folder.as_os_str().is_empty() && !fs::is_object(folder));
        let is_elsewhere = folder.map_or(Ok(false), |folder| exists(folder).map(|there| !there))?;
        if may_be_gone && !is_elsewhere {
            tracing::warn!(file = %finished.display(), "a file of the snapshot is neither pending nor finished; \
                assuming it was committed and moved since");
            return Ok(superseded.iter().try_for_each(|path| remove_if_there(path))?);
        }
        Err(never(format!(
            "'{}' is lost: '{}', which was to get that name, no longer exists; do all workers see that folder, and who else \
             removes files there?",
            finished.display(),
            in_progress.display()
        )))
    }
}

fn never(message: String) -> NotCommitted {
    NotCommitted::for_good(Error::new(ErrorKind::Io, message))
}

/// Rename threads per task: a rename blocks on the disk.
const THREADS: usize = 4;

/// Commits files by renaming them.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileCommitter;

impl Committer for FileCommitter {
    type Committable = FileCommittable;

    fn commit(&mut self, committables: Vec<FileCommittable>) -> Result<()> {
        committables.iter().try_for_each(|committable| committable.commit(false))
    }

    fn commit_restored(&mut self, committables: Vec<FileCommittable>) -> Result<()> {
        committables.iter().try_for_each(|committable| committable.commit(true))
    }

    fn asynchronous(&mut self) -> Option<BoxedCommitter<FileCommittable>> {
        Some(BoxedCommitter::new(OnThreads::new(Renaming, THREADS)))
    }
}

/// Commits files on a separate thread.
struct Renaming;

impl BlockingCommitter for Renaming {
    type Committable = FileCommittable;

    fn commit(&self, commit: Commit<FileCommittable>) -> CommitResult {
        // An earlier attempt may have made the file visible briefly.
        commit.committable.try_commit(commit.restored || commit.attempt > 1)
    }

    /// Writers remove orphaned hidden files.
    fn restored_first(&self) -> bool {
        true
    }

    fn describe(&self, committable: &FileCommittable) -> Option<String> {
        Some(format!("file '{}'", committable.finished.display()))
    }
}
