//! Finds the delimiters and line feeds in a block of CSV, 64 bytes at a time.

use crate::quick::{CHUNK, bits_of};

/// The positions after the set bits of masks, behind a zero.
#[derive(Default)]
struct Starts {
    positions: Vec<u32>,
    len: usize,
}

impl Starts {
    /// Writes `N` places at a time, used or not, since a branch on each bit would be mispredicted.
    #[inline(always)]
    fn add<const N: usize>(&mut self, base: usize, mut bits: u64) {
        if self.positions.len() < self.len + CHUNK {
            self.positions.resize(2 * self.len + CHUNK, 0);
        }
        let room = &mut self.positions[self.len..][..CHUNK];
        self.len += bits.count_ones() as usize;
        for places in room.as_chunks_mut::<N>().0 {
            for place in places {
                *place = base as u32 + 1 + bits.trailing_zeros();
                bits &= bits.wrapping_sub(1);
            }
            if bits == 0 {
                break;
            }
        }
    }

    fn all(&self) -> &[u32] {
        self.positions.get(..self.len).unwrap_or(&[0])
    }
}

/// A bit for each byte from an opening quote up to, but without, its closing one.
fn between(quotes: u64) -> u64 {
    [1, 2, 4, 8, 16, 32].iter().fold(quotes, |bits, shift| bits ^ bits << shift)
}

#[derive(Default)]
pub struct Separators {
    fields: Starts,
    lines: Starts,
    /// Whether a field may begin with a quote. It then ends with one, and has none between.
    pub has_quotes: bool,
}

impl Separators {
    /// Reads about `lines_max` lines. Stops before a line with a quote that does not enclose a whole field.
    pub fn scan(&mut self, block: &[u8], delimiter: u8, quote: Option<u8>, lines_max: usize) {
        #[cfg(target_arch = "x86_64")]
        if is_x86_feature_detected!("avx2")
            && is_x86_feature_detected!("bmi1")
            && is_x86_feature_detected!("popcnt")
        {
            // SAFETY: the processor has the features.
            return unsafe { self.scan_with_avx2(block, delimiter, quote, lines_max) };
        }
        self.scan_portably(block, delimiter, quote, lines_max)
    }

    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "avx2,bmi1,popcnt")]
    fn scan_with_avx2(&mut self, block: &[u8], delimiter: u8, quote: Option<u8>, lines_max: usize) {
        self.scan_portably(block, delimiter, quote, lines_max)
    }

    #[inline(always)]
    fn scan_portably(&mut self, block: &[u8], delimiter: u8, quote: Option<u8>, lines_max: usize) {
        (self.fields.len, self.lines.len, self.has_quotes) = (1, 1, false);
        // The masks of the chunk before. Only their last bits count.
        let (mut last_ends, mut last_quoted, mut last_closing, mut last_returns) = (u64::MAX, 0, 0, 0);
        let after = |bits: u64, last: u64| bits << 1 | last >> 63;
        for (at, chunk) in block.as_chunks::<CHUNK>().0.iter().enumerate() {
            let (mut feeds, mut stray) = (bits_of(chunk, b'\n'), 0);
            let mut ends = feeds | bits_of(chunk, delimiter);
            let quotes = quote.map_or(0, |quote| bits_of(chunk, quote));
            if quotes | last_quoted | last_closing | last_returns != 0 {
                let quoted = between(quotes) ^ (last_quoted as i64 >> 63) as u64;
                let closed = after(quotes & !quoted, last_closing);
                let returns = closed & bits_of(chunk, b'\r');
                ends &= !quoted;
                stray = feeds & quoted
                    | quotes & quoted & !after(ends, last_ends)
                    | closed & !(ends | returns)
                    | after(returns, last_returns) & !feeds;
                feeds &= stray.wrapping_sub(1) & !stray;
                (last_quoted, last_closing, last_returns) = (quoted, quotes & !quoted, returns);
                self.has_quotes = true;
            }
            last_ends = ends;
            self.fields.add::<8>(at * CHUNK, ends);
            self.lines.add::<2>(at * CHUNK, feeds);
            if stray != 0 || self.lines.len > lines_max {
                break;
            }
        }
    }

    /// Where each field begins. Its separator is just before the next.
    pub fn fields(&self) -> &[u32] {
        self.fields.all()
    }

    /// Where each whole line begins, and the position after the last.
    pub fn lines(&self) -> &[u32] {
        self.lines.all()
    }
}
