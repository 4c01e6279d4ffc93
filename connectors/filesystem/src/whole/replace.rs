//! The one commit of a whole output.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use flott_connectors::file_sink::{children, exists, remove_if_there, unique_token, write_whole};
use flott_connectors::fs;
use flott_dataflow::key::stable_hash;
use flott_dataflow::sink::{BlockingCommitter, Commit, CommitResult, Committed, NotCommitted};
use flott_schema::{Error, ErrorKind, Result};
use serde::{Deserialize, Serialize};

use super::journal::{Change, Journal, finish_commits};
use super::old;
use crate::compaction::{Written, groups};
use crate::target::{create_folder, name_of, verdict};
use crate::writing::{Overwrite, Writing};

/// All files of a job. Stored in snapshots.
#[derive(Serialize, Deserialize)]
pub struct Output {
    /// Part of the names of the new files, and the same in each attempt of the job.
    pub mark: u64,
    pub files: Vec<Written>,
}

/// Refuses a local folder that cannot be replaced, before the job has done its work.
pub fn check(sink: &Writing) -> Result<()> {
    let Some(Overwrite { always: Some(folder) }) = &sink.overwrite else { return Ok(()) };
    if sink.target.warehouse.is_none() && fs::local(&sink.target.root)?.is_some() {
        old::files(sink, &sink.target.path(folder))?;
    }
    Ok(())
}

pub struct Replacing {
    pub sink: Mutex<Writing>,
    pub is_restarted: bool,
    /// Whether the job can be restored after a refusal, and so needs its files.
    pub has_snapshots: bool,
}

impl BlockingCommitter for Replacing {
    type Committable = Output;

    fn commit(&self, commit: Commit<Output>) -> CommitResult {
        let sink = self.sink.lock().unwrap_or_else(PoisonError::into_inner);
        let is_again = commit.restored || commit.attempt > 1 || self.is_restarted;
        let Output { mark, mut files } = commit.committable;
        // A checkpoint without alignment may have a writer's files twice.
        let mut seen = BTreeSet::new();
        files.retain(|one| seen.insert(one.file.in_progress.to_string_lossy().into_owned()));
        let mark = format!("{mark:016x}");
        let own = format!("part-{mark}-{:08x}-", stable_hash(&Vec::from_iter(seen)) as u32);
        self.replace(&sink, &mark, &own, files, is_again).map(|()| Committed::Done)
    }

    fn describe(&self, output: &Output) -> Option<String> {
        Some(format!("{} files", output.files.len()))
    }
}

impl Replacing {
    /// The new files get names that begin with `own`. Another run of the job has the same `mark`, but other files.
    fn replace(
        &self,
        sink: &Writing,
        mark: &str,
        own: &str,
        files: Vec<Written>,
        is_again: bool,
    ) -> Result<(), NotCommitted> {
        let target = &sink.target;
        finish_commits(target).map_err(verdict)?;
        let always = sink.overwrite.as_ref().and_then(|overwrite| overwrite.always.clone());
        let written: BTreeSet<String> =
            files.iter().map(|one| target.folder_of(&one.file.in_progress)).collect();
        let folders: BTreeSet<String> = written.iter().cloned().chain(always).collect();
        let mut locations = BTreeMap::new();
        let (mut is_done, of_job) = (false, format!("part-{mark}-"));
        for folder in &folders {
            let location = target.location(folder).map_err(verdict)?;
            let listed = if is_again { children(&location)? } else { Vec::new() };
            for name in listed.iter().map(|child| name_of(&child.path)) {
                is_done |= name.starts_with(own);
                // With checkpoints, a job prepares one output however often it restarts.
                is_done |= self.is_restarted && !self.has_snapshots && name.starts_with(&of_job);
            }
            locations.insert(folder, location);
        }
        if is_done {
            // A job without checkpoints has run again, and may have read its own output.
            files.iter().try_for_each(|one| remove_if_there(&one.file.in_progress))?;
        } else {
            let plan = || {
                written.iter().try_for_each(|folder| check_move(&target.path(folder), &locations[folder]))?;
                old_files(sink, &locations)
            };
            let mut changes = match plan() {
                Err(refusal) if refusal.kind() == ErrorKind::Configuration && !self.has_snapshots => {
                    files.iter().try_for_each(|one| remove_if_there(&one.file.in_progress))?;
                    return Err(NotCommitted::for_good(refusal));
                }
                changes => changes.map_err(verdict)?,
            };
            add_files(sink, own, files, is_again, &mut changes)?;
            locations.values().try_for_each(|location| create_folder(location))?;
            Journal::new(target, changes).run(target, mark).map_err(verdict)?;
        }
        for (folder, location) in &locations {
            target.commit(folder, location).map_err(verdict)?;
            // An object store has no empty folders, and a scan refuses a missing one.
            if fs::is_object(location) && !exists(location)? {
                write_whole(&location.join("_SUCCESS"), &[])?;
            }
        }
        Ok(())
    }
}

/// Tries a rename to a partition's own location: a journal that cannot be finished would stop every scan.
fn check_move(staged: &Path, location: &Path) -> Result<()> {
    if staged == location {
        return Ok(());
    }
    let name = format!(".flott-probe-{}", unique_token());
    let (from, to) = (staged.join(&name), location.join(&name));
    create_folder(location).and_then(|()| write_whole(&from, &[]))?;
    let Err(error) = fs::rename(&from, &to) else { return remove_if_there(&to) };
    remove_if_there(&from)?;
    Err(match error.kind() {
        std::io::ErrorKind::CrossesDevices => Error::configuration(format!(
            "the table is unchanged, since the partition in '{}' is not in the file system or bucket of its table",
            location.display()
        ))
        .with_remedy("move it there, or write it with another engine"),
        _ => Error::io(format!("cannot write to '{}'", location.display()), error),
    })
}

/// A change for each folder, with the files that an overwrite removes there.
fn old_files(sink: &Writing, locations: &BTreeMap<&String, PathBuf>) -> Result<BTreeMap<String, Change>> {
    let mut folders: Vec<_> =
        locations.iter().map(|(folder, location)| ((*folder).clone(), location.clone())).collect();
    if sink.overwrite.is_some() && sink.target.warehouse.is_none() {
        let others = old::other_spellings(&sink.target, &locations.keys().copied().cloned().collect())?;
        folders.extend(others.into_iter().map(|folder| (folder.clone(), sink.target.path(&folder))));
    }
    let change = |(folder, location): (String, PathBuf)| {
        let removed = if sink.overwrite.is_some() { old::files(sink, &location)? } else { Vec::new() };
        Ok((folder, Change { removed, ..Change::default() }))
    };
    folders.into_iter().map(change).collect()
}

/// Merges the new files, and gives them names that begin with `own`.
fn add_files(
    sink: &Writing,
    own: &str,
    files: Vec<Written>,
    is_again: bool,
    changes: &mut BTreeMap<String, Change>,
) -> Result<(), NotCommitted> {
    let mut results = sink.merger.each(&groups(files), |merger, group| {
        for Written { file, .. } in group {
            if !exists(&file.in_progress)? {
                return Err(NotCommitted::for_good(lost(&file.in_progress)));
            }
        }
        Ok((group.to_vec(), merger.prepare(group, is_again).map_err(verdict)?))
    })?;
    results.sort_by_cached_key(|(group, _)| {
        let name = name_of(&group[0].file.finished);
        name.split(['-', '.']).map(|part| (part.len(), part.to_string())).collect::<Vec<_>>()
    });
    for (group, merged) in results {
        let change = changes.entry(sink.target.folder_of(&group[0].file.in_progress)).or_default();
        let mut files: Vec<_> = group.into_iter().map(|one| one.file).collect();
        if let Some(merged) = merged {
            change.spent.extend(
                std::mem::replace(&mut files, vec![merged]).iter().map(|file| name_of(&file.in_progress)),
            );
        }
        for file in files {
            let name = name_of(&file.finished);
            let suffix = name.find('.').map_or("", |dot| &name[dot..]);
            change
                .renamed
                .push((name_of(&file.in_progress), format!("{own}{}{suffix}", change.renamed.len())));
        }
    }
    Ok(())
}

fn lost(file: &Path) -> Error {
    Error::configuration(format!(
        "the table is unchanged, since the new file '{}' no longer exists; do all workers see that folder, or has this job \
         ended before? Run it again from the start",
        file.display()
    ))
}
