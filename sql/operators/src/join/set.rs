//! A join's input whose rows count once for each key, as those of `IN` and `DISTINCT` do.
//!
//! A key's value is one byte string: the number of its rows, then one of them. The other input renews the key too. So the key
//! outlives all rows that have met it, and none of those meets it a second time.

use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::Result;

use crate::row::token::{items, put_bytes, put_int, take_int};
use crate::row::{Encoder, Output, is_added};
use crate::state::RecordTable;

/// Stores a batch whose keys have these slots, and returns the rows that enter or leave the set. The rows of a key are equal.
pub fn count(
    table: &mut RecordTable,
    batch: &ChangeBatch,
    slots: &[u32],
    keys: usize,
) -> Result<ChangeBatch> {
    table.fetch()?;
    let stored = |slot| items(table.get(slot).2).next().map_or(0, |mut item| take_int(&mut item));
    let before = Vec::from_iter(table.slots().map(stored));
    let mut after = Vec::from_iter(before.iter().map(|count| (*count, 0)));
    for (row, slot) in slots.iter().enumerate() {
        let (count, last) = &mut after[*slot as usize];
        // The key of a retracted row may have expired.
        *count = (*count + if is_added(batch.kinds().get(row)) { 1 } else { -1 }).max(0);
        *last = row;
    }
    let encoder = Encoder::of_values(&batch.columns()[keys..]);
    let (mut rows, mut kinds, mut item, mut value) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (slot, (before, (count, row))) in table.slots().zip(before.into_iter().zip(after)) {
        value.clear();
        if count > 0 {
            item.clear();
            put_int(count, &mut item);
            encoder.put(row, &mut item);
            put_bytes(&item, &mut value);
        }
        table.set(slot, &value);
        if (before > 0) != (count > 0) {
            rows.push(row as u32);
            kinds.push(if count > 0 { RowKind::Insert } else { RowKind::Delete });
        }
    }
    batch.take(rows)?.with_kinds(Output::kinds_of(&kinds))
}
