//! Reads the files under a path, with the columns that come from their paths.

use std::collections::VecDeque;
use std::path::Path;
use std::task::{Context, Poll};
use std::time::Instant;

use arrow_array::ArrayRef;
use flott_connectors::OnBadRecord;
use flott_connectors::files::{FileEnumerator, FileSplit, FolderFilter, Layout};
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{
    Assignment, Backlog, Boundedness, ReadBatch, Source, SourceReader, SplitEnumerator,
};
use flott_formats::columns::{picked, to_decode};
use flott_schema::{Context as _, Result};
use flott_types::Column;
use flott_types::connector::{Changelog, Lookup, PartitionFilter, Scan, ScanRequest};
use flott_types::pushdown::Pushdown;
use flott_types::runtime_filter::RuntimeFilter;
use flott_types::statistics::Statistics;

use crate::connector::Reading;
use crate::cut::{SHARED_SPLIT_BYTES, cut};
use crate::decode::{AnyFiles, ByKind, Decoding, Kind, SplitReader, any_kind, conditions_on, for_sql, load};
use crate::partitions::constant;
use crate::pattern::Glob;
use crate::statistics::{TIME_MAX, estimate, list, of_partitions, placed};
use crate::target::Target;
use crate::whole::finish_commits;

pub const METADATA: [&str; 3] = ["file.path", "file.name", "file.size"];
/// Begins the state of an enumerator that is cutting a file. No state of a `FileEnumerator` begins so.
const CUTTING: &[u8] = b"\xffcut\x01";

#[derive(Clone)]
struct FileSource {
    reading: Reading,
    /// The columns in the files; unread ones have the type `NULL`.
    stored: Vec<Column>,
    files: AnyFiles,
}

impl FileSource {
    fn new(reading: &Reading, columns: &[Column]) -> Self {
        let stored = picked(columns, &reading.partitions.stored);
        let mut files = reading.decoding.files(&reading.path, &stored);
        let folders = reading.glob.iter().cloned().fold(reading.folders.clone(), Glob::narrow);
        any_kind!(&mut files, files => *files = files.clone().folders(folders));
        if let Some(interval) = reading.interval {
            any_kind!(&mut files, files => *files = files.clone().monitor_continuously(interval));
        }
        FileSource { reading: reading.clone(), stored, files }
    }

    /// The columns that are the same for a whole file, with their positions and one value each.
    fn constants(&self, split: &FileSplit) -> Result<Vec<(usize, ArrayRef)>> {
        let Reading { table, partitions, .. } = &self.reading;
        let all = table.columns.iter().chain(&table.metadata).enumerate();
        let of_column = |(at, column): (usize, &Column)| {
            let value = match &*column.name {
                name if at < table.columns.len() => {
                    partitions.value(split.path.parent().unwrap_or(Path::new("")), name)?
                }
                "file.path" => Some(split.path.to_string_lossy().trim_start_matches("file://").into()),
                "file.name" => split.path.file_name().map(|name| name.to_string_lossy().into()),
                _ => Some(split.length.to_string()),
            };
            Ok((at, constant(column, value.as_deref())?))
        };
        all.filter(|(at, _)| !partitions.stored.contains(at)).map(of_column).collect()
    }
}

impl Source for FileSource {
    type Record = ChangeBatch;
    type Split = FileSplit;
    type Enumerator = Enumerator;
    type Reader = Reader;

    fn boundedness(&self) -> Boundedness {
        any_kind!(&self.files, files => files.boundedness())
    }

    fn check(&self) -> Result<()> {
        any_kind!(&self.files, files => files.check()).map_err(for_sql)
    }

    fn enumerator(&self, parallelism: u32) -> Result<Enumerator> {
        finish_commits(&Target::at(&self.reading.path, self.reading.partitions.clone(), None))?;
        let (mut files, decoding) = (self.files.clone(), self.reading.decoding.clone());
        let is_shared = parallelism > 1 && self.reading.is_unordered;
        if is_shared {
            any_kind!(&mut files, files => *files = files.clone().split_bytes(SHARED_SPLIT_BYTES));
        }
        let has_blocks = !matches!(files, ByKind::Lines(_) | ByKind::Text(_));
        let mut files = any_kind!(files, files => files.enumerator(parallelism))?;
        if has_blocks {
            files.follow(Layout::Whole, None);
        }
        let is_ordered = self.reading.is_journal || self.reading.changes() != Changelog::Append;
        Ok(Enumerator { files, is_ordered, cutting: is_shared.then_some(decoding), rest: None })
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader> {
        let open = self.reading.decoding.reader(&self.stored, ctx)?;
        Ok(Reader { source: self.clone(), open, waiting: VecDeque::new() })
    }
}

struct Enumerator {
    files: FileEnumerator,
    /// Changes must stay in order, so the first task reads them all.
    is_ordered: bool,
    /// Set if tasks share CSV files.
    cutting: Option<Decoding>,
    /// Of the file that is being cut.
    rest: Option<FileSplit>,
}

impl SplitEnumerator for Enumerator {
    type Split = FileSplit;

    fn next_split(&mut self, subtask: u32) -> Result<Assignment<FileSplit>> {
        let mut next = match self.rest.take() {
            Some(rest) => Assignment::Split(rest),
            None if self.is_ordered && subtask > 0 => Assignment::NoMore,
            None => self.files.next_split(subtask)?,
        };
        if let (Assignment::Split(split), Some(decoding)) = (&mut next, &self.cutting) {
            self.rest = cut(decoding, split, SHARED_SPLIT_BYTES);
        }
        Ok(next)
    }

    fn reports_backlog() -> bool {
        true
    }

    fn backlog(&self) -> Backlog {
        self.files.backlog()
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let Some(rest) = &self.rest else { return self.files.snapshot() };
        let mut bytes = CUTTING.to_vec();
        encode_value(&(rest, self.files.snapshot()?), &mut bytes).map(|()| bytes)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.rest = None;
        let Some(state) = state.strip_prefix(CUTTING) else { return self.files.restore(state) };
        let (rest, files): (FileSplit, Vec<u8>) = decode_value(state)?;
        self.rest = Some(rest);
        self.files.restore(&files)
    }
}

struct Reader {
    source: FileSource,
    open: SplitReader,
    waiting: VecDeque<FileSplit>,
}

impl SourceReader for Reader {
    type Record = ChangeBatch;
    type Split = FileSplit;

    fn add_split(&mut self, split: FileSplit) -> Result<()> {
        self.waiting.push_back(split);
        Ok(())
    }

    fn read(&mut self, max_rows: usize, cx: &mut Context<'_>) -> Result<ReadBatch<ChangeBatch>> {
        if !self.open.is_open {
            let Some(split) = self.waiting.pop_front() else { return Ok(Poll::Ready(None)) };
            let constants = self.source.constants(&split).at(|| split.path.display().to_string())?;
            self.open.open(split, constants)?;
        }
        self.open.read(max_rows, cx)
    }

    fn snapshot(&self) -> Vec<FileSplit> {
        self.open.snapshot().into_iter().chain(self.waiting.iter().cloned()).collect()
    }

    fn close(&mut self) -> Result<()> {
        self.open.close()
    }
}

impl Scan for Reading {
    fn is_bounded(&self) -> bool {
        self.interval.is_none()
    }

    fn changelog(&self) -> Changelog {
        self.changes()
    }

    fn build(&self, env: &StreamEnv, request: ScanRequest) -> Result<ChangeStream> {
        let source = FileSource::new(
            self,
            &to_decode(&self.table.columns, &request.needed, &self.decoding.on_bad_record),
        );
        Ok(self.node.source(env, source, request))
    }

    fn pruned(&self, filter: PartitionFilter) -> Option<Box<dyn Scan>> {
        let partitions = self.partitions.clone();
        let folders = FolderFilter::new(move |folder| filter(&partitions.values(folder)));
        Some(Box::new(Reading { folders, ..self.clone() }))
    }

    fn in_order(&self) -> Option<Box<dyn Scan>> {
        Some(Box::new(Reading { is_journal: true, ..self.clone() }))
    }

    fn pushed_down(&self, pushdown: &Pushdown) -> Option<Box<dyn Scan>> {
        let mut scan = self.clone();
        if matches!(self.decoding.kind, Kind::Parquet | Kind::Orc) {
            scan.decoding.conditions = conditions_on(pushdown, &self.partitions.stored);
        }
        scan.decoding.limit = pushdown.limit;
        // Any rows will do, so their order does not matter.
        scan.is_unordered |= pushdown.limit == Some(u64::MAX);
        let is_used = pushdown.limit.is_some() || !scan.decoding.conditions.is_empty();
        (is_used && self.is_rereadable()).then(|| Box::new(scan) as _)
    }

    fn with_runtime_filter(&self, column: usize, filter: &RuntimeFilter) -> Option<Box<dyn Scan>> {
        let (mut scan, stored) = (self.clone(), &self.partitions.stored);
        scan.decoding.runtime_filters = self.decoding.runtime_filters.with(column, filter, stored);
        let is_used = matches!(self.decoding.kind, Kind::Parquet | Kind::Orc) || !stored.contains(&column);
        is_used.then(|| Box::new(scan) as _)
    }

    fn statistics(&self) -> Option<Statistics> {
        let Reading { table, partitions, decoding, .. } = self;
        (self.reports_statistics && self.is_bounded() && self.glob.is_none()).then_some(())?;
        let (files, share) = list(decoding, &self.path, Instant::now() + TIME_MAX)?;
        let stored = estimate(decoding, &picked(&table.columns, &partitions.stored), &files, share)?;
        let mut statistics = placed(stored, &partitions.stored, table.columns.len());
        let mut folders: Vec<&Path> = files.iter().filter_map(|file| file.path.parent()).collect();
        folders.dedup();
        let values: Vec<_> = folders.iter().map(|folder| partitions.values(folder)).collect();
        for (at, position) in table.partitioned_by.iter().enumerate() {
            let values: Vec<ArrayRef> = values.iter().filter_map(|values| values[at].clone()).collect();
            statistics.columns[*position] = of_partitions(&table.columns[*position].ty, &values);
        }
        Some(statistics)
    }

    fn is_rereadable(&self) -> bool {
        // Each scan would store the bad records.
        let stores_bad = matches!(self.decoding.on_bad_record, OnBadRecord::DeadLetter(_));
        self.is_bounded() && self.changes() == Changelog::Append && !stores_bad
    }

    fn has_unordered_splits(&self) -> bool {
        let has_second = |mut splits: FileEnumerator| {
            (0..2).all(|_| matches!(splits.next_split(0), Ok(Assignment::Split(_))))
        };
        let files = FileSource::new(self, &self.table.columns).files;
        !self.is_bounded() || any_kind!(files, files => files.enumerator(1)).is_ok_and(has_second)
    }
}

impl Lookup for Reading {
    fn load(&self, batch: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        load(&FileSource::new(self, &self.table.columns), &self.table.name, batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_of_a_file_in_snapshots_is_frozen() {
        let sample = b"\xffcut\x01\x01f\x09\0\x04\x09\0\x03\0\0\0";
        let folder = tempfile::tempdir().unwrap();
        let files = FileEnumerator::new(folder.path().into(), None, None, None).unwrap();
        let mut splits = Enumerator { files, is_ordered: false, cutting: None, rest: None };
        splits.restore(sample).unwrap();
        assert_eq!(splits.snapshot().unwrap(), sample);
        let Ok(Assignment::Split(rest)) = splits.next_split(0) else { panic!("no split") };
        assert_eq!((rest.path.to_str(), rest.start, rest.end), (Some("f"), 4, 9));
        assert!(matches!(splits.next_split(0), Ok(Assignment::NoMore)));
        assert_eq!(splits.snapshot().unwrap(), [0; 3]);
    }
}
