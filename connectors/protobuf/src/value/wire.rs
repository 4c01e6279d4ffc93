//! Tags and lengths.

use flott_registry::Fault;
use flott_registry::binary::{Input, put_varint};

/// A field's wire type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wire {
    Varint,
    Fixed64,
    Delimited,
    Begin,
    End,
    Fixed32,
}

/// Appends the tag of a field.
#[inline]
pub fn put_tag(number: u32, wire: Wire, message: &mut Vec<u8>) {
    let wire = match wire {
        Wire::Varint => 0,
        Wire::Fixed64 => 1,
        Wire::Delimited => 2,
        Wire::Begin => 3,
        Wire::End => 4,
        Wire::Fixed32 => 5,
    };
    put_varint(u64::from(number) << 3 | wire, message);
}

/// Length-prefixes the bytes written since `begin`.
pub fn put_len_at(begin: usize, message: &mut Vec<u8>) {
    let len = message.len() - begin;
    put_varint(len as u64, message);
    message[begin..].rotate_left(len);
}

type Read<T> = Result<T, Fault>;

/// Reads a field number and wire type.
#[inline]
pub fn tag(input: &mut Input<'_>) -> Read<(u32, Wire)> {
    let tag = input.varint()?;
    let wire = match tag & 7 {
        0 => Wire::Varint,
        1 => Wire::Fixed64,
        2 => Wire::Delimited,
        3 => Wire::Begin,
        4 => Wire::End,
        5 => Wire::Fixed32,
        other => return Err(input.fault(format!("{other} is not a valid wire type"))),
    };
    match u32::try_from(tag >> 3) {
        Ok(number @ 1..=0x1fff_ffff) => Ok((number, wire)),
        _ => Err(input.fault(format!("{} is not a valid field number", tag >> 3))),
    }
}

/// Skips an unknown field.
pub fn skip(input: &mut Input<'_>, number: u32, wire: Wire, depth: usize) -> Read<()> {
    match wire {
        Wire::Varint => input.varint().map(drop),
        Wire::Fixed64 => input.take(8).map(drop),
        Wire::Fixed32 => input.take(4).map(drop),
        Wire::Delimited => input.part().map(drop),
        Wire::End => Err(input.fault(format!("group {number} ends without a start"))),
        Wire::Begin => {
            let within =
                depth.checked_sub(1).ok_or_else(|| input.fault("too many groups nested in one another"))?;
            loop {
                match tag(input)? {
                    (end, Wire::End) if end == number => return Ok(()),
                    (inner, wire) => skip(input, inner, wire, within)?,
                }
            }
        }
    }
}
