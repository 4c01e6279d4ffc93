//! The right rows of a semi join on one comparison. If a row passes it, so does the extreme of its key, so only that is stored.
//!
//! Each row of a key renews its extreme.

use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::Result;

use super::pairs::Shape;
use crate::lists::Lists;
use crate::rank::Orders;
use crate::row::{Encoder, Output, SortKey, arrow_error};

/// Stores a batch whose keys have these slots, and returns its rows that have become extremes. There is one order, or two for `<>`.
pub fn update(
    lists: &mut Lists,
    decoded: &mut Output,
    (batch, slots): (&ChangeBatch, &[u32]),
    (shape, orders): (&Shape, &[SortKey]),
) -> Result<ChangeBatch> {
    let (mut owners, mut bytes) = (Vec::new(), Vec::new());
    for slot in lists.keys.slots() {
        lists.keys.get(slot).1.clone_into(&mut bytes);
        while lists.list(slot).drain_page(|item| {
            decoded.push(RowKind::Insert, &[&bytes, item]);
            owners.push(slot);
        })? {}
    }
    let stored = owners.len();
    owners.extend(slots);
    let both = decoded.finish()?.into_iter().zip(batch.columns());
    let columns = both.map(|(old, new)| arrow_select::concat::concat(&[&old, new]).map_err(arrow_error));
    let all = ChangeBatch::new(owners.len(), columns.collect::<Result<_>>()?)?;
    let values = Vec::from_iter(orders.iter().map(|order| Orders::new(&all, &[*order])));
    let (nulls, mut firsts) = (shape.null_keys(all.columns()), vec![[None; 2]; lists.keys.slots().len()]);
    for row in (0..all.len() as u32).filter(|row| nulls.as_ref().is_none_or(|it| it.is_valid(*row as usize)))
    {
        let firsts = &mut firsts[owners[row as usize] as usize];
        // Any value differs from one of two.
        if values.len() == 1 || firsts[0] == firsts[1] {
            for (first, values) in firsts.iter_mut().zip(&values) {
                *first = first.filter(|first| values.of(*first) <= values.of(row)).or(Some(row));
            }
        }
    }
    let (encoder, mut new) = (Encoder::of_values(&all.columns()[shape.keys()..]), Vec::new());
    for (slot, [first, second]) in lists.keys.slots().zip(firsts) {
        for row in first.into_iter().chain(second.filter(|_| second != first)) {
            lists.list(slot).push(encoder.row(row as usize, &mut bytes))?;
            new.extend(row.checked_sub(stored as u32));
        }
    }
    batch.take(new)
}
