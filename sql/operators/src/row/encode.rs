//! From columns to bytes.

use std::hash::BuildHasher;
use std::hint::select_unpredictable;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryViewArray};
use arrow_buffer::{ArrowNativeType, NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow_schema::DataType;
use hashbrown::DefaultHashBuilder;

use flott_dataflow::state::prefetch;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::token::{NULL, put_bytes, put_inlined, put_int, put_wide, take_int};

/// Event times beyond this are refused, so window arithmetic cannot overflow.
const TIME_MAX_MS: u64 = 1 << 60;

/// A column of an `ORDER BY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortKey {
    pub column: usize,
    pub descending: bool,
    pub nulls_first: bool,
}

/// The values of a column, by physical layout.
pub enum Values {
    Integers(ScalarBuffer<i64>),
    Decimals(ScalarBuffer<i128>),
    Bytes(BinaryViewArray),
    Items(OffsetBuffer<i32>, Encoder),
    Fields(Encoder),
}

fn buffer<N: ArrowNativeType>(column: &dyn Array) -> ScalarBuffer<N> {
    let data = column.to_data();
    ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
}

/// The integers of a column that has 64-bit values.
pub fn integers(column: &dyn Array) -> ScalarBuffer<i64> {
    buffer(column)
}

#[cold]
fn bad_time(what: &str) -> Error {
    Error::bad_input(format!("{what} is NULL or out of range"))
        .with_code(ErrorCode::BadEventTime)
        .with_remedy("filter such rows out, give the column a default with COALESCE, or SET 'table.exec.dead-letter.table'")
}

/// If the error is of a bad event time, adds where such times come from.
pub fn with_time_origin(error: Error, origin: &str) -> Error {
    match error.code() == ErrorCode::BadEventTime && error.subject().is_none() && !origin.is_empty() {
        true => bad_time(&format!("an event time from {origin}")).about(origin),
        false => error,
    }
}

/// The milliseconds of an event-time column.
pub fn times(column: &dyn Array) -> Result<ScalarBuffer<i64>> {
    let times = integers(column);
    if column.null_count() > 0 || times.iter().fold(0, |bits, time| bits | time.unsigned_abs()) >= TIME_MAX_MS
    {
        return Err(bad_time("an event time"));
    }
    Ok(times)
}

/// Maps the bits of a float to an integer of the same order, and back.
fn flip(bits: i64) -> i64 {
    bits ^ (bits >> 63 & i64::MAX)
}

/// The float that an integer of [`Values::Integers`] stands for.
pub fn float_of(ordered: i64) -> f64 {
    f64::from_bits(flip(ordered) as u64)
}

impl Values {
    /// The integer that stands for a float. All NaNs are one value, above infinity.
    pub fn of_float(value: f64) -> i64 {
        if value.is_nan() { 0x7ff8 << 48 } else { flip(value.to_bits() as i64) }
    }

    /// In keys, both zeros of floats are equal.
    pub fn of(column: &ArrayRef, is_key: bool) -> Self {
        fn widen<N: ArrowNativeType>(column: &dyn Array, wide: impl Fn(N) -> i64) -> Values {
            Values::Integers(buffer::<N>(column).iter().copied().map(wide).collect())
        }
        let float = |value: f64| Values::of_float(if is_key { value + 0.0 } else { value });
        match column.data_type() {
            DataType::Null => Values::Integers(vec![0; column.len()].into()),
            DataType::Boolean => {
                Values::Integers(column.as_boolean().values().iter().map(i64::from).collect())
            }
            DataType::Int8 => widen::<i8>(column, i64::from),
            DataType::Int16 => widen::<i16>(column, i64::from),
            DataType::Int32 | DataType::Date32 | DataType::Time32(_) => widen::<i32>(column, i64::from),
            DataType::Float32 => widen(column, |value: f32| float(value.into())),
            DataType::Float64 => widen(column, float),
            DataType::Decimal128(..) => Values::Decimals(buffer(column)),
            DataType::Utf8View => Values::Bytes(column.as_string_view().clone().to_binary_view()),
            DataType::BinaryView => Values::Bytes(column.as_binary_view().clone()),
            DataType::List(_) => {
                let list = column.as_list::<i32>();
                Values::Items(list.offsets().clone(), Encoder::new([list.values()], is_key))
            }
            DataType::Map(..) => {
                let map = column.as_map();
                Values::Items(map.offsets().clone(), Encoder::new(map.entries().columns(), is_key))
            }
            DataType::Struct(_) => Values::Fields(Encoder::new(column.as_struct().columns(), is_key)),
            _ => Values::Integers(buffer(column)),
        }
    }

    /// Appends a value that is not null.
    #[inline(always)]
    pub fn put(&self, row: usize, to: &mut Vec<u8>) {
        match self {
            Values::Integers(values) => put_int(values[row], to),
            Values::Bytes(values) => {
                if !put_inlined(values.views()[row], to) {
                    put_bytes(values.value(row), to);
                }
            }
            Values::Decimals(values) => put_wide(values[row], to),
            Values::Items(offsets, items) => {
                items.put_nested(offsets[row] as usize..offsets[row + 1] as usize, to)
            }
            Values::Fields(fields) => fields.put_nested(row..row + 1, to),
        }
    }

    /// Appends bytes that sort like a value that is not null. [`put_unordered`] reads them.
    #[inline]
    pub fn put_ordered(&self, row: usize, descending: bool, to: &mut Vec<u8>) {
        let start = to.len();
        match self {
            Values::Integers(values) => {
                return put_int(if descending { !values[row] } else { values[row] }, to);
            }
            Values::Bytes(values) => {
                for part in values.value(row).split(|byte| *byte == 0) {
                    to.extend_from_slice(part);
                    to.extend_from_slice(&[0, 1]);
                }
                to.pop();
                to.push(0);
            }
            other => other.put(row, to),
        }
        if descending {
            to[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}

/// Appends the value, not a nested one, that [`Values::put_ordered`] has made these bytes of.
pub fn put_unordered(ty: &Type, descending: bool, ordered: &[u8], to: &mut Vec<u8>) {
    let mut bytes = ordered.iter().map(|byte| if descending { !byte } else { *byte });
    match ty {
        Type::Decimal(..) => to.extend(bytes),
        Type::String | Type::Bytes => {
            let mut value = Vec::with_capacity(ordered.len());
            while let Some(byte) = bytes.next().filter(|byte| *byte != 0 || bytes.next() == Some(1)) {
                value.push(byte);
            }
            put_bytes(&value, to);
        }
        _ => put_int(take_int(&mut &*ordered) ^ -i64::from(descending), to),
    }
}

/// Encodes rows of some columns of one batch.
pub struct Encoder(pub(super) Vec<(Values, Option<NullBuffer>)>);

impl Encoder {
    pub fn new<'a>(columns: impl IntoIterator<Item = &'a ArrayRef>, is_key: bool) -> Self {
        let nulls = |column: &ArrayRef| column.logical_nulls().filter(|nulls| nulls.null_count() > 0);
        Encoder(columns.into_iter().map(|column| (Values::of(column, is_key), nulls(column))).collect())
    }

    pub fn of_keys<'a>(columns: impl IntoIterator<Item = &'a ArrayRef>) -> Self {
        Self::new(columns, true)
    }

    pub fn of_values(columns: &[ArrayRef]) -> Self {
        Self::new(columns, false)
    }

    #[inline]
    pub fn put(&self, row: usize, to: &mut Vec<u8>) {
        for (values, nulls) in &self.0 {
            match nulls {
                Some(nulls) if nulls.is_null(row) => to.push(NULL),
                _ => values.put(row, to),
            }
        }
    }

    /// Finds most repeated rows, without reading strings and without unpredictable branches. Returns the rows that
    /// are not repeats, and for each row the position of its equal among those.
    pub fn distinct(&self, rows: usize) -> (Vec<u32>, Vec<u32>) {
        self.find_repeats(rows, false)
    }

    /// The same, but also finds long strings that are stored more than once.
    pub fn distinct_by_contents(&self, rows: usize) -> (Vec<u32>, Vec<u32>) {
        self.find_repeats(rows, true)
    }

    fn find_repeats(&self, rows: usize, reads_strings: bool) -> (Vec<u32>, Vec<u32>) {
        let is_read = |values: &BinaryViewArray| reads_strings && !values.data_buffers().is_empty();
        // The value below a NULL may be any.
        fn mix(hashes: &mut [u64], nulls: &Option<NullBuffer>, words: impl Iterator<Item = u64>) {
            let add = |(hash, word): (&mut u64, u64)| {
                *hash = (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15)
            };
            let word_of = |(word, is_valid)| select_unpredictable(is_valid, word, 1 << 40);
            match nulls {
                None => hashes.iter_mut().zip(words).for_each(add),
                Some(nulls) => hashes.iter_mut().zip(words.zip(nulls).map(word_of)).for_each(add),
            }
        }
        fn verify(earlier: &mut [u32], nulls: &Option<NullBuffer>, is_equal: impl Fn(usize, usize) -> bool) {
            for (row, other) in earlier.iter_mut().enumerate() {
                let (at, is_equal) = (*other as usize, is_equal(row, *other as usize));
                let is_same = nulls.as_ref().map_or(is_equal, |nulls| {
                    (nulls.is_null(row) == nulls.is_null(at)) & (is_equal | nulls.is_null(row))
                });
                *other = select_unpredictable(is_same, *other, row as u32);
            }
        }
        let mut hashes = vec![0; rows];
        for (values, nulls) in &self.0 {
            match values {
                Values::Integers(values) => mix(&mut hashes, nulls, values.iter().map(|value| *value as u64)),
                Values::Decimals(values) => mix(&mut hashes, nulls, values.iter().map(|value| *value as u64)),
                Values::Bytes(values) if is_read(values) => {
                    let hasher = DefaultHashBuilder::default();
                    mix(&mut hashes, nulls, (0..rows).map(|row| hasher.hash_one(values.value(row))))
                }
                Values::Bytes(values) => {
                    mix(&mut hashes, nulls, values.views().iter().map(|view| (view ^ view >> 71) as u64))
                }
                Values::Items(..) | Values::Fields(_) => {}
            }
        }
        let mut recent = [0; 4096];
        let mut earlier: Vec<u32> = hashes
            .iter()
            .zip(0..)
            .map(|(hash, row)| std::mem::replace(&mut recent[(hash >> 52) as usize], row))
            .collect();
        for (values, nulls) in &self.0 {
            match values {
                Values::Integers(values) => {
                    verify(&mut earlier, nulls, |one, other| values[one] == values[other])
                }
                Values::Decimals(values) => {
                    verify(&mut earlier, nulls, |one, other| values[one] == values[other])
                }
                Values::Bytes(values) if is_read(values) => verify(&mut earlier, nulls, |one, other| {
                    values.views()[one] == values.views()[other] || values.value(one) == values.value(other)
                }),
                Values::Bytes(values) => {
                    verify(&mut earlier, nulls, |one, other| values.views()[one] == values.views()[other])
                }
                Values::Items(..) | Values::Fields(_) => verify(&mut earlier, nulls, |_, _| false),
            }
        }
        // In place, each row's earlier equal becomes its position.
        let (mut firsts, mut count) = (vec![0; rows], 0);
        for row in 0..rows {
            let other = std::mem::replace(&mut earlier[row], count) as usize;
            (firsts[count as usize], earlier[row]) = (row as u32, earlier[other]);
            count += u32::from(other == row);
        }
        firsts.truncate(count as usize);
        (firsts, earlier)
    }

    /// Prefetches the strings of a row.
    #[inline]
    pub fn prefetch(&self, row: u32) {
        for (values, _) in &self.0 {
            if let Values::Bytes(values) = values
                && let [first, .., last] = values.value(row as usize)
            {
                prefetch(first);
                prefetch(last);
            }
        }
    }

    /// Encodes a row into an emptied buffer.
    #[inline]
    pub fn row<'a>(&self, row: usize, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        buffer.clear();
        self.put(row, buffer);
        buffer
    }

    #[inline(never)]
    fn put_nested(&self, rows: std::ops::Range<usize>, to: &mut Vec<u8>) {
        put_int(rows.len() as i64, to);
        rows.for_each(|row| self.put(row, to));
    }

    /// Appends bytes that sort like the row; `order` describes this encoder's columns.
    #[inline]
    pub fn put_ordered(&self, order: &[SortKey], row: usize, to: &mut Vec<u8>) {
        for ((values, nulls), key) in self.0.iter().zip(order) {
            let is_null = nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
            to.push(u8::from(is_null != key.nulls_first));
            if !is_null {
                values.put_ordered(row, key.descending, to);
            }
        }
    }
}
