//! What a capture tells a pipeline, where it would fail any other job.
//!
//! An event is in the inbox before the rows and the progress after it are sent. A capture that starts from earlier
//! progress reports it again.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use flott_schema::sync::lock;

/// The subject of an error after which the server lacks changes that the capture has not read.
pub const LOST_LOG: &str = "log";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// The next rows have these columns: each name, with its type as far as the log tells it.
    Columns(Vec<(String, String)>),
    ColumnDropped(String),
    IndexDropped(String),
    /// Rows are gone without events. Like the next two, it has the cause.
    Emptied(String),
    /// Values outside the key may have changed without events.
    Rewritten(String),
    /// Any row may have come, gone or changed without an event.
    Doubt(String),
    /// The next rows may have another key, which only the catalog tells.
    Altered,
    /// DDL has run, on any table.
    Ddl,
}

#[derive(Debug, Default)]
pub(crate) struct Inbox {
    pub events: Mutex<BTreeSet<(usize, Event)>>,
    pub commit_ms: AtomicI64,
    pub wants_look: AtomicBool,
}

/// The way from one scan to its pipeline.
#[derive(Clone, Debug)]
pub struct Follower {
    pub(crate) scan: usize,
    pub(crate) inbox: Arc<Inbox>,
}

impl Follower {
    pub(crate) fn report(&self, event: Event) {
        lock(&self.inbox.events).insert((self.scan, event));
    }

    #[inline]
    pub(crate) fn note_commit(&self, time_ms: i64) {
        self.inbox.commit_ms.store(time_ms, Relaxed);
    }

    /// Whether the pipeline has seen the catalog change since the last call.
    pub fn wants_look(&self) -> bool {
        self.inbox.wants_look.swap(false, Relaxed)
    }
}
