//! Values in the order of their arrival, with a hash index, in one byte string that changes in place.
//!
//! A header and the buckets precede the entries. A bucket leads to a chain with the oldest entry of each value. That
//! entry either counts the occurrences of its value, or starts a queue with one entry for each. A removed entry stays as
//! a gap until gaps are half of the bag; neither the first nor the last entry is a gap. Offsets have 32 bits, and 0 is none.
//!
//! A bag that may outgrow memory has no buckets in its bytes. Its buckets are [cells](CELLS), one for each hash of 32 bits.

use flott_schema::Result;

use super::hash::xxh64;
use super::words::{set_i64, set_size};
use crate::aggregate::bytes::{Bytes, BytesMut, CELLS, too_large};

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
fn length_at(bag: &(impl Bytes + ?Sized), entry: usize) -> Result<usize> {
    Ok(bag.size_at(entry + LENGTH)? & !GAP)
}

#[inline]
fn value_at<B: Bytes + ?Sized>(bag: &B, entry: usize) -> Result<B::Slice<'_>> {
    bag.slice(entry + VALUE, length_at(bag, entry)?)
}

#[inline]
fn is_gap(bag: &(impl Bytes + ?Sized), entry: usize) -> Result<bool> {
    Ok(bag.size_at(entry + LENGTH)? & GAP != 0)
}

#[inline]
fn last_entry(bag: &(impl Bytes + ?Sized)) -> Result<usize> {
    Ok(bag.size() - OVERHEAD - bag.size_at(bag.size() - 4)?)
}

#[inline]
fn cell(value: &[u8]) -> usize {
    CELLS + xxh64(value, 0) as u32 as usize
}

/// The bucket of a value, if that is a cell. The bag is not empty.
pub fn cell_of(bag: &impl Bytes, value: &[u8]) -> Result<Option<usize>> {
    Ok((bag.size_at(BUCKETS)? == 0).then(|| cell(value)))
}

/// The place of the offset of a value's oldest entry, and that offset. For a new value, its bucket and 0.
#[inline]
fn link_of(bag: &impl Bytes, value: &[u8]) -> Result<(usize, usize)> {
    let bucket = match bag.size_at(BUCKETS)? {
        0 => cell(value),
        1 => HEADER,
        buckets => HEADER + 4 * (xxh64(value, 0) as usize & (buckets - 1)),
    };
    let mut link = bucket;
    loop {
        match bag.size_at(link)? {
            0 => return Ok((bucket, 0)),
            entry if *value_at(bag, entry)? == *value => return Ok((link, entry)),
            entry => link = entry + CHAIN,
        }
    }
}

fn start(bag: &mut impl BytesMut, values: usize) -> Result<()> {
    let buckets = match values {
        ..=UNHASHED_MAX => 1,
        _ if bag.add_cells(values)? => 0,
        _ => (2 * values).next_power_of_two(),
    };
    bag.resize_to(HEADER + 4 * buckets)?;
    bag.set_size(FIRST, HEADER + 4 * buckets)?;
    bag.set_size(BUCKETS, buckets)
}

/// The number of different values.
pub fn distinct(bag: &(impl Bytes + ?Sized)) -> Result<usize> {
    if bag.size() == 0 { Ok(0) } else { bag.size_at(VALUES) }
}

/// The first or the last value.
pub fn end<B: Bytes + ?Sized>(bag: &B, is_last: bool) -> Result<Option<B::Slice<'_>>> {
    (bag.size() > 0)
        .then(|| value_at(bag, if is_last { last_entry(bag) } else { bag.size_at(FIRST) }?))
        .transpose()
}

pub fn has_several(bag: &(impl Bytes + ?Sized)) -> Result<bool> {
    Ok(bag.size() > 0 && bag.size_at(FIRST)? != last_entry(bag)?)
}

impl Bag {
    /// Visits the values with their counts, which are 1 in a queue.
    #[inline]
    pub fn each<'a, B: Bytes + ?Sized>(
        self,
        bag: &'a B,
        mut visit: impl FnMut(B::Slice<'a>, i64) -> Result<()>,
    ) -> Result<()> {
        let mut entry = if bag.size() == 0 { 0 } else { bag.size_at(FIRST)? };
        while entry < bag.size() {
            if !is_gap(bag, entry)? {
                visit(
                    value_at(bag, entry)?,
                    if self == Bag::Counted { bag.i64_at(entry + COUNT)? } else { 1 },
                )?;
            }
            entry += OVERHEAD + length_at(bag, entry)?;
        }
        Ok(())
    }

    /// Returns whether the value is new. `count` is 1 for a queue.
    #[inline]
    pub fn add<B: BytesMut>(self, bag: &mut B, value: &[u8], count: i64) -> Result<bool> {
        if bag.size() + value.len() > B::SIZE_MAX {
            return Err(too_large(B::SIZE_MAX));
        }
        if bag.size() == 0 {
            start(bag, 1)?;
        } else if let buckets @ 1.. = bag.size_at(BUCKETS)?
            && bag.size_at(VALUES)? > buckets.max(UNHASHED_MAX)
        {
            self.rebuild(bag)?;
        }
        self.insert(bag, value, count)
    }

    #[inline]
    fn insert(self, bag: &mut impl BytesMut, value: &[u8], count: i64) -> Result<bool> {
        let ((link, oldest), entry) = (link_of(bag, value)?, bag.size());
        if oldest != 0 && self == Bag::Counted {
            return bag.add_i64(oldest + COUNT, count).map(|_| false);
        }
        let mut head = [0; VALUE];
        set_size(&mut head, LENGTH, value.len());
        // At the start of its chain, it changes no page of older entries.
        set_size(&mut head, CHAIN, if oldest == 0 { bag.size_at(link)? } else { 0 });
        match self {
            Bag::Counted => set_i64(&mut head, COUNT, count),
            Bag::Queued => set_size(&mut head, LAST_EQUAL, entry),
        }
        bag.put(&head)?;
        bag.put(value)?;
        bag.put(&head[LENGTH..LENGTH + 4])?;
        if oldest == 0 {
            bag.set_size(link, entry)?;
            bag.set_size(VALUES, bag.size_at(VALUES)? + 1)?;
        } else {
            bag.set_size(bag.size_at(oldest + LAST_EQUAL)? + NEXT_EQUAL, entry)?;
            bag.set_size(oldest + LAST_EQUAL, entry)?;
        }
        Ok(oldest == 0)
    }

    /// Removes the oldest occurrence, if there is one. Returns whether that was the only one.
    #[inline]
    pub fn remove(self, bag: &mut impl BytesMut, value: &[u8]) -> Result<bool> {
        if bag.size() == 0 {
            return Ok(false);
        }
        let (link, entry) = link_of(bag, value)?;
        if entry == 0 || self == Bag::Counted && bag.add_i64(entry + COUNT, -1)? > 0 {
            return Ok(false);
        }
        let heir = if self == Bag::Queued { bag.size_at(entry + NEXT_EQUAL)? } else { 0 };
        let (chain, values) = (bag.size_at(entry + CHAIN)?, bag.size_at(VALUES)?);
        if heir != 0 {
            bag.set_size(heir + CHAIN, chain)?;
            bag.set_size(heir + LAST_EQUAL, bag.size_at(entry + LAST_EQUAL)?)?;
            bag.set_size(link, heir)?;
        } else if values == 1 {
            return bag.resize_to(0).map(|()| true);
        } else {
            bag.set_size(link, chain)?;
            bag.set_size(VALUES, values - 1)?;
        }
        bag.set_size(entry + LENGTH, value.len() | GAP)?;
        let (mut first, mut gap_bytes) =
            (bag.size_at(FIRST)?, bag.size_at(GAP_BYTES)? + OVERHEAD + value.len());
        while is_gap(bag, first)? {
            first += OVERHEAD + length_at(bag, first)?;
        }
        while let last = last_entry(bag)?
            && is_gap(bag, last)?
        {
            gap_bytes -= bag.size() - last;
            bag.resize_to(last)?;
        }
        bag.set_size(FIRST, first)?;
        bag.set_size(GAP_BYTES, gap_bytes)?;
        if 2 * gap_bytes > bag.size() || bag.size_at(BUCKETS)? > 16 * values {
            self.rebuild(bag)?;
        }
        Ok(heir == 0)
    }

    pub fn add_all(self, bag: &mut impl BytesMut, later: &(impl Bytes + ?Sized)) -> Result<()> {
        self.each(later, |value, count| self.add(bag, &value, count).map(drop))
    }

    /// Closes the gaps, and fits the buckets to the values.
    #[cold]
    fn rebuild(self, bag: &mut impl BytesMut) -> Result<()> {
        let old = std::mem::replace(bag, bag.spare());
        start(bag, distinct(&old)?)?;
        self.each(&old, |value, count| self.insert(bag, &value, count).map(drop))?;
        old.discard()
    }
}
