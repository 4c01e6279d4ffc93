//! Drops the rows of a batch that are in the top of no window, before each is copied for all its windows.

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::Orders;
use crate::row::SortKey;
use crate::window::Assign;

/// A rank of inserts, over the columns that are not those of the window.
#[derive(Clone)]
pub struct Contenders {
    pub keys: Vec<usize>,
    pub order: Vec<SortKey>,
    pub later_wins: bool,
    pub limit: usize,
}

impl Contenders {
    /// The top of each key among rows that have the same windows. Those are also late for the same ones.
    pub fn of(&self, batch: ChangeBatch, windows: &Assign) -> Result<ChangeBatch> {
        let key = |&column: &usize| SortKey { column, descending: false, nulls_first: true };
        let keys = Orders::new(&batch, &Vec::from_iter(self.keys.iter().map(key)));
        let (ends, orders) = (windows.ends(&batch)?, Orders::new(&batch, &self.order));
        let group = |row: u32| (ends[row as usize], keys.of(row));
        let mut rows = Vec::from_iter(0..batch.len() as u32);
        rows.sort_unstable_by_key(|&row| {
            (group(row), orders.of(row), if self.later_wins { !row } else { row })
        });
        let groups = rows.chunk_by(|one, other| group(*one) == group(*other));
        let mut kept = Vec::from_iter(groups.flat_map(|rows| rows.iter().take(self.limit).copied()));
        if kept.len() == batch.len() {
            return Ok(batch);
        }
        kept.sort_unstable();
        batch.take(kept)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::cast::AsArray;
    use arrow_array::types::Int64Type;
    use arrow_array::{Int64Array, TimestampMillisecondArray};

    use super::*;
    use crate::window::{Grid, Shift};

    #[test]
    fn each_slice_keeps_its_top_in_the_order_of_arrival() {
        let (times, values) = (vec![1, 12, 2, 3, 4], vec![8, 1, 5, 9, 7]);
        let batch = ChangeBatch::new(
            5,
            vec![Arc::new(TimestampMillisecondArray::from(times)), Arc::new(Int64Array::from(values))],
        );
        let grid = Grid { size: 100, step: 10, offset: 0, cumulates: false };
        let order = vec![SortKey { column: 1, descending: true, nulls_first: false }];
        let top = Contenders { keys: Vec::new(), order, later_wins: false, limit: 2 };
        let kept = top.of(batch.unwrap(), &Assign { grid, time: 0, shift: Shift::NONE }).unwrap();
        assert_eq!(kept.columns()[1].as_primitive::<Int64Type>().values(), &[8, 1, 9]);
    }
}
