//! The bytes of lists. The format is frozen.
//!
//! | value | contents |
//! | --- | --- |
//! | short list | Entries: an integer time if the row expires, then the row as a byte string. |
//! | long list | A null, then a [`Head`]. |
//! | page | The numbers of the previous and the next page, then entries. If the list has an index, a hash precedes each. |
//!
//! Fixed-size numbers are little-endian.

use std::ops::Range;

use crate::row::token::{NULL, put_bytes, put_int, take_bytes, take_int};

/// The time of a row that was written without a time to live.
pub const UNSTAMPED: i64 = i64::MIN;
pub const NO_PAGE: u32 = 0;
/// Where the links of a page are, and where they end.
pub const PREVIOUS: usize = 0;
pub const NEXT: usize = 4;
pub const LINKS: usize = 8;
/// Lower tags start a null or an integer.
const BYTES_TAG_MIN: u8 = 0x3f;

pub struct Entry<'a> {
    pub hash: u32,
    pub stamp: i64,
    pub item: &'a [u8],
    /// Its place in the value. The item ends there too.
    pub place: Range<usize>,
}

#[inline]
pub fn word(bytes: &[u8], at: usize) -> u32 {
    bytes[at..].first_chunk().map_or(0, |word| u32::from_le_bytes(*word))
}

#[inline]
pub fn set_word(bytes: &mut [u8], at: usize, word: u32) {
    bytes[at..at + 4].copy_from_slice(&word.to_le_bytes());
}

#[inline]
pub fn entries_from(value: &[u8], mut start: usize, has_hashes: bool) -> impl Iterator<Item = Entry<'_>> {
    std::iter::from_fn(
        #[inline(always)]
        move || {
            let mut rest = value.get(start..).filter(|rest| !rest.is_empty())?;
            let mut hash = 0;
            if has_hashes {
                (hash, rest) = (word(rest, 0), &rest[4..]);
            }
            let stamp = if rest[0] < BYTES_TAG_MIN { take_int(&mut rest) } else { UNSTAMPED };
            let (item, end) = (take_bytes(&mut rest), value.len() - rest.len());
            Some(Entry { hash, stamp, item, place: std::mem::replace(&mut start, end)..end })
        },
    )
}

/// The entries of a short list.
#[inline]
pub fn entries(list: &[u8]) -> impl Iterator<Item = Entry<'_>> {
    entries_from(list, 0, false)
}

/// Appends an entry. Doubling the capacity would leave a third of the budget unused.
#[inline]
pub fn put_entry(stamp: i64, item: &[u8], to: &mut Vec<u8>) {
    let bytes = item.len() + if stamp == UNSTAMPED { 1 } else { 8 };
    if to.capacity() - to.len() < bytes {
        to.reserve_exact(bytes + to.len() / 4);
    }
    if stamp != UNSTAMPED {
        put_int(stamp, to);
    }
    put_bytes(item, to);
}

#[inline]
pub fn is_long(list: &[u8]) -> bool {
    list.first() == Some(&NULL)
}

/// Whether a list is nothing but a sequence of byte strings.
#[inline]
pub fn is_plain(list: &[u8]) -> bool {
    !is_long(list) && entries(list).all(|entry| entry.stamp == UNSTAMPED)
}

/// What the key of a long list holds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Head {
    /// Starts the keys of its pages. The low 16 bits are the key group.
    pub id: i64,
    pub rows: u64,
    pub front: u32,
    pub back: u32,
    /// The number of the page that was added last.
    pub newest: u32,
    /// Of the identity that the index was built with; 0 without an index.
    pub fingerprint: u32,
    pub buckets: u32,
    /// The index's entries, and the different hashes among them.
    pub indexed: u32,
    pub hashes: u32,
}

const HEAD_BYTES: usize = 45;

impl Head {
    #[inline]
    pub fn of(list: &[u8]) -> Option<Head> {
        let list: &[u8; HEAD_BYTES] = list.first_chunk().filter(|_| is_long(list))?;
        let [a, b, c, d, front, back, newest, fingerprint, buckets, indexed, hashes] =
            std::array::from_fn(|at| word(list, 1 + 4 * at));
        let wide = |low: u32, high: u32| u64::from(high) << 32 | u64::from(low);
        let (id, rows) = (wide(a, b) as i64, wide(c, d));
        Some(Head { id, rows, front, back, newest, fingerprint, buckets, indexed, hashes })
    }

    #[inline]
    pub fn write(&self, list: &mut Vec<u8>) {
        let Head { id, rows, front, back, newest, fingerprint, buckets, indexed, hashes } = *self;
        let mut bytes = [NULL; HEAD_BYTES];
        bytes[1..9].copy_from_slice(&id.to_le_bytes());
        bytes[9..17].copy_from_slice(&rows.to_le_bytes());
        for (at, word) in [front, back, newest, fingerprint, buckets, indexed, hashes].into_iter().enumerate()
        {
            set_word(&mut bytes, 17 + 4 * at, word);
        }
        list.clear();
        list.extend_from_slice(&bytes);
    }
}

/// A page of a long list. It is valid until rows are added or removed.
#[derive(Clone, Copy, Debug)]
pub struct Cursor {
    pub(super) id: i64,
    pub(super) page: u32,
    rows: u64,
}

impl Cursor {
    /// The first page, if the list is long.
    #[inline]
    pub fn of(list: &[u8]) -> Option<Cursor> {
        Head::of(list).map(|head| Cursor::first(&head))
    }

    #[inline]
    pub(super) fn first(head: &Head) -> Cursor {
        Cursor { id: head.id, page: head.front, rows: head.rows }
    }

    /// Another page of its list. One that has been removed reads as empty.
    #[inline]
    pub fn at(self, page: u32) -> Cursor {
        Cursor { page, ..self }
    }

    /// No other list of the task has this id, or will have it.
    pub fn list(self) -> i64 {
        self.id
    }

    pub fn number(self) -> u32 {
        self.page
    }

    /// Those of the whole list.
    pub fn rows(self) -> usize {
        self.rows as usize
    }
}
