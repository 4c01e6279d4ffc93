//! `GROUP BY` before the exchange, for as long as that reduces the rows.

use std::rc::Rc;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::Result;
use flott_types::Type;

use super::groups::Groups;
use super::layout::{HashAggregate, Layout};
use crate::batch::runner::BatchOperator;

/// The reduction is judged whenever so many groups have been added.
const JUDGED_GROUPS: usize = if cfg!(test) { 64 } else { 1 << 16 };
/// More groups would mostly miss the processor's caches.
const BYTES_MAX: usize = 32 << 20;
/// After a poor reduction, so many times its rows pass as they are.
const PAUSE_FACTOR: usize = 32;

/// Emits accumulators, or the rows themselves. In a job of one task it only passes rows on.
pub struct PartialAggregating {
    input: Vec<Type>,
    layouts: Vec<Rc<Layout>>,
    tables: Vec<Groups>,
    /// Tables that are being emitted.
    full: Vec<Groups>,
    lease: Option<Lease>,
    /// The groups at the last judgement, and the rows since then.
    judged_groups: usize,
    rows: usize,
    paused_rows: usize,
}

impl PartialAggregating {
    pub fn open(ctx: &OperatorContext, spec: &HashAggregate) -> Self {
        // A list saves nothing, and a group's rows must stay in order.
        let helps = spec.calls.iter().all(|call| call.function.merges() && !call.function.is_ordered());
        PartialAggregating {
            input: spec.input.clone(),
            layouts: spec.layouts(None),
            tables: Vec::new(),
            full: Vec::new(),
            lease: (ctx.task.parallelism > 1 && helps).then(|| ctx.lease()),
            judged_groups: 0,
            rows: 0,
            paused_rows: 0,
        }
    }
}

impl BatchOperator for PartialAggregating {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Some(lease) = self.lease.as_ref().filter(|_| self.paused_rows == 0) else {
            self.paused_rows = self.paused_rows.saturating_sub(batch.len());
            return out.push(batch);
        };
        if self.tables.is_empty() {
            self.tables = self.layouts.iter().map(Groups::new).collect();
        }
        for (table, layout) in self.tables.iter_mut().zip(&self.layouts) {
            if let Some(rows) = layout.read(&batch, &self.input)? {
                table.add(&rows)?;
            }
        }
        self.rows += batch.len();
        let groups: usize = self.tables.iter().map(Groups::len).sum();
        let peak: usize = self.tables.iter().map(|table| table.peak_bytes(batch.len())).sum();
        let (added, is_full) = (groups - self.judged_groups, peak > lease.hold(peak).min(BYTES_MAX));
        if is_full || added >= JUDGED_GROUPS {
            let is_poor = 5 * added > 4 * self.rows;
            self.paused_rows = if is_poor { PAUSE_FACTOR * self.rows } else { 0 };
            (self.judged_groups, self.rows) = (groups, 0);
            if is_full || is_poor {
                (self.full, self.judged_groups) = (std::mem::take(&mut self.tables), 0);
            }
        }
        Ok(())
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(table) = self.full.last_mut() else { return Ok(false) };
        match table.take_states()? {
            Some(states) => out.push(states)?,
            None => _ = self.full.pop(),
        }
        self.lease.iter().for_each(|lease| _ = lease.hold(self.full.iter().map(Groups::bytes).sum()));
        Ok(true)
    }

    fn finish(&mut self, _out: &mut ColumnarOutput<'_>) -> Result<bool> {
        self.full.append(&mut self.tables);
        Ok(!self.full.is_empty())
    }
}
