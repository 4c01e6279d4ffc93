//! A key table whose rows are included in snapshots.

use derive_where::derive_where;
use serde::Serialize;
use serde::de::DeserializeOwned;

use flott_schema::Result;

use super::beyond::Groups;
use super::saving::{Outgoing, Prefix, Row};
use crate::key::{Key, stable_hash};
use crate::state::KeyTable;
use crate::state::paging::ClockHand;

/// Which entries to evict.
#[derive(Clone, Copy)]
pub(crate) enum Victims {
    /// This many, chosen by the clock algorithm.
    LeastUsed(usize),
    /// All from this position on; earlier entries keep their positions.
    From(usize),
}

/// A [`KeyTable`] plus, if snapshots are taken, one mark per entry. Marks are stored separately to keep the
/// entries dense.
#[derive_where(Default; K: Key)]
pub(crate) struct MarkedTable<K, V> {
    keys: KeyTable<K, V>,
    marks: Vec<u8>,
    /// Entries that may be frozen are below this index. Removal moves the last entry into the gap, so a
    /// downward scan misses none.
    below: usize,
    /// The hand of the eviction clock.
    hand: ClockHand,
}

impl<K: Key, V> MarkedTable<K, V> {
    /// Read-only access to the table.
    #[inline(always)]
    pub(crate) fn keys(&self) -> &KeyTable<K, V> {
        &self.keys
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

impl<K, V> MarkedTable<K, V>
where
    K: Key,
    V: Clone + Send + Serialize + DeserializeOwned + 'static,
{
    /// The value of an entry, for an update.
    #[inline(always)]
    pub(crate) fn value_mut<P: Prefix>(
        &mut self,
        entry: usize,
        prefix: &P,
        rows: &mut Outgoing<P, K, V>,
    ) -> &mut V {
        self.entry_mut(entry, prefix, rows).1
    }

    /// The key and value of an entry, for an update.
    #[inline(always)]
    pub(crate) fn entry_mut<P: Prefix>(
        &mut self,
        entry: usize,
        prefix: &P,
        rows: &mut Outgoing<P, K, V>,
    ) -> (&K, &mut V) {
        let (key, value) = self.keys.entry_mut(entry);
        if rows.is_tracked() {
            rows.write(&mut self.marks[entry], || row(prefix, key, Some(value)));
        }
        (key, value)
    }

    /// The key and value of an entry; the caller must leave the value unchanged.
    #[inline]
    pub(crate) fn unchanged_mut(&mut self, entry: usize) -> (&K, &mut V) {
        self.keys.entry_mut(entry)
    }

    /// Appends an entry for a key that is not in the table.
    #[inline]
    pub(crate) fn insert_new<P: Prefix>(
        &mut self,
        hash: u64,
        key: K,
        value: V,
        rows: &Outgoing<P, K, V>,
    ) -> usize {
        if rows.is_tracked() {
            self.marks.push(rows.fresh());
        }
        self.keys.insert_new(hash, key, value)
    }

    /// Appends an entry that was restored.
    pub(crate) fn insert_restored<P: Prefix>(
        &mut self,
        hash: u64,
        key: K,
        value: V,
        rows: &Outgoing<P, K, V>,
    ) -> usize {
        self.marks.push(rows.stored());
        self.keys.insert_new(hash, key, value)
    }

    /// Removes a key. The last entry takes its place.
    pub(crate) fn remove<P: Prefix>(
        &mut self,
        hash: u64,
        key: &K,
        prefix: &P,
        rows: &mut Outgoing<P, K, V>,
    ) -> Option<V> {
        if rows.is_tracked() {
            let entry = self.keys.find(hash, key)?;
            let mark = self.marks.swap_remove(entry);
            let (key, value) = self.keys.entry_mut(entry);
            rows.remove(mark, |with_value| row(prefix, key, with_value.then_some(&*value)));
        }
        self.keys.remove(hash, key).map(|(_, value)| value)
    }

    /// Removes all keys.
    pub(crate) fn take_entries<P: Prefix>(
        &mut self,
        prefix: &P,
        rows: &mut Outgoing<P, K, V>,
    ) -> Vec<(K, V)> {
        let entries = self.keys.take_entries();
        for ((key, value), mark) in entries.iter().zip(self.marks.drain(..)) {
            rows.remove(mark, |with_value| row(prefix, key, with_value.then_some(value)));
        }
        self.below = 0;
        entries
    }

    /// Evicts entries, and writes the dirty ones. Adds their key groups to `stored`. `goes` also receives
    /// each entry's hash, and can veto its eviction.
    pub(crate) fn evict<P: Prefix>(
        &mut self,
        victims: Victims,
        prefix: &P,
        rows: &mut Outgoing<P, K, V>,
        stored: &mut Groups,
        mut goes: impl FnMut(u64, &K, &mut V) -> bool,
    ) -> Result<()> {
        let (from, goal) = match victims {
            Victims::LeastUsed(count) => (0, self.len().saturating_sub(count)),
            Victims::From(position) => (position, position),
        };
        self.hand.begin(self.len());
        let mut dirty = Vec::new();
        while self.len() > goal
            && let Some(position) =
                self.hand.next_cold(&mut self.marks, from..self.keys.len(), |marks, at| marks.get_mut(at))
        {
            let (key, value) = self.keys.entry_mut(position);
            let hash = stable_hash(key);
            if !goes(hash, key, value) {
                continue;
            }
            // The last entry takes its place.
            let (key, mark) = (key.clone(), self.marks.swap_remove(position));
            self.hand.revisit();
            let Some((key, value)) = self.keys.remove(hash, &key) else { continue };
            stored.insert(rows.group_of(hash));
            dirty.extend(rows.forget(mark, Row { prefix: prefix.clone(), key, value: Some(value) }));
        }
        self.keys.shrink();
        if self.marks.capacity() > self.marks.len() * 4 {
            self.marks.shrink_to_fit();
        }
        rows.write_out(dirty)
    }

    /// Releases the memory of an empty table.
    pub(crate) fn reset(&mut self) {
        debug_assert!(self.is_empty(), "only an empty table is reset");
        *self = Self::default();
    }

    /// Called after the rows are frozen.
    pub(crate) fn begin_drain(&mut self) {
        self.below = self.keys.len();
    }

    /// Copies frozen rows, visiting a limited number; returns whether none remain.
    pub(crate) fn drain<P: Prefix>(
        &mut self,
        prefix: &P,
        rows: &mut Outgoing<P, K, V>,
        budget: &mut usize,
    ) -> bool {
        self.below = self.below.min(self.keys.len());
        while self.below > 0 && *budget > 0 {
            *budget -= 1;
            self.below -= 1;
            let (key, value) = self.keys.entry_mut(self.below);
            rows.copy(&mut self.marks[self.below], || row(prefix, key, Some(value)));
        }
        self.below == 0
    }
}

fn row<P: Prefix, K: Clone, V: Clone>(prefix: &P, key: &K, value: Option<&V>) -> Row<P, K, V> {
    Row { prefix: prefix.clone(), key: key.clone(), value: value.cloned() }
}
