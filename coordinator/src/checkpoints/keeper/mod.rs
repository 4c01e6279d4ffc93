//! The threads that write manifests and delete files.
//!
//! Manifests, deletions, and requests from users and new leaders have separate thread pools: completing a
//! checkpoint never waits for an older one's deletion. Each pool isolates jobs: an unresponsive storage
//! occupies one thread and stalls the jobs that use it. Callers: [`crate::service`]. What must never
//! happen here: a job's manifests written out of order; a deleted folder recreated by a late manifest.
//!
//! * [`Keeper`]: the handle to the threads; `pool`: their work queue; `work`: their operations; `storing`:
//!   in-flight manifests

mod pool;
mod storing;
mod work;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::ids::JobId;
use flott_schema::snapshot::Manifest;
use tokio::sync::mpsc;

use self::pool::{Bounds, Pool, Watched};
use self::storing::Storing;
use self::work::{Question, Store};
use super::action::{Deletion, Failure, Survey, Surveyed};
use crate::copies::Fence;

/// Manifests over these bounds fail their snapshots.
const MANIFESTS: Bounds = Bounds { threads: 16, waiting: 1_024, waiting_of_owner: 64 };

/// Files and folders to delete. Work over these bounds is rejected, and retried with the job's next deletion.
const DELETIONS: Bounds = Bounds { threads: 8, waiting: 200_000, waiting_of_owner: 50_000 };

/// Surveys, which are retried, and disposals.
const QUESTIONS: Bounds = Bounds { threads: 8, waiting: 256, waiting_of_owner: 4 };

/// Capacity of the result queue.
const DONE_MAX: usize = 256;

/// The interval between checks for hung calls.
const WATCH_PAUSE: Duration = Duration::from_secs(5);

/// A result from the threads.
#[derive(Debug)]
pub enum Done {
    /// The result of storing a manifest.
    Stored {
        job: JobId,
        checkpoint: u64,
        /// The size in bytes, or the error.
        result: std::result::Result<u64, Failure>,
    },
    /// These files could not be deleted.
    NotDeleted(Deletion),
    /// The snapshot that the job has claimed is deleted.
    ClaimEnded(JobId),
    /// The result of a survey.
    Surveyed(JobId, Surveyed),
}

/// Runs the keeper's work at times of its own choice, as a simulation does.
pub trait StorageExecutor: std::fmt::Debug + Send + Sync {
    /// Runs `work` later, outside any runtime, and after the earlier work of the same `queue`.
    fn execute(&self, queue: &'static str, work: Box<dyn FnOnce() + Send>);
}

/// The handle to the threads. They exit when all clones are dropped.
#[derive(Clone, Debug)]
pub struct Keeper {
    manifests: Pool<Store>,
    storing: Arc<Storing>,
    deletions: Pool<Deletion>,
    questions: Pool<Question>,
    /// Numbers the requests.
    requests: Arc<AtomicU64>,
    /// Dropping this stops the watchdog.
    _watch: SyncSender<()>,
}

impl Keeper {
    /// Returns the handle and a receiver for results. Threads start on demand; if one cannot start, its work
    /// fails. Once `fence` is passed, no snapshot completes and nothing is deleted.
    pub fn start(fence: Fence) -> (Self, mpsc::Receiver<Done>) {
        Keeper::start_on(fence, None)
    }

    pub(crate) fn start_on(
        fence: Fence,
        executor: Option<Arc<dyn StorageExecutor>>,
    ) -> (Self, mpsc::Receiver<Done>) {
        let (done, finished) = mpsc::channel(DONE_MAX);
        let storing = Arc::new(Storing::default());
        let (under_way, told, own) = (storing.clone(), done.clone(), fence.clone());
        let write = move |store| work::write(store, &under_way, &own, &told);
        let manifests = Pool::new("manifests", MANIFESTS, write).on(executor.clone());
        let (told, own) = (done.clone(), fence.clone());
        let delete = move |deletion| work::delete_and_tell(deletion, &own, &told);
        let deletions = Pool::new("deletions", DELETIONS, delete).on(executor.clone());
        let questions =
            Pool::new("snapshots", QUESTIONS, move |question| work::answer(question, &fence, &done))
                .on(executor);
        let watched = [manifests.watched(), deletions.watched(), questions.watched()];
        let (watch, ended) = sync_channel(0);
        let thread = std::thread::Builder::new().name("flott-storage".into());
        if let Err(error) = thread.spawn(move || look_for_slow(&watched, &ended)) {
            tracing::error!(%error, "cannot start the watchdog thread; unresponsive storage will not be reported");
        }
        let requests = Arc::default();
        (Keeper { manifests, storing, deletions, questions, requests, _watch: watch }, finished)
    }

    /// Queues a manifest write. An error says why it was not queued.
    pub(crate) fn store(
        &self,
        job: JobId,
        checkpoint: u64,
        folder: String,
        manifest: Box<Manifest>,
        markers: Option<Vec<String>>,
    ) -> std::result::Result<(), String> {
        self.storing.begin(&folder);
        self.manifests.push(Store { job, checkpoint, folder, manifest, markers }).map_err(|store| {
            self.storing.end(&store.folder);
            "the storage is slow: too many manifests are queued".to_string()
        })
    }

    /// Queues a deletion; returns it if the queue is full.
    pub(crate) fn delete(&self, deletion: Deletion) -> std::result::Result<(), Deletion> {
        let deletion = self.storing.without(deletion);
        if deletion.is_empty() { Ok(()) } else { self.deletions.push(deletion) }
    }

    /// Whether no work is running or queued. Results may still be unread.
    pub(crate) fn is_idle(&self) -> bool {
        self.manifests.is_idle() && self.deletions.is_idle() && self.questions.is_idle()
    }

    /// Queues a survey of a previous leader's files. Returns false if the queue is full.
    pub(crate) fn survey(&self, survey: Survey) -> bool {
        self.questions.push(Question::Survey(survey)).is_ok()
    }

    /// Deletes a savepoint at its owner's request. Anything that is not a snapshot is left alone.
    pub async fn dispose(&self, folder: String) -> Result<()> {
        let (reply, answer) = tokio::sync::oneshot::channel();
        let number = self.requests.fetch_add(1, Ordering::Relaxed);
        let unable = |reason: &str| Error::new(ErrorKind::Io, reason);
        let busy = |_| unable("the storage is slow: too many requests are queued; try again");
        self.questions.push(Question::Dispose { number, folder, reply }).map_err(busy)?;
        answer.await.map_err(|_| {
            unable("the savepoint was only partly deleted: the storage thread exited; try again")
        })?
    }
}

/// Warns about hung calls until the keeper is dropped.
fn look_for_slow(watched: &[Box<dyn Watched>], ended: &Receiver<()>) {
    while let Err(RecvTimeoutError::Timeout) = ended.recv_timeout(WATCH_PAUSE) {
        let now = Instant::now();
        for pool in watched {
            pool.warn(now);
        }
    }
}
