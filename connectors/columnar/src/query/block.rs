//! Reads the rows of a block that may pass a sieve. The columns of its tests come first, and the others are decoded only
//! where rows remain.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, RecordBatch, RecordBatchOptions, UInt32Array};
use arrow_schema::{Field, Schema};
use arrow_select::take::take;
use flott_connectors::files::without_panic;
use flott_schema::{Error, Result};

use super::FileSieve;
use crate::decoder::too_few;
use crate::open::{Batches, ColumnReader, Opened};
use crate::values::Binding;

/// Under a selective filter, a step reads up to this many batches' rows, so that its result is not tiny.
const WIDENING_MAX: usize = 32;
/// Limits the rows times the columns of such a step, since all its rows may pass.
const STEP_VALUES_MAX: usize = 2 << 20;
/// The steps that a test sits out after it has refused less than a quarter of the rows.
const REST_STEPS: u32 = 15;

/// The rest of a block.
pub struct BlockRows {
    block: usize,
    rows: u64,
    /// The rows to read.
    ranges: VecDeque<Range<u64>>,
    /// The positions in the file, ascending, each with its reader unless it is read eagerly.
    columns: Vec<(usize, Option<Box<dyn ColumnReader>>)>,
    eager: Option<EagerColumns>,
    batch_rows: usize,
    step_rows_max: usize,
    step_rows: usize,
    /// The most selective tests come first.
    trials: Vec<Trial>,
}

/// How a test has fared.
struct Trial {
    test: usize,
    /// The share of the rows that passed last time, with a penalty for text.
    passed: f32,
    /// The steps that it still sits out.
    resting: u32,
}

/// The columns without a reader of their own, which are decoded before any test.
struct EagerColumns {
    batches: Batches,
    held: Option<RecordBatch>,
    /// The first row that is held, or else the next.
    row: u64,
}

impl BlockRows {
    /// Reads `columns` of the rows after the first `skip`.
    pub fn new(
        file: &impl Opened,
        sieve: &FileSieve,
        (block, rows): (usize, Range<u64>),
        columns: &[usize],
        (batch_rows, step_rows_max): (usize, usize),
    ) -> Self {
        BlockRows {
            block,
            rows: rows.end,
            ranges: sieve.pages(file, block, rows).into(),
            columns: columns.iter().map(|at| (*at, file.column(block, *at, batch_rows))).collect(),
            eager: None,
            batch_rows,
            step_rows_max: step_rows_max.min(STEP_VALUES_MAX / columns.len().max(1)).max(batch_rows),
            step_rows: batch_rows,
            trials: (0..sieve.tests.len()).map(|test| Trial { test, passed: 0.0, resting: 0 }).collect(),
        }
    }

    /// The rows of the block that are read or left out.
    pub fn consumed(&self) -> u64 {
        self.ranges.front().map_or(self.rows, |range| range.start)
    }

    /// The next rows, which may be none.
    pub fn step(&mut self, file: &mut impl Opened, sieve: &FileSieve) -> Result<Option<RecordBatch>> {
        let Some(range) = self.ranges.front().cloned() else { return Ok(None) };
        let mut len = (range.end - range.start).min(self.step_rows as u64) as usize;
        let mut arrays: Vec<Option<ArrayRef>> = vec![None; self.columns.len()];
        if let Some(batch) = self.eager_rows(file, range.start, len)? {
            len = batch.num_rows();
            let theirs = arrays.iter_mut().zip(&self.columns).filter(|(_, column)| column.1.is_none());
            theirs.zip(batch.columns()).for_each(|((array, _), values)| *array = Some(values.clone()));
        }
        let Ok(Some(kept)) = without_panic(|| Ok(self.sift(sieve, range.start, len, &mut arrays))) else {
            // The eager reader says what is damaged.
            self.columns.iter_mut().for_each(|column| column.1 = None);
            self.eager = None;
            return Ok(None);
        };
        self.ranges[0].start += len as u64;
        self.ranges.pop_front_if(|range| range.is_empty());
        let widening = (len / kept.max(1)).clamp(1, WIDENING_MAX);
        self.step_rows = (self.batch_rows * widening).min(self.step_rows_max);
        if kept == 0 {
            return Ok(None);
        }
        let arrays: Vec<ArrayRef> = arrays.into_iter().flatten().collect();
        let fields: Vec<Field> =
            arrays.iter().map(|array| Field::new("", array.data_type().clone(), true)).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(kept));
        Ok(Some(RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)?))
    }

    /// Up to `len` rows from `start` of the eager columns, if there are any.
    fn eager_rows(&mut self, file: &mut impl Opened, start: u64, len: usize) -> Result<Option<RecordBatch>> {
        let theirs: Vec<usize> = self.columns.iter().filter(|one| one.1.is_none()).map(|one| one.0).collect();
        if theirs.is_empty() {
            return Ok(None);
        }
        let eager = match &mut self.eager {
            Some(eager) => eager,
            None => {
                let binding = Binding::of_names(theirs.iter().map(|at| (String::new(), *at)).collect());
                if file.choose(&binding, &[]).fields().len() != theirs.len() {
                    return Err(Error::bad_input("a column has no values of any type")
                        .with_remedy("leave it out of the table"));
                }
                let batches = file.batches(self.block, start, self.batch_rows)?;
                self.eager.insert(EagerColumns { batches, held: None, row: start })
            }
        };
        loop {
            if let Some(held) = eager.held.take() {
                let end = eager.row + held.num_rows() as u64;
                if start < end {
                    let rows = held.slice((start - eager.row) as usize, len.min((end - start) as usize));
                    eager.held = Some(held);
                    return Ok(Some(rows));
                }
                eager.row = end;
            }
            let batch = eager.batches.next().transpose()?.filter(|batch| batch.num_rows() > 0);
            eager.held = Some(batch.ok_or_else(|| too_few(eager.row, self.rows))?);
        }
    }

    /// Fills `arrays` with the rows that pass, and counts them. `None` if a column's reader gives up.
    fn sift(
        &mut self,
        sieve: &FileSieve,
        start: u64,
        len: usize,
        arrays: &mut [Option<ArrayRef>],
    ) -> Option<usize> {
        let mut chosen: Option<UInt32Array> = None;
        let places: Vec<usize> = self.columns.iter().map(|column| column.0).collect();
        let mut decode = |at: usize, chosen: &Option<UInt32Array>, arrays: &mut [Option<ArrayRef>]| {
            if arrays[at].is_none() {
                let chosen = chosen.as_ref().map(|rows| &rows.values()[..]);
                arrays[at] = Some(self.columns[at].1.as_mut()?.read(start, len, chosen)?);
            }
            Some(())
        };
        // What is decoded anyway is filtered as cheaply by the query.
        let is_sifted = arrays.iter().any(Option::is_none);
        self.trials.sort_by(|one, other| one.passed.total_cmp(&other.passed));
        for Trial { test, passed, resting } in &mut self.trials {
            let test = &sieve.tests[*test];
            if !is_sifted || !test.is_for_rows() {
                continue;
            }
            if *resting > 0 {
                *resting -= 1;
                continue;
            }
            for at in sieve.places_of(test).iter().filter_map(|place| places.binary_search(place).ok()) {
                decode(at, &chosen, arrays)?;
            }
            let count = chosen.as_ref().map_or(len, Array::len);
            let passing =
                sieve.rows(test, |place| arrays[places.binary_search(&place).ok()?].as_ref(), count);
            let kept = passing.count_set_bits();
            // A text costs more to decode and to compare than a number.
            *passed = kept as f32 / count as f32 + if sieve.reads_text(test) { 0.5 } else { 0.0 };
            if kept == 0 {
                return Some(0);
            } else if kept * 4 > count * 3 {
                *resting = REST_STEPS;
                continue;
            }
            let mut rows = Vec::with_capacity(kept);
            rows.extend(passing.set_indices_u32());
            let rows = UInt32Array::from(rows);
            for array in arrays.iter_mut().flatten() {
                *array = take(array, &rows, None).ok()?;
            }
            chosen = Some(match chosen {
                Some(before) => rows.unary(|row| before.value(row as usize)),
                None => rows,
            });
        }
        (0..arrays.len()).try_for_each(|at| decode(at, &chosen, arrays))?;
        Some(chosen.map_or(len, |rows| rows.len()))
    }
}
