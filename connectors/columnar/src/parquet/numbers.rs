//! Reads a flat column of plain or dictionary-encoded numbers. It decodes only the chosen rows, and decompresses only their pages.

use std::sync::Arc;

use arrow_array::types::{
    Date32Type, Decimal128Type, Float32Type, Float64Type, Int32Type, Int64Type, TimestampMicrosecondType,
    TimestampMillisecondType, TimestampNanosecondType,
};
use arrow_array::{ArrayRef, ArrowPrimitiveType, PrimitiveArray};
use arrow_buffer::NullBufferBuilder;
use arrow_schema::{DataType, TimeUnit};
use bytes::Bytes;
use parquet::basic::{Encoding, Type as PhysicalType};
use parquet::column::page::PageReader;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::serialized_reader::SerializedPageReader;

use super::file::Pages;
use super::page::DataPage;
use crate::open::ColumnReader;

/// The indices of so many rows stay in the processor's cache.
const STEP_ROWS: usize = 2048;

/// A reader for a flat column of so many rows, if Arrow's type has the stored numbers as they are.
pub fn open(
    pages: &Pages,
    chunk: &ColumnChunkMetaData,
    rows: usize,
    ty: &DataType,
) -> Option<Box<dyn ColumnReader>> {
    use DataType::*;
    use PhysicalType::*;
    let is_other = |encoding| matches!(encoding, Encoding::DELTA_BINARY_PACKED | Encoding::BYTE_STREAM_SPLIT);
    if chunk.encodings().any(is_other) {
        return None;
    }
    let cursor = Cursor {
        pages: SerializedPageReader::new(Arc::new(pages.clone()), chunk, rows, None).ok()?,
        ty: ty.clone(),
        is_optional: chunk.column_descr().max_def_level() > 0,
        dictionary: Bytes::new(),
        page: DataPage::default(),
        first_row: 0,
        buffers: Default::default(),
    };
    let (int, long) = (i32::from_le_bytes, i64::from_le_bytes);
    Some(match (chunk.column_type(), ty) {
        (INT32, Int32) => cursor.reader::<Int32Type, 4>(int),
        (INT32, Date32) => cursor.reader::<Date32Type, 4>(int),
        (INT32, Decimal128(..)) => cursor.reader::<Decimal128Type, 4>(move |bytes| int(bytes).into()),
        (INT64, Int64) => cursor.reader::<Int64Type, 8>(long),
        (INT64, Decimal128(..)) => cursor.reader::<Decimal128Type, 8>(move |bytes| long(bytes).into()),
        (INT64, Timestamp(TimeUnit::Millisecond, _)) => cursor.reader::<TimestampMillisecondType, 8>(long),
        (INT64, Timestamp(TimeUnit::Microsecond, _)) => cursor.reader::<TimestampMicrosecondType, 8>(long),
        (INT64, Timestamp(TimeUnit::Nanosecond, _)) => cursor.reader::<TimestampNanosecondType, 8>(long),
        (FLOAT, Float32) => cursor.reader::<Float32Type, 4>(f32::from_le_bytes),
        (DOUBLE, Float64) => cursor.reader::<Float64Type, 8>(f64::from_le_bytes),
        _ => return None,
    })
}

struct Cursor {
    pages: SerializedPageReader<Pages>,
    ty: DataType,
    is_optional: bool,
    dictionary: Bytes,
    page: DataPage,
    /// That of the page.
    first_row: u64,
    buffers: [Vec<u32>; 2],
}

impl Cursor {
    fn reader<T: ArrowPrimitiveType, const BYTES: usize>(
        self,
        decode: impl Fn([u8; BYTES]) -> T::Native + 'static,
    ) -> Box<dyn ColumnReader> {
        Box::new(Numbers::<T, _, BYTES> { cursor: self, decode, array: Default::default() })
    }

    /// Moves to the page of a row, and returns the row's position in it.
    fn seek(&mut self, row: u64, value_bytes: usize) -> Option<usize> {
        while self.first_row + self.page.rows as u64 <= row {
            self.first_row += std::mem::take(&mut self.page).rows as u64;
            let next = self.pages.peek_next_page().ok()??;
            if next.is_dict {
                let page = self.pages.get_next_page().ok()??;
                let is_plain = matches!(page.encoding(), Encoding::PLAIN | Encoding::PLAIN_DICTIONARY);
                (is_plain && self.dictionary.is_empty()).then_some(())?;
                let values = page.buffer().get(..page.num_values() as usize * value_bytes)?;
                self.dictionary = page.buffer().slice_ref(values);
                continue;
            }
            let end = self.first_row.checked_add(next.num_levels? as u64)?;
            if end <= row {
                self.pages.skip_next_page().ok()?;
                self.first_row = end;
            } else {
                self.page =
                    DataPage::new(self.pages.get_next_page().ok()??, self.is_optional, &self.dictionary)?;
            }
        }
        Some(row.checked_sub(self.first_row)? as usize)
    }
}

struct Numbers<T, F, const BYTES: usize> {
    cursor: Cursor,
    decode: F,
    array: std::marker::PhantomData<T>,
}

/// Appends the values at some indices, unless one is out of range.
#[inline(never)]
fn gather<V: Default, const BYTES: usize>(
    stored: &[u8],
    indices: &[u32],
    decode: impl Fn([u8; BYTES]) -> V,
    to: &mut Vec<V>,
) -> Option<()> {
    let (stored, mut is_damaged) = (stored.as_chunks().0, false);
    to.extend(indices.iter().map(|at| match stored.get(*at as usize) {
        Some(bytes) => decode(*bytes),
        None => {
            is_damaged = true;
            V::default()
        }
    }));
    (!is_damaged).then_some(())
}

impl<T: ArrowPrimitiveType, F: Fn([u8; BYTES]) -> T::Native, const BYTES: usize> ColumnReader
    for Numbers<T, F, BYTES>
{
    fn read(&mut self, start: u64, len: usize, chosen: Option<&[u32]>) -> Option<ArrayRef> {
        let len = chosen.map_or(len, <[u32]>::len);
        let (mut values, mut nulls) = (Vec::with_capacity(len), NullBufferBuilder::new(len));
        while values.len() < len {
            let (done, most) = (values.len(), (len - values.len()).min(STEP_ROWS));
            let row =
                self.cursor.seek(start + chosen.map_or(done as u64, |rows| rows[done].into()), BYTES)?;
            let Cursor { page, buffers, .. } = &mut self.cursor;
            let (count, present) = if let Some(chosen) = chosen {
                let (first, chosen, rows) = (chosen[done], &chosen[done..done + most], &mut buffers[0]);
                let count = chosen.partition_point(|one| ((one - first) as usize) < page.rows - row);
                rows.clear();
                rows.extend(chosen[..count].iter().map(|one| one - first + row as u32));
                let present = page.nulls_of(rows);
                if page.count > 0 {
                    page.pick(rows)?;
                    gather(&page.values, rows, &self.decode, &mut values)?;
                }
                (count, present)
            } else {
                let rows = row..page.rows.min(row + most);
                if page.is_direct() {
                    values.extend(
                        page.values.as_chunks().0.get(rows.clone())?.iter().copied().map(&self.decode),
                    );
                } else if page.count > 0 {
                    let indices = page.range(rows.clone(), buffers)?;
                    gather(&page.values, indices, &self.decode, &mut values)?;
                }
                (rows.len(), page.nulls_of_range(rows))
            };
            // A page of nulls has no values.
            values.resize(done + count, T::Native::default());
            match present {
                Some(present) => nulls.append_buffer(&present),
                None => nulls.append_n_non_nulls(count),
            }
        }
        let array = PrimitiveArray::<T>::try_new(values.into(), nulls.finish()).ok()?;
        Some(Arc::new(array.with_data_type(self.cursor.ty.clone())))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use arrow_array::{Decimal128Array, Float64Array, Int32Array, RecordBatch, UInt32Array};
    use arrow_select::take::take;
    use parquet::arrow::ArrowWriter;
    use parquet::file::properties::{WriterProperties, WriterVersion};
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::Parquet;
    use crate::open::{Kind, Opened};

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 128, ..ProptestConfig::default() })]

        #[test]
        fn any_rows_of_what_the_library_writes_are_read(
            stretches in vec((1..700i32, 0..5i32, 1..30i32), 1..9),
            reads in vec((0..40usize, 1..2500usize, 0..4u32), 12),
            (page_rows, dictionary_bytes, is_v2) in (4..13u32, 0..4000usize, any::<bool>()),
        ) {
            let rows = || stretches.iter().flat_map(|&(len, null_every, repeats)| {
                (0..len).map(move |at| (at.checked_rem(null_every) != Some(0)).then_some(at / repeats - len))
            });
            let decimals = Decimal128Array::from_iter(rows().map(|row| row.map(i128::from)));
            let columns: [(_, ArrayRef); 3] = [
                ("a", Arc::new(Int32Array::from_iter(rows()))),
                ("b", Arc::new(decimals.with_precision_and_scale(12, 2).unwrap())),
                ("c", Arc::new(Float64Array::from_iter_values(rows().map(|row| row.unwrap_or(7).into())))),
            ];
            let properties = WriterProperties::builder()
                .set_writer_version(if is_v2 { WriterVersion::PARQUET_2_0 } else { WriterVersion::PARQUET_1_0 })
                .set_encoding(Encoding::PLAIN)
                .set_write_batch_size(50)
                .set_data_page_row_count_limit(1 << page_rows)
                .set_dictionary_page_size_limit(dictionary_bytes);
            let (batch, path) = (RecordBatch::try_from_iter(columns).unwrap(), tempfile::NamedTempFile::new().unwrap());
            let mut writer = ArrowWriter::try_new(path.as_file(), batch.schema(), Some(properties.build())).unwrap();
            writer.write(&batch).unwrap();
            writer.close().unwrap();
            let length = path.as_file().metadata().unwrap().len();
            let file = Parquet::default().open(File::open(&path).unwrap().into(), length).unwrap();
            for (at, all) in batch.columns().iter().enumerate() {
                let (mut column, mut start) = (file.column(0, at, 100).unwrap(), 0);
                for &(gap, len, sparseness) in &reads {
                    start += gap.saturating_sub(20);
                    let len @ 1.. = (len >> (gap % 5)).min(all.len().saturating_sub(start)) else { continue };
                    let chosen = UInt32Array::from_iter_values((0..len as u32).step_by(5usize.pow(sparseness)));
                    let read = column.read(start as u64, len, (sparseness > 0).then(|| &chosen.values()[..]));
                    prop_assert_eq!(&read.unwrap(), &take(&all.slice(start, len), &chosen, None).unwrap());
                    start += len;
                }
                prop_assert!(column.read(all.len() as u64, 1, None).is_none());
            }
        }
    }
}
