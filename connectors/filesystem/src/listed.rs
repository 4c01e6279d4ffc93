//! Reads the partitions that a metastore lists, each with its own folder and format.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::task::{Context, Poll};
use std::time::{Instant, UNIX_EPOCH};

use flott_connector_base::columns::{picked, to_decode};
use flott_connector_base::options::{Node, Options};
use flott_connector_base::scan::in_time;
use flott_connectors::OnBadRecord;
use flott_connectors::file_sink::exists;
use flott_connectors::files::{Compression, FileEntry, FileSplit, SplitCutter, list_files};
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::notices;
use flott_dataflow::source::{
    Assignment, Backlog, Boundedness, ReadBatch, Source, SourceReader, SplitEnumerator,
};
use flott_schema::{Context as _, Error, Result};
use flott_types::connector::{Lookup, PartitionFilter, Scan, ScanRequest};
use flott_types::pushdown::{Condition, Pushdown};
use flott_types::runtime_filter::RuntimeFilter;
use flott_types::statistics::Statistics;
use flott_types::{Column, ZoneId};
use serde::{Deserialize, Serialize};

use crate::decode::{Decoding, Kind, SplitReader, conditions_on, load};
use crate::late::{FILES_MAX, LateFiles, PARTITIONS_MAX, Replaced};
use crate::partitions::{Partitions, constant};
use crate::runtime_filters::RuntimeFilters;
use crate::statistics::{TIME_MAX, estimate, list, of_partitions, placed};
use crate::table::Table;
use crate::target::Target;
use crate::warehouse::{FileFormat, Follow, HIVE_NULL, Values};
use crate::whole::finish_commits;

const SPLIT_BYTES: u64 = 32 << 20;
/// Statistics come from so many partitions.
const SAMPLED_PARTITIONS: usize = 8;
/// Version 1 lacks the late files.
const VERSION: u8 = 2;
/// The suffixes of Hadoop's codecs that are not read.
const OTHER_CODECS: [&str; 2] = ["lzo", "lzo_deflate"];

#[derive(Clone)]
pub struct Listed {
    table: Table,
    node: Node,
    partitions: Partitions,
    /// The columns in the files; unread ones have the type `NULL`.
    stored: Vec<Column>,
    on_bad_record: OnBadRecord,
    follow: Follow,
    filter: Option<PartitionFilter>,
    conditions: Vec<Condition>,
    runtime_filters: RuntimeFilters,
    limit: Option<u64>,
}

impl Listed {
    pub fn new(table: &Table, options: &Options<'_>, follow: Follow) -> Result<Self> {
        let partitions = Partitions::with_default(&table.info, HIVE_NULL)?;
        Ok(Listed {
            table: table.clone(),
            node: Node::new(&table.info, options, "scan")?,
            stored: picked(&table.info.columns, &partitions.stored),
            on_bad_record: options.on_bad_row("scan")?,
            follow: match follow {
                Follow::Partitions(interval) if partitions.columns.is_empty() => Follow::Files(interval),
                other => other,
            },
            partitions,
            filter: None,
            conditions: Vec::new(),
            runtime_filters: RuntimeFilters::default(),
            limit: None,
        })
    }

    fn may_match(&self, values: &Values) -> bool {
        let value = |(column, value): (&Column, &Option<String>)| constant(column, text(value)).ok();
        let values = || self.partitions.columns.iter().zip(values).map(value).collect::<Vec<_>>();
        self.filter.as_ref().is_none_or(|filter| filter(&values()))
    }

    fn estimate(&self) -> Option<Statistics> {
        let info = &self.table.info;
        let all = self.table.warehouse.partitions(&|_| true).ok()?;
        let Some(last) = all.last() else { return Some(Statistics::default()) };
        let (decoding, deadline) = (self.decoding(&last.format).ok()?, Instant::now() + TIME_MAX);
        let (mut files, mut sampled) = (Vec::new(), 0.0);
        for partition in all.iter().rev().step_by(all.len().div_ceil(SAMPLED_PARTITIONS)) {
            if partition.format == last.format && Instant::now() < deadline {
                let listed = list(&decoding, Path::new(&partition.location), deadline);
                files.extend(listed.into_iter().flat_map(|(files, _)| files));
                sampled += 1.0;
            }
        }
        let stored = estimate(&decoding, &self.stored, &files, sampled / all.len() as f64)?;
        let mut statistics = placed(stored, &self.partitions.stored, info.columns.len());
        for (at, position) in info.partitioned_by.iter().enumerate() {
            let column = &info.columns[*position];
            let values = all.iter().filter_map(|one| constant(column, text(one.values.get(at)?)).ok());
            statistics.columns[*position] = of_partitions(&column.ty, &values.collect::<Vec<_>>());
        }
        Some(statistics)
    }

    fn decoding(&self, description: &str) -> Result<Decoding> {
        let (kind, zone) = match self.table.warehouse.format(description)? {
            FileFormat::Text(text, _) => (Kind::Text(text), ZoneId::UTC),
            FileFormat::Parquet(zone) => (Kind::Parquet, zone),
            FileFormat::Orc => (Kind::Orc, ZoneId::UTC),
        };
        Ok(Decoding {
            on_bad_record: self.on_bad_record.clone(),
            hive_zone: Some(zone),
            conditions: self.conditions.clone(),
            runtime_filters: self.runtime_filters.clone(),
            limit: self.limit,
            ..Decoding::new(kind)
        })
    }
}

fn text(value: &Option<String>) -> Option<&str> {
    value.as_deref().filter(|value| *value != HIVE_NULL)
}

impl Scan for Listed {
    fn is_bounded(&self) -> bool {
        self.follow == Follow::No
    }

    fn build(&self, env: &StreamEnv, request: ScanRequest) -> Result<ChangeStream> {
        let columns = to_decode(&self.table.info.columns, &request.needed, &self.on_bad_record);
        Ok(self.node.source(
            env,
            Listed { stored: picked(&columns, &self.partitions.stored), ..self.clone() },
            request,
        ))
    }

    fn pruned(&self, filter: PartitionFilter) -> Option<Box<dyn Scan>> {
        Some(Box::new(Listed { filter: Some(filter), ..self.clone() }))
    }

    fn pushed_down(&self, pushdown: &Pushdown) -> Option<Box<dyn Scan>> {
        let (conditions, limit) = (conditions_on(pushdown, &self.partitions.stored), pushdown.limit);
        let is_used = self.is_rereadable() && (limit.is_some() || !conditions.is_empty());
        is_used.then(|| Box::new(Listed { conditions, limit, ..self.clone() }) as _)
    }

    fn with_runtime_filter(&self, column: usize, filter: &RuntimeFilter) -> Option<Box<dyn Scan>> {
        Some(Box::new(Listed {
            runtime_filters: self.runtime_filters.with(column, filter, &self.partitions.stored),
            ..self.clone()
        }))
    }

    fn statistics(&self) -> Option<Statistics> {
        let table = Some(self.clone()).filter(Listed::is_bounded)?;
        in_time(move || table.estimate())
    }

    fn is_rereadable(&self) -> bool {
        self.is_bounded() && !matches!(self.on_bad_record, OnBadRecord::DeadLetter(_))
    }

    fn has_unordered_splits(&self) -> bool {
        true
    }
}

impl Lookup for Listed {
    fn load(&self, batch: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        load(self, &self.table.info.name, batch)
    }
}

/// What a reader must know of a file's partition. Stored in snapshots.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Origin {
    values: Vec<Option<String>>,
    format: String,
}

impl Source for Listed {
    type Record = ChangeBatch;
    type Split = (Origin, FileSplit);
    type Enumerator = Enumerator;
    type Reader = Reader;

    fn boundedness(&self) -> Boundedness {
        if self.is_bounded() { Boundedness::Bounded } else { Boundedness::Unbounded }
    }

    fn check(&self) -> Result<()> {
        self.on_bad_record.check()
    }

    fn enumerator(&self, _parallelism: u32) -> Result<Enumerator> {
        Ok(Enumerator {
            source: self.clone(),
            state: State::default(),
            late: LateFiles::default(),
            has_warned: false,
            due: Instant::now(),
            began: Instant::now(),
            current_until: Instant::now(),
            backlog: Backlog::default(),
        })
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader> {
        Ok(Reader { source: self.clone(), ctx: ctx.clone(), open: None, waiting: VecDeque::new() })
    }
}

/// Stored in snapshots, after its version.
#[derive(Default, Serialize, Deserialize)]
struct State {
    has_listed: bool,
    /// Those whose files are not listed yet, with their locations.
    partitions: VecDeque<(Origin, String)>,
    /// That of `files` and `cutter`.
    origin: Origin,
    files: VecDeque<FileEntry>,
    cutter: Option<SplitCutter>,
    /// The partitions that a stream has begun, and their files if it follows those.
    seen: BTreeMap<Vec<Option<String>>, BTreeSet<FileEntry>>,
}

pub struct Enumerator {
    source: Listed,
    state: State,
    late: LateFiles,
    /// Of the limits of `late`.
    has_warned: bool,
    due: Instant,
    /// The start of the newest listing, and when the last complete one is outdated.
    began: Instant,
    current_until: Instant,
    backlog: Backlog,
}

fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64)
}

impl Enumerator {
    fn list_partitions(&mut self) -> Result<()> {
        let Listed { table: Table { warehouse, .. }, partitions, follow, .. } = &self.source;
        if let Some(root) = warehouse.location() {
            finish_commits(&Target::at(Path::new(&root), partitions.clone(), Some(warehouse.clone())))?;
        }
        let now_ms = now_ms();
        let is_read = |values: &Values| {
            matches!(follow, Follow::Partitions(_))
                && self.state.seen.contains_key(values)
                && !self.late.is_due(values, now_ms)
        };
        let is_wanted = |values: &Values| !is_read(values) && self.source.may_match(values);
        let listed = warehouse.partitions(&is_wanted)?.into_iter().filter(|one| is_wanted(&one.values));
        let listed =
            listed.map(|one| (Origin { values: one.values, format: one.format }, one.location)).collect();
        (self.state.partitions, self.state.has_listed) = (listed, true);
        Ok(())
    }

    fn list_files(&mut self, origin: Origin, location: String) -> Result<()> {
        let (folder, name) = (Path::new(&location), &self.source.table.info.name);
        let mut files = if exists(folder)? { list_files(folder)? } else { Vec::new() };
        match self.source.follow {
            Follow::No => {}
            Follow::Files(_) => {
                let before = self.state.seen.insert(origin.values.clone(), files.iter().cloned().collect());
                files.retain(|file| !before.as_ref().is_some_and(|before| before.contains(file)));
            }
            Follow::Partitions(interval) if self.state.seen.contains_key(&origin.values) => {
                files = self.late.added(&origin.values, files, now_ms(), interval).unwrap_or_else(|Replaced| {
                    notices::say(&format!(
                        "files in {location} were replaced after table '{name}' had read them, so it reads no more of that partition; \
                         if the new files came long before the old ones went, their rows were read twice"
                    ));
                    Vec::new()
                });
            }
            Follow::Partitions(_) => {
                self.state.seen.insert(origin.values.clone(), BTreeSet::new());
                self.late.watch(origin.values.clone(), &files, now_ms());
            }
        }
        if self.late.is_full() && !std::mem::replace(&mut self.has_warned, true) {
            notices::say(&format!(
                "table '{name}' looks for added files only in the {PARTITIONS_MAX} partitions that changed last, up to {FILES_MAX} files"
            ));
        }
        (self.state.origin, self.state.files) = (origin, files.into());
        Ok(())
    }

    fn cutter(&self, file: FileEntry) -> Result<SplitCutter> {
        let is_text =
            matches!(self.source.table.warehouse.format(&self.state.origin.format)?, FileFormat::Text(..));
        if let Some(codec) =
            OTHER_CODECS.iter().find(|codec| is_text && file.path.extension() == Some(codec.as_ref()))
        {
            return Err(Error::configuration(format!(
                "'{}' is compressed with {codec}, which is not read",
                file.path.display()
            ))
            .with_remedy("write it with gzip or zstd, or as Parquet"));
        }
        let compression = if is_text { Compression::of_input(&file.path) } else { Compression::None };
        Ok(SplitCutter::new(file, compression, Some(SPLIT_BYTES)))
    }
}

impl SplitEnumerator for Enumerator {
    type Split = (Origin, FileSplit);

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<Self::Split>> {
        let start = Instant::now();
        loop {
            if let Some(split) = self.state.cutter.as_mut().and_then(Iterator::next) {
                return Ok(Assignment::Split((self.state.origin.clone(), split)));
            } else if let Some(file) = self.state.files.pop_front() {
                self.state.cutter = Some(self.cutter(file)?);
            } else if start.elapsed().as_secs() > 0 {
                // Checkpoints wait for this call.
                return Ok(Assignment::Later(1));
            } else if let Some((origin, location)) = self.state.partitions.pop_front() {
                self.list_files(origin, location)?;
            } else if let Follow::Partitions(interval) | Follow::Files(interval) = self.source.follow {
                self.backlog.drains += 1;
                self.current_until = self.began + interval;
                if self.due >= start {
                    return Ok(Assignment::Later((self.due - start).as_millis().max(1) as u64));
                }
                self.list_partitions()?;
                (self.began, self.due) = (start, Instant::now() + interval);
            } else if self.state.has_listed {
                return Ok(Assignment::NoMore);
            } else {
                self.list_partitions()?;
            }
        }
    }

    fn reports_backlog() -> bool {
        true
    }

    fn backlog(&self) -> Backlog {
        self.backlog.current_until(self.current_until, Instant::now())
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = vec![VERSION];
        encode_value(&(&self.state, &self.late), &mut bytes).map(|()| bytes)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        match state {
            [1, state @ ..] => self.state = decode_value(state)?,
            [VERSION, both @ ..] => (self.state, self.late) = decode_value(both)?,
            _ => {
                return Err(Error::configuration(
                    "the snapshot of a table's partitions is from a later version of Flott",
                ));
            }
        }
        // Only a stream keeps the partitions that it has begun.
        let (was_stream, has_begun) = (!self.state.seen.is_empty(), self.state.cutter.is_some());
        // A stream that has found nothing has yet to list what has come since.
        self.state.has_listed &=
            has_begun || !self.state.partitions.is_empty() || !self.state.files.is_empty();
        let change = match self.source.follow {
            Follow::No if was_stream => "a stream, and would now end without the data that has come since",
            Follow::Partitions(_) | Follow::Files(_) if has_begun && !was_stream => {
                "a scan that ends, and a stream would read its files again"
            }
            _ => return Ok(()),
        };
        Err(Error::configuration(format!(
            "in the snapshot, table '{}' is read by {change}",
            self.source.table.info.name
        ))
        .with_remedy("leave 'streaming-source.enable' as it was, or start without the snapshot"))
    }
}

pub struct Reader {
    source: Listed,
    ctx: OperatorContext,
    open: Option<(Origin, SplitReader)>,
    waiting: VecDeque<(Origin, FileSplit)>,
}

impl Reader {
    fn begin(&mut self, origin: Origin, split: FileSplit) -> Result<()> {
        let Listed { table, stored, .. } = &self.source;
        let value = |(at, value): (&usize, &Option<String>)| {
            Ok((*at, constant(&table.info.columns[*at], text(value))?))
        };
        if origin.values.len() != table.info.partitioned_by.len() {
            return Err(Error::configuration("the table's partition columns have changed")
                .with_remedy("start the job anew"));
        }
        let mut constants =
            table.info.partitioned_by.iter().zip(&origin.values).map(value).collect::<Result<Vec<_>>>()?;
        constants.sort_by_key(|(at, _)| *at);
        let mut reader = match self.open.take() {
            Some((before, reader)) if before.format == origin.format => reader,
            _ => self.source.decoding(&origin.format)?.reader(stored, &self.ctx)?,
        };
        reader.open(split, constants).map(|()| self.open = Some((origin, reader)))
    }
}

impl SourceReader for Reader {
    type Record = ChangeBatch;
    type Split = (Origin, FileSplit);

    fn add_split(&mut self, split: Self::Split) -> Result<()> {
        self.waiting.push_back(split);
        Ok(())
    }

    fn read(&mut self, max_rows: usize, cx: &mut Context<'_>) -> Result<ReadBatch<ChangeBatch>> {
        loop {
            if let Some((_, reader)) = self.open.as_mut().filter(|(_, reader)| reader.is_open) {
                return reader.read(max_rows, cx);
            }
            let Some((origin, split)) = self.waiting.pop_front() else { return Ok(Poll::Ready(None)) };
            let name = split.path.display().to_string();
            self.begin(origin, split).at(|| name)?;
        }
    }

    fn snapshot(&self) -> Vec<Self::Split> {
        let open = self
            .open
            .iter()
            .flat_map(|(origin, reader)| reader.snapshot().into_iter().map(|split| (origin.clone(), split)));
        open.chain(self.waiting.iter().cloned()).collect()
    }

    fn close(&mut self) -> Result<()> {
        self.open.as_mut().map_or(Ok(()), |(_, reader)| reader.close())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        let sample = b"\x01\x01\x02\x01\x01a\0\x01f\x02/p\0\x01g\x01\x01x\x03\x04\0\x01\x01\x01\x01b\0";
        let state: State = decode_value(sample).unwrap();
        let origin = Origin { values: vec![Some("a".into()), None], format: "f".into() };
        assert_eq!(state.partitions, [(origin, "/p".to_string())]);
        assert_eq!((state.files[0].length, state.seen.contains_key(&[Some("b".into())][..])), (3, true));
        let mut bytes = Vec::new();
        encode_value(&state, &mut bytes).unwrap();
        assert_eq!(bytes, sample);
    }
}
