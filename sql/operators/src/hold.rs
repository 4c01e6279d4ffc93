//! Holds the changes for a sink until their checkpoint is complete.
//!
//! A sink without transactions then gets nothing that a restart takes back. Changes stay in state until they are
//! emitted, and the sink writes them before the next barrier. A restored job emits all that it holds first.
//!
//! An item of the log is a row's kind, then the row as bytes. Its time counts the barriers since the task started.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::{Barrier, MAX_WATERMARK};
use flott_dataflow::notices;
use flott_dataflow::snapshot::CheckpointListener;
use flott_schema::{Error, Result};
use flott_types::Type;

use crate::row::token::{put_bytes, take_bytes};
use crate::row::{Encoder, Output};
use crate::state::{Keys, TimeLog, Ttl};
use crate::stateful::{Spec, Stateful};

/// A step ends after about so many bytes.
const STEP_BYTES: usize = 256 << 10;
/// While checkpoints fail, older ones are forgotten. A later completion covers them.
const PENDING_MAX: usize = 1024;
const KINDS: [RowKind; 4] = [RowKind::Insert, RowKind::UpdateBefore, RowKind::UpdateAfter, RowKind::Delete];

#[derive(Clone, Debug)]
pub struct Hold {
    pub table: String,
    pub key: Vec<usize>,
    pub types: Vec<Type>,
}

/// A checkpoint that has completed, until the operator looks.
#[derive(Default)]
struct Completed(Option<u64>);

impl CheckpointListener for Completed {
    fn completed(&mut self, checkpoint: u64) -> Result<()> {
        self.0 = Some(checkpoint);
        Ok(())
    }

    fn last_snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        Ok(())
    }

    fn has_uncommitted(&self) -> bool {
        false
    }
}

struct Holding {
    ctx: OperatorContext,
    key: Vec<usize>,
    log: TimeLog,
    output: Output,
    /// The time of new rows.
    time: i64,
    /// Checkpoints that have begun, each with the last time that it holds.
    pending: VecDeque<(u64, i64)>,
    completed: Rc<RefCell<Completed>>,
    /// Rows up to this time are being emitted.
    due: Option<i64>,
}

impl Spec for Hold {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let completed = Rc::<RefCell<Completed>>::default();
        ctx.task.snapshots.listen(completed.clone());
        if !ctx.task.snapshots.last_commit_waits() && ctx.task.subtask == 0 {
            notices::say(&format!(
                "table '{}' is written at once, since 'exactly-once' needs checkpoints; SET 'execution.checkpointing.interval'",
                self.table
            ));
        }
        Ok(Box::new(Holding {
            ctx: ctx.clone(),
            key: self.key.clone(),
            log: TimeLog::open(ctx, "held")?,
            output: Output::new(&self.types),
            time: 0,
            pending: VecDeque::new(),
            completed,
            due: Some(i64::MAX),
        }))
    }

    fn may_start_empty(&self) -> bool {
        true
    }
}

impl Holding {
    /// Emits some of the rows up to a time, and returns whether more are left.
    fn release(&mut self, until: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let (mut bytes, groups) = (0, self.ctx.task.key_groups());
        for group in groups.start..groups.end {
            while bytes < STEP_BYTES && self.log.first(group as u16).is_some_and(|first| first <= until) {
                let page = self.log.take(group as u16, until)?;
                bytes += page.len();
                let mut items = &page[..];
                while let Some((kind, rest)) = items.split_first() {
                    items = rest;
                    let kind = KINDS
                        .get(usize::from(*kind))
                        .ok_or_else(|| Error::internal("a held row has no kind"))?;
                    self.output.emit(*kind, &[take_bytes(&mut items)], out)?;
                }
            }
        }
        self.output.flush(out).map(|()| bytes >= STEP_BYTES)
    }
}

impl Stateful for Holding {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if !self.ctx.task.snapshots.last_commit_waits() {
            return out.push(batch);
        }
        let key =
            ChangeBatch::new(batch.len(), self.key.iter().map(|at| batch.columns()[*at].clone()).collect())?;
        let (keys, values) =
            (Keys::of(&key, self.key.len(), &self.ctx)?, Encoder::of_values(batch.columns()));
        let mut bytes = Vec::new();
        (0..batch.len()).try_for_each(|row| {
            self.log.push(keys.group(row), self.time, |item| {
                item.push(batch.kinds().get(row) as u8);
                put_bytes(values.row(row, &mut bytes), item);
            })
        })
    }

    fn polled(&mut self) {
        let Some(completed) = self.completed.borrow_mut().0.take() else { return };
        while let Some((_, time)) = self.pending.pop_front_if(|(checkpoint, _)| *checkpoint <= completed) {
            self.due = self.due.max(Some(time));
        }
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if let Some(until) = self.due
            && !self.release(until, out)?
        {
            self.due = None;
        }
        Ok(self.due.is_some())
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.due.is_some() || self.completed.borrow().0.is_some() { i64::MIN } else { i64::MAX }
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        Ok(watermark == MAX_WATERMARK && self.release(i64::MAX, out)?)
    }

    fn checkpoint_began(&mut self, checkpoint: u64) {
        if self.pending.len() == PENDING_MAX {
            self.pending.pop_front();
        }
        self.pending.push_back((checkpoint, self.time));
        self.time += 1;
    }

    fn freeze(&mut self) -> Result<()> {
        self.log.freeze()
    }
}
