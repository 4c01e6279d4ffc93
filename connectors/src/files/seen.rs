//! The files of a watched folder that have been listed, so that each is read once.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::listing::{FileEntry, FolderFilter};

/// The length and the modification time of each. Deleted files are dropped.
#[derive(Default)]
pub(super) struct Seen(pub HashMap<PathBuf, (u64, u128)>);

impl Seen {
    /// Takes in a listing of `root`, and returns the files that are new or have changed.
    pub fn new_files(
        &mut self,
        listed: Vec<FileEntry>,
        root: &Path,
        filter: &FolderFilter,
    ) -> Vec<FileEntry> {
        // Its volume may not be mounted.
        if listed.is_empty() {
            return listed;
        }
        let mut known = std::mem::take(&mut self.0);
        // Those from before the folder moved, or its path was spelled otherwise.
        let mut moved = HashMap::<_, Vec<PathBuf>>::new();
        for (path, state) in known.extract_if(|path, _| !path.starts_with(root)) {
            moved.entry((path.file_name().map(ToOwned::to_owned), state)).or_default().push(path);
        }
        let mut has_moved = |path: &Path, state| {
            let paths = moved.get_mut(&(path.file_name().map(ToOwned::to_owned), state))?;
            let below = path.strip_prefix(root).ok()?;
            // `a` is also the end of `day/a`.
            let matches = paths.iter().enumerate().filter(|(_, former)| former.ends_with(below));
            Some(paths.swap_remove(matches.min_by_key(|(_, former)| former.as_os_str().len())?.0))
        };
        let mut new = Vec::new();
        for entry in listed {
            let state = (entry.length, entry.modified_ns);
            if known.remove(&entry.path) != Some(state) && has_moved(&entry.path, state).is_none() {
                new.push(entry.clone());
            }
            self.0.insert(entry.path, state);
        }
        // A run without the filter must not read these again.
        let mut folders = HashMap::new();
        known.retain(|path, _| {
            let folder = path.parent().unwrap_or(path);
            !*folders.entry(folder.to_path_buf()).or_insert_with(|| filter.reaches(root, folder))
                || !filter.takes_file(root, path)
        });
        self.0.extend(known);
        new
    }
}
