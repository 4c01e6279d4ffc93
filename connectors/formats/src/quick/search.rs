//! Looks at sixteen bytes at once.

const WIDTH: usize = 16;
pub const CHUNK: usize = 64;

/// The bytes from `at`, with zeros beyond the end.
#[inline(always)]
pub fn window(bytes: &[u8], at: usize) -> u128 {
    match bytes.get(at..at + WIDTH).and_then(<[u8]>::first_chunk) {
        Some(chunk) => u128::from_le_bytes(*chunk),
        None => last_window(bytes, at),
    }
}

#[cold]
fn last_window(bytes: &[u8], at: usize) -> u128 {
    match bytes.last_chunk() {
        _ if at >= bytes.len() => 0,
        Some(last) => u128::from_le_bytes(*last) >> (8 * (at + WIDTH - bytes.len())),
        None => bytes[at..].iter().rev().fold(0, |window, byte| window << 8 | u128::from(*byte)),
    }
}

/// A bit for each byte that is one of two.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn matches(chunk: &[u8; WIDTH], one: u8, other: u8) -> u32 {
    use std::arch::x86_64::{
        _mm_cmpeq_epi8, _mm_loadu_si128, _mm_movemask_epi8, _mm_or_si128, _mm_set1_epi8,
    };
    // SAFETY: every x86-64 has SSE2, and the load takes the sixteen bytes of `chunk` at any alignment.
    unsafe {
        let chunk = _mm_loadu_si128(chunk.as_ptr().cast());
        let equal = |byte: u8| _mm_cmpeq_epi8(chunk, _mm_set1_epi8(byte as i8));
        _mm_movemask_epi8(_mm_or_si128(equal(one), equal(other))) as u32
    }
}

#[cfg(not(target_arch = "x86_64"))]
use portable_matches as matches;

#[cfg(any(test, not(target_arch = "x86_64")))]
#[inline(always)]
fn portable_matches(chunk: &[u8; WIDTH], one: u8, other: u8) -> u32 {
    const ONES: u64 = u64::MAX / 255;
    let half = |word: u64| {
        let equal = |byte: u8| {
            let difference = word ^ (ONES * u64::from(byte));
            !((difference & (ONES * 0x7f)).wrapping_add(ONES * 0x7f) | difference) & (ONES * 0x80)
        };
        // The product gathers the top bits of all bytes.
        (((equal(one) | equal(other)) >> 7).wrapping_mul(0x0102_0408_1020_4080) >> 56) as u32
    };
    let chunk = u128::from_le_bytes(*chunk);
    half(chunk as u64) | half((chunk >> 64) as u64) << 8
}

/// A bit for each place of a byte.
#[inline(always)]
pub fn bits_of(chunk: &[u8; CHUNK], byte: u8) -> u64 {
    chunk.as_chunks().0.iter().rfold(0, |bits, part| bits << WIDTH | u64::from(matches(part, byte, byte)))
}

/// The first position from `at` with one of two bytes, or else the length.
#[inline(always)]
pub fn find(bytes: &[u8], mut at: usize, one: u8, other: u8) -> usize {
    while let Some(chunk) = bytes.get(at..at + WIDTH).and_then(<[u8]>::first_chunk) {
        match matches(chunk, one, other) {
            0 => at += WIDTH,
            found => return at + found.trailing_zeros() as usize,
        }
    }
    match bytes.last_chunk() {
        _ if at >= bytes.len() => bytes.len(),
        Some(last) => {
            let found = (matches(last, one, other) | 1 << WIDTH) >> (at + WIDTH - bytes.len());
            at + found.trailing_zeros() as usize
        }
        None => (at..bytes.len()).find(|at| bytes[*at] == one || bytes[*at] == other).unwrap_or(bytes.len()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(5), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn it_finds_what_a_loop_does(bytes in vec(select(&b"\0\x01\x80\xa2\xff!#aaaa\"\\"[..]), 0..50), at in 0..52usize) {
            let found = (at..bytes.len()).find(|at| b"\"\\".contains(&bytes[*at]));
            prop_assert_eq!(find(&bytes, at, b'"', b'\\'), found.unwrap_or(bytes.len()));
            let chunk: [u8; WIDTH] = std::array::from_fn(|step| bytes.get(at + step).copied().unwrap_or(0));
            prop_assert_eq!(window(&bytes, at).to_le_bytes(), chunk);
            prop_assert_eq!(portable_matches(&chunk, b'"', 0), matches(&chunk, b'"', 0));
        }
    }
}
