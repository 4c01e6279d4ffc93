//! Fences off a coordinator once another cluster has recovered from its copies.
//!
//! A partitioned leader does not learn of its successor, and workers on its side still obey it. So each
//! writes to the storage before checking for the other's write: the old leader stores a checkpoint's
//! manifest, then checks for a successor's copy before announcing completion; the successor stores its own
//! copy, then lists manifests. In any order, either the old leader stops or the new one resumes from that
//! checkpoint, so nothing that a sink has committed is reprocessed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flott_schema::error::Result;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use super::Copies;

/// The status of a coordinator's copies, shared by its components through clones. The default has no copies
/// and no successor.
#[derive(Clone, Debug, Default)]
pub struct Fence(Option<Arc<FenceState>>);

#[derive(Debug)]
struct FenceState {
    copies: Copies,
    /// The coordinator's current or last term as leader.
    term: AtomicU64,
    /// Notified when a successor is detected.
    seen: Notify,
    /// Log entries covered by a copy.
    copied: watch::Sender<u64>,
}

impl Fence {
    /// The fence of the coordinator that keeps `copies`.
    pub fn of(copies: Option<Copies>) -> Self {
        let shared = |copies| FenceState {
            copies,
            term: AtomicU64::new(0),
            seen: Notify::new(),
            copied: watch::Sender::new(0),
        };
        Fence(copies.map(|copies| Arc::new(shared(copies))))
    }

    /// Called on gaining leadership.
    pub(crate) fn lead(&self, term: u64) {
        if let Some(shared) = &self.0 {
            shared.term.store(term, Ordering::SeqCst);
        }
    }

    /// Whether another cluster has recovered from the copies. May block.
    pub(crate) fn is_passed(&self) -> Result<bool> {
        let Some(shared) = &self.0 else { return Ok(false) };
        let is_passed = shared.copies.have_successor(shared.term.load(Ordering::SeqCst))?;
        if is_passed {
            shared.seen.notify_one();
        }
        Ok(is_passed)
    }

    /// Waits until a successor is detected.
    pub(super) async fn seen(&self) {
        match &self.0 {
            Some(shared) => shared.seen.notified().await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn note_copied(&self, entries: u64) {
        if let Some(shared) = &self.0 {
            shared.copied.send_replace(entries);
        }
    }

    /// Waits up to `patience` until a copy covers `entries` log entries.
    pub(crate) async fn copied(&self, entries: u64, patience: Duration) {
        let Some(shared) = &self.0 else { return };
        let mut copied = shared.copied.subscribe();
        // Wake the copying task.
        shared.seen.notify_one();
        if timeout(patience, copied.wait_for(|copied| *copied >= entries)).await.is_err() {
            tracing::warn!(
                "the coordinator is shutting down, and its last changes may not be in the copy of its metadata"
            );
        }
    }
}
