//! Hashes keys column by column, to the stable hash of the same key as a tuple. Columnar and typed streams therefore agree on key groups.

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_buffer::ArrowNativeType;
use arrow_schema::DataType;
use serde::Serialize;

use flott_schema::stable_hash::{extend_hash, stable_hash};
use flott_schema::{Error, Result};

use super::batch::ChangeBatch;

/// A column of a key, by position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyColumn {
    /// Hashed as its value; a null is an error.
    NotNull(usize),
    /// Hashed as an `Option` of its value.
    Nullable(usize),
}

/// Fills `hashes` with the stable hash of each row's key. For floats, both zeros are one key, as are all
/// NaNs.
pub fn key_hashes(batch: &ChangeBatch, key: &[KeyColumn], hashes: &mut Vec<u64>) -> Result<()> {
    hashes.clear();
    hashes.resize(batch.len(), stable_hash(&()));
    for part in key {
        let (KeyColumn::NotNull(at) | KeyColumn::Nullable(at)) = *part;
        let wrong = |what: String| Error::user(format!("key column {at} {what}"));
        let column = batch
            .columns()
            .get(at)
            .ok_or_else(|| wrong(format!("is missing: the batch has {} columns", batch.columns().len())))?;
        let is_nullable = matches!(part, KeyColumn::Nullable(_));
        if !is_nullable && column.null_count() > 0 {
            return Err(wrong("holds a null; declare it as `KeyColumn::Nullable`".into()));
        }
        let hashed = Hasher { column, is_nullable, hashes }.add_column();
        hashed.ok_or_else(|| {
            wrong(format!(
                "has the type {}; keys are numbers, times, booleans, texts or bytes",
                column.data_type()
            ))
        })?;
    }
    Ok(())
}

/// A row's key for people, as JSON. Numbers, booleans and texts are shown; any other value is its hash.
pub(super) fn key_text(batch: &ChangeBatch, key: &[KeyColumn], row: usize) -> String {
    let batch = batch.slice(row, 1);
    let value_of = |part: &KeyColumn| -> Option<serde_json::Value> {
        let (KeyColumn::NotNull(at) | KeyColumn::Nullable(at)) = *part;
        let column = batch.columns().get(at).filter(|column| column.is_valid(0))?;
        let data = column.to_data();
        Some(match column.data_type() {
            DataType::Int8 => data.buffer::<i8>(0)[0].into(),
            DataType::Int16 => data.buffer::<i16>(0)[0].into(),
            DataType::Int32 => data.buffer::<i32>(0)[0].into(),
            DataType::Int64 => data.buffer::<i64>(0)[0].into(),
            DataType::Float64 => data.buffer::<f64>(0)[0].into(),
            DataType::Boolean => column.as_boolean().value(0).into(),
            DataType::Utf8View => column.as_string_view().value(0).into(),
            DataType::Utf8 => column.as_string::<i32>().value(0).into(),
            other => {
                let mut hashes = Vec::new();
                key_hashes(&batch, &[*part], &mut hashes).ok()?;
                format!("{other} with hash {:016x}", hashes.first()?).into()
            }
        })
    };
    match key {
        [only] => value_of(only).unwrap_or_default().to_string(),
        parts => parts.iter().map(value_of).collect::<serde_json::Value>().to_string(),
    }
}

struct Hasher<'a> {
    column: &'a ArrayRef,
    is_nullable: bool,
    hashes: &'a mut [u64],
}

impl Hasher<'_> {
    fn add_column(self) -> Option<()> {
        use DataType::*;
        let column = self.column;
        match column.data_type() {
            Int8 => self.add_numbers(|value: i8| value),
            Int16 => self.add_numbers(|value: i16| value),
            Int32 | Date32 | Time32(_) => self.add_numbers(|value: i32| value),
            Int64 | UInt64 | Date64 | Time64(_) | Timestamp(..) | Duration(_) => {
                self.add_numbers(|value: i64| value)
            }
            UInt8 => self.add_numbers(|value: u8| value),
            UInt16 => self.add_numbers(|value: u16| value),
            UInt32 => self.add_numbers(|value: u32| value),
            Decimal128(..) => self.add_numbers(|value: i128| value),
            // Adding zero makes -0.0 positive.
            Float32 => self.add_numbers(
                |value: f32| if value.is_nan() { 0x7fc0 << 16 } else { (value + 0.0).to_bits() },
            ),
            Float64 => self.add_numbers(
                |value: f64| if value.is_nan() { 0x7ff8 << 48 } else { (value + 0.0).to_bits() },
            ),
            Boolean => self.add(column.as_boolean().values().iter()),
            Utf8View => self.add(column.as_string_view().iter().map(Option::unwrap_or_default)),
            Utf8 => self.add(column.as_string::<i32>().iter().map(Option::unwrap_or_default)),
            LargeUtf8 => self.add(column.as_string::<i64>().iter().map(Option::unwrap_or_default)),
            BinaryView => self.add(column.as_binary_view().iter().map(Option::unwrap_or_default)),
            Binary => self.add(column.as_binary::<i32>().iter().map(Option::unwrap_or_default)),
            LargeBinary => self.add(column.as_binary::<i64>().iter().map(Option::unwrap_or_default)),
            FixedSizeBinary(_) => {
                self.add(column.as_fixed_size_binary().iter().map(Option::unwrap_or_default))
            }
            _ => return None,
        }
        Some(())
    }

    fn add_numbers<N: ArrowNativeType, V: Serialize>(self, value_of: impl Fn(N) -> V) {
        let data = self.column.to_data();
        self.add(data.buffer::<N>(0).iter().copied().map(value_of));
    }

    fn add<V: Serialize>(self, values: impl Iterator<Item = V>) {
        let rows = self.hashes.iter_mut().zip(values);
        match (self.is_nullable, self.column.nulls()) {
            (false, _) => rows.for_each(|(hash, value)| *hash = extend_hash(*hash, &value)),
            (true, None) => rows.for_each(|(hash, value)| *hash = extend_hash(*hash, &Some(value))),
            (true, Some(nulls)) => {
                rows.zip(nulls).for_each(|((hash, value), is_valid)| {
                    *hash = extend_hash(*hash, &is_valid.then_some(value))
                });
            }
        }
    }
}
