//! Turns candidate pairs of rows into output, a batch at a time.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, NullArray, UInt32Array, new_null_array};
use arrow_buffer::{BooleanBuffer, NullBuffer};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, Kinds, RowKind};
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::texts::TextTest;
use crate::batch::join::ordered::{Limits, Ordered};
use crate::row::{BATCH_ROWS, Output, arrow_error, is_added};

/// Stands for the missing row of an outer join.
pub const PADDING: u32 = u32::MAX;

/// A batch is joined in parts that match about this many stored bytes.
const PROBED_BYTES: usize = 8 << 20;

/// The rows of the next part, from the rows, keys and matched bytes of the last. Smaller parts only help if the
/// bytes come from many keys.
pub fn part_rows(rows: usize, keys: usize, bytes: usize) -> usize {
    (rows * (PROBED_BYTES * keys / bytes.max(1)).max(1) / keys).clamp(1, BATCH_ROWS)
}

/// Whether a column is NULL in a row whose key can match.
pub fn has_null(column: &ArrayRef, null_keys: Option<NullBuffer>) -> bool {
    let has_key = |row| null_keys.as_ref().is_none_or(|keys| keys.is_valid(row));
    column.logical_nulls().is_some_and(|nulls| (!nulls.inner()).set_indices().any(has_key))
}

/// What a branch of an `OR` asks of the rows of one side. Two rows meet it only if both pass, and their keys are equal.
pub struct Branch {
    pub passes: BooleanBuffer,
    pub keys: Vec<ArrayRef>,
    pub containment: Option<Containment>,
}

/// A side's operand in a test that one value contains another.
pub enum Containment {
    /// Any of its elements may be the last key.
    Array(ArrayRef),
    /// These two take the place of the keys.
    Text(ArrayRef),
    Part(ArrayRef, TextTest),
}

/// The part of a join condition that is not a key.
pub trait Condition: std::fmt::Debug + Send + Sync {
    fn reads(&self, column: usize) -> bool;
    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer>;

    /// Whether it has any [`operands`](Self::operands).
    fn has_operands(&self) -> bool {
        false
    }

    /// The number of [`Branch`]es, if the condition implies an `OR` that serves a search better than the operands.
    fn branch_count(&self) -> usize {
        0
    }

    /// For rows of one side. `None` if it cannot be computed for all of them.
    fn branch(&self, _number: usize, _side: usize, _rows: &ChangeBatch) -> Option<Branch> {
        None
    }

    /// The side whose values a branch seeks within texts. An index of those is far smaller than one of the texts.
    fn part_side(&self) -> Option<usize> {
        None
    }

    /// Whether a pair that fails becomes a dead letter, and so must not be tested twice.
    fn sends_letters(&self) -> bool {
        false
    }

    /// For rows of one side, its operands in two inequalities that the condition implies: `left <= right`, and
    /// `left >= right`. Either is missing if there is none, or if it cannot be computed for all rows.
    fn operands(&self, _side: usize, _rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        [None, None]
    }

    /// The same, for a search among the rows of the side `stored`. First comes the inequality in which those are smaller.
    fn operands_for(&self, stored: usize, side: usize, rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        let mut operands = self.operands(side, rows);
        operands.rotate_left(stored);
        operands
    }

    /// For a join that tests each pair once when it comes, and once when it goes. An error may then be sent aside.
    fn test_changes(
        &self,
        pairs: &ChangeBatch,
        _comes: &dyn Fn(usize) -> bool,
        now_ms: i64,
        _out: &mut ColumnarOutput<'_>,
    ) -> Result<BooleanBuffer> {
        self.test(pairs, now_ms)
    }
}

/// What all joins have in common.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Shape {
    /// For each key column, whether NULL equals NULL.
    pub null_safe: Vec<bool>,
    pub types: [Vec<Type>; 2],
    /// Whether the rows of a side are emitted even without a match.
    pub outer: [bool; 2],
    /// A stored plan holds it as an expression.
    #[serde(skip)]
    pub condition: Option<Arc<dyn Condition>>,
}

impl Shape {
    pub fn keys(&self) -> usize {
        self.null_safe.len()
    }

    /// Marks the rows whose key cannot match as null.
    pub(crate) fn null_keys(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        let strict = columns.iter().zip(&self.null_safe).filter(|(_, safe)| !**safe);
        strict.fold(None, |all, (column, _)| NullBuffer::union(all.as_ref(), column.logical_nulls().as_ref()))
    }

    /// Emits rows of one side with nulls for the other.
    pub(super) fn pad(&self, side: usize, rows: &ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let nulls = self.types[1 - side].iter().map(|ty| new_null_array(&ty.arrow(), rows.len()));
        let mut sides = [rows.columns().to_vec(), nulls.collect()];
        sides.rotate_left(side);
        out.push(ChangeBatch::new(rows.len(), sides.concat())?)
    }
}

/// Rows of the stored side, as columns.
#[derive(Default)]
pub struct Stored {
    pub columns: Vec<ArrayRef>,
    /// The matches of each row, if the side is outer.
    pub matches: Vec<u64>,
}

/// The joined rows for pairs of a row of `batch` and a stored one. Columns that are not wanted are null.
pub fn gather(
    side: usize,
    batch: &ChangeBatch,
    stored: &Stored,
    pairs: &[[u32; 2]],
    wanted: impl Fn(usize) -> bool,
) -> Result<ChangeBatch> {
    let mut all: Vec<ArrayRef> = Vec::new();
    for part in [side, 1 - side] {
        let rows = pairs.iter().map(|pair| pair[part]);
        let is_identity = part == 0 && pairs.len() == batch.len() && rows.clone().eq(0..pairs.len() as u32);
        let rows = match rows.clone().any(|row| row == PADDING) {
            true => rows.map(|row| (row != PADDING).then_some(row)).collect(),
            false => UInt32Array::from_iter_values(rows),
        };
        for column in [batch.columns(), &stored.columns][part] {
            all.push(match wanted(all.len()) {
                false => Arc::new(NullArray::new(pairs.len())),
                true if is_identity => column.clone(),
                true if column.is_empty() => new_null_array(column.data_type(), pairs.len()),
                true => arrow_select::take::take(column, &rows, None).map_err(arrow_error)?,
            });
        }
    }
    ChangeBatch::new(pairs.len(), all)
}

/// The stored rows in the order of a search.
pub struct Sorted {
    pub ordered: Ordered,
    pub rows: Vec<u32>,
}

/// A batch that is being joined with stored rows.
pub struct Probe {
    pub side: usize,
    pub batch: ChangeBatch,
    /// The stored rows that each row has yet to be compared with.
    pub candidates: Vec<Range<u32>>,
    pub matches: Vec<u64>,
    /// Whether unmatched rows of this side and of the stored side are padded right away.
    pads: [bool; 2],
    /// If set, candidates are positions in that order. Each row has its limits.
    search: Option<(Arc<Sorted>, Vec<Limits>)>,
    next: usize,
}

impl Probe {
    pub fn new(
        shape: &Shape,
        side: usize,
        batch: ChangeBatch,
        mut candidates: Vec<Range<u32>>,
        pads: [bool; 2],
    ) -> Self {
        if let Some(nulls) = shape.null_keys(batch.columns()) {
            (!nulls.inner()).set_indices().for_each(|row| candidates[row] = 0..0);
        }
        Probe { side, matches: vec![0; batch.len()], batch, candidates, pads, search: None, next: 0 }
    }

    /// Leaves each row only the candidates within its limits.
    pub fn search(&mut self, sorted: Arc<Sorted>, limits: Vec<Limits>) {
        for (candidates, limits) in self.candidates.iter_mut().zip(&limits) {
            *candidates = sorted.ordered.narrowed([candidates.start, candidates.end], *limits);
        }
        self.search = Some((sorted, limits));
    }

    pub fn gather(
        &self,
        stored: &Stored,
        pairs: &[[u32; 2]],
        wanted: impl Fn(usize) -> bool,
    ) -> Result<ChangeBatch> {
        gather(self.side, &self.batch, stored, pairs, wanted)
    }

    /// The number of rows that have been compared with all their candidates.
    pub fn completed(&self) -> usize {
        self.next
    }

    /// Compares the next pairs, and returns those that match.
    pub fn next_pairs(&mut self, shape: &Shape, stored: &Stored, now_ms: i64) -> Result<Vec<[u32; 2]>> {
        let mut pairs = Vec::with_capacity(self.batch.len());
        while let Some(candidates) = self.candidates.get_mut(self.next) {
            let room = BATCH_ROWS - pairs.len();
            let add = |other| pairs.push([self.next as u32, other]);
            match &self.search {
                None => candidates.take(room).for_each(add),
                Some((sorted, limits)) => {
                    std::iter::from_fn(|| sorted.ordered.next(candidates, limits[self.next]))
                        .take(room)
                        .map(|at| sorted.rows[at as usize])
                        .for_each(add)
                }
            }
            if candidates.start < candidates.end {
                break;
            }
            self.next += 1;
        }
        if let Some(condition) = shape.condition.as_ref().filter(|_| !pairs.is_empty()) {
            let mut read = self.gather(stored, &pairs, |column| condition.reads(column))?;
            // The error of a retraction needs no dead letter.
            if !matches!(self.batch.kinds(), Kinds::Same(RowKind::Insert)) {
                read = read.with_kinds(Kinds::Each(
                    pairs.iter().map(|pair| self.batch.kinds().get(pair[0] as usize)).collect(),
                ))?;
            }
            let holds = condition.test(&read, now_ms)?;
            pairs = holds.set_indices().map(|at| pairs[at]).collect();
        }
        Ok(pairs)
    }

    /// Emits the next pairs, and returns whether more are left.
    pub fn step(
        &mut self,
        shape: &Shape,
        stored: &mut Stored,
        now_ms: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<bool> {
        let (first, pairs) = (self.next, self.next_pairs(shape, stored, now_ms)?);
        let only_inserts = matches!(self.batch.kinds(), Kinds::Same(RowKind::Insert));
        // An inner join of inserts needs no match counts.
        if shape.outer == [false; 2] && only_inserts {
            if !pairs.is_empty() {
                out.push(self.gather(stored, &pairs, |_| true)?)?;
            }
            return Ok(self.next < self.batch.len());
        }
        let (mut rows, mut kinds) = (Vec::with_capacity(pairs.len()), Vec::with_capacity(pairs.len()));
        let mut emit = |is_added: bool, pair: [u32; 2]| {
            rows.push(pair);
            kinds.push(if is_added { RowKind::Insert } else { RowKind::Delete });
        };
        let mut pairs = pairs.into_iter().peekable();
        for row in first..self.batch.len().min(self.next + 1) {
            let adds = is_added(self.batch.kinds().get(row));
            while let Some(pair) = pairs.next_if(|pair| pair[0] == row as u32) {
                self.matches[row] += 1;
                let before = stored.matches.get_mut(pair[1] as usize).map(|count| {
                    std::mem::replace(count, if adds { *count + 1 } else { count.saturating_sub(1) })
                });
                if self.pads[1] && adds && before == Some(0) {
                    emit(false, [PADDING, pair[1]]);
                }
                emit(adds, pair);
                if self.pads[1] && !adds && before == Some(1) {
                    emit(true, [PADDING, pair[1]]);
                }
            }
            if self.pads[0] && row < self.next && self.matches[row] == 0 {
                emit(adds, [row as u32, PADDING]);
            }
        }
        if !rows.is_empty() {
            out.push(self.gather(stored, &rows, |_| true)?.with_kinds(Output::kinds_of(&kinds))?)?;
        }
        Ok(self.next < self.batch.len())
    }
}
