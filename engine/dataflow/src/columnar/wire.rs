//! The wire format of a [`ChangeBatch`]; frozen, since unaligned checkpoints contain it.
//!
//! Version, row count, kinds, timestamps, column count. Each column has its [`Form`], its nulls, and its
//! values in packed lanes (`codec::lanes`). A repeated string is written once. Types without their own form
//! fall back to an Arrow IPC stream.

use std::sync::Arc;

use arrow_array::builder::make_view;
use arrow_array::cast::AsArray;
use arrow_array::{
    Array, ArrayRef, BinaryViewArray, BooleanArray, RecordBatch, StructArray, UInt32Array, make_array,
    new_empty_array,
};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, Buffer, NullBuffer};
use arrow_schema::{ArrowError, DataType, Field, TimeUnit};
use serde::{Deserialize, Serialize, de, ser};

use flott_schema::Result;

use super::batch::{ChangeBatch, Kinds, ROWS_MAX, RowKind, arrow_error};
use super::record_batch::ColumnarBatch;
use crate::batch::{DataBatch, Timestamps};
use crate::codec::lanes::{pack, unpack, unzigzag, zigzag};
use crate::codec::{corrupt, encode_value, take, take_value};

/// 1 is [`ColumnarBatch`].
const VERSION: u8 = 2;
/// Structs that nest deeper are written as IPC.
const DEPTH_MAX: usize = 16;
/// Log2 of the number of views that the encoder caches.
const SEEN_BITS: u32 = 10;

const KINDS: [RowKind; 4] = [RowKind::Insert, RowKind::UpdateBefore, RowKind::UpdateAfter, RowKind::Delete];
const UNITS: [TimeUnit; 4] =
    [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond];
/// Encoded by index; append only.
static PLAIN: [DataType; 12] = [
    DataType::Int8,
    DataType::Int16,
    DataType::Int32,
    DataType::Int64,
    DataType::UInt8,
    DataType::UInt16,
    DataType::UInt32,
    DataType::UInt64,
    DataType::Float32,
    DataType::Float64,
    DataType::Date32,
    DataType::Time32(TimeUnit::Millisecond),
];

/// The type of a column; append only.
#[derive(Serialize, Deserialize)]
enum Form {
    Ipc,
    Plain(usize),
    Timestamp {
        unit: usize,
        zone: Option<String>,
    },
    Decimal {
        precision: u8,
        scale: i8,
    },
    Boolean,
    Text,
    Binary,
    /// Names of the fields, and whether they are nullable.
    Struct(Vec<(String, bool)>),
}

impl Form {
    fn of(data_type: &DataType, depth: usize) -> Self {
        match data_type {
            DataType::Timestamp(unit, zone) => UNITS
                .iter()
                .position(|known| known == unit)
                .map_or(Form::Ipc, |unit| Form::Timestamp { unit, zone: zone.as_deref().map(String::from) }),
            DataType::Decimal128(precision, scale) => Form::Decimal { precision: *precision, scale: *scale },
            DataType::Boolean => Form::Boolean,
            DataType::Utf8View => Form::Text,
            DataType::BinaryView => Form::Binary,
            DataType::Struct(fields)
                if depth < DEPTH_MAX && fields.iter().all(|field| field.metadata().is_empty()) =>
            {
                Form::Struct(fields.iter().map(|field| (field.name().clone(), field.is_nullable())).collect())
            }
            other => PLAIN.iter().position(|known| known == other).map_or(Form::Ipc, Form::Plain),
        }
    }
}

impl DataBatch for ChangeBatch {
    fn record_count(&self) -> usize {
        self.len()
    }

    fn weight_bytes(&self) -> usize {
        self.bytes()
    }

    fn duplicate(&self) -> Self {
        self.clone()
    }

    fn split_off(&mut self, at: usize) -> Self {
        let rest = self.slice(at, self.len() - at);
        *self = self.slice(0, at);
        rest
    }

    /// An operator that gets half an update emits a result without that row.
    fn split_point(&self, at: usize) -> usize {
        let kind = |row| self.kinds().get(row);
        let is_within_update = (1..self.len()).contains(&at)
            && (kind(at - 1), kind(at)) == (RowKind::UpdateBefore, RowKind::UpdateAfter);
        at + usize::from(is_within_update)
    }

    fn encode(&self, bytes: &mut Vec<u8>) -> Result<()> {
        let kinds = match self.kinds() {
            Kinds::Same(kind) => std::slice::from_ref(kind),
            Kinds::Each(each) => each,
        };
        let timestamps = match self.timestamps() {
            Timestamps::Same(timestamp) => std::slice::from_ref(timestamp),
            Timestamps::Each(each) => each,
        };
        let each = (matches!(self.kinds(), Kinds::Each(_)), matches!(self.timestamps(), Timestamps::Each(_)));
        encode_value(&(VERSION, self.len(), each, self.columns().len()), bytes)?;
        let mut writer = Writer { bytes, lanes: Vec::new() };
        writer.numbers(kinds.iter().map(|kind| *kind as i64));
        writer.numbers(timestamps.iter().copied());
        self.columns().iter().try_for_each(|column| writer.column(column, 0))
    }

    fn decode(mut input: &[u8]) -> Result<Self> {
        let version = take(&mut input, 1)?[0];
        if version != VERSION {
            return Err(corrupt(&format!("columnar format version {version}, this Flott reads {VERSION}")));
        }
        let (rows, each, columns): (usize, (bool, bool), usize) = take_value(&mut input)?;
        if rows > ROWS_MAX {
            return Err(corrupt(&format!("{rows} rows")));
        }
        let mut reader = Reader { input, rows, lanes: Vec::new() };
        let kinds =
            reader.numbers(if each.0 { rows } else { 1 }, |kind| KINDS.get(kind as usize).copied())?;
        let kinds: Arc<[_]> =
            kinds.into_iter().collect::<Option<_>>().ok_or_else(|| corrupt("an unknown kind of row"))?;
        let timestamps = reader.numbers(if each.1 { rows } else { 1 }, |timestamp| timestamp)?;
        let columns = (0..columns).map(|_| reader.column(0)).collect::<Result<_>>()?;
        if !reader.input.is_empty() {
            return Err(corrupt("bytes left over"));
        }
        ChangeBatch::new(rows, columns)?
            .with_kinds(if each.0 { Kinds::Each(kinds) } else { Kinds::Same(kinds[0]) })?
            .with_timestamps(if each.1 {
                Timestamps::Each(timestamps)
            } else {
                Timestamps::Same(timestamps[0])
            })
    }
}

/// Serializes as the wire format, which makes the batch a record that sources can read and sinks can write.
impl Serialize for ChangeBatch {
    fn serialize<S: ser::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes).map_err(ser::Error::custom)?;
        bytes.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ChangeBatch {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::decode(&Vec::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

struct Writer<'a> {
    bytes: &'a mut Vec<u8>,
    lanes: Vec<u64>,
}

impl Writer<'_> {
    fn numbers(&mut self, numbers: impl Iterator<Item = i64>) {
        self.lanes.clear();
        self.lanes.extend(numbers.map(zigzag));
        pack(&self.lanes, 0, self.bytes);
    }

    fn bits(&mut self, bits: &BooleanBuffer) {
        self.bytes.extend_from_slice(&bits.sliced()[..bits.len().div_ceil(8)]);
    }

    fn column(&mut self, column: &ArrayRef, depth: usize) -> Result<()> {
        let form = Form::of(column.data_type(), depth);
        let nulls = column.nulls().filter(|nulls| nulls.null_count() > 0 && !matches!(form, Form::Ipc));
        encode_value(&(&form, nulls.is_some()), self.bytes)?;
        if let Some(nulls) = nulls {
            self.bits(nulls.inner());
        }
        match form {
            Form::Plain(_) | Form::Timestamp { .. } | Form::Decimal { .. } => self.fixed(column),
            Form::Boolean => self.bits(column.as_boolean().values()),
            Form::Text => self.views(&column.as_string_view().clone().to_binary_view())?,
            Form::Binary => self.views(column.as_binary_view())?,
            Form::Struct(_) => {
                column.as_struct().columns().iter().try_for_each(|field| self.column(field, depth + 1))?
            }
            Form::Ipc => {
                let columns = RecordBatch::try_from_iter([("", compacted(column).map_err(arrow_error)?)])
                    .map_err(arrow_error)?;
                let mut stream = Vec::new();
                ColumnarBatch { columns, timestamps: Timestamps::default() }.encode(&mut stream)?;
                encode_value(&stream.len(), self.bytes)?;
                self.bytes.append(&mut stream);
            }
        }
        Ok(())
    }

    /// Values of a fixed width, as the signed integers with the same bits.
    fn fixed(&mut self, column: &ArrayRef) {
        let (data, rows) = (column.to_data(), column.len());
        match column.data_type().primitive_width() {
            Some(1) => self.numbers(data.buffer::<i8>(0)[..rows].iter().map(|value| i64::from(*value))),
            Some(2) => self.numbers(data.buffer::<i16>(0)[..rows].iter().map(|value| i64::from(*value))),
            Some(4) => self.numbers(data.buffer::<i32>(0)[..rows].iter().map(|value| i64::from(*value))),
            Some(8) => self.numbers(data.buffer::<i64>(0)[..rows].iter().copied()),
            _ => {
                let values = &data.buffer::<i128>(0)[..rows];
                self.numbers(values.iter().map(|value| *value as i64));
                self.numbers(values.iter().map(|value| (*value >> 64) as i64));
            }
        }
    }

    /// Writes the lengths and bytes of the distinct values, then each row's index into them. Repeats are
    /// detected by view, without comparing bytes.
    fn views(&mut self, column: &BinaryViewArray) -> Result<()> {
        let views = column.views();
        let mut seen = [u32::MAX; 1 << SEEN_BITS];
        let (mut distinct, mut numbers) = (Vec::<usize>::new(), Vec::with_capacity(views.len()));
        for (row, view) in views.iter().enumerate() {
            let hash =
                (*view as u64 ^ ((*view >> 64) as u64).rotate_left(23)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let number = &mut seen[(hash >> (64 - SEEN_BITS)) as usize];
            if distinct.get(*number as usize).is_none_or(|first| views[*first] != *view) {
                *number = distinct.len() as u32;
                distinct.push(row);
            }
            numbers.push(*number);
        }
        encode_value(&distinct.len(), self.bytes)?;
        self.numbers(distinct.iter().map(|row| i64::from(views[*row] as u32)));
        distinct.iter().for_each(|row| self.bytes.extend_from_slice(column.value(*row)));
        if distinct.len() < views.len() {
            self.numbers(numbers.into_iter().map(i64::from));
        }
        Ok(())
    }
}

/// Drops strings and dictionary values that no row references: IPC would write all of them for every slice.
fn compacted(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let column = match column.data_type() {
        DataType::Utf8View => return Ok(Arc::new(column.as_string_view().gc())),
        DataType::BinaryView => return Ok(Arc::new(column.as_binary_view().gc())),
        DataType::Dictionary(..) => {
            arrow_select::dictionary::garbage_collect_any_dictionary(column.as_any_dictionary())?
        }
        DataType::List(_) | DataType::LargeList(_) | DataType::Map(..) => {
            arrow_select::take::take(column, &UInt32Array::from_iter_values(0..column.len() as u32), None)?
        }
        DataType::Struct(_) | DataType::FixedSizeList(..) => column.clone(),
        _ => return Ok(column.clone()),
    };
    let data = column.to_data();
    let children = data.child_data().iter().map(|child| Ok(compacted(&make_array(child.clone()))?.to_data()));
    let children = children.collect::<Result<_, ArrowError>>()?;
    data.into_builder().child_data(children).build().map(make_array)
}

struct Reader<'a> {
    input: &'a [u8],
    rows: usize,
    lanes: Vec<u64>,
}

impl Reader<'_> {
    fn numbers<T>(&mut self, count: usize, narrow: impl Fn(i64) -> T) -> Result<Vec<T>> {
        self.lanes.resize(count, 0);
        unpack(&mut self.input, &mut self.lanes)?;
        Ok(self.lanes.iter().map(|lane| narrow(unzigzag(*lane))).collect())
    }

    fn buffer<T: ArrowNativeType>(&mut self, narrow: impl Fn(i64) -> T) -> Result<Buffer> {
        self.numbers(self.rows, narrow).map(Buffer::from_vec)
    }

    fn bits(&mut self) -> Result<BooleanBuffer> {
        Ok(BooleanBuffer::new(take(&mut self.input, self.rows.div_ceil(8))?.into(), 0, self.rows))
    }

    fn column(&mut self, depth: usize) -> Result<ArrayRef> {
        let (form, has_nulls): (Form, bool) = take_value(&mut self.input)?;
        let nulls = has_nulls.then(|| self.bits().map(NullBuffer::new)).transpose()?;
        let unknown = || corrupt("an unknown type of column");
        match form {
            Form::Plain(code) => self.fixed(PLAIN.get(code).ok_or_else(unknown)?, nulls),
            Form::Timestamp { unit, zone } => self.fixed(
                &DataType::Timestamp(*UNITS.get(unit).ok_or_else(unknown)?, zone.map(Arc::from)),
                nulls,
            ),
            Form::Decimal { precision, scale } => self.fixed(&DataType::Decimal128(precision, scale), nulls),
            Form::Boolean => Ok(Arc::new(BooleanArray::new(self.bits()?, nulls))),
            Form::Text => {
                let distinct = self.distinct()?.to_string_view().map_err(arrow_error)?;
                self.repeated(Arc::new(distinct), nulls)
            }
            Form::Binary => {
                let distinct = self.distinct()?;
                self.repeated(Arc::new(distinct), nulls)
            }
            Form::Struct(_) if depth >= DEPTH_MAX => Err(unknown()),
            Form::Struct(names) => {
                let columns = names.iter().map(|_| self.column(depth + 1)).collect::<Result<Vec<_>>>()?;
                let fields = names.into_iter().zip(&columns);
                let fields = fields
                    .map(|((name, nullable), column)| Field::new(name, column.data_type().clone(), nullable));
                Ok(Arc::new(
                    StructArray::try_new_with_length(fields.collect(), columns, nulls, self.rows)
                        .map_err(arrow_error)?,
                ))
            }
            Form::Ipc => {
                let len = take_value(&mut self.input)?;
                let batch = ColumnarBatch::decode(take(&mut self.input, len)?)?;
                batch.columns.columns().first().cloned().ok_or_else(unknown)
            }
        }
    }

    fn fixed(&mut self, data_type: &DataType, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let values = match data_type.primitive_width() {
            Some(1) => self.buffer(|value| value as i8)?,
            Some(2) => self.buffer(|value| value as i16)?,
            Some(4) => self.buffer(|value| value as i32)?,
            Some(8) => self.buffer(|value| value)?,
            _ => {
                let low = self.numbers(self.rows, |low| i128::from(low as u64))?;
                let high = self.numbers(self.rows, |high| i128::from(high) << 64)?;
                Buffer::from_vec(low.into_iter().zip(high).map(|(low, high)| low | high).collect())
            }
        };
        let data = new_empty_array(data_type).to_data().into_builder();
        data.len(self.rows).buffers(vec![values]).nulls(nulls).build().map(make_array).map_err(arrow_error)
    }

    fn distinct(&mut self) -> Result<BinaryViewArray> {
        let count: usize = take_value(&mut self.input)?;
        if count > self.rows {
            return Err(corrupt("more texts than rows"));
        }
        let lengths = self.numbers(count, |len| len as u32)?;
        let total = lengths.iter().try_fold(0u32, |total, len| total.checked_add(*len));
        let bytes =
            take(&mut self.input, total.ok_or_else(|| corrupt("texts of more than 4 GiB"))? as usize)?;
        let mut end = 0;
        let views = lengths.into_iter().map(|len| {
            let start = end;
            end += len;
            make_view(&bytes[start as usize..end as usize], 0, start)
        });
        BinaryViewArray::try_new(views.collect(), vec![Buffer::from(bytes)], None).map_err(arrow_error)
    }

    fn repeated(&mut self, distinct: ArrayRef, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let numbers = match distinct.len() < self.rows {
            true => self.numbers(self.rows, |number| number as u32)?,
            false if nulls.is_none() => return Ok(distinct),
            false => (0..self.rows as u32).collect(),
        };
        if numbers.iter().any(|number| *number as usize >= distinct.len()) {
            return Err(corrupt("a row refers to a text that is missing"));
        }
        arrow_select::take::take(&distinct, &UInt32Array::new(numbers.into(), nulls), None)
            .map_err(arrow_error)
    }
}
