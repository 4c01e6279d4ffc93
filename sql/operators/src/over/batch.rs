//! `OVER` in batch mode. Sorted batches stay columns, and wait until the results of their rows are known.

use std::collections::VecDeque;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::{Error, Result};

use super::entry::Entries;
use super::partition::Partition;
use super::spec::Over;
use super::store::Store;
use crate::batch::runner::BatchOperator;
use crate::batch::sort::{MergeSort, Sorting};
use crate::batch::spill::{Run, Scratch, bytes_of};
use crate::row::{Encoder, Output};
use crate::state::Budget;

const PAGE_BYTES: usize = if cfg!(test) { 24 } else { 16 << 10 };
/// What may wait in memory however little is left.
const BYTES_MIN: usize = if cfg!(test) { 1 << 10 } else { 4 << 20 };
/// Results of this size are emitted with the first rows of their batch. They may be far wider than those rows.
const RESULT_BYTES_MAX: usize = if cfg!(test) { 200 } else { 4 << 20 };

enum Held {
    Memory(ChangeBatch),
    Disk(Run),
}

/// The sorted batch being evaluated.
struct Reading {
    rows: std::ops::Range<usize>,
    keys: Encoder,
    entries: Entries,
}

pub struct Analyzing {
    spec: Over,
    sorting: Sorting,
    reading: Option<Reading>,
    partition: Partition,
    /// That of the partition, and a buffer for the next row's.
    keys: [Vec<u8>; 2],
    /// Whether the partition has had all its rows.
    is_complete: bool,
    held: VecDeque<Held>,
    held_bytes: usize,
    lease: Lease,
    scratch: Scratch,
    /// For the first of the held batches.
    results: Output,
}

impl Analyzing {
    pub fn open(ctx: &OperatorContext, spec: &Over) -> Result<Self> {
        let sort = MergeSort {
            keys: spec.keys,
            order: spec.order.clone(),
            later_wins: false,
            limit: None,
            width: spec.input.len(),
            with_number: false,
            input: spec.input.clone(),
        };
        Ok(Analyzing {
            spec: spec.clone(),
            sorting: Sorting::open(ctx, &sort),
            reading: None,
            partition: Partition::new(spec, Store::open(ctx, &Budget::default(), PAGE_BYTES)?)?,
            keys: Default::default(),
            is_complete: false,
            held: VecDeque::new(),
            held_bytes: 0,
            lease: ctx.lease(),
            scratch: Scratch::new(ctx),
            results: Output::new(&spec.output[spec.width..]),
        })
    }

    fn hold(&mut self, sorted: &ChangeBatch) -> Result<()> {
        self.reading = Some(Reading {
            rows: 0..sorted.len(),
            keys: Encoder::of_keys(&sorted.columns()[..self.spec.keys]),
            entries: Entries::new(&self.spec, sorted, false, 0),
        });
        let passed = ChangeBatch::new(sorted.len(), sorted.columns()[..self.spec.width].to_vec())?;
        let bytes = self.held_bytes + bytes_of(&passed);
        if bytes <= self.lease.hold(bytes).max(BYTES_MIN) {
            self.held_bytes = bytes;
            self.held.push_back(Held::Memory(passed));
        } else {
            let mut run = self.scratch.run();
            run.push(&passed)?;
            self.held.push_back(Held::Disk(run));
        }
        Ok(())
    }

    /// Evaluates rows until the credit is used up, the results are large, or more rows are needed.
    fn evaluate(&mut self) -> Result<()> {
        let (partition, mut entry) = (&mut self.partition, Vec::new());
        partition.advance(self.is_complete)?;
        while partition.credit > 0
            && self.results.bytes() + partition.emitted.len() < RESULT_BYTES_MAX
            && let Some(Reading { rows, keys, entries }) = &mut self.reading
        {
            let [key, next] = &mut self.keys;
            if self.is_complete {
                self.is_complete = false;
                partition.clear()?;
                std::mem::swap(key, next);
            } else if rows.start == rows.end {
                self.reading = None;
            } else if !keys.row(rows.start, next).iter().eq(key.iter()) {
                self.is_complete = true;
                partition.advance(true)?;
            } else {
                entry.clear();
                entries.put(rows.start, &mut entry);
                rows.start += 1;
                partition.push(&entry, false)?;
            }
        }
        partition.rows().for_each(|row| self.results.push(RowKind::Insert, &[row]));
        partition.forget_rows();
        Ok(())
    }

    /// Returns whether rows of the first held batch got their results, and were emitted.
    fn emit(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let rows = match self.held.front() {
            None => return Ok(false),
            Some(Held::Memory(batch)) => batch.len(),
            Some(Held::Disk(run)) => run.rows(),
        };
        self.partition.credit = rows - self.results.rows();
        self.evaluate()?;
        let done = self.results.rows();
        let mut batch = match self
            .held
            .pop_front_if(|_| done == rows || self.results.bytes() >= RESULT_BYTES_MAX)
        {
            None => return Ok(false),
            Some(Held::Memory(batch)) => {
                self.held_bytes -= bytes_of(&batch);
                batch
            }
            Some(Held::Disk(run)) => run.get(0)?.ok_or_else(|| Error::internal("a spilled batch is lost"))?,
        };
        if done < rows {
            let rest = batch.slice(done, rows - done);
            self.held_bytes += bytes_of(&rest);
            self.held.push_front(Held::Memory(rest));
            batch = batch.slice(0, done);
        }
        out.push(ChangeBatch::new(done, [batch.columns(), &self.results.finish()?].concat())?).map(|()| true)
    }
}

impl BatchOperator for Analyzing {
    fn process(&mut self, input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.sorting.process(input, batch, out)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.emit(out)? {
            return Ok(true);
        }
        let mut sorted = None;
        let goes_on = self.sorting.step(&mut sorted)?;
        sorted.filter(|sorted| !sorted.is_empty()).map_or(Ok(()), |sorted| self.hold(&sorted))?;
        Ok(goes_on)
    }

    fn finish(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        Ok(self.sorting.finish(out)? || !std::mem::replace(&mut self.is_complete, true))
    }
}
