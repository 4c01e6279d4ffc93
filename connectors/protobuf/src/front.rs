//! The prefix between the schema id and the payload, which identifies the message type within its file.
//!
//! Confluent's clients write message indexes: a count, then each index, as signed varints; a single zero
//! means the file's first message. Apicurio's clients write a message that holds the name.

use flott_connectors::bad_record::Undecodable;
use flott_registry::binary::{put_varint, varint};
use prost_reflect::{FileDescriptor, MessageDescriptor};

/// Maximum nesting depth of message types.
const DEPTH_MAX: u64 = 64;

/// Splits the index or name prefix from the payload.
#[inline]
pub fn split_front(message: &[u8]) -> Result<(&[u8], &[u8]), Undecodable> {
    // The common case: the file's first message.
    if let [0, ..] = message {
        return Ok(message.split_at(1));
    }
    let mut rest = message;
    let front = named(message).map(|(_, len)| len).or_else(|| {
        let count = varint(&mut rest).map(|count| count >> 1).filter(|count| *count <= DEPTH_MAX)?;
        (0..count).try_for_each(|_| varint(&mut rest).map(drop))?;
        Some(message.len() - rest.len())
    });
    let front = front.ok_or_else(|| {
        Undecodable("the message ends before it says which message of its schema it is".into())
    })?;
    Ok(message.split_at(front))
}

/// Parses a name prefix (`len 0x0a len name`), if present, into the name and the prefix length.
fn named(front: &[u8]) -> Option<(&str, usize)> {
    let [whole @ 3..=0x7f, 0x0a, len, rest @ ..] = front else { return None };
    let name = std::str::from_utf8(rest.get(..usize::from(*len))?).ok()?;
    let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'.');
    (whole - 2 == *len && is_name).then_some((name, usize::from(*whole) + 1))
}

/// The message type that a prefix identifies.
pub fn find(file: &FileDescriptor, front: &[u8]) -> Option<MessageDescriptor> {
    if let Some((name, _)) = named(front) {
        return file.messages().find(|message| message.name() == name || message.full_name() == name);
    }
    let mut rest = front;
    let count = varint(&mut rest)? >> 1;
    if count == 0 {
        return file.messages().next();
    }
    let mut place = || usize::try_from(varint(&mut rest)? >> 1).ok();
    let mut message = file.messages().nth(place()?)?;
    for _ in 1..count {
        let child = message.child_messages().nth(place()?)?;
        message = child;
    }
    Some(message)
}

/// Encodes a message's indexes within its file.
pub fn places(message: &MessageDescriptor) -> Vec<u8> {
    // A path alternates field numbers and indexes.
    let places: Vec<i32> = message.path().iter().copied().skip(1).step_by(2).collect();
    let mut front = Vec::new();
    if places == [0] {
        front.push(0);
        return front;
    }
    put_varint((places.len() as u64) << 1, &mut front);
    places.iter().for_each(|place| put_varint((*place as u64) << 1, &mut front));
    front
}

/// The name of a message, as Apicurio's clients write it.
pub fn name(message: &MessageDescriptor) -> Vec<u8> {
    let name = message.name().as_bytes();
    let mut front = Vec::new();
    put_varint(name.len() as u64 + 2, &mut front);
    front.push(0x0a);
    put_varint(name.len() as u64, &mut front);
    front.extend(name);
    front
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> FileDescriptor {
        let text = r#"syntax = "proto3"; package a; message A { message B {} message C { message D {} } } message E {}"#;
        crate::schema::Schema::from_text(text, "A").unwrap().message().parent_file()
    }

    #[test]
    fn a_message_is_found_by_its_place_and_by_its_name() {
        let file = file();
        let all = file.parent_pool().all_messages().filter(|message| message.full_name().starts_with("a."));
        let mut count = 0;
        for message in all {
            let mut fronts = vec![places(&message)];
            if message.parent_message().is_none() {
                fronts.push(name(&message));
            }
            for front in fronts {
                let whole = [&front[..], &[8, 1]].concat();
                let (found, rest) = split_front(&whole).unwrap();
                assert_eq!((found, rest), (&front[..], &[8, 1][..]));
                assert_eq!(find(&file, found).as_ref(), Some(&message));
                count += 1;
            }
        }
        assert_eq!(count, 7);
    }

    #[test]
    fn places_are_written_as_other_clients_write_them() {
        let file = file();
        let message = |name: &str| file.parent_pool().get_message_by_name(name).unwrap();
        assert_eq!(places(&message("a.A")), [0]);
        assert_eq!(places(&message("a.E")), [2, 2]);
        assert_eq!(places(&message("a.A.C.D")), [6, 0, 2, 0]);
        assert_eq!(name(&message("a.E")), [3, 0x0a, 1, b'E']);
    }

    #[test]
    fn nonsense_is_refused() {
        for front in [&[][..], &[2], &[0xff, 0xff], &[0xfe, 0xff, 0xff, 0xff, 1, 0]] {
            assert!(split_front(front).is_err(), "{front:?}");
        }
        assert_eq!(find(&file(), &[2, 8]), None);
    }
}
