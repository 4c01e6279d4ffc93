//! The values of several columns as one string of bytes for each row, to compare and hash.

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_buffer::ArrowNativeType;
use arrow_schema::DataType;
use flott_schema::{Error, Result};

/// Equal rows have equal bytes, also after a column was widened. Nulls are equal, as are all NaNs.
pub struct Keys {
    bytes: Vec<u8>,
    /// Where each row's next value goes, and at last its end.
    ends: Vec<usize>,
}

impl Keys {
    pub fn of(columns: &[ArrayRef], rows: usize) -> Result<Keys> {
        let mut ends = vec![0; rows];
        for column in columns {
            visit(column, |row, value| ends[row] += 4 + value.map_or(0, <[u8]>::len))?;
        }
        let mut total = 0;
        for end in &mut ends {
            total += std::mem::replace(end, total);
        }
        let mut bytes = vec![0; total];
        for column in columns {
            visit(column, |row, value| {
                let (at, head) = (ends[row] + 4, value.map_or(u32::MAX, |value| value.len() as u32));
                let value = value.unwrap_or_default();
                bytes[at - 4..at].copy_from_slice(&head.to_le_bytes());
                bytes[at..at + value.len()].copy_from_slice(value);
                ends[row] = at + value.len();
            })?;
        }
        Ok(Keys { bytes, ends })
    }

    pub fn get(&self, row: usize) -> &[u8] {
        &self.bytes[row.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[row]]
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        (0..self.ends.len()).map(|row| self.get(row))
    }
}

fn visit(column: &ArrayRef, mut take: impl FnMut(usize, Option<&[u8]>)) -> Result<()> {
    fn numbers<T: ArrowNativeType, const N: usize>(
        column: &ArrayRef,
        bytes: impl Fn(T) -> [u8; N],
        mut take: impl FnMut(usize, Option<&[u8]>),
    ) {
        let data = column.to_data();
        for (row, value) in data.buffer::<T>(0)[..column.len()].iter().enumerate() {
            take(row, data.is_valid(row).then_some(&bytes(*value)));
        }
    }
    let float = |value: f64| if value.is_nan() { f64::NAN } else { value }.to_le_bytes();
    match column.data_type() {
        DataType::Int32 | DataType::Date32 => {
            numbers(column, |value: i32| i64::from(value).to_le_bytes(), take)
        }
        DataType::Int64 | DataType::Time64(_) | DataType::Timestamp(..) => {
            numbers(column, i64::to_le_bytes, take)
        }
        DataType::Decimal128(..) => numbers(column, i128::to_le_bytes, take),
        DataType::Float32 => numbers(column, |value: f32| float(value.into()), take),
        DataType::Float64 => numbers(column, float, take),
        DataType::Boolean => {
            let byte = |value: bool| if value { &[1u8][..] } else { &[0] };
            column.as_boolean().iter().enumerate().for_each(|(row, value)| take(row, value.map(byte)));
        }
        DataType::Utf8View => {
            let texts = column.as_string_view().iter();
            texts.enumerate().for_each(|(row, text)| take(row, text.map(str::as_bytes)));
        }
        DataType::BinaryView => {
            column.as_binary_view().iter().enumerate().for_each(|(row, value)| take(row, value))
        }
        DataType::FixedSizeBinary(_) => {
            column.as_fixed_size_binary().iter().enumerate().for_each(|(row, value)| take(row, value));
        }
        _ => {
            return Err(Error::configuration("a row, array or map cannot be part of a key")
                .with_remedy("use its fields"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use arrow_array::{Int32Array, Int64Array, StringViewArray};

    use super::*;

    #[test]
    fn keys_differ_exactly_if_their_values_do() {
        let texts = |texts: [Option<&str>; 4]| Arc::new(StringViewArray::from_iter(texts)) as ArrayRef;
        let columns =
            [texts([Some("ab"), Some("a"), None, Some("")]), texts([Some(""), Some("b"), Some(""), None])];
        assert_eq!(Keys::of(&columns, 4).unwrap().iter().collect::<HashSet<_>>().len(), 4);
        let narrow = Keys::of(&[Arc::new(Int32Array::from(vec![7, -1]).slice(1, 1))], 1).unwrap();
        assert_eq!(narrow.get(0), Keys::of(&[Arc::new(Int64Array::from(vec![-1]))], 1).unwrap().get(0));
    }
}
