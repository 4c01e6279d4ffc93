//! Searches within short texts, for which preparing a searcher costs more than the search.

use std::ops::Range;

/// The bytes that [`positions`] takes.
pub(super) const BLOCK_BYTES: usize = 64;

/// The first occurrence of a part.
#[inline]
pub(super) fn find(text: &[u8], part: &[u8]) -> Option<usize> {
    let (first, last) = match part {
        [] => return Some(0),
        [only] => return memchr::memchr(*only, text),
        [first, .., last] => (first, last),
    };
    let head = &text[..text.len().min(BLOCK_BYTES)];
    let mut candidates = positions(head, *first);
    while candidates != 0 {
        let at = candidates.trailing_zeros() as usize;
        let found = text.get(at..at + part.len())?;
        if found.last() == Some(last) && found.iter().zip(part).all(|(one, other)| one == other) {
            return Some(at);
        }
        candidates &= candidates - 1;
    }
    let rest = Some(&text[head.len()..]).filter(|rest| rest.len() >= part.len())?;
    memchr::memmem::find(rest, part).map(|at| head.len() + at)
}

/// Like [`str::split`], for a separator that is not empty.
#[inline]
pub(super) fn split(text: &str, separator: &str) -> impl Iterator<Item = Range<usize>> {
    let mut next = Some(0);
    std::iter::from_fn(move || {
        let start = next?;
        let end = find(&text.as_bytes()[start..], separator.as_bytes()).map(|len| start + len);
        next = end.map(|end| end + separator.len());
        Some(start..end.unwrap_or(text.len()))
    })
}

/// The part with this index. An empty text has none.
#[inline]
pub(super) fn split_at_byte(text: &[u8], byte: u8, index: usize) -> Option<Range<usize>> {
    let (mut start, mut left) = (0, index);
    for (at, block) in text.chunks(BLOCK_BYTES).enumerate() {
        let mut found = positions(block, byte);
        while found != 0 {
            let end = at * BLOCK_BYTES + found.trailing_zeros() as usize;
            if left == 0 {
                return Some(start..end);
            }
            (start, left, found) = (end + 1, left - 1, found & (found - 1));
        }
    }
    (left == 0 && !text.is_empty()).then_some(start..text.len())
}

/// A bit for each occurrence in a block. Separators lie too close together for a search each.
#[inline]
fn positions(block: &[u8], byte: u8) -> u64 {
    #[cfg(target_arch = "x86_64")]
    if block.len() >= 16 {
        use std::arch::x86_64::{_mm_cmpeq_epi8, _mm_loadu_si128, _mm_movemask_epi8, _mm_set1_epi8};
        return (0..4).fold(0, |found, quarter| {
            let at = (quarter * 16).min(block.len() - 16);
            // SAFETY: the 16 bytes from `at` are in the block, and every x86-64 has SSE2.
            let bits = unsafe {
                _mm_movemask_epi8(_mm_cmpeq_epi8(
                    _mm_loadu_si128(block.as_ptr().add(at).cast()),
                    _mm_set1_epi8(byte as i8),
                ))
            };
            found | ((bits as u64) << at)
        });
    }
    block.iter().rev().fold(0, |found, one| (found << 1) | u64::from(*one == byte))
}

/// Up to four ranges of ASCII, which are tested sixteen bytes at a time.
#[cfg_attr(not(target_arch = "x86_64"), allow(dead_code))]
pub(super) struct AsciiRanges {
    /// For each range, what moves its start to the least signed byte, and its end after that move.
    moved: [[[i8; 16]; 2]; 4],
}

impl AsciiRanges {
    /// The first four ranges of the bytes that pass a test.
    pub fn new(has: impl Fn(u8) -> bool) -> Self {
        let (all, mut moved) = (Vec::from_iter((0..0x80).filter(|byte| has(*byte))), [[[i8::MIN; 16]; 2]; 4]);
        for (range, moved) in all.chunk_by(|one, next| one + 1 == *next).zip(&mut moved) {
            *moved = [0x80 - range[0], 0x80u8.wrapping_add(range.len() as u8)].map(|byte| [byte as i8; 16]);
        }
        AsciiRanges { moved }
    }

    /// How many of the first bytes are in the ranges, or fewer.
    #[cfg(target_arch = "x86_64")]
    #[inline]
    pub fn leading(&self, bytes: &[u8]) -> usize {
        use std::arch::x86_64::*;
        let mut len = 0;
        for block in bytes.as_chunks::<16>().0 {
            // SAFETY: every x86-64 has SSE2, and each load reads an array of sixteen bytes.
            let within = unsafe {
                let block = _mm_loadu_si128(block.as_ptr().cast());
                _mm_movemask_epi8(self.moved.iter().fold(_mm_setzero_si128(), |within, [shift, end]| {
                    let moved = _mm_add_epi8(block, _mm_loadu_si128(shift.as_ptr().cast()));
                    _mm_or_si128(within, _mm_cmplt_epi8(moved, _mm_loadu_si128(end.as_ptr().cast())))
                }))
            };
            if within != 0xffff {
                return len + within.trailing_ones() as usize;
            }
            len += 16;
        }
        len
    }

    #[cfg(not(target_arch = "x86_64"))]
    pub fn leading(&self, _bytes: &[u8]) -> usize {
        0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(4), cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn only_bytes_in_the_ranges_lead(ends in any::<[u8; 10]>(), others in prop::collection::vec(any::<u8>(), 40), len in 0..40usize) {
            let has = |byte: u8| byte < 0x80 && ends.iter().filter(|end| **end <= byte).count() % 2 == 1;
            let bytes = Vec::from_iter(others.iter().copied().filter(|byte| has(*byte)).cycle().take(len).chain(others.iter().copied()));
            prop_assert!(bytes[..AsciiRanges::new(has).leading(&bytes)].iter().all(|byte| has(*byte)));
        }

        #[test]
        fn it_finds_what_the_standard_library_does(text in "[aaab\0é]{0,140}", part in "[ab\0é]{0,4}|a{60,70}") {
            prop_assert_eq!(find(text.as_bytes(), part.as_bytes()), text.find(&part));
            if !part.is_empty() {
                prop_assert!(split(&text, &part).map(|range| &text[range]).eq(text.split(&part)));
            }
        }
    }
}
