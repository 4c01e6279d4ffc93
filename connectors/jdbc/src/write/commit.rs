//! Moves staged chunks into their table.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use flott_connector_base::retry::Stop;
use flott_connector_base::write::reject;
use flott_connectors::bad_record::BadRecords;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, OperatorMetrics};
use flott_dataflow::notices;
use flott_dataflow::sink::{
    BlockingCommitter, BoxedCommitter, Commit, CommitId, CommitResult, Committed, GlobalCommitter,
    NotCommitted, OnThreads,
};
use flott_schema::{Error, ErrorKind, Result};

use super::TableWrite;
use super::append::Staged;
use super::log::{self, Author, Log, RESULT};
use super::target::Target;

/// The global committer. It hands its work to a thread.
pub struct Commits {
    write: TableWrite,
    metrics: Arc<OperatorMetrics>,
    stop: Stop,
}

impl Commits {
    pub fn new(write: TableWrite) -> Self {
        Commits { write, metrics: Arc::default(), stop: Stop::default() }
    }
}

impl Drop for Commits {
    fn drop(&mut self) {
        self.stop.set();
    }
}

impl GlobalCommitter for Commits {
    type Committable = Staged;

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.metrics = ctx.metrics.clone();
        Ok(())
    }

    fn commit(&mut self, _id: CommitId, _staged: Vec<Staged>) -> Result<()> {
        Err(Error::internal("the committer of jdbc was called on its task's thread"))
    }

    fn asynchronous(&mut self) -> Option<BoxedCommitter<Vec<Staged>>> {
        let (write, metrics, stop) = (self.write.clone(), self.metrics.clone(), self.stop.clone());
        let mover = Mover { write, metrics, stop, session: None, latest: BTreeMap::new() };
        Some(BoxedCommitter::new(OnThreads::new(Blocking(Mutex::new(mover)), 1)))
    }
}

struct Blocking(Mutex<Mover>);

impl BlockingCommitter for Blocking {
    type Committable = Vec<Staged>;

    fn commit(&self, commit: Commit<Vec<Staged>>) -> CommitResult {
        let result = self.0.lock().unwrap_or_else(PoisonError::into_inner).commit(commit);
        result.map(|()| Committed::Done).map_err(NotCommitted::for_good)
    }

    fn describe(&self, _staged: &Vec<Staged>) -> Option<String> {
        Some(format!("rows in {}", log::NAME))
    }
}

struct Mover {
    write: TableWrite,
    metrics: Arc<OperatorMetrics>,
    stop: Stop,
    session: Option<(Target, Log)>,
    /// For each task, the writer whose predecessors have been cleaned up after.
    latest: BTreeMap<u32, u128>,
}

impl Mover {
    fn commit(&mut self, commit: Commit<Vec<Staged>>) -> Result<()> {
        let (mut staged, mut is_repeated) =
            (commit.committable.clone(), commit.restored || commit.attempt > 1);
        if commit.id.checkpoint == CommitId::NO_CHECKPOINT
            && let Some(earlier) = self.choose_result(&staged)?
        {
            (staged, is_repeated) = (earlier, true);
        }
        for Staged::V1 { author, chunks } in &staged {
            chunks.clone().try_for_each(|seq| self.move_chunk(author.id, seq, is_repeated))?;
        }
        // Commits are in order, so what a task's earlier runs have left is in no checkpoint.
        for Staged::V1 { author, .. } in commit.committable.iter().filter(|_| !commit.restored) {
            if staged != commit.committable {
                self.retried(|target, log| log.discard(&mut *target.connection, author.id, 0))?;
            }
            if self.latest.insert(author.subtask, author.id) != Some(author.id) {
                self.retried(|target, log| log.remove_before(&mut *target.connection, author))?;
            }
        }
        Ok(())
    }

    /// A job without checkpoints starts over after a failure. The first run to get here decides which rows count.
    /// Returns its choice, if there was one before this call.
    fn choose_result(&mut self, staged: &[Staged]) -> Result<Option<Vec<Staged>>> {
        let Some(Staged::V1 { author, .. }) = staged.first() else { return Ok(None) };
        let (marker, mut own) = (Author { id: author.sink, ..*author }, Vec::new());
        encode_value(staged, &mut own)?;
        let earlier = self.retried(|Target { connection, .. }, log| {
            let now_ms = connection.now_ms()?;
            let is_first = log.insert(&mut **connection, &marker, RESULT, Some(now_ms), &own)?;
            if is_first { Ok(None) } else { log.payload(&mut **connection, marker.id, RESULT) }
        })?;
        if earlier.as_ref().is_some_and(|earlier| *earlier != own) {
            notices::say(&format!("{} gets the rows of this job's earlier run", self.write.table.describe()));
        }
        earlier.map(|bytes| decode_value(&bytes)).transpose()
    }

    fn move_chunk(&mut self, writer: u128, seq: i64, mut may_be_gone: bool) -> Result<()> {
        let (write, metrics) = (self.write.clone(), self.metrics.clone());
        self.retried(|target, log| {
            let Some(chunk) = log.payload(&mut *target.connection, writer, seq)? else {
                return if may_be_gone { Ok(()) } else { Err(lost(&write)) };
            };
            let (batches, mut bad_rows) = (
                log::decode_chunk(&write.table.columns, &chunk)?,
                BadRecords::new(write.on_bad_row.clone(), metrics.clone()),
            );
            may_be_gone = true;
            target.transaction(|target| {
                if log.remove(&mut *target.connection, writer, seq)? {
                    append_good_rows(target, batches, &write, &mut bad_rows)?;
                }
                bad_rows.flush()
            })
        })
    }

    fn retried<T>(&mut self, mut work: impl FnMut(&mut Target, &Log) -> Result<T>) -> Result<T> {
        self.write.table.retry.run(&self.stop, || {
            let (mut target, log) = match self.session.take() {
                Some(session) => session,
                None => {
                    let mut target = Target::connect(&self.write.table)?;
                    let log = Log::find(&mut target)?.ok_or_else(|| lost(&self.write))?;
                    (target, log)
                }
            };
            let value = work(&mut target, &log)?;
            self.session = Some((target, log));
            Ok(value)
        })
    }
}

fn lost(write: &TableWrite) -> Error {
    Error::new(
        ErrorKind::Snapshot,
        format!(
            "rows for {} have gone from {} before their commit: it was emptied or dropped, or the server has lost transactions",
            write.table.describe(),
            log::NAME
        ),
    )
    .with_remedy("start the job from an earlier snapshot, or anew")
}

/// Halves what the server refuses, down to the bad rows.
fn append_good_rows(
    target: &mut Target,
    mut unsent: Vec<ChangeBatch>,
    write: &TableWrite,
    bad_rows: &mut BadRecords,
) -> Result<()> {
    unsent.reverse();
    while let Some(rows) = unsent.pop() {
        target.connection.execute("SAVEPOINT flott")?;
        match target.append(&rows) {
            Err(error) if error.kind() == ErrorKind::BadInput => {
                target.connection.execute("ROLLBACK TO SAVEPOINT flott")?;
                match rows.len() / 2 {
                    0 => reject(&write.table.describe(), &write.table.columns, &rows, &error, bad_rows)?,
                    half => unsent.extend([rows.slice(half, rows.len() - half), rows.slice(0, half)]),
                }
            }
            result => result?,
        }
        target.connection.execute("RELEASE SAVEPOINT flott")?;
    }
    Ok(())
}
