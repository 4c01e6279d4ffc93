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
        let last_of =
            |time: &i64, first: i64| if self.is_tumbling() { first } else { self.grid.last_end(*time) };
        Ok(times
            .iter()
            .zip(self.grid.ends_after(&times))
            .map(|(time, first)| (first, last_of(time, first)))
            .collect())
    }

    fn is_tumbling(&self) -> bool {
        self.grid.size == self.grid.step
    }
}

impl ColumnarOperator for Assign {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (grid, wall) = (self.grid, &self.shift.wall_clock());
        let mut emit = |rows: &mut Vec<u32>, bounds: &mut Vec<[i64; 3]>| {
            let rows = batch.take(std::mem::take(rows))?;
            let column = |at: usize| -> ArrayRef {
                Arc::new(TimestampMillisecondArray::from_iter_values(bounds.iter().map(|one| one[at])))
            };
            let columns = rows.columns().iter().cloned().chain((0..3).map(column)).collect();
            bounds.clear();
            out.push(ChangeBatch::new(rows.len(), columns)?.with_kinds(rows.kinds().clone())?)
        };
        let (mut rows, mut bounds) = (Vec::with_capacity(batch.len()), Vec::with_capacity(batch.len()));
        for (row, (mut end, last)) in (0..).zip(self.ends(&batch)?) {
            // `step_by` would divide for each row.
            while end <= last {
                rows.push(row);
                bounds.push(wall.bounds(grid.start_of(end), end));
                end = end.saturating_add(grid.step);
                if rows.len() == BATCH_ROWS {
                    emit(&mut rows, &mut bounds)?;
                }
            }
        }
        if rows.is_empty() { Ok(()) } else { emit(&mut rows, &mut bounds) }
    }
}
