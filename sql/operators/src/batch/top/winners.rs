//! Top-1 by hashing, for as long as it fits in memory. This is how tables are deduplicated, often with rows in time order,
//! where each beats the last and no cutoff helps.

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::state::prefetch;
use flott_schema::Result;
use flott_types::Type;

use super::cutoff::{Bar, long_bytes};
use crate::batch::keys::{KeyColumns, KeyTable};
use crate::batch::sort::OrderKeys;
use crate::batch::spill::{bytes_of, compact};
use crate::row::SortKey;

/// Beaten rows are dropped once they outnumber the winners by this many.
const BEATEN_ROWS_MIN: usize = if cfg!(test) { 32 } else { 8192 };

/// Rows that led when they arrived, each with its partition and its arrival number.
struct Leaders {
    rows: ChangeBatch,
    places: Vec<(u32, u64)>,
}

pub struct Winners {
    keys: usize,
    order: Vec<SortKey>,
    partitions: KeyTable,
    /// The normalized key and the arrival number of each partition's best row. Numbers start at one.
    bars: Vec<Bar>,
    numbers: Vec<u64>,
    arrived: u64,
    leaders: Vec<Leaders>,
    leader_rows: usize,
    leader_bytes: usize,
    long_bytes: usize,
}

impl Winners {
    /// The first columns are the partition, and have these types.
    pub fn new(types: &[Type], order: Vec<SortKey>) -> Self {
        Winners {
            keys: types.len(),
            order,
            partitions: KeyTable::new(types),
            bars: Vec::new(),
            numbers: Vec::new(),
            arrived: 0,
            leaders: Vec::new(),
            leader_rows: 0,
            leader_bytes: 0,
            long_bytes: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.partitions.len()
    }

    pub fn bytes(&self) -> usize {
        let each = size_of::<Bar>() + size_of::<u64>();
        self.partitions.bytes(0) + each * self.bars.capacity() + self.long_bytes + self.leader_bytes
    }

    pub fn add(&mut self, rows: ChangeBatch) -> Result<()> {
        let (keys, orders) =
            (KeyColumns::new(&rows.columns()[..self.keys], rows.len()), OrderKeys::new(&rows, &self.order));
        let ids = self.partitions.intern(&keys, &keys.hashes(), &mut Vec::new());
        self.bars.resize(self.len(), Bar::new());
        self.numbers.resize(self.len(), 0);
        for id in &ids {
            prefetch(&self.bars[*id as usize]);
            prefetch(&self.numbers[*id as usize]);
        }
        let places: Vec<(u32, u64)> = ids.into_iter().zip(self.arrived + 1..).collect();
        self.arrived += rows.len() as u64;
        for (row, (id, number)) in places.iter().enumerate() {
            let (bar, best) = (&mut self.bars[*id as usize], &mut self.numbers[*id as usize]);
            if *best == 0 || *orders.of(row) < **bar {
                self.long_bytes -= long_bytes(bar);
                bar.clear();
                bar.extend_from_slice_copy(orders.of(row));
                self.long_bytes += long_bytes(bar);
                *best = *number;
            }
        }
        self.keep(Leaders { rows, places })?;
        if self.leader_rows > 2 * self.len() + BEATEN_ROWS_MIN { self.prune() } else { Ok(()) }
    }

    fn keep(&mut self, Leaders { mut rows, mut places }: Leaders) -> Result<()> {
        let leads = |(_, (id, number)): &(u32, &(u32, u64))| self.numbers[*id as usize] == *number;
        let kept: Vec<u32> = (0..).zip(&places).filter(leads).map(|(row, _)| row).collect();
        if kept.is_empty() {
            return Ok(());
        }
        if kept.len() < rows.len() {
            places = kept.iter().map(|row| places[*row as usize]).collect();
            rows = rows.take(kept)?;
        }
        let rows = compact(&rows)?;
        self.leader_rows += rows.len();
        self.leader_bytes += bytes_of(&rows) + size_of_val(&places[..]);
        self.leaders.push(Leaders { rows, places });
        Ok(())
    }

    fn prune(&mut self) -> Result<()> {
        (self.leader_rows, self.leader_bytes) = (0, 0);
        std::mem::take(&mut self.leaders).into_iter().try_for_each(|leaders| self.keep(leaders))
    }

    /// The best row of each partition.
    pub fn into_rows(mut self) -> Result<Vec<ChangeBatch>> {
        self.prune()?;
        Ok(self.leaders.into_iter().map(|leaders| leaders.rows).collect())
    }
}
