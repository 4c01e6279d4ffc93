//! Parquet files as Iceberg prescribes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{Schema, SchemaRef};
use flott_connector_base::retry::transient;
use flott_connectors::fs::OutputFile;
use flott_schema::{Error, Result};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::{
    BrotliLevel, Compression, GzipLevel, LogicalType, Repetition, TimeUnit, Type as Physical, ZstdLevel,
};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};

use super::metrics::Metrics;
use crate::catalog::Table;
use crate::io::FileIo;
use crate::read::convert::misfit;
use crate::read::layout::{Nulls, arrow_fields};
use crate::read::scope::Partition;
use crate::spec::{Content, DataFile, Field, Kind, TableMetadata};

pub const CODECS: [&str; 7] = ["zstd", "gzip", "snappy", "lz4", "brotli", "uncompressed", "none"];

/// What a job sets in place of the table's properties.
#[derive(Clone, Default)]
pub struct Overrides {
    pub codec: Option<String>,
    pub level: Option<u32>,
    pub file_bytes: Option<u64>,
}

/// What files with the same columns share.
pub struct Format {
    content: Content,
    schema: SchemaRef,
    descriptor: SchemaDescriptor,
    properties: WriterProperties,
    metrics: Metrics,
}

fn failed(error: ParquetError) -> Error {
    match error {
        ParquetError::External(error) => transient(format!("cannot write the file: {error}")),
        other => Error::configuration(format!("cannot write Parquet: {other}")),
    }
}

impl Format {
    pub fn new(
        table: &TableMetadata,
        content: Content,
        fields: &[Field],
        overrides: &Overrides,
    ) -> Result<Arc<Self>> {
        let size = |name: &str, default| {
            table.number(&format!("write.parquet.{name}"), default).map(|size| size.max(1) as usize)
        };
        let mut properties = WriterProperties::builder()
            .set_compression(compression(table, overrides)?)
            .set_max_row_group_bytes(Some(size("row-group-size-bytes", 128 << 20)?))
            .set_data_page_size_limit(size("page-size-bytes", 1 << 20)?)
            .set_data_page_row_count_limit(size("page-row-limit", 20_000)?)
            .set_dictionary_page_size_limit(size("dict-size-bytes", 1 << 20)?);
        // Readers find the deletes of a file by its whole path.
        if content != Content::Data {
            properties = properties.set_statistics_truncate_length(None);
        }
        let columns = fields.iter().map(column).collect::<Result<_, _>>();
        let root = columns.and_then(|columns| Type::group_type_builder("table").with_fields(columns).build());
        Ok(Arc::new(Format {
            content,
            schema: Arc::new(Schema::new(arrow_fields(fields, Nulls::IfOptional))),
            descriptor: SchemaDescriptor::new(root.map_err(failed)?.into()),
            properties: properties.build(),
            metrics: Metrics::new(table, fields, content)?,
        }))
    }

    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Refuses nulls in required columns.
    pub fn batch(&self, columns: Vec<ArrayRef>) -> Result<RecordBatch> {
        let mut fields = self.schema.fields().iter().zip(&columns);
        if let Some((field, _)) =
            fields.find(|(field, column)| !field.is_nullable() && column.null_count() > 0)
        {
            return Err(Error::bad_input(format!(
                "column '{}' is required, but a row has NULL",
                field.name()
            ))
            .with_remedy("leave out such rows, or make the column optional"));
        }
        RecordBatch::try_new(self.schema.clone(), columns).map_err(misfit)
    }
}

fn compression(table: &TableMetadata, overrides: &Overrides) -> Result<Compression> {
    let of_table = table.property("write.parquet.compression-codec").unwrap_or(CODECS[0]);
    let level = table.property("write.parquet.compression-level").and_then(|level| level.parse().ok());
    let level = overrides.level.or(level.filter(|_| overrides.codec.is_none()));
    match &*overrides.codec.as_deref().unwrap_or(of_table).to_ascii_lowercase() {
        "zstd" => ZstdLevel::try_new(level.unwrap_or(1) as i32).map(Compression::ZSTD).map_err(failed),
        "gzip" => GzipLevel::try_new(level.unwrap_or(6)).map(Compression::GZIP).map_err(failed),
        "brotli" => BrotliLevel::try_new(level.unwrap_or(1)).map(Compression::BROTLI).map_err(failed),
        "snappy" => Ok(Compression::SNAPPY),
        "lz4" | "lz4_raw" => Ok(Compression::LZ4_RAW),
        "uncompressed" | "none" => Ok(Compression::UNCOMPRESSED),
        other => Err(Error::unsupported(format!("the codec '{other}' is not supported"))
            .with_remedy(format!("set 'compression-codec' to one of {}", CODECS.join(", ")))),
    }
}

/// Some readers take a dot in a name for a step into a struct. Ids identify the columns.
fn plain_name(name: &str) -> String {
    let letter = |(at, letter): (usize, char)| match letter {
        '0'..='9' if at == 0 => format!("_{letter}"),
        _ if letter.is_alphanumeric() || letter == '_' => letter.into(),
        _ => format!("_x{:X}", u32::from(letter)),
    };
    name.chars().enumerate().map(letter).collect()
}

fn column(field: &Field) -> Result<TypePtr, ParquetError> {
    let (name, id) = (plain_name(&field.name), Some(field.id));
    let repetition = if field.required { Repetition::REQUIRED } else { Repetition::OPTIONAL };
    let leaf = |physical, logical| {
        Type::primitive_type_builder(&name, physical)
            .with_repetition(repetition)
            .with_id(id)
            .with_logical_type(logical)
    };
    let group = || Type::group_type_builder(&name).with_repetition(repetition).with_id(id);
    let children = field.kind.children().into_iter().map(column).collect::<Result<Vec<_>, _>>()?;
    let repeated = |name: &str, logical, children| {
        let part = Type::group_type_builder(name)
            .with_repetition(Repetition::REPEATED)
            .with_fields(children)
            .build()?;
        group().with_logical_type(Some(logical)).with_fields(vec![part.into()]).build().map(Arc::new)
    };
    let timestamp = |has_zone, unit| leaf(Physical::INT64, Some(LogicalType::timestamp(has_zone, unit)));
    let built = match field.kind {
        Kind::Struct(_) => return group().with_fields(children).build().map(Arc::new),
        Kind::List(_) => return repeated("list", LogicalType::List, children),
        Kind::Map(..) => return repeated("key_value", LogicalType::Map, children),
        Kind::Boolean => leaf(Physical::BOOLEAN, None),
        Kind::Int => leaf(Physical::INT32, None),
        Kind::Long => leaf(Physical::INT64, None),
        Kind::Float => leaf(Physical::FLOAT, None),
        Kind::Double => leaf(Physical::DOUBLE, None),
        Kind::Decimal(precision, scale) => {
            let logical = Some(LogicalType::decimal(scale.into(), precision.into()));
            let decimal = match precision {
                ..=9 => leaf(Physical::INT32, logical),
                10..=18 => leaf(Physical::INT64, logical),
                _ => {
                    let bits = 10u128.pow(precision.into()).ilog2() + 2;
                    leaf(Physical::FIXED_LEN_BYTE_ARRAY, logical).with_length(bits.div_ceil(8) as i32)
                }
            };
            decimal.with_precision(precision.into()).with_scale(scale.into())
        }
        Kind::Date => leaf(Physical::INT32, Some(LogicalType::Date)),
        Kind::Time => leaf(Physical::INT64, Some(LogicalType::time(false, TimeUnit::MICROS))),
        Kind::Timestamp => timestamp(false, TimeUnit::MICROS),
        Kind::TimestampTz => timestamp(true, TimeUnit::MICROS),
        Kind::String => leaf(Physical::BYTE_ARRAY, Some(LogicalType::String)),
        Kind::Binary => leaf(Physical::BYTE_ARRAY, None),
        Kind::Uuid => leaf(Physical::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::Uuid)).with_length(16),
        Kind::Fixed(length) => leaf(Physical::FIXED_LEN_BYTE_ARRAY, None).with_length(length as i32),
        Kind::TimestampNs | Kind::TimestampTzNs | Kind::Other(_) => {
            return Err(ParquetError::General(format!(
                "'{}' is {}, which is not supported",
                field.name, field.kind
            )));
        }
    };
    built.build().map(Arc::new)
}

/// A file in the making. It is removed unless it is finished.
pub struct FileWriter {
    format: Arc<Format>,
    writer: ArrowWriter<Output>,
    file: DataFile,
    nan_counts: BTreeMap<i32, i64>,
}

/// Lets go of the file after its footer is written.
struct Output {
    io: FileIo,
    path: String,
    file: Option<OutputFile>,
}

impl std::io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.file.as_mut().map_or(Ok(0), |file| file.write(bytes))
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if self.file.take().is_some_and(|file| file.staged_bytes() == 0) {
            self.io.discard([&self.path]);
        }
    }
}

impl FileWriter {
    pub fn create(table: &Table, format: &Arc<Format>, (spec_id, partition): Partition) -> Result<Self> {
        let (metadata, name) = (&table.metadata, uuid::Uuid::new_v4());
        let spec = metadata.spec_by_id(spec_id)?;
        let mut folder = metadata.data_location();
        if !spec.is_unpartitioned() {
            folder = format!("{folder}/{}", spec.path(&metadata.partition_kinds(spec), &partition));
        }
        let suffix = if format.content == Content::Data { "" } else { "-deletes" };
        let path = format!("{folder}/{name}{suffix}.parquet");
        Self::at(&table.io, format, DataFile { path, spec_id, partition, ..DataFile::default() })
    }

    /// `file` has the path and the partition.
    pub fn at(io: &FileIo, format: &Arc<Format>, file: DataFile) -> Result<Self> {
        let options = ArrowWriterOptions::new()
            .with_properties(format.properties.clone())
            .with_parquet_schema(format.descriptor.clone())
            .with_skip_arrow_metadata(true);
        let output = Output { io: io.clone(), path: file.path.clone(), file: Some(io.create(&file.path)?) };
        let writer =
            ArrowWriter::try_new_with_options(output, format.schema.clone(), options).map_err(failed)?;
        let file = DataFile { content: format.content, format: "PARQUET".into(), ..file };
        Ok(FileWriter { format: format.clone(), writer, file, nan_counts: BTreeMap::new() })
    }

    pub fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        self.format.metrics.count_nans(batch.columns(), &mut self.nan_counts)?;
        self.file.record_count += batch.num_rows() as i64;
        self.writer.write(batch).map_err(|error| failed(error).at(self.file.path.clone()))
    }

    pub fn rows(&self) -> u64 {
        self.file.record_count as u64
    }

    /// About its size if it ended now.
    pub fn bytes(&self) -> u64 {
        (self.writer.bytes_written() + self.writer.in_progress_size()) as u64
    }

    pub fn memory_bytes(&self) -> usize {
        self.writer.memory_size()
    }

    pub fn end_row_group(&mut self) -> Result<()> {
        self.writer.flush().map_err(|error| failed(error).at(self.file.path.clone()))
    }

    /// Makes it durable.
    pub fn finish(mut self) -> Result<DataFile> {
        let footer = self.writer.finish().map_err(|error| failed(error).at(self.file.path.clone()))?;
        let output = self.writer.inner_mut();
        let file = output.file.take().ok_or_else(|| Error::internal("a file is finished twice"))?;
        (self.file.file_size, self.file.nan_counts) = (file.bytes() as i64, self.nan_counts);
        output.io.finish(&output.path, file)?;
        self.format.metrics.fill_in(&footer, &mut self.file);
        Ok(self.file)
    }
}
