//! The key columns of a batch, in the three forms that are hashed and compared.

use arrow_array::builder::BinaryViewBuilder;
use arrow_array::{Array, ArrayRef, BinaryViewArray};
use arrow_buffer::{ArrowNativeType, NullBuffer, ScalarBuffer};

use super::hash::{SEED, with_bytes, with_wide, with_word};
use crate::row::{Encoder, Values};

/// A view holds up to this many bytes itself.
pub const INLINE_BYTES: u32 = 12;

/// A NULL is zero or empty here.
#[derive(Clone)]
pub enum Part {
    Words(ScalarBuffer<i64>),
    Wide(ScalarBuffer<i128>),
    /// Strings, or nested values as encoded rows.
    Bytes(BinaryViewArray),
}

#[derive(Clone)]
pub struct KeyColumns {
    pub(super) parts: Vec<(Part, Option<NullBuffer>)>,
    rows: usize,
}

fn zeroed<N: ArrowNativeType>(values: ScalarBuffer<N>, nulls: Option<&NullBuffer>) -> ScalarBuffer<N> {
    let Some(nulls) = nulls else { return values };
    let mut values = values.to_vec();
    (!nulls.inner()).set_indices().for_each(|row| values[row] = N::default());
    values.into()
}

impl Part {
    fn of(column: &ArrayRef, nulls: Option<&NullBuffer>, is_key: bool) -> Self {
        if column.data_type().is_nested() {
            let (encoder, mut buffer) = (Encoder::new([column], is_key), Vec::new());
            let mut encoded = BinaryViewBuilder::with_capacity(column.len());
            (0..column.len()).for_each(|row| encoded.append_value(encoder.row(row, &mut buffer)));
            return Part::Bytes(encoded.finish());
        }
        match Values::of(column, is_key) {
            Values::Integers(values) => Part::Words(zeroed(values, nulls)),
            Values::Decimals(values) => Part::Wide(zeroed(values, nulls)),
            Values::Bytes(values) => {
                let (views, buffers, _) = values.into_parts();
                // SAFETY: each view is unchanged, or zero, which is the empty string.
                Part::Bytes(unsafe { BinaryViewArray::new_unchecked(zeroed(views, nulls), buffers, None) })
            }
            Values::Items(..) | Values::Fields(_) => unreachable!("nested values are encoded"),
        }
    }
}

impl KeyColumns {
    /// Each column has `rows` values. There may be none.
    pub fn new(columns: &[ArrayRef], rows: usize) -> Self {
        Self::of(columns, rows, true)
    }

    /// Unlike in keys, the two zeros of a float differ.
    pub fn of_values(columns: &[ArrayRef], rows: usize) -> Self {
        Self::of(columns, rows, false)
    }

    fn of(columns: &[ArrayRef], rows: usize, is_key: bool) -> Self {
        let part = |column: &ArrayRef| {
            let nulls = column.logical_nulls().filter(|nulls| nulls.null_count() > 0);
            (Part::of(column, nulls.as_ref(), is_key), nulls)
        };
        KeyColumns { parts: columns.iter().map(part).collect(), rows }
    }

    /// The hash of each row. Use its high bits, or [`super::partition_of`].
    pub fn hashes(&self) -> Vec<u64> {
        let mut hashes = vec![SEED; self.rows];
        for (part, nulls) in &self.parts {
            let each = hashes.iter_mut();
            match part {
                Part::Words(values) => {
                    each.zip(values).for_each(|(hash, value)| *hash = with_word(*hash, *value as u64))
                }
                Part::Wide(values) => {
                    each.zip(values).for_each(|(hash, value)| *hash = with_wide(*hash, *value as u128))
                }
                Part::Bytes(values) => {
                    for ((hash, view), row) in each.zip(values.views()).zip(0..) {
                        *hash = match *view as u32 <= INLINE_BYTES {
                            true => with_wide(*hash, *view),
                            false => with_bytes(*hash, values.value(row)),
                        };
                    }
                }
            }
            if let Some(nulls) = nulls {
                (!nulls.inner()).set_indices().for_each(|row| hashes[row] = !hashes[row]);
            }
        }
        hashes
    }

    /// Clears `equal[at]` where the key of `rows[at]` differs from that of `other_rows[at]` in `other`.
    pub fn compare(&self, rows: &[u32], other: &KeyColumns, other_rows: &[u32], equal: &mut [bool]) {
        fn narrow(pairs: [&[u32]; 2], equal: &mut [bool], is_equal: impl Fn(usize, usize) -> bool) {
            for ((equal, one), other) in equal.iter_mut().zip(pairs[0]).zip(pairs[1]) {
                *equal &= is_equal(*one as usize, *other as usize);
            }
        }
        let pairs = [rows, other_rows];
        for ((left, left_nulls), (right, right_nulls)) in self.parts.iter().zip(&other.parts) {
            match (left, right) {
                (Part::Words(left), Part::Words(right)) => narrow(pairs, equal, |a, b| left[a] == right[b]),
                (Part::Wide(left), Part::Wide(right)) => narrow(pairs, equal, |a, b| left[a] == right[b]),
                (Part::Bytes(left), Part::Bytes(right)) => narrow(pairs, equal, |a, b| {
                    let (one, other) = (left.views()[a], right.views()[b]);
                    match one as u32 <= INLINE_BYTES {
                        true => one == other,
                        false => one as u64 == other as u64 && left.value(a) == right.value(b),
                    }
                }),
                // One side has the type of the literal NULL.
                _ => narrow(pairs, equal, |a, _| is_null(left_nulls, a)),
            }
            if left_nulls.is_some() || right_nulls.is_some() {
                narrow(pairs, equal, |a, b| is_null(left_nulls, a) == is_null(right_nulls, b));
            }
        }
    }
}

#[inline(always)]
pub fn is_null(nulls: &Option<NullBuffer>, row: usize) -> bool {
    nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
}
