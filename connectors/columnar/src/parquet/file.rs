//! An open Parquet file.

use std::io;
use std::sync::{Arc, OnceLock};

use arrow_array::cast::AsArray;
use arrow_array::types::{TimestampMicrosecondType, TimestampNanosecondType};
use arrow_array::{Array, ArrayRef, RecordBatch, make_array};
use arrow_schema::{DataType, Field, FieldRef, Fields, Schema, SchemaRef, TimeUnit};
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::basic::Type as PhysicalType;
use parquet::errors::ParquetError;
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};
use parquet::file::reader::{ChunkReader, Length};

use flott_connectors::files::{InputFile, without_panic};
use flott_schema::{Error, Result};

use super::bounds::Leaf;
use super::column::LazyColumn;
use super::footer::{look_over, page_bytes};
use super::{Parquet, hive, numbers, unreadable};
use crate::calendar::Julian;
use crate::filter::value_at;
use crate::nested::with_leaves;
use crate::open::{Batches, Block, ColumnReader, Extremes, Opened, Pieces, ReadOn, beyond_nanos, not_a};
use crate::query::Bounds;
use crate::values::{Binding, Column, leaf_count};

/// Magic bytes at the start and end of a file.
const MAGIC: &[u8] = b"PAR1";
const MAGIC_ENCRYPTED: &[u8] = b"PARE";
/// The footer length plus the trailing magic bytes.
const TAIL_BYTES: u64 = 8;
/// Bytes to read of a page header to find the page size.
const PAGE_HEAD_BYTES: u64 = 8 << 10;

/// A Parquet file with its footer parsed.
pub struct ParquetFile {
    pages: Pages,
    metadata: ArrowReaderMetadata,
    mask: ProjectionMask,
    /// For the type of INT96 times.
    zone: Arc<str>,
    /// Only `batches` converts them, so the file is read no other way, and its statistics are not used.
    julian: Julian,
    /// The columns with INT96 times in nanoseconds, and the metadata that reads them in microseconds.
    in_micros: Option<(ProjectionMask, ArrowReaderMetadata)>,
    /// The metadata for queries, which read strings and bytes as views.
    as_views: OnceLock<Option<ArrowReaderMetadata>>,
}

/// A file's pages and footer, both checked, for a reader that chooses columns and row groups itself.
pub fn open_parquet(file: InputFile, length: u64) -> Result<(Pages, ArrowReaderMetadata)> {
    let file = without_panic(|| ParquetFile::open(file, length, Parquet::default()))?;
    Ok((file.pages, file.metadata))
}

impl ParquetFile {
    /// Reads the footer. Pages that decompress to more than `page_bytes_max` are rejected.
    pub fn open(
        file: InputFile,
        length: u64,
        Parquet { page_bytes_max, hive_zone }: Parquet,
    ) -> Result<Self> {
        let now = file.length().unwrap_or(length);
        let pieces = Pieces::new(file, length);
        if now != length {
            return Err(Error::bad_input(format!("it has {now} bytes and had {length} when it was listed"))
                .with_remedy("move files into the folder when they are complete"));
        }
        let footer = read_footer(&pieces)?;
        let found = look_over(&footer)
            .ok_or_else(|| Error::bad_input("the Parquet file is damaged in its footer"))?;
        if found.has_encryption {
            return Err(encrypted());
        }
        let metadata = ParquetMetaDataReader::decode_metadata(&footer).map_err(|error| unreadable(&error))?;
        let zone = hive_zone.map_or("UTC".into(), |zone| hive::zone_of(&metadata, zone));
        let metadata = with_columns(Arc::new(metadata), &[], &zone).map_err(|error| unreadable(&error))?;
        Ok(ParquetFile {
            pages: Pages { pieces, page_bytes_max },
            julian: Julian::of_parquet(metadata.metadata()),
            metadata,
            mask: ProjectionMask::all(),
            zone,
            in_micros: None,
            as_views: OnceLock::new(),
        })
    }

    fn leaf(&self, column: usize) -> Option<Leaf<'_>> {
        let fields = self.schema().fields();
        let at: usize = fields[..column].iter().map(|field| leaf_count(field.data_type())).sum();
        let (ty, about) = (fields[column].data_type(), self.metadata.parquet_schema().columns().get(at)?);
        let is_plain = !self.julian.affects(fields[column].data_type())
            && !ty.is_nested()
            && *ty != DataType::Null
            && about.path().parts() == [fields[column].name().clone()];
        is_plain.then_some(Leaf { metadata: self.metadata.metadata(), at, ty })
    }

    fn row_groups(&self) -> &[parquet::file::metadata::RowGroupMetaData] {
        self.metadata.metadata().row_groups()
    }
}

fn read_footer(pieces: &Pieces) -> Result<Vec<u8>> {
    let failed = |error: io::Error| Error::io("cannot read the footer", error);
    let head = pieces.read_up_to(0, 256).map_err(failed)?;
    let tail = pieces.read_up_to(pieces.length.saturating_sub(TAIL_BYTES), TAIL_BYTES).map_err(failed)?;
    let (length, magic) = tail.split_at(tail.len().saturating_sub(MAGIC.len()));
    if magic == MAGIC_ENCRYPTED {
        return Err(encrypted());
    }
    if !head.starts_with(MAGIC) {
        return Err(not_a("Parquet", &head));
    }
    let length = length.try_into().ok().map(u32::from_le_bytes).map(u64::from).filter(|_| magic == MAGIC);
    let cut = || {
        Error::bad_input(format!(
            "the Parquet file is truncated: it has {} bytes and no footer at its end. Was it written completely?",
            pieces.length
        ))
    };
    let length = length.ok_or_else(cut)?;
    let start = pieces.length.checked_sub(TAIL_BYTES + length).ok_or_else(cut)?;
    pieces.read(start, length).map_err(failed)
}

#[cold]
fn encrypted() -> Error {
    Error::bad_input("the Parquet file is encrypted, which is not supported")
        .with_remedy("write it without encryption, or decrypt it first")
}

/// Derives the columns as stored, ignoring writer-specific metadata.
///
/// INT96 timestamps, as written by Spark, Hive and Impala, are UTC and may exceed the 584-year range of
/// nanoseconds. They get microseconds, except in the columns `in_nanos`.
fn with_columns(
    metadata: Arc<ParquetMetaData>,
    in_nanos: &[usize],
    zone: &Arc<str>,
) -> parquet::errors::Result<ArrowReaderMetadata> {
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let plain = ArrowReaderMetadata::try_new(metadata.clone(), options)?;
    let physical: Vec<PhysicalType> = metadata
        .file_metadata()
        .schema_descr()
        .columns()
        .iter()
        .map(|column| column.physical_type())
        .collect();
    if !physical.contains(&PhysicalType::INT96) {
        return Ok(plain);
    }
    let mut physical = physical.into_iter();
    let field = |(at, field): (usize, &FieldRef)| {
        let unit = if in_nanos.contains(&at) { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
        with_leaves(field, &mut |leaf| match physical.next() {
            Some(PhysicalType::INT96) => DataType::Timestamp(unit, Some(zone.clone())),
            _ => leaf.clone(),
        })
    };
    let fields: Fields = plain.schema().fields().iter().enumerate().map(field).collect();
    let schema = Schema::new_with_metadata(fields, plain.schema().metadata().clone());
    ArrowReaderMetadata::try_new(metadata, ArrowReaderOptions::new().with_schema(Arc::new(schema)))
}

fn as_views(metadata: &ArrowReaderMetadata) -> Option<ArrowReaderMetadata> {
    let field = |field: &FieldRef| match field.data_type() {
        DataType::Utf8 => Field::clone(field).with_data_type(DataType::Utf8View),
        DataType::Binary => Field::clone(field).with_data_type(DataType::BinaryView),
        _ => Field::clone(field),
    };
    let schema = Schema::new(metadata.schema().fields().iter().map(field).collect::<Fields>());
    ArrowReaderMetadata::try_new(
        metadata.metadata().clone(),
        ArrowReaderOptions::new().with_schema(schema.into()),
    )
    .ok()
}

/// Whether a column has the same times in both units. The library's nanoseconds wrap around silently.
fn are_same(nanos: &ArrayRef, micros: &ArrayRef) -> bool {
    if nanos.data_type() == micros.data_type() {
        return true;
    }
    match (
        nanos.as_primitive_opt::<TimestampNanosecondType>(),
        micros.as_primitive_opt::<TimestampMicrosecondType>(),
    ) {
        (Some(nanos), Some(micros)) => {
            nanos.iter().map(|nanos| Some(nanos?.div_euclid(1000))).eq(micros.iter())
        }
        _ => {
            let (nanos, micros) = (nanos.to_data(), micros.to_data());
            let mut pairs = nanos.child_data().iter().zip(micros.child_data());
            pairs.all(|(nanos, micros)| are_same(&make_array(nanos.clone()), &make_array(micros.clone())))
        }
    }
}

fn checked(batch: RecordBatch, in_micros: &RecordBatch) -> Result<RecordBatch> {
    for (field, micros) in in_micros.schema_ref().fields().iter().zip(in_micros.columns()) {
        if batch.column_by_name(field.name()).is_some_and(|nanos| !are_same(nanos, micros)) {
            return Err(beyond_nanos(field.name()));
        }
    }
    Ok(batch)
}

impl Opened for ParquetFile {
    fn schema(&self) -> &SchemaRef {
        self.metadata.schema()
    }

    fn keep_nanos(&mut self, mut columns: Vec<usize>) -> Result<()> {
        if columns.is_empty() {
            return Ok(());
        }
        let metadata = with_columns(self.metadata.metadata().clone(), &columns, &self.zone)
            .map_err(|error| unreadable(&error))?;
        columns.retain(|at| metadata.schema().field(*at) != self.schema().field(*at));
        if !columns.is_empty() {
            let mask = ProjectionMask::roots(metadata.parquet_schema(), columns);
            self.in_micros = Some((mask, std::mem::replace(&mut self.metadata, metadata)));
        }
        Ok(())
    }

    fn blocks(&self) -> Vec<Block> {
        let block = |group: &parquet::file::metadata::RowGroupMetaData| Block {
            offset: group.columns().first().map_or(0, |column| column.byte_range().0),
            rows: u64::try_from(group.num_rows()).unwrap_or(0),
            bytes: u64::try_from(group.total_byte_size()).unwrap_or(0),
        };
        self.row_groups().iter().map(block).collect()
    }

    fn choose(&mut self, binding: &Binding, others: &[usize]) -> SchemaRef {
        let columns = self.schema().fields().clone();
        let mut leaves = Vec::new();
        binding.leaves(&DataType::Struct(columns.clone()), &mut 0, &mut leaves);
        let mut first = 0;
        for (index, column) in columns.iter().enumerate() {
            let count = leaf_count(column.data_type());
            if others.contains(&index) {
                leaves.extend(first..first + count);
            }
            first += count;
        }
        self.mask = ProjectionMask::leaves(self.metadata.parquet_schema(), leaves.iter().copied());
        let fields = only(&columns, &leaves, &mut 0);
        Arc::new(Schema::new(fields))
    }

    fn extremes(&self, block: usize, column: usize) -> Option<Extremes> {
        let fields = self.schema().fields();
        let leaf: usize = fields[..column].iter().map(|field| leaf_count(field.data_type())).sum();
        let group = self.row_groups().get(block)?;
        let statistics = group.columns().get(leaf)?.statistics()?;
        let is_text = matches!(
            statistics.physical_type(),
            PhysicalType::BYTE_ARRAY | PhysicalType::FIXED_LEN_BYTE_ARRAY | PhysicalType::INT96
        );
        // Old writers compared bytes as signed.
        if self.julian.affects(fields[column].data_type())
            || fields[column].data_type().is_nested()
            || (is_text && statistics.is_min_max_deprecated())
        {
            return None;
        }
        let converter =
            StatisticsConverter::from_column_index(leaf, &fields[column], self.metadata.parquet_schema())
                .ok()?;
        let (least, greatest) =
            (converter.row_group_mins([group]).ok()?, converter.row_group_maxes([group]).ok()?);
        let least = Column::new(&least, &Binding::AsIs).ok()?;
        let greatest = Column::new(&greatest, &Binding::AsIs).ok()?;
        Some((value_at(&least, 0)?.owned(), value_at(&greatest, 0)?.owned()))
    }

    fn bounds(&self, column: usize) -> Option<Bounds> {
        Some(self.leaf(column)?.of_row_groups())
    }

    fn page_bounds(&self, block: usize, column: usize) -> Option<Bounds> {
        self.leaf(column)?.of_pages(&self.pages.pieces, block)
    }

    fn distinct(&self, block: usize, column: usize) -> Option<u64> {
        self.leaf(column)?.distinct(&self.pages.pieces, block)
    }

    fn column(&self, block: usize, column: usize, batch_rows: usize) -> Option<Box<dyn ColumnReader>> {
        let (leaf, schema) = (self.leaf(column)?.at, self.metadata.parquet_schema());
        // `batches` checks the range of these times.
        if schema.column(leaf).physical_type() == PhysicalType::INT96 {
            return None;
        }
        let group = self.row_groups().get(block)?;
        let (chunk, ty) = (group.columns().get(leaf)?, self.schema().field(column).data_type());
        if let Some(numbers) = numbers::open(&self.pages, chunk, group.num_rows().try_into().ok()?, ty) {
            return Some(numbers);
        }
        let metadata = self.as_views.get_or_init(|| as_views(&self.metadata)).clone()?;
        let (pages, mask) = (self.pages.clone(), ProjectionMask::leaves(schema, [leaf]));
        let bytes = chunk.uncompressed_size().try_into().ok()?;
        Some(Box::new(LazyColumn::new(bytes, move || pages.reader(&metadata, &mask, block, batch_rows))))
    }

    fn batches(&mut self, block: usize, skip: u64, batch_rows: usize) -> Result<Batches> {
        let open = |mask: &ProjectionMask, metadata: &ArrowReaderMetadata| -> Result<Batches> {
            let reader = self
                .pages
                .reader(metadata, mask, block, batch_rows)
                .with_offset(usize::try_from(skip).unwrap_or(usize::MAX))
                .build()
                .map_err(|error| unreadable(&error))?;
            let julian = self.julian;
            Ok(Box::new(reader.map(move |batch| {
                batch.and_then(|batch| julian.rebased(batch)).map_err(|error| match error {
                    arrow_schema::ArrowError::ParquetError(text) => unreadable(&ParquetError::General(text)),
                    other => unreadable(&ParquetError::General(other.to_string())),
                })
            })))
        };
        let batches = open(&self.mask, &self.metadata)?;
        let Some((mask, metadata)) = &self.in_micros else { return Ok(batches) };
        Ok(Box::new(
            batches.zip(open(mask, metadata)?).map(|(batch, in_micros)| checked(batch?, &in_micros?)),
        ))
    }
}

/// Prunes `fields` to these leaves.
fn only(fields: &Fields, leaves: &[usize], next: &mut usize) -> Fields {
    let mut kept = Vec::new();
    for field in fields {
        let first = *next;
        let data_type = match field.data_type() {
            DataType::Struct(children) => DataType::Struct(only(children, leaves, next)),
            DataType::List(item) => match only(&Fields::from(vec![item.clone()]), leaves, next).first() {
                Some(item) => DataType::List(item.clone()),
                None => continue,
            },
            DataType::Map(entries, is_sorted) => {
                match only(&Fields::from(vec![entries.clone()]), leaves, next).first() {
                    Some(entries) => DataType::Map(entries.clone(), *is_sorted),
                    None => continue,
                }
            }
            other => {
                *next += 1;
                other.clone()
            }
        };
        if leaves.iter().any(|leaf| (first..*next).contains(leaf)) {
            kept.push(Arc::new(Field::clone(field).with_data_type(data_type)));
        }
    }
    kept.into()
}

/// A file's pages, with a size limit.
#[derive(Clone)]
pub struct Pages {
    pieces: Pieces,
    page_bytes_max: u64,
}

impl Pages {
    /// Prepares a reader of a row group.
    fn reader(
        &self,
        metadata: &ArrowReaderMetadata,
        mask: &ProjectionMask,
        block: usize,
        batch_rows: usize,
    ) -> ParquetRecordBatchReaderBuilder<Pages> {
        ParquetRecordBatchReaderBuilder::new_with_metadata(self.clone(), metadata.clone())
            .with_row_groups(vec![block])
            .with_projection(mask.clone())
            .with_batch_size(batch_rows)
    }
}

impl Length for Pages {
    fn len(&self) -> u64 {
        self.pieces.length
    }
}

impl ChunkReader for Pages {
    type T = PageHeader;

    fn get_read(&self, start: u64) -> parquet::errors::Result<PageHeader> {
        Ok(PageHeader { pages: self.clone(), start, checked: None })
    }

    fn get_bytes(&self, start: u64, length: usize) -> parquet::errors::Result<Bytes> {
        Ok(self.pieces.read(start, length as u64)?.into())
    }
}

/// It is checked at the first read. After a peek, the library also opens one at the page's data, which it never reads.
pub struct PageHeader {
    pages: Pages,
    start: u64,
    checked: Option<ReadOn>,
}

impl io::Read for PageHeader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let PageHeader { pages: Pages { pieces, page_bytes_max }, start, checked } = self;
        if let Some(header) = checked {
            return header.read(buffer);
        }
        let head = pieces.read_up_to(*start, PAGE_HEAD_BYTES)?;
        match page_bytes(&head).map(u64::try_from) {
            Some(Ok(bytes)) if bytes > *page_bytes_max => Err(io::Error::other(format!(
                "the page at byte {start} would have {bytes} bytes, but the limit is {page_bytes_max}; is the file damaged?"
            ))),
            _ => checked.insert(ReadOn::new(pieces.clone(), *start, head)).read(buffer),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use arrow_array::Int64Array;
    use parquet::arrow::ArrowWriter;
    use parquet::file::properties::WriterProperties;

    use super::*;

    #[test]
    fn the_limit_of_a_page_applies_to_its_header_and_not_to_its_values() {
        let like_a_huge_header = i64::from_le_bytes([0x26, 0xfe, 0xff, 0xff, 0xff, 0x7f, 0, 0]);
        let values: ArrayRef = Arc::new(Int64Array::from_value(like_a_huge_header, 10));
        let (batch, path) =
            (RecordBatch::try_from_iter([("a", values)]).unwrap(), tempfile::NamedTempFile::new().unwrap());
        let properties = WriterProperties::builder().set_dictionary_enabled(false).build();
        let mut writer = ArrowWriter::try_new(path.as_file(), batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        writer.close().unwrap();
        let resumed = |page_bytes_max| {
            let (length, kind) =
                (path.as_file().metadata().unwrap().len(), Parquet { page_bytes_max, ..Parquet::default() });
            ParquetFile::open(File::open(&path).unwrap().into(), length, kind)?
                .batches(0, 1, 10)?
                .next()
                .unwrap()
        };
        assert_eq!(resumed(80).unwrap(), batch.slice(1, 9));
        let refusal = resumed(79).unwrap_err().to_string();
        assert!(refusal.contains("read: the page at byte 4 would have 80 bytes"), "{refusal}");
    }
}
