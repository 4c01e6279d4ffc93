//! A data page of a flat column: which rows have a value, and its index in the dictionary or among the plain values.

use std::ops::Range;

use arrow_buffer::{BooleanBuffer, NullBuffer, ScalarBuffer};
use bytes::Bytes;
use parquet::basic::Encoding;
use parquet::column::page::Page;

use super::runs::Runs;

/// A larger page is left to the library, which does not hold all its levels at once.
const ROWS_MAX: u32 = 1 << 26;

#[derive(Default)]
pub struct DataPage {
    pub rows: usize,
    /// The rows that are not null.
    pub count: usize,
    /// Its own plain values, or those of the dictionary.
    pub values: Bytes,
    indices: Option<Runs>,
    /// Unless all rows have a value.
    levels: Option<Levels>,
}

struct Levels {
    words: ScalarBuffer<u64>,
    /// The number of values before each word.
    before: Vec<u32>,
}

impl Levels {
    fn new(words: Vec<u64>) -> Self {
        let count = |sum: &mut u32, word: &u64| Some(std::mem::replace(sum, *sum + word.count_ones()));
        Levels { before: words.iter().scan(0, count).collect(), words: words.into() }
    }

    /// The number of values before a row.
    #[inline(always)]
    fn rank(&self, row: usize) -> u32 {
        self.before[row / 64] + (self.words[row / 64] & !(u64::MAX << (row % 64))).count_ones()
    }
}

/// In its answers, a null row has the index of another row. So ask for none if [`DataPage::count`] is zero.
impl DataPage {
    /// `None` if it is damaged, or has another encoding.
    pub fn new(page: Page, is_optional: bool, dictionary: &Bytes) -> Option<Self> {
        let (bytes, rows) =
            (page.buffer(), Some(page.num_values()).filter(|rows| *rows <= ROWS_MAX)? as usize);
        let (start, len) = match page {
            Page::DataPage { .. } if !is_optional => (0, 0),
            Page::DataPage { def_level_encoding: Encoding::RLE, .. } => {
                (4, u32::from_le_bytes(*bytes.first_chunk()?))
            }
            Page::DataPageV2 { rep_levels_byte_len, def_levels_byte_len, .. } => {
                (rep_levels_byte_len, def_levels_byte_len)
            }
            _ => return None,
        };
        let (levels, data) = bytes.get(start as usize..)?.split_at_checked(len as usize)?;
        let levels = if is_optional { Some(Levels::new(Runs::bitmap(levels, rows)?)) } else { None };
        let count = levels.as_ref().map_or(rows, |levels| levels.rank(rows) as usize);
        if matches!(page, Page::DataPageV2 { num_nulls, .. } if count + num_nulls as usize != rows) {
            return None;
        }
        let (values, indices) = match page.encoding() {
            Encoding::PLAIN => (bytes.slice_ref(data), None),
            _ if count == 0 => (Bytes::new(), None),
            Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY => {
                let (width, runs) = data.split_first()?;
                (dictionary.clone(), Some(Runs::new(runs, *width)?))
            }
            _ => return None,
        };
        Some(DataPage { rows, count, values, indices, levels: levels.filter(|_| count < rows) })
    }

    /// Whether each row is its own index.
    pub fn is_direct(&self) -> bool {
        self.indices.is_none() && self.levels.is_none()
    }

    pub fn nulls_of_range(&self, rows: Range<usize>) -> Option<NullBuffer> {
        Some(BooleanBuffer::new(self.levels.as_ref()?.words.inner().clone(), rows.start, rows.len()).into())
    }

    pub fn nulls_of(&self, rows: &[u32]) -> Option<NullBuffer> {
        let words = &self.levels.as_ref()?.words[..];
        let shift_in = |bits: u64, row: &u32| bits << 1 | words[*row as usize / 64] >> (row % 64) & 1;
        let picked = Vec::from_iter(rows.chunks(64).map(|rows| rows.iter().rev().fold(0, shift_in)));
        Some(BooleanBuffer::new(picked.into(), 0, rows.len()).into())
    }

    /// Replaces ascending rows by their indices.
    pub fn pick(&mut self, rows: &mut [u32]) -> Option<()> {
        if let Some(levels) = &self.levels {
            let last = self.count as u32 - 1;
            rows.iter_mut().for_each(|row| *row = levels.rank(*row as usize).min(last));
        }
        self.indices.as_mut().map_or(Some(()), |indices| indices.pick(rows))
    }

    /// The indices of at least one row, in one of the buffers.
    pub fn range<'a>(
        &mut self,
        rows: Range<usize>,
        [dense, spread]: &'a mut [Vec<u32>; 2],
    ) -> Option<&'a [u32]> {
        let position =
            |row| self.levels.as_ref().map_or(row, |levels| levels.rank(row) as usize).min(self.count - 1);
        let (first, end) = (position(rows.start), position(rows.end - 1) + 1);
        let dense = match &mut self.indices {
            Some(indices) => indices.range(first, end - first, dense)?,
            None => {
                dense.clear();
                dense.extend(first as u32..end as u32);
                &dense[..]
            }
        };
        let Some(levels) = &self.levels else { return Some(dense) };
        spread.resize(rows.len().next_multiple_of(64), 0);
        let mut next = 0;
        for (indices, row) in spread.as_chunks_mut::<64>().0.iter_mut().zip(rows.clone().step_by(64)) {
            let both = u128::from(levels.words[row / 64]) | u128::from(levels.words[row / 64 + 1]) << 64;
            let mut bits = (both >> (row % 64)) as u64;
            for index in indices {
                *index = dense.get(next).copied().unwrap_or(0);
                (next, bits) = (next + (bits & 1) as usize, bits >> 1);
            }
        }
        Some(&spread[..rows.len()])
    }
}
