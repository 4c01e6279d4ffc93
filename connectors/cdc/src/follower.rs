//! What a capture tells a pipeline, where it would fail any other job.
//!
//! An event is in the inbox before the rows and the progress after it are sent. A capture that starts from earlier
//! progress reports it again.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flott_schema::sync::lock;

/// The subject of an error after which the server lacks changes that the capture has not read.
pub const LOST_LOG: &str = "log";

/// How long a capture waits for the one before it to end.
const HANDOVER: Duration = Duration::from_secs(1);
/// A server that shuts down waits for a connection that nobody answers.
const UNATTENDED_MAX: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// The next rows have these columns: each name, with its type as far as the log tells it.
    Columns(Vec<(String, String)>),
    ColumnDropped(String),
    IndexDropped(String),
    /// Rows are gone without events. Like the next four, it has the cause.
    Emptied(String),
    /// Values outside the key may have changed without events.
    Rewritten(String),
    /// So may those of the key.
    Rekeyed(String),
    /// Any row may have come, gone or changed without an event.
    Doubt(String),
    /// The same, since the capture has left out changes that may be deletes.
    Unreadable(String),
    /// The next rows may have another key, which only the catalog tells.
    Altered,
    /// DDL has run, on any table.
    Ddl,
}

type Reply = SyncSender<Box<dyn Any + Send>>;

/// Asks for what a capture leaves to its pipeline's next one, such as its connection. Dropping this drops that.
#[derive(Debug)]
pub struct Handover(SyncSender<Reply>);

#[derive(Debug)]
pub(crate) struct Inbox {
    pub events: Mutex<BTreeSet<(usize, Event)>>,
    pub commit_ms: AtomicI64,
    pub wants_look: AtomicBool,
    former: Mutex<Option<Handover>>,
    next: Mutex<Option<Receiver<Reply>>>,
}

impl Inbox {
    pub fn new(former: Option<Handover>) -> (Arc<Self>, Handover) {
        let (own, next) = sync_channel(1);
        let (former, next) = (Mutex::new(former), Mutex::new(Some(next)));
        let (events, commit_ms, wants_look) = Default::default();
        (Arc::new(Inbox { events, commit_ms, wants_look, former, next }), Handover(own))
    }
}

/// The way from one scan to its pipeline.
#[derive(Clone, Debug)]
pub struct Follower {
    pub(crate) scan: usize,
    pub(crate) is_gone: bool,
    pub(crate) former_key_names: Vec<String>,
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

    /// Waits for the end of the pipeline's last capture, and returns what that has handed over.
    pub fn take_over<T: Any>(&self) -> Option<T> {
        let (Handover(former), (reply, answer)) = (lock(&self.inbox.former).take()?, sync_channel(1));
        former.try_send(reply).ok()?;
        answer.recv_timeout(HANDOVER).ok()?.downcast().ok().map(|left| *left)
    }

    /// Call it once, as the capture ends. `left` is dropped unless the next one soon takes it.
    pub fn hand_over(&self, left: impl Any + Send) {
        let Some(next) = lock(&self.inbox.next).take() else { return };
        let keep = move || _ = next.recv_timeout(UNATTENDED_MAX).map(|reply| reply.try_send(Box::new(left)));
        _ = std::thread::Builder::new().name("flott-handover".into()).spawn(keep);
    }

    /// Whether the pipeline has seen the catalog change since the last call.
    pub fn wants_look(&self) -> bool {
        self.inbox.wants_look.swap(false, Relaxed)
    }
}
