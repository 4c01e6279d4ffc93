//! Reads one split of any kind of file, and adds the columns that are the same for all of it.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use arrow_array::{ArrayRef, UInt32Array, new_null_array};
use flott_avro::{AvroContainer, AvroFiles, Schema, Value, avro_files};
use flott_columnar::{ArrowRows, OrcColumns, ParquetColumns, Sieve, TableColumn};
use flott_connectors::OnBadRecord;
use flott_connectors::files::{Compression, FileReader, FileSplit, Files, LineDecoder, LineFormat, advice};
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::origins::Origins;
use flott_dataflow::source::{Assignment, ReadBatch, Source, SourceReader, SplitEnumerator};
use flott_formats::Format;
use flott_formats::columnar::{from_file, has_nanos};
use flott_formats::columns::{BATCH_BYTES, Finished, Rows, values};
use flott_schema::{Context as _, Error, Result};
use flott_types::pushdown::{Condition, Pushdown};
use flott_types::{Column, Type, ZoneId};

use crate::lines::{Lines, Text};
use crate::runtime_filters::RuntimeFilters;
use crate::warehouse::TextFormat;

pub const RECORD_BYTES_MAX: usize = 16 << 20;
/// Records between two looks at the size of a batch.
const STEP: usize = 512;
const LOAD_ROWS: usize = 4096;

/// The advice of the file sources, and the same for SQL.
const ADVICE: [(&str, &str); 6] = [
    (advice::GZIP, "compressed with gzip; give it the extension .gz, or set 'compression' = 'gzip'"),
    (advice::ZSTD, "compressed with zstd; give it the extension .zst, or set 'compression' = 'zstd'"),
    (advice::PARQUET, "a Parquet file; write it as CSV or JSON lines, or set 'format' = 'parquet'"),
    (advice::AVRO, "an Avro file; write it as CSV or JSON lines, or set 'format' = 'avro'"),
    (advice::LONG_LINE, "write one record per line"),
    (advice::LONG_RECORD, "is a quote or a brace missing?"),
];

pub fn for_sql(error: Error) -> Error {
    match ADVICE.iter().find(|(rust, _)| error.message().contains(rust)) {
        Some((rust, sql)) => error.reworded(error.to_string().replace(rust, sql)),
        None => error,
    }
}

#[derive(Clone)]
pub enum Kind {
    Lines(Box<Format>),
    Text(Arc<dyn TextFormat>),
    /// With the schema whose aliases and defaults apply.
    Avro(Option<Schema>),
    Parquet,
    Orc,
}

/// Something for each kind of file.
#[derive(Clone)]
pub enum ByKind<L, T, A, P, O> {
    Lines(L),
    Text(T),
    Avro(A),
    Parquet(P),
    Orc(O),
}

macro_rules! any_kind {
    ($value:expr, $one:ident => $body:expr) => {
        match $value {
            ByKind::Lines($one) => $body,
            ByKind::Text($one) => $body,
            ByKind::Avro($one) => $body,
            ByKind::Parquet($one) => $body,
            ByKind::Orc($one) => $body,
        }
    };
}
pub(crate) use any_kind;

pub type AnyFiles = ByKind<Files<Lines>, Files<Text>, AvroFiles<Value>, ParquetColumns, OrcColumns>;

/// How files become rows.
#[derive(Clone)]
pub struct Decoding {
    pub kind: Kind,
    pub encoding: Option<String>,
    pub compression: Option<Compression>,
    pub on_bad_record: OnBadRecord,
    /// Set for Hive's files: the zone of INT96 times.
    pub hive_zone: Option<ZoneId>,
    /// On the positions of stored columns.
    pub conditions: Vec<Condition>,
    pub runtime_filters: RuntimeFilters,
    /// A reader ends after so many rows.
    pub limit: Option<u64>,
}

/// The condition on the columns that are `stored` at these positions. Other columns may have any value.
fn on_stored(condition: &Condition, stored: &[usize]) -> Option<Condition> {
    let mut condition = condition.clone();
    match &mut condition {
        Condition::And(parts) => *parts = parts.iter().filter_map(|part| on_stored(part, stored)).collect(),
        Condition::Or(parts) => {
            *parts = parts.iter().map(|part| on_stored(part, stored)).collect::<Option<_>>()?
        }
        Condition::Compare { column, .. }
        | Condition::In { column, .. }
        | Condition::IsNull { column }
        | Condition::IsNotNull { column } => *column = stored.iter().position(|at| at == column)?,
        _ => return None,
    }
    Some(condition).filter(|condition| !matches!(condition, Condition::And(parts) if parts.is_empty()))
}

/// The conditions of a query that files can test.
pub fn conditions_on(pushdown: &Pushdown, stored: &[usize]) -> Vec<Condition> {
    pushdown.conditions.iter().filter_map(|condition| on_stored(condition, stored)).collect()
}

impl Decoding {
    pub fn new(kind: Kind) -> Self {
        Decoding {
            kind,
            encoding: None,
            compression: None,
            on_bad_record: OnBadRecord::Fail,
            hive_zone: None,
            conditions: Vec::new(),
            runtime_filters: RuntimeFilters::default(),
            limit: None,
        }
    }

    pub fn table(&self, stored: &[Column]) -> Vec<TableColumn> {
        let table = stored.iter().map(|Column { name, ty }| {
            let mut column = TableColumn::new(name);
            (column.is_read, column.has_nanos) = (*ty != Type::Null, has_nanos(ty));
            column.is_loose = self.hive_zone.is_none();
            column
        });
        table.collect()
    }

    /// `stored` are the columns in the files; unread ones have the type `NULL`.
    pub fn files(&self, path: &Path, stored: &[Column]) -> AnyFiles {
        let (table, columns) = (self.table(stored), stored.to_vec());
        let read = stored.iter().map(|column| (column.ty != Type::Null).then(|| column.clone())).collect();
        let sieve = Arc::new(
            Sieve::new(self.conditions.clone(), read, from_file).joined(self.runtime_filters.stored.clone()),
        );
        match &self.kind {
            Kind::Lines(format) => {
                ByKind::Lines(self.lines(path, Lines { format: (**format).clone(), columns }))
            }
            Kind::Text(format) => ByKind::Text(self.lines(path, Text { format: format.clone(), columns })),
            Kind::Avro(schema) => ByKind::Avro(avro_files::<Value>(path).map_format(|avro| {
                schema
                    .iter()
                    .cloned()
                    .fold(avro.project(values::projection(stored)), AvroContainer::amended_by)
            })),
            Kind::Parquet => ByKind::Parquet(match self.hive_zone {
                Some(zone) => ParquetColumns::of_hive(path, zone).table(table).for_query(sieve),
                None => ParquetColumns::new(path).table(table).for_query(sieve),
            }),
            Kind::Orc => ByKind::Orc(OrcColumns::new(path).table(table).for_query(sieve)),
        }
    }

    fn lines<F: LineFormat>(&self, path: &Path, format: F) -> Files<F> {
        let files = Files::with_format(path, format).max_line_bytes(RECORD_BYTES_MAX).follow_appends();
        let files = files.on_bad_record(self.on_bad_record.clone());
        let files = self.encoding.as_deref().into_iter().fold(files, Files::encoding);
        self.compression.into_iter().fold(files, Files::compression)
    }

    pub fn reader(&self, stored: &[Column], ctx: &OperatorContext) -> Result<SplitReader> {
        // The rows of a later attempt may be kept for another attempt of the join, which could have other keys.
        let runtime_filters =
            if ctx.task.attempt == 0 { self.runtime_filters.clone() } else { RuntimeFilters::default() };
        let decoding = Decoding { runtime_filters, ..self.clone() };
        let files = match decoding.files(Path::new(""), stored) {
            ByKind::Lines(files) => ByKind::Lines(files.reader(ctx)?),
            ByKind::Text(files) => ByKind::Text(files.reader(ctx)?),
            ByKind::Avro(files) => ByKind::Avro(files.reader(ctx)?),
            ByKind::Parquet(files) => ByKind::Parquet(files.reader(ctx)?),
            ByKind::Orc(files) => ByKind::Orc(files.reader(ctx)?),
        };
        Ok(SplitReader {
            stored: stored.to_vec(),
            files,
            is_open: false,
            name: String::new(),
            constants: Vec::new(),
            runtime_filters: decoding.runtime_filters,
            left: self.limit.unwrap_or(u64::MAX),
        })
    }
}

type ReaderOf<S> = <S as Source>::Reader;
type AnyReader = ByKind<
    ReaderOf<Files<Lines>>,
    ReaderOf<Files<Text>>,
    ReaderOf<AvroFiles<Value>>,
    ReaderOf<ParquetColumns>,
    ReaderOf<OrcColumns>,
>;

pub struct SplitReader {
    stored: Vec<Column>,
    files: AnyReader,
    /// Whether `files` has a split, which the next two fields describe.
    pub is_open: bool,
    name: String,
    constants: Vec<(usize, ArrayRef)>,
    runtime_filters: RuntimeFilters,
    /// The rows that the query may still need.
    left: u64,
}

/// The records of a read; notes the end of the split.
fn records<T>(read: ReadBatch<T>, is_open: &mut bool) -> Vec<T> {
    *is_open = !matches!(read, Poll::Ready(None));
    if let Poll::Ready(Some(batch)) = read { batch.records } else { Vec::new() }
}

fn lines<D: LineDecoder<Record = ()>>(
    files: &mut FileReader<D>,
    rows_of: fn(&mut D) -> &mut Rows,
    is_open: &mut bool,
    max_rows: usize,
    cx: &mut Context<'_>,
) -> Result<Vec<Finished>> {
    let (mut left, mut count, mut origins) = (max_rows, 0, Origins::default());
    while left > 0
        && let read @ 1.. = records(files.read(left.min(STEP), cx)?, is_open).len()
    {
        origins.append_published();
        count += read;
        let rows = rows_of(files.decoder_mut());
        let room = if rows.row.size_bytes() < BATCH_BYTES { max_rows.saturating_sub(rows.len()) } else { 0 };
        // An update is two rows, and any beyond `max_rows` would be a tiny batch of their own.
        left = room / rows.len().div_ceil(count).max(1);
    }
    origins.publish();
    Ok(vec![rows_of(files.decoder_mut()).finish()?])
}

impl SplitReader {
    /// `constants` have one value each, and their positions in the table, in order.
    pub fn open(&mut self, split: FileSplit, constants: Vec<(usize, ArrayRef)>) -> Result<()> {
        if self.runtime_filters.refuse(&constants) {
            return Ok(());
        }
        (self.name, self.constants, self.is_open) = (split.path.display().to_string(), constants, true);
        any_kind!(&mut self.files, files => files.add_split(split))
    }

    pub fn read(&mut self, max_rows: usize, cx: &mut Context<'_>) -> Result<ReadBatch<ChangeBatch>> {
        let (mut batches, max_rows) = (Vec::new(), max_rows.max(1));
        if self.left == 0 {
            self.is_open = false;
            self.close()?;
        }
        let decoded = if self.is_open { self.decode(max_rows, cx).map_err(for_sql)? } else { Vec::new() };
        for mut rows in decoded {
            self.left = self.left.saturating_sub(rows.kinds.len() as u64);
            for (at, value) in &self.constants {
                rows.columns.insert(
                    *at,
                    arrow_select::take::take(value, &UInt32Array::from_value(0, rows.kinds.len()), None)?,
                );
            }
            batches.extend(rows.batches(max_rows)?);
        }
        if batches.is_empty() {
            cx.waker().wake_by_ref();
            return Ok(Poll::Pending);
        }
        Ok(Poll::Ready(Some(Batch::of(batches))))
    }

    /// The open split, with its position.
    pub fn snapshot(&self) -> Vec<FileSplit> {
        any_kind!(&self.files, files => files.snapshot())
    }

    pub fn close(&mut self) -> Result<()> {
        any_kind!(&mut self.files, files => files.close())
    }

    /// The next rows of the stored columns.
    fn decode(&mut self, max_rows: usize, cx: &mut Context<'_>) -> Result<Vec<Finished>> {
        let stored = &self.stored;
        let read = match &mut self.files {
            ByKind::Lines(files) => {
                return lines(files, |lines| &mut lines.rows, &mut self.is_open, max_rows, cx);
            }
            ByKind::Text(files) => {
                return lines(files, |text| &mut text.rows, &mut self.is_open, max_rows, cx);
            }
            ByKind::Avro(files) => {
                let mut rows = Rows::new(stored);
                for record in records(files.read(max_rows, cx)?, &mut self.is_open) {
                    values::push_row(&record, &mut rows)
                        .map_err(|why| Error::bad_input(why).at(&self.name))?;
                }
                return Ok(vec![rows.finish()?]);
            }
            ByKind::Parquet(files) => files.read(1, cx)?,
            ByKind::Orc(files) => files.read(1, cx)?,
        };
        let convert = |ArrowRows(batch)| {
            let mut arrays = batch.columns().iter();
            let columns = stored.iter().map(|column| {
                match (column.ty != Type::Null).then(|| arrays.next()).flatten() {
                    Some(array) => {
                        from_file(array, &column.ty).at(|| format!("{}: `{}`", self.name, column.name))
                    }
                    None => Ok(new_null_array(&column.ty.arrow(), batch.num_rows())),
                }
            });
            Ok(Finished {
                columns: columns.collect::<Result<_>>()?,
                kinds: vec![RowKind::Insert; batch.num_rows()],
            })
        };
        records(read, &mut self.is_open).into_iter().map(convert).collect()
    }
}

/// The context for reading outside a job's tasks.
pub fn context(name: &str) -> OperatorContext {
    OperatorContext::new(Rc::new(TaskContext::new(name, name, 0, 1, 1, Settings::default())), name, name)
}

/// Gives all batches of `read` to `take`. File readers never wait: `Pending` only yields.
pub fn drain(
    mut read: impl FnMut(usize, &mut Context<'_>) -> Result<Option<ReadBatch<ChangeBatch>>>,
    take: &mut dyn FnMut(ChangeBatch) -> Result<()>,
) -> Result<()> {
    let mut has_more = true;
    while has_more && let Some(read) = read(LOAD_ROWS, &mut Context::from_waker(Waker::noop()))? {
        records(read, &mut has_more).into_iter().try_for_each(&mut *take)?;
    }
    Ok(())
}

/// Reads a whole source on this thread.
pub fn load(
    source: &impl Source<Record = ChangeBatch>,
    name: &str,
    take: &mut dyn FnMut(ChangeBatch) -> Result<()>,
) -> Result<()> {
    source.check()?;
    let (mut splits, mut reader) = (source.enumerator(1)?, source.reader(&context(name))?);
    loop {
        match splits.next_split(0)? {
            Assignment::Split(split) => reader.add_split(split)?,
            Assignment::Later(_) => continue,
            _ => return Ok(()),
        }
        drain(|rows, cx| reader.read(rows, cx).map(Some), take)?;
    }
}
