//! A vector that grows without copying, so that a large table never needs its memory twice.

use std::ops::{Index, IndexMut};

use derive_where::derive_where;

const SHIFT: usize = if cfg!(test) { 4 } else { 12 };
const CHUNK: usize = 1 << SHIFT;

/// Every chunk but the last is full.
#[derive_where(Default)]
pub struct Chunks<T> {
    chunks: Vec<Vec<T>>,
    len: usize,
}

impl<T> Chunks<T> {
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub fn push(&mut self, item: T) {
        if self.len.is_multiple_of(CHUNK) {
            self.chunks.push(Vec::with_capacity(if self.len == 0 { 0 } else { CHUNK }));
        }
        self.chunks[self.len >> SHIFT].push(item);
        self.len += 1;
    }

    #[inline]
    pub fn get(&self, at: usize) -> Option<&T> {
        self.chunks.get(at >> SHIFT)?.get(at % CHUNK)
    }

    #[inline]
    pub fn swap(&mut self, from: usize, to: usize) {
        match self.chunks.get_disjoint_mut([from >> SHIFT, to >> SHIFT]) {
            Ok([one, other]) => std::mem::swap(&mut one[from % CHUNK], &mut other[to % CHUNK]),
            Err(_) => self.chunks[to >> SHIFT].swap(from % CHUNK, to % CHUNK),
        }
    }

    pub fn truncate(&mut self, len: usize) {
        self.chunks.truncate(len.div_ceil(CHUNK));
        self.chunks.get_mut(len >> SHIFT).into_iter().for_each(|last| last.truncate(len % CHUNK));
        self.len = self.len.min(len);
    }

    /// Takes all items, and frees each chunk after its last one.
    pub fn drain(&mut self) -> impl Iterator<Item = T> + use<T> {
        std::mem::take(self).chunks.into_iter().flatten()
    }
}

impl<T> Index<usize> for Chunks<T> {
    type Output = T;

    #[inline]
    fn index(&self, at: usize) -> &T {
        &self.chunks[at >> SHIFT][at % CHUNK]
    }
}

impl<T> IndexMut<usize> for Chunks<T> {
    #[inline]
    fn index_mut(&mut self, at: usize) -> &mut T {
        &mut self.chunks[at >> SHIFT][at % CHUNK]
    }
}
