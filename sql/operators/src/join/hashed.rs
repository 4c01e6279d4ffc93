//! A complete join side in memory, with a hash index. Inequalities find the rows of a large key in order.

use std::ops::Range;
use std::sync::Arc;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_schema::Result;

use super::pairs::{Probe, Shape, Sorted, Stored};
use crate::batch::join::ordered::{Ordered, limits_of};
use crate::row::token::{items, put_bytes};
use crate::row::{BATCH_ROWS, Encoder, Output};
use crate::state::RecordTable;

/// Collects the rows of a side.
#[derive(Default)]
pub struct HashBuilder(RecordTable);

impl HashBuilder {
    /// Adds an encoded key with the rest of its row.
    pub fn add(&mut self, key: &[u8], rest: &[u8]) {
        let slot = self.0.touch(0, key);
        put_bytes(rest, self.0.value_mut(slot));
    }

    pub fn finish(self, shape: &Shape, side: usize) -> Result<Hashed> {
        let (mut keys, mut rows, mut ranges) = (self.0, Output::new(&shape.types[side]), Vec::new());
        for slot in keys.slots() {
            let (list, start) = (std::mem::take(keys.value_mut(slot)), rows.rows() as u32);
            items(&list).for_each(|rest| rows.push(RowKind::Insert, &[keys.get(slot).1, rest]));
            ranges.push([start, rows.rows() as u32]);
        }
        let matches = vec![0; if shape.outer[side] { rows.rows() } else { 0 }];
        let (all, mut sorted) = (ChangeBatch::new(rows.rows(), rows.finish()?)?, None);
        if let Some(condition) = shape.condition.as_ref().filter(|condition| condition.has_operands()) {
            let mut rows = Vec::from_iter(0..all.len() as u32);
            let ordered = Ordered::new(&ranges, &mut rows, || condition.operands_for(side, side, &all));
            sorted = ordered.map(|ordered| Arc::new(Sorted { ordered, rows }));
        }
        Ok(Hashed { side, keys, ranges, sorted, stored: Stored { columns: all.columns().to_vec(), matches } })
    }
}

pub struct Hashed {
    pub side: usize,
    keys: RecordTable,
    /// The rows of each slot.
    ranges: Vec<[u32; 2]>,
    sorted: Option<Arc<Sorted>>,
    pub stored: Stored,
}

impl Hashed {
    /// The rows with an encoded key.
    pub fn rows_of(&mut self, key: &[u8]) -> Range<u32> {
        let [start, end] = self.keys.probe(0, key).map_or([0; 2], |slot| self.ranges[slot as usize]);
        start..end
    }

    /// Starts joining a batch of the other side.
    pub fn probe(&mut self, shape: &Shape, batch: ChangeBatch) -> Probe {
        let (encoder, mut key) = (Encoder::of_keys(&batch.columns()[..shape.keys()]), Vec::new());
        let (firsts, of_rows) = encoder.distinct(batch.len());
        let found: Vec<_> =
            firsts.iter().map(|row| self.rows_of(encoder.row(*row as usize, &mut key))).collect();
        let candidates = of_rows.iter().map(|at| found[*at as usize].clone()).collect();
        self.probe_with(shape, batch, candidates)
    }

    pub fn probe_with(&self, shape: &Shape, batch: ChangeBatch, candidates: Vec<Range<u32>>) -> Probe {
        let mut probe =
            Probe::new(shape, 1 - self.side, batch, candidates, [shape.outer[1 - self.side], false]);
        if let (Some(sorted), Some(condition)) = (&self.sorted, &shape.condition) {
            let limits =
                limits_of(&condition.operands_for(self.side, probe.side, &probe.batch), probe.batch.len());
            probe.search(sorted.clone(), limits);
        }
        probe
    }

    /// Emits the rows of an outer side that nothing matched.
    pub fn pad_unmatched(&self, shape: &Shape, out: &mut ColumnarOutput<'_>) -> Result<()> {
        for (part, matches) in self.stored.matches.chunks(BATCH_ROWS).enumerate() {
            let columns =
                self.stored.columns.iter().map(|column| column.slice(part * BATCH_ROWS, matches.len()));
            let unmatched = (0..).zip(matches).filter(|(_, count)| **count == 0).map(|(row, _)| row);
            shape.pad(
                self.side,
                &ChangeBatch::new(matches.len(), columns.collect())?.take(unmatched.collect())?,
                out,
            )?;
        }
        Ok(())
    }
}
