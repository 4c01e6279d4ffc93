//! The files of a watched folder that have been listed, so that each is read once.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::following::{Assigned, identity};
use super::listing::{FileEntry, FolderFilter};

pub(super) struct Known {
    /// The length and the modification time, as listed.
    pub stamp: (u64, u128),
    /// Only a source that follows appends has it.
    pub assigned: Option<Assigned>,
}

/// Deleted files are dropped.
#[derive(Default)]
pub(super) struct Seen(pub HashMap<PathBuf, Known>);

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
        let mut moved = HashMap::<_, Vec<(PathBuf, Known)>>::new();
        for (path, file) in known.extract_if(|path, _| !path.starts_with(root)) {
            moved
                .entry((path.file_name().map(ToOwned::to_owned), file.stamp))
                .or_default()
                .push((path, file));
        }
        let mut before_move = |path: &Path, stamp| {
            let files = moved.get_mut(&(path.file_name().map(ToOwned::to_owned), stamp))?;
            let below = path.strip_prefix(root).ok()?;
            // `a` is also the end of `day/a`.
            let matches = files.iter().enumerate().filter(|(_, (former, _))| former.ends_with(below));
            Some(files.swap_remove(matches.min_by_key(|(_, (former, _))| former.as_os_str().len())?.0).1)
        };
        let mut new = Vec::new();
        for entry in listed {
            let stamp = (entry.length, entry.modified_ns);
            let former = known.remove(&entry.path).or_else(|| before_move(&entry.path, stamp));
            if former.as_ref().is_none_or(|former| former.stamp != stamp) {
                new.push(entry.clone());
            }
            self.0.insert(entry.path, Known { stamp, assigned: former.and_then(|former| former.assigned) });
        }
        // A run without the filter must not read these again.
        let mut folders = HashMap::new();
        self.0.extend(known.extract_if(|path, _| {
            let folder = path.parent().unwrap_or(path);
            !*folders.entry(folder.to_path_buf()).or_insert_with(|| filter.reaches(root, folder))
                || !filter.takes_file(root, path)
        }));
        let gone = known.into_values().chain(moved.into_values().flatten().map(|(_, file)| file));
        self.follow_renames(&mut new, gone.filter_map(|file| file.assigned));
        new
    }

    /// Moves what was read of a file to its new name. Such files come first, since the rest of a rotated log precedes its successor.
    fn follow_renames(&mut self, new: &mut [FileEntry], gone: impl Iterator<Item = Assigned>) {
        let changed =
            new.iter().filter_map(|entry| Some((Some(&entry.path), self.0.get(&entry.path)?.assigned?)));
        let by_identity =
            |(path, file): (Option<&PathBuf>, Assigned)| Some((file.identity?, (path.cloned(), file)));
        let mut former: HashMap<_, _> =
            gone.map(|file| (None, file)).chain(changed).filter_map(by_identity).collect();
        let mut renamed = HashMap::new();
        for entry in new.iter() {
            let found = (!former.is_empty()).then(|| former.remove(&identity(&entry.path)?)).flatten();
            if let Some((from, file)) = found.filter(|(from, _)| from.as_ref() != Some(&entry.path)) {
                from.and_then(|from| self.0.get_mut(&from)).into_iter().for_each(|left| left.assigned = None);
                renamed.insert(entry.path.clone(), file);
            }
        }
        new.sort_by_key(|entry| !renamed.contains_key(&entry.path));
        for (path, file) in renamed {
            self.0.entry(path).and_modify(|known| known.assigned = Some(file));
        }
    }
}
