//! The keys of a batch.

use arrow_schema::DataType;

use flott_dataflow::columnar::{ChangeBatch, KeyColumn, key_hashes};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::state::rows::group_of;
use flott_schema::Result;

use super::record_table::RecordTable;
use crate::row::Encoder;

/// The key columns that choose the task. Nested ones are compared, but not hashed.
pub fn partition_key(key_types: impl Iterator<Item = DataType>) -> Vec<KeyColumn> {
    let hashed = key_types.enumerate().filter(|(_, ty)| !ty.is_nested() && !ty.is_null());
    hashed.map(|(column, _)| KeyColumn::Nullable(column)).collect()
}

/// The first columns of a batch, as keys.
pub struct Keys {
    pub encoder: Encoder,
    hashes: Vec<u64>,
    max_parallelism: u32,
}

impl Keys {
    pub fn of(batch: &ChangeBatch, count: usize, ctx: &OperatorContext) -> Result<Self> {
        let (columns, mut hashes) = (&batch.columns()[..count], Vec::new());
        key_hashes(
            batch,
            &partition_key(columns.iter().map(|column| column.data_type().clone())),
            &mut hashes,
        )?;
        Ok(Keys { encoder: Encoder::of_keys(columns), hashes, max_parallelism: ctx.task.max_parallelism })
    }

    /// The key group of the empty key, if this task owns it.
    pub fn global_group(ctx: &OperatorContext) -> Option<u16> {
        let group = group_of(flott_dataflow::key::stable_hash(&()), ctx.task.max_parallelism);
        ctx.task.key_groups().contains(group.into()).then_some(group)
    }

    #[inline]
    pub fn group(&self, row: usize) -> u16 {
        group_of(self.hashes[row], self.max_parallelism)
    }

    /// Starts a batch of `table`, and returns the slot of each row.
    pub fn slots(&self, table: &mut RecordTable) -> Result<Vec<u32>> {
        self.slots_with(table, None)
    }

    /// Like [`Self::slots`], for keys that start with a number, such as a time.
    pub fn slots_with(&self, table: &mut RecordTable, prefixes: Option<&[i64]>) -> Result<Vec<u32>> {
        table.begin()?;
        let mut key = Vec::new();
        // Skewed keys mostly repeat a recent row. Comparing with that row is cheaper than encoding the key.
        let mut recent = [u32::MAX; 1024];
        let mut slots: Vec<u32> = Vec::with_capacity(self.hashes.len());
        for (row, hash) in self.hashes.iter().enumerate() {
            let other = std::mem::replace(&mut recent[(hash >> 54) as usize], row as u32) as usize;
            if self.hashes.get(other) == Some(hash)
                && prefixes.is_none_or(|all| all[other] == all[row])
                && self.encoder.surely_equal(other, row)
            {
                slots.push(slots[other]);
                continue;
            }
            key.clear();
            if let Some(prefixes) = prefixes {
                crate::row::token::put_int(prefixes[row], &mut key);
            }
            self.encoder.put(row, &mut key);
            slots.push(table.touch(self.group(row), &key));
        }
        Ok(slots)
    }
}

/// The rows of a batch, grouped by slot in their original order.
pub struct RowsByKey {
    starts: Vec<u32>,
    rows: Vec<u32>,
}

impl RowsByKey {
    pub fn new(slots: &[u32], slot_count: usize) -> Self {
        let mut starts = vec![0; slot_count + 1];
        slots.iter().for_each(|slot| starts[*slot as usize] += 1);
        (0..slot_count).for_each(|slot| starts[slot + 1] += starts[slot]);
        let mut rows = vec![0; slots.len()];
        for (row, slot) in slots.iter().enumerate().rev() {
            starts[*slot as usize] -= 1;
            rows[starts[*slot as usize] as usize] = row as u32;
        }
        RowsByKey { starts, rows }
    }

    #[inline]
    pub fn of(&self, slot: u32) -> &[u32] {
        &self.rows[self.starts[slot as usize] as usize..self.starts[slot as usize + 1] as usize]
    }
}
