//! From bytes to columns.

use std::mem::take;
use std::sync::Arc;

use arrow_array::builder::make_view;
use arrow_array::types::*;
use arrow_array::{
    ArrayRef, BinaryViewArray, BooleanArray, ListArray, MapArray, NullArray, PrimitiveArray, StringViewArray,
    StructArray,
};
use arrow_buffer::{NullBuffer, NullBufferBuilder, OffsetBuffer};
use arrow_schema::{ArrowError, DataType, TimeUnit};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, Kinds, RowKind};
use flott_schema::{Error, Result};
use flott_types::Type;

use super::token::{take_bytes, take_int, take_null, take_wide};
use super::{BATCH_ROWS, arrow_error, float_of};

/// A batch is emitted early at this size.
const BATCH_BYTES: usize = 512 << 10;
/// Offsets of strings and lists have 31 bits.
const BYTES_MAX: usize = i32::MAX as usize;
/// A view holds up to this many bytes itself.
const INLINE_BYTES: usize = 12;

enum Storage {
    Integers(Vec<i64>),
    Decimals(Vec<i128>),
    Bytes(Vec<u128>, Vec<u8>),
    Items(Vec<usize>, Vec<Builder>),
    Fields(Vec<Builder>),
}

struct Builder {
    ty: DataType,
    storage: Storage,
    nulls: NullBufferBuilder,
}

impl Builder {
    fn new(ty: &Type) -> Self {
        let storage = match ty {
            Type::Decimal(..) => Storage::Decimals(Vec::new()),
            Type::String | Type::Bytes => Storage::Bytes(Vec::new(), Vec::new()),
            Type::Array(item) => Storage::Items(Vec::new(), vec![Builder::new(item)]),
            Type::Map(key, value) => Storage::Items(Vec::new(), vec![Builder::new(key), Builder::new(value)]),
            Type::Row(fields) => {
                Storage::Fields(fields.iter().map(|field| Builder::new(&field.ty)).collect())
            }
            _ => Storage::Integers(Vec::new()),
        };
        Builder { ty: ty.arrow(), storage, nulls: NullBufferBuilder::new(0) }
    }

    #[inline(always)]
    fn push(&mut self, from: &mut &[u8]) {
        if take_null(from) {
            return self.push_null();
        }
        self.nulls.append_non_null();
        match &mut self.storage {
            Storage::Integers(values) => values.push(take_int(from)),
            Storage::Decimals(values) => values.push(take_wide(from)),
            Storage::Bytes(views, data) => {
                let bytes = take_bytes(from);
                views.push(make_view(bytes, 0, data.len() as u32));
                if bytes.len() > INLINE_BYTES {
                    data.extend_from_slice(bytes);
                }
            }
            Storage::Items(lengths, parts) => lengths.push(Self::push_nested(parts, from)),
            Storage::Fields(parts) => _ = Self::push_nested(parts, from),
        }
    }

    #[inline(never)]
    fn push_nested(parts: &mut [Builder], from: &mut &[u8]) -> usize {
        let count = take_int(from) as usize;
        (0..count).for_each(|_| parts.iter_mut().for_each(|part| part.push(from)));
        count
    }

    fn push_null(&mut self) {
        self.nulls.append_null();
        match &mut self.storage {
            Storage::Integers(values) => values.push(0),
            Storage::Decimals(values) => values.push(0),
            Storage::Bytes(views, _) => views.push(0),
            Storage::Items(lengths, _) => lengths.push(0),
            Storage::Fields(parts) => parts.iter_mut().for_each(Builder::push_null),
        }
    }

    fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        /// The next batch is probably as large, so its vector need not grow.
        fn renew<T>(values: &mut Vec<T>) -> Vec<T> {
            std::mem::replace(values, Vec::with_capacity((values.len() + values.len() / 8).min(BATCH_BYTES)))
        }
        let (len, nulls) = (self.nulls.len(), self.nulls.finish());
        let all =
            |parts: &mut Vec<Builder>| parts.iter_mut().map(Builder::finish).collect::<Result<Vec<_>, _>>();
        Ok(match (&mut self.storage, &self.ty) {
            (Storage::Integers(values), ty) => narrow(renew(values), nulls, ty),
            (Storage::Decimals(values), ty) => Arc::new(
                PrimitiveArray::<Decimal128Type>::new(renew(values).into(), nulls).with_data_type(ty.clone()),
            ),
            (Storage::Bytes(views, data), DataType::Utf8View) => {
                // ASCII is much cheaper to check in bulk than UTF-8 string by string.
                let is_ascii =
                    |view: &u128| *view as u32 > INLINE_BYTES as u32 || view.to_le_bytes().is_ascii();
                let is_ascii = data.is_ascii() && views.iter().all(is_ascii);
                let (views, data) = (renew(views).into(), vec![renew(data).into()]);
                Arc::new(match is_ascii {
                    // SAFETY: `make_view` made each view for its place in `data`, and ASCII is UTF-8.
                    true => unsafe { StringViewArray::new_unchecked(views, data, nulls) },
                    false => StringViewArray::try_new(views, data, nulls)?,
                })
            }
            (Storage::Bytes(views, data), _) => {
                Arc::new(BinaryViewArray::try_new(renew(views).into(), vec![renew(data).into()], nulls)?)
            }
            (Storage::Items(lengths, parts), DataType::List(item)) => Arc::new(ListArray::try_new(
                item.clone(),
                OffsetBuffer::from_lengths(take(lengths)),
                parts[0].finish()?,
                nulls,
            )?),
            (Storage::Items(lengths, parts), DataType::Map(entry, _))
                if let DataType::Struct(fields) = entry.data_type() =>
            {
                let entries = StructArray::try_new(fields.clone(), all(parts)?, None)?;
                Arc::new(MapArray::try_new(
                    entry.clone(),
                    OffsetBuffer::from_lengths(take(lengths)),
                    entries,
                    nulls,
                    false,
                )?)
            }
            (Storage::Fields(parts), DataType::Struct(fields)) => {
                Arc::new(StructArray::try_new_with_length(fields.clone(), all(parts)?, nulls, len)?)
            }
            _ => unreachable!("`new` chooses the storage by type"),
        })
    }
}

pub fn narrow(values: Vec<i64>, nulls: Option<NullBuffer>, ty: &DataType) -> ArrayRef {
    macro_rules! array {
        ($type:ty) => {
            array!($type, |value| value as _)
        };
        ($type:ty, $convert:expr) => {
            Arc::new(PrimitiveArray::<$type>::new(
                values.into_iter().map($convert).collect::<Vec<_>>().into(),
                nulls,
            ))
        };
    }
    match ty {
        DataType::Null => Arc::new(NullArray::new(values.len())),
        DataType::Boolean => {
            Arc::new(BooleanArray::new(values.iter().map(|value| *value != 0).collect(), nulls))
        }
        DataType::Int8 => array!(Int8Type),
        DataType::Int16 => array!(Int16Type),
        DataType::Int32 => array!(Int32Type),
        DataType::Date32 => array!(Date32Type),
        DataType::Time32(_) => array!(Time32MillisecondType),
        DataType::Float32 => array!(Float32Type, |value| float_of(value) as f32),
        DataType::Float64 => array!(Float64Type, float_of),
        DataType::Timestamp(TimeUnit::Millisecond, _) => array!(TimestampMillisecondType),
        DataType::Timestamp(TimeUnit::Microsecond, _) => array!(TimestampMicrosecondType),
        DataType::Timestamp(..) => array!(TimestampNanosecondType),
        _ => array!(Int64Type),
    }
}

/// Collects encoded rows into batches.
pub struct Output {
    columns: Vec<Builder>,
    kinds: Vec<RowKind>,
    bytes: usize,
}

impl Output {
    pub fn new(types: &[Type]) -> Self {
        Output { columns: types.iter().map(Builder::new).collect(), kinds: Vec::new(), bytes: 0 }
    }

    pub fn rows(&self) -> usize {
        self.kinds.len()
    }

    /// Of its encoded rows.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a row whose columns are spread over `parts`.
    pub fn push(&mut self, kind: RowKind, parts: &[&[u8]]) {
        let mut columns = self.columns.iter_mut();
        for mut part in parts.iter().copied() {
            self.bytes += part.len();
            while !part.is_empty()
                && let Some(column) = columns.next()
            {
                column.push(&mut part);
            }
        }
        self.kinds.push(kind);
    }

    /// Like [`Self::push`], and emits a full batch. The two rows of an update stay together.
    pub fn emit(&mut self, kind: RowKind, parts: &[&[u8]], out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.push(kind, parts);
        let is_full = self.rows() >= BATCH_ROWS || self.bytes >= BATCH_BYTES;
        if is_full && kind != RowKind::UpdateBefore { self.flush(out) } else { Ok(()) }
    }

    /// Emits the change of a row that has the same columns before and after its changing part.
    pub fn change(
        &mut self,
        [head, tail]: [&[u8]; 2],
        old: Option<&[u8]>,
        new: Option<&[u8]>,
        with_before: bool,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        match (old, new) {
            (None, Some(new)) => self.emit(RowKind::Insert, &[head, new, tail], out),
            (Some(old), None) => self.emit(RowKind::Delete, &[head, old, tail], out),
            (Some(old), Some(new)) if old != new => {
                if with_before {
                    self.push(RowKind::UpdateBefore, &[head, old, tail]);
                }
                self.emit(RowKind::UpdateAfter, &[head, new, tail], out)
            }
            _ => Ok(()),
        }
    }

    /// Emits an update that leaves a row as it is.
    pub fn repeat(
        &mut self,
        [head, tail]: [&[u8]; 2],
        row: &[u8],
        with_before: bool,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        if with_before {
            self.push(RowKind::UpdateBefore, &[head, row, tail]);
        }
        self.emit(RowKind::UpdateAfter, &[head, row, tail], out)
    }

    /// Takes the rows as columns.
    pub fn finish(&mut self) -> Result<Vec<ArrayRef>> {
        if take(&mut self.bytes) > BYTES_MAX {
            return Err(Error::user("the rows of one key exceed the limit of 2 GiB")
                .with_remedy("use a more selective key"));
        }
        self.kinds.clear();
        self.columns.iter_mut().map(|column| column.finish().map_err(arrow_error)).collect()
    }

    pub fn flush(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.kinds.is_empty() {
            return Ok(());
        }
        let kinds = Self::kinds_of(&self.kinds);
        out.push(ChangeBatch::new(self.rows(), self.finish()?)?.with_kinds(kinds)?)
    }

    pub fn kinds_of(kinds: &[RowKind]) -> Kinds {
        match kinds.iter().all(|kind| *kind == RowKind::Insert) {
            true => Kinds::Same(RowKind::Insert),
            false => Kinds::Each(kinds.into()),
        }
    }
}
