//! Completes a changelog by its primary key: a retraction becomes the row that its key has.
//!
//! Databases may log only the key of a deleted row, and nothing of the row before an update. A changelog that is
//! already complete passes unchanged.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray, NullArray};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};
use flott_types::Type;

use crate::amend::Amended;
use crate::row::short::same;
use crate::row::token::{items, put_bytes, remove_item, take_bytes, take_item};
use crate::row::{Encoded, Encoder, is_added};
use crate::state::{Budget, Keys, Maxima, RecordTable, Ttl};
use crate::stateful::{Spec, Stateful};

/// The most rows that a key keeps.
const ROWS_MAX: usize = 8;

/// Applies a change to the rows of its key, of which the last is live.
///
/// An insert covers the others, so that their deletes do not remove it: sinks write an update as a delete and an
/// insert, and partitions may swap the two. A covered row never returns, since tools also repeat inserts.
pub(crate) fn apply_by_key(rows: &mut Vec<u8>, kind: RowKind, row: &[u8]) {
    match kind {
        RowKind::Insert => {
            remove_item(rows, 0, row);
            if items(rows).count() >= ROWS_MAX {
                take_item(rows, |_| true);
            }
        }
        RowKind::Delete if items(rows).last() != Some(row) && items(rows).any(|other| other == row) => {
            remove_item(rows, 0, row)
        }
        _ => rows.clear(),
    }
    if is_added(kind) {
        put_bytes(row, rows);
    }
}

/// Finds the changes that evidently lack their old row. It must see the rows in the order of their source.
#[derive(Clone)]
pub struct Gaps {
    /// The table's columns outside its key, if all of them are read.
    values: Vec<usize>,
    follows_before: bool,
}

impl Gaps {
    pub fn new(values: Vec<usize>) -> Self {
        Gaps { values, follows_before: false }
    }

    pub fn of(&mut self, batch: &ChangeBatch) -> BooleanArray {
        let nulls: Vec<_> = self.values.iter().map(|at| batch.columns()[*at].logical_nulls()).collect();
        let is_bare = |row: usize| {
            !nulls.is_empty()
                && nulls.iter().all(|nulls| nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)))
        };
        let has_gap = |row: usize| {
            let kind = batch.kinds().get(row);
            match (kind, std::mem::replace(&mut self.follows_before, kind == RowKind::UpdateBefore)) {
                (RowKind::Insert, _) => false,
                (RowKind::UpdateAfter, follows_before) => !follows_before,
                _ => is_bare(row),
            }
        };
        BooleanArray::new((0..batch.len()).map(has_gap).collect(), None)
    }
}

/// Makes the input of a [`Repair`]: its columns, then whether the change has a gap.
#[derive(Clone)]
pub struct MarkGaps {
    pub columns: Vec<usize>,
    pub gaps: Gaps,
}

impl ColumnarOperator for MarkGaps {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let mut columns: Vec<ArrayRef> = self.columns.iter().map(|at| batch.columns()[*at].clone()).collect();
        columns.push(Arc::new(self.gaps.of(&batch)));
        out.push(ChangeBatch::new(batch.len(), columns)?.with_kinds(batch.kinds().clone())?)
    }
}

#[derive(Clone, Debug)]
pub struct Repair {
    pub table: String,
    pub keys: usize,
    pub types: Vec<Type>,
    /// The stored column behind each emitted one. The others are not read.
    pub output: Vec<Option<usize>>,
    /// Whether changes reach a sink through no state. It may hold rows that this job never saw, so it gets their deletes.
    pub is_relayed: bool,
    /// Whether changes reach state, which a gap would make wrong.
    pub is_accumulated: bool,
}

struct Repairing {
    ctx: OperatorContext,
    spec: Repair,
    live: RecordTable,
    /// Whether later operators hold rows from before this one had state.
    joined_late: bool,
    /// Whether an unknown row may be one that has expired here.
    expires: bool,
    saved: Maxima,
    changes: Amended,
}

impl Spec for Repair {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let mut joined_late = [-1];
        let saved = Maxima::open(ctx, "joined-late".into(), &mut joined_late)?;
        let is_restored = ctx.state.as_ref().is_some_and(|state| state.is_restored());
        Ok(Box::new(Repairing {
            ctx: ctx.clone(),
            spec: self.clone(),
            live: RecordTable::open(ctx, "rows", &Budget::default().expiring(ttl.of(0)))?,
            joined_late: if joined_late == [-1] { is_restored } else { joined_late == [1] },
            expires: ttl.of(0).is_some(),
            saved,
            changes: Amended::new(&self.types),
        }))
    }

    fn may_start_empty(&self) -> bool {
        true
    }
}

impl Repairing {
    /// Whether to pass on a change of a row that is not stored.
    fn passes_unknown(&self, kind: RowKind, has_gap: bool) -> Result<bool> {
        let Repair { table, is_relayed, is_accumulated, .. } = &self.spec;
        match has_gap && *is_accumulated {
            true if self.joined_late => Err(Error::bad_input(format!(
                "a change of table '{table}' has only the key of its old row, and the job's snapshot does not hold that row"
            ))
            .with_remedy(
                "start without the snapshot, or log whole rows (PostgreSQL: REPLICA IDENTITY FULL) and SET \
                 'table.exec.source.cdc-whole-rows' = 'true'",
            )),
            true => Ok(is_added(kind)),
            false => {
                Ok(is_added(kind) || (*is_relayed && !*is_accumulated) || self.joined_late || self.expires)
            }
        }
    }
}

impl Stateful for Repairing {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let slots = Keys::of(&batch, self.spec.keys, &self.ctx)?.slots(&mut self.live)?;
        self.live.fetch()?;
        let (columns, gaps) = batch.columns().split_at(self.spec.types.len());
        let (encoder, gaps) = (Encoder::of_values(&columns[self.spec.keys..]), gaps[0].as_boolean());
        let (mut encoded, mut buffer, mut old) = (Encoded::default(), Vec::new(), Vec::new());
        encoded.fill(&encoder, 0..batch.len(), 0);
        let mut changes = slots.iter().copied().enumerate();
        while let Some((row, slot)) = changes.next() {
            let (kind, own) = (batch.kinds().get(row), encoded.get(row as u32));
            // A new key and a complete update pass as they are, and write once.
            let mut stored = self.live.get(slot).2;
            let new = match stored {
                [] => Some(row),
                _ => (!is_added(kind) && same(take_bytes(&mut stored), own) && stored.is_empty())
                    .then_some(row + 1),
            };
            if let Some(new) = new
                && slots.get(new) == Some(&slot)
                && is_added(batch.kinds().get(new))
                && !gaps.value(new)
            {
                self.changes.push_own(kind, row);
                if new > row {
                    changes.next();
                    self.changes.push_own(batch.kinds().get(new), new);
                }
                buffer.clear();
                put_bytes(encoded.get(new as u32), &mut buffer);
                self.live.set(slot, &buffer);
                continue;
            }
            let rows = self.live.value_mut(slot);
            let existed = items(rows).last().map(|row| row.clone_into(&mut old)).is_some();
            apply_by_key(rows, kind, own);
            let (_, key, rows) = self.live.get(slot);
            match items(rows).last() {
                _ if !existed && self.passes_unknown(kind, gaps.value(row))? => {
                    self.changes.push_own(kind, row)
                }
                _ if !existed => {}
                None if old == own => self.changes.push_own(kind, row),
                None => self.changes.push_stored(kind, &[key, &old]),
                // A repeated row must renew its copies in later operators.
                Some(new) if old == new && !self.expires => {}
                Some(new) => {
                    self.changes.push_stored(RowKind::UpdateBefore, &[key, &old]);
                    self.changes.push_stored(RowKind::UpdateAfter, &[key, new]);
                }
            }
        }
        for part in self.changes.finish(columns, batch.len())? {
            let unread: ArrayRef = Arc::new(NullArray::new(part.len()));
            let columns =
                self.spec.output.iter().map(|at| at.map_or(&unread, |at| &part.columns()[at]).clone());
            out.push(ChangeBatch::new(part.len(), columns.collect())?.with_kinds(part.kinds().clone())?)?;
        }
        Ok(())
    }

    fn freeze(&mut self) -> Result<()> {
        self.saved.save(&[self.joined_late.into()])?;
        self.live.freeze()
    }
}
