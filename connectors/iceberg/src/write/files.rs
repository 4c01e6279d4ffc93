//! Divides rows among partitions and files.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Int64Array, RecordBatch, StringViewArray, UInt32Array};
use flott_schema::{Error, Result};
use roaring::RoaringTreemap;

use super::parquet::{FileWriter, Format, Overrides};
use crate::catalog::Table;
use crate::read::convert::misfit;
use crate::read::deletes::position_fields;
use crate::read::keys::Keys;
use crate::read::layout::{datum_at, descend, path_to};
use crate::read::scope::{Partition, partition_of};
use crate::spec::{Content, DataFile, Datum, Kind, PartitionField, Transform};

/// Beyond these, the file that was written longest ago is finished, and the largest row group ends.
const OPEN_FILES_MAX: usize = 64;
const MEMORY_BYTES_MAX: usize = 256 << 20;
/// A file's size is looked at after so many rows.
const STEP_ROWS: usize = 4096;

/// Rows that follow each other in a file.
pub struct Placed {
    /// The position in what [`Files::finish`] returns.
    pub file: usize,
    pub first_position: u64,
    pub rows: usize,
}

struct Open {
    number: usize,
    writer: FileWriter,
    last_write: u64,
    memory_bytes: usize,
}

/// New data files. Those that [`finish`](Self::finish) has not returned are removed.
pub struct Files {
    table: Table,
    format: Arc<Format>,
    file_bytes: u64,
    open: HashMap<Partition, Open>,
    finished: BTreeMap<usize, DataFile>,
    writes: u64,
}

impl Files {
    pub fn new(table: &Table, overrides: &Overrides) -> Result<Self> {
        let metadata = &table.metadata;
        let file_bytes = overrides
            .file_bytes
            .map_or_else(|| metadata.number("write.target-file-size-bytes", 512 << 20), Ok)?;
        let format = Format::new(metadata, Content::Data, &metadata.schema().fields, overrides)?;
        Ok(Files {
            table: table.clone(),
            format,
            file_bytes,
            open: HashMap::new(),
            finished: BTreeMap::new(),
            writes: 0,
        })
    }

    pub fn format(&self) -> &Format {
        &self.format
    }

    pub fn write(&mut self, partition: &Partition, batch: &RecordBatch) -> Result<Vec<Placed>> {
        let mut placed = Vec::new();
        for first in (0..batch.num_rows()).step_by(STEP_ROWS) {
            let number = self.open.len() + self.finished.len();
            let mut open = match self.open.remove(partition) {
                Some(open) => open,
                None => {
                    let writer = FileWriter::create(&self.table, &self.format, partition.clone())?;
                    Open { number, writer, last_write: 0, memory_bytes: 0 }
                }
            };
            let rows = STEP_ROWS.min(batch.num_rows() - first);
            placed.push(Placed { file: open.number, first_position: open.writer.rows(), rows });
            open.writer.write(&batch.slice(first, rows))?;
            self.writes += 1;
            (open.last_write, open.memory_bytes) = (self.writes, open.writer.memory_bytes());
            if open.writer.bytes() >= self.file_bytes {
                self.finished.insert(open.number, open.writer.finish()?);
            } else {
                self.open.insert(partition.clone(), open);
                self.limit()?;
            }
        }
        Ok(placed)
    }

    fn limit(&mut self) -> Result<()> {
        if self.open.len() > OPEN_FILES_MAX {
            let oldest = self.open.values().map(|open| open.last_write).min();
            for (_, open) in self.open.extract_if(|_, open| Some(open.last_write) == oldest) {
                self.finished.insert(open.number, open.writer.finish()?);
            }
        }
        if self.open.values().map(|open| open.memory_bytes).sum::<usize>() > MEMORY_BYTES_MAX
            && let Some(largest) = self.open.values_mut().max_by_key(|open| open.memory_bytes)
        {
            largest.memory_bytes = 0;
            largest.writer.end_row_group()?;
        }
        Ok(())
    }

    /// The files since the last call, in the order of their first rows.
    pub fn finish(&mut self) -> Result<Vec<DataFile>> {
        for (_, open) in self.open.drain() {
            self.finished.insert(open.number, open.writer.finish()?);
        }
        Ok(std::mem::take(&mut self.finished).into_values().collect())
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.table.io.discard(self.finished.values().map(|file| &file.path));
    }
}

/// Finds the partitions of rows that have the table's columns.
pub struct Partitioner {
    spec_id: i32,
    /// Each field of the spec, with the path to its source and that one's type.
    parts: Vec<Option<(Transform, Vec<usize>, Kind)>>,
}

impl Partitioner {
    pub fn new(table: &Table) -> Result<Self> {
        let part = |part: &PartitionField| match path_to(&table.metadata.schema().fields, part.source_id) {
            _ if part.transform == Transform::Void => Ok(None),
            Some((path, source)) if part.transform.accepts(&source.kind) => {
                Ok(Some((part.transform.clone(), path, source.kind.clone())))
            }
            _ => Err(Error::unsupported(format!(
                "its partition '{}' by {} is not supported",
                part.name, part.transform
            ))),
        };
        let spec = table.metadata.spec();
        Ok(Partitioner { spec_id: spec.id, parts: spec.fields.iter().map(part).collect::<Result<_>>()? })
    }

    /// The partition of all rows, if there is only one.
    pub fn single(&self) -> Option<Partition> {
        self.parts.iter().all(Option::is_none).then(|| (self.spec_id, vec![None; self.parts.len()]))
    }

    /// Each partition with the numbers of its rows.
    pub fn divide(&self, batch: &RecordBatch) -> Result<Vec<(Partition, UInt32Array)>> {
        let parts = || self.parts.iter().flatten();
        let sources =
            parts().map(|(_, path, _)| descend(batch.columns(), path)).collect::<Result<Vec<_>>>()?;
        let told_apart =
            parts().zip(&sources).map(|((transform, _, kind), source)| distinct(transform, kind, source));
        let keys = Keys::of(&told_apart.collect::<Result<Vec<_>>>()?, batch.num_rows())?;
        let (mut numbers, mut groups) = (hashbrown::HashMap::new(), Vec::<Vec<u32>>::new());
        for (row, key) in keys.iter().enumerate() {
            let number = *numbers.entry(key).or_insert(groups.len());
            if number == groups.len() {
                groups.push(Vec::new());
            }
            groups[number].push(row as u32);
        }
        let group = |rows: Vec<u32>| {
            let mut values = sources.iter().map(|source| datum_at(source, rows[0] as usize));
            let value = |part: &Option<(Transform, Vec<usize>, Kind)>| {
                let Some((transform, _, kind)) = part else { return Ok(None) };
                values.next().flatten().map_or(Ok(None), |value| transform.apply(kind, &value))
            };
            Ok(((self.spec_id, self.parts.iter().map(value).collect::<Result<_>>()?), rows.into()))
        };
        groups.into_iter().map(group).collect()
    }
}

/// Values that are equal exactly if the partition values are.
fn distinct(transform: &Transform, kind: &Kind, source: &ArrayRef) -> Result<ArrayRef> {
    match (transform, kind) {
        (Transform::Identity, _) => return Ok(source.clone()),
        (Transform::Truncate(width), Kind::String) => {
            let end = |text: &str| text.char_indices().nth(*width as usize).map_or(text.len(), |(at, _)| at);
            let starts = source.as_string_view().iter().map(|text| text.map(|text| &text[..end(text)]));
            return Ok(Arc::new(StringViewArray::from_iter(starts)));
        }
        _ => {}
    }
    let (mut numbers, mut text) = (hashbrown::HashMap::new(), Datum::String(String::new()));
    let number = |row: usize| {
        let value = match (source.as_string_view_opt(), &mut text) {
            _ if source.is_null(row) => None,
            (Some(texts), Datum::String(buffer)) => {
                texts.value(row).clone_into(buffer);
                transform.apply(kind, &text)?
            }
            _ => datum_at(source, row).map_or(Ok(None), |value| transform.apply(kind, &value))?,
        };
        Ok(match value {
            Some(Datum::Int(number)) => number.into(),
            other => {
                let next = i64::MIN + numbers.len() as i64;
                *numbers.entry(other).or_insert(next)
            }
        })
    };
    Ok(Arc::new(Int64Array::from((0..source.len()).map(number).collect::<Result<Vec<i64>>>()?)))
}

/// Writes a file of position deletes for each partition, or for each data file if the table says so.
pub fn write_deletes(table: &Table, mut deleted: Vec<(&DataFile, RoaringTreemap)>) -> Result<Vec<DataFile>> {
    let format =
        Format::new(&table.metadata, Content::PositionDeletes, &position_fields(), &Overrides::default())?;
    let is_by_file =
        table.metadata.property("write.delete.granularity").is_some_and(|by| by.eq_ignore_ascii_case("file"));
    deleted.sort_by_key(|(data, _)| &data.path);
    let mut groups = HashMap::<_, Vec<_>>::new();
    for (data, positions) in deleted.into_iter().filter(|(_, positions)| !positions.is_empty()) {
        groups
            .entry((partition_of(data), is_by_file.then_some(&data.path)))
            .or_default()
            .push((&data.path, positions));
    }
    let write = |((partition, _), files): ((Partition, _), Vec<(&String, RoaringTreemap)>)| {
        let mut writer = FileWriter::create(table, &format, partition)?;
        for (path, positions) in &files {
            let (path, mut positions) = (StringViewArray::from(vec![&***path]), positions.iter().peekable());
            while positions.peek().is_some() {
                let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(
                    positions.by_ref().take(STEP_ROWS).map(|at| at as i64),
                ));
                let rows = UInt32Array::from_value(0, numbers.len());
                let paths = arrow_select::take::take(&path, &rows, None).map_err(misfit)?;
                writer.write(&format.batch(vec![paths, numbers])?)?;
            }
        }
        let referenced_data_file = (files.len() == 1).then(|| files[0].0.clone());
        Ok(DataFile { referenced_data_file, ..writer.finish()? })
    };
    groups.into_iter().map(write).collect()
}
