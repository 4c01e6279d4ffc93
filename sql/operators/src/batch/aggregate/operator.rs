//! `GROUP BY` after the exchange.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;

use super::layout::{HashAggregate, padded};
use super::spilling::{Progress, Spilling};
use crate::aggregate::Pages;
use crate::batch::runner::BatchOperator;
use crate::state::{Budget, Keys};

/// Takes rows, and the accumulators of [`super::PartialAggregating`].
pub struct Aggregating {
    input: Vec<Type>,
    /// The main table comes first, and finishes last.
    tables: Vec<Spilling>,
    /// Without keys there is a result even for no input, but only in one task.
    emits: bool,
}

impl Aggregating {
    pub fn open(ctx: &OperatorContext, spec: &HashAggregate) -> Self {
        Aggregating {
            input: spec.input.clone(),
            tables: spec
                .layouts(Some((Pages::new(ctx, &Budget::default()), ctx.task.key_groups().start as u16)))
                .into_iter()
                .map(|layout| Spilling::new(ctx, ctx.lease(), layout))
                .collect(),
            emits: spec.keys > 0 || Keys::global_group(ctx).is_some(),
        }
    }
}

impl BatchOperator for Aggregating {
    fn process(&mut self, _input: usize, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        let width = batch.columns().len();
        if let Some(table) = self.tables.iter_mut().find(|table| table.layout.state_width == width) {
            return table.add(batch);
        }
        for table in &mut self.tables {
            if let Some(rows) = table.layout.read(&batch, &self.input)? {
                table.add(rows)?;
            }
        }
        Ok(())
    }

    fn finish(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(last) = self.tables.len().checked_sub(1).filter(|_| self.emits) else { return Ok(false) };
        match self.tables[last].step()? {
            Progress::Results(results) if last == 0 => out.push(results)?,
            Progress::Results(values) => {
                let width = self.tables[0].layout.feeds[last].0;
                self.tables[0].add(padded(values.len(), values.columns().to_vec(), width)?)?;
            }
            Progress::Busy => {}
            Progress::Done => self.tables.truncate(last),
        }
        Ok(true)
    }
}
