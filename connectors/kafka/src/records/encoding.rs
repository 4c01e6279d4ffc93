//! Basics shared by the batch formats: varints, sized fields and the decoding error.

/// Why bytes are not valid batches or records.
pub type Damage = String;

/// As [`super::batches::varint`] reads it.
#[inline]
pub fn put_number(number: i64, bytes: &mut Vec<u8>) {
    flott_schema::encoding::write_varint((number << 1 ^ number >> 63) as u64, bytes);
}

/// Appends length-prefixed bytes; -1 means null.
#[inline]
pub fn put_sized(part: Option<&[u8]>, bytes: &mut Vec<u8>) {
    put_number(part.map_or(-1, |part| part.len() as i64), bytes);
    if let Some(part) = part {
        bytes.extend_from_slice(part);
    }
}
