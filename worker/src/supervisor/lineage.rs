//! The names that a worker had in its earlier runs, kept beside its logs.
//!
//! A worker locks its file for as long as it lives. Whoever gets the lock thus knows that the workers named there have ended.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Workers that may share a folder.
const FILES_MAX: u32 = 256;
/// A run may end before it has told the cluster of the one before it.
const NAMES_KEPT: usize = 8;

/// Holds the lock until it is dropped.
pub(super) struct Lineage {
    _file: File,
    pub predecessors: Vec<String>,
}

impl Lineage {
    /// Takes the place of a worker that has ended, or a new one.
    pub fn join(folder: &Path, name: &str) -> io::Result<Self> {
        std::fs::create_dir_all(folder)?;
        for number in 0..FILES_MAX {
            let path = folder.join(format!(".worker-{number}"));
            let mut file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
            if file.try_lock().is_err() {
                continue;
            }
            let mut stored = Vec::new();
            file.read_to_end(&mut stored)?;
            let predecessors: Vec<String> =
                String::from_utf8_lossy(&stored).lines().take(NAMES_KEPT).map(String::from).collect();
            let text = format!("{name}\n{}", predecessors.join("\n"));
            file.write_all_at(text.as_bytes(), 0)?;
            file.set_len(text.len() as u64)?;
            return Ok(Lineage { _file: file, predecessors });
        }
        Err(io::Error::other(format!("none of {FILES_MAX} files can be locked")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_succeeds_only_those_that_have_ended() {
        let folder = tempfile::tempdir().unwrap();
        let join = |name| Lineage::join(folder.path(), name).unwrap();
        // Not by a drop: a process that another test starts may hold a copy of the descriptor for a moment.
        let end = |lineage: Lineage| lineage._file.unlock().unwrap();
        let (first, second) = (join("a"), join("b"));
        assert!(first.predecessors.is_empty() && second.predecessors.is_empty());
        end(second);
        end(join("c"));
        assert_eq!(join("d").predecessors, ["c", "b"]);
    }
}
