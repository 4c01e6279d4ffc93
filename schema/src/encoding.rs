//! Hexadecimal digits and varints.

/// Two lower-case digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    write_hex(bytes, &mut text);
    text
}

/// Appends what [`hex`] returns.
#[inline]
pub fn write_hex(bytes: &[u8], out: &mut String) {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    out.extend(bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]));
}

/// The bytes of pairs of digits in either case.
pub fn unhex(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len() / 2);
    read_hex(text.as_bytes(), &mut bytes).map(|()| bytes)
}

/// Appends what [`unhex`] returns.
#[inline]
pub fn read_hex(text: &[u8], out: &mut Vec<u8>) -> Option<()> {
    for pair in text.chunks(2) {
        let digit = |at: usize| char::from(*pair.get(at)?).to_digit(16);
        out.push((digit(0)? * 16 + digit(1)?) as u8);
    }
    Some(())
}

/// Reads what [`write_varint`] wrote. `None` if the bytes end early, or after ten of them.
#[inline]
pub fn read_varint(mut next_byte: impl FnMut() -> Option<u8>) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = next_byte()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Appends a number in groups of seven bits, lowest first.
#[inline]
pub fn write_varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_have_the_bytes_of_leb128() {
        let written = [0, 127, 128, 300, u64::MAX].map(|number| {
            let mut bytes = Vec::new();
            write_varint(number, &mut bytes);
            hex(&bytes)
        });
        assert_eq!(written, ["00", "7f", "8001", "ac02", "ffffffffffffffffff01"]);
    }
}
