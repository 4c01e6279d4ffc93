//! The writers of a table without a key. They stage their rows if a commit will follow, and else append them at once.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use flott_connector_base::write::{self, Buffering, Destination, Refused, WriteClient};
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::notices;
use flott_dataflow::sink::{Committer, GlobalCommitter, Sink, SinkWriter};
use flott_schema::ids::OperatorId;
use flott_schema::{Error, ErrorKind, Result};
use serde::{Deserialize, Serialize};

use super::TableWrite;
use super::commit::Commits;
use super::log::{self, Author, Log};
use super::options::Guarantee;
use super::target::Target;

/// Nobody sees staged rows, so only a barrier ends a chunk early.
const CHUNKS: Buffering =
    Buffering { max_rows: 50_000, max_bytes: 1 << 20, interval: Duration::from_secs(3600) };

/// How long a closing task waits while its rows are removed from the log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Chunks that wait for a commit. Snapshots hold it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Staged {
    V1 { author: Author, chunks: Range<i64> },
}

#[derive(Clone)]
pub struct AppendSink {
    pub write: TableWrite,
    pub is_bounded: bool,
}

impl Sink<ChangeBatch> for AppendSink {
    type Committable = Staged;
    type Writer = Writer;
    type Committer = LeftToGlobal;

    fn check(&self) -> Result<()> {
        self.write.on_bad_row.check()
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<Writer> {
        let (task, guarantee) = (&ctx.task, self.write.guarantee);
        let will_commit = task.snapshots.last_commit_waits() || self.is_bounded || task.is_batch();
        if guarantee == Guarantee::ExactlyOnce && !will_commit {
            return Err(Error::configuration(
                "'sink.delivery-guarantee' = 'exactly-once' needs checkpoints; SET 'execution.checkpointing.interval'",
            ));
        }
        let random = || u128::from(RandomState::new().hash_one((SystemTime::now(), std::process::id())));
        let sink = OperatorId::of_uid(&format!("{:x} {}", task.job.0, ctx.uid)).0;
        let run = Arc::new(Run {
            write: self.write.clone(),
            stages: will_commit && guarantee != Guarantee::AtLeastOnce,
            is_first_attempt: task.attempt == 0,
            may_be_restored: task.snapshots.are_taken(),
            author: Author { id: random() << 64 | random(), sink, subtask: task.subtask, started_ms: 0 },
            started_ms: OnceLock::new(),
            requests: AtomicI64::new(0),
            has_warned: AtomicBool::new(task.subtask > 0),
        });
        let mut sink = self.write.sink(Appends(run.clone()));
        if run.stages {
            sink.buffering = CHUNKS;
        }
        Ok(Writer { inner: sink.writer(ctx)?, run, prepared: 0 })
    }

    fn committer(&self, _ctx: &OperatorContext) -> Result<LeftToGlobal> {
        Ok(LeftToGlobal)
    }

    fn global_committer(&self) -> Option<Box<dyn GlobalCommitter<Committable = Staged>>> {
        Some(Box::new(Commits::new(self.write.clone())))
    }
}

pub struct LeftToGlobal;

impl Committer for LeftToGlobal {
    type Committable = Staged;

    fn commit(&mut self, staged: Vec<Staged>) -> Result<()> {
        if staged.is_empty() { Ok(()) } else { Err(Error::internal("staged rows missed their committer")) }
    }
}

/// What a task shares with its thread, across connections.
struct Run {
    write: TableWrite,
    stages: bool,
    is_first_attempt: bool,
    may_be_restored: bool,
    author: Author,
    started_ms: OnceLock<i64>,
    /// Those that went through the log. A retry has the same number.
    requests: AtomicI64,
    has_warned: AtomicBool,
}

impl Run {
    fn author(&self) -> Author {
        Author { started_ms: self.started_ms.get().copied().unwrap_or(0), ..self.author }
    }

    /// `None` if rows are appended without it.
    fn log(&self, target: &mut Target) -> Result<Option<Log>> {
        if self.write.guarantee == Guarantee::AtLeastOnce {
            return Ok(None);
        }
        let error = match Log::open(target, &self.author) {
            Ok(log) => {
                // With 'pipeline.job-id', an earlier job may have had this id.
                if self.is_first_attempt && self.started_ms.get().is_none() {
                    log.remove(&mut *target.connection, self.author.sink, log::RESULT)?;
                }
                let now_ms = target.connection.now_ms()?;
                self.started_ms.get_or_init(|| now_ms);
                return Ok(Some(log));
            }
            Err(error) if error.kind() == ErrorKind::Io => return Err(error),
            Err(error) => error,
        };
        let why = format!(
            "{} cannot be appended to exactly once, which needs SELECT, INSERT and DELETE on a table {} beside it: {}",
            self.write.table.describe(),
            log::NAME,
            error.message()
        );
        if self.write.guarantee == Guarantee::ExactlyOnce || self.started_ms.get().is_some() {
            return Err(Error::configuration(why));
        }
        if !self.has_warned.swap(true, SeqCst) {
            notices::say(&format!("{why}; a restart may repeat rows"));
        }
        Ok(None)
    }
}

struct Appends(Arc<Run>);

impl Destination for Appends {
    fn describe(&self) -> String {
        self.0.write.table.describe()
    }

    fn connect(&self) -> Result<Box<dyn WriteClient>> {
        let mut target = Target::connect(&self.0.write.table)?;
        Ok(Box::new(Client { log: self.0.log(&mut target)?, target, run: self.0.clone() }))
    }
}

struct Client {
    run: Arc<Run>,
    target: Target,
    log: Option<Log>,
}

impl WriteClient for Client {
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>> {
        let Some(log) = &self.log else { return self.append_unmarked(rows).map(|()| Vec::new()) };
        let (run, author, number) = (&self.run, self.run.author(), self.run.requests.load(SeqCst));
        if run.stages {
            let (connection, chunk) =
                (&mut *self.target.connection, log::encode_chunk(&run.write.table.columns, rows)?);
            log.insert(
                connection,
                &author,
                number,
                (!run.may_be_restored).then_some(author.started_ms),
                &chunk,
            )?;
        } else {
            self.target.transaction(|target| {
                let now_ms = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as i64);
                if log.insert(&mut *target.connection, &author, -2 - number, Some(now_ms), &[])? {
                    log.remove(&mut *target.connection, author.id, -1 - number)?;
                    target.append(rows)?;
                }
                Ok(())
            })?;
        }
        run.requests.store(number + 1, SeqCst);
        Ok(Vec::new())
    }
}

impl Client {
    fn append_unmarked(&mut self, rows: &ChangeBatch) -> Result<()> {
        let mut may_be_written = !self.target.relation.has_transactions;
        let result = self.target.transaction(|target| target.append(rows).map(|()| may_be_written = true));
        let write = &self.run.write;
        result.map_err(|error| match error.kind() {
            ErrorKind::Io if may_be_written && write.guarantee != Guarantee::AtLeastOnce => {
                Error::configuration(format!(
                    "{} may or may not have taken {} rows: {}",
                    write.table.describe(),
                    rows.len(),
                    error.message()
                ))
                .with_remedy(format!(
                    "let Flott create the table {}, or accept duplicates with 'sink.delivery-guarantee' = 'at-least-once'",
                    log::NAME
                ))
            }
            // The search for the bad row would repeat the rows before it.
            ErrorKind::BadInput if !self.target.relation.has_transactions && rows.len() > 1 => {
                Error::configuration(format!(
                    "{} has no transactions, and refuses a row: {}",
                    write.table.describe(),
                    error.message()
                ))
            }
            _ => error,
        })
    }
}

pub struct Writer {
    inner: write::Writer,
    run: Arc<Run>,
    /// The first chunk that is in no committable.
    prepared: i64,
}

impl SinkWriter<ChangeBatch> for Writer {
    type Committable = Staged;

    fn write(&mut self, batch: Batch<ChangeBatch>) -> Result<()> {
        self.inner.write(batch)
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.inner.poll_ready(cx)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.inner.next_deadline_ms()
    }

    fn on_deadline(&mut self, now_ms: i64) -> Result<()> {
        self.inner.on_deadline(now_ms)
    }

    fn poll_prepare(&mut self, end_of_input: bool, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.inner.poll_prepare(end_of_input, cx)
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<Staged>> {
        self.inner.prepare_commit(end_of_input)?;
        let chunks = self.prepared..self.run.requests.load(SeqCst);
        if !self.run.stages || chunks.is_empty() {
            return Ok(Vec::new());
        }
        self.prepared = chunks.end;
        Ok(vec![Staged::V1 { author: self.run.author(), chunks }])
    }

    /// What stays in the log after a failure here takes space, and does no other harm.
    fn close(&mut self) -> Result<()> {
        self.inner.close()?;
        let (run, first, (done, wait)) = (self.run.clone(), self.prepared, sync_channel::<Result<()>>(1));
        let discard = move || {
            let mut target = Target::connect(&run.write.table)?;
            Log::find(&mut target)?
                .map_or(Ok(()), |log| log.discard(&mut *target.connection, run.author.id, first))
        };
        if self.run.requests.load(SeqCst) > first {
            let thread = std::thread::Builder::new().name("flott-discard".into());
            _ = thread.spawn(move || done.send(discard())).map(|_| wait.recv_timeout(CLOSE_TIMEOUT));
        }
        Ok(())
    }
}
