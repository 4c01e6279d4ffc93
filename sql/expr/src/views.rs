//! Builds columns of strings from Arrow's views, without copying or validating text again.
//!
//! A view has the length in its low 32 bits, then either up to 12 bytes, or 4 bytes, a buffer and an offset.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::builder::make_view;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryViewArray, StringViewArray};
use arrow_buffer::{Buffer, NullBuffer, ScalarBuffer};

use crate::kernel::{Call, Cell, Fault, Output};

pub(crate) const INLINE_BYTES: usize = 12;
/// For functions whose result can be many times their arguments.
const VALUE_BYTES_MAX: usize = 16 << 20;
pub(crate) const COLUMN_BYTES_MAX: usize = 1 << 30;
pub(crate) const COLUMN_TOO_LARGE: &str =
    "the results of one batch exceed 1 GiB (lower 'table.exec.batch-size')";
/// Results remembered during a batch: few enough for the first-level cache.
const MEMO_SLOTS: usize = 256;

pub(crate) fn check_length(bytes: usize) -> Result<(), &'static str> {
    if bytes <= VALUE_BYTES_MAX { Ok(()) } else { Err("the result exceeds 16 MiB") }
}

#[inline]
pub(crate) fn is_inline(view: u128) -> bool {
    view as u32 as usize <= INLINE_BYTES
}

/// # Safety
/// Every view must be well-formed, and hold or point at UTF-8 within `buffers`.
pub(crate) unsafe fn strings(
    views: ScalarBuffer<u128>,
    buffers: Vec<Buffer>,
    nulls: Option<NullBuffer>,
) -> ArrayRef {
    // SAFETY: the caller's promise.
    Arc::new(unsafe { StringViewArray::new_unchecked(views, buffers, nulls) })
}

/// The view of a part of `text`, whose own view is `view`.
#[inline(always)]
fn part_view(view: u128, text: &str, part: Range<usize>) -> u128 {
    let bytes = text[part.clone()].as_bytes();
    let from = part.start.min(text.len().saturating_sub(16));
    match text.as_bytes()[from..].first_chunk::<16>() {
        // A wide load and a mask avoid a jump on the length, which is hard to predict.
        Some(wide) if (1..=INLINE_BYTES).contains(&bytes.len()) => {
            let wide = u128::from_le_bytes(*wide) >> (8 * (part.start - from));
            ((wide & ((1 << (8 * bytes.len())) - 1)) << 32) | bytes.len() as u128
        }
        _ => make_view(bytes, (view >> 64) as u32, ((view >> 96) as u32).wrapping_add(part.start as u32)),
    }
}

/// The view of what `write` appends. It must leave earlier text alone.
#[inline]
fn append(data: &mut String, write: impl FnOnce(&mut String) -> Cell<()>) -> Cell<u128> {
    let start = data.len();
    let written = write(data)?;
    if data.len() > COLUMN_BYTES_MAX {
        return Err(COLUMN_TOO_LARGE);
    }
    let text = &data[start..];
    let view = written.map(|()| make_view(text.as_bytes(), 0, start as u32));
    if view.is_none_or(is_inline) {
        data.truncate(start);
    }
    Ok(view)
}

/// Not if the first views point at one long string after another, as a decoder writes them.
fn may_repeat(views: &[u128]) -> bool {
    let follows = |pair: &[u128]| !is_inline(pair[0]) && !is_inline(pair[1]) && pair[0] >> 96 < pair[1] >> 96;
    !views[..views.len().min(MEMO_SLOTS)].windows(2).all(follows)
}

impl Call<'_> {
    /// A costly function of one string column runs once for rows with the same view.
    fn views(
        &self,
        mut each: impl FnMut(usize) -> Cell<u128>,
    ) -> Result<(Vec<u128>, Option<NullBuffer>), Fault> {
        let is_worthwhile =
            self.is_costly && self.rows >= 16 && self.columns.iter().skip(1).all(|one| one.len() == 1);
        let keys =
            self.columns.first().and_then(|first| first.as_string_view_opt()).filter(|_| is_worthwhile);
        let keys = keys.map(|keys| &**keys.views()).filter(|keys| may_repeat(keys)).unwrap_or_default();
        // No string has this view; it marks empty slots and null results.
        const NONE: u128 = u128::MAX;
        let mut memo = vec![(NONE, NONE); if keys.is_empty() { 0 } else { MEMO_SLOTS }];
        self.collect(|row| {
            let slot = keys.get(row).map(|&key| {
                let hash = (key as u64 ^ (key >> 64) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                (key, &mut memo[(hash >> (64 - MEMO_SLOTS.ilog2())) as usize])
            });
            if let Some((key, slot)) = &slot
                && slot.0 == *key
            {
                return Ok((slot.1 != NONE).then_some(slot.1));
            }
            let view = each(row)?;
            if let Some((key, slot)) = slot {
                *slot = (key, view.unwrap_or(NONE));
            }
            Ok(view)
        })
    }

    /// Parts of the first argument, sharing its memory.
    pub fn parts(&self, mut each: impl FnMut(usize, &str) -> Cell<Range<usize>>) -> Output {
        let (source, mask) = (self.columns[0].as_string_view(), self.mask(0));
        let (views, nulls) = self.views(|row| {
            if row + 8 < source.len()
                && let [first, .., last] = source.value(row + 8).as_bytes()
            {
                [first, last].into_iter().for_each(flott_dataflow::state::prefetch);
            }
            let text = source.value(row & mask);
            Ok(each(row, text)?.map(|part| part_view(source.views()[row & mask], text, part)))
        })?;
        // Short results need not keep the source alive.
        let buffers = if views.iter().all(|view| is_inline(*view)) { &[] } else { source.data_buffers() };
        // SAFETY: `part_view` slices a `str` of the source, which checks bounds and character boundaries.
        Ok(unsafe { strings(views.into(), buffers.to_vec(), nulls) })
    }

    fn written(&self, mut each: impl FnMut(usize, &mut String) -> Cell<u128>) -> Output {
        let mut data = String::new();
        let (views, nulls) = self.views(|row| each(row, &mut data))?;
        let buffers = if data.is_empty() { Vec::new() } else { vec![Buffer::from_vec(data.into_bytes())] };
        // SAFETY: the callers below return views from `append` on `data`, or inline ASCII.
        Ok(unsafe { strings(views.into(), buffers, nulls) })
    }

    /// New strings. `each` only appends.
    pub fn texts(&self, mut each: impl FnMut(usize, &mut String) -> Cell<()>) -> Output {
        self.written(|row, data| append(data, |data| each(row, data)))
    }

    /// Like [`Self::texts`], but repeats the last result for rows that pass `is_same`.
    pub fn text_runs(
        &self,
        mut is_same: impl FnMut(usize) -> bool,
        mut each: impl FnMut(usize, &mut String) -> Cell<()>,
    ) -> Output {
        let mut last = None;
        self.written(|row, data| {
            if !is_same(row) {
                last = append(data, |data| each(row, data))?;
            }
            Ok(last)
        })
    }

    /// New byte strings. `each` only appends.
    pub fn binaries(&self, mut each: impl FnMut(usize, &mut Vec<u8>) -> Cell<()>) -> Output {
        let mut data = Vec::new();
        let (views, nulls) = self.collect(|row| {
            let start = data.len();
            let view = each(row, &mut data)?.map(|()| make_view(&data[start..], 0, start as u32));
            if data.len() > COLUMN_BYTES_MAX { Err(COLUMN_TOO_LARGE) } else { Ok(view) }
        })?;
        Ok(Arc::new(BinaryViewArray::try_new(views.into(), vec![Buffer::from_vec(data)], nulls)?))
    }

    /// UPPER or LOWER. Short ASCII strings are changed inside their views.
    pub fn change_case(&self, to_upper: bool) -> Output {
        const ONES: u64 = u64::MAX / 255;
        const HIGH_BITS: u128 = u128::MAX / 255 * 0x80;
        let first = u64::from(if to_upper { b'a' } else { b'A' });
        // The sums carry into a byte's high bit from the first letter on, and after the last.
        let flip = |word: u64| {
            word ^ (((word + ONES * (0x80 - first)) & !(word + ONES * (0x80 - first - 26)) & (ONES * 0x80))
                >> 2)
        };
        let source = self.columns[0].as_string_view();
        let views = &**source.views();
        self.written(|row, data| {
            let view = views[row];
            if is_inline(view) && view & HIGH_BITS == 0 {
                return Ok(Some(
                    u128::from(flip(view as u64)) | (u128::from(flip((view >> 64) as u64)) << 64),
                ));
            }
            append(data, |data| {
                write_in_case(source.value(row), to_upper, data);
                Ok(Some(()))
            })
        })
    }
}

fn write_in_case(text: &str, to_upper: bool, out: &mut String) {
    let start = out.len();
    if text.is_ascii() {
        out.push_str(text);
        if to_upper { out[start..].make_ascii_uppercase() } else { out[start..].make_ascii_lowercase() }
    } else if to_upper {
        out.extend(text.chars().flat_map(char::to_uppercase));
    } else if text.contains('Σ') {
        // The only letter whose lower case depends on its place in the word.
        out.push_str(&text.to_lowercase());
    } else {
        out.extend(text.chars().flat_map(char::to_lowercase));
    }
}
