//! What a commit will do, written to the table's folder before it does anything. Whoever finds one finishes it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read};
use std::path::{Component, Path};

use flott_connectors::file_sink::{
    FileCommittable, children, exists, remove_if_there, sync_folder, write_whole,
};
use flott_connectors::fs::{self, InputFile, Kind};
use flott_dataflow::sink::{Committed, NotCommitted};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::old;
use crate::target::{Target, name_of};

const START: &str = "_flott-commit-";
const VERSION: u32 = 1;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Journal {
    version: u32,
    /// Whether a metastore tells where partitions are.
    is_listed: bool,
    /// By folder below the table's.
    changes: BTreeMap<String, Change>,
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// Hidden files, and their new names.
    pub renamed: Vec<(String, String)>,
    /// Hidden files that were merged into those.
    pub spent: Vec<String>,
    pub removed: Vec<OldFile>,
}

/// A later file with the same name is another.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OldFile {
    pub name: String,
    pub bytes: u64,
    pub modified_ms: u64,
}

/// Finishes the commits in a table's folder.
pub fn finish_commits(target: &Target) -> Result<()> {
    if !fs::metadata(&target.root).is_ok_and(|root| root.kind == Kind::Folder) {
        return Ok(());
    }
    for child in children(&target.root)?.iter().filter(|child| name_of(&child.path).starts_with(START)) {
        let mut bytes = Vec::new();
        let finished = match InputFile::open(&child.path).and_then(|mut file| file.read_to_end(&mut bytes)) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => Err(Error::io("cannot read it", error)),
            Ok(_) => Journal::parse(&bytes).and_then(|journal| journal.finish(target, &child.path)),
        };
        // Its job may have finished it meanwhile.
        if exists(&child.path)? {
            finished
                .map_err(|error| error.at(format!("the unfinished commit '{}'", child.path.display())))?;
        }
    }
    Ok(())
}

impl Journal {
    pub fn new(target: &Target, changes: BTreeMap<String, Change>) -> Self {
        Journal { version: VERSION, is_listed: target.warehouse.is_some(), changes }
    }

    fn parse(bytes: &[u8]) -> Result<Self> {
        let is_below =
            |path: &str| Path::new(path).components().all(|step| matches!(step, Component::Normal(_)));
        let is_name = |name: &String, start| is_below(name) && !name.contains('/') && name.starts_with(start);
        let is_sound = |(folder, change): (&String, &Change)| {
            is_below(folder)
                && change.renamed.iter().all(|(from, to)| is_name(from, ".part-") && is_name(to, "part-"))
                && change.spent.iter().all(|name| is_name(name, ".part-"))
        };
        let journal = serde_json::from_slice::<Journal>(bytes).ok();
        journal
            .filter(|journal| journal.version == VERSION && journal.changes.iter().all(is_sound))
            .ok_or_else(|| {
                Error::bad_input("it is damaged, or from a later version")
                    .with_remedy("check the table's files, and remove it")
            })
    }

    pub fn run(&self, target: &Target, mark: &str) -> Result<()> {
        if self.changes.is_empty() {
            return Ok(());
        }
        let path = target.root.join(format!("{START}{mark}.json"));
        write_whole(&path, &serde_json::to_vec(self).map_err(|error| Error::internal(error.to_string()))?)?;
        self.finish(target, &path)
    }

    /// Each step may be repeated, also by several processes at once.
    fn finish(&self, target: &Target, path: &Path) -> Result<()> {
        if self.is_listed != target.warehouse.is_some() {
            return Ok(());
        }
        let lost = |file: &Path| {
            Error::bad_input(format!("its file '{}' is lost", file.display()))
                .with_remedy(format!("remove '{}', and run the INSERT again", name_of(path)))
        };
        let (mut files, mut places) = (Vec::new(), Vec::new());
        for (folder, change) in &self.changes {
            let (staged, location) = (target.path(folder), target.location(folder)?);
            for (from, to) in &change.renamed {
                let (in_progress, finished) = (staged.join(from), location.join(to));
                if !exists(&in_progress)? && !exists(&finished)? {
                    return Err(lost(&in_progress));
                }
                files.push(FileCommittable { in_progress, finished, replace: false, superseded: Vec::new() });
            }
            places.push((staged, location, change));
        }
        for file in files {
            // Another process may have renamed it between two looks.
            let renamed = file.try_commit(true).or_else(|error| file.try_commit(true).map_err(|_| error));
            // No old file goes unless all new ones are there.
            if !matches!(renamed.map_err(NotCommitted::into_error)?, Committed::Done)
                && !exists(&file.finished)?
            {
                return Err(lost(&file.in_progress));
            }
        }
        for (staged, location, change) in places {
            change.spent.iter().try_for_each(|name| remove_if_there(&staged.join(name)))?;
            if !change.removed.is_empty() && exists(&location)? {
                let removed: BTreeSet<&OldFile> = change.removed.iter().collect();
                for file in old::listed(&location)?.iter().filter(|file| removed.contains(file)) {
                    remove_if_there(&location.join(&file.name))?;
                }
                sync_folder(&location)?;
            }
        }
        remove_if_there(path).and_then(|()| sync_folder(&target.root))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = r#"{"version":1,"is_listed":false,"changes":{"dt=1":{"renamed":[[".part-a","part-b.csv"]],"spent":[".part-c"],"removed":[{"name":"old.csv","bytes":3,"modified_ms":4}]}}}"#;

    #[test]
    fn the_form_is_frozen_and_leads_out_of_no_folder() {
        assert_eq!(serde_json::to_string(&Journal::parse(SAMPLE.as_bytes()).unwrap()).unwrap(), SAMPLE);
        for (sound, wrong) in [
            ("dt=1", "../t"),
            ("dt=1", "/t"),
            (".part-c", ".part-c/../x"),
            (".part-a", "x"),
            ("part-b", "_b"),
            (":1,", ":2,"),
        ] {
            assert!(Journal::parse(SAMPLE.replace(sound, wrong).as_bytes()).is_err(), "{wrong}");
        }
    }
}
