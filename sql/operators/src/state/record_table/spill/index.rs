//! The places of spilled rows by the hashes of their keys, in about six bytes a row.
//!
//! A hash has two buckets, and its row takes the emptier one. Only eight bits of the hash are kept, so a caller compares the keys.

use flott_dataflow::state::prefetch;

const SLOTS: usize = 12;
/// At this average, about one row in a thousand finds both of its buckets full.
const ROWS_A_BUCKET: usize = 10;
const LOW_BITS: u128 = u128::MAX / 0xff;

#[derive(Clone, Copy, Default)]
#[repr(align(64))]
struct Bucket {
    /// A byte for each slot, which is zero if that is free.
    tags: u128,
    places: [u32; SLOTS],
}

impl Bucket {
    #[inline]
    fn slots_with(&self, tag: u8) -> impl Iterator<Item = usize> + use<> {
        let (differences, mask) = (self.tags ^ (LOW_BITS * u128::from(tag)), LOW_BITS * 0x7f);
        let mut equal = !(((differences & mask) + mask) | differences | mask) & ((1 << (8 * SLOTS)) - 1);
        std::iter::from_fn(move || {
            let slot = equal.trailing_zeros() as usize / 8;
            equal &= equal.checked_sub(1)?;
            Some(slot)
        })
    }
}

#[derive(Default)]
pub struct Index {
    buckets: Vec<Bucket>,
    rows: usize,
}

#[inline]
fn tag(hash: u64) -> u8 {
    (hash as u8).max(1)
}

impl Index {
    pub const BYTES_MIN: usize = size_of::<Bucket>();

    pub fn new(bytes: usize) -> Self {
        Index { buckets: vec![Bucket::default(); bytes / size_of::<Bucket>()], rows: 0 }
    }

    /// How many rows an index of this size takes.
    pub fn capacity(bytes: usize) -> usize {
        bytes / size_of::<Bucket>() * ROWS_A_BUCKET
    }

    #[inline]
    pub fn rows(&self) -> usize {
        self.rows
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.buckets[..])
    }

    #[inline]
    fn homes(&self, hash: u64) -> [usize; 2] {
        [hash >> 32, hash & u64::from(u32::MAX)]
            .map(|half| ((half * self.buckets.len() as u64) >> 32) as usize)
    }

    #[inline]
    pub fn prefetch(&self, hash: u64) {
        self.homes(hash).into_iter().filter_map(|home| self.buckets.get(home)).for_each(prefetch);
    }

    /// Returns `false` if there is no room for this hash.
    #[inline]
    pub fn insert(&mut self, hash: u64, place: u32) -> bool {
        let [one, other] = self.homes(hash);
        // The slots of a bucket fill from the first.
        let filled =
            |home: usize| (u128::BITS - self.buckets[home].tags.leading_zeros()).div_ceil(8) as usize;
        let (slot, home) = (filled(one), one).min((filled(other), other));
        let bucket = &mut self.buckets[home];
        let Some(free) = bucket.places.get_mut(slot) else { return false };
        (*free, self.rows) = (place, self.rows + 1);
        bucket.tags |= u128::from(tag(hash)) << (8 * slot);
        true
    }

    /// The bucket and the slot of the first place that passes a test.
    #[inline]
    fn find(&self, hash: u64, mut is_wanted: impl FnMut(u32) -> bool) -> Option<(usize, usize)> {
        self.homes(hash).into_iter().find_map(|home| {
            let bucket = self.buckets.get(home)?;
            Some((home, bucket.slots_with(tag(hash)).find(|slot| is_wanted(bucket.places[*slot]))?))
        })
    }

    #[inline]
    pub fn has(&self, hash: u64, place: u32) -> bool {
        self.find(hash, |other| other == place).is_some()
    }

    /// Removes the first place that passes a test.
    #[inline]
    pub fn remove(&mut self, hash: u64, is_wanted: impl FnMut(u32) -> bool) {
        let Some((home, slot)) = self.find(hash, is_wanted) else { return };
        let bucket = &mut self.buckets[home];
        let (last, mut tags) = (bucket.tags.ilog2() as usize / 8, bucket.tags.to_le_bytes());
        (tags[slot], bucket.places[slot]) = (tags[last], bucket.places[last]);
        tags[last] = 0;
        (bucket.tags, self.rows) = (u128::from_le_bytes(tags), self.rows - 1);
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

    use super::*;

    #[test]
    fn a_full_index_refuses_few_rows_and_loses_none_while_they_come_and_go() {
        let hash = |place: u32| BuildHasherDefault::<DefaultHasher>::default().hash_one(place);
        let (mut index, rows) = (Index::new(64 << 10), Index::capacity(64 << 10) as u32);
        let mut is_in = Vec::new();
        for place in 0..10 * rows {
            if let Some(old) = place.checked_sub(rows) {
                assert_eq!(index.has(hash(old), old), is_in[old as usize]);
                index.remove(hash(old), |other| other == old);
                assert!(!index.has(hash(old), old));
            }
            is_in.push(index.insert(hash(place), place));
        }
        let refused = is_in.iter().filter(|is_in| !**is_in).count();
        assert!(refused * 50 < is_in.len(), "{refused}");
        assert_eq!(index.rows(), is_in[9 * rows as usize..].iter().filter(|is_in| **is_in).count());
    }
}
