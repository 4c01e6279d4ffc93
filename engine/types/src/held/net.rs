//! Finds the last change of each key.

use std::hash::BuildHasher;
use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float32Type, Float64Type};
use arrow_array::{Array, ArrayRef, BinaryViewArray, BooleanArray, Float64Array};
use arrow_buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow_schema::DataType;
use hashbrown::hash_table::Entry;
use hashbrown::{DefaultHashBuilder, HashTable};

use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind};
use flott_schema::{Error, Result};

/// The keys that were seen. Batches must come newest first.
#[derive(Default)]
pub struct Net {
    keys: Vec<u8>,
    seen: HashTable<(u64, Range<usize>)>,
    hasher: DefaultHashBuilder,
}

impl Net {
    /// The last row of each key that no newer batch has, in their order. Half an update becomes a delete.
    pub fn last_rows(&mut self, batch: &ChangeBatch, key: &[usize]) -> Result<ChangeBatch> {
        let parts = key.iter().map(|at| Part::of(&batch.columns()[*at])).collect::<Result<Vec<_>>>()?;
        let (Net { keys, seen, hasher }, mut kept) = (self, Vec::with_capacity(batch.len()));
        for row in (0..batch.len()).rev() {
            let start = keys.len();
            parts.iter().for_each(|part| part.put(row, keys));
            let hash = hasher.hash_one(&keys[start..]);
            match seen.entry(hash, |(_, other)| keys[other.clone()] == keys[start..], |(hash, _)| *hash) {
                Entry::Occupied(_) => keys.truncate(start),
                Entry::Vacant(entry) => {
                    entry.insert((hash, start..keys.len()));
                    kept.push(row as u32);
                }
            }
        }
        kept.reverse();
        let rows = if kept.len() == batch.len() { batch.clone() } else { batch.take(kept)? };
        let whole = |kind| if kind == RowKind::UpdateBefore { RowKind::Delete } else { kind };
        let kinds = match rows.kinds() {
            Kinds::Same(kind) => Kinds::Same(whole(*kind)),
            Kinds::Each(kinds) => Kinds::Each(kinds.iter().copied().map(whole).collect()),
        };
        rows.with_kinds(kinds)
    }
}

/// A column of a key. Values are equal if and only if their bytes are.
struct Part(Option<NullBuffer>, Values);

enum Values {
    Fixed(Buffer, usize),
    Floats(Float64Array),
    Booleans(BooleanArray),
    Bytes(BinaryViewArray),
    Fields(Vec<Part>),
    Items(OffsetBuffer<i32>, Box<Part>),
}

impl Part {
    fn of(column: &ArrayRef) -> Result<Self> {
        let items = |offsets: &OffsetBuffer<i32>, items: &ArrayRef| {
            Part::of(items).map(|items| Values::Items(offsets.clone(), Box::new(items)))
        };
        let values = match column.data_type() {
            DataType::Null => Values::Fields(Vec::new()),
            DataType::Boolean => Values::Booleans(column.as_boolean().clone()),
            DataType::Float32 => Values::Floats(column.as_primitive::<Float32Type>().unary(f64::from)),
            DataType::Float64 => Values::Floats(column.as_primitive::<Float64Type>().clone()),
            DataType::Utf8View => Values::Bytes(column.as_string_view().clone().to_binary_view()),
            DataType::BinaryView => Values::Bytes(column.as_binary_view().clone()),
            DataType::Struct(_) => {
                Values::Fields(column.as_struct().columns().iter().map(Part::of).collect::<Result<_>>()?)
            }
            DataType::List(_) => items(column.as_list().offsets(), column.as_list::<i32>().values())?,
            DataType::Map(..) => items(
                column.as_map().offsets(),
                &(std::sync::Arc::new(column.as_map().entries().clone()) as _),
            )?,
            other => {
                let width = other
                    .primitive_width()
                    .ok_or_else(|| Error::internal(format!("a key has the type {other}")))?;
                let data = column.to_data();
                Values::Fixed(data.buffers()[0].slice(data.offset() * width), width)
            }
        };
        Ok(Part(column.logical_nulls(), values))
    }

    #[inline]
    fn put(&self, row: usize, to: &mut Vec<u8>) {
        let is_null = self.0.as_ref().is_some_and(|nulls| nulls.is_null(row));
        to.push(is_null.into());
        match &self.1 {
            _ if is_null => {}
            Values::Fixed(values, width) => to.extend_from_slice(&values[row * width..][..*width]),
            Values::Floats(values) => {
                // Both zeros are one key, as are all NaNs.
                let value = if values.value(row).is_nan() { f64::NAN } else { values.value(row) + 0.0 };
                to.extend_from_slice(&value.to_le_bytes());
            }
            Values::Booleans(values) => to.push(values.value(row).into()),
            Values::Bytes(values) => {
                to.extend_from_slice(&(values.value(row).len() as u32).to_le_bytes());
                to.extend_from_slice(values.value(row));
            }
            Values::Fields(fields) => fields.iter().for_each(|field| field.put(row, to)),
            Values::Items(offsets, items) => {
                to.extend_from_slice(&(offsets[row + 1] - offsets[row]).to_le_bytes());
                (offsets[row]..offsets[row + 1]).for_each(|item| items.put(item as usize, to));
            }
        }
    }
}
