//! Parquet's hybrid of run-length encoding and bit packing, which holds definition levels and dictionary indices.
//!
//! The library's decoder is private, and cannot read a single value of a packed run.

/// Zeros after the data, so that a group of the widest values can be loaded by the word.
const PADDING: usize = 40;
/// Values are packed in groups of this size.
const GROUP: usize = 8;
/// A repeated value is written so many times at once.
const FILL: usize = 16;

/// A cursor that only moves forward. Each method returns `None` if the data ends early.
pub struct Runs {
    bytes: Vec<u8>,
    width: usize,
    run: Run,
}

#[derive(Clone, Copy, Default)]
struct Run {
    /// The positions of its first value and of the next run's.
    start: usize,
    end: usize,
    is_packed: bool,
    /// The offsets of its values and of the next header.
    data: usize,
    next: usize,
}

#[inline(always)]
fn word(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

/// A header of several bytes, and its end.
#[cold]
fn long_header(bytes: &[u8], at: usize) -> Option<(usize, usize)> {
    let end = at + 1 + bytes.get(at..at + 5)?.iter().position(|byte| *byte < 0x80)?;
    let header = bytes[at..end].iter().rev().fold(0, |high, byte| high << 7 | usize::from(byte & 0x7f));
    (header > 0).then_some((header, end))
}

impl Run {
    /// Short runs of both kinds alternate unpredictably, so this does not branch on the kind.
    #[inline(always)]
    fn following(self, bytes: &[u8], width: usize) -> Option<Run> {
        let (header, data) = match *bytes.get(self.next)? {
            short @ 1..0x80 => (short.into(), self.next + 1),
            _ => long_header(bytes, self.next)?,
        };
        let is_packed = header & 1 == 1;
        let mut count = (header >> 1) << (3 * (header & 1));
        let next =
            data + std::hint::select_unpredictable(is_packed, (header >> 1) * width, width.div_ceil(8));
        if next + PADDING > bytes.len() {
            // Some writers omit the unused part of the last packed run.
            let left = bytes.len().checked_sub(data + PADDING).filter(|_| is_packed)?;
            count = (8 * left).checked_div(width)?;
        }
        // A repeated value fills whole bytes, whose other bits are clear.
        let excess = word(bytes, data)? & u64::MAX << width & !(u64::MAX << width.next_multiple_of(8));
        (excess * u64::from(!is_packed) == 0).then_some(Run {
            start: self.end,
            end: self.end + count,
            is_packed,
            data,
            next,
        })
    }
}

impl Runs {
    /// Of values with `width` bits.
    pub fn new(data: &[u8], width: u8) -> Option<Self> {
        (width <= 32).then(|| Runs {
            bytes: [data, &[0; PADDING]].concat(),
            width: width.into(),
            run: Run::default(),
        })
    }

    /// The first `len` values of one bit each. At least 64 clear bits follow them.
    pub fn bitmap(data: &[u8], len: usize) -> Option<Vec<u64>> {
        let Runs { bytes, mut run, .. } = Runs::new(data, 1)?;
        let (mut words, mut at) = (vec![0; len / 64 + 2], 0);
        while at < len {
            run = run.following(&bytes, 1)?;
            let (end, mut data) = (run.end.min(len), run.data);
            while at < end {
                let (stored, count) = (word(&bytes, data)?, (end - at).min(64));
                let bits =
                    std::hint::select_unpredictable(run.is_packed, stored, (stored & 1).wrapping_neg());
                let bits = u128::from(bits & u64::MAX >> (64 - count)) << (at % 64);
                words[at / 64] |= bits as u64;
                words[at / 64 + 1] = (bits >> 64) as u64;
                (at, data) = (at + count, data + 8 * usize::from(run.is_packed));
            }
        }
        Some(words)
    }

    /// Replaces positions, which do not descend, by their values.
    pub fn pick(&mut self, positions: &mut [u32]) -> Option<()> {
        let (bytes, width, mut run) = (&self.bytes[..], self.width, self.run);
        let mask = !(u64::MAX << width);
        for position in positions {
            while run.end <= *position as usize {
                run = run.following(bytes, width)?;
            }
            let bit = (*position as usize).checked_sub(run.start)? * width * usize::from(run.is_packed);
            *position = (word(bytes, run.data + bit / 8)? >> (bit % 8) & mask) as u32;
        }
        self.run = run;
        Some(())
    }

    /// The `len` values from a position, decoded into `buffer`. There is at least one.
    pub fn range<'a>(&mut self, from: usize, len: usize, buffer: &'a mut Vec<u32>) -> Option<&'a [u32]> {
        macro_rules! by_width {
            ($($width:literal)*) => { [$(Self::unpack::<$width>),*] };
        }
        let unpack = by_width!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32);
        while self.run.end <= from {
            self.run = self.run.following(&self.bytes, self.width)?;
        }
        let early = from.checked_sub(self.run.start)? % GROUP;
        buffer.resize(buffer.len().max(early + len + FILL), 0);
        unpack[self.width](self, from - early, from + len, buffer)?;
        Some(&buffer[early..early + len])
    }

    /// `from` begins a group of the current run. Each run may write past its end, and the next overwrites that.
    fn unpack<const WIDTH: usize>(&mut self, from: usize, to: usize, values: &mut [u32]) -> Option<()> {
        let (bytes, mask, mut run, mut at) = (&self.bytes[..], !(u64::MAX << WIDTH), self.run, from);
        loop {
            let end = run.end.min(to);
            if run.is_packed {
                let mut data = run.data + (at - run.start) / GROUP * WIDTH;
                while at < end {
                    let (group, values) =
                        (bytes.get(data..data + PADDING)?, &mut values[at - from..][..GROUP]);
                    for (index, value) in values.iter_mut().enumerate() {
                        *value = (word(group, index * WIDTH / 8)? >> (index * WIDTH % 8) & mask) as u32;
                    }
                    (at, data) = (at + GROUP, data + WIDTH);
                }
            } else {
                let value = (word(bytes, run.data)? & mask) as u32;
                while at < end {
                    values[at - from..][..FILL].fill(value);
                    at += FILL;
                }
            }
            if end == to {
                self.run = run;
                return Some(());
            }
            (at, run) = (end, run.following(bytes, WIDTH)?);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// The values and the bytes of runs, each packed or not, with a length and a seed.
    fn encoded(runs: &[(bool, usize, u32)], width: usize) -> (Vec<u32>, Vec<u8>) {
        let (mut values, mut bytes, mask) = (Vec::new(), Vec::new(), !(u64::MAX << width) as u32);
        for &(is_packed, len, seed) in runs {
            match len << 1 | usize::from(is_packed) {
                short @ ..0x80 => bytes.push(short as u8),
                long => bytes.extend([long as u8 | 0x80, (long >> 7) as u8]),
            }
            if is_packed {
                let run =
                    Vec::from_iter((0..8 * len as u32).map(|at| seed.wrapping_mul(at).rotate_left(9) & mask));
                let bit = |at: usize| (run[at / width] >> (at % width) & 1) as u8;
                bytes.extend(
                    (0..len * width).map(|byte| (0..8).map(|at| bit(8 * byte + at) << at).sum::<u8>()),
                );
                values.extend(run);
            } else {
                bytes.extend(&(seed & mask).to_le_bytes()[..width.div_ceil(8)]);
                values.extend(vec![seed & mask; len]);
            }
        }
        (values, bytes)
    }

    #[test]
    fn a_repeated_value_beyond_its_width_is_damage() {
        assert_eq!(Runs::bitmap(&[4, 1], 2), Some(vec![3, 0]));
        assert_eq!(Runs::bitmap(&[4, 3], 2), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn ranges_and_picks_give_the_values_and_a_cut_gives_no_others(
            runs in vec((any::<bool>(), 1..90usize, any::<u32>()), 1..8),
            (width, step, cut) in (0..=32u8, 1..70usize, 0..3usize),
        ) {
            let (values, bytes) = encoded(&runs, width.into());
            let mut cursor = Runs::new(&bytes[..bytes.len().saturating_sub(cut)], width).unwrap();
            for (turn, wanted) in values.chunks(step).enumerate() {
                let mut found = Vec::from_iter((turn * step..).take(wanted.len()).map(|at| at as u32));
                let found = match turn % 5 {
                    0 | 1 | 3 => cursor.range(turn * step, wanted.len(), &mut found),
                    2 => continue,
                    _ => cursor.pick(&mut found).map(|()| &found[..]),
                };
                prop_assert!(found == Some(wanted) || found.is_none() && cut > 0);
            }
            prop_assert!(cursor.pick(&mut [values.len() as u32]).is_none());

            let (levels, bytes) = encoded(&runs, 1);
            let len = levels.len().saturating_sub(cut);
            let words = Runs::bitmap(&bytes, len).unwrap();
            prop_assert!((0..len + 64).all(|at| (words[at / 64] >> (at % 64) & 1 == 1) == (at < len && levels[at] == 1)));
            prop_assert!(Runs::bitmap(&bytes, levels.len() + 1).is_none());
        }

        #[test]
        fn ranges_and_picks_agree_on_any_bytes(bytes in vec(any::<u8>(), 0..60), width in 0..=32u8, len in 1..200u32) {
            let (mut picked, mut buffer) = (Vec::from_iter(0..len), Vec::new());
            let picked = Runs::new(&bytes, width).unwrap().pick(&mut picked).map(|()| &picked[..]);
            prop_assert_eq!(Runs::new(&bytes, width).unwrap().range(0, len as usize, &mut buffer), picked);
        }
    }
}
