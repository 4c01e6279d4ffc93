//! The keys of a batch.

use std::hash::BuildHasher;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array};
use arrow_schema::DataType;

use flott_dataflow::columnar::{ChangeBatch, KeyColumn, RowKind, key_hashes};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::state::rows::group_of;
use flott_schema::Result;
use serde::{Deserialize, Serialize};

use super::record_table::{KeyList, RecordTable};
use crate::row::Encoder;

/// The entries of a smaller table stay in the processor's caches.
const CACHED_BYTES_MAX: usize = if cfg!(test) { 1 << 10 } else { 8 << 20 };
/// The addresses of so many scattered entries and their values stay in the TLB.
const PIECE_KEYS: usize = if cfg!(test) { 4 } else { 320 };
/// A batch with keys for fewer pieces stays whole.
const PIECES_MIN: usize = 4;

/// The key columns that choose the task. Nested ones are compared, but not hashed.
pub fn partition_key(key_types: impl Iterator<Item = DataType>) -> Vec<KeyColumn> {
    let hashed = key_types.enumerate().filter(|(_, ty)| !ty.is_nested() && !ty.is_null());
    hashed.map(|(column, _)| KeyColumn::Nullable(column)).collect()
}

/// Which of an operator's keys choose the task and the key group. It has a bit for each that does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routing(u64);

impl Routing {
    pub const ALL_KEYS: Routing = Routing(0);

    /// Only the first 64 keys can be left out.
    pub fn without(keys: impl Iterator<Item = usize>) -> Self {
        Routing(keys.filter(|at| *at < 64).fold(0, |bits, at| bits | 1 << at))
    }

    pub fn has_all_keys(&self) -> bool {
        *self == Routing::ALL_KEYS
    }

    pub fn key(self, key_types: impl Iterator<Item = DataType>) -> Vec<KeyColumn> {
        let hashed = |(ty, at)| if self.0.unbounded_shr(at) & 1 == 0 { ty } else { DataType::Null };
        partition_key(key_types.zip(0..).map(hashed))
    }
}

/// The first columns of a batch, as keys. Skewed keys repeat, so only the first row of each is hashed and encoded.
pub struct Keys {
    pub encoder: Encoder,
    /// The first row and key group of each key. A key may be listed more than once.
    distinct: Vec<(u32, u16)>,
    /// The position in `distinct` of each row.
    of_rows: Vec<u32>,
}

impl Keys {
    pub fn of(batch: &ChangeBatch, count: usize, ctx: &OperatorContext) -> Result<Self> {
        Self::routed(batch, (count, Routing::ALL_KEYS), ctx)
    }

    pub fn routed(batch: &ChangeBatch, keys: (usize, Routing), ctx: &OperatorContext) -> Result<Self> {
        Self::new(None, batch, keys, ctx)
    }

    /// Keys that start with a number, such as a time, which does not affect their key group.
    pub fn prefixed(
        prefixes: Option<Vec<i64>>,
        batch: &ChangeBatch,
        count: usize,
        ctx: &OperatorContext,
    ) -> Result<Self> {
        Self::new(prefixes, batch, (count, Routing::ALL_KEYS), ctx)
    }

    fn new(
        prefixes: Option<Vec<i64>>,
        batch: &ChangeBatch,
        (count, routing): (usize, Routing),
        ctx: &OperatorContext,
    ) -> Result<Self> {
        let (columns, prefixes) =
            (&batch.columns()[..count], prefixes.map(|all| Arc::new(Int64Array::from(all)) as ArrayRef));
        let encoder = Encoder::of_keys(prefixes.iter().chain(columns));
        let ((firsts, of_rows), mut hashes) = (encoder.distinct(batch.len()), Vec::new());
        let key = routing.key(columns.iter().map(|column| column.data_type().clone()));
        key_hashes(
            &ChangeBatch::new(batch.len(), columns.to_vec())?.take(firsts.clone())?,
            &key,
            &mut hashes,
        )?;
        let groups = hashes.into_iter().map(|hash| group_of(hash, ctx.task.max_parallelism));
        Ok(Keys { encoder, distinct: firsts.into_iter().zip(groups).collect(), of_rows })
    }

    /// The key group of the empty key, if this task owns it.
    pub fn global_group(ctx: &OperatorContext) -> Option<u16> {
        let group = group_of(flott_dataflow::key::stable_hash(&()), ctx.task.max_parallelism);
        ctx.task.key_groups().contains(group.into()).then_some(group)
    }

    #[inline]
    pub fn group(&self, row: usize) -> u16 {
        self.distinct[self.of_rows[row] as usize].1
    }

    /// Starts a batch of `table`, and returns the slot of each row.
    pub fn slots(&self, table: &mut RecordTable) -> Result<Vec<u32>> {
        table.begin()?;
        Ok(self.for_rows(&table.touch_all(&self.list())))
    }

    /// Most keys are listed once.
    pub fn list(&self) -> KeyList {
        KeyList::of(&self.encoder, &self.distinct)
    }

    /// The slot of each row, from those of [`Self::list`].
    pub fn for_rows(&self, slots: &[u32]) -> Vec<u32> {
        self.of_rows.iter().map(|key| slots[*key as usize]).collect()
    }
}

/// Cuts a batch of inserts that has many keys of a large table. Each pass over their slots would miss the caches again.
/// `table` has had the previous batch.
pub fn pieces(batch: ChangeBatch, keys: usize, table: &RecordTable) -> Vec<ChangeBatch> {
    let rows = batch.len();
    if table.bytes() <= CACHED_BYTES_MAX
        || rows < PIECES_MIN * PIECE_KEYS
        || table.slots().len() < PIECE_KEYS / 2
    {
        return vec![batch];
    }
    let count = Encoder::of_keys(&batch.columns()[..keys]).distinct(rows).0.len() / PIECE_KEYS;
    let size = if count < PIECES_MIN { rows } else { rows.div_ceil(count) };
    (0..rows).step_by(size).map(|start| batch.slice(start, size.min(rows - start))).collect()
}

/// Cuts a batch wherever a key comes again, except within an update. An operator that goes key by key then answers each row in turn.
pub fn runs(batch: &ChangeBatch, keys: usize) -> Vec<ChangeBatch> {
    let (encoder, hasher) =
        (Encoder::of_keys(&batch.columns()[..keys]), hashbrown::DefaultHashBuilder::default());
    let (mut last_rows, mut key) = (hashbrown::HashMap::with_capacity(batch.len()), Vec::new());
    let (mut runs, mut start) = (Vec::new(), 0);
    for row in 0..batch.len() {
        let last = last_rows.insert(hasher.hash_one(encoder.row(row, &mut key)), row);
        let is_update = |last: usize| last + 1 == row && batch.kinds().get(last) == RowKind::UpdateBefore;
        if last.is_some_and(|last| last >= start && !is_update(last)) {
            runs.push(batch.slice(start, row - start));
            start = row;
        }
    }
    runs.push(batch.slice(start, batch.len() - start));
    runs
}

/// The rows of a batch, grouped by slot in their original order.
pub struct RowsByKey {
    starts: Vec<u32>,
    rows: Vec<u32>,
}

impl RowsByKey {
    pub fn new(slots: &[u32], slot_count: usize) -> Self {
        let mut starts = vec![0; slot_count + 1];
        slots.iter().for_each(|slot| starts[*slot as usize] += 1);
        (0..slot_count).for_each(|slot| starts[slot + 1] += starts[slot]);
        let mut rows = vec![0; slots.len()];
        for (row, slot) in slots.iter().enumerate().rev() {
            starts[*slot as usize] -= 1;
            rows[starts[*slot as usize] as usize] = row as u32;
        }
        RowsByKey { starts, rows }
    }

    /// Each row by itself, for [`Self::turns`].
    pub fn one_by_one(rows: usize) -> Self {
        RowsByKey { starts: (0..=rows as u32).collect(), rows: (0..rows as u32).collect() }
    }

    /// Each group of rows, with its slot.
    pub fn turns<'a>(&'a self, slots: &'a [u32]) -> impl Iterator<Item = (u32, &'a [u32])> {
        let groups = self.starts.windows(2).map(|ends| &self.rows[ends[0] as usize..ends[1] as usize]);
        groups.filter_map(|rows| Some((slots[*rows.first()? as usize], rows)))
    }

    /// All rows, slot by slot.
    pub fn all(&self) -> &[u32] {
        &self.rows
    }

    #[inline]
    pub fn of(&self, slot: u32) -> &[u32] {
        &self.rows[self.starts[slot as usize] as usize..self.starts[slot as usize + 1] as usize]
    }
}
