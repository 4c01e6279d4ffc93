//! Manifests: one file per checkpoint that lists the files it made visible, written once all are visible.
//!
//! A manifest tells a batch reader or a table format which files belong together, and that none is missing.
//! It is JSON, at `_manifests/<checkpoint, 20 digits>-<job>.json` under the sink's folder, so names sort in
//! checkpoint order; folder readers skip names that begin with `_`. The format is frozen: fields may be
//! added, and readers ignore unknown ones.

use std::io::{ErrorKind as IoErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{
    BlockingCommitter, BoxedCommitter, Commit, CommitId, CommitResult, Committed, GlobalCommitter,
    NotCommitted, OnThreads,
};
use flott_schema::{Error, Result};

use super::commit::FileCommittable;
use super::folders::{create_folder, exists, failed, remove_if_there, siblings, sync_folder, unique_token};
use crate::fs::{self, InputFile, OutputFile};

/// The manifest folder, under the sink's folder.
pub const MANIFESTS: &str = "_manifests";
/// The format version.
const VERSION: u32 = 1;

/// The files that became visible with one checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The format version: 1.
    pub version: u32,
    /// Id of the job that wrote the files, 32 hexadecimal digits.
    pub job: String,
    /// The checkpoint; 0 for the whole output of a job without checkpoints.
    pub checkpoint: u64,
    /// The files, sorted.
    pub files: Vec<ManifestFile>,
}

/// A file in a manifest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ManifestFile {
    /// The path relative to the sink's folder; absolute if the file is elsewhere, as after that folder
    /// changed.
    pub path: String,
    /// The file size.
    pub bytes: u64,
}

impl Manifest {
    /// Reads a manifest.
    pub fn read(path: &Path) -> Result<Self> {
        let mut bytes = Vec::new();
        InputFile::open(path)
            .and_then(|mut file| file.read_to_end(&mut bytes))
            .map_err(|error| Error::io(format!("cannot read '{}'", path.display()), error))?;
        serde_json::from_slice(&bytes)
            .map_err(|error| Error::bad_input(format!("'{}' is not a manifest: {error}", path.display())))
    }

    fn to_json(&self) -> Result<Vec<u8>> {
        let mut bytes = serde_json::to_vec_pretty(self)
            .map_err(|error| Error::internal(format!("a manifest cannot be written: {error}")))?;
        bytes.push(b'\n');
        Ok(bytes)
    }
}

/// Renames files, then writes the manifest that lists them.
#[derive(Clone, Debug)]
pub struct ManifestCommitter {
    folder: PathBuf,
}

impl ManifestCommitter {
    /// For the sink that writes to `folder`.
    pub fn new(folder: PathBuf) -> Self {
        ManifestCommitter { folder }
    }

    fn path_of(&self, id: CommitId) -> PathBuf {
        self.folder.join(MANIFESTS).join(format!("{:020}-{}.json", id.checkpoint, id.job))
    }

    /// `again`: an earlier attempt may have completed.
    fn commit_all(&self, id: CommitId, committables: &[FileCommittable], again: bool) -> CommitResult {
        let path = self.path_of(id);
        committables.iter().try_for_each(|committable| committable.try_commit(again).map(drop))?;
        if again && exists(&path)? {
            return Ok(Committed::AlreadyDone);
        }
        let mut files = Vec::with_capacity(committables.len());
        for FileCommittable { finished, .. } in committables {
            match fs::metadata(finished) {
                Ok(metadata) => {
                    files.push(ManifestFile { path: self.relative(finished), bytes: metadata.length })
                }
                // Removed by a consumer that does not wait for manifests.
                Err(error) if error.kind() == IoErrorKind::NotFound => {
                    tracing::warn!(file = %finished.display(), "a file is gone before its manifest was written");
                }
                Err(error) => return Err(failed(finished, error).into()),
            }
        }
        if files.is_empty() {
            return Ok(Committed::Done);
        }
        files.sort();
        let manifest =
            Manifest { version: VERSION, job: id.job.to_string(), checkpoint: id.checkpoint, files };
        write_whole(&path, &manifest.to_json()?)?;
        Ok(Committed::Done)
    }

    fn relative(&self, file: &Path) -> String {
        file.strip_prefix(&self.folder).unwrap_or(file).to_string_lossy().into_owned()
    }
}

/// The name prefix of a commit's in-progress manifests.
fn hidden_start(path: &Path) -> String {
    format!(".{}.inprogress.", path.file_name().unwrap_or_default().to_string_lossy())
}

/// Writes a file atomically and durably.
pub fn write_whole(path: &Path, bytes: &[u8]) -> Result<()> {
    let folder = path.parent().unwrap_or(Path::new(""));
    create_folder(folder)?;
    // Remove the leftovers of a killed attempt.
    siblings(path, &hidden_start(path))?.iter().try_for_each(|left| remove_if_there(left))?;
    let hidden = path.with_file_name(format!("{}{}", hidden_start(path), unique_token()));
    let written = OutputFile::create(&hidden).and_then(|mut file| {
        file.write_all(bytes)?;
        file.sync()
    });
    written.and_then(|()| fs::rename(&hidden, path)).map_err(|error| failed(path, error))?;
    sync_folder(folder)
}

impl GlobalCommitter for ManifestCommitter {
    type Committable = FileCommittable;

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        // Leftovers of a commit that will be retried, or was aborted with its checkpoint.
        let folder = self.folder.join(MANIFESTS);
        let of_job = format!("-{}.json.inprogress.", ctx.task.job);
        let left = siblings(&folder.join("any"), ".")?;
        let left = left.iter().filter(|path| path.to_string_lossy().contains(&of_job));
        left.into_iter().try_for_each(|path| remove_if_there(path))
    }

    fn commit(&mut self, id: CommitId, committables: Vec<FileCommittable>) -> Result<()> {
        self.commit_all(id, &committables, false).map(drop).map_err(NotCommitted::into_error)
    }

    fn commit_restored(&mut self, id: CommitId, committables: Vec<FileCommittable>) -> Result<()> {
        self.commit_all(id, &committables, true).map(drop).map_err(NotCommitted::into_error)
    }

    fn asynchronous(&mut self) -> Option<BoxedCommitter<Vec<FileCommittable>>> {
        Some(BoxedCommitter::new(OnThreads::new(Listing(self.clone()), 1)))
    }
}

/// Commits on a separate thread.
struct Listing(ManifestCommitter);

impl BlockingCommitter for Listing {
    type Committable = Vec<FileCommittable>;

    fn commit(&self, commit: Commit<Vec<FileCommittable>>) -> CommitResult {
        self.0.commit_all(commit.id, &commit.committable, commit.restored || commit.attempt > 1)
    }

    fn describe(&self, files: &Vec<FileCommittable>) -> Option<String> {
        let first = files.first().map(|file| format!(", the first of them '{}',", file.finished.display()));
        Some(format!("{} files{}", files.len(), first.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use flott_schema::ids::JobId;

    use super::*;

    const ID: CommitId = CommitId { job: JobId(0xfeed), checkpoint: 12 };

    fn hidden(folder: &Path, name: &str, content: &str) -> FileCommittable {
        let in_progress = folder.join(format!(".{name}.inprogress.x"));
        create_folder(in_progress.parent().unwrap()).unwrap();
        fs::write(&in_progress, content).unwrap();
        FileCommittable { in_progress, finished: folder.join(name), replace: false, superseded: Vec::new() }
    }

    fn committer(folder: &Path) -> ManifestCommitter {
        ManifestCommitter::new(folder.to_path_buf())
    }

    #[test]
    fn a_manifest_lists_the_files_of_a_checkpoint_in_a_form_that_never_changes() {
        let folder = tempfile::tempdir().unwrap();
        let files = vec![
            hidden(&folder.path().join("user=b"), "part-1", "four"),
            hidden(folder.path(), "part-0", "sixsix"),
        ];
        let mut committer = committer(folder.path());
        GlobalCommitter::commit(&mut committer, ID, files.clone()).unwrap();
        let path =
            folder.path().join("_manifests/00000000000000000012-0000000000000000000000000000feed.json");
        let sample = include_str!("../../samples/manifest_v1.json");
        assert_eq!(fs::read_to_string(&path).unwrap(), sample);
        let manifest = Manifest::read(&path).unwrap();
        assert_eq!((manifest.files[0].path.as_str(), manifest.files[1].bytes), ("part-0", 4));
        for file in &files {
            assert!(file.finished.exists() && !file.in_progress.exists());
        }
        // A later version may add fields.
        let more = sample.replace("\"version\": 1,", "\"version\": 2,\n  \"rows\": 5,");
        fs::write(&path, more).unwrap();
        assert_eq!(Manifest::read(&path).unwrap().files, manifest.files);
    }

    #[test]
    fn a_commit_that_broke_off_is_completed_and_one_that_did_not_is_left_as_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let files = vec![hidden(folder.path(), "part-0", "0"), hidden(folder.path(), "part-1", "1")];
        let mut committer = committer(folder.path());
        let path = committer.path_of(ID);
        // The commit was interrupted between the two files, leaving a partial manifest.
        files[0].commit(false).unwrap();
        create_folder(path.parent().unwrap()).unwrap();
        fs::write(path.with_file_name(format!("{}x", hidden_start(&path))), "{").unwrap();
        committer.commit_restored(ID, files.clone()).unwrap();
        let manifest = Manifest::read(&path).unwrap();
        assert_eq!(manifest.files.len(), 2);
        assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "nothing is left over");
        // A consumer may remove the files; the manifest still lists them.
        fs::remove_file(&files[0].finished).unwrap();
        committer.commit_restored(ID, files.clone()).unwrap();
        assert_eq!(Manifest::read(&path).unwrap(), manifest);
        // Removed files and manifests are not recreated.
        fs::remove_file(&files[1].finished).unwrap();
        fs::remove_file(&path).unwrap();
        committer.commit_restored(ID, files).unwrap();
        assert!(!path.exists());
    }

    #[test]
    fn a_file_that_is_lost_before_its_first_commit_fails_it_without_a_manifest() {
        let folder = tempfile::tempdir().unwrap();
        let files = vec![hidden(folder.path(), "part-0", "0"), hidden(folder.path(), "part-1", "1")];
        fs::remove_file(&files[1].in_progress).unwrap();
        let mut committer = committer(folder.path());
        let error = GlobalCommitter::commit(&mut committer, ID, files).unwrap_err().to_string();
        assert!(error.contains("part-1' is lost"), "{error}");
        assert!(!folder.path().join(MANIFESTS).exists());
    }

    #[test]
    fn opening_removes_what_a_killed_attempt_has_left_and_nothing_of_another_job() {
        let folder = tempfile::tempdir().unwrap();
        let manifests = folder.path().join(MANIFESTS);
        fs::create_dir(&manifests).unwrap();
        let ctx = crate::test_kit::context(0, 1);
        let own = committer(folder.path()).path_of(CommitId { job: ctx.task.job, checkpoint: 3 });
        let other = committer(folder.path()).path_of(ID);
        for path in [&own, &other] {
            fs::write(path.with_file_name(format!("{}x", hidden_start(path))), "{").unwrap();
            fs::write(path, "{}").unwrap();
        }
        committer(folder.path()).open(&ctx).unwrap();
        let left = fs::read_dir(&manifests).unwrap().count();
        assert_eq!(left, 3);
        assert!(own.exists() && !own.with_file_name(format!("{}x", hidden_start(&own))).exists());
    }
}
