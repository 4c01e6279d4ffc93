//! What the [store](super::store) needs of a database. RocksDB is one; a simulation has another.

use std::fmt::Debug;
use std::io;

/// A key and its value.
pub type Record = (Box<[u8]>, Box<[u8]>);
/// Records in the order of their keys.
pub type Records<'a> = Box<dyn Iterator<Item = io::Result<Record>> + 'a>;
/// Called with the result of a sync.
pub type Synced = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A change to a family of records.
#[derive(Clone, Debug)]
pub enum Change {
    Put(&'static str, Vec<u8>, Vec<u8>),
    Delete(&'static str, Vec<u8>),
    /// From the first key up to, but without, the second.
    DeleteRange(&'static str, Vec<u8>, Vec<u8>),
}

/// Ordered records in named families. A crash may lose the latest writes, back to the last sync.
pub trait Disk: Debug + Send + Sync {
    fn get(&self, family: &str, key: &[u8]) -> io::Result<Option<Vec<u8>>>;
    /// The records from the key `from` on.
    fn scan(&self, family: &str, from: &[u8]) -> Records<'_>;
    fn last(&self, family: &str) -> io::Result<Option<Record>>;
    /// Makes all changes or none.
    fn write(&self, changes: Vec<Change>) -> io::Result<()>;
    /// Calls `done` once all earlier writes are durable.
    fn sync(&self, done: Synced);
    /// Whether large reads and writes belong on a thread of their own.
    fn blocks(&self) -> bool {
        true
    }
}

/// Runs `work`, on another thread if it `blocks`.
pub(super) async fn aside<T: Send + 'static>(
    blocks: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, tokio::task::JoinError> {
    if blocks { tokio::task::spawn_blocking(work).await } else { Ok(work()) }
}
