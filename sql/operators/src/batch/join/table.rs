//! Rows of the build side in memory: whole columns, and the rows of each key.

use std::sync::Arc;

use arrow_array::{Array, ArrayRef, NullArray, new_empty_array};
use arrow_schema::DataType;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::index::{Dense, Hashed, Index};
use super::ordered::{GROUP_ROWS_MIN, Ordered};
use super::output::Output;
use super::points::PointIndex;
use super::store::{Pieces, ROWS_MAX};
use crate::batch::keys::ABSENT;
use crate::batch::merged::merged;
use crate::batch::spill::used_by;
use crate::join::best::BestIndex;

/// More rows are joined in parts. This bounds the longest step, and keeps the offsets of lists within 32 bits.
const TABLE_ROWS_MAX: usize = 1 << 25;
const TABLE_BYTES_MAX: usize = 8 << 30;
/// The most that an index takes for a row, besides its key.
const INDEX_BYTES: usize = 40;

/// The peak memory for building a table. The rows exist twice while their columns are merged.
pub fn bytes_to_build(rows: usize, bytes: usize) -> usize {
    2 * bytes + INDEX_BYTES * rows
}

/// The most memory that a table of such rows may take.
pub fn bytes_max(rows: usize, bytes: usize) -> usize {
    (bytes_to_build(rows, bytes) / rows.max(1)).saturating_mul(TABLE_ROWS_MAX).min(TABLE_BYTES_MAX)
}

/// The rows of each key.
pub enum Groups {
    /// The number of a key is that of its only row. Also for a join that needs no more than the keys.
    Identity,
    Unique(Vec<u32>),
    /// The start and end of each key in `rows`.
    Many {
        ranges: Vec<[u32; 2]>,
        rows: Vec<u32>,
    },
}

impl Groups {
    fn of(ids: &[u32], keys: usize) -> Self {
        if ids.iter().zip(0..).all(|(id, row)| *id == row) {
            return Groups::Identity;
        }
        let keyed =
            || ids.iter().zip(0..).filter(|(id, _)| **id != ABSENT).map(|(id, row)| (*id as usize, row));
        let count = keyed().count();
        if count <= keys {
            let mut rows = vec![ABSENT; keys];
            if keyed().all(|(id, row)| std::mem::replace(&mut rows[id], row) == ABSENT) {
                return Groups::Unique(rows);
            }
        }
        let (mut ranges, mut rows, mut start) = (vec![[0; 2]; keys], vec![0; count], 0);
        keyed().for_each(|(id, _)| ranges[id][1] += 1);
        for range in &mut ranges {
            (*range, start) = ([start; 2], start + range[1]);
        }
        for (id, row) in keyed() {
            rows[ranges[id][1] as usize] = row;
            ranges[id][1] += 1;
        }
        Groups::Many { ranges, rows }
    }

    fn bytes(&self) -> usize {
        match self {
            Groups::Identity => 0,
            Groups::Unique(rows) => size_of_val(&rows[..]),
            Groups::Many { ranges, rows } => size_of_val(&ranges[..]) + size_of_val(&rows[..]),
        }
    }
}

pub struct Table {
    pub side: usize,
    pub rows: usize,
    /// Those that nothing reads have no values.
    pub columns: Vec<ArrayRef>,
    pub index: Index,
    pub groups: Groups,
    /// Set if the condition has inequalities, and a key many rows.
    pub ordered: Option<Ordered>,
    /// The same for its branches.
    pub points: Option<PointIndex>,
    /// Takes the place of both, if only the best partners of a row are read.
    pub best: Option<BestIndex>,
    /// Whether each row has had a partner, if rows of this side are emitted by themselves.
    pub matched: Vec<bool>,
    /// How many of the first rows are known to have had one.
    matched_before: usize,
    /// What a row adds to each of its pairs, on average.
    pub pair_bytes: usize,
    has_pairs: bool,
    /// The key of each left row, while matched ones leave their groups although a later batch may want pairs with them.
    ids: Option<Vec<u32>>,
}

/// The bytes of the nested values of a row, on average, and of its strings if it may be in several pairs. Pairs share
/// those, but later operators copy them.
pub fn pair_bytes(columns: &[ArrayRef], repeats: bool) -> usize {
    let counts = |column: &&ArrayRef| match column.data_type() {
        DataType::Utf8View | DataType::BinaryView => repeats,
        other => other.is_nested(),
    };
    columns.iter().filter(counts).map(|column| used_by(column) / column.len().max(1)).sum()
}

impl Table {
    fn group(&mut self, output: &Output, keys: usize, ids: &[u32]) {
        self.groups = if output.needs_rows_of(self.side) { Groups::of(ids, keys) } else { Groups::Identity };
        (self.ordered, self.points) = (None, None);
        let Groups::Many { ranges, rows } = &mut self.groups else { return };
        let operands = || output.operands(self.side, (&self.columns, self.rows), self.side);
        if let Some(best) = output.best.as_ref().filter(|best| best.side == self.side)
            && ranges.iter().any(|[start, end]| {
                end - start >= GROUP_ROWS_MIN.max(2 * best.limit as u32) * best.orders.len() as u32
            })
            && let Ok(table) = ChangeBatch::new(self.rows, self.columns.clone())
            && let groups =
                ranges.iter().map(|[start, end]| rows[*start as usize..*end as usize].iter().copied())
            && let Ok(index) = BestIndex::new(best, (&table, &operands()), groups)
        {
            self.best = Some(index);
            return;
        }
        self.ordered = Ordered::new(ranges, rows, operands);
        self.points = output.branches().and_then(|condition| {
            let table = ChangeBatch::new(self.rows, self.columns.clone()).ok()?;
            PointIndex::new(condition, (self.side, &table), ranges, rows)
        });
    }

    /// Whether its pairs with a batch are wanted. Once they are, all rows return to their groups, and stay there.
    pub fn makes_pairs(&mut self, batch: &ChangeBatch, output: &Output) -> bool {
        if let (Some(ids), Groups::Many { ranges, .. }) =
            (self.ids.take_if(|_| output.spec.wants_pairs(batch.columns())), &self.groups)
        {
            self.group(output, ranges.len(), &ids);
        }
        self.has_pairs && self.ids.is_none()
    }

    /// Whether every row has had a partner. All calls together look at each row once.
    pub fn is_all_matched(&mut self) -> bool {
        self.matched_before +=
            self.matched[self.matched_before..].iter().take_while(|matched| **matched).count();
        self.matched_before == self.rows
    }

    pub fn bytes(&self) -> usize {
        let columns: usize = self.columns.iter().map(|column| column.get_buffer_memory_size()).sum();
        columns
            + self.index.bytes()
            + self.groups.bytes()
            + self.matched.len()
            + self.ids.as_ref().map_or(0, |ids| size_of_val(&ids[..]))
            + self.ordered.as_ref().map_or(0, Ordered::bytes)
            + self.points.as_ref().map_or(0, PointIndex::bytes)
            + self.best.as_ref().map_or(0, BestIndex::bytes)
    }
}

/// Makes a table in steps.
pub struct Builder {
    side: usize,
    rows: usize,
    /// The pieces of each column that is not merged yet, last column first.
    pieces: Vec<Vec<ArrayRef>>,
    columns: Vec<ArrayRef>,
    hashed: Option<Hashed>,
    /// The key of each row so far.
    ids: Vec<u32>,
    spare_bytes: usize,
}

impl Builder {
    /// An index may take `spare_bytes` even for few rows.
    pub fn new(side: usize, loaded: Pieces, width: usize, spare_bytes: usize) -> Self {
        let column = |at: usize| {
            loaded.batches.iter().map(|batch: &ChangeBatch| batch.columns()[at].clone()).collect()
        };
        let pieces = (0..width).rev().map(column).collect();
        Builder {
            side,
            rows: loaded.rows,
            pieces,
            columns: Vec::new(),
            hashed: None,
            ids: Vec::new(),
            spare_bytes,
        }
    }

    pub fn step(&mut self, output: &Output) -> Result<Option<Table>> {
        let (spec, types) = (&output.spec, &output.spec.types[self.side]);
        if let Some(pieces) = self.pieces.pop() {
            let empty = || new_empty_array(&types[self.columns.len()].arrow());
            self.columns.push(if pieces.is_empty() { empty() } else { merged(pieces)? });
            return Ok(None);
        }
        let keys = &self.columns[..spec.keys()];
        if keys.is_empty() {
            return Ok(Some(self.finish(output, Index::Single, 1, &vec![0; self.rows])));
        }
        if let ([key], None) = (keys, &self.hashed)
            && (!spec.null_safe[0] || key.logical_null_count() == 0)
            && let Some((dense, count, ids)) = Dense::of(key, self.spare_bytes)
        {
            return Ok(Some(self.finish(output, Index::Dense(dense), count, &ids)));
        }
        let mut hashed = self.hashed.take().unwrap_or_else(|| Hashed::new(&types[..keys.len()], self.rows));
        let (start, count) = (self.ids.len(), ROWS_MAX.min(self.rows - self.ids.len()));
        let keys: Vec<ArrayRef> = keys.iter().map(|key| key.slice(start, count)).collect();
        self.ids.reserve_exact(self.rows - start);
        self.ids.extend(hashed.add(&keys, count));
        if let Some(nulls) = spec.null_keys(&keys) {
            (!nulls.inner()).set_indices().for_each(|row| self.ids[start + row] = ABSENT);
        }
        if self.ids.len() < self.rows {
            self.hashed = Some(hashed);
            return Ok(None);
        }
        let (count, ids) = (hashed.keys(), std::mem::take(&mut self.ids));
        Ok(Some(self.finish(output, Index::Hashed(hashed), count, &ids)))
    }

    fn finish(&mut self, output: &Output, index: Index, keys: usize, ids: &[u32]) -> Table {
        let (side, rows, mut columns) = (self.side, self.rows, std::mem::take(&mut self.columns));
        let has_pairs =
            if side == 0 { output.spec.kind.has_pairs() } else { output.spec.wants_pairs(&columns) };
        for (at, column) in columns.iter_mut().enumerate() {
            if !output.reads(side, at) {
                *column = Arc::new(NullArray::new(rows));
            }
        }
        let matched = vec![false; if output.spec.kind.alone(side).is_some() { rows } else { 0 }];
        let mut table = Table {
            side,
            rows,
            pair_bytes: pair_bytes(&columns, true),
            columns,
            index,
            groups: Groups::Identity,
            ordered: None,
            points: None,
            best: None,
            matched,
            matched_before: 0,
            has_pairs,
            ids: None,
        };
        table.group(output, keys, ids);
        let may_skip_pairs =
            side == 0 && output.spec.null_tested.is_some() && matches!(table.groups, Groups::Many { .. });
        Table { ids: may_skip_pairs.then(|| ids.to_vec()), ..table }
    }
}
