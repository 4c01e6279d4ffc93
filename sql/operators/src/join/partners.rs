//! The stored rows that a batch is being compared with, as columns.

use std::ops::Range;

use flott_dataflow::columnar::RowKind;
use flott_schema::Result;
use flott_types::Type;

use super::pairs::Stored;
use super::side::{Place, Side};
use crate::row::token::take_int;
use crate::row::{BATCH_ROWS, Output};

pub const COUNT_BYTES: usize = 8;
/// The pages of hot keys are decoded in chunks of about this size.
const CHUNK_BYTES: usize = if cfg!(test) { 100 } else { 512 << 10 };

/// For a stored row that starts with its match count.
pub fn has_match(row: &[u8]) -> bool {
    !row.starts_with(&[0; COUNT_BYTES])
}

pub struct Partners {
    pub decoded: Output,
    pub bytes: usize,
    /// A chunk is full at so many rows.
    pub rows_max: usize,
    /// Whether rows that have a match are left out.
    skips_matched: bool,
    /// Whether a row starts with its match count, and whether a number follows: its deadline, or its count in a set.
    has_count: bool,
    has_number: bool,
    /// Each row's match count as it is stored, and its offset there.
    counts: Vec<u64>,
    offsets: Vec<usize>,
    places: Vec<(Place, Range<usize>)>,
}

impl Partners {
    pub fn new(types: &[Type], has_count: bool, has_number: bool) -> Self {
        let (counts, offsets, places) = Default::default();
        Partners {
            decoded: Output::new(types),
            bytes: 0,
            rows_max: BATCH_ROWS,
            skips_matched: false,
            has_count,
            has_number,
            counts,
            offsets,
            places,
        }
    }

    pub fn skipping_matched(self, skips_matched: bool) -> Self {
        Partners { skips_matched, ..self }
    }

    pub fn rows(&self) -> u32 {
        self.decoded.rows() as u32
    }

    /// Decodes the rows at a place, and returns the next one.
    #[inline]
    pub fn add(&mut self, side: &mut Side, key: &[u8], place: Place) -> Result<Option<Place>> {
        self.add_if(side, key, place, |_| true)
    }

    /// Decodes only the first row at a place.
    pub fn add_first(&mut self, side: &mut Side, key: &[u8], place: Place) -> Result<()> {
        let mut bytes = 0;
        self.add_if(side, key, place, |row| {
            bytes += row.len() + 1;
            bytes == row.len() + 1
        })?;
        // The others are in memory too, so they count for the size of the next part.
        self.bytes += bytes;
        Ok(())
    }

    /// Like [`Self::add`], for the rows that are `wanted`. It sees each without its match count.
    #[inline]
    pub fn add_if(
        &mut self,
        side: &mut Side,
        key: &[u8],
        place: Place,
        mut wanted: impl FnMut(&[u8]) -> bool,
    ) -> Result<Option<Place>> {
        let (start, header) = (self.counts.len(), if self.has_count { COUNT_BYTES } else { 0 });
        let next = side.read(place, |offset, mut row| {
            if self.skips_matched && has_match(row) {
                // Reading it is work too.
                self.bytes += row.len();
                return;
            }
            if !wanted(row.get(header..).unwrap_or_default()) {
                return;
            }
            self.bytes += row.len() + 1;
            if self.has_number && row.is_empty() {
                // It marks a key with slices.
                return;
            }
            if self.has_count
                && let Some((count, rest)) = row.split_first_chunk()
            {
                self.counts.push(u64::from_le_bytes(*count));
                self.offsets.push(offset);
                row = rest;
            }
            if self.has_number {
                take_int(&mut row);
            }
            self.decoded.push(RowKind::Insert, &[key, row]);
        })?;
        if self.has_count {
            self.places.push((place, start..self.counts.len()));
        }
        Ok(next)
    }

    /// Decodes pages until the chunk is full, and returns the next one.
    pub fn fill(&mut self, side: &mut Side, key: &[u8], place: Place) -> Result<Option<Place>> {
        let mut next = self.add(side, key, place)?;
        while let Some(place) = next.filter(|_| !self.is_full()) {
            next = self.add(side, key, place)?;
        }
        Ok(next)
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= CHUNK_BYTES || self.decoded.rows() >= self.rows_max
    }

    pub fn finish(&mut self) -> Result<Stored> {
        self.bytes = 0;
        Ok(Stored { columns: self.decoded.finish()?, matches: self.counts.clone() })
    }

    /// Writes back the match counts that have changed.
    pub fn store_matches(&mut self, side: &mut Side, matches: &[u64]) -> Result<()> {
        for (place, rows) in self.places.drain(..) {
            if self.counts[rows.clone()] == matches[rows.clone()] {
                continue;
            }
            let bytes = side.bytes_mut(place)?;
            for row in rows {
                if let Some(count) = bytes.get_mut(self.offsets[row]..self.offsets[row] + COUNT_BYTES) {
                    count.copy_from_slice(&matches[row].to_le_bytes());
                }
            }
        }
        self.counts.clear();
        self.offsets.clear();
        Ok(())
    }
}
