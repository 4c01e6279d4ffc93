//! Keyed state in RocksDB: one database for each operator with keyed state in a task.
//!
//! Modules: `tuning`, shared settings and memory; `database`, one database and its files; `expiry`, the TTL
//! compaction filter; `deferral`, when compaction can wait; `uploads`, which files are already uploaded; `store`, writing rows;
//! `pins`, the files at a barrier; `writing`, their upload; `early`, that of compaction's output; `native`, C++;
//! `restore`, initialising a database; `originals`, copies of its restored files. Used by a task's backend. Rows must never
//! enter a memtable: they are ingested as sorted files, so snapshots have nothing to flush and lookups never wait.
//!
//! A row's key is key group, table (both big endian) and key: the order of [`crate::rows`]. Databases are per
//! operator, not per task, so that files in a manifest belong to the operator whose rows they hold. Few tasks
//! have more than one.

mod database;
mod deferral;
mod early;
mod expiry;
mod members;
mod native;
mod originals;
mod pins;
mod restore;
mod store;
mod tuning;
mod uploads;
mod writing;

pub(crate) use database::{Database, TableRows};
#[cfg(test)]
pub(crate) use deferral::Urgency;
pub(crate) use members::Members;
pub(crate) use restore::{Begun, fetch_database, restore};
#[cfg(test)]
pub(crate) use store::RocksStore;
pub(crate) use tuning::Tuning;

/// The format name of RocksDB files in manifests.
pub const ROCKSDB_FORMAT: &str = "rocksdb-1";
