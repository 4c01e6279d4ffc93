//! The sync thread: writes made before a call are durable when the call is answered. Calls that wait together
//! share one sync.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use openraft::storage::LogFlushed;
use rocksdb::DB;
use tokio::sync::oneshot;

use super::disk::Synced;
use super::types::Types;

/// Queue capacity. openraft has at most one append and one vote in flight.
const CALLS_MAX: usize = 64;

/// Whom to notify after the sync.
pub(super) enum Done {
    /// openraft, for appended entries.
    Appended(LogFlushed<Types>),
    /// A caller.
    Saved(oneshot::Sender<io::Result<()>>),
}

impl fmt::Debug for Done {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Done")
    }
}

impl Done {
    pub(super) fn tell(self, result: io::Result<()>) {
        match self {
            Done::Appended(callback) => callback.log_io_completed(result),
            // The caller may be gone.
            Done::Saved(reply) => drop(reply.send(result)),
        }
    }
}

/// The handle to the thread, which exits when this is dropped.
#[derive(Debug)]
pub(super) struct Flusher {
    calls: Option<SyncSender<Synced>>,
    thread: Option<JoinHandle<()>>,
    syncs: Arc<AtomicU64>,
}

impl Flusher {
    pub(super) fn start(database: Arc<DB>) -> io::Result<Self> {
        let (calls, waiting) = sync_channel(CALLS_MAX);
        let syncs = Arc::new(AtomicU64::new(0));
        let count = syncs.clone();
        let thread = std::thread::Builder::new()
            .name("flott-log".into())
            .spawn(move || run(&database, &waiting, &count))?;
        Ok(Flusher { calls: Some(calls), thread: Some(thread), syncs })
    }

    /// Requests a sync of all writes, after which `done` is notified.
    pub(super) fn flush(&self, done: Synced) {
        let gone = || io::Error::other("the log thread has ended");
        match &self.calls {
            Some(calls) => {
                if let Err(refused) = calls.send(done) {
                    refused.0(Err(gone()));
                }
            }
            None => done(Err(gone())),
        }
    }

    /// Counts the syncs.
    pub(super) fn sync_count(&self) -> Arc<AtomicU64> {
        self.syncs.clone()
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        self.calls = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(database: &DB, calls: &Receiver<Synced>, syncs: &AtomicU64) {
    while let Ok(first) = calls.recv() {
        let mut waiting = vec![first];
        waiting.extend(calls.try_iter());
        let result =
            flott_faults::write("log.sync").and_then(|()| database.flush_wal(true).map_err(io::Error::other));
        syncs.fetch_add(1, Ordering::Relaxed);
        for done in waiting {
            let result = result.as_ref().copied().map_err(|error| {
                io::Error::other(format!(
                    "the disk does not sync the log in '{}': {error}",
                    database.path().display()
                ))
            });
            done(result);
        }
    }
}
