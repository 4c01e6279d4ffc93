//! Reads one file of rows or deletes, by field ids.

use std::ops::Range;

use arrow_array::{ArrayRef, RecordBatchReader};
use arrow_schema::{DataType, FieldRef, Fields};
use flott_columnar::open_parquet;
use flott_connector_base::columns::BATCH_BYTES;
use flott_connector_base::retry::transient;
use flott_connectors::files::without_panic;
use flott_schema::{Error, Result};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ParquetRecordBatchReaderBuilder};
use parquet::file::metadata::RowGroupMetaData;

use super::convert::{Conversion, Origin, leaf};
use super::filter::{Extent, Filter};
use super::layout::{Nulls, array_of, arrow_fields, arrow_type, datum_at, id_of, initial_default};
use super::{mapping, orc};
use crate::catalog::Table;
use crate::spec::{DataFile, Field, Schema, Transform};

/// The rows to read.
#[derive(Clone)]
pub struct Selection<'a> {
    /// The row groups that begin in this range.
    pub bytes: Range<u64>,
    pub first_row: u64,
    pub filter: &'a Filter,
    pub batch_rows: usize,
}

impl Selection<'_> {
    pub fn all() -> Self {
        static NO_FILTER: Filter = Filter::NONE;
        Selection { bytes: 0..u64::MAX, first_row: 0, filter: &NO_FILTER, batch_rows: 8192 }
    }
}

/// Rows that follow each other in a file.
pub struct Rows {
    pub positions: Range<u64>,
    /// In the layout of [`arrow_fields`].
    pub columns: Vec<ArrayRef>,
}

impl Rows {
    pub fn len(&self) -> usize {
        (self.positions.end - self.positions.start) as usize
    }
}

pub fn read(
    table: &Table,
    file: &DataFile,
    wanted: &[Field],
    selection: &Selection<'_>,
    take: &mut dyn FnMut(Rows) -> Result<()>,
) -> Result<()> {
    let at = |error: Error| error.at(file.path.clone());
    match &*file.format.to_ascii_uppercase() {
        _ if file.key_metadata.is_some() => {
            Err(at(Error::unsupported("it is encrypted, which is not supported")))
        }
        "PARQUET" => read_parquet(table, file, wanted, selection, take),
        "ORC" => orc::read(table, file, wanted, selection, take),
        other => Err(at(Error::configuration(format!(
            "it is in the format {other}, and only Parquet and ORC can be read"
        ))
        .with_remedy("set 'write.format.default' = 'parquet', and rewrite the table's files with Spark"))),
    }
}

fn read_parquet(
    table: &Table,
    file: &DataFile,
    wanted: &[Field],
    selection: &Selection<'_>,
    take: &mut dyn FnMut(Rows) -> Result<()>,
) -> Result<()> {
    let at = |error: Error| error.at(file.path.clone());
    let (pages, footer) = open_parquet(table.io.open(&file.path)?, file.file_size as u64).map_err(at)?;
    let has_ids = footer.schema().fields().iter().any(|field| id_of(field).is_some());
    let mapping = if has_ids { None } else { Some(mapping::of(&table.metadata).map_err(at)?) };
    let with_ids =
        |fields: &Fields| mapping.as_ref().map_or(fields.clone(), |names| mapping::with_ids(fields, names));
    let (stored, to) = (with_ids(footer.schema().fields()), arrow_fields(wanted, Nulls::Anywhere));
    let mut leaves = Vec::new();
    choose(&stored, &to, 0, &mut leaves);
    let mask = ProjectionMask::leaves(footer.parquet_schema(), leaves);
    let (mut end, mut conversion) = (0u64, None);
    for (number, group) in footer.metadata().row_groups().iter().enumerate() {
        let (first, rows) = (end, u64::try_from(group.num_rows()).unwrap_or(0));
        end = end.saturating_add(rows);
        let mut position = first.max(selection.first_row);
        let open = || {
            let offset = group.columns().first().map_or(0, |column| column.byte_range().0);
            let extent = |field: &Field| extent(&footer, &stored, group, field).unwrap_or_default();
            if position >= end
                || !selection.bytes.contains(&offset)
                || !selection.filter.may_match_columns(&extent)
            {
                return Ok(None);
            }
            let row_bytes = (group.total_byte_size() as u64 / rows).max(1);
            let reader = ParquetRecordBatchReaderBuilder::new_with_metadata(pages.clone(), footer.clone())
                .with_row_groups(vec![number])
                .with_projection(mask.clone())
                .with_batch_size((BATCH_BYTES / row_bytes as usize).clamp(1, selection.batch_rows))
                .with_offset((position - first) as usize);
            reader.build().map(Some).map_err(unreadable)
        };
        let Some(mut reader) = without_panic(open).map_err(at)? else { continue };
        let conversion = match &mut conversion {
            Some(conversion) => conversion,
            none => none.insert(by_id(table, file, &with_ids(reader.schema().fields()), wanted).map_err(at)?),
        };
        while let Some(batch) = without_panic(|| reader.next().transpose().map_err(unreadable)).map_err(at)? {
            let columns = conversion.apply(batch.columns(), batch.num_rows()).map_err(at)?;
            let positions = position..position + batch.num_rows() as u64;
            position = positions.end;
            take(Rows { positions, columns })?;
        }
        if position != end {
            return Err(at(unreadable("a row group does not have as many rows as its footer says")));
        }
    }
    Ok(())
}

/// The library keeps only the text of an error that the storage has reported.
fn unreadable(error: impl std::fmt::Display) -> Error {
    let text = format!("the Parquet file cannot be read: {error}");
    if text.contains("External: ") { transient(text) } else { Error::bad_input(text) }
}

/// A field that the file lacks has the value of its identity partition, or else its default.
pub fn by_id(table: &Table, file: &DataFile, stored: &Fields, wanted: &[Field]) -> Result<Conversion> {
    let (spec, schema) =
        (table.metadata.spec_by_id(file.spec_id)?, Schema::new(0, wanted.to_vec(), Vec::new()));
    Conversion::new(stored, &arrow_fields(wanted, Nulls::Anywhere), &|stored, field| {
        let id = id_of(field);
        if let Some(at) = stored.iter().position(|other| id_of(other) == id) {
            return Ok(Origin::Field(at));
        }
        let mut parts = spec.fields.iter().zip(&file.partition);
        match parts.find(|(part, _)| Some(part.source_id) == id && part.transform == Transform::Identity) {
            Some((_, Some(value))) => array_of(value, field.data_type()).map(Origin::Constant),
            Some((_, None)) => Ok(Origin::Null),
            None => id.and_then(|id| schema.field(id)).map_or(Ok(Origin::Null), initial_default),
        }
    })
}

pub fn parts(ty: &DataType) -> &[FieldRef] {
    match ty {
        DataType::Struct(fields) => fields,
        DataType::List(part) | DataType::Map(part, _) => std::slice::from_ref(part),
        _ => &[],
    }
}

fn leaf_count(ty: &DataType) -> usize {
    if ty.is_nested() { parts(ty).iter().map(|part| leaf_count(part.data_type())).sum() } else { 1 }
}

/// Adds the leaves that `wanted` needs. Those of `stored` are numbered from `first`.
fn choose(stored: &Fields, wanted: &Fields, mut first: usize, leaves: &mut Vec<usize>) {
    let ids: Vec<_> = wanted.iter().map(|field| id_of(field)).collect();
    for field in stored {
        let (id, count) = (id_of(field), leaf_count(field.data_type()));
        for (other, _) in wanted.iter().zip(&ids).filter(|(_, other)| **other == id) {
            let before = leaves.len();
            if let (DataType::Struct(stored), DataType::Struct(wanted)) =
                (field.data_type(), other.data_type())
            {
                choose(stored, wanted, first, leaves);
            }
            // Even without any of its fields, a struct is null or not.
            if leaves.len() == before {
                leaves.extend(first..first + count);
            }
        }
        first += count;
    }
}

fn extent(
    footer: &ArrowReaderMetadata,
    stored: &Fields,
    group: &RowGroupMetaData,
    field: &Field,
) -> Option<Extent> {
    let at =
        stored.iter().position(|other| id_of(other) == Some(field.id) && !other.data_type().is_nested())?;
    let column: usize = stored[..at].iter().map(|field| leaf_count(field.data_type())).sum();
    // Early writers compared bytes as signed.
    let statistics = group.columns().get(column)?.statistics().filter(|all| !all.is_min_max_deprecated())?;
    let converter =
        StatisticsConverter::from_column_index(column, &stored[at], footer.parquet_schema()).ok()?;
    let ty = arrow_type(&field.kind, Nulls::Anywhere);
    let bound = |bounds: Option<ArrayRef>| datum_at(&leaf(&bounds?, &ty).ok()?, 0);
    Some(Extent {
        lower: bound(converter.row_group_mins([group]).ok()),
        upper: bound(converter.row_group_maxes([group]).ok()),
        has_no_null: statistics.null_count_opt() == Some(0),
        has_only_nulls: statistics.null_count_opt() == Some(group.num_rows() as u64),
        has_no_nan: false,
    })
}
