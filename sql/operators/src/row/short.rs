//! Copies and compares short byte strings as two overlapping words.
//!
//! All callers share the branches of `memcpy` on the length, which are then mispredicted. Inlined ones see one column's lengths.

#[cfg_attr(not(debug_assertions), inline(always))]
fn ends<const N: usize>(bytes: &[u8]) -> Option<(&[u8; N], &[u8; N])> {
    bytes.first_chunk().zip(bytes.last_chunk())
}

#[cfg_attr(not(debug_assertions), inline(always))]
pub fn same(one: &[u8], other: &[u8]) -> bool {
    match one.len() {
        len if len != other.len() => false,
        2..4 => ends::<2>(one) == ends(other),
        4..8 => ends::<4>(one) == ends(other),
        8..16 => ends::<8>(one) == ends(other),
        16..=32 => ends::<16>(one) == ends(other),
        _ => one == other,
    }
}

/// Overwrites the start of `to`.
#[cfg_attr(not(debug_assertions), inline(always))]
pub fn copy(from: &[u8], to: &mut [u8]) {
    #[inline(always)]
    fn copy_ends<const N: usize>(from: &[u8], to: &mut [u8]) {
        to[..N].copy_from_slice(&from[..N]);
        to[from.len() - N..].copy_from_slice(&from[from.len() - N..]);
    }
    let to = &mut to[..from.len()];
    match from.len() {
        0 => {}
        2..4 => copy_ends::<2>(from, to),
        4..8 => copy_ends::<4>(from, to),
        8..16 => copy_ends::<8>(from, to),
        16..=32 => copy_ends::<16>(from, to),
        _ => to.copy_from_slice(from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_of_every_length_counts() {
        for len in 0..40 {
            let (from, mut to) = (Vec::from_iter(1..=len as u8), vec![0; len + 1]);
            copy(&from, &mut to);
            assert!(!same(&from, &to) && to.pop() == Some(0) && from == to && same(&from, &to));
            for at in 0..len {
                let mut other = from.clone();
                other[at] = 0;
                assert!(!same(&from, &other));
            }
        }
    }
}
