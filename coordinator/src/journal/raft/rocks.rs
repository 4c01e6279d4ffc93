//! The [`Disk`] of a real coordinator: one RocksDB.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use rocksdb::{
    BlockBasedOptions, ColumnFamily, ColumnFamilyDescriptor, DB, DBRecoveryMode, Direction, IteratorMode,
    LogLevel, Options, WriteBatch,
};

use super::disk::{Change, Disk, Record, Records, Synced};
use super::error::REBUILD;
use super::flusher::Flusher;

/// More than an entry, so that the next write does not wait until a large one is flushed.
const MEMTABLE_BYTES: usize = 8 << 20;
const WAL_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug)]
pub(super) struct Rocks {
    /// Declared before the database, so that it is dropped first.
    flusher: Flusher,
    database: Arc<DB>,
}

fn failed(error: rocksdb::Error) -> io::Error {
    match error.kind() {
        rocksdb::ErrorKind::Corruption => {
            io::Error::new(io::ErrorKind::InvalidData, format!("{error}. {REBUILD}"))
        }
        _ => io::Error::other(error),
    }
}

impl Rocks {
    pub fn open(directory: &Path, families: &[&str]) -> io::Result<Self> {
        std::fs::create_dir_all(directory)?;
        let families = families.iter().map(|name| ColumnFamilyDescriptor::new(*name, family_options()));
        let database =
            Arc::new(DB::open_cf_descriptors(&database_options(), directory, families).map_err(failed)?);
        Ok(Rocks { flusher: Flusher::start(database.clone())?, database })
    }

    pub fn sync_count(&self) -> Arc<AtomicU64> {
        self.flusher.sync_count()
    }

    fn family(&self, name: &str) -> &ColumnFamily {
        self.database.cf_handle(name).expect("the database was opened with all its families")
    }
}

impl Disk for Rocks {
    fn get(&self, family: &str, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.database.get_cf(self.family(family), key).map_err(failed)
    }

    fn scan(&self, family: &str, from: &[u8]) -> Records<'_> {
        let records =
            self.database.iterator_cf(self.family(family), IteratorMode::From(from, Direction::Forward));
        Box::new(records.map(|record| record.map_err(failed)))
    }

    fn last(&self, family: &str) -> io::Result<Option<Record>> {
        self.database.iterator_cf(self.family(family), IteratorMode::End).next().transpose().map_err(failed)
    }

    fn write(&self, changes: Vec<Change>) -> io::Result<()> {
        let mut batch = WriteBatch::default();
        for change in changes {
            match change {
                Change::Put(family, key, value) => batch.put_cf(self.family(family), key, value),
                Change::Delete(family, key) => batch.delete_cf(self.family(family), key),
                Change::DeleteRange(family, from, to) => batch.delete_range_cf(self.family(family), from, to),
            }
        }
        self.database.write(batch).map_err(failed)
    }

    fn sync(&self, done: Synced) {
        self.flusher.flush(done);
    }
}

/// Small: a log that is compacted at a few megabytes needs no caches, and the coordinator's memory is better
/// used elsewhere.
fn database_options() -> Options {
    let mut options = family_options();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_max_open_files(32);
    options.set_max_file_opening_threads(1);
    options.set_max_background_jobs(2);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    // A crash leaves a torn tail, which was never acknowledged; earlier corruption must be detected.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Warn);
    options
}

fn family_options() -> Options {
    let mut blocks = BlockBasedOptions::default();
    blocks.disable_cache();
    let mut options = Options::default();
    options.set_write_buffer_size(MEMTABLE_BYTES);
    options.set_max_write_buffer_number(2);
    options.set_block_based_table_factory(&blocks);
    options
}
