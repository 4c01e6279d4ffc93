//! Reads one column of a row group for a query. It is decoded only once a row of it is wanted.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::ByteViewType;
use arrow_array::{Array, ArrayRef, GenericByteViewArray, NullArray, UInt32Array};
use arrow_schema::DataType;
use arrow_select::concat::concat;
use arrow_select::take::take;
use parquet::arrow::arrow_reader::{
    ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder, RowSelection, RowSelectionPolicy,
};
use parquet::file::reader::ChunkReader;

use crate::open::ColumnReader;

/// A shorter gap is decoded and dropped, since a new reader decodes the dictionary and a page again.
const GAP_ROWS_MIN: u64 = 32_768;
/// With fewer chosen rows than one in so many, skipping the others is cheaper than decoding them.
const SPARSE: usize = 100;
/// That needs a new reader, which may load the whole column. It must have at most these bytes for each skipped row.
const RELOAD_BYTES_MAX: usize = 8;
/// Views may keep this much in memory, however little they use of it.
const SMALL_BYTES: usize = 8 << 10;

/// The library's reader cannot skip on request, so `open` starts another.
pub struct LazyColumn<F> {
    open: F,
    /// The size of the column, uncompressed.
    bytes: usize,
    reader: Option<ParquetRecordBatchReader>,
    /// The last batch, and the row after it.
    held: ArrayRef,
    end: u64,
}

impl<Pages: ChunkReader + 'static, F: Fn() -> ParquetRecordBatchReaderBuilder<Pages>> LazyColumn<F> {
    pub fn new(bytes: usize, open: F) -> Self {
        LazyColumn { open, bytes, reader: None, held: Arc::new(NullArray::new(0)), end: 0 }
    }

    /// Decodes only the chosen of `len` rows from `start`.
    fn selected(&self, start: usize, len: usize, chosen: &[u32]) -> Option<ArrayRef> {
        let rows = chosen.iter().map(|row| start + *row as usize).map(|row| row..row + 1);
        let reader = (self.open)()
            .with_row_selection(RowSelection::from_consecutive_ranges(rows, start + len))
            .with_row_selection_policy(RowSelectionPolicy::Selectors)
            .with_batch_size(chosen.len());
        let rows = reader.build().ok()?.next()?.ok()?.columns().first()?.clone();
        (rows.len() == chosen.len()).then(|| compacted(rows))
    }

    /// Up to `len` rows from `row`, and at least one.
    fn rows(&mut self, row: u64, len: usize) -> Option<ArrayRef> {
        while self.end <= row {
            self.held = self.reader.as_mut()?.next()?.ok()?.columns().first()?.clone();
            self.end += self.held.len() as u64;
        }
        let left = (self.end - row) as usize;
        Some(self.held.slice(self.held.len().checked_sub(left)?, left.min(len)))
    }
}

impl<Pages: ChunkReader + 'static, F: Fn() -> ParquetRecordBatchReaderBuilder<Pages>> ColumnReader
    for LazyColumn<F>
{
    fn read(&mut self, start: u64, len: usize, chosen: Option<&[u32]>) -> Option<ArrayRef> {
        if let Some(chosen) = chosen
            && chosen.len() * SPARSE < len
            && self.bytes <= len * RELOAD_BYTES_MAX
        {
            return self.selected(start as usize, len, chosen);
        }
        // A new reader skips from the start of the row group, so the gap must also be a good part of that.
        if self.reader.is_none() || start >= self.end + GAP_ROWS_MIN.max(start / 4) {
            (self.reader, self.end) = ((self.open)().with_offset(start as usize).build().ok(), start);
        }
        let mut parts = Vec::new();
        if let Some(mut chosen) = chosen {
            while let Some(&first) = chosen.first() {
                let rows = self.rows(start + u64::from(first), len)?;
                let within = chosen
                    .split_off(..chosen.partition_point(|row| ((row - first) as usize) < rows.len()))?;
                let within = UInt32Array::from_iter_values(within.iter().map(|row| row - first));
                parts.push(compacted(take(&rows, &within, None).ok()?));
            }
        } else {
            let mut done = 0;
            while done < len {
                let rows = self.rows(start + done as u64, len - done)?;
                done += rows.len();
                parts.push(rows);
            }
        }
        concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<_>>()).ok()
    }
}

/// Copies the values of views that use little of their pages, so that a few do not keep a page in memory.
fn compacted(array: ArrayRef) -> ArrayRef {
    fn copied<T: ByteViewType>(views: &GenericByteViewArray<T>) -> Option<ArrayRef> {
        let held: usize = views.data_buffers().iter().map(|buffer| buffer.len()).sum();
        (held > SMALL_BYTES && held > 2 * views.total_buffer_bytes_used())
            .then(|| Arc::new(views.gc()) as ArrayRef)
    }
    match array.data_type() {
        DataType::Utf8View => copied(array.as_string_view()).unwrap_or(array),
        DataType::BinaryView => copied(array.as_binary_view()).unwrap_or(array),
        _ => array,
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use arrow_array::{BooleanArray, Int64Array, RecordBatch, StringViewArray};
    use parquet::arrow::ArrowWriter;
    use parquet::basic::Encoding;
    use parquet::file::properties::WriterProperties;

    use super::*;
    use crate::Parquet;
    use crate::open::{Kind, Opened};

    #[test]
    fn chosen_rows_are_found_across_batches_and_gaps_in_every_encoding() {
        let rows = || (0..45_000i64).map(|row| (row % 7 != 3).then_some(row));
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter(rows()));
        let flags: ArrayRef = Arc::new(BooleanArray::from_iter(rows().map(|row| Some(row? % 3 == 0))));
        let texts: ArrayRef =
            Arc::new(StringViewArray::from_iter(rows().map(|row| Some(format!("the row number {}", row?)))));
        let kinds: ArrayRef = Arc::new(StringViewArray::from_iter(
            rows().map(|row| Some(format!("the kind number {}", row? % 11))),
        ));
        for (all, encoding) in [
            (&numbers, None),
            (&numbers, Some(Encoding::DELTA_BINARY_PACKED)),
            (&numbers, Some(Encoding::BYTE_STREAM_SPLIT)),
            (&flags, Some(Encoding::PLAIN)),
            (&flags, Some(Encoding::RLE)),
            (&texts, None),
            (&kinds, None),
            (&texts, Some(Encoding::PLAIN)),
            (&texts, Some(Encoding::DELTA_LENGTH_BYTE_ARRAY)),
            (&texts, Some(Encoding::DELTA_BYTE_ARRAY)),
        ] {
            let properties = WriterProperties::builder()
                .set_data_page_row_count_limit(3000)
                .set_dictionary_enabled(encoding.is_none())
                .set_encoding(encoding.unwrap_or(Encoding::PLAIN));
            let batch = RecordBatch::try_from_iter([("a", all.clone())]).unwrap();
            let mut writer =
                ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties.build())).unwrap();
            writer.write(&batch).unwrap();
            let mut bytes = writer.into_inner().unwrap();
            // Only plain text has this value. Its page lies in the long gap, and must not be decoded.
            if encoding == Some(Encoding::PLAIN)
                && let Some(at) = bytes.windows(12).position(|window| window == b"number 20000")
            {
                bytes[at] = 0xff;
            }
            let path = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&path, &bytes).unwrap();
            let file =
                Parquet::default().open(File::open(&path).unwrap().into(), bytes.len() as u64).unwrap();
            let mut column = file.column(0, 0, 100).unwrap();
            for start in [5, 605, 2900, 41_003, 44_400] {
                assert_eq!(
                    &column.read(start, 250, None).unwrap(),
                    &all.slice(start as usize, 250),
                    "{encoding:?}"
                );
                let chosen = UInt32Array::from(vec![0, 49, 50, 51, 349]);
                let read = column.read(start + 250, 350, Some(chosen.values())).unwrap();
                assert_eq!(
                    &read,
                    &take(&all.slice(start as usize + 250, 350), &chosen, None).unwrap(),
                    "{encoding:?}"
                );
                assert!(read.get_buffer_memory_size() < 20_000, "{encoding:?} keeps its page");
            }
            assert!(column.read(45_000, 1, None).is_none());

            let (mut column, few) =
                (file.column(0, 0, 100).unwrap(), UInt32Array::from(vec![0, 1, 2, 3070, 3071, 15_000]));
            let read = column.read(1, 43_000, Some(few.values())).unwrap();
            assert_eq!(&read, &take(&all.slice(1, 43_000), &few, None).unwrap(), "{encoding:?}");
            // A short gap would be decoded, with its damaged page.
            if encoding != Some(Encoding::PLAIN) {
                assert_eq!(&column.read(43_001, 250, None).unwrap(), &all.slice(43_001, 250), "{encoding:?}");
            }
        }
    }
}
