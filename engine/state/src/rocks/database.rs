//! A single RocksDB database.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DB, DBRawIterator, Options, ReadOptions, SstFileWriter, WriteOptions};

use flott_dataflow::snapshot::{ScanRange, WantedKey};
use flott_schema::key_group::KeyGroupRange;
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use super::deferral::Urgency;
use super::expiry::{DropExpired, Expiry};
use super::native;
use super::tuning::{FILE_BYTES, Tuning};
use crate::ending;
use crate::rows::RowRef;

const COLUMN_FAMILY: &str = "default";
/// Size of the key prefix: key group and table.
const HEAD_BYTES: usize = 4;
/// Lookup batch size: each hit pins a block in memory until it is read.
const FOUND_AT_ONCE: usize = 256;
/// Such a value has a block of its own, so caching that serves no other lookup.
const LARGE_VALUE_BYTES: usize = 16 << 10;

/// Keys before and after those of all rows.
const OUTER_KEYS: [[u8; 1]; 2] = [[0], [0xff]];

/// A database with the rows of one operator in one task.
pub(crate) struct Database {
    database: DB,
    /// For the files that it ingests.
    options: Mutex<Options>,
    /// Decides which rows compaction drops.
    pub(super) expiry: Arc<Expiry>,
    directory: PathBuf,
    next_file: AtomicU64,
    /// Whether the last lookup that found values found only large ones.
    finds_large_values: AtomicBool,
}

/// Converts a RocksDB error.
pub(super) fn refused(directory: &Path, error: &rocksdb::Error) -> Error {
    let kind = match error.kind() {
        rocksdb::ErrorKind::Corruption => ErrorKind::BadInput,
        _ => ErrorKind::Io,
    };
    Error::new(kind, format!("the database in {}: {error}", directory.display()))
}

fn head(key_group: u16, table: u16) -> [u8; HEAD_BYTES] {
    let (group, table) = (key_group.to_be_bytes(), table.to_be_bytes());
    [group[0], group[1], table[0], table[1]]
}

impl Database {
    /// Opens or creates the database in `directory`.
    pub(crate) fn open(directory: &Path, options: &Options) -> Result<Self> {
        let expiry = Arc::<Expiry>::default();
        let mut options = options.clone();
        options.set_compaction_filter_factory(DropExpired(expiry.clone()));
        let families = [(COLUMN_FAMILY, options.clone())];
        let database = DB::open_cf_with_opts(&options, directory, families);
        Self::of(database, directory, options, expiry)
    }

    /// Opens a database read-only.
    pub(crate) fn open_to_read(directory: &Path, tuning: &Tuning) -> Result<Self> {
        Self::read_only(directory, tuning.options().clone())
    }

    /// Like `open_to_read`, and keeps all files open, so that they may be deleted meanwhile.
    pub(crate) fn open_pinned(directory: &Path, tuning: &Tuning) -> Result<Self> {
        let mut options = tuning.options().clone();
        options.set_max_open_files(-1);
        Self::read_only(directory, options)
    }

    fn read_only(directory: &Path, options: Options) -> Result<Self> {
        let families = [(COLUMN_FAMILY, options.clone())];
        let database = DB::open_cf_with_opts_for_read_only(&options, directory, families, false);
        Self::of(database, directory, options, Arc::default())
    }

    fn of(
        database: std::result::Result<DB, rocksdb::Error>,
        directory: &Path,
        options: Options,
        expiry: Arc<Expiry>,
    ) -> Result<Self> {
        let database = database.map_err(|error| refused(directory, &error))?;
        ending::wait_at_the_end();
        Ok(Database {
            database,
            options: Mutex::new(options),
            expiry,
            directory: directory.into(),
            next_file: AtomicU64::new(0),
            finds_large_values: AtomicBool::new(false),
        })
    }

    fn refused(&self, error: &rocksdb::Error) -> Error {
        refused(&self.directory, error)
    }

    /// Writes the sorted rows from `rows` to SST files and ingests them.
    pub(crate) fn write(
        &self,
        rows: impl FnOnce(&mut dyn FnMut(RowRef<'_>) -> Result<()>) -> Result<()>,
    ) -> Result<()> {
        self.write_spanning(false, rows)
    }

    /// Like `write`. With `spans`, the file overlaps all others. RocksDB never merges a file that overlaps none, so
    /// a job with a few new keys a checkpoint would gather files forever.
    pub(crate) fn write_spanning(
        &self,
        spans: bool,
        rows: impl FnOnce(&mut dyn FnMut(RowRef<'_>) -> Result<()>) -> Result<()>,
    ) -> Result<()> {
        let name = format!("rows-{}", self.next_file.fetch_add(1, Ordering::Relaxed));
        let options = lock(&self.options).clone();
        let mut files = SortedFiles { spans, ..SortedFiles::new(&options, &self.directory, name) };
        rows(&mut |row| files.row(row))?;
        self.ingest(files.finish()?)
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The names of the current files, and the length of the MANIFEST that describes them.
    pub(super) fn live_files(&self) -> Result<(Vec<String>, u64)> {
        let unlisted = || {
            Error::new(ErrorKind::Io, format!("the database in {} lists no files", self.directory.display()))
        };
        native::live_files(&self.database).ok_or_else(unlisted)
    }

    /// Ingests SST files, which must not overlap.
    pub(crate) fn ingest(&self, files: Vec<PathBuf>) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        self.database
            .ingest_external_file_opts(&Tuning::ingest(), files)
            .map_err(|error| self.refused(&error))
    }

    /// Defers or hastens the compaction of a write-heavy database.
    pub(crate) fn set_urgency(&self, urgency: Urgency, tuning: &Tuning) -> Result<()> {
        *lock(&self.options) = tuning.options_at(urgency).clone();
        let changes = Tuning::merging(urgency);
        let changes = changes.each_ref().map(|(name, value)| (*name, value.as_str()));
        self.database.set_options(&changes).map_err(|error| self.refused(&error))
    }

    /// Hard-links the current files into a new directory.
    pub(crate) fn checkpoint(&self, to: &Path) -> Result<()> {
        Checkpoint::new(&self.database)
            .and_then(|checkpoint| checkpoint.create_checkpoint(to))
            .map_err(|error| self.refused(&error))
    }

    /// Looks up rows; calls `found` with the key's position and the value for each hit.
    pub(crate) fn get(
        &self,
        table: u16,
        keys: &[WantedKey<'_>],
        positions: &[usize],
        found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        positions.chunks(FOUND_AT_ONCE).try_for_each(|some| self.get_some(table, keys, some, found))
    }

    fn get_some(
        &self,
        table: u16,
        keys: &[WantedKey<'_>],
        positions: &[usize],
        found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        let mut bytes = Vec::new();
        let mut ends = Vec::with_capacity(positions.len());
        for &position in positions {
            let (key_group, key) = keys[position];
            bytes.extend_from_slice(&head(key_group, table));
            bytes.extend_from_slice(key);
            ends.push(bytes.len());
        }
        let family = self.database.cf_handle(COLUMN_FAMILY).expect("the column family that was opened");
        let starts = std::iter::once(&0).chain(&ends);
        let wanted: Vec<&[u8]> = starts.zip(&ends).map(|(start, end)| &bytes[*start..*end]).collect();
        let (mut options, mut least_bytes) = (ReadOptions::default(), usize::MAX);
        options.fill_cache(!self.finds_large_values.load(Ordering::Relaxed));
        let values = self.database.batched_multi_get_cf_opt(family, wanted.iter().copied(), false, &options);
        for (position, value) in positions.iter().zip(values) {
            if let Some(value) = value.map_err(|error| self.refused(&error))? {
                least_bytes = least_bytes.min(value.len());
                found(*position, &value)?;
            }
        }
        if least_bytes < usize::MAX {
            self.finds_large_values.store(least_bytes >= LARGE_VALUE_BYTES, Ordering::Relaxed);
        }
        Ok(())
    }

    /// An ordered cursor over one table.
    pub(crate) fn rows_of(&self, table: u16, range: &ScanRange) -> TableRows<'_> {
        // Without a bound, the step past the last row would skip all tombstones up to the next live row.
        let (mut options, last) =
            (Tuning::page(), head(range.key_groups.end.saturating_sub(1) as u16, table));
        options.set_iterate_upper_bound(match &range.below {
            Some(below) => [&last, &below[..]].concat(),
            None => (u32::from_be_bytes(last) + 1).to_be_bytes().to_vec(),
        });
        let iterator = self.database.raw_iterator_opt(options);
        TableRows { database: self, iterator, table, sought: Vec::new() }
    }

    /// A cursor over the parts of one key after another. It skips files by their filters.
    pub(crate) fn parts_of(&self, table: u16) -> TableRows<'_> {
        let iterator = self.database.raw_iterator_opt(Tuning::parts());
        TableRows { database: self, iterator, table, sought: Vec::new() }
    }

    /// Visits the rows (key group, table, key, value) of these key groups in order, optionally for one table
    /// only.
    pub(crate) fn each(
        &self,
        key_groups: KeyGroupRange,
        table: Option<u16>,
        row: &mut dyn FnMut(u16, u16, &[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        let mut iterator = self.database.raw_iterator_opt(Tuning::scan());
        let mut group = key_groups.start;
        while group < key_groups.end {
            iterator.seek(head(group as u16, table.unwrap_or(0)));
            // Without a table filter the groups are contiguous; with one, each needs a seek.
            let mut next = key_groups.end;
            while let Some((key, value)) = iterator.item() {
                let Some((front, key)) = key.split_first_chunk::<HEAD_BYTES>() else {
                    return Err(Error::bad_input(format!(
                        "the database in {} has a key of {} bytes; it is not one of Flott's",
                        self.directory.display(),
                        key.len()
                    )));
                };
                let key_group = u16::from_be_bytes([front[0], front[1]]);
                let of = u16::from_be_bytes([front[2], front[3]]);
                if u32::from(key_group) >= key_groups.end {
                    break;
                }
                if let Some(table) = table
                    && (u32::from(key_group) != group || of != table)
                {
                    // The key groups in between have no rows at all.
                    next = u32::from(key_group) + u32::from(u32::from(key_group) == group || of > table);
                    break;
                }
                row(key_group, of, key, value)?;
                iterator.next();
            }
            iterator.status().map_err(|error| self.refused(&error))?;
            group = next;
        }
        Ok(())
    }

    /// Deletes the rows of all key groups but these.
    pub(crate) fn keep(&self, key_groups: KeyGroupRange) -> Result<()> {
        let bound = |group: u32| match u16::try_from(group) {
            Ok(group) => group.to_be_bytes().to_vec(),
            Err(_) => vec![0xff; HEAD_BYTES + 1],
        };
        let family = self.database.cf_handle(COLUMN_FAMILY).expect("the column family that was opened");
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        for (from, to) in [(0, key_groups.start), (key_groups.end, u32::MAX)] {
            let (from, to) = (bound(from), bound(to));
            if from < to {
                self.database
                    .delete_file_in_range(&from, &to)
                    .and_then(|()| self.database.delete_range_cf_opt(family, &from, &to, &options))
                    .map_err(|error| self.refused(&error))?;
            }
        }
        self.database.flush().map_err(|error| self.refused(&error))
    }

    /// Deletes the rows of a table.
    pub(crate) fn drop_table(&self, table: u16, key_groups: KeyGroupRange) -> Result<()> {
        let family = self.database.cf_handle(COLUMN_FAMILY).expect("the column family that was opened");
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        for group in key_groups.start..key_groups.end {
            let from = head(group as u16, table);
            let to = table.checked_add(1).map_or(head(group as u16 + 1, 0), |next| head(group as u16, next));
            self.database
                .delete_range_cf_opt(family, from, to, &options)
                .map_err(|error| self.refused(&error))?;
        }
        self.database.flush().map_err(|error| self.refused(&error))
    }

    /// Rewrites a table's values; `value` appends the replacement for each.
    pub(crate) fn rewrite(
        &self,
        table: u16,
        key_groups: KeyGroupRange,
        value: &dyn Fn(&[u8], &mut Vec<u8>) -> Result<()>,
    ) -> Result<()> {
        let mut now = Vec::new();
        self.write(|row| {
            self.each(key_groups, Some(table), &mut |key_group, table, key, stored| {
                now.clear();
                value(stored, &mut now)?;
                row(RowRef { key_group, table, key, value: Some(&now) })
            })
        })
    }

    /// Number of SST files.
    #[cfg(test)]
    pub(crate) fn files(&self) -> usize {
        self.database.live_files().map_or(0, |files| files.len())
    }

    /// Waits until no compactions are pending.
    #[cfg(test)]
    pub(crate) fn settle(&self) {
        self.database.wait_for_compact(&rocksdb::WaitForCompactOptions::default()).unwrap();
    }

    /// Runs a full compaction.
    #[cfg(test)]
    pub(crate) fn compact(&self) {
        self.database.compact_range::<&[u8], &[u8]>(None, None);
    }
}

/// A cursor over the rows of one table.
pub(crate) struct TableRows<'a> {
    database: &'a Database,
    iterator: DBRawIterator<'a>,
    table: u16,
    sought: Vec<u8>,
}

impl TableRows<'_> {
    /// Seeks forward, never back, to the first row at or after `key_group` and `key`.
    pub(crate) fn seek(&mut self, key_group: u16, key: &[u8]) -> Result<()> {
        let is_first = self.sought.is_empty();
        self.sought.clear();
        self.sought.extend_from_slice(&head(key_group, self.table));
        self.sought.extend_from_slice(key);
        // If the key groups in between are empty, the iterator is already there or at the end.
        if is_first || self.iterator.key().is_some_and(|at| at < &self.sought[..]) {
            self.iterator.seek(&self.sought);
        }
        self.check()
    }

    /// Lets the next seek go anywhere.
    pub(crate) fn restart(&mut self) {
        self.sought.clear();
    }

    /// The current row (key, value), if it is in this key group and table.
    pub(crate) fn row(&self, key_group: u16) -> Option<(&[u8], &[u8])> {
        let (key, value) = self.iterator.item()?;
        key.strip_prefix(&head(key_group, self.table)).map(|key| (key, value))
    }

    /// Advances to the next row.
    pub(crate) fn next(&mut self) -> Result<()> {
        self.iterator.next();
        self.check()
    }

    fn check(&self) -> Result<()> {
        self.iterator.status().map_err(|error| self.database.refused(&error))
    }
}

/// Writes sorted rows to SST files for ingestion.
pub(super) struct SortedFiles<'a> {
    options: &'a Options,
    directory: &'a Path,
    name: String,
    writer: Option<SstFileWriter<'a>>,
    files: Vec<PathBuf>,
    bytes: u64,
    key: Vec<u8>,
    /// Whether to delete the [`OUTER_KEYS`] too.
    spans: bool,
}

impl<'a> SortedFiles<'a> {
    /// Files in `directory` whose names begin with `name`.
    pub(super) fn new(options: &'a Options, directory: &'a Path, name: String) -> Self {
        SortedFiles {
            options,
            directory,
            name,
            writer: None,
            files: Vec::new(),
            bytes: 0,
            key: Vec::new(),
            spans: false,
        }
    }

    fn refused(&self, error: &rocksdb::Error) -> Error {
        refused(self.directory, error)
    }

    /// Adds a row; rows must be in order.
    pub(super) fn row(&mut self, row: RowRef<'_>) -> Result<()> {
        if self.bytes >= FILE_BYTES {
            self.end_file()?;
        }
        self.key.clear();
        self.key.extend_from_slice(&head(row.key_group, row.table));
        self.key.extend_from_slice(row.key);
        let writer = match &mut self.writer {
            Some(writer) => writer,
            None => {
                let path = self.directory.join(format!("{}-{}.sst", self.name, self.files.len()));
                let mut writer = SstFileWriter::create(self.options);
                writer.open(&path).map_err(|error| refused(self.directory, &error))?;
                if self.spans && self.files.is_empty() {
                    writer.delete(OUTER_KEYS[0]).map_err(|error| refused(self.directory, &error))?;
                }
                self.files.push(path);
                self.writer.insert(writer)
            }
        };
        let written = match row.value {
            Some(value) => writer.put(&self.key, value),
            None => writer.delete(&self.key),
        };
        self.bytes += (self.key.len() + row.value.map_or(0, <[u8]>::len)) as u64;
        written.map_err(|error| refused(self.directory, &error))
    }

    fn end_file(&mut self) -> Result<()> {
        if let Some(mut writer) = self.writer.take() {
            writer.finish().map_err(|error| self.refused(&error))?;
        }
        self.bytes = 0;
        Ok(())
    }

    /// The files that were written.
    pub(super) fn finish(mut self) -> Result<Vec<PathBuf>> {
        if let Some(writer) = self.writer.as_mut().filter(|_| self.spans) {
            writer.delete(OUTER_KEYS[1]).map_err(|error| refused(self.directory, &error))?;
        }
        self.end_file()?;
        Ok(std::mem::take(&mut self.files))
    }
}
