//! Run-length encoded integers and booleans (<https://orc.apache.org/specification/ORCv1/>, "Run Length
//! Encoding"), for columns that the library decodes incorrectly.

use std::io::{BufRead, BufReader, Read};

use flott_schema::encoding::read_varint;

/// An integer encoding.
#[derive(Clone, Copy, Debug)]
pub struct Encoding {
    /// RLE version 2.
    pub is_version_2: bool,
    /// Zigzag encoded: 0, -1, 1, -2.
    pub is_signed: bool,
}

impl Encoding {
    fn value(self, written: u64) -> i64 {
        if self.is_signed { turned(written) } else { written as i64 }
    }
}

/// The integers of a stream. A corrupt stream ends early.
pub struct Integers<R> {
    bytes: Bytes<R>,
    encoding: Encoding,
    run: std::vec::IntoIter<i64>,
}

impl<R: Read> Integers<R> {
    /// Decodes `stream`.
    pub fn new(stream: R, encoding: Encoding) -> Self {
        Integers { bytes: Bytes(BufReader::new(stream)), encoding, run: Vec::new().into_iter() }
    }

    fn run_of_version_1(&mut self) -> Option<Vec<i64>> {
        let control = self.bytes.next()? as i8;
        if control < 0 {
            return (0..control.unsigned_abs())
                .map(|_| Some(self.encoding.value(self.bytes.integer()?)))
                .collect();
        }
        let step = i64::from(self.bytes.next()? as i8);
        let first = self.encoding.value(self.bytes.integer()?);
        Some((0..i64::from(control) + 3).map(|at| first.wrapping_add(at * step)).collect())
    }

    fn run_of_version_2(&mut self) -> Option<Vec<i64>> {
        let head = self.bytes.next()?;
        if head >> 6 == 0 {
            // Short repeat.
            let value = self.bytes.fixed(usize::from(head >> 3) + 1)?;
            return Some(vec![self.encoding.value(value); usize::from(head & 7) + 3]);
        }
        let (code, width) = ((head >> 1) & 31, width_of(head >> 1));
        let count = (usize::from(head & 1) << 8 | usize::from(self.bytes.next()?)) + 1;
        match head >> 6 {
            1 => Some(
                self.bytes
                    .packed(count, width)?
                    .into_iter()
                    .map(|value| self.encoding.value(value))
                    .collect(),
            ),
            2 => self.patched(count, width),
            _ => {
                let first = self.encoding.value(self.bytes.integer()?);
                let step = turned(self.bytes.integer()?);
                let mut run = vec![first];
                let steps = match code {
                    0 => vec![step.unsigned_abs(); count.saturating_sub(2)],
                    _ => self.bytes.packed(count.saturating_sub(2), width)?,
                };
                let mut last = first.wrapping_add(step);
                run.extend((count > 1).then_some(last));
                run.extend(steps.into_iter().map(|by| {
                    last = if step < 0 { last.wrapping_sub(by as i64) } else { last.wrapping_add(by as i64) };
                    last
                }));
                Some(run)
            }
        }
    }

    /// Patched base: the minimum, offsets from it, and the high bits of outliers.
    fn patched(&mut self, count: usize, width: usize) -> Option<Vec<i64>> {
        let (widths, patches) = (self.bytes.next()?, self.bytes.next()?);
        let base_bytes = usize::from(widths >> 5) + 1;
        let base = self.bytes.fixed(base_bytes)?;
        let sign = 1 << (base_bytes * 8 - 1);
        let base = if base & sign == 0 { base as i64 } else { -((base & !sign) as i64) };
        let mut more = self.bytes.packed(count, width)?;
        let patch_width = width_of(widths);
        let gap_width = usize::from(patches >> 5) + 1;
        let patches = self.bytes.packed(usize::from(patches & 31), closest_width(patch_width + gap_width))?;
        let mut at = 0;
        for patch in patches {
            at += patch.checked_shr(patch_width as u32)? as usize;
            *more.get_mut(at)? |= (patch & ones(patch_width)).checked_shl(width as u32)?;
        }
        Some(more.into_iter().map(|more| base.wrapping_add(more as i64)).collect())
    }
}

impl<R: Read> Iterator for Integers<R> {
    type Item = i64;

    fn next(&mut self) -> Option<i64> {
        if self.run.len() == 0 {
            let run =
                if self.encoding.is_version_2 { self.run_of_version_2() } else { self.run_of_version_1() };
            self.run = run?.into_iter();
        }
        self.run.next()
    }
}

/// The booleans of a stream.
pub struct Flags<R> {
    bytes: Bytes<R>,
    /// The current byte of flags, and its remaining repeats or the number of literal bytes left.
    eight: u8,
    repeats: u8,
    others: u8,
    left: u8,
}

impl<R: Read> Flags<R> {
    /// Decodes `stream`.
    pub fn new(stream: R) -> Self {
        Flags { bytes: Bytes(BufReader::new(stream)), eight: 0, repeats: 0, others: 0, left: 0 }
    }
}

impl<R: Read> Iterator for Flags<R> {
    type Item = bool;

    fn next(&mut self) -> Option<bool> {
        if self.left == 0 {
            if self.repeats > 0 {
                self.repeats -= 1;
            } else {
                if self.others == 0 {
                    let control = self.bytes.next()? as i8;
                    if control < 0 {
                        self.others = control.unsigned_abs();
                    } else {
                        (self.others, self.repeats) = (1, control as u8 + 2);
                    }
                }
                self.others -= 1;
                self.eight = self.bytes.next()?;
            }
            self.left = 8;
        }
        self.left -= 1;
        Some(self.eight >> self.left & 1 == 1)
    }
}

struct Bytes<R>(BufReader<R>);

impl<R: Read> Bytes<R> {
    fn next(&mut self) -> Option<u8> {
        let byte = *self.0.fill_buf().ok()?.first()?;
        self.0.consume(1);
        Some(byte)
    }

    /// Reads a big-endian integer of `count` bytes.
    fn fixed(&mut self, count: usize) -> Option<u64> {
        (0..count).try_fold(0, |value, _| Some(value << 8 | u64::from(self.next()?)))
    }

    /// Reads a base-128 varint.
    fn integer(&mut self) -> Option<u64> {
        read_varint(|| self.next())
    }

    /// `count` integers of `width` bits each.
    fn packed(&mut self, count: usize, width: usize) -> Option<Vec<u64>> {
        let (mut held, mut bits, mut values) = (0u128, 0, Vec::with_capacity(count));
        for _ in 0..count {
            while bits < width {
                held = held << 8 | u128::from(self.next()?);
                bits += 8;
            }
            bits -= width;
            values.push((held >> bits) as u64 & ones(width));
            held &= (1 << bits) - 1;
        }
        Some(values)
    }
}

fn ones(bits: usize) -> u64 {
    u64::MAX.checked_shr(64 - bits.min(64) as u32).unwrap_or(0)
}

/// Zigzag decoding.
fn turned(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// Decodes a five-bit width code.
fn width_of(code: u8) -> usize {
    match usize::from(code & 31) {
        code @ 0..=23 => code + 1,
        code @ 24..=27 => 26 + (code - 24) * 2,
        code => 40 + (code - 28) * 8,
    }
}

/// The smallest encodable width of at least `bits`.
fn closest_width(bits: usize) -> usize {
    (0..31).map(width_of).find(|width| *width >= bits).unwrap_or(64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(is_version_2: bool, is_signed: bool, bytes: &[u8]) -> Vec<i64> {
        Integers::new(bytes, Encoding { is_version_2, is_signed }).collect()
    }

    /// The specification's examples, plus negative values.
    #[test]
    fn every_kind_of_run_is_read() {
        assert_eq!(read(true, false, &[0x0a, 0x27, 0x10]), [10_000; 5]);
        let direct = [0x5e, 0x03, 0x5c, 0xa1, 0xab, 0x1e, 0xde, 0xad, 0xbe, 0xef];
        assert_eq!(read(true, false, &direct), [23_713, 43_806, 57_005, 48_879]);
        let patched = [
            0x8e, 0x13, 0x2b, 0x21, 0x07, 0xd0, 0x1e, 0x00, 0x14, 0x70, 0x28, 0x32, 0x3c, 0x46, 0x50, 0x5a,
            0x64, 0x6e, 0x78, 0x82, 0x8c, 0x96, 0xa0, 0xaa, 0xb4, 0xbe, 0xfc, 0xe8,
        ];
        let tens = (2050..2200).step_by(10).filter(|tens| *tens != 2190);
        let expected: Vec<i64> =
            [2030, 2000, 2020, 1_000_000, 2040].into_iter().chain(tens).chain([2190]).collect();
        assert_eq!(read(true, false, &patched), expected);
        assert_eq!(read(true, false, &patched[..20]), [0; 0], "a damaged one ends");
        let primes = [2, 3, 5, 7, 11, 13, 17, 19, 23, 29];
        assert_eq!(read(true, false, &[0xc6, 0x09, 0x02, 0x02, 0x22, 0x42, 0x42, 0x46]), primes);
        assert_eq!(read(true, false, &[0xc0, 0x03, 0x01, 0x03]), [1, -1, -3, -5]);
        assert_eq!(read(true, false, &[0xc6, 0x03, 0x0a, 0x05, 0x35]), [10, 7, 4, -1]);
        assert_eq!(read(true, false, &[[0x38].as_slice(), &[0xff; 8]].concat()), [-1; 3]);
        assert_eq!(read(true, true, &[0x02, 0x03]), [-2; 5]);

        assert_eq!(read(false, false, &[0x61, 0x00, 0x07]), [7; 100]);
        assert_eq!(read(false, false, &[0x61, 0xff, 0x64]), (1..=100).rev().collect::<Vec<_>>());
        assert_eq!(read(false, false, &[0xfb, 0x02, 0x03, 0x04, 0x07, 0x0b]), [2, 3, 4, 7, 11]);
        assert_eq!(read(false, true, &[0xfe, 0x01, 0x02]), [-1, 1]);
    }

    #[test]
    fn truth_values_are_read() {
        assert_eq!(Flags::new(&[0x61, 0x00][..]).collect::<Vec<_>>(), [false; 800]);
        let mixed: Vec<bool> = Flags::new(&[0xfe, 0x44, 0x45, 0x00, 0x80][..]).collect();
        let text: String = mixed.iter().map(|flag| if *flag { '1' } else { '0' }).collect();
        assert_eq!(text, ["01000100", "01000101", "10000000", "10000000", "10000000"].concat());
    }
}
