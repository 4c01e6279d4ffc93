//! The groups of one table that are in memory.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, NullArray};
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};

use super::accumulators::{Accumulator, Counts, Rows, STATE_COLUMNS, accumulator};
use super::layout::{Layout, padded};
use crate::batch::keys::{ABSENT, KeyColumns, KeyTable};

/// A batch ends with the group whose states reach this size.
const TAKEN_BYTES_MAX: usize = 1 << 20;

/// Groups are taken out in the order of their arrival, once all rows have been added.
pub struct Groups {
    layout: Rc<Layout>,
    table: KeyTable,
    accumulators: Vec<Box<dyn Accumulator>>,
    taken: usize,
}

impl Groups {
    /// Without keys it has one group from the start.
    pub fn new(layout: &Rc<Layout>) -> Self {
        let mut accumulators: Vec<Box<dyn Accumulator>> = match layout.counts_live {
            true => vec![Box::new(Counts::live())],
            false => layout.calls.iter().map(|call| accumulator(call, &layout.pages)).collect(),
        };
        accumulators.iter_mut().for_each(|all| all.resize(layout.keys.is_empty().into()));
        Groups { layout: layout.clone(), table: KeyTable::new(&layout.keys), accumulators, taken: 0 }
    }

    pub fn len(&self) -> usize {
        if self.layout.keys.is_empty() { 1 } else { self.table.len() }
    }

    /// Without spare capacity.
    pub fn bytes(&self) -> usize {
        self.table.slot_bytes(0) + self.vector_bytes()
    }

    /// The most that it holds while it adds so many rows. A vector that grows is copied.
    pub fn peak_bytes(&self, rows: usize) -> usize {
        self.table.slot_bytes(rows) + 2 * self.vector_bytes()
    }

    fn vector_bytes(&self) -> usize {
        self.table.key_bytes() + self.accumulators.iter().map(|all| all.bytes()).sum::<usize>()
    }

    pub fn keys_of(&self, batch: &ChangeBatch) -> KeyColumns {
        KeyColumns::new(&batch.columns()[..self.layout.keys.len()], batch.len())
    }

    pub fn add(&mut self, batch: &ChangeBatch) -> Result<()> {
        if self.layout.keys.is_empty() {
            return self.accumulate(batch, Rows { len: batch.len(), ids: None, mask: None });
        }
        let keys = self.keys_of(batch);
        let ids = self.table.intern(&keys, &keys.hashes(), &mut Vec::new());
        self.accumulators.iter_mut().for_each(|all| all.resize(self.table.len()));
        self.accumulate(batch, Rows { len: batch.len(), ids: Some(&ids), mask: None })
    }

    /// Adds the rows whose group exists, and returns the others.
    pub fn add_known(&mut self, batch: ChangeBatch) -> Result<ChangeBatch> {
        if self.table.len() == 0 {
            return Ok(batch);
        }
        let keys = self.keys_of(&batch);
        let ids = self.table.find(&keys, &keys.hashes());
        let known = BooleanBuffer::collect_bool(ids.len(), |row| ids[row] != ABSENT);
        if !known.has_true() {
            return Ok(batch);
        }
        let others = (!&known).set_indices_u32().collect();
        self.accumulate(&batch, Rows { len: batch.len(), ids: Some(&ids), mask: Some(known) })?;
        batch.take(others)
    }

    fn accumulate(&mut self, batch: &ChangeBatch, rows: Rows) -> Result<()> {
        let columns = batch.columns();
        if columns.len() == self.layout.state_width {
            let states = columns[self.layout.keys.len()..].chunks(STATE_COLUMNS);
            return self.accumulators.iter_mut().zip(states).try_for_each(|(all, own)| all.merge(&rows, own));
        }
        let Some((_, feeds)) = self.layout.feeds.iter().find(|(width, _)| *width == columns.len()) else {
            return Err(Error::internal(format!("an aggregate gets a batch of {} columns", columns.len())));
        };
        for feed in feeds {
            let (mut rows, argument) = (rows.clone(), feed.argument.map(|at| &columns[at]));
            let filter = feed.filter.map(|at| &columns[at]);
            for nulls in argument.iter().chain(&filter).filter_map(|column| column.logical_nulls()) {
                if nulls.null_count() > 0 {
                    rows.narrow(nulls.inner());
                }
            }
            if let Some(filter) = filter.and_then(|filter| filter.as_boolean_opt()) {
                rows.narrow(filter.values());
            }
            self.accumulators[feed.accumulator].add(&rows, argument)?;
        }
        Ok(())
    }

    fn take(&mut self) -> Option<Range<usize>> {
        let mut groups =
            if self.layout.keys.is_empty() { self.taken..1 } else { self.table.batch_from(self.taken) };
        if self.layout.calls.iter().any(|call| !call.function.is_basic()) {
            let mut bytes = 0;
            let is_last = |group: &usize| {
                bytes += self.accumulators.iter().map(|all| all.heap_bytes(*group)).sum::<usize>();
                bytes >= TAKEN_BYTES_MAX
            };
            groups.end = groups.clone().find(is_last).map_or(groups.end, |last| last + 1);
        }
        self.taken = groups.end;
        Some(groups).filter(|groups| !groups.is_empty())
    }

    /// The keys and accumulators of the next groups.
    pub fn take_states(&mut self) -> Result<Option<ChangeBatch>> {
        let Some(groups) = self.take() else { return Ok(None) };
        let mut columns = self.table.columns(groups.clone())?;
        for all in &self.accumulators {
            let mut states = all.states(groups.clone());
            states.resize(STATE_COLUMNS, Arc::new(NullArray::new(groups.len())));
            columns.append(&mut states);
        }
        padded(groups.len(), columns, self.layout.state_width).map(Some)
    }

    /// The keys and results of the next groups.
    pub fn take_results(&mut self) -> Result<Option<ChangeBatch>> {
        let Some(groups) = self.take() else { return Ok(None) };
        let mut columns = self.table.columns(groups.clone())?;
        for all in &self.accumulators {
            columns.push(all.results(groups.clone())?);
        }
        ChangeBatch::new(groups.len(), columns).map(Some)
    }
}
