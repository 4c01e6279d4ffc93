//! Arrow views on the generator's text. A view includes the first bytes of its string, so it is made in two steps,
//! with time for a prefetch in between.

use flott_dataflow::state::prefetch;

/// A view holds up to this many bytes itself.
pub(super) const INLINE_BYTES: usize = 12;

/// Keeps the first bytes of a word.
static MASKS: [u128; INLINE_BYTES + 1] = {
    let mut masks = [0; INLINE_BYTES + 1];
    let mut bytes = 0;
    while bytes < masks.len() {
        masks[bytes] = (1 << (8 * bytes)) - 1;
        bytes += 1;
    }
    masks
};

/// The length and offset of a string of `pool`.
#[inline(always)]
pub fn begin_view(text: &str, pool: &[u8]) -> u128 {
    text.as_bytes().first().into_iter().for_each(prefetch);
    text.len() as u128 | (text.as_ptr().addr().wrapping_sub(pool.as_ptr().addr()) as u128) << 96
}

/// Adds the first bytes to a result of [`begin_view`]. The pool ends with a word of padding.
#[inline(always)]
pub fn complete_view(view: &mut u128, pool: &[u8]) {
    let (len, offset) = (*view as u32 as usize, (*view >> 96) as usize);
    let mut head = [0; 16];
    head.copy_from_slice(&pool[offset..offset + 16]);
    *view = match MASKS.get(len) {
        Some(mask) => len as u128 | (u128::from_le_bytes(head) & mask) << 32,
        None => *view | u128::from(u128::from_le_bytes(head) as u32) << 32,
    };
}
