//! In-flight manifests, and the deletions that wait for them.

use std::collections::BTreeMap;
use std::sync::Mutex;

use flott_schema::sync::lock;

use crate::checkpoints::action::Deletion;

/// Folders with a queued or running manifest write. Their deletion is deferred: the write would recreate the
/// folder and leak it.
#[derive(Debug, Default)]
pub(super) struct Storing {
    folders: Mutex<BTreeMap<String, Option<Deletion>>>,
}

impl Storing {
    /// A manifest will be written into the folder.
    pub(super) fn begin(&self, folder: &str) {
        lock(&self.folders).insert(folder.to_string(), None);
    }

    /// The write finished or failed. Returns the deferred deletion.
    pub(super) fn end(&self, folder: &str) -> Option<Deletion> {
        lock(&self.folders).remove(folder).flatten()
    }

    /// Defers the part of a deletion that would race with a manifest, and returns the rest.
    pub(super) fn without(&self, mut deletion: Deletion) -> Deletion {
        let job = deletion.job;
        for (folder, kept_back) in lock(&self.folders).iter_mut() {
            let meets_tree = deletion.trees.iter().any(|tree| tree == folder);
            let above = deletion.empty_folder.as_deref();
            let meets_empty = above
                .is_some_and(|above| folder.strip_prefix(above).is_some_and(|rest| rest.starts_with('/')));
            if meets_tree {
                deletion.trees.retain(|tree| tree != folder);
                let kept = kept_back.get_or_insert_with(|| Deletion { job, ..Deletion::default() });
                kept.trees.push(folder.clone());
            }
            if meets_empty && let Some(kept) = kept_back {
                // The parent is empty only once this folder is gone; the last deletion removes it.
                kept.empty_folder.clone_from(&deletion.empty_folder);
            }
        }
        deletion
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_not_deleted_under_the_manifest_that_is_written_into_it() {
        let storing = Storing::default();
        storing.begin("/c/job/chk-2");
        let trees = vec!["/c/job/chk-1".to_string(), "/c/job/chk-2".to_string()];
        let rest = storing.without(Deletion { trees, ..Deletion::default() });
        assert_eq!(rest.trees, ["/c/job/chk-1"]);
        let last = Deletion { empty_folder: Some("/c/job".into()), ..Deletion::default() };
        assert_eq!(storing.without(last.clone()), last);

        let kept = storing.end("/c/job/chk-2").unwrap();
        assert_eq!((kept.trees, kept.empty_folder), (vec!["/c/job/chk-2".to_string()], last.empty_folder));
        let after = Deletion { trees: vec!["/c/job/chk-2".into()], ..Deletion::default() };
        assert_eq!(storing.without(after.clone()), after);
        assert_eq!(storing.end("/c/job/chk-2"), None);
    }
}
