//! Joins each row with the elements of a collection in its last column. It has no state.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{Array, ArrayRef, Int32Array, NullArray, UInt32Array, new_null_array};
use arrow_buffer::NullBuffer;
use arrow_select::take::take;
use serde::{Deserialize, Serialize};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, Kinds, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};

use crate::join::Condition;
use crate::join::pairs::PADDING;
use crate::row::{BATCH_ROWS, Encoder, arrow_error, integers};
use crate::state::Ttl;
use crate::stateful::{Spec, Stateful};

/// A batch ends when it has repeated so many items of the arrays and maps that pass by.
const COPIED_ITEMS_MAX: usize = 1 << 18;

/// What the collection is, and so which columns it gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Collection {
    Array,
    /// Key and value.
    Map,
    /// A map to counts. Each key comes that often.
    Multiset,
    /// A BIGINT: so many elements without a column.
    Copies,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unnest {
    pub collection: Collection,
    /// Whether each field of an element is a column.
    pub flattens: bool,
    /// Whether the element's position from 1 is the last column.
    pub with_ordinality: bool,
    /// Whether a row without elements is padded.
    pub is_outer: bool,
    /// On the output. A stored plan holds it as an expression.
    #[serde(skip)]
    pub condition: Option<Arc<dyn Condition>>,
}

impl Spec for Unnest {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        Ok(Box::new(Unnesting { ctx: ctx.clone(), spec: self.clone(), current: None }))
    }
}

struct Unnesting {
    ctx: OperatorContext,
    spec: Unnest,
    current: Option<Expansion>,
}

/// A batch that is being expanded.
struct Expansion {
    rows: ChangeBatch,
    elements: Vec<ArrayRef>,
    /// For each row, its first element and their number.
    spans: Vec<(u32, u64)>,
    /// For a multiset, the count of each element.
    counts: Option<Int32Array>,
    /// The elements that are rows of NULL, which Flink leaves out.
    absent: Option<NullBuffer>,
    /// For each row, the items that a copy of it repeats. Empty if there are none.
    weights: Vec<usize>,
    /// The next row, its next element, and the copies of that which are out.
    row: usize,
    element: u64,
    copies: i32,
    ordinal: i32,
    /// The last row that passed the condition.
    matched: Option<u32>,
}

/// Rows of the output, by position.
#[derive(Default)]
struct Picks {
    rows: Vec<u32>,
    elements: Vec<u32>,
    ordinals: Vec<i32>,
}

impl Picks {
    #[inline]
    fn push(&mut self, row: u32, element: u32, ordinal: i32) {
        self.rows.push(row);
        self.elements.push(element);
        self.ordinals.push(ordinal);
    }
}

fn offsets(column: &dyn Array) -> Option<&[i32]> {
    let of_list = column.as_list_opt::<i32>().map(|list| list.value_offsets());
    of_list.or_else(|| column.as_map_opt().map(|map| map.value_offsets()))
}

fn add_weights(column: &dyn Array, weights: &mut Vec<usize>) {
    if let Some(offsets) = offsets(column) {
        weights.resize(column.len(), 0);
        weights
            .iter_mut()
            .zip(offsets.windows(2))
            .for_each(|(sum, ends)| *sum += (ends[1] - ends[0]) as usize);
    } else if let Some(row) = column.as_struct_opt() {
        row.columns().iter().for_each(|field| add_weights(field, weights));
    }
}

/// The copies of each row. An update of their number alone gives only the difference.
fn net_copies(rows: &ChangeBatch, counts: &ArrayRef) -> Vec<(u32, u64)> {
    let values = integers(counts);
    let count = |row: usize| if counts.is_valid(row) { values[row].max(0) as u64 } else { 0 };
    let mut spans: Vec<(u32, u64)> = (0..rows.len()).map(|row| (0, count(row))).collect();
    let (encoder, mut before, mut after) = (Encoder::of_values(rows.columns()), Vec::new(), Vec::new());
    for row in 1..rows.len() {
        if [row - 1, row].map(|at| rows.kinds().get(at)) == [RowKind::UpdateBefore, RowKind::UpdateAfter]
            && encoder.row(row - 1, &mut before) == encoder.row(row, &mut after)
        {
            let common = spans[row - 1].1.min(spans[row].1);
            spans[row - 1].1 -= common;
            spans[row].1 -= common;
        }
    }
    spans
}

impl Expansion {
    fn new(spec: &Unnest, batch: &ChangeBatch) -> Result<Self> {
        let missing = || Error::internal("UNNEST has no collection");
        let (collection, passed) = batch.columns().split_last().ok_or_else(missing)?;
        let mut rows = ChangeBatch::new(batch.len(), passed.to_vec())?.with_kinds(batch.kinds().clone())?;
        let spans = if spec.collection == Collection::Copies {
            let spans = net_copies(&rows, collection);
            // Half of an update may be all that is left of it.
            let whole = |row| match rows.kinds().get(row) {
                RowKind::Insert | RowKind::UpdateAfter => RowKind::Insert,
                RowKind::UpdateBefore | RowKind::Delete => RowKind::Delete,
            };
            let kinds = crate::row::Output::kinds_of(&Vec::from_iter((0..rows.len()).map(whole)));
            rows = rows.with_kinds(kinds)?;
            spans
        } else {
            let span = |(row, ends): (usize, &[i32])| {
                (ends[0] as u32, if collection.is_valid(row) { (ends[1] - ends[0]) as u64 } else { 0 })
            };
            offsets(collection).ok_or_else(missing)?.windows(2).enumerate().map(span).collect()
        };
        let (mut elements, counts) = match spec.collection {
            Collection::Array => (vec![collection.as_list::<i32>().values().clone()], None),
            Collection::Map => (collection.as_map().entries().columns().to_vec(), None),
            Collection::Multiset => {
                let map = collection.as_map();
                (vec![map.keys().clone()], Some(map.values().as_primitive::<Int32Type>().clone()))
            }
            Collection::Copies => (Vec::new(), None),
        };
        let mut absent = None;
        if spec.flattens {
            absent = elements[0].nulls().cloned();
            elements = elements[0].as_struct().columns().to_vec();
        }
        let mut weights = Vec::new();
        passed.iter().for_each(|column| add_weights(column, &mut weights));
        Ok(Expansion {
            rows,
            elements,
            spans,
            counts,
            absent,
            weights,
            row: 0,
            element: 0,
            copies: 0,
            ordinal: 0,
            matched: None,
        })
    }

    /// The next pairs of a row and an element.
    fn next_picks(&mut self) -> Picks {
        let (mut picks, mut items) = (Picks::default(), 0);
        while picks.rows.len() < BATCH_ROWS
            && items < COPIED_ITEMS_MAX
            && let Some(&(first, count)) = self.spans.get(self.row)
        {
            if self.element == count {
                (self.row, self.element, self.ordinal) = (self.row + 1, 0, 0);
                continue;
            }
            let element = first.wrapping_add(self.element as u32);
            let wanted = self.counts.as_ref().map_or(1, |counts| {
                if counts.is_valid(element as usize) { counts.value(element as usize) } else { 0 }
            });
            if self.copies < wanted {
                (self.copies, self.ordinal) = (self.copies + 1, self.ordinal.wrapping_add(1));
                if self.absent.as_ref().is_none_or(|absent| absent.is_valid(element as usize)) {
                    picks.push(self.row as u32, element, self.ordinal);
                }
                items += self.weights.get(self.row).unwrap_or(&0);
            }
            if self.copies >= wanted {
                (self.element, self.copies) = (self.element + 1, 0);
            }
        }
        picks
    }

    /// Columns that are not wanted are null.
    fn gather(&self, spec: &Unnest, picks: &Picks, wanted: impl Fn(usize) -> bool) -> Result<ChangeBatch> {
        let count = picks.rows.len();
        let is_padded = spec.is_outer && picks.elements.contains(&PADDING);
        let nulls = is_padded.then(|| picks.elements.iter().map(|element| *element != PADDING).collect());
        let rows = UInt32Array::from(picks.rows.clone());
        let elements = picks.elements.iter().map(|element| if *element == PADDING { 0 } else { *element });
        let elements = UInt32Array::new(elements.collect(), nulls.clone());
        let mut all: Vec<ArrayRef> = Vec::new();
        for (columns, positions) in [(self.rows.columns(), &rows), (&self.elements[..], &elements)] {
            for column in columns {
                all.push(match wanted(all.len()) {
                    false => Arc::new(NullArray::new(count)),
                    true if column.is_empty() => new_null_array(column.data_type(), count),
                    true => take(column, positions, None).map_err(arrow_error)?,
                });
            }
        }
        if spec.with_ordinality {
            all.push(Arc::new(Int32Array::new(picks.ordinals.clone().into(), nulls)));
        }
        ChangeBatch::new(count, all)?.with_kinds(match self.rows.kinds() {
            Kinds::Each(kinds) => Kinds::Each(picks.rows.iter().map(|row| kinds[*row as usize]).collect()),
            same => same.clone(),
        })
    }

    fn step(&mut self, spec: &Unnest, now_ms: i64) -> Result<Option<ChangeBatch>> {
        let (first, mut picks) = (self.row as u32, self.next_picks());
        let test = |condition: &Arc<dyn Condition>| {
            condition.test(&self.gather(spec, &picks, |column| condition.reads(column))?, now_ms)
        };
        let holds = spec.condition.as_ref().filter(|_| !picks.rows.is_empty()).map(test).transpose()?;
        if spec.is_outer || holds.is_some() {
            let (mut kept, mut at) = (Picks::default(), 0);
            for row in first..=self.row as u32 {
                while picks.rows.get(at) == Some(&row) {
                    if holds.as_ref().is_none_or(|holds| holds.value(at)) {
                        kept.push(row, picks.elements[at], picks.ordinals[at]);
                        self.matched = Some(row);
                    }
                    at += 1;
                }
                if spec.is_outer && row < self.row as u32 && self.matched != Some(row) {
                    kept.push(row, PADDING, 0);
                }
            }
            picks = kept;
        }
        (!picks.rows.is_empty()).then(|| self.gather(spec, &picks, |_| true)).transpose()
    }
}

impl Stateful for Unnesting {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.current = Some(Expansion::new(&self.spec, &batch)?);
        self.resume(out).map(drop)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(current) = &mut self.current else { return Ok(false) };
        if let Some(batch) = current.step(&self.spec, self.ctx.task.now_ms())? {
            out.push(batch)?;
        }
        self.current.take_if(|current| current.row == current.spans.len());
        Ok(self.current.is_some())
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.current.is_some() { i64::MIN } else { i64::MAX }
    }

    fn fire(&mut self, _watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        self.resume(out)
    }

    fn freeze(&mut self) -> Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::ListArray;
    use arrow_array::types::Int64Type;
    use flott_dataflow::element::{Barrier, Signal};
    use flott_dataflow::stage::Flow;

    use super::*;
    use crate::state::Ttl;
    use crate::stateful::Runner;
    use crate::testing::{BACKENDS, Driven, Rig};

    fn unnest(collection: Collection) -> Unnest {
        Unnest { collection, flattens: false, with_ordinality: false, is_outer: false, condition: None }
    }

    #[test]
    fn an_update_of_the_copies_emits_the_difference() {
        let mut driven = Driven::new(unnest(Collection::Copies), BACKENDS[0], Ttl::default());
        let changes = ["+I 1 -2", "-U 2 9000", "+U 2 9001", "-U 3 2", "+U 3 -1", "-U 4 1", "+U 5 1"];
        assert_eq!(driven.push(0, &changes), ["+I 2", "-D 3", "-D 3", "-D 4", "+I 5"]);
    }

    #[test]
    fn a_barrier_follows_all_rows_of_the_batch_before_it() {
        let mut rig = Rig::new(|ctx| Runner::stateless(ctx, Arc::new(unnest(Collection::Copies))));
        rig.push(&["+I 1 9000"]);
        rig.state.begin(1);
        while rig.task.signal(Signal::Barrier(Barrier::of_checkpoint(1))).unwrap() == Flow::Again {}
        assert_eq!(rig.take().iter().position(|line| line == "barrier"), Some(9000));
    }

    #[test]
    fn long_arrays_come_in_bounded_batches() {
        let lists = [None, Some(9000), Some(0), Some(2)].map(|len| len.map(|len| (0..len).map(Some)));
        let lists: ArrayRef = Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists));
        let spec = Unnest { is_outer: true, with_ordinality: true, ..unnest(Collection::Array) };
        let expansion = |columns| Expansion::new(&spec, &ChangeBatch::new(4, columns).unwrap()).unwrap();
        let (mut all, mut ordinals) = (expansion(vec![lists.clone()]), Vec::new());
        while let Some(batch) = all.step(&spec, 0).unwrap().filter(|_| ordinals.len() < 9004) {
            assert!(batch.len() <= BATCH_ROWS + 2);
            ordinals.extend(batch.columns()[1].as_primitive::<Int32Type>());
        }
        let wanted = [None].into_iter().chain((1..=9000).map(Some)).chain([None, Some(1), Some(2)]);
        assert!(ordinals.into_iter().eq(wanted));
        // Each row repeats the array.
        let first = expansion(vec![lists.clone(), lists]).step(&spec, 0).unwrap().unwrap();
        assert!(first.len() * 9000 < 2 * COPIED_ITEMS_MAX);
    }
}
