//! Shared by binary formats: varints and bounds-checked message reading.

use super::Fault;

/// The unread rest of a message, or of a part of it.
pub struct Input<'a> {
    rest: &'a [u8],
    /// The end offset of `rest` in the whole message.
    end: usize,
}

impl<'a> Input<'a> {
    /// A whole message.
    #[inline]
    pub fn new(message: &'a [u8]) -> Self {
        Input { rest: message, end: message.len() }
    }

    /// The unread bytes.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// The current offset in the whole message.
    #[inline]
    pub fn at(&self) -> usize {
        self.end - self.rest.len()
    }

    /// An error at the current offset.
    #[cold]
    pub fn fault(&self, why: impl Into<String>) -> Fault {
        Fault::new(why).at(self.at())
    }

    /// Reads `len` bytes.
    #[inline]
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], Fault> {
        match self.rest.split_at_checked(len) {
            Some((taken, rest)) => {
                self.rest = rest;
                Ok(taken)
            }
            None => {
                Err(self.fault(format!("{len} bytes are declared, but only {} are left", self.rest.len())))
            }
        }
    }

    /// Reads `N` bytes.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        match self.rest.split_first_chunk() {
            Some((taken, rest)) => {
                self.rest = rest;
                Ok(*taken)
            }
            None => Err(self.fault(format!("{N} bytes are needed, and {} are left", self.rest.len()))),
        }
    }

    /// Reads a varint.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, Fault> {
        varint(&mut self.rest)
            .ok_or_else(|| self.fault("the message ends inside a number, or it has more than 64 bits"))
    }

    /// Reads a length-prefixed part.
    #[inline]
    pub fn part(&mut self) -> Result<Input<'a>, Fault> {
        let len = self.varint()?;
        let rest = self.take(usize::try_from(len).unwrap_or(usize::MAX))?;
        Ok(Input { rest, end: self.at() })
    }
}

/// Consumes a varint: seven bits per byte, least significant first.
#[inline]
pub fn varint(rest: &mut &[u8]) -> Option<u64> {
    // The common case: one byte.
    if let [byte, behind @ ..] = *rest
        && *byte < 0x80
    {
        *rest = behind;
        return Some((*byte).into());
    }
    let mut number = 0u64;
    for (at, byte) in rest.iter().take(10).enumerate() {
        number |= u64::from(byte & 0x7f) << (7 * at);
        if *byte < 0x80 {
            // The tenth byte holds only one bit.
            if at == 9 && *byte > 1 {
                return None;
            }
            *rest = &rest[at + 1..];
            return Some(number);
        }
    }
    None
}

/// Appends a varint.
#[inline]
pub fn put_varint(number: u64, message: &mut Vec<u8>) {
    flott_schema::encoding::write_varint(number, message);
}

/// Zigzag decoding: 0, -1, 1, -2 and so on.
#[inline]
pub fn with_sign(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

/// Zigzag encoding.
#[inline]
pub fn without_sign(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_message_is_not_read_beyond_its_end() {
        let mut input = Input::new(&[1, 3, 7, 8]);
        assert_eq!((input.varint().unwrap(), input.at()), (1, 1));
        let why = input.part().err().unwrap().to_string();
        assert_eq!(why, "byte 2: 3 bytes are declared, but only 2 are left");
        assert_eq!(input.array::<4>().unwrap_err().to_string(), "byte 2: 4 bytes are needed, and 2 are left");
        assert_eq!(input.take(2).unwrap(), [7, 8]);
        let why = input.varint().unwrap_err().to_string();
        assert_eq!(why, "byte 4: the message ends inside a number, or it has more than 64 bits");
    }

    #[test]
    fn a_part_knows_its_place() {
        let mut input = Input::new(&[2, 0x80, 0x80, 5]);
        let why = input.part().unwrap().varint().unwrap_err().to_string();
        assert!(why.starts_with("byte 1: "), "{why}");
        assert_eq!(input.rest(), [5]);
    }

    #[test]
    fn a_number_has_64_bits_at_most() {
        let longest = |last| [[0xff; 9].as_slice(), &[last]].concat();
        assert_eq!(varint(&mut &longest(1)[..]), Some(u64::MAX));
        assert_eq!(varint(&mut &longest(2)[..]), None);
        assert_eq!(varint(&mut &[0x80; 11][..]), None);
    }

    proptest! {
        #[test]
        fn a_number_is_read_as_it_was_written(number: u64, signed: i64, bits in 0u32..64) {
            let mut message = Vec::new();
            put_varint(number >> bits, &mut message);
            put_varint(without_sign(signed >> bits), &mut message);
            let mut input = Input::new(&message);
            prop_assert_eq!(input.varint().unwrap(), number >> bits);
            prop_assert_eq!(with_sign(input.varint().unwrap()), signed >> bits);
            prop_assert_eq!(input.rest().len(), 0);
        }
    }
}
