//! Repeats each row for each of its windows.

use std::sync::Arc;

use arrow_array::{ArrayRef, TimestampMillisecondArray};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_schema::Result;
use serde::{Deserialize, Serialize};

use super::grid::Grid;
use super::shift::{Shift, TIME_MAX_MS};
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

    /// The last instant before all rows of the windows that a watermark leaves open.
    pub(crate) fn before_open(&self, watermark: i64) -> i64 {
        if watermark.unsigned_abs() > TIME_MAX_MS {
            return watermark;
        }
        let wall = self.shift.wall_clock();
        wall.opening(self.grid.start_of(self.grid.end_after(wall.watermark(watermark) + 1))) - 1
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

#[cfg(test)]
mod tests {
    use flott_types::ZoneId;
    use flott_types::text::parse_timestamp;

    use super::*;

    const MINUTE_MS: i64 = 60_000;

    #[test]
    fn the_watermark_stays_just_before_the_first_row_of_an_open_window() {
        let shift = Shift::new("Europe/Berlin".parse::<ZoneId>().unwrap());
        let grids = [(20, 20, false), (90, 30, false), (180, 60, true)].map(|(size, step, cumulates)| Grid {
            size: size * MINUTE_MS,
            step: step * MINUTE_MS,
            offset: 0,
            cumulates,
        });
        for (day, grid) in
            ["2025-03-30", "2025-10-26"].into_iter().flat_map(|day| grids.map(|grid| (day, grid)))
        {
            let (midnight, wall) =
                (parse_timestamp(&format!("{day} 00:00:00"), 3).unwrap(), shift.wall_clock());
            let minutes = |first: i64, last: i64| (first..last).map(|minute| midnight + minute * MINUTE_MS);
            for watermark in minutes(-60, 240).flat_map(|instant| [instant - 1, instant]) {
                let is_open = |row: &i64| wall.closing(grid.last_end(wall.time(*row)) - 1) > watermark;
                let first = minutes(-400, 400).find(is_open).unwrap();
                assert_eq!(
                    Assign { grid, time: 0, shift }.before_open(watermark),
                    first - 1,
                    "{grid:?} {watermark}"
                );
            }
        }
    }
}
