//! Hands out the files of a snapshot, and then those that later snapshots append.
//!
//! The state is only a place in the table's manifests, which never change. So its size does not depend on the table's.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_connector_base::retry::{Backoff, Retry};
use flott_connector_base::scan::Part;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::source::{Assignment, Backlog, SplitEnumerator};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::filter::{Extent, Filter};
use super::scope::DeleteFiles;
use super::source::{Reading, Split};
use crate::catalog::Table;
use crate::spec::{Content, MAIN, ManifestEntry, ManifestFile, Snapshot, Status, TableMetadata};

/// Names a snapshot.
#[derive(Clone, Debug, PartialEq)]
pub enum Version {
    /// The head of the scan's branch.
    Latest,
    Earliest,
    Id(i64),
    Tag(String),
    /// The one that was current at this time.
    AsOf(i64),
    /// The first from this time on.
    Since(i64),
}

/// What a scan reads first.
#[derive(Clone, Debug, PartialEq)]
pub enum Start {
    AllRowsOf(Version),
    /// What this snapshot has appended.
    With(Version),
    After(Version),
}

/// What a scan reads after its start.
#[derive(Clone, Debug, PartialEq)]
pub enum Then {
    Nothing,
    AppendsUpTo(Version),
    AppendsEvery(Duration),
}

/// The snapshots of a scan.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    pub branch: String,
    pub start: Start,
    pub then: Then,
    /// The operations whose snapshots are left out although they remove rows.
    pub skipped: Vec<&'static str>,
}

impl Span {
    /// `None` if the branch has no such snapshot yet.
    fn find<'a>(&self, table: &'a TableMetadata, version: &Version) -> Result<Option<&'a Snapshot>> {
        let missing = |what: String| Error::configuration(format!("there is no {what}; it may have expired"));
        let head = table.head(&self.branch);
        let history = || head.into_iter().flat_map(|head| table.ancestors(head.id));
        match version {
            Version::Id(id) => table.snapshot(*id).map(Some).ok_or_else(|| missing(format!("snapshot {id}"))),
            Version::Tag(tag) => table.head(tag).map(Some).ok_or_else(|| missing(format!("tag '{tag}'"))),
            _ if head.is_none() && self.branch != MAIN => Err(missing(format!("branch '{}'", self.branch))),
            Version::Latest => Ok(head),
            Version::Earliest => Ok(history().last()),
            Version::AsOf(ms) => match self.branch == MAIN {
                true => table.snapshot_at(*ms),
                false => history().find(|snapshot| snapshot.timestamp_ms <= *ms),
            }
            .map(Some)
            .ok_or_else(|| missing(format!("snapshot as of {ms} ms"))),
            Version::Since(ms) => {
                match history().take_while(|snapshot| snapshot.timestamp_ms >= *ms).last() {
                    Some(first)
                        if first.timestamp_ms > *ms
                            && first
                                .parent_id
                                .map_or(first.is_cut_off(), |id| table.snapshot(id).is_none()) =>
                    {
                        Err(missing(format!("snapshot between {ms} and {} ms", first.timestamp_ms)))
                    }
                    first => Ok(first),
                }
            }
        }
    }

    /// The rows in the data files of the first snapshot, if it is read whole and its summary says.
    pub fn rows(&self, table: &TableMetadata) -> Option<f64> {
        let Start::AllRowsOf(version) = &self.start else { return None };
        match self.find(table, version).ok()? {
            Some(snapshot) => {
                snapshot.summary.get("total-records")?.parse::<u64>().ok().map(|rows| rows as f64)
            }
            None => Some(0.0),
        }
    }

    fn begin(&self, loaded: &Table) -> Result<Progress> {
        let table = &*loaded.metadata;
        let (Start::AllRowsOf(version) | Start::With(version) | Start::After(version)) = &self.start;
        let first = self.find(table, version)?;
        let (snapshot, place) = match (&self.start, first) {
            (_, None) => (table.head(&self.branch).map(|head| head.id), None),
            (Start::AllRowsOf(_), Some(first)) => {
                (Some(first.id), Some(Place { is_whole: true, ..Place::default() }))
            }
            (Start::With(_), Some(first)) if first.is_cut_off() => {
                (Some(first.id), self.appends(loaded, first)?.then(Place::default))
            }
            (Start::With(_), Some(first)) => (first.parent_id, None),
            (Start::After(_), Some(first)) => (Some(first.id), None),
        };
        let last = match &self.then {
            Then::AppendsUpTo(version) => self.find(table, version)?.map(|last| last.id),
            _ => snapshot,
        };
        let schema = first.and_then(|first| first.schema_id).unwrap_or(table.current_schema_id);
        Ok(Progress { table: table.uuid.clone(), schema, snapshot, place, last })
    }

    /// Whether the files that a snapshot has added hold new rows.
    fn appends(&self, table: &Table, snapshot: &Snapshot) -> Result<bool> {
        if matches!(self.start, Start::With(Version::Since(ms)) if snapshot.timestamp_ms < ms) {
            return Ok(false);
        }
        let operation = snapshot.operation();
        if matches!(operation, "append" | "replace") {
            return Ok(operation == "append");
        }
        let only_adds =
            |entry: &ManifestEntry| entry.status == Status::Added && entry.file.content == Content::Data;
        match table.changes(snapshot)?.iter().all(only_adds) {
            false if !self.skipped.contains(&operation) => Err(Error::configuration(format!(
                "snapshot {} ({operation}) removes rows, but an incremental scan reads only appends",
                snapshot.id
            ))
            .with_remedy(format!(
                "read the table in a batch, or leave out such snapshots with 'streaming-skip-{operation}-snapshots' = 'true'"
            ))),
            appends => Ok(appends),
        }
    }
}

/// The next split of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Place {
    /// All live files are read, not only those that it added.
    is_whole: bool,
    manifest: usize,
    entry: usize,
    offset: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Progress {
    table: String,
    schema: i32,
    /// All up to this one is handed out, but for what follows `place`.
    snapshot: Option<i64>,
    place: Option<Place>,
    /// Where a bounded scan ends.
    last: Option<i64>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Stored {
    V1(Option<Progress>),
}

/// What was read of the snapshot in progress.
struct Listing {
    manifests: Vec<ManifestFile>,
    deletes: DeleteFiles,
    /// Those of the manifest in progress.
    entries: Option<Vec<ManifestEntry>>,
}

struct Loaded {
    table: Table,
    at: Instant,
    filter: Filter,
    listing: Option<Listing>,
    /// The snapshots after the one in progress.
    later: VecDeque<i64>,
}

pub struct Planner {
    reading: Arc<Reading>,
    backoff: Backoff,
    progress: Option<Progress>,
    loaded: Option<Loaded>,
    /// The start of the newest listing, and when the last complete one is outdated.
    began: Instant,
    current_until: Instant,
    backlog: Backlog,
}

impl Planner {
    pub fn new(reading: Arc<Reading>) -> Self {
        Planner {
            reading,
            backoff: Backoff::new(Retry::default()),
            progress: None,
            loaded: None,
            began: Instant::now(),
            current_until: Instant::now(),
            backlog: Backlog::default(),
        }
    }

    fn next(&mut self) -> Result<Assignment<Split>> {
        let (reading, span) = (&*self.reading, &self.reading.span);
        let (progress, loaded) = match (&mut self.progress, &mut self.loaded) {
            (Some(progress), Some(loaded)) => (progress, loaded),
            (progress, loaded) => {
                let table = reading.address.load()?;
                let is_resumed = progress.is_some() && !matches!(span.then, Then::AppendsEvery(_));
                let mut next = progress.clone().map_or_else(|| span.begin(&table), Ok)?;
                next.check(&table)?;
                let current = table.metadata.current_schema_id;
                let schemas = if is_resumed { [next.schema, current] } else { [current, next.schema] };
                let bound = reading.bind(&table.metadata, schemas)?;
                next.schema = bound.schema;
                let (at, later) = (Instant::now(), VecDeque::new());
                (
                    progress.insert(next),
                    loaded.insert(Loaded { table, at, filter: bound.filter, listing: None, later }),
                )
            }
        };
        loop {
            if let Some(split) = loaded.next_of_snapshot(progress, reading.split_bytes)? {
                return Ok(Assignment::Split(split));
            }
            let metadata = loaded.table.metadata.clone();
            let last = match span.then {
                Then::AppendsEvery(_) => span.find(&metadata, &Version::Latest)?.map(|head| head.id),
                _ => progress.last,
            };
            if let Some(last) = last.filter(|_| loaded.later.is_empty()) {
                let later = metadata.since(progress.snapshot, last).map_err(lost)?;
                loaded.later = later.iter().map(|snapshot| snapshot.id).collect();
            }
            if let Some(next) = loaded.later.front().and_then(|id| metadata.snapshot(*id)) {
                progress.place = span.appends(&loaded.table, next)?.then(Place::default);
                progress.snapshot = loaded.later.pop_front();
                continue;
            }
            let Then::AppendsEvery(interval) = span.then else { return Ok(Assignment::NoMore) };
            self.backlog.drains += 1;
            self.current_until = self.began + interval;
            if let Some(rest) = interval.checked_sub(loaded.at.elapsed()) {
                return Ok(Assignment::Later(rest.as_millis() as u64 + 1));
            }
            let (began, table) = (Instant::now(), reading.address.load()?);
            progress.check(&table)?;
            (self.began, loaded.table, loaded.at) = (began, table, Instant::now());
        }
    }
}

fn lost(error: Error) -> Error {
    Error::configuration(format!(
        "{}; start the scan anew, and keep snapshots longer ('history.expire.max-snapshot-age-ms')",
        error.message()
    ))
}

impl Progress {
    fn check(&self, table: &Table) -> Result<()> {
        match self.table.is_empty() || self.table == table.metadata.uuid {
            true => Ok(()),
            false => Err(Error::configuration("it is not the table that the scan began with")
                .with_remedy("start the scan anew")),
        }
    }
}

impl Loaded {
    fn may_match(&self, manifest: &ManifestFile) -> Result<bool> {
        let spec = self.table.metadata.spec_by_id(manifest.spec_id)?;
        let kinds = self.table.metadata.partition_kinds(spec);
        let extents =
            manifest.partitions.iter().zip(&kinds).map(|(summary, kind)| Extent::of_summary(summary, kind));
        Ok(manifest.may_have_live_files() && self.filter.may_match_partitions(spec, &Vec::from_iter(extents)))
    }

    fn list(&self, id: i64, is_whole: bool) -> Result<Listing> {
        let metadata = &self.table.metadata;
        let snapshot =
            metadata.snapshot(id).ok_or_else(|| lost(Error::user(format!("snapshot {id} has expired"))))?;
        let (mut manifests, mut deletes) = (Vec::new(), DeleteFiles::default());
        for manifest in self.table.manifests(snapshot)?.into_iter().rev() {
            if !manifest.has_deletes && (is_whole || manifest.added_snapshot_id == id) {
                manifests.push(manifest);
            } else if manifest.has_deletes && is_whole && self.may_match(&manifest)? {
                let live = self
                    .table
                    .entries(&manifest)?
                    .into_iter()
                    .filter(|entry| entry.status != Status::Deleted);
                live.for_each(|entry| deletes.add(metadata, entry));
            }
        }
        // Older rows first, for the sake of watermarks.
        manifests.sort_by_key(|manifest| manifest.min_sequence_number);
        Ok(Listing { manifests, deletes, entries: None })
    }

    fn next_of_snapshot(
        &mut self,
        progress: &mut Progress,
        split_bytes: Option<u64>,
    ) -> Result<Option<Split>> {
        let (Some(snapshot), Some(place)) = (progress.snapshot, &mut progress.place) else { return Ok(None) };
        let mut listing = self.listing.take().map_or_else(|| self.list(snapshot, place.is_whole), Ok)?;
        let metadata = self.table.metadata.clone();
        let split_bytes =
            split_bytes.map_or_else(|| metadata.number("read.split.target-size", 128 << 20), Ok)?;
        while let Some(manifest) = listing.manifests.get(place.manifest) {
            let entries = match listing.entries.take() {
                Some(entries) => entries,
                None if self.may_match(manifest)? => self.table.entries(manifest)?,
                None => Vec::new(),
            };
            let spec = metadata.spec_by_id(manifest.spec_id)?;
            while let Some(data) = entries.get(place.entry) {
                let is_new = data.status == Status::Added && data.snapshot_id == snapshot;
                let is_read = is_new || (place.is_whole && data.status != Status::Deleted);
                if place.offset == u64::MAX || !is_read || !self.filter.may_match_file(spec, &data.file) {
                    (place.entry, place.offset) = (place.entry + 1, 0);
                    continue;
                }
                let starts = data.file.split_offsets.iter().map(|offset| *offset as u64);
                let end =
                    starts.filter(|start| start.saturating_sub(place.offset) >= split_bytes.max(8)).min();
                let bytes = place.offset..end.unwrap_or(u64::MAX);
                place.offset = bytes.end;
                let split =
                    Split::new(snapshot, progress.schema, data, &listing.deletes.of(&metadata, data), bytes);
                self.listing = Some(Listing { entries: Some(entries), ..listing });
                return Ok(Some(split));
            }
            (place.manifest, place.entry, place.offset) = (place.manifest + 1, 0, 0);
        }
        progress.place = None;
        Ok(None)
    }
}

impl SplitEnumerator for Planner {
    type Split = Part;

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<Part>> {
        let next = match self.next().map_err(|error| error.at(self.reading.address.to_string())) {
            Ok(Assignment::Split(split)) => Assignment::Split(split.encode()?),
            Ok(Assignment::Later(ms)) => Assignment::Later(ms),
            Ok(Assignment::NoMore) => Assignment::NoMore,
            Err(error) => return Ok(Assignment::Later(self.backoff.next(error)?.as_millis() as u64)),
        };
        self.backoff.reset();
        Ok(next)
    }

    fn reports_backlog() -> bool {
        true
    }

    fn backlog(&self) -> Backlog {
        self.backlog.current_until(self.current_until, Instant::now())
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(&Stored::V1(self.progress.clone()), &mut bytes).map(|()| bytes)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        decode_value(state).map(|Stored::V1(progress)| self.progress = progress)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_place_stays_readable() {
        let place = Some(Place { is_whole: true, manifest: 2, entry: 3, offset: 4 });
        let progress = Progress { table: "t".into(), schema: 1, snapshot: Some(5), place, last: None };
        let sample = [0, 1, 1, b't', 2, 1, 10, 1, 1, 2, 3, 4, 0];
        assert_eq!(decode_value::<Stored>(&sample).unwrap(), Stored::V1(Some(progress)));
    }
}
