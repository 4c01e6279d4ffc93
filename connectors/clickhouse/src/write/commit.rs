//! Inserts the blocks of a complete checkpoint.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use flott_connector_base::retry::Stop;
use flott_connector_base::write::reject;
use flott_connectors::OnBadRecord;
use flott_connectors::bad_record::BadRecords;
use flott_dataflow::context::{OperatorContext, OperatorMetrics};
use flott_dataflow::notices;
use flott_dataflow::sink::{
    BlockingCommitter, BoxedCommitter, Commit, CommitResult, Committed, Committer, NotCommitted, OnThreads,
};
use flott_schema::{Error, ErrorKind, Result};

use super::block::{Block, Staged};
use super::options::Guarantee;
use super::target::Target;
use super::{TableWrite, dedup};
use crate::table::{Address, Engine, quoted};

/// Counts the commits that the tasks of a sink have under way in this process.
#[derive(Clone, Default)]
pub struct Committing(Arc<AtomicUsize>);

impl Committing {
    pub fn is_under_way(&self) -> bool {
        self.0.load(Relaxed) > 0
    }

    fn begin(&self) -> UnderWay<'_> {
        self.0.fetch_add(1, Relaxed);
        UnderWay(&self.0)
    }
}

struct UnderWay<'a>(&'a AtomicUsize);

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// The committer of a task. It hands its work to a thread, and stops that when the task ends.
pub struct Commits {
    inserter: Option<Inserter>,
    stop: Stop,
}

impl Commits {
    pub fn new(write: &TableWrite, ctx: &OperatorContext) -> Self {
        let (write, metrics, stop) = (write.clone(), ctx.metrics.clone(), Stop::default());
        Commits {
            inserter: Some(Inserter { write, metrics, stop: stop.clone(), target: Mutex::default() }),
            stop,
        }
    }
}

impl Drop for Commits {
    fn drop(&mut self) {
        self.stop.set();
    }
}

impl Committer for Commits {
    type Committable = Staged;

    fn commit(&mut self, _blocks: Vec<Staged>) -> Result<()> {
        Err(Error::internal("the committer of clickhouse was called on its task's thread"))
    }

    fn asynchronous(&mut self) -> Option<BoxedCommitter<Staged>> {
        self.inserter.take().map(|inserter| BoxedCommitter::new(OnThreads::new(inserter, 1)))
    }
}

struct Inserter {
    write: TableWrite,
    metrics: Arc<OperatorMetrics>,
    stop: Stop,
    target: Mutex<Option<Target>>,
}

impl Inserter {
    /// A restored block belongs to its own table, unless that has been renamed.
    fn connect(&self, block: &Block) -> Result<Target> {
        let target = Target::connect(&self.write.address)?;
        if target.table.engine.table == block.table || Engine::find(&target.client, &block.table)?.is_none() {
            return Ok(target);
        }
        Target::connect(&Address { name: block.table.clone(), ..target.address })
    }

    /// The server may have forgotten that it has the block.
    fn check_window(&self, target: &Target, block: &Block) -> Result<()> {
        let Some((why, remedy)) = dedup::forgotten(&target.client, target.table.storage(), block)? else {
            return Ok(());
        };
        let what = target.address.describe();
        let why = format!("{what} {why} since the restored checkpoint, whose last rows it may have");
        if self.write.guarantee == Guarantee::ExactlyOnce {
            return Err(Error::configuration(format!(
                "{why}; to write them again, start once with 'sink.delivery-guarantee' = 'at-least-once'; \
                 only later checkpoints are helped by {remedy}"
            )));
        }
        notices::say(&format!("{why}; they are written again; run {remedy}"));
        Ok(())
    }

    fn insert(&self, target: &mut Target, block: &Block, bytes: &[u8]) -> Result<()> {
        match target.insert(&block.layout, bytes, &block.token, &self.stop) {
            Err(error) if error.kind() == ErrorKind::BadInput => match self.write.on_bad_row {
                // Halves have other tokens, so the whole block would repeat them once the table is corrected.
                OnBadRecord::Fail => Err(Error::bad_input(format!(
                    "{} refuses a row: {}",
                    target.address.describe(),
                    error.message()
                ))
                .with_remedy("correct the table, or set 'sink.dead-letter.path'")),
                _ => self.insert_good_rows(target, block, bytes),
            },
            other => other,
        }
    }

    /// Halves what is refused, down to the bad rows. A repetition finds the same halves, with the same tokens.
    fn insert_good_rows(&self, target: &mut Target, block: &Block, bytes: &[u8]) -> Result<()> {
        let (columns, all) = block.layout.decode(bytes, target.client.zones)?;
        let mut bad_rows = BadRecords::new(self.write.on_bad_row.clone(), self.metrics.clone());
        let (what, mut unsent) = (target.address.describe(), vec![(all, block.token.clone())]);
        while let Some((rows, token)) = unsent.pop() {
            let encoded = block.layout.encode(&columns, &rows, &target.table, &what);
            match encoded.and_then(|(layout, bytes)| target.insert(&layout, &bytes, &token, &self.stop)) {
                Err(error) if error.kind() == ErrorKind::BadInput => match rows.len() / 2 {
                    0 => reject(&what, &columns, &rows, &error, &mut bad_rows)?,
                    half => unsent.extend([
                        (rows.slice(half, rows.len() - half), format!("{token}r")),
                        (rows.slice(0, half), format!("{token}l")),
                    ]),
                },
                other => other?,
            }
        }
        bad_rows.flush()
    }
}

impl BlockingCommitter for Inserter {
    type Committable = Staged;

    fn commit(&self, commit: Commit<Staged>) -> CommitResult {
        let _under_way = self.write.committing.begin();
        let Staged::V1(block) = &commit.committable;
        let bytes = block.bytes().map_err(NotCommitted::for_good)?;
        let mut kept = self.target.lock().unwrap_or_else(PoisonError::into_inner);
        let attempt = || {
            let same = kept.take().filter(|target| target.table.engine.table == block.table);
            let mut target = same.map_or_else(|| self.connect(block), Ok)?;
            if commit.restored {
                self.check_window(&target, block)?;
            }
            self.insert(&mut target, block, &bytes).map(|()| *kept = Some(target))
        };
        self.write.retry.run(&self.stop, attempt).map(|()| Committed::Done).map_err(NotCommitted::for_good)
    }

    fn describe(&self, Staged::V1(block): &Staged) -> Option<String> {
        Some(format!("rows for {}", quoted(&block.table)))
    }
}
