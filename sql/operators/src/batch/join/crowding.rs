//! Estimates how many rows share the key of a row, on average.
//!
//! Each key adds its rows to one counter, or subtracts them. The squares of the counters then sum to about those of the keys' sizes.

use flott_dataflow::columnar::ChangeBatch;

use super::spec::HashJoin;
use crate::batch::keys::{KeyColumns, partition_of};

/// The estimate is within about a tenth.
const COUNTER_BITS: u32 = 8;
const CROWD_ROWS: u128 = 16;

pub struct Crowding {
    counters: Vec<i64>,
    rows: usize,
}

impl Default for Crowding {
    fn default() -> Self {
        Crowding { counters: vec![0; 1 << COUNTER_BITS], rows: 0 }
    }
}

impl Crowding {
    pub fn add(&mut self, spec: &HashJoin, batch: &ChangeBatch) {
        let keys = &batch.columns()[..spec.keys()];
        let (hashes, nulls) = (KeyColumns::new(keys, batch.len()).hashes(), spec.null_keys(keys));
        for (_, hash) in hashes
            .into_iter()
            .enumerate()
            .filter(|(row, _)| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row)))
        {
            let bits = partition_of(hash, 0, COUNTER_BITS + 1);
            self.counters[bits >> 1] += if bits & 1 == 0 { 1 } else { -1 };
            self.rows += 1;
        }
    }

    pub fn is_crowded(&self) -> bool {
        let squares: u128 = self.counters.iter().map(|count| u128::from(count.unsigned_abs()).pow(2)).sum();
        squares > CROWD_ROWS * self.rows as u128
    }
}
