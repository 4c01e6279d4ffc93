//! Values in the order of their arrival, with a hash index, in one byte string that changes in place.
//!
//! A header and the buckets precede the entries. A bucket leads to a chain with the oldest entry of each value. That
//! entry either counts the occurrences of its value, or starts a queue with one entry for each. A removed entry stays as
//! a gap until gaps are half of the bag; neither the first nor the last entry is a gap. Offsets have 32 bits, and 0 is none.

use flott_schema::Result;

use super::hash::xxh64;
use super::words::{add_i64, i64_at, set_i64, set_size, size_at};
use crate::aggregate::contract::{STATE_BYTES_MAX, too_large};

// The header.
const FIRST: usize = 0;
const VALUES: usize = 4;
const GAP_BYTES: usize = 8;
const BUCKETS: usize = 12;
const HEADER: usize = 16;

// An entry. Its value and once more its length follow.
const LENGTH: usize = 0;
const CHAIN: usize = 4;
const COUNT: usize = 8;
/// In a queue, these two take the place of the count.
const NEXT_EQUAL: usize = 8;
const LAST_EQUAL: usize = 12;
const VALUE: usize = 16;
const OVERHEAD: usize = VALUE + 4;

/// In the length of an entry.
const GAP: usize = 1 << 31;
/// So many values share one bucket, and need no hash.
const UNHASHED_MAX: usize = 6;

/// How a bag holds equal values.
#[derive(Clone, Copy, PartialEq)]
pub enum Bag {
    Counted,
    Queued,
}

#[inline]
fn value_at(bag: &[u8], entry: usize) -> &[u8] {
    &bag[entry + VALUE..][..size_at(bag, entry + LENGTH) & !GAP]
}

#[inline]
fn is_gap(bag: &[u8], entry: usize) -> bool {
    size_at(bag, entry + LENGTH) & GAP != 0
}

#[inline]
fn last_entry(bag: &[u8]) -> usize {
    bag.len() - OVERHEAD - size_at(bag, bag.len() - 4)
}

/// The place of the offset of a value's oldest entry, or of the 0 that ends its chain.
#[inline]
fn link_of(bag: &[u8], value: &[u8]) -> usize {
    let bucket = match size_at(bag, BUCKETS) {
        1 => 0,
        buckets => xxh64(value, 0) as usize & (buckets - 1),
    };
    let mut link = HEADER + 4 * bucket;
    loop {
        match size_at(bag, link) {
            entry if entry == 0 || value_at(bag, entry) == value => return link,
            entry => link = entry + CHAIN,
        }
    }
}

fn start(bag: &mut Vec<u8>, values: usize) {
    let buckets = if values <= UNHASHED_MAX { 1 } else { (2 * values).next_power_of_two() };
    bag.resize(HEADER + 4 * buckets, 0);
    set_size(bag, FIRST, HEADER + 4 * buckets);
    set_size(bag, BUCKETS, buckets);
}

/// The number of different values.
pub fn distinct(bag: &[u8]) -> usize {
    if bag.is_empty() { 0 } else { size_at(bag, VALUES) }
}

pub fn first(bag: &[u8]) -> Option<&[u8]> {
    (!bag.is_empty()).then(|| value_at(bag, size_at(bag, FIRST)))
}

pub fn last(bag: &[u8]) -> Option<&[u8]> {
    (!bag.is_empty()).then(|| value_at(bag, last_entry(bag)))
}

pub fn has_several(bag: &[u8]) -> bool {
    !bag.is_empty() && size_at(bag, FIRST) != last_entry(bag)
}

impl Bag {
    /// The values with their counts, which are 1 in a queue.
    pub fn entries(self, bag: &[u8]) -> impl Iterator<Item = (&[u8], i64)> {
        let mut next = if bag.is_empty() { 0 } else { size_at(bag, FIRST) };
        std::iter::from_fn(move || {
            while next < bag.len() {
                let (entry, value) = (next, value_at(bag, next));
                next += OVERHEAD + value.len();
                if !is_gap(bag, entry) {
                    return Some((value, if self == Bag::Counted { i64_at(bag, entry + COUNT) } else { 1 }));
                }
            }
            None
        })
    }

    /// Returns whether the value is new. `count` is 1 for a queue.
    #[inline]
    pub fn add(self, bag: &mut Vec<u8>, value: &[u8], count: i64) -> Result<bool> {
        if bag.len() + value.len() > STATE_BYTES_MAX {
            return Err(too_large());
        }
        if bag.is_empty() {
            start(bag, 1);
        } else if size_at(bag, VALUES) > size_at(bag, BUCKETS).max(UNHASHED_MAX) {
            self.rebuild(bag);
        }
        Ok(self.insert(bag, value, count))
    }

    #[inline]
    fn insert(self, bag: &mut Vec<u8>, value: &[u8], count: i64) -> bool {
        let (link, entry) = (link_of(bag, value), bag.len());
        let oldest = size_at(bag, link);
        if oldest != 0 && self == Bag::Counted {
            add_i64(bag, oldest + COUNT, count);
            return false;
        }
        let mut head = [0; VALUE];
        set_size(&mut head, LENGTH, value.len());
        match self {
            Bag::Counted => set_i64(&mut head, COUNT, count),
            Bag::Queued => set_size(&mut head, LAST_EQUAL, entry),
        }
        bag.reserve(OVERHEAD + value.len());
        bag.extend_from_slice(&head);
        bag.extend_from_slice(value);
        bag.extend_from_slice(&head[LENGTH..LENGTH + 4]);
        if oldest == 0 {
            let values = size_at(bag, VALUES);
            set_size(bag, link, entry);
            set_size(bag, VALUES, values + 1);
        } else {
            let previous = size_at(bag, oldest + LAST_EQUAL);
            set_size(bag, previous + NEXT_EQUAL, entry);
            set_size(bag, oldest + LAST_EQUAL, entry);
        }
        oldest == 0
    }

    /// Removes the oldest occurrence, if there is one. Returns whether that was the only one.
    #[inline]
    pub fn remove(self, bag: &mut Vec<u8>, value: &[u8]) -> bool {
        if bag.is_empty() {
            return false;
        }
        let link = link_of(bag, value);
        let entry = size_at(bag, link);
        if entry == 0 || self == Bag::Counted && add_i64(bag, entry + COUNT, -1) > 0 {
            return false;
        }
        let heir = if self == Bag::Queued { size_at(bag, entry + NEXT_EQUAL) } else { 0 };
        let (chain, values) = (size_at(bag, entry + CHAIN), size_at(bag, VALUES));
        if heir != 0 {
            let last = size_at(bag, entry + LAST_EQUAL);
            set_size(bag, heir + CHAIN, chain);
            set_size(bag, heir + LAST_EQUAL, last);
            set_size(bag, link, heir);
        } else if values == 1 {
            bag.clear();
            return true;
        } else {
            set_size(bag, link, chain);
            set_size(bag, VALUES, values - 1);
        }
        set_size(bag, entry + LENGTH, value.len() | GAP);
        let (mut first, mut gap_bytes) =
            (size_at(bag, FIRST), size_at(bag, GAP_BYTES) + OVERHEAD + value.len());
        while is_gap(bag, first) {
            first += OVERHEAD + value_at(bag, first).len();
        }
        while is_gap(bag, last_entry(bag)) {
            gap_bytes -= bag.len() - last_entry(bag);
            bag.truncate(last_entry(bag));
        }
        set_size(bag, FIRST, first);
        set_size(bag, GAP_BYTES, gap_bytes);
        if 2 * gap_bytes > bag.len() || size_at(bag, BUCKETS) > 16 * values {
            self.rebuild(bag);
        }
        heir == 0
    }

    pub fn add_all(self, bag: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        self.entries(later).try_for_each(|(value, count)| self.add(bag, value, count).map(drop))
    }

    /// Closes the gaps, and fits the buckets to the values.
    #[cold]
    fn rebuild(self, bag: &mut Vec<u8>) {
        let old = std::mem::replace(bag, Vec::with_capacity(bag.len()));
        start(bag, distinct(&old));
        self.entries(&old).for_each(|(value, count)| _ = self.insert(bag, value, count));
    }
}
