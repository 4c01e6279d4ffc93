//! The files of a watched folder that have been listed, so that each is read once.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::following::{Assigned, identity};
use super::listing::{FileEntry, FolderFilter};

pub(super) struct Known {
    /// The length and the modification time, as listed.
    pub stamp: (u64, u128),
    /// Only a source that follows appends has it.
    pub assigned: Option<Assigned>,
    /// Whether a listing has found no file at all.
    pub was_absent: bool,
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
            self.0.values_mut().for_each(|known| known.was_absent = true);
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
            let is_same = |former: &Known| {
                !former.was_absent
                    || former.stamp == stamp
                    || former.assigned.and_then(|file| file.identity) == identity(&entry.path)
            };
            let assigned = former.filter(is_same).and_then(|former| former.assigned);
            self.0.insert(entry.path, Known { stamp, assigned, was_absent: false });
        }
        // A run without the filter must not read these again.
        let mut folders = HashMap::new();
        self.0.extend(known.extract_if(|path, _| {
            let folder = path.parent().unwrap_or(path);
            !*folders.entry(folder.to_path_buf()).or_insert_with(|| filter.reaches(root, folder))
                || !filter.takes_file(root, path)
        }));
        let gone = known.into_iter().chain(moved.into_values().flatten());
        self.follow_renames(&mut new, gone.filter_map(|(path, file)| Some((path, file.assigned?))));
        new
    }

    /// Moves what was read of a file to its new name. Such files come first, since the rest of a rotated log precedes its successor.
    fn follow_renames(&mut self, new: &mut [FileEntry], gone: impl Iterator<Item = (PathBuf, Assigned)>) {
        let changed =
            new.iter().filter_map(|entry| Some((entry.path.clone(), self.0.get(&entry.path)?.assigned?)));
        let mut former =
            HashMap::<_, _>::from_iter(gone.chain(changed).filter_map(|file| Some((file.1.identity?, file))));
        let mut renamed = HashMap::new();
        for entry in new.iter() {
            let found = (!former.is_empty()).then(|| former.remove(&identity(&entry.path)?)).flatten();
            let is_renamed = |from: &Path| from != entry.path && partition(from).eq(partition(&entry.path));
            if let Some((from, file)) = found.filter(|(from, _)| is_renamed(from)) {
                self.0.entry(from).and_modify(|left| left.assigned = None);
                renamed.insert(entry.path.clone(), file);
            }
        }
        new.sort_by_key(|entry| !renamed.contains_key(&entry.path));
        for (path, file) in renamed {
            self.0.entry(path).and_modify(|known| known.assigned = Some(file));
        }
    }
}

/// The folders such as `day=1`, whose values are part of a file's rows.
fn partition(file: &Path) -> impl Iterator<Item = &OsStr> {
    file.parent().into_iter().flatten().filter(|name| name.as_encoded_bytes().contains(&b'='))
}
