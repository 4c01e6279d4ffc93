//! The rows that are live at the end of a changelog, as a count for each distinct row.

use std::rc::Rc;
use std::sync::Arc;

use arrow_array::Int64Array;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;

use super::accumulators::STATE_COLUMNS;
use super::layout::{Feed, Layout};
use super::spilling::{Progress, Spilling};
use crate::batch::runner::BatchOperator;
use crate::row::{BATCH_ROWS, integers, is_added};

pub struct Materializing {
    table: Spilling,
    /// Distinct rows, and the position and remaining copies of each that is still to be emitted, last first.
    rows: Option<ChangeBatch>,
    copies: Vec<(u32, usize)>,
}

impl Materializing {
    pub fn open(ctx: &OperatorContext, types: &[Type]) -> Self {
        let width = types.len();
        let layout = Layout {
            keys: types.to_vec(),
            calls: Vec::new(),
            counts_live: true,
            pages: None,
            reads: Some((0..width).collect()),
            state_width: width + STATE_COLUMNS,
            feeds: vec![(width + 1, vec![Feed { accumulator: 0, argument: Some(width), filter: None }])],
        };
        Materializing {
            table: Spilling::new(ctx, ctx.lease(), Rc::new(layout)),
            rows: None,
            copies: Vec::new(),
        }
    }
}

impl BatchOperator for Materializing {
    fn process(&mut self, _input: usize, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Some(rows) = self.table.layout.read(&batch, &self.table.layout.keys)? else { return Ok(()) };
        let signs = (0..batch.len()).map(|row| if is_added(batch.kinds().get(row)) { 1 } else { -1 });
        let mut columns = rows.columns().to_vec();
        columns.push(Arc::new(Int64Array::from_iter_values(signs)));
        self.table.add(ChangeBatch::new(batch.len(), columns)?)
    }

    fn finish(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if let Some(rows) = self.rows.as_ref().filter(|_| !self.copies.is_empty()) {
            let mut picks = Vec::new();
            while picks.len() < BATCH_ROWS
                && let Some((row, copies)) = self.copies.pop()
            {
                let now = copies.min(BATCH_ROWS - picks.len());
                picks.resize(picks.len() + now, row);
                self.copies.extend((now < copies).then(|| (row, copies - now)));
            }
            return out.push(rows.take(picks)?).map(|()| true);
        }
        match self.table.step()? {
            Progress::Results(results) => {
                let (rows, counts) = results.columns().split_at(self.table.layout.keys.len());
                let counts = integers(&counts[0]);
                self.copies =
                    (0..results.len()).rev().map(|row| (row as u32, counts[row] as usize)).collect();
                self.rows = Some(ChangeBatch::new(results.len(), rows.to_vec())?);
                Ok(true)
            }
            Progress::Busy => Ok(true),
            Progress::Done => Ok(false),
        }
    }
}
