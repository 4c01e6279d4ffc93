//! The tables of slices.

use derive_where::derive_where;

use crate::batch::Record;
use crate::key::Key;
use crate::state::KeyTable;
use crate::window::beyond::Groups;
use crate::window::marked::MarkedTable;
use crate::window::saving::Outgoing;

/// Emptied tables kept for the next slices, which will most likely be as large.
const SPARE: usize = 4;

/// The table of a slice.
pub(super) struct SliceTable<K, V> {
    /// End of the slice.
    pub(super) end: i64,
    pub(super) keys: MarkedTable<K, V>,
    /// Key groups with evicted rows.
    pub(super) stored: Groups,
    /// Used since the last eviction.
    pub(super) touched: bool,
}

/// Tracks slice rows for snapshots.
pub(super) type SliceRows<K, V> = Outgoing<i64, K, V>;

/// Tables indexed by number, for cheap lookup.
#[derive_where(Default)]
pub(super) struct Tables<K, V> {
    tables: Vec<Option<SliceTable<K, V>>>,
    free: Vec<u32>,
    spare: Vec<MarkedTable<K, V>>,
}

impl<K, V> Tables<K, V>
where
    K: Key,
    V: Record,
{
    /// Adds an empty table for the slice that ends at `end`; returns its number.
    pub(super) fn add(&mut self, end: i64) -> u32 {
        let keys = self.spare.pop().unwrap_or_default();
        let table = SliceTable { end, keys, stored: Groups::default(), touched: true };
        match self.free.pop() {
            Some(number) => {
                self.tables[number as usize] = Some(table);
                number
            }
            None => {
                self.tables.push(Some(table));
                self.tables.len() as u32 - 1
            }
        }
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> &KeyTable<K, V> {
        self.tables[number as usize].as_ref().expect("the number of a table in use").keys.keys()
    }

    #[inline]
    pub(super) fn get_mut(&mut self, number: u32) -> &mut SliceTable<K, V> {
        let table = self.tables[number as usize].as_mut().expect("the number of a table in use");
        table.touched = true;
        table
    }

    /// A table's key groups with evicted rows.
    pub(super) fn stored(&self, number: u32) -> &Groups {
        &self.tables[number as usize].as_ref().expect("the number of a table in use").stored
    }

    /// Whether a table was used since its flag was last cleared.
    pub(super) fn is_touched(&self, number: u32) -> bool {
        self.tables[number as usize].as_ref().is_some_and(|table| table.touched)
    }

    /// Mutable access that does not mark the table as used.
    pub(super) fn get_untouched(&mut self, number: u32) -> &mut SliceTable<K, V> {
        self.tables[number as usize].as_mut().expect("the number of a table in use")
    }

    /// All tables in use.
    pub(super) fn all(&mut self) -> impl Iterator<Item = &mut SliceTable<K, V>> {
        self.tables.iter_mut().flatten()
    }

    /// Removes a table and returns its entries; its evicted rows are no longer tracked.
    pub(super) fn remove(&mut self, number: u32, rows: &mut SliceRows<K, V>) -> Vec<(K, V)> {
        let SliceTable { end, mut keys, .. } =
            self.tables[number as usize].take().expect("the number of a table in use");
        self.free.push(number);
        if self.free.len() == self.tables.len() && self.tables.len() > 64 {
            (self.tables, self.free) = (Vec::new(), Vec::new());
        }
        // Clearing costs a pass over the buckets: not worth it if they were sized for many more entries.
        let fits = keys.keys().memory_bytes() <= (keys.len() + 64) * (64 + 2 * size_of::<(K, V)>());
        let entries = keys.take_entries(&end, rows);
        if fits && self.spare.len() < SPARE {
            self.spare.push(keys);
        }
        entries
    }

    /// Called at a barrier.
    pub(super) fn begin_drain(&mut self) {
        self.tables.iter_mut().flatten().for_each(|table| table.keys.begin_drain());
    }

    /// Copies frozen rows, visiting at most `budget` rows; returns whether none remain.
    pub(super) fn drain(&mut self, rows: &mut SliceRows<K, V>, budget: &mut usize) -> bool {
        let tables = &mut self.tables.iter_mut().flatten();
        tables.all(|table| table.keys.drain(&table.end, rows, budget))
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.tables.len() - self.free.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::stable_hash;

    #[test]
    fn numbers_and_room_are_used_again_but_not_kept_for_ever() {
        let mut tables: Tables<u32, u32> = Tables::default();
        let rows = &mut SliceRows::default();
        let numbers: Vec<u32> = (0..100).map(|end| tables.add(end)).collect();
        for key in 0..1000u32 {
            tables.get_mut(numbers[7]).keys.insert_new(stable_hash(&key), key, key, rows);
        }
        assert_eq!(tables.remove(numbers[7], rows).len(), 1000);
        assert_eq!(tables.add(7), numbers[7]);
        assert!(tables.get(numbers[7]).is_empty());
        assert!(tables.get(numbers[7]).memory_bytes() > 1000 * 8);
        numbers.into_iter().for_each(|number| drop(tables.remove(number, rows)));
        assert_eq!((tables.len(), tables.tables.capacity()), (0, 0));
        assert!(tables.spare.len() <= SPARE);
    }
}
