//! Decodes the lines of a file a block at a time. A block ends before an unusual line, which the caller decodes alone.

use memchr::memchr_iter;

use crate::columns::Rows;
use crate::{Decoder, utf8};

/// A block and its columns stay in the processor's cache.
const BLOCK_BYTES: usize = 64 << 10;
/// Fewer lines do not pay for a block.
const LINES_MIN: usize = 8;
const PAUSE_LINES_MAX: usize = if cfg!(test) { 1 } else { 1024 };

/// The bytes up to the first that is not UTF-8.
pub fn valid_prefix(bytes: &[u8]) -> &str {
    utf8(bytes).unwrap_or_else(|_| bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid()))
}

/// Work on the lines behind an unusual one is lost. So a block has at most twice the lines of the last, and short ones cause a pause.
#[derive(Default)]
pub struct Blocks {
    ends: Vec<u32>,
    lines_max: usize,
    /// Lines left to decode alone.
    paused: usize,
    last_pause: usize,
}

impl Blocks {
    /// Appends the rows of up to `max` of the first lines, and returns the position after each. Each line has a row or more.
    #[inline]
    pub fn decode(&mut self, decoder: &mut Decoder, block: &[u8], max: usize, rows: &mut Rows) -> &[u32] {
        self.ends.clear();
        if self.paused > 0 || max < LINES_MIN {
            self.paused = self.paused.saturating_sub(1);
            return &[];
        }
        let (block, max) = (&block[..block.len().min(BLOCK_BYTES)], max.min(self.lines_max.max(LINES_MIN)));
        match decoder {
            Decoder::Csv(csv) => csv.block(block, max, rows, &mut self.ends),
            Decoder::Json(json, quick) => self.each_line(block, max, |line| quick.row(json, line, rows)),
            Decoder::Changes(changes) => self.each_line(block, max, |line| changes.decode_usual(line, rows)),
            Decoder::Raw(raw) => self.each_line(block, max, |line| raw.decode_text(line, rows)),
            Decoder::Avro(_) | Decoder::Protobuf(..) => {}
        }
        let count = self.ends.len();
        if count == max {
            (self.lines_max, self.last_pause) = (self.lines_max.max(2 * count), 0);
        } else {
            self.last_pause =
                if count < LINES_MIN { PAUSE_LINES_MAX.min(2 * self.last_pause + 1) } else { 1 };
            (self.lines_max, self.paused) = (2 * count, self.last_pause);
        }
        &self.ends
    }

    /// Gives `take` the lines until it refuses one.
    #[inline(never)]
    fn each_line(&mut self, block: &[u8], max: usize, mut take: impl FnMut(&str) -> bool) {
        self.ends.extend(memchr_iter(b'\n', block).take(max).map(|at| at as u32 + 1));
        let (text, mut start) = (valid_prefix(&block[..self.ends.last().map_or(0, |end| *end as usize)]), 0);
        let is_taken = |end: &&u32| {
            let line = text.get(std::mem::replace(&mut start, **end as usize)..**end as usize - 1);
            line.is_some_and(|line| take(line.strip_suffix('\r').unwrap_or(line)))
        };
        self.ends.truncate(self.ends.iter().take_while(is_taken).count());
    }
}
