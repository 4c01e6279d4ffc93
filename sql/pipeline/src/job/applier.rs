//! Gathers the changes of the log, and writes them to their targets. It commits only between the source's transactions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_cdc::follow::{Inspector, Log};
use flott_connector_base::columns::size_bytes;
use flott_connector_base::mirror::{Mirror, MirrorClient, Origin};
use flott_connector_base::retry::Stop;
use flott_connector_base::write::is_delete;
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_dataflow::notices;
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::held::Net;

use super::state::Phase;
use super::tables::{Link, Tables};
use crate::plan::conversion::{Filtered, retained};

/// Beyond this, changes are written before their transaction has ended.
const GATHERED_BYTES_MAX: usize = 32 << 20;
/// What a column of a batch takes besides its values.
const COLUMN_BYTES: usize = 200;
const GATHERED_ROWS_MAX: usize = 500_000;
/// A target with transactions gets a step of a backlog once it has so many rows, in all and for each table.
const STEP_ROWS: usize = 16_000;
const STEP_ROWS_OF_TABLE: usize = 250;
const FETCHED_KEYS_MAX: usize = 250;
/// Lookups delay all tables. If they would take longer than this, and than a snapshot at that rate, it takes their place.
const LOOKUP_PATIENCE: Duration = Duration::from_secs(1);
const SNAPSHOT_ROWS_PER_SECOND: u64 = 200_000;
/// Changes wait for half as long as the last write took, so a backlog is written in ever larger steps.
const PATIENCE_MAX: Duration = Duration::from_secs(1);

pub struct Applier {
    mirror: Arc<dyn Mirror>,
    client: Option<Box<dyn MirrorClient>>,
    /// By the positions of the target and of the link.
    gathered: BTreeMap<usize, BTreeMap<usize, Vec<ChangeBatch>>>,
    /// Rows and bytes.
    size: (usize, usize),
    /// Set while there are changes that are not committed.
    due: Option<Instant>,
    cost: Duration,
    /// After a failure, nothing commits before this position, so that readers see no older state again.
    pub floor: u64,
}

/// Where the other rows of a deleted key are looked up.
pub struct Source<'a> {
    pub inspector: &'a mut dyn Inspector,
    pub log: Option<&'a dyn Log>,
    pub stop: &'a Stop,
}

/// An error in writing to a target, with the links that had rows for it.
pub struct Failure(pub Vec<usize>, pub Error);

impl Applier {
    pub fn new(mirror: Arc<dyn Mirror>) -> Self {
        Applier {
            mirror,
            client: None,
            gathered: BTreeMap::new(),
            size: (0, 0),
            due: None,
            cost: Duration::ZERO,
            floor: 0,
        }
    }

    pub fn client(&mut self) -> Result<&mut dyn MirrorClient> {
        let client = self.client.take().map_or_else(|| self.mirror.connect(0), Ok)?;
        Ok(&mut **self.client.insert(client))
    }

    pub fn due(&self) -> Option<Instant> {
        self.due
    }

    pub fn is_full(&self) -> bool {
        // The capture reads on only during a short write.
        let is_worth_writing = self.mirror.traits().has_transactions
            && self.size.0 >= STEP_ROWS.max(STEP_ROWS_OF_TABLE * self.gathered.len());
        is_worth_writing || self.size.0 >= GATHERED_ROWS_MAX || self.size.1 >= GATHERED_BYTES_MAX
    }

    pub fn gather(&mut self, tables: &Tables, at: usize, rows: ChangeBatch) {
        let link = &tables.links[at];
        if rows.is_empty() {
            return;
        }
        self.due.get_or_insert_with(|| {
            Instant::now() + self.mirror.traits().interval.max(PATIENCE_MAX.min(self.cost / 2))
        });
        self.size =
            (self.size.0 + rows.len(), self.size.1 + size_bytes(&rows) + COLUMN_BYTES * rows.columns().len());
        self.gathered.entry(link.target).or_default().entry(at).or_default().push(rows);
    }

    /// Returns the number of rows.
    pub fn write(
        &mut self,
        tables: &mut Tables,
        source: &mut Source<'_>,
    ) -> std::result::Result<u64, Failure> {
        let (began, rows) = (Instant::now(), std::mem::take(&mut self.size).0);
        let works = Vec::from_iter(tables.works().map(|(target, work)| (target, work.clone())));
        let mut shards = vec![0; tables.targets.len()];
        tables.links.iter().for_each(|link| shards[link.target] += 1);
        for (target, links) in std::mem::take(&mut self.gathered) {
            let layout = tables.targets[target].layout.clone();
            let mut write = || {
                let each = links.iter().map(|(at, batches)| changes(tables, &tables.links[*at], batches));
                let each = each.collect::<Result<Vec<_>>>()?;
                let may_share_keys =
                    |at: usize| shards[target] > 1 || !tables.links[at].conversion.is_unique();
                let changed =
                    Vec::from_iter(links.keys().copied().zip(&each).filter(|(at, _)| may_share_keys(*at)));
                let mut found = survivors(tables, target, &changed, source.inspector)?;
                if let Some(log) = source.log.filter(|_| !found.rows.is_empty()) {
                    // A commit is in the log before queries see it.
                    source.inspector.await_commits(&log.progress()?, source.stop)?;
                    found = survivors(tables, target, &changed, source.inspector)?;
                }
                for rows in
                    ordered(each, tables.is_stream)?.iter().chain(&found.rows).filter(|rows| !rows.is_empty())
                {
                    for (_, work) in works.iter().filter(|(own, _)| *own == target) {
                        work.touch(rows)?;
                    }
                    self.client()?.write(&layout, rows, Origin::Log)?;
                }
                Ok(found.too_slow)
            };
            let too_slow = write().map_err(|error: Error| {
                Failure(links.keys().copied().collect(), error.at(format!("writing '{}'", layout.name)))
            })?;
            for at in too_slow {
                notices::say(&format!(
                    "table '{}': looking up its deleted keys takes too long, so the job reads it again; \
                     if its 'primary-keys' have no index, give them one",
                    tables.links[at].state.source.name
                ));
                tables.reread(at, false);
            }
            for (at, batches) in links {
                tables.links[at].state.rows += batches.iter().map(|rows| rows.len() as u64).sum::<u64>();
            }
        }
        (self.cost, self.due) = (began.elapsed(), self.due.map(|_| began));
        Ok(rows as u64)
    }

    /// All that was gathered must be written.
    pub fn commit(&mut self, position: u64) -> Result<()> {
        if self.due.take().is_some() {
            self.client()?.commit(position)?;
            self.floor = position;
        }
        Ok(())
    }

    /// Forgets what is not committed, and what the connection has prepared.
    pub fn roll_back(&mut self) {
        (self.client, self.size, self.due) = (None, (0, 0), None);
        self.gathered.clear();
    }
}

/// For a table, the last change of each key. A stream gets all.
fn changes(tables: &Tables, link: &Link, batches: &[ChangeBatch]) -> Result<ChangeBatch> {
    let (conversion, filtered) =
        (&link.conversion, if tables.is_upsert(link) { Filtered::Deleted } else { Filtered::Dropped });
    let rows =
        conversion.keyed(conversion.apply(&ChangeBatch::concat(batches)?, filtered)?, link.is_waiting())?;
    match (tables.is_stream, link.is_waiting()) {
        (true, _) => Ok(rows),
        (false, true) => conversion.hasher.last_rows(&conversion.layout, &rows),
        (false, false) => Net::default().last_rows(&rows, &conversion.layout.key),
    }
}

/// The order between shards is lost. A row that has moved from one to another must stay, so deletes come first.
fn ordered(shards: Vec<ChangeBatch>, is_stream: bool) -> Result<Vec<ChangeBatch>> {
    if shards.len() == 1 || is_stream {
        return Ok(shards);
    }
    let part = |deletes: bool| {
        shards
            .iter()
            .map(move |rows| retained(rows.clone(), |row| is_delete(rows.kinds().get(row)) == deletes))
    };
    part(true).chain(part(false)).collect()
}

#[derive(Default)]
struct Survivors {
    rows: Vec<ChangeBatch>,
    /// The links in which not all keys were looked up.
    too_slow: Vec<usize>,
}

/// The rows that remain for the keys which the `changed` links have deleted: in other shards, or in the same table if
/// its server lets that key repeat. `UPDATE t SET k = k + 1` adds each key before it deletes it.
fn survivors(
    tables: &Tables,
    target: usize,
    changed: &[(usize, &ChangeBatch)],
    source: &dyn Inspector,
) -> Result<Survivors> {
    let (mut deletes, mut found) = (Vec::new(), Survivors::default());
    for (at, rows) in changed {
        let key = &tables.targets[target].layout.key;
        let last = if tables.is_stream { Net::default().last_rows(rows, key)? } else { (*rows).clone() };
        let rows = retained(last.clone(), |row| last.kinds().get(row) == RowKind::Delete)?;
        deletes.extend((!rows.is_empty()).then_some((*at, rows)));
    }
    let shards = tables.links.iter().enumerate().take_while(|_| !deletes.is_empty());
    for (own, Link { conversion, state, .. }) in
        shards.filter(|(_, link)| link.target == target && !tables.skips(link) && !link.state.is_gone)
    {
        let is_rival = |at: usize| {
            (at != own || !conversion.is_unique())
                && tables.links[at].conversion.key_constants == conversion.key_constants
        };
        let (key, layout) = (&conversion.key_columns, &conversion.layout);
        let of_rivals =
            Vec::from_iter(deletes.iter().filter(|(at, _)| is_rival(*at)).map(|(_, rows)| rows.clone()));
        if of_rivals.is_empty() {
            continue;
        }
        let rows = Net::default().last_rows(&ChangeBatch::concat(&of_rivals)?, &layout.key)?;
        let columns =
            Vec::from_iter(key.iter().map(|(at, name)| Column::new(name, layout.columns[*at].ty.clone())));
        let keys =
            ChangeBatch::new(rows.len(), key.iter().map(|(at, _)| rows.columns()[*at].clone()).collect())?;
        let (began, patience) =
            (Instant::now(), Duration::from_secs(conversion.rows / SNAPSHOT_ROWS_PER_SECOND));
        for first in (0..keys.len()).step_by(FETCHED_KEYS_MAX) {
            // A snapshot that started anew each time would never end.
            if first > 0
                && state.phase == Phase::Following
                && began.elapsed().mul_f64((keys.len() - first) as f64 / first as f64)
                    > patience.max(LOOKUP_PATIENCE)
            {
                found.too_slow.push(own);
                break;
            }
            let some = keys.slice(first, FETCHED_KEYS_MAX.min(keys.len() - first));
            let rows = source.fetch(&conversion.source.name, &conversion.columns, &columns, &some)?;
            let rows = Net::default().last_rows(&conversion.apply(&rows, Filtered::Dropped)?, &layout.key)?;
            found.rows.extend(Some(rows).filter(|rows| !rows.is_empty()));
        }
    }
    Ok(found)
}
