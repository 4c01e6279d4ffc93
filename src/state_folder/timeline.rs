//! Tells a state folder that was put back from a backup. Its newest checkpoint need not be the job's latest, so the job
//! starts a new timeline. Change capture trusts only the checkpoints of the current one.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};

const FILE: &str = "timeline";
/// The file's time of modification. A copy that does not preserve times has another.
const MARK: Duration = Duration::from_secs(1_000_000_000);

/// The name of the timeline on which a job resumes from this manifest. That of an older version's folder is empty.
pub fn resume(folder: &Path, manifest: Option<&Path>) -> io::Result<String> {
    let (path, mark) = (folder.join(FILE), SystemTime::UNIX_EPOCH + MARK);
    let is_marked =
        path.try_exists()?.then(|| path.metadata()?.modified()).transpose()?.map(|time| time == mark);
    // Without a checkpoint, the job may start from any savepoint.
    let is_new = is_marked == Some(false) || manifest.map_or(Ok(true), is_copy_with_times)?;
    if !is_new && is_marked.is_some() {
        return std::fs::read_to_string(path);
    }
    let name = if is_new { super::random_name() } else { String::new() };
    let mut file = File::create(path)?;
    file.write_all(name.as_bytes())?;
    // Where times cannot be set, every start has a new timeline.
    file.set_modified(mark).ok();
    file.sync_all()?;
    Ok(name)
}

/// Only a copy was modified before it was created.
fn is_copy_with_times(file: &Path) -> io::Result<bool> {
    let about = file.metadata()?;
    Ok(about.created().is_ok_and(|created| about.modified().is_ok_and(|modified| modified < created)))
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
        assert_eq!([resumed(), resumed()], ["", ""]);
        let first = resume(folder.path(), None).unwrap();
        assert_eq!((resumed(), first.len()), (first.clone(), 32));
        std::fs::write(folder.path().join(FILE), &first).unwrap();
        let second = resumed();
        assert!(second != first && second == resumed());
    }
}
