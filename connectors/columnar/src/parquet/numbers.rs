//! Reads a column of numbers through the library's typed reader. Unlike its Arrow reader, that skips on request, and
//! leaves out nulls instead of moving all values around them.

use std::sync::Arc;

use arrow_array::types::{
    Date32Type, Decimal128Type, Float32Type, Float64Type, Int32Type, Int64Type, TimestampMicrosecondType,
    TimestampMillisecondType, TimestampNanosecondType,
};
use arrow_array::{ArrayRef, ArrowPrimitiveType, PrimitiveArray};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_schema::{DataType, TimeUnit};
use parquet::basic::Type as PhysicalType;
use parquet::column::reader::ColumnReaderImpl;
use parquet::data_type as stored;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::serialized_reader::SerializedPageReader;

use super::file::Pages;
use crate::open::ColumnReader;

/// A shorter gap between chosen rows is cheaper to decode than to skip.
const GAP_ROWS_MIN: u32 = 128;

/// A reader for a flat column of so many rows, if Arrow's type has the stored numbers as they are.
pub fn open(
    pages: &Pages,
    chunk: &ColumnChunkMetaData,
    rows: usize,
    ty: &DataType,
) -> Option<Box<dyn ColumnReader>> {
    use DataType::*;
    use PhysicalType::*;
    let open = match (chunk.column_type(), ty) {
        (INT32, Int32) => Numbers::<stored::Int32Type, Int32Type>::open,
        (INT32, Date32) => Numbers::<stored::Int32Type, Date32Type>::open,
        (INT32, Decimal128(..)) => Numbers::<stored::Int32Type, Decimal128Type>::open,
        (INT64, Int64) => Numbers::<stored::Int64Type, Int64Type>::open,
        (INT64, Decimal128(..)) => Numbers::<stored::Int64Type, Decimal128Type>::open,
        (INT64, Timestamp(TimeUnit::Millisecond, _)) => {
            Numbers::<stored::Int64Type, TimestampMillisecondType>::open
        }
        (INT64, Timestamp(TimeUnit::Microsecond, _)) => {
            Numbers::<stored::Int64Type, TimestampMicrosecondType>::open
        }
        (INT64, Timestamp(TimeUnit::Nanosecond, _)) => {
            Numbers::<stored::Int64Type, TimestampNanosecondType>::open
        }
        (FLOAT, Float32) => Numbers::<stored::FloatType, Float32Type>::open,
        (DOUBLE, Float64) => Numbers::<stored::DoubleType, Float64Type>::open,
        _ => return None,
    };
    let pages = SerializedPageReader::new(Arc::new(pages.clone()), chunk, rows, None).ok()?;
    Some(open(pages, chunk, ty.clone()))
}

/// A bit for each level that is 1. The product gathers the lowest bits of eight bytes in its highest byte.
#[inline(always)]
fn bits_of(levels: &[i16; 64]) -> u64 {
    let bytes: [u8; 64] = std::array::from_fn(|row| u8::from(levels[row] == 1));
    let gathered = |at: usize| {
        (u64::from_le_bytes(bytes.as_chunks().0[at]).wrapping_mul(0x0102_0408_1020_4080) >> 56) as u8
    };
    u64::from_le_bytes(std::array::from_fn(gathered))
}

struct Numbers<P: stored::DataType, T> {
    reader: ColumnReaderImpl<P>,
    ty: DataType,
    /// The reader's next row.
    row: u64,
    /// Those of the decoded rows. A column without nulls may have none.
    levels: Vec<i16>,
    values: Vec<P::T>,
    array: std::marker::PhantomData<T>,
}

impl<P: stored::DataType<T: Copy>, T: ArrowPrimitiveType<Native: From<P::T>>> Numbers<P, T> {
    fn open(
        pages: SerializedPageReader<Pages>,
        chunk: &ColumnChunkMetaData,
        ty: DataType,
    ) -> Box<dyn ColumnReader> {
        let reader = ColumnReaderImpl::new(chunk.column_descr_ptr(), Box::new(pages));
        Box::new(Self {
            reader,
            ty,
            row: 0,
            levels: Vec::new(),
            values: Vec::new(),
            array: Default::default(),
        })
    }

    /// Appends `len` rows from `start` to the decoded ones.
    fn decode(&mut self, start: u64, len: usize) -> Option<()> {
        let gap = usize::try_from(start.checked_sub(self.row)?).ok()?;
        (self.reader.skip_records(gap).ok()? == gap).then_some(())?;
        self.row = start + len as u64;
        let read = self.reader.read_records(len, Some(&mut self.levels), None, &mut self.values).ok()?;
        (read.0 == len).then_some(())
    }

    /// Which decoded rows have a value, unless all do. Null rows may then read one past the values.
    fn present(&mut self) -> Option<BooleanBuffer> {
        let levels = Some(&self.levels[..]).filter(|levels| self.values.len() < levels.len())?;
        self.values.push(P::T::default());
        let (whole, rest) = levels.as_chunks::<64>();
        let last = std::array::from_fn(|row| rest.get(row).copied().unwrap_or(0));
        let words = Vec::from_iter(whole.iter().chain([&last]).map(bits_of));
        Some(BooleanBuffer::new(words.into(), 0, levels.len()))
    }

    fn all(&mut self, start: u64, len: usize) -> Option<PrimitiveArray<T>> {
        self.values.reserve(len + 1);
        self.decode(start, len)?;
        let Some(present) = self.present() else {
            let values = Vec::from_iter(std::mem::take(&mut self.values).into_iter().map(T::Native::from));
            return PrimitiveArray::try_new(values.into(), None).ok();
        };
        let (values, mut next) = (&self.values[..], 0);
        let spread = self.levels.iter().map(move |level| {
            let value = T::Native::from(values[next]);
            next += usize::from(*level == 1);
            value
        });
        PrimitiveArray::try_new(Vec::from_iter(spread).into(), Some(present.into())).ok()
    }

    fn some(&mut self, start: u64, chosen: &[u32]) -> Option<PrimitiveArray<T>> {
        // The positions of the chosen rows among the decoded ones.
        let (mut rows, mut decoded) = (Vec::with_capacity(chosen.len()), 0);
        for run in chosen.chunk_by(|row, next| next - row < GAP_ROWS_MIN) {
            let (first, len) = (run[0], run[run.len() - 1] - run[0] + 1);
            self.decode(start + u64::from(first), len as usize)?;
            rows.extend(run.iter().map(|row| row - first + decoded));
            decoded += len;
        }
        let (present, values) = (self.present(), &self.values[..]);
        let value = |at: u32| T::Native::from(values[at as usize]);
        let Some(present) = present else {
            return PrimitiveArray::try_new(Vec::from_iter(rows.iter().map(|row| value(*row))).into(), None)
                .ok();
        };
        // For each 64 rows, their bits and the number of values before them.
        let count = |before: &mut u32, bits: u64| {
            Some((bits, std::mem::replace(before, *before + bits.count_ones())))
        };
        let words = Vec::from_iter(present.bit_chunks().iter_padded().scan(0, count));
        let picked = rows.iter().map(|row| {
            let (bits, before) = words[*row as usize / 64];
            value(before + (bits & !(u64::MAX << (row % 64))).count_ones())
        });
        let nulls = NullBuffer::new(BooleanBuffer::collect_bool(rows.len(), |at| {
            self.levels[rows[at] as usize] == 1
        }));
        PrimitiveArray::try_new(
            Vec::from_iter(picked).into(),
            Some(nulls).filter(|nulls| nulls.null_count() > 0),
        )
        .ok()
    }
}

impl<P: stored::DataType<T: Copy>, T: ArrowPrimitiveType<Native: From<P::T>>> ColumnReader for Numbers<P, T> {
    fn read(&mut self, start: u64, len: usize, chosen: Option<&[u32]>) -> Option<ArrayRef> {
        self.levels.clear();
        self.values.clear();
        let array = match chosen {
            None => self.all(start, len),
            Some(chosen) => self.some(start, chosen),
        };
        Some(Arc::new(array?.with_data_type(self.ty.clone())))
    }
}
