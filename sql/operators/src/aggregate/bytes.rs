//! The bytes of a state, for code that works both on one vector and on [pages](super::paged).

use std::ops::Deref;

use flott_schema::{Error, Result};

/// With its result, a state in one vector then fits a row of the backend.
pub const STATE_BYTES_MAX: usize = if cfg!(test) { 8 << 20 } else { 512 << 20 };
/// The offset of the first *cell*, far beyond all bytes. Only `size_at` and `set_size` reach a cell, which is 0 until it
/// is set. Each is a row of its own, so a change in a random place neither reads nor writes a page.
pub const CELLS: usize = 1 << 33;

#[inline]
pub fn check_size(state: &[u8]) -> Result<()> {
    if state.len() > STATE_BYTES_MAX { Err(too_large(STATE_BYTES_MAX)) } else { Ok(()) }
}

#[cold]
pub fn too_large(bytes_max: usize) -> Error {
    Error::user(format!("an aggregate holds more than {} MiB for one group", bytes_max >> 20))
        .with_remedy("use a more selective key, or a window")
}

/// Only pages can fail. Numbers are little-endian, and a size has 32 bits.
pub trait Bytes {
    type Slice<'a>: Deref<Target = [u8]>
    where
        Self: 'a;

    fn size(&self) -> usize;

    fn slice(&self, at: usize, len: usize) -> Result<Self::Slice<'_>>;

    fn word<const N: usize>(&self, at: usize) -> Result<[u8; N]>;

    #[inline(always)]
    fn size_at(&self, at: usize) -> Result<usize> {
        self.word(at).map(|word| u32::from_le_bytes(word) as usize)
    }

    #[inline(always)]
    fn i64_at(&self, at: usize) -> Result<i64> {
        self.word(at).map(i64::from_le_bytes)
    }
}

pub trait BytesMut: Bytes + Sized {
    const SIZE_MAX: usize;

    /// Replaces bytes that exist.
    fn set(&mut self, at: usize, bytes: &[u8]) -> Result<()>;

    fn put(&mut self, bytes: &[u8]) -> Result<()>;

    /// Shortens it, or appends zeros.
    fn resize_to(&mut self, size: usize) -> Result<()>;

    /// `edit` gets a vector that ends with the bytes from `start` on, and where those begin in it.
    fn edit_end(&mut self, start: usize, edit: impl FnOnce(&mut Vec<u8>, usize)) -> Result<()>;

    /// Empty bytes of the same kind. There is only one spare, and of the two only one may be left with bytes.
    fn spare(&self) -> Self;

    /// Provides [`CELLS`], if so many sizes are better kept there than in the bytes.
    fn add_cells(&mut self, _count: usize) -> Result<bool> {
        Ok(false)
    }

    /// Drops its bytes and its cells.
    fn discard(mut self) -> Result<()> {
        self.resize_to(0)
    }

    #[inline(always)]
    fn set_size(&mut self, at: usize, size: usize) -> Result<()> {
        self.set(at, &(size as u32).to_le_bytes())
    }

    /// Adds to a count, and returns the sum.
    #[inline(always)]
    fn add_i64(&mut self, at: usize, more: i64) -> Result<i64> {
        let sum = self.i64_at(at)? + more;
        self.set(at, &sum.to_le_bytes()).map(|()| sum)
    }
}

macro_rules! in_memory {
    ($($type:ty),*) => {$(
        impl Bytes for $type {
            type Slice<'a> = &'a [u8];

            #[inline(always)]
            fn size(&self) -> usize {
                self.len()
            }

            #[inline(always)]
            fn slice(&self, at: usize, len: usize) -> Result<&[u8]> {
                Ok(&self[at..][..len])
            }

            #[inline(always)]
            fn word<const N: usize>(&self, at: usize) -> Result<[u8; N]> {
                Ok(*self[at..].first_chunk().expect("the state has this word"))
            }
        }
    )*};
}

in_memory!([u8], Vec<u8>);

impl BytesMut for Vec<u8> {
    const SIZE_MAX: usize = STATE_BYTES_MAX;

    #[inline(always)]
    fn set(&mut self, at: usize, bytes: &[u8]) -> Result<()> {
        self[at..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }

    #[inline(always)]
    fn put(&mut self, bytes: &[u8]) -> Result<()> {
        self.extend_from_slice(bytes);
        Ok(())
    }

    #[inline(always)]
    fn resize_to(&mut self, size: usize) -> Result<()> {
        self.resize(size, 0);
        Ok(())
    }

    #[inline(always)]
    fn edit_end(&mut self, start: usize, edit: impl FnOnce(&mut Vec<u8>, usize)) -> Result<()> {
        edit(self, start);
        Ok(())
    }

    fn spare(&self) -> Self {
        Vec::new()
    }
}
