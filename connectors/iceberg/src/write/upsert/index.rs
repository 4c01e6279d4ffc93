//! Where the rows of each key are in one snapshot.
//!
//! An entry says that a file has a key at a position, which stays true. Whether the file and the row are live is kept
//! apart, and follows the table. Equality deletes are ignored: it does no harm to delete a row twice.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use arrow_array::ArrayRef;
use flott_schema::{Error, Result};
use roaring::RoaringTreemap;

use super::runs::{Entry, Run, Runs};
use crate::catalog::Table;
use crate::read::deletes::read_positions;
use crate::read::file::{self, Selection};
use crate::read::filter::Extent;
use crate::read::keys::Keys;
use crate::read::scope::applies;
use crate::spec::{Content, DataFile, Field, ManifestEntry, Snapshot, Status};

/// For more new snapshots than this, the list of files is read anew.
const FOLLOWED_MAX: usize = 100;

/// An index outlives a restart of its task while an abandoned commit still builds it, so a large table makes progress.
#[derive(Clone)]
pub struct SharedIndex(Arc<Mutex<Index>>);

impl SharedIndex {
    pub fn of(table: &Table, branch: &str, key: &[i32], scratch: &Path) -> Self {
        static ALL: Mutex<Vec<(String, Weak<Mutex<Index>>)>> = Mutex::new(Vec::new());
        let name = format!("{} {} {key:?} {branch}", table.metadata.uuid, table.metadata.location);
        let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(_, index)| index.strong_count() > 0);
        let known = all.iter().find_map(|(other, index)| index.upgrade().filter(|_| *other == name));
        SharedIndex(known.unwrap_or_else(|| {
            let index = Arc::new(Mutex::new(Index::new(key, scratch)));
            all.push((name, Arc::downgrade(&index)));
            index
        }))
    }

    pub fn lock(&self) -> MutexGuard<'_, Index> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A live data file.
struct Known {
    data: ManifestEntry,
    deleted: RoaringTreemap,
    /// The runs have all its live rows.
    is_indexed: bool,
}

pub struct Index {
    key: Vec<i32>,
    pub scratch: PathBuf,
    /// Their seeds are secret, so nobody can make two keys collide.
    hashers: [RandomState; 2],
    /// `None` if `files` may be incomplete.
    snapshot: Option<i64>,
    /// By a number that is never used again.
    files: hashbrown::HashMap<u32, Known>,
    numbers: HashMap<String, u32>,
    next_number: u32,
    runs: Runs,
}

impl Index {
    fn new(key: &[i32], scratch: &Path) -> Self {
        Index {
            key: key.to_vec(),
            scratch: scratch.into(),
            hashers: Default::default(),
            snapshot: None,
            files: Default::default(),
            numbers: HashMap::new(),
            next_number: 0,
            runs: Runs::new(scratch),
        }
    }

    pub fn key_fields(&self, table: &Table) -> Result<Vec<Field>> {
        let dropped = || {
            Error::configuration("a column of the primary key was dropped").with_remedy("declare another key")
        };
        self.key.iter().map(|id| table.metadata.schema().field(*id).cloned().ok_or_else(dropped)).collect()
    }

    pub fn hashes(&self, key: &[ArrayRef], rows: usize) -> Result<Vec<u128>> {
        let half = |at: usize, key: &[u8]| u128::from(self.hashers[at].hash_one(key));
        Ok(Keys::of(key, rows)?.iter().map(|key| half(0, key) << 64 | half(1, key)).collect())
    }

    /// Learns which files and rows are live in `head`.
    pub fn follow(&mut self, table: &Table, head: &Snapshot) -> Result<()> {
        let known = self.snapshot.take();
        match self.additions(table, known, head)? {
            Some(added) => self.add(table, added)?,
            None => self.start_over(table, table.live_files(head)?)?,
        }
        self.snapshot = Some(head.id);
        Ok(())
    }

    /// The files since `known`, if it is certain that none was removed.
    fn additions(
        &self,
        table: &Table,
        known: Option<i64>,
        head: &Snapshot,
    ) -> Result<Option<Vec<ManifestEntry>>> {
        let since = known.and_then(|_| table.metadata.since(known, head.id).ok());
        let Some(since) = since.filter(|since| since.len() <= FOLLOWED_MAX) else { return Ok(None) };
        let mut added = Vec::new();
        for snapshot in since {
            // Not every writer lists the files that it removes.
            if snapshot.operation() != "append" && !snapshot.summary.contains_key("flott.writer") {
                return Ok(None);
            }
            added.extend(table.changes(snapshot)?);
        }
        Ok(added.iter().all(|entry| entry.status == Status::Added).then_some(added))
    }

    fn start_over(&mut self, table: &Table, live: Vec<ManifestEntry>) -> Result<()> {
        let paths: std::collections::HashSet<&str> = live.iter().map(|entry| &*entry.file.path).collect();
        self.numbers.retain(|path, _| paths.contains(&**path));
        self.files.retain(|_, known| paths.contains(&*known.data.file.path));
        let forget = |known: &mut Known| {
            std::mem::take(&mut known.is_indexed).then_some(std::mem::take(&mut known.deleted))
        };
        let indexed: Vec<_> =
            self.files.iter_mut().filter_map(|(number, known)| Some((*number, forget(known)?))).collect();
        self.add(table, live)?;
        // A rollback revives rows whose entries are gone.
        for (number, deleted) in indexed {
            self.files.entry(number).and_modify(|known| known.is_indexed = deleted.is_subset(&known.deleted));
        }
        Ok(())
    }

    fn add(&mut self, table: &Table, entries: Vec<ManifestEntry>) -> Result<()> {
        let (data, deletes): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|entry| entry.file.content == Content::Data);
        for mut data in data {
            let file = &mut data.file;
            for counts in
                [&mut file.column_sizes, &mut file.value_counts, &mut file.null_counts, &mut file.nan_counts]
            {
                counts.retain(|id, _| self.key.contains(id));
            }
            for bounds in [&mut file.lower_bounds, &mut file.upper_bounds] {
                bounds.retain(|id, _| self.key.contains(id));
            }
            let number = *self.numbers.entry(file.path.clone()).or_insert_with(|| {
                self.next_number += 1;
                self.next_number
            });
            self.files.insert(number, Known { data, deleted: RoaringTreemap::new(), is_indexed: false });
        }
        for delete in deletes.iter().filter(|delete| delete.file.content == Content::PositionDeletes) {
            for (path, positions) in read_positions(table, &delete.file)? {
                let known = self.numbers.get(&path).and_then(|number| self.files.get_mut(number));
                if let Some(known) = known.filter(|known| applies(&table.metadata, delete, &known.data)) {
                    known.deleted |= positions;
                }
            }
        }
        Ok(())
    }

    /// Reads the keys of the files that may have one of those in `logs`. Ascending keys thus never need old files.
    pub fn cover(&mut self, table: &Table, logs: &[&DataFile]) -> Result<()> {
        let key = self.key_fields(table)?;
        let extents =
            |file: &DataFile| Vec::from_iter(key.iter().map(|field| Extent::of_column(file, field)));
        let changed: Vec<_> = logs.iter().map(|log| extents(log)).collect();
        let is_needed = |known: &Known| {
            let stored = extents(&known.data.file);
            changed
                .iter()
                .any(|changed| changed.iter().zip(&stored).all(|(one, other)| one.may_overlap(other)))
        };
        let needed = self.files.iter().filter(|(_, known)| !known.is_indexed && is_needed(known));
        for number in Vec::from_iter(needed.map(|(number, _)| *number)) {
            let data = self.files[&number].data.file.clone();
            file::read(table, &data, &key, &Selection::all(), &mut |rows| {
                let (hashes, files) = (self.hashes(&rows.columns, rows.len())?, &self.files);
                let entries = hashes.into_iter().zip(rows.positions).map(|(hash, row)| Entry {
                    hash,
                    file: number,
                    row,
                });
                entries
                    .filter(|entry| is_live(files, entry))
                    .try_for_each(|entry| self.runs.add(entry, &|entry| is_live(files, entry)))
            })?;
            self.files.entry(number).and_modify(|known| known.is_indexed = true);
        }
        self.runs.flush(&|entry| is_live(&self.files, entry))
    }

    /// The live rows that have one of these keys.
    pub fn rows_of(&self, keys: &Run) -> Result<Vec<(&DataFile, RoaringTreemap)>> {
        let (mut keys, mut cursors) = (keys.cursor(), self.runs.cursors());
        let mut found = hashbrown::HashMap::<u32, RoaringTreemap>::new();
        while !cursors.is_empty()
            && let Some(key) = keys.take()?
        {
            for cursor in &mut cursors {
                cursor.find(key.hash, |entry| {
                    if is_live(&self.files, &entry) {
                        found.entry(entry.file).or_default().insert(entry.row);
                    }
                })?;
            }
        }
        Ok(found.into_iter().map(|(number, rows)| (&self.files[&number].data.file, rows)).collect())
    }
}

fn is_live(files: &hashbrown::HashMap<u32, Known>, entry: &Entry) -> bool {
    files.get(&entry.file).is_some_and(|known| !known.deleted.contains(entry.row))
}
