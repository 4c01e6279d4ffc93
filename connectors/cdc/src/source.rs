//! The source: one task with one split, which holds all progress. It only passes on what its threads have decoded.

use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use derive_where::derive_where;
use flott_connector_base::feed::Feed;
use flott_dataflow::batch::Batch;
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::cut::Cut;
use flott_dataflow::notices;
use flott_dataflow::source::{Assignment, Boundedness, ReadBatch, Source, SourceReader, SplitEnumerator};
use flott_schema::Result;
use flott_schema::sync::lock;

use crate::output::{Item, Output, Tagged};
use crate::{Capture, Database, Progress as _, Startup, Table, decode_progress, encode_progress};

/// Items that the threads may be ahead of the task.
const ITEMS_AHEAD: usize = 4;
/// How long a closing task waits for its capture to release what it holds on the server.
const CLOSING: Duration = Duration::from_secs(2);

/// The encoded progress; empty at the start.
type Split = Vec<u8>;

#[derive_where(Clone)]
pub(crate) struct CaptureSource<D: Database> {
    tables: Vec<Table>,
    settings: Vec<D::Settings>,
    implied_for: Option<String>,
    database: PhantomData<fn() -> D>,
}

impl<D: Database> CaptureSource<D> {
    pub fn new(tables: Vec<Table>, settings: Vec<D::Settings>, implied_for: Option<String>) -> Self {
        CaptureSource { tables, settings, implied_for, database: PhantomData }
    }
}

impl<D: Database> Source for CaptureSource<D> {
    type Record = Tagged;
    type Split = Split;
    type Enumerator = OneSplit;
    type Reader = Reader<D>;

    fn boundedness(&self) -> Boundedness {
        match self.tables[0].startup {
            Startup::Snapshot => Boundedness::Bounded,
            _ => Boundedness::Unbounded,
        }
    }

    fn check(&self) -> Result<()> {
        self.tables.iter().try_for_each(|table| table.on_bad_row.check())
    }

    fn enumerator(&self, _readers: u32) -> Result<OneSplit> {
        Ok(OneSplit { is_given: false })
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader<D>> {
        Ok(Reader {
            source: self.clone(),
            ctx: ctx.clone(),
            running: None,
            has_met_barrier: Arc::default(),
            cut: Cut::Partial,
        })
    }
}

/// Gives one reader an empty split.
#[derive(Default)]
pub struct OneSplit {
    is_given: bool,
}

impl SplitEnumerator for OneSplit {
    type Split = Split;

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<Split>> {
        let was_given = std::mem::replace(&mut self.is_given, true);
        Ok(if was_given { Assignment::NoMore } else { Assignment::Split(Vec::new()) })
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(vec![self.is_given.into()])
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.is_given = state == [1];
        Ok(())
    }
}

pub(crate) struct Reader<D: Database> {
    source: CaptureSource<D>,
    ctx: OperatorContext,
    running: Option<Running<D::Progress>>,
    has_met_barrier: Arc<AtomicBool>,
    /// Not known before the capture has compared its progress with the job's tables.
    cut: Cut,
}

struct Running<P> {
    feed: Feed<Item<P>>,
    /// After the rows that the task has passed on.
    progress: P,
    completed: Arc<Mutex<Option<P>>>,
    /// Disconnects when the capture has returned.
    alive: Receiver<()>,
}

impl<D: Database> SourceReader for Reader<D> {
    type Record = Tagged;
    type Split = Split;

    fn add_split(&mut self, split: Split) -> Result<()> {
        let is_restored = !split.is_empty();
        let progress: D::Progress = if is_restored { decode_progress(&split)? } else { Default::default() };
        let (task, source) = (&self.ctx.task, self.source.clone());
        let takes_checkpoints = task.snapshots.last_commit_waits();
        if !takes_checkpoints && source.boundedness() == Boundedness::Unbounded {
            notices::say(&format!(
                "without checkpoints, '{}' cannot resume after a failure, and a new run misses what was deleted meanwhile; for a lasting job, SET 'execution.checkpointing.interval'",
                D::NAME
            ));
        }
        task.splits.set_unordered(true);
        let (job, attempt, batch_rows) = (task.job, task.attempt, task.settings.batch_size);
        let (feed, (lives, alive)) = (Feed::new(ITEMS_AHEAD), sync_channel(0));
        let (sent, metrics) = (Arc::new(Mutex::new(progress.clone())), self.ctx.metrics.clone());
        let (completed, has_met_barrier) = (Arc::new(Mutex::new(None)), self.has_met_barrier.clone());
        let running = self.running.insert(Running { feed, progress, completed: completed.clone(), alive });
        running.feed.spawn("flott-capture", move |feeder| {
            let (_lives, CaptureSource { tables, settings, implied_for, .. }) = (lives, source);
            let output = Output { feeder: feeder.clone(), sent, completed, has_met_barrier };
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

    fn read(&mut self, _max_records: usize, cx: &mut Context<'_>) -> Result<ReadBatch<Tagged>> {
        while let Some(running) = &mut self.running {
            match running.feed.poll(cx)? {
                Poll::Pending => return Ok(Poll::Pending),
                Poll::Ready(Item::Ended) => {
                    (self.running, self.cut) = (None, Cut::Whole);
                    self.ctx.task.splits.set_unordered(false);
                }
                Poll::Ready(Item::Rows(mut batches, step)) => {
                    step(&mut running.progress);
                    self.cut = running.progress.cut();
                    // A transaction does not say whether the snapshot goes on.
                    if self.cut != Cut::Partial {
                        self.ctx.task.splits.set_unordered(self.cut == Cut::Snapshotting);
                    }
                    batches.retain(|(_, batch)| !batch.is_empty());
                    if !batches.is_empty() {
                        // The task counts each batch as one record.
                        let more = batches.iter().map(|(_, batch)| batch.len() - 1).sum();
                        count(&self.ctx.metrics.records_out, more);
                        return Ok(Poll::Ready(Some(Batch::of(batches))));
                    }
                }
            }
        }
        Ok(Poll::Ready(None))
    }

    fn cut(&self) -> Cut {
        self.cut
    }

    fn snapshot(&self) -> Vec<Split> {
        self.has_met_barrier.store(true, Ordering::Relaxed);
        let encode = |running: &Running<D::Progress>| {
            encode_progress(&running.progress).expect("progress is plain data, which postcard writes")
        };
        self.running.iter().map(encode).collect()
    }

    fn checkpoint_completed(&mut self, _checkpoint: u64, splits: &[Split]) -> Result<()> {
        if let (Some(running), [split]) = (&self.running, splits) {
            *lock(&running.completed) = Some(decode_progress(split)?);
        }
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        if let Some(Running { feed, alive, .. }) = self.running.take() {
            drop(feed);
            let _ = alive.recv_timeout(CLOSING);
        }
        Ok(())
    }
}
