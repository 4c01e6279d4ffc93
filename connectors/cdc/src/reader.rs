//! The source's task. It passes on what its threads have decoded, and starts them anew to read tables again.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use flott_connector_base::feed::Feed;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::cut::Cut;
use flott_dataflow::notices;
use flott_dataflow::source::{Boundedness, ReadBatch, Source, SourceReader};
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use crate::output::{Item, Output, SNAPSHOT_BEGINS, SNAPSHOTS_END, Tagged};
use crate::replay::{self, Replay};
use crate::requests::{self, Desk, request_files};
use crate::source::{CaptureSource, Split};
use crate::{Capture, Database, Progress as _, decode_progress, encode_progress};

/// Items that the threads may be ahead of the task.
const ITEMS_AHEAD: usize = 4;
/// How long a closing task waits for its capture to release what it holds on the server.
const CLOSING: Duration = Duration::from_secs(2);
/// The job fails if so many new snapshots in a row have not come to their end.
const RESYNCS_MAX: u32 = 5;

pub(crate) struct Reader<D: Database> {
    source: CaptureSource<D>,
    ctx: OperatorContext,
    /// After the rows that the task has passed on. `None` before its split, and after a bounded read.
    progress: Option<D::Progress>,
    /// `None` with a progress, while that waits for a checkpoint.
    running: Option<Running<D::Progress>>,
    has_met_barrier: Arc<AtomicBool>,
    /// Not known before the capture has compared its progress with the job's tables.
    cut: Cut,
    desk: Arc<Desk>,
    replay: Replay,
    /// The files of requests that were taken, each with the checkpoints that have completed since.
    files: Vec<(PathBuf, u32)>,
    /// For each table that was truncated, and for all together.
    unfinished_resyncs: BTreeMap<Option<usize>, u32>,
}

struct Running<P> {
    feed: Feed<Item<P>>,
    completed: Arc<Mutex<Option<P>>>,
    /// Disconnects when the capture has returned.
    alive: Receiver<()>,
    /// Whether the tables that keep their rows have yet to hear that no snapshot is under way.
    owes_end: bool,
}

fn mark(tag: u32) -> Result<Tagged> {
    Ok((tag, ChangeBatch::new(0, Vec::new())?))
}

impl<D: Database> Reader<D> {
    pub fn new(source: CaptureSource<D>, ctx: &OperatorContext) -> Self {
        Reader {
            desk: Desk::open(&source.tables, ctx.task.snapshots.last_commit_waits()),
            replay: Replay::new(&source.tables, &ctx.task, &source.origin),
            source,
            ctx: ctx.clone(),
            progress: None,
            running: None,
            has_met_barrier: Arc::default(),
            cut: Cut::Partial,
            files: Vec::new(),
            unfinished_resyncs: BTreeMap::new(),
        }
    }

    fn takes_checkpoints(&self) -> bool {
        self.ctx.task.snapshots.last_commit_waits()
    }

    fn start(&mut self, progress: D::Progress, is_restored: bool) -> Result<()> {
        let (task, source, takes_checkpoints) =
            (&self.ctx.task, self.source.clone(), self.takes_checkpoints());
        let (job, attempt, batch_rows) = (task.job, task.attempt, task.settings.batch_size);
        let (feed, (lives, alive)) = (Feed::new(ITEMS_AHEAD), sync_channel(0));
        let (sent, metrics) = (Arc::new(Mutex::new(progress.clone())), self.ctx.metrics.clone());
        let (completed, has_met_barrier) = (Arc::new(Mutex::new(None)), self.has_met_barrier.clone());
        let owes_end = source.tables.iter().any(|table| table.keeps_rows);
        let is_replaying = Arc::new(AtomicBool::new(self.replay.is_due()));
        self.progress = Some(progress);
        let running = self.running.insert(Running { feed, completed: completed.clone(), alive, owes_end });
        running.feed.spawn("flott-capture", move |feeder| {
            let (_lives, CaptureSource { tables, settings, implied_for, .. }) = (lives, source);
            let output = Output { feeder: feeder.clone(), sent, completed, has_met_barrier, is_replaying };
            D::capture(Capture {
                tables,
                settings,
                output,
                job,
                attempt,
                is_restored,
                takes_checkpoints,
                implied_for,
                batch_rows,
                metrics,
            })?;
            feeder.send(Item::Ended)
        })
    }

    fn stop(&mut self) {
        if let Some(Running { feed, alive, .. }) = self.running.take() {
            drop(feed);
            let _ = alive.recv_timeout(CLOSING);
        }
    }

    fn set_cut(&mut self, cut: Cut) {
        // A transaction does not say whether the snapshot goes on.
        if cut != Cut::Partial {
            self.ctx.task.splits.set_unordered(cut == Cut::Snapshotting);
            lock(&self.desk.notes).is_reading = cut == Cut::Snapshotting;
        }
        self.cut = cut;
    }

    /// Has the `tables` read again, and returns the marks that tell them so. Without `tables`, the job also gives up
    /// its place in the log.
    fn resync(&mut self, tables: Option<Vec<usize>>, cause: &str) -> Result<ReadBatch<Tagged>> {
        self.stop();
        self.set_cut(Cut::Snapshotting);
        let (mut progress, all) = (self.progress.take().unwrap_or_default(), &self.source.tables);
        let named = tables.clone().unwrap_or_else(|| (0..all.len()).collect());
        let names = Vec::from_iter(named.iter().map(|at| &*all[*at].name)).join("', '");
        notices::say(&format!("{cause}; the job reads '{names}' again"));
        if tables.is_some() {
            named.iter().for_each(|at| progress.forget(&all[*at].id));
            self.start(progress, true)?;
        } else {
            D::release(&self.source.settings[0], &progress)?;
            // The old progress must not come back once the server is prepared for the new.
            self.progress = Some(D::Progress::default());
            if !self.takes_checkpoints() {
                self.start(D::Progress::default(), true)?;
            }
        }
        let marks = named.iter().map(|at| mark(SNAPSHOT_BEGINS | *at as u32)).collect::<Result<_>>()?;
        Ok(Poll::Ready(Some(Batch::of(marks))))
    }

    /// A new snapshot takes the place of the error, where the tables keep their rows.
    fn mend(&mut self, error: Error) -> Result<ReadBatch<Tagged>> {
        let all = &self.source.tables;
        let truncated = all.iter().position(|table| error.subject() == Some(&table.id));
        let is_mendable = match truncated {
            Some(at) => all[at].keeps_rows,
            None => all.iter().all(|table| table.keeps_rows) && D::needs_new_snapshot(&error),
        };
        let unfinished = self.unfinished_resyncs.entry(truncated).or_default();
        if !is_mendable || *unfinished == RESYNCS_MAX {
            return Err(error);
        }
        *unfinished += 1;
        let cause = error.message().split(';').next().unwrap_or_default();
        self.replay.allow_resync(cause)?;
        self.resync(truncated.map(|at| vec![at]), cause)
    }

    /// A file stays until a checkpoint that began after its request is complete.
    fn take_request_files(&mut self) {
        if self.running.is_some() && lock(&self.desk.notes).requested.is_empty() {
            self.files.iter_mut().for_each(|(_, checkpoints)| *checkpoints += 1);
        }
        self.files.retain(|(path, checkpoints)| {
            *checkpoints < 2 || std::fs::remove_file(path).is_err() && path.exists()
        });
        for path in request_files(self.source.requests.as_deref()) {
            // Another source may have removed it.
            let Ok(table) = std::fs::read_to_string(&path) else { continue };
            if self.files.iter().any(|(known, _)| *known == path) {
                continue;
            }
            match self.desk.request(&table) {
                Ok(true) => {}
                Ok(false) if requests::is_captured(&table) => continue,
                Ok(false) => notices::say(&format!("flott resync: the job captures no table '{table}'")),
                Err(error) => notices::say(&format!("flott resync: {error}")),
            }
            self.files.push((path, 0));
        }
    }
}

impl<D: Database> SourceReader for Reader<D> {
    type Record = Tagged;
    type Split = Split;

    fn add_split(&mut self, split: Split) -> Result<()> {
        if !self.takes_checkpoints() && self.source.boundedness() == Boundedness::Unbounded {
            notices::say(&format!(
                "without checkpoints, '{}' cannot resume after a failure, and a new run misses what was deleted meanwhile; for a lasting job, SET 'execution.checkpointing.interval'",
                D::NAME
            ));
        }
        self.ctx.task.splits.set_unordered(true);
        self.replay.restore(&split);
        self.start(
            if split.is_empty() { Default::default() } else { decode_progress(replay::parts(&split).1)? },
            !split.is_empty(),
        )
    }

    fn read(&mut self, _max_records: usize, cx: &mut Context<'_>) -> Result<ReadBatch<Tagged>> {
        let requested = {
            let mut notes = lock(&self.desk.notes);
            notes.waker = Some(cx.waker().clone());
            let may_resync = self.running.is_some() && !self.replay.is_due();
            if may_resync { std::mem::take(&mut notes.requested) } else { Default::default() }
        };
        if !requested.is_empty() {
            return self.resync(Some(requested.into_iter().collect()), "flott resync has asked for it");
        }
        while let (Some(running), Some(progress)) = (&mut self.running, &mut self.progress) {
            match running.feed.poll(cx) {
                Err(error) => return self.mend(error),
                Ok(Poll::Pending) => return Ok(Poll::Pending),
                Ok(Poll::Ready(Item::Replayed)) => {
                    self.replay.end();
                    // Requests have waited for it.
                    cx.waker().wake_by_ref();
                }
                Ok(Poll::Ready(Item::Ended)) => {
                    (self.running, self.progress) = (None, None);
                    self.set_cut(Cut::Whole);
                }
                Ok(Poll::Ready(Item::Rows(mut batches, step))) => {
                    step(progress);
                    let cut = progress.cut();
                    batches.retain(|(_, batch)| !batch.is_empty());
                    // The task counts each batch as one record.
                    count(
                        &self.ctx.metrics.records_out,
                        batches.iter().map(|(_, batch)| batch.len() - 1).sum(),
                    );
                    if cut == Cut::Whole && std::mem::take(&mut running.owes_end) {
                        batches.push(mark(SNAPSHOTS_END)?);
                        self.unfinished_resyncs.clear();
                    }
                    self.set_cut(cut);
                    if !batches.is_empty() {
                        return Ok(Poll::Ready(Some(Batch::of(batches))));
                    }
                }
            }
        }
        Ok(if self.progress.is_some() { Poll::Pending } else { Poll::Ready(None) })
    }

    fn is_connected(&self) -> Option<bool> {
        self.running.as_ref()?.feed.is_connected()
    }

    fn silence(&self) -> Option<Duration> {
        self.running.as_ref()?.feed.silence()
    }

    fn cut(&self) -> Cut {
        self.cut
    }

    fn snapshot(&self) -> Vec<Split> {
        self.has_met_barrier.store(true, Ordering::Relaxed);
        let encode =
            |progress| encode_progress(progress).expect("progress is plain data, which postcard writes");
        self.progress.iter().map(|progress| self.replay.split(encode(progress))).collect()
    }

    fn checkpoint_completed(&mut self, _checkpoint: u64, splits: &[Split]) -> Result<()> {
        let splits = Vec::from_iter(splits.iter().map(|split| replay::parts(split).1));
        match (&self.running, &self.progress, &splits[..]) {
            (Some(running), _, [split]) => *lock(&running.completed) = Some(decode_progress(split)?),
            (None, Some(progress), [split]) if *split == encode_progress(progress)? => {
                self.start(progress.clone(), true)?;
                lock(&self.desk.notes).waker.take().into_iter().for_each(std::task::Waker::wake);
            }
            _ => {}
        }
        self.take_request_files();
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        self.stop();
        Ok(())
    }
}
