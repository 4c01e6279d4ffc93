//! Repeats each row for each of its windows.

use std::sync::Arc;

use arrow_array::{ArrayRef, TimestampMillisecondArray};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_schema::Result;
use serde::{Deserialize, Serialize};

use super::grid::Grid;
use super::shift::Shift;
use crate::row::{BATCH_ROWS, times};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Assign {
    pub grid: Grid,
    pub time: usize,
    pub shift: Shift,
}

impl Assign {
    /// The ends of each row's first and last window.
    pub(crate) fn ends(&self, batch: &ChangeBatch) -> Result<Vec<(i64, i64)>> {
        let times = self.shift.wall_clock().times(times(&batch.columns()[self.time])?);
        Ok(times.iter().map(|time| (self.grid.end_after(*time), self.grid.last_end(*time))).collect())
    }
}

impl ColumnarOperator for Assign {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (grid, wall) = (self.grid, &self.shift.wall_clock());
        let mut windows = self.ends(&batch)?.into_iter().zip(0u32..).flat_map(|((first, last), row)| {
            let ends = (first..=last).step_by(grid.step as usize);
            ends.map(move |end| (row, wall.bounds(grid.start_of(end), end)))
        });
        loop {
            let (rows, bounds): (Vec<u32>, Vec<[i64; 3]>) = windows.by_ref().take(BATCH_ROWS).unzip();
            if rows.is_empty() {
                return Ok(());
            }
            let rows = batch.take(rows)?;
            let column = |at: usize| -> ArrayRef {
                Arc::new(TimestampMillisecondArray::from_iter_values(bounds.iter().map(|one| one[at])))
            };
            let columns = rows.columns().iter().cloned().chain((0..3).map(column)).collect();
            out.push(ChangeBatch::new(rows.len(), columns)?.with_kinds(rows.kinds().clone())?)?;
        }
    }
}
