//! Self-delimiting nulls, integers and byte strings. Encoded integers sort like their values.
//!
//! Readers panic on truncated input. They only see what this crate wrote, under the backend's checksums.

use flott_types::Type;

use super::short::copy;

pub const NULL: u8 = 0;
/// The tag of an integer is this plus its byte count, or for a negative one this minus one minus the count.
const ZERO: u8 = 0x10;
/// An integer length follows.
const LONG_BYTES: u8 = 0x3f;
/// This plus the length.
const SHORT_BYTES: u8 = 0x40;

/// The longest integer.
pub const INT_BYTES: usize = 9;

/// The tag of an integer, its bytes with padding, and its length without.
#[inline(always)]
fn int_parts(value: i64) -> (u8, [u8; 8], usize) {
    let sign = value >> 63;
    let len = (71 - (value ^ sign).leading_zeros()) / 8;
    (
        ZERO.wrapping_add(len as u8 ^ sign as u8),
        value.wrapping_shl(64 - 8 * len).to_be_bytes(),
        1 + len as usize,
    )
}

#[cfg_attr(not(debug_assertions), inline(always))]
pub fn put_int(value: i64, to: &mut Vec<u8>) {
    let ((tag, bytes, len), start) = (int_parts(value), to.len());
    // Writing a fixed size and truncating avoids a call to `memcpy`.
    to.push(tag);
    to.extend_from_slice(&bytes);
    to.truncate(start + len);
}

/// Like [`put_int`], at the start of [`INT_BYTES`] or more. Returns its length.
#[inline(always)]
pub fn write_int(value: i64, to: &mut [u8]) -> usize {
    let (tag, bytes, len) = int_parts(value);
    to[1..INT_BYTES].copy_from_slice(&bytes);
    to[0] = tag;
    len
}

#[cfg_attr(not(debug_assertions), inline(always))]
pub fn take_int(from: &mut &[u8]) -> i64 {
    let tag = from[0].wrapping_sub(ZERO) as i8;
    let (sign, len) = (i64::from(tag >> 7), (tag ^ tag >> 7) as usize);
    let value = match from[1..].first_chunk() {
        Some(word) => {
            ((i64::from_be_bytes(*word) ^ sign) as u64).unbounded_shr(64 - 8 * len as u32) as i64 ^ sign
        }
        // The last token of a part is read as two overlapping halves.
        None if let (Some(high), Some(low)) = (from[1..=len].first_chunk(), from[1..=len].last_chunk()) => {
            let half = |bytes: &[u8; 4]| i64::from(u32::from_be_bytes(*bytes));
            sign << (8 * len) | half(high) << (8 * (len - 4)) | half(low)
        }
        None => from[1..=len].iter().fold(sign, |value, byte| value << 8 | i64::from(*byte)),
    };
    *from = &from[1 + len..];
    value
}

/// The low half is signed, so that small values of both signs are short.
#[inline]
pub fn halves(value: i128) -> [i64; 2] {
    [(value.wrapping_sub(i128::from(value as i64)) >> 64) as i64, value as i64]
}

#[inline]
pub fn put_wide(value: i128, to: &mut Vec<u8>) {
    let [high, low] = halves(value);
    put_int(high, to);
    put_int(low, to);
}

#[inline]
pub fn take_wide(from: &mut &[u8]) -> i128 {
    (i128::from(take_int(from)) << 64).wrapping_add(take_int(from).into())
}

#[cfg_attr(not(debug_assertions), inline(always))]
pub fn put_bytes(bytes: &[u8], to: &mut Vec<u8>) {
    #[inline(never)]
    fn put_long(len: usize, to: &mut Vec<u8>) {
        to.push(LONG_BYTES);
        put_int(len as i64, to);
    }
    match u8::try_from(bytes.len() + usize::from(SHORT_BYTES)) {
        Ok(tag) => to.push(tag),
        Err(_) => put_long(bytes.len(), to),
    }
    to.extend_from_slice(bytes);
}

/// Like [`put_bytes`], at the start of a slice. Returns its length.
#[inline]
pub fn write_bytes(bytes: &[u8], to: &mut [u8]) -> usize {
    let tag = u8::try_from(bytes.len() + usize::from(SHORT_BYTES));
    to[0] = tag.unwrap_or(LONG_BYTES);
    let start = 1 + if tag.is_ok() { 0 } else { write_int(bytes.len() as i64, &mut to[1..]) };
    copy(bytes, &mut to[start..]);
    start + bytes.len()
}

/// The padded token and its length, for a string that an Arrow view holds itself.
#[inline(always)]
fn inlined(view: u128) -> Option<([u8; 16], usize)> {
    let len = view as u32 as usize;
    (len <= 12).then(|| ((view >> 32 << 8 | u128::from(SHORT_BYTES + len as u8)).to_le_bytes(), 1 + len))
}

/// Like [`put_bytes`], for such a string. Returns `false` for a longer one.
#[inline(always)]
pub fn put_inlined(view: u128, to: &mut Vec<u8>) -> bool {
    let (Some((token, len)), start) = (inlined(view), to.len()) else { return false };
    to.extend_from_slice(&token);
    to.truncate(start + len);
    true
}

/// The same at the start of 16 bytes or more. Returns its length.
#[inline(always)]
pub fn write_inlined(view: u128, to: &mut [u8]) -> Option<usize> {
    let (token, len) = inlined(view)?;
    to[..token.len()].copy_from_slice(&token);
    Some(len)
}

#[inline(never)]
fn take_long(mut from: &[u8]) -> (&[u8], &[u8]) {
    let len = take_int(&mut from) as usize;
    from.split_at(len)
}

#[inline(always)]
pub fn take_bytes<'a>(from: &mut &'a [u8]) -> &'a [u8] {
    let (tag, rest) = (from[0], &from[1..]);
    let bytes;
    (bytes, *from) =
        if tag == LONG_BYTES { take_long(rest) } else { rest.split_at(usize::from(tag - SHORT_BYTES)) };
    bytes
}

/// Consumes a null, if one is next.
#[inline]
pub fn take_null(from: &mut &[u8]) -> bool {
    from[0] == NULL && from.split_off_first().is_some()
}

/// Consumes any token, and returns its value if it is an integer.
#[inline]
pub fn skip(from: &mut &[u8]) -> Option<i64> {
    match from[0] {
        NULL => *from = &from[1..],
        LONG_BYTES.. => _ = take_bytes(from),
        _ => return Some(take_int(from)),
    }
    None
}

/// Splits a sequence of byte strings.
pub fn items(mut from: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || (!from.is_empty()).then(|| take_bytes(&mut from)))
}

/// Removes the first byte string of a sequence that equals `item` after `header` bytes.
pub fn remove_item(list: &mut Vec<u8>, header: usize, item: &[u8]) {
    let mut rest = &list[..];
    while !rest.is_empty() {
        let start = list.len() - rest.len();
        if take_bytes(&mut rest)[header..] == *item {
            let end = list.len() - rest.len();
            list.drain(start..end);
            return;
        }
    }
}

/// Removes and returns the first byte string of a sequence that is wanted.
pub fn take_item(list: &mut Vec<u8>, is_wanted: impl Fn(&[u8]) -> bool) -> Option<Vec<u8>> {
    let item = items(list).find(|item| is_wanted(item))?.to_vec();
    remove_item(list, 0, &item);
    Some(item)
}

/// Splits a sequence of pairs of byte strings.
pub fn pairs(mut from: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(
        #[inline(always)]
        move || if from.is_empty() { None } else { Some((take_bytes(&mut from), take_bytes(&mut from))) },
    )
}

/// Skips all tokens of one value.
#[inline]
pub fn skip_value(ty: &Type, from: &mut &[u8]) {
    match ty {
        Type::Array(_) | Type::Map(..) | Type::Row(_) => skip_nested(ty, from),
        Type::Decimal(..) => _ = skip(from).map(|_| skip(from)),
        _ => _ = skip(from),
    }
}

#[inline(never)]
fn skip_nested(ty: &Type, from: &mut &[u8]) {
    for _ in 0..if take_null(from) { 0 } else { take_int(from) } {
        match ty {
            Type::Array(item) => skip_value(item, from),
            Type::Map(key, value) => [key, value].into_iter().for_each(|part| skip_value(part, from)),
            Type::Row(fields) => fields.iter().for_each(|field| skip_value(&field.ty, from)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_round_trip_and_sort() {
        let mut values: Vec<i128> = (0..127)
            .flat_map(|bit| [-1, 0, 1].map(|by| (1 << bit) + by))
            .flat_map(|value: i128| [value, -value])
            .collect();
        values.sort_unstable();
        let mut previous = Vec::new();
        for value in values {
            let mut bytes = Vec::new();
            put_wide(value, &mut bytes);
            assert!(previous <= bytes, "{value}");
            assert_eq!(take_wide(&mut &bytes[..]), value);
            assert_eq!(take_wide(&mut &[&bytes[..], &[0xaa; 8]].concat()[..]), value);
            previous = bytes;
        }
    }

    #[test]
    fn a_view_is_written_as_its_bytes() {
        for len in 0..=13 {
            let (text, mut written, mut expected) = (&b"abcdefghijklm"[..len], vec![7], vec![7]);
            let is_inlined = put_inlined(arrow_array::builder::make_view(text, 0, 0), &mut written);
            if len <= 12 {
                put_bytes(text, &mut expected);
            }
            assert_eq!((is_inlined, written), (len <= 12, expected));
        }
    }

    #[test]
    fn the_format_is_frozen() {
        let mut bytes = Vec::new();
        [0, -1, 258, -258].into_iter().for_each(|value| put_int(value, &mut bytes));
        put_bytes(b"a", &mut bytes);
        put_bytes(&[7; 192], &mut bytes);
        assert_eq!(bytes[..14], [0x10, 0x0f, 0x12, 1, 2, 0x0d, 0xfe, 0xfe, 0x41, b'a', 0x3f, 0x11, 192, 7]);
        assert_eq!(items(&bytes[8..]).map(<[u8]>::len).collect::<Vec<_>>(), [1, 192]);
    }
}
