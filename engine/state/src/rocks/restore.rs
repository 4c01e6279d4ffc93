//! Restores databases by adopting a snapshot's files, or by copying the rows of files that cannot be adopted.
//!
//! Files are hard-linked where possible, and none is read before the task resumes. A task that takes over the
//! key groups of several tasks has a database for each.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{RestoreFrom, SnapshotFile};
use flott_schema::{Context, Error, Result};

use super::ROCKSDB_FORMAT;
use super::database::{Database, SortedFiles};
use super::originals::Originals;
use crate::checks::Unchecked;
use crate::place::OperatorFiles;
use crate::restored::RestoredPart;
use crate::rows::RowRef;
use crate::service::StateService;
use crate::source::RowSource;

/// Maximum number of databases that a task adopts. Further parts are copied into them row by row.
const MEMBERS_MAX: usize = 8;

/// A newly opened database.
pub(crate) struct Begun {
    /// Its working files and the key groups it now owns.
    pub(crate) place: Arc<OperatorFiles>,
    pub(crate) database: Database,
    /// A shared directory, and the database's files in it that checkpoints may reuse.
    pub(crate) reusable: Option<(String, Vec<SnapshotFile>)>,
    pub(crate) originals: Originals,
    /// Files not yet verified.
    pub(crate) unchecked: Vec<Unchecked>,
    /// Whether it may hold rows of foreign key groups, which are never read.
    pub(crate) has_others: bool,
}

impl Begun {
    /// An empty database.
    pub(crate) fn empty(place: &Arc<OperatorFiles>) -> Result<Self> {
        let database =
            Database::open(&place.path("db"), place.service.tuning.options_for(place.is_write_heavy))?;
        let (place, unchecked) = (place.clone(), Vec::new());
        Ok(Begun {
            place,
            database,
            reusable: None,
            originals: Originals::default(),
            unchecked,
            has_others: false,
        })
    }
}

/// The inputs of one database: a base part whose files it adopts, and parts whose rows are copied in.
struct Group {
    base: Option<RestoredPart>,
    key_groups: KeyGroupRange,
    others: Vec<(usize, RestoredPart)>,
}

/// Assigns the task's key groups to the adoptable parts, and the remaining parts to those.
fn group(key_groups: KeyGroupRange, mut parts: Vec<RestoredPart>) -> Vec<Group> {
    parts.sort_by_key(|part| part.key_groups.start);
    let overlap = parts.windows(2).any(|pair| pair[1].key_groups.start < pair[0].key_groups.end);
    let rows_of = |part: &RestoredPart| part.key_groups.end - part.key_groups.start;
    let usable = |part: &RestoredPart| part.snapshot.format == ROCKSDB_FORMAT && part.renumbered.is_empty();
    let mut bases: Vec<usize> = (0..parts.len()).filter(|index| usable(&parts[*index])).collect();
    // Adopt the largest parts. If parts overlap, adopt only one: each row must have a single location.
    bases.sort_by_key(|index| std::cmp::Reverse(rows_of(&parts[*index])));
    bases.truncate(if overlap { 1 } else { MEMBERS_MAX });
    bases.sort_unstable();
    let mut groups: Vec<Group> = Vec::new();
    let mut waiting = Vec::new();
    for (index, part) in parts.into_iter().enumerate() {
        if bases.contains(&index) {
            // The first base also covers all key groups before it.
            let start = if groups.is_empty() { key_groups.start } else { part.key_groups.start };
            if let Some(last) = groups.last_mut() {
                last.key_groups.end = start;
            }
            let key_groups = KeyGroupRange { start, end: key_groups.end };
            groups.push(Group { base: Some(part), key_groups, others: std::mem::take(&mut waiting) });
        } else if let Some(last) = groups.last_mut() {
            last.others.push((index, part));
        } else {
            waiting.push((index, part));
        }
    }
    if groups.is_empty() {
        groups.push(Group { base: None, key_groups, others: waiting });
    }
    groups
}

/// Builds an operator's databases from snapshot parts, each under `db` in its working directory.
pub(crate) fn restore(
    place: &Arc<OperatorFiles>,
    from: &RestoreFrom,
    parts: Vec<RestoredPart>,
) -> Result<Vec<Begun>> {
    let groups = group(place.key_groups, parts);
    let alone = groups.len() == 1;
    let mut placed = Vec::with_capacity(groups.len());
    for (number, group) in groups.into_iter().enumerate() {
        let place = if alone { place.clone() } else { Arc::new(place.member(number, group.key_groups)?) };
        placed.push((place, group));
    }
    let snapshot = from.clone();
    place.service.transfer.for_each(placed, move |(place, group)| begin(place, &snapshot, group))
}

/// Restores one database.
fn begin(place: &Arc<OperatorFiles>, from: &RestoreFrom, group: &Group) -> Result<Begun> {
    let directory = place.path("db");
    let Group { base, key_groups, others } = group;
    let unchecked = match base {
        Some(part) => fetch_database(&place.service, from, part, &directory)?,
        None => Vec::new(),
    };
    let (at, snapshot) = (place.clone(), from.clone());
    let sort = move |(index, part): &(usize, RestoredPart)| sort_part(&at, &snapshot, *index, part);
    let sorted = place.service.transfer.for_each(others.clone(), sort)?;
    let opened = Database::open(&directory, place.service.tuning.options_for(place.is_write_heavy));
    let database = opened.map_err(|error| explain(from, &unchecked, error)).at(|| from.to_string())?;
    let mut has_others = false;
    if let Some(part) = base {
        // If the database covers more key groups than the part, the part's foreign rows must not become
        // visible.
        if part.key_groups != *key_groups || !others.is_empty() {
            database.keep(part.key_groups)?;
        } else {
            has_others = part.key_groups != part.snapshot.key_groups;
        }
    }
    for runs in sorted {
        // Ingest run by run, since runs may overlap.
        runs.into_iter().try_for_each(|files| database.ingest(files))?;
    }
    let own = base.as_ref().filter(|_| from.own);
    let reusable = own.and_then(|part| shared_files(from, &part.snapshot.files));
    let originals =
        base.as_ref().map(|part| Originals::new(&from.folder, &part.snapshot.files)).unwrap_or_default();
    Ok(Begun { place: place.clone(), database, reusable, originals, unchecked, has_others })
}

/// Attributes an open error to the corrupt file, if there is one.
fn explain(from: &RestoreFrom, files: &[Unchecked], error: Error) -> Error {
    files.iter().find_map(|file| file.check(from).err()).unwrap_or(error)
}

/// The shared checkpoint directory, and the files that are in it.
fn shared_files(from: &RestoreFrom, files: &[SnapshotFile]) -> Option<(String, Vec<SnapshotFile>)> {
    let (parent, _) = from.folder.trim_end_matches('/').rsplit_once('/')?;
    let folder_of = |file: &SnapshotFile| {
        let (folder, _) = file.path.strip_prefix("../")?.split_once('/')?;
        Some(format!("{parent}/{folder}"))
    };
    let folder = files.iter().find_map(folder_of)?;
    // The database writes a new MANIFEST when it opens.
    let files = files.iter().filter(|file| file.local_name().ends_with(".sst"));
    let files = files.filter(|file| folder_of(file).as_deref() == Some(&folder)).cloned().collect();
    Some((folder, files))
}

/// Fetches a database's files into a new directory; returns those not yet verified.
pub(crate) fn fetch_database(
    service: &Arc<StateService>,
    from: &RestoreFrom,
    part: &RestoredPart,
    directory: &Path,
) -> Result<Vec<Unchecked>> {
    fs::create_dir_all(directory).map_err(|error| Error::io(directory.display(), error))?;
    let manifests = part.snapshot.files.iter().filter(|file| file.name.starts_with("MANIFEST-"));
    let names: Vec<&str> = manifests.map(SnapshotFile::local_name).collect();
    let [manifest] = names[..] else {
        return Err(Error::bad_input(format!(
            "{from}: the state of subtask {} names {} manifests of RocksDB, and must name one; the snapshot \
             is damaged",
            part.task.subtask,
            names.len()
        )));
    };
    fs::write(directory.join("CURRENT"), format!("{manifest}\n"))
        .map_err(|error| Error::io(directory.display(), error))?;
    let (state, snapshot, part_of, to) = (service.clone(), from.clone(), part.clone(), directory.to_owned());
    let files = part.snapshot.files.clone();
    let got = service.transfer.for_each(files, move |file| {
        check_name(&snapshot, file.local_name())?;
        state.get_file(&part_of, &snapshot, file, &to.join(file.local_name()))
    })?;
    Ok(got.into_iter().flatten().collect())
}

/// Names from a manifest become local file names, and must not escape their directory.
fn check_name(from: &RestoreFrom, name: &str) -> Result<()> {
    let stem = name.strip_suffix(".sst").or_else(|| name.strip_prefix("MANIFEST-"));
    if stem.is_some_and(|stem| !stem.is_empty() && stem.bytes().all(|byte| byte.is_ascii_digit())) {
        return Ok(());
    }
    Err(Error::bad_input(format!("{from}: '{name}' is not a RocksDB file; the snapshot is damaged")))
}

/// Writes this database's rows from a part to SST files for ingestion.
fn sort_part(
    place: &Arc<OperatorFiles>,
    from: &RestoreFrom,
    index: usize,
    part: &RestoredPart,
) -> Result<Vec<Vec<PathBuf>>> {
    let folder = place.path(&format!("part-{index}"));
    let source = RowSource::fetch(&place.service, from, part, &folder)?;
    let sorted = place.path("sorted");
    fs::create_dir_all(&sorted).map_err(|error| Error::io(sorted.display(), error))?;
    let options = place.service.tuning.options_for(place.is_write_heavy).clone();
    let mut runs = Vec::new();
    for run in 0..source.runs() {
        let mut files = SortedFiles::new(&options, &sorted, format!("part-{index}-{run}"));
        source.each_sorted(run, &mut |key_group, table, key, value| {
            part.check_wanted()?;
            files.row(RowRef { key_group, table, key, value: Some(value) })
        })?;
        runs.push(files.finish()?);
    }
    drop(source);
    crate::place::discard(&folder);
    Ok(runs)
}
