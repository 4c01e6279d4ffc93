//! Thins out the right rows of a semi join on one comparison: if a row passes it, so does the extreme of its key.
//!
//! The rows of a batch expire together, so none outlives its extreme.

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use crate::rank::Orders;
use crate::row::SortKey;
use crate::state::Keys;

/// Keeps the first row of each key by each of the `orders`.
pub fn of(batch: &ChangeBatch, keys: &Keys, orders: &[SortKey]) -> Result<ChangeBatch> {
    let rows = Vec::from_iter(0..batch.len() as u32);
    let (numbers, mut is_kept) = (keys.for_rows(&rows), vec![false; batch.len()]);
    for order in orders {
        let (values, mut firsts) = (Orders::new(batch, &[*order]), vec![None; batch.len()]);
        for (row, number) in rows.iter().zip(&numbers) {
            let first = firsts[*number as usize].get_or_insert(*row);
            if values.of(*row) < values.of(*first) {
                *first = *row;
            }
        }
        firsts.into_iter().flatten().for_each(|row| is_kept[row as usize] = true);
    }
    batch.take(rows.into_iter().filter(|row| is_kept[*row as usize]).collect())
}
