//! The source of a job, and the splits that it reads.

use std::ops::Range;
use std::sync::Arc;

use flott_connector_base::retry::{Retry, Stop};
use flott_connector_base::scan::{Output, Part, PartReader, Query, QuerySource, Reader};
use flott_connectors::OnBadRecord;
use flott_dataflow::codec::{encode_value, take_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{Assignment, Boundedness, Source, SplitEnumerator};
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::connector::Lookup;
use flott_types::pushdown::Condition;
use serde::{Deserialize, Serialize};

use super::convert::Conversion;
use super::deletes::LiveReader;
use super::file::Selection;
use super::filter::Filter;
use super::layout::{Direction, bind, to_declared};
use super::plan::{Planner, Span, Then};
use crate::catalog::{Table, TableAddress};
use crate::spec::{DataFile, Field, ManifestEntry, TableMetadata};

/// What a job reads of a table.
#[derive(Clone)]
pub struct Reading {
    pub address: TableAddress,
    /// Those that are not read have the type `NULL`.
    pub columns: Vec<Column>,
    pub conditions: Vec<Condition>,
    pub span: Span,
    pub split_bytes: Option<u64>,
}

/// A reading in the terms of one schema.
pub struct Bound {
    pub schema: i32,
    pub filter: Filter,
    fields: Vec<Field>,
    conversion: Conversion,
}

impl Reading {
    /// Takes the first schema that has the declared columns.
    pub fn bind(&self, table: &TableMetadata, [first, second]: [i32; 2]) -> Result<Bound> {
        let under = |id: i32| {
            let schema = table.schema_by_id(id).unwrap_or(table.schema());
            let fields = bind(&self.columns, &schema.fields, Direction::Read)?;
            let conversion = to_declared(&fields, &self.columns)?;
            let filter = Filter::new(&self.conditions, &self.columns, &fields);
            Ok(Bound { schema: schema.id, filter, fields, conversion })
        };
        under(first).or_else(|error: Error| under(second).map_err(|_| error))
    }
}

/// Row groups of one data file.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Split {
    snapshot: i64,
    schema: i32,
    data: ManifestEntry,
    deletes: Vec<ManifestEntry>,
    bytes: Range<u64>,
}

/// A part is this version, the split, and the position of the next row.
const VERSION: u8 = 1;

impl Split {
    pub fn new(
        snapshot: i64,
        schema: i32,
        data: &ManifestEntry,
        deletes: &[&ManifestEntry],
        bytes: Range<u64>,
    ) -> Self {
        let deletes = deletes.iter().map(|delete| without_metrics(delete)).collect();
        Split { snapshot, schema, data: without_metrics(data), deletes, bytes }
    }

    pub fn encode(&self) -> Result<Part> {
        let mut part = vec![VERSION];
        encode_value(self, &mut part)?;
        part.extend(0u64.to_le_bytes());
        Ok(part)
    }

    fn decode(part: &[u8]) -> Result<(Split, u64)> {
        let unknown = || {
            Error::configuration("the snapshot has splits of a later version of Flott")
                .with_remedy("use that one")
        };
        let mut rest = part.strip_prefix(&[VERSION]).ok_or_else(unknown)?;
        Ok((take_value(&mut rest)?, u64::from_le_bytes(rest.try_into().map_err(|_| unknown())?)))
    }
}

fn without_metrics(entry: &ManifestEntry) -> ManifestEntry {
    let file = &entry.file;
    let file = DataFile {
        path: file.path.clone(),
        format: file.format.clone(),
        partition: file.partition.clone(),
        key_metadata: file.key_metadata.clone(),
        equality_ids: file.equality_ids.clone(),
        referenced_data_file: file.referenced_data_file.clone(),
        content: file.content,
        spec_id: file.spec_id,
        file_size: file.file_size,
        content_offset: file.content_offset,
        content_size: file.content_size,
        ..DataFile::default()
    };
    ManifestEntry { file, ..*entry }
}

#[derive(Clone)]
pub struct TableSource(pub Arc<Reading>);

impl TableSource {
    fn of_parts(&self) -> QuerySource {
        QuerySource { query: Arc::new(self.clone()), retry: Retry::default(), on_bad_row: OnBadRecord::Fail }
    }
}

impl Source for TableSource {
    type Record = ChangeBatch;
    type Split = Part;
    type Enumerator = Planner;
    type Reader = Reader;

    fn boundedness(&self) -> Boundedness {
        match self.0.span.then {
            Then::AppendsEvery(_) => Boundedness::Unbounded,
            _ => Boundedness::Bounded,
        }
    }

    fn enumerator(&self, _readers: u32) -> Result<Planner> {
        Ok(Planner::new(self.0.clone()))
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader> {
        self.of_parts().reader(ctx)
    }
}

impl Lookup for TableSource {
    fn load(&self, batch: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        self.of_parts().load(batch)
    }
}

impl Query for TableSource {
    /// Only lookups need all at once.
    fn parts(&self, _readers: u32) -> Result<Vec<Part>> {
        let (mut planner, mut parts) = (Planner::new(self.0.clone()), Vec::new());
        loop {
            match planner.next_split(0)? {
                Assignment::Split(part) => parts.push(part),
                Assignment::Later(ms) => Stop::default().sleep(std::time::Duration::from_millis(ms))?,
                Assignment::NoMore => return Ok(parts),
            }
        }
    }

    fn connect(&self) -> Result<Box<dyn PartReader>> {
        let (reading, table) = (self.0.clone(), self.0.address.load()?);
        Ok(Box::new(SplitReader { reading, table, snapshot: None, rows: LiveReader::default() }))
    }
}

struct SplitReader {
    reading: Arc<Reading>,
    table: Table,
    snapshot: Option<i64>,
    rows: LiveReader,
}

impl PartReader for SplitReader {
    fn read(&mut self, part: &[u8], output: &mut Output<'_>) -> Result<()> {
        let (split, first_row) = Split::decode(part)?;
        if self.snapshot.replace(split.snapshot) != Some(split.snapshot) {
            self.rows = LiveReader::default();
            // It may have brought a partition spec, a name mapping or a column that deletes compare.
            if self.table.metadata.snapshot(split.snapshot).is_none() {
                self.table = self.reading.address.load()?;
            }
        }
        let metadata = &self.table.metadata;
        let bound = self.reading.bind(metadata, [split.schema, metadata.current_schema_id])?;
        let selection =
            Selection { bytes: split.bytes, first_row, filter: &bound.filter, batch_rows: output.batch_rows };
        let files = (&split.data, &Vec::from_iter(&split.deletes)[..]);
        self.rows.read(&self.table, files, &bound.fields, &selection, &mut |rows| {
            let columns = bound.conversion.apply(&rows.columns, rows.len);
            let columns = columns.map_err(|error| error.at(split.data.file.path.clone()))?;
            let rest = [&part[..part.len() - size_of::<u64>()], &rows.positions.end.to_le_bytes()].concat();
            output.push(ChangeBatch::new(rows.len, columns)?, rest)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{Datum, Status};

    #[test]
    fn a_stored_split_stays_readable() {
        let file = DataFile { path: "f".into(), partition: vec![Some(Datum::Int(3))], ..DataFile::default() };
        let data = ManifestEntry {
            status: Status::Added,
            snapshot_id: 1,
            sequence_number: 2,
            file_sequence_number: None,
            file,
        };
        let sample =
            [&[1, 2, 4, 1, 2, 4, 0, 0, 1, b'f', 0, 0, 1, 1, 1, 6][..], &[0; 16], &[4, 9, 7], &[0; 7]]
                .concat();
        assert_eq!(Split::decode(&sample).unwrap(), (Split::new(1, 2, &data, &[], 4..9), 7));
    }
}
