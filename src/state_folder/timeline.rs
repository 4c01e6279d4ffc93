//! Tells a state folder that was put back from a backup. Its newest checkpoint need not be the job's latest, so the job
//! starts a new timeline. Change capture trusts only the checkpoints of the current one.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

const FILE: &str = "timeline";
/// The file's time of modification. A copy that does not preserve times has another.
const MARK: Duration = Duration::from_secs(1_000_000_000);
/// For file systems without times of creation. A manifest's inode last changes when it is renamed.
const RENAMED_WITHIN_SECONDS: i64 = 10;

/// The name of the timeline on which a job resumes from this manifest.
pub fn resume(folder: &Path, manifest: Option<&Path>) -> io::Result<String> {
    let (path, mark) = (folder.join(FILE), SystemTime::UNIX_EPOCH + MARK);
    let is_marked = path.try_exists()? && path.metadata()?.modified()? == mark;
    // Without a checkpoint, the job may start from any savepoint.
    if is_marked && !manifest.map_or(Ok(true), is_copy_with_times)? {
        return std::fs::read_to_string(path);
    }
    let (name, mut file) = (super::random_name(), File::create(path)?);
    file.write_all(name.as_bytes())?;
    // Where times cannot be set, every start has a new timeline.
    file.set_modified(mark).ok();
    file.sync_all()?;
    Ok(name)
}

/// Only a copy was modified before it was created.
fn is_copy_with_times(file: &Path) -> io::Result<bool> {
    let about = file.metadata()?;
    match about.created() {
        Ok(created) => Ok(about.modified()? < created),
        Err(_) => Ok(about.ctime() > about.mtime() + RENAMED_WITHIN_SECONDS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_copy_or_a_start_without_a_checkpoint_has_a_new_timeline() {
        let folder = tempfile::tempdir().unwrap();
        let manifest = folder.path().join("manifest");
        let resumed = || resume(folder.path(), Some(&manifest)).unwrap();
        File::create(&manifest).unwrap();
        let earlier = resumed();
        let first = resume(folder.path(), None).unwrap();
        assert!(first != earlier && first == resumed());
        std::fs::write(folder.path().join(FILE), &first).unwrap();
        let second = resumed();
        assert!(second != first && second == resumed());
    }
}
