//! The bytes of one state across its pages.
//!
//! The format is frozen. A handle is eight bytes `0xff`, the id and the size, little-endian. All pages but the last are full.

use std::ops::Range;

use smallvec::SmallVec;

use flott_schema::{Error, Result};

use super::table::Pages;
use crate::aggregate::bytes::{Bytes, BytesMut};
use crate::aggregate::contract::{STATE_BYTES_MAX, too_large};

pub const PAGE_BYTES: usize = 2048;
const MARK: [u8; 8] = [0xff; 8];
/// This bit of an id tells a state from its spare. The key group is below it, and a sequence number above.
pub const SPARE: i64 = 1 << 16;

#[derive(Clone, Copy)]
pub struct Handle {
    pub id: i64,
    pub size: usize,
}

impl Handle {
    #[inline]
    pub fn of(state: &[u8]) -> Option<Self> {
        let ([MARK, id, size], []) = state.as_chunks() else { return None };
        Some(Handle { id: i64::from_le_bytes(*id), size: u64::from_le_bytes(*size) as usize })
    }

    #[inline]
    pub fn write(self, state: &mut Vec<u8>) {
        state.clear();
        state.extend_from_slice(
            [MARK, self.id.to_le_bytes(), (self.size as u64).to_le_bytes()].as_flattened(),
        );
    }

    pub fn group(self) -> u16 {
        self.id as u16
    }
}

pub struct Paged<'a> {
    pub handle: Handle,
    pub pages: &'a Pages,
}

/// For some bytes of a state: each page, and the bytes' range in that page and among themselves.
#[inline]
fn pieces(at: usize, len: usize) -> impl Iterator<Item = (usize, Range<usize>, Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let (page, offset, start) = ((at + done) / PAGE_BYTES, (at + done) % PAGE_BYTES, done);
        done = len.min(done + PAGE_BYTES - offset);
        (start < len).then_some((page, offset..offset + done - start, start..done))
    })
}

#[cold]
pub fn lost_page() -> Error {
    Error::bad_input("the snapshot lacks a page of an aggregate's state")
        .with_remedy("restore an earlier snapshot")
}

impl Paged<'_> {
    #[inline]
    fn read(&self, at: usize, to: &mut [u8]) -> Result<()> {
        pieces(at, to.len()).try_for_each(|(page, within, own)| {
            self.pages.read(self.handle.id, page, |page| {
                page.get(within).map(|bytes| to[own].copy_from_slice(bytes))
            })
        })
    }

    /// `fill` appends the bytes of a range of those `len` to a page.
    #[inline]
    fn grow(&mut self, len: usize, fill: impl Fn(&mut Vec<u8>, Range<usize>)) -> Result<()> {
        if self.handle.size + len >= Self::SIZE_MAX {
            return Err(too_large(Self::SIZE_MAX));
        }
        for (page, within, own) in pieces(self.handle.size, len) {
            self.pages.write(self.handle.id, page, |page| {
                page.reserve_exact(PAGE_BYTES - within.start);
                (page.len() == within.start).then(|| fill(page, own))
            })?;
        }
        self.handle.size += len;
        Ok(())
    }
}

impl Bytes for Paged<'_> {
    type Slice<'a>
        = SmallVec<[u8; 32]>
    where
        Self: 'a;

    #[inline]
    fn size(&self) -> usize {
        self.handle.size
    }

    #[inline]
    fn slice(&self, at: usize, len: usize) -> Result<Self::Slice<'_>> {
        let mut bytes = SmallVec::from_elem(0, len);
        self.read(at, &mut bytes).map(|()| bytes)
    }

    #[inline]
    fn word<const N: usize>(&self, at: usize) -> Result<[u8; N]> {
        if at % PAGE_BYTES + N <= PAGE_BYTES {
            return self.pages.read(self.handle.id, at / PAGE_BYTES, |page| {
                page.get(at % PAGE_BYTES..)?.first_chunk().copied()
            });
        }
        let mut word = [0; N];
        self.read(at, &mut word).map(|()| word)
    }
}

impl BytesMut for Paged<'_> {
    /// Offsets within a state have 32 bits.
    const SIZE_MAX: usize = 8 * STATE_BYTES_MAX;

    #[inline]
    fn set(&mut self, at: usize, bytes: &[u8]) -> Result<()> {
        pieces(at, bytes.len()).try_for_each(|(page, within, own)| {
            self.pages.write(self.handle.id, page, |page| {
                page.get_mut(within).map(|to| to.copy_from_slice(&bytes[own]))
            })
        })
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) -> Result<()> {
        self.grow(bytes.len(), |page, own| page.extend_from_slice(&bytes[own]))
    }

    fn resize_to(&mut self, size: usize) -> Result<()> {
        let Some(less) = self.handle.size.checked_sub(size) else {
            return self.grow(size - self.handle.size, |page, own| page.resize(page.len() + own.len(), 0));
        };
        self.handle.size = size;
        pieces(size, less).try_for_each(|(page, within, _)| {
            self.pages.write(self.handle.id, page, |page| {
                (page.len() == within.end).then(|| page.truncate(within.start))
            })
        })
    }

    fn edit_end(&mut self, start: usize, edit: impl FnOnce(&mut Vec<u8>, usize)) -> Result<()> {
        let len = self.size() - start;
        let mut end = Vec::with_capacity(2 * len);
        end.resize(len, 0);
        self.read(start, &mut end)?;
        edit(&mut end, 0);
        self.resize_to(start)?;
        self.put(&end)
    }

    fn spare(&self) -> Self {
        Paged { handle: Handle { id: self.handle.id ^ SPARE, size: 0 }, pages: self.pages }
    }
}
