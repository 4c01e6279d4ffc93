//! Turns the messages of the log into rows: drops what a snapshot has, skips what was sent, and keeps the position.

use std::collections::{BTreeMap, BTreeSet};

use flott_cdc::{Batches, Event, Origin, RowChange};
use flott_connector_base::columns::Builder;
use flott_connector_base::retry::transient;
use flott_schema::{Error, ErrorKind, Result};

use super::catalog::{Catalog, row};
use super::follow::logged;
use super::ghosts::{Ghost, Ghosts};
use super::layout::{Columns, Layout, check_swap, check_widening, with_key_names};
use super::options::{Capture, scan_position};
use super::pgoutput::{Cell, Message, Old, Parser, Relation, Row};
use super::progress::{Attribute, Captured, Fingerprint, Lsn, Position, Progress};
use super::reselect::{Reselected, reselect};
use super::slot::START_ANEW;
use super::tape::Tape;
use super::unseen::await_ddl;
use crate::client::{Connection, quote_name};

/// A table that the stream has described.
struct Described {
    relation: Relation,
    /// One for each scan that reads it.
    layouts: Vec<usize>,
    /// Its partitions without a full identity, with the columns that their old rows have.
    weak_leaves: BTreeMap<u32, Vec<String>>,
}

#[derive(Clone, Copy)]
struct Transaction {
    commit: Lsn,
    time_ms: i64,
    id: u32,
    /// So far.
    changes: u64,
}

/// A row of a dropped change.
pub struct Kept {
    layout: usize,
    message: Box<[u8]>,
    cells: Box<[Cell]>,
    is_whole: bool,
    time_ms: i64,
}

/// A scan, the values by which its sinks know a row, and a table in the progress.
type GhostKey = (usize, Vec<u8>, usize);

pub struct Changes<'a> {
    capture: &'a Capture,
    catalog: &'a Catalog,
    /// For types, and for keys that only the server can order.
    pub control: Connection,
    pub batches: Batches,
    /// The scans whose digests miss a change since the last step.
    lost_digests: BTreeSet<usize>,
    pub position: Position,
    /// The end of the last whole transaction.
    reached: Lsn,
    tables: Vec<Captured>,
    /// Until the log has passed it.
    snapshots_end: Option<Lsn>,
    /// Whether `tables` has changed since the last step.
    has_new_tables: bool,
    transaction: Option<Transaction>,
    described: BTreeMap<u32, Described>,
    /// What the server has described only to an earlier capture. These have no layouts.
    inherited: BTreeMap<u32, Described>,
    /// A partition is described right after its table.
    last_described: Option<u32>,
    layouts: Vec<Layout>,
    ghosts: Ghosts<GhostKey, Kept>,
}

fn malformed() -> Error {
    transient("PostgreSQL sent a change that its protocol does not allow here")
}

impl<'a> Changes<'a> {
    pub fn new(
        capture: &'a Capture,
        catalog: &'a Catalog,
        control: Connection,
        progress: Progress,
        batches: Batches,
    ) -> Self {
        let has_chunks = progress.tables.iter().any(|table| table.chunks.is_some());
        Changes {
            capture,
            catalog,
            control,
            batches,
            lost_digests: BTreeSet::new(),
            position: progress.position,
            reached: progress.position.from,
            tables: progress.tables,
            snapshots_end: has_chunks.then_some(progress.snapshots_end),
            has_new_tables: false,
            transaction: None,
            described: BTreeMap::new(),
            inherited: BTreeMap::new(),
            last_described: None,
            layouts: Vec::new(),
            ghosts: Ghosts::default(),
        }
    }

    pub fn inherit(&mut self, tape: &Tape) {
        for relation in tape.relations().cloned() {
            let (layouts, weak_leaves) = Default::default();
            self.inherited.insert(relation.oid, Described { relation, layouts, weak_leaves });
        }
        for (root, leaf) in tape.weak_leaves(self.catalog) {
            self.inherited
                .entry(root)
                .and_modify(|root| _ = root.weak_leaves.insert(leaf.oid, leaf.identity.clone()));
        }
    }

    /// Describes a table before its first change, as a new stream would. An earlier description could be outdated.
    #[inline]
    fn recall(&mut self, oid: u32) -> Result<()> {
        let Some(known) = self.inherited.get(&oid) else { return Ok(()) };
        self.describe(known.relation.clone(), None)?;
        self.last_described = None;
        Ok(())
    }

    /// The progress that the batches make, once they are taken.
    pub fn step(&mut self) -> impl Fn(&mut Progress) + use<> {
        let tables = std::mem::take(&mut self.has_new_tables).then(|| self.tables.clone());
        let (position, digests, lost) =
            (self.position, self.batches.take_digests(), std::mem::take(&mut self.lost_digests));
        move |progress| {
            progress.position = position;
            progress.add_digests(&digests);
            lost.iter().for_each(|scan| progress.digests[*scan].sum = None);
            tables.iter().for_each(|tables| progress.tables.clone_from(tables));
        }
    }

    /// Takes over those of a step that is not its own.
    pub fn set_fingerprints(&mut self, fingerprints: &[(usize, Fingerprint)]) {
        fingerprints.iter().for_each(|(at, own)| self.tables[*at].fingerprint = Some(own.clone()));
    }

    /// The place of the commit of the transaction that is being read.
    pub fn commit(&self) -> Option<Lsn> {
        self.transaction.map(|transaction| transaction.commit)
    }

    #[inline]
    pub fn apply(&mut self, message: Message, bytes: &[u8], parser: &Parser) -> Result<()> {
        let before = self.last_described.take();
        match message {
            Message::Keepalive { end, .. } => {
                self.last_described = before;
                if self.transaction.is_none() {
                    self.reach(end);
                }
            }
            Message::Begin { commit, time_ms, id } => {
                self.transaction = Some(Transaction { commit, time_ms, id, changes: 0 });
            }
            Message::Commit { end } => {
                self.transaction = None;
                self.reach(end);
            }
            Message::Relation(relation) => self.describe(relation, before)?,
            Message::Change { oid, old, has_new } => {
                self.recall(oid)?;
                let (transaction, was_sent) = self.count()?;
                let row = |cells| Row { message: bytes, cells };
                let old_row = matches!(old, Old::Key | Old::Whole).then(|| row(&parser.old));
                let new_row = has_new.then(|| row(&parser.new));
                let described = self.described.get(&oid).ok_or_else(malformed)?;
                if old_row
                    .iter()
                    .chain(&new_row)
                    .any(|row| row.cells.len() != described.relation.columns.len())
                {
                    return Err(malformed());
                }
                let old = if old == Old::Whole && described.may_be_key(&parser.old) { Old::Key } else { old };
                for at in 0..described.layouts.len() {
                    let change = Change { transaction, was_sent, old, old_row, new_row };
                    self.change(self.described[&oid].layouts[at], change)?;
                }
            }
            Message::Truncate(oids) => self.truncate(&oids)?,
            Message::Other => self.last_described = before,
        }
        Ok(())
    }

    fn reach(&mut self, end: Lsn) {
        self.reached = self.reached.max(end);
        self.position.sent = self.position.sent.max((self.reached, 0));
        if self.ghosts.is_empty() {
            self.position.from = self.reached;
        }
    }

    /// Counts a change. The rows of one statement may share a place in the log, so they are told by their number.
    #[inline]
    fn count(&mut self) -> Result<(Transaction, bool)> {
        let transaction = self.transaction.as_mut().ok_or_else(malformed)?;
        transaction.changes += 1;
        let was_sent = (transaction.commit, transaction.changes) <= self.position.sent;
        self.position.sent = self.position.sent.max((transaction.commit, transaction.changes));
        Ok((*transaction, was_sent))
    }

    fn describe(&mut self, relation: Relation, before: Option<u32>) -> Result<()> {
        // The server describes a table again after any DDL on it. A pipeline then reads the catalog, for the table's key.
        if let Some(own) = self.transaction.filter(|_| self.capture.tables[0].follower.is_some()) {
            await_ddl(&mut self.control, self.capture.output.stop(), own.id, relation.oid)?;
        }
        self.capture.tables[0].report(|| Event::Altered);
        let is_own = |table: &Captured| table.oid == relation.oid && !table.is_left_out();
        let before = before.filter(|_| !self.catalog.tables.contains_key(&relation.oid));
        if let Some(root) = before {
            self.check_partition(root, &relation)?;
        }
        if let Some(root) = before.and_then(|oid| self.described.get_mut(&oid)) {
            match relation.has_full_identity {
                true => root.weak_leaves.remove(&relation.oid),
                false => root.weak_leaves.insert(relation.oid, relation.identity.clone()),
            };
        } else if self.catalog.tables.get(&relation.oid).is_some_and(|table| table.is_partitioned) {
            self.last_described = Some(relation.oid);
        }
        if self.described.get(&relation.oid).is_some_and(|known| known.relation == relation) {
            return Ok(());
        }
        let mut layouts = Vec::new();
        for (at, table) in self.tables.iter().enumerate().filter(|(_, table)| is_own(table)) {
            let scans = &self.capture.tables;
            let scan = scan_position(scans, &table.scan, at).ok_or_else(malformed)?;
            let name = (scans[scan].namespace.text(), scans[scan].pattern.text());
            if scans[scan].is_gone() && name != (&relation.schema, &relation.name) {
                continue;
            }
            let database = &self.capture.settings[scan].login.database;
            let origin = Origin::new(database, Some(&relation.schema), &relation.name, table.version);
            let (attributes, control) = (relation.columns.clone(), &mut self.control);
            let named = with_key_names(&scans[scan], &relation);
            let names = || named.columns.iter().map(|column| &*column.name);
            let declared = scans[scan].primary_key.iter().filter_map(|at| scans[scan].position(*at, names()));
            let declared_key: Vec<_> = declared.collect();
            let identity = named.identity.iter().filter_map(|name| names().position(|one| one == name));
            let columns = || attributes.iter().map(|column| (column.name.clone(), logged(column))).collect();
            let is_followed = scans[scan].report(|| Event::Columns(columns()));
            layouts.push(self.layouts.len());
            self.layouts.push(Layout {
                table: at,
                scan,
                columns: Columns::new(&scans[scan], table, &origin, &named.columns, control)?,
                is_adopted: is_followed,
                row_key: if relation.has_full_identity { declared_key.clone() } else { identity.collect() },
                declared_key,
                chunk_key: table
                    .key
                    .parts
                    .iter()
                    .map(|(name, _)| names().position(|one| one == name))
                    .collect(),
                origin,
                attributes,
            });
        }
        let known = self.described.remove(&relation.oid).or(self.inherited.remove(&relation.oid));
        let weak_leaves = known.map(|known| known.weak_leaves).unwrap_or_default();
        self.described.insert(relation.oid, Described { relation, layouts, weak_leaves });
        Ok(())
    }

    /// A partition that has come and gone between two looks at the catalog shows only here.
    fn check_partition(&mut self, root: u32, leaf: &Relation) -> Result<()> {
        let needs_rows = |table: &&Captured| {
            let is_known = table.fingerprint.as_ref().is_none_or(|print| print.files.contains_key(&leaf.oid));
            let scan = self.capture.tables.iter().find(|scan| scan.id == table.scan);
            let is_in_snapshot = self.transaction.is_some_and(|own| sees(table, own.id) == Some(true));
            !is_known
                && !is_in_snapshot
                && scan.is_some_and(|scan| {
                    scan.follower.is_some() || scan.holds_table() && !scan.skips_truncations()
                })
        };
        let Some(table) =
            self.tables.iter().filter(|table| table.oid == root && !table.is_left_out()).find(needs_rows)
        else {
            return Ok(());
        };
        if self.control.query(&format!("SELECT 1 FROM pg_inherits WHERE inhrelid = {}", leaf.oid))?.is_empty()
        {
            let own = self.tables.iter().filter(|table| table.oid == root);
            let scans =
                self.capture.tables.iter().filter(|scan| own.clone().any(|table| table.scan == scan.id));
            let cause = || Event::Emptied(format!("its partition {} was detached or dropped", leaf.name));
            if scans.filter(|scan| scan.report(cause)).count() > 0 {
                return Ok(());
            }
            return Err(Error::configuration(format!(
                "table '{}': its partition {}.{} was detached or dropped before the job had read its changes",
                table.name, leaf.schema, leaf.name
            ))
            .with_remedy(format!("{START_ANEW}, or set 'scan.on-truncate' = 'skip' to keep the rows")));
        }
        Ok(())
    }

    fn truncate(&mut self, oids: &[u32]) -> Result<()> {
        oids.iter().try_for_each(|oid| self.recall(*oid))?;
        let (transaction, was_sent) = self.count()?;
        for layout in oids.iter().filter_map(|oid| self.described.get(oid)).flat_map(|known| &known.layouts) {
            let layout = &self.layouts[*layout];
            if !was_sent && sees(&self.tables[layout.table], transaction.id) != Some(true) {
                self.capture.tables[layout.scan].truncated(&layout.origin)?;
                self.lost_digests.insert(layout.scan);
            }
        }
        Ok(())
    }

    #[inline]
    fn change(&mut self, at: usize, mut change: Change<'_>) -> Result<()> {
        if self.tables[self.layouts[at].table].chunks.is_some() {
            change = self.without_snapshot(at, change)?;
        }
        let Change { transaction, was_sent, old, old_row, new_row } = change;
        let Some(any) = old_row.or(new_row).filter(|_| !was_sent) else { return Ok(()) };
        if !self.layouts[at].is_adopted {
            self.adopt(at)?;
        }
        let layout = &mut self.layouts[at];
        let lacks_old = old == Old::Omitted || old == Old::Key && old_row.is_some();
        let (scan, mut new_row) = (&self.capture.tables[layout.scan], new_row);
        let goes_by_key = lacks_old && !scan.is_upsert;
        if goes_by_key {
            self.lost_digests.insert(layout.scan);
        }
        // The identity may have been another for only a moment, which no look at the catalog sees.
        let logs_key = || self.described[&self.tables[layout.table].oid].logs_key(layout);
        if lacks_old && !((scan.is_upsert || scan.is_copied) && logs_key()) {
            if scan.report(|| Event::Unreadable("the log lacks the old row of a change".into())) {
                return Ok(());
            }
            return Err(Error::configuration(format!(
                "the log lacks the old row of a change of the table {}",
                layout.origin
            ))
            .with_remedy(format!(
                "run ALTER TABLE .. REPLICA IDENTITY FULL on it and on each of its partitions, {START_ANEW}"
            )));
        }
        let reselected = match (new_row, &layout.columns) {
            // Where changes become rows or are skipped, no later change would correct a newer value.
            (Some(new), Ok(columns)) if (scan.is_upsert || goes_by_key) && scan.takes_ghosts() => {
                let (lacking, stop) = (columns.lacking(new), self.capture.output.stop());
                let oid = (!lacking.is_empty()).then_some(self.tables[layout.table].oid);
                let table = oid.and_then(|oid| self.catalog.tables.get(&oid));
                let read = |table| {
                    reselect(&mut self.control, stop, (table, layout), (transaction.id, new), &lacking)
                };
                table.map(read).transpose()?
            }
            _ => None,
        };
        let keeps_key =
            old_row.zip(new_row).is_none_or(|(old, new)| are_equal(&layout.declared_key, old, new));
        match &reselected {
            Some(Reselected::Whole(message, cells)) => new_row = Some(Row { message, cells }),
            Some(Reselected::Outdated) if keeps_key => return Ok(()),
            Some(Reselected::Outdated) => {
                self.lost_digests.insert(layout.scan);
                new_row = None;
            }
            Some(Reselected::Unknown) | None => {}
        }
        let any = new_row.unwrap_or(any);
        let change = match (old_row, new_row) {
            (Some(old), Some(new)) if keeps_key => RowChange::Update((!goes_by_key).then_some(old), new),
            (Some(old), Some(new)) => RowChange::Move(old, new),
            (Some(old), None) => RowChange::Delete(old),
            (None, _) if old == Old::Omitted => RowChange::Update(None, any),
            (None, _) => RowChange::Insert(any),
        };
        let columns = layout.columns.as_mut().map_err(|why| Error::configuration(&*why))?;
        let decode = |row, builders: &mut _, only: Option<&_>| columns.decode(row, builders, only);
        self.batches.push_or_key(
            layout.scan,
            &layout.origin,
            transaction.time_ms,
            any.message.len(),
            change,
            decode,
        )
    }

    /// Compares a version of a table with the one whose rows were sent before.
    #[cold]
    fn adopt(&mut self, at: usize) -> Result<()> {
        let layout = &mut self.layouts[at];
        let (table, columns) =
            (&mut self.tables[layout.table], layout.columns.as_ref().map_err(Error::configuration)?);
        check_widening(columns, &layout.origin, &table.columns, &layout.attributes)?;
        if table.columns != layout.attributes {
            if let Some(names) = columns.swapped(&table.columns, &layout.attributes) {
                let now = Catalog::read(&mut self.control, &self.capture.tables)?;
                let now = now.tables.get(&table.oid).map(|found| found.attributes()).unwrap_or_default();
                check_swap(&layout.origin, names, &now)?;
            }
            table.version += u32::from(!table.columns.is_empty());
            table.columns.clone_from(&layout.attributes);
            self.has_new_tables = true;
        }
        (layout.origin.version, layout.is_adopted) = (table.version, true);
        Ok(())
    }

    /// Removes the rows of a change that the snapshot includes. Each is judged by its own key.
    fn without_snapshot<'m>(&mut self, at: usize, change: Change<'m>) -> Result<Change<'m>> {
        let Change { transaction, was_sent, old, old_row, new_row } = change;
        let mut is_dropped =
            |row: Option<Row<'_>>| row.map_or(Ok(false), |row| self.is_seen(at, transaction.id, row));
        let (drops_old, drops_new) = (is_dropped(old_row)?, is_dropped(new_row)?);
        if let (Old::Nothing, Some(row), false) = (old, new_row, self.ghosts.is_empty()) {
            self.forget_in_other_shards(at, row);
        }
        let layout = &self.layouts[at];
        if self.tables[layout.table].is_repeated && self.capture.tables[layout.scan].takes_ghosts() {
            for (row, is_dropped, is_old) in [(old_row, drops_old, true), (new_row, drops_new, false)] {
                let Some(row) = row.filter(|_| is_dropped || !self.ghosts.is_empty()) else { continue };
                let key = self.ghost_key(at, row);
                if is_dropped {
                    let (message, cells, time_ms) =
                        (row.message.into(), row.cells.into(), transaction.time_ms);
                    let is_whole = !is_old || old == Old::Whole;
                    let kept = Some(Kept { layout: at, message, cells, is_whole, time_ms });
                    let (former, current) = if is_old { (kept, None) } else { (None, kept) };
                    self.ghosts.dropped(
                        key,
                        former,
                        current,
                        2 * (row.message.len() + size_of_val(row.cells)),
                    );
                } else if let Some(ghost) = self.ghosts.take(&key).filter(|_| !was_sent) {
                    self.clear(&ghost)?;
                }
            }
        }
        Ok(Change {
            old_row: old_row.filter(|_| !drops_old),
            new_row: new_row.filter(|_| !drops_new),
            ..change
        })
    }

    /// The key may have moved here. Its ghost would then delete the live row in a sink that merges the shards.
    fn forget_in_other_shards(&mut self, at: usize, inserted: Row<'_>) {
        let (scan, values, own) = self.ghost_key(at, inserted);
        self.ghosts.forget((scan, values.clone(), 0)..=(scan, values, usize::MAX), |key| key.2 != own);
    }

    fn is_seen(&mut self, at: usize, transaction: u32, values: Row<'_>) -> Result<bool> {
        let layout = &self.layouts[at];
        let table = &self.tables[layout.table];
        let (None, Some(chunks)) = (sees(table, transaction), &table.chunks) else {
            return Ok(sees(table, transaction) == Some(true));
        };
        let Some(key) = &layout.chunk_key else {
            let origin = &layout.origin;
            return Err(Error::configuration(format!(
                "the table {origin} lost its key during its snapshot; {START_ANEW}"
            )));
        };
        let values = || key.iter().map(|at| values.text(*at));
        let range = if table.key.is_ordered_here() {
            chunks.bounds().partition_point(|bound| table.key.compare(bound, values()).is_lt())
        } else {
            let schema = layout.origin.schema.as_deref().unwrap_or_default();
            let quoted = format!("{}.{}", quote_name(schema), quote_name(&layout.origin.table));
            let values = values().map(|text| String::from_utf8_lossy(text).into()).collect();
            row(&mut self.control, &table.key.placing(&quoted, chunks.bounds(), &values))?.parsed()?
        };
        let mark = chunks.marks().get(range).and_then(Option::as_ref).ok_or_else(malformed)?;
        Ok(mark.sees(transaction))
    }

    fn ghost_key(&self, at: usize, row: Row<'_>) -> GhostKey {
        let (layout, mut values) = (&self.layouts[at], Vec::new());
        for at in layout.identity() {
            values.extend_from_slice(row.text(*at));
            // No text has it.
            values.push(0);
        }
        (layout.scan, values, layout.table)
    }

    /// Adds the changes that remove a ghost from sinks.
    pub fn clear(&mut self, ghost: &Ghost<Kept>) -> Result<()> {
        let Some(last) = ghost.former.last() else { return Ok(()) };
        let Layout { scan, ref origin, .. } = self.layouts[last.layout];
        let (origin, declared) = (origin.clone(), &self.capture.tables[scan]);

        let mut decode = |kept: &Kept, builders: &mut [Builder]| {
            let columns =
                self.layouts[kept.layout].columns.as_mut().map_err(|why| Error::configuration(&*why))?;
            columns.decode(Row { message: &kept.message, cells: &kept.cells }, builders, None)
        };
        // A bad row was never sent, and must not fail the job after the user has corrected it.
        let mut try_row = |row: &Kept| {
            self.batches.try_row(scan, |builders| decode(row, builders)).map_err(|error| error.kind())
        };
        let current = match ghost.current.as_ref().map(&mut try_row) {
            None | Some(Err(ErrorKind::BadInput)) => None,
            Some(Ok(())) => ghost.current.as_ref(),
            Some(Err(_)) => return Ok(()),
        };
        let is_sendable =
            |row: &&Kept| (row.is_whole || declared.is_upsert || declared.is_copied) && try_row(row).is_ok();
        let ghost = Ghost { former: ghost.former.iter().filter(is_sendable).collect(), current };
        self.batches.undigested(scan, |batches| {
            ghost.changes(|row| row.is_whole).into_iter().try_for_each(|change| {
                let decode = |row: &&Kept, builders: &mut _| decode(row, builders);
                batches.push(scan, &origin, last.time_ms, last.message.len(), change, decode)
            })
        })
    }

    /// Once the log has passed the snapshots: the ghosts to [`clear`](Self::clear) before [`pass`](Self::pass).
    pub fn due_ghosts(&mut self) -> Option<impl Iterator<Item = Ghost<Kept>> + use<>> {
        let is_between = self.transaction.is_none() && (self.reached, 0) == self.position.sent;
        let is_due = is_between && self.snapshots_end.is_some_and(|end| end <= self.reached);
        is_due.then(|| self.ghosts.take_all().map(|(_, ghost)| ghost))
    }

    pub fn pass(&mut self) {
        self.tables.iter_mut().for_each(|table| (table.chunks, table.is_repeated) = (None, false));
        (self.snapshots_end, self.has_new_tables, self.position.from) = (None, true, self.reached);
    }
}

#[derive(Clone, Copy)]
struct Change<'m> {
    transaction: Transaction,
    was_sent: bool,
    old: Old,
    old_row: Option<Row<'m>>,
    new_row: Option<Row<'m>>,
}

impl Described {
    /// Whether each change of the declared key is in the log.
    fn logs_key(&self, layout: &Layout) -> bool {
        let has_key = |identity: &Vec<String>| {
            layout.declared_key.iter().all(|at| identity.contains(&layout.attributes[*at].name))
        };
        self.weak_leaves.values().chain([&self.relation.identity]).all(has_key)
    }

    /// The server calls an old row whole if the table's identity is full, even if the partition has logged only its key.
    #[inline]
    fn may_be_key(&self, cells: &[Cell]) -> bool {
        self.weak_leaves.values().any(|identity| {
            let is_other = |(column, _): &(&Attribute, _)| !identity.contains(&column.name);
            let mut others = self.relation.columns.iter().zip(cells).filter(is_other).peekable();
            others.peek().is_some() && others.all(|(_, cell)| *cell == Cell::Null)
        })
    }
}

/// Whether the table's snapshot includes a transaction; `None` if some chunks do.
fn sees(table: &Captured, transaction: u32) -> Option<bool> {
    let mut marks = table.chunks.iter().flat_map(|chunks| chunks.marks()).flatten();
    let first = marks.next().is_some_and(|mark| mark.sees(transaction));
    marks.all(|mark| mark.sees(transaction) == first).then_some(first)
}

#[inline]
fn are_equal(key: &[usize], old: Row<'_>, new: Row<'_>) -> bool {
    key.iter().all(|at| old.text(*at) == new.text(*at))
}
