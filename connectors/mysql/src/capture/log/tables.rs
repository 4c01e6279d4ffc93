//! Table maps: which scans read the rows that follow, and which column is which.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use flott_cdc::{Event, Origin};
use flott_schema::{Error, ErrorCode, Result};

use super::super::binlog::table_map::{self, Stored};
use super::super::catalog::{self, captures};
use super::super::dump::START_ANEW;
use super::super::progress::Copied;
use super::super::schema::{Layout, TableName};
use super::{Decoder, Log, reading};
use crate::values::Kind;

/// The server numbers a table anew each time it opens it.
const NUMBERS_MAX: usize = 4096;

/// A table as one table map describes it.
pub struct Mapped {
    body: Vec<u8>,
    pub name: TableName,
    /// Empty if no scan reads it.
    pub columns: Vec<Stored>,
    /// For each scan that reads it, with its place among the tables whose snapshot runs.
    pub readers: Vec<(Rc<Decoder>, Option<usize>)>,
}

#[derive(Default)]
pub struct Tables(HashMap<u64, Rc<Mapped>>);

impl Tables {
    pub fn get(&self, id: u64) -> Option<Rc<Mapped>> {
        self.0.get(&id).cloned()
    }

    /// Forgets all if they are stale or too many. Call it only between statements.
    pub fn tidy(&mut self, is_stale: bool) {
        if is_stale || self.0.len() > NUMBERS_MAX {
            self.0.clear();
        }
    }
}

impl Log<'_> {
    /// `None` if the event is malformed.
    pub(super) fn map(&mut self, id: u64, body: &[u8]) -> Result<Option<()>> {
        if self.tables.0.get(&id).is_some_and(|mapped| mapped.body == body) {
            return Ok(Some(()));
        }
        let Some((database, table, rest)) = table_map::names(body) else { return Ok(None) };
        let (name, capture) =
            (TableName { database: database.into(), table: table.into() }, self.outbox.capture);
        let (mut scans, mut columns, mut readers) = (self.scans_of(&name), Vec::new(), Vec::new());
        if !scans.is_empty() {
            let Some(stored) = table_map::columns(rest, self.server.is_mariadb) else { return Ok(None) };
            columns = stored;
            match self.identify(&name, &columns) {
                Err(error) if error.code() == ErrorCode::IncompatibleState && self.is_followed() => {
                    self.report(
                        &name,
                        Event::Unreadable("the log does not name the columns that it had".into()),
                    );
                    scans.clear();
                }
                identified => identified?,
            }
            if !self.outbox.progress.layouts.contains_key(&name) {
                Arc::make_mut(&mut self.outbox.progress.layouts).entry(name.clone()).or_default();
            }
        }
        for scan in scans {
            let (progress, id) = (&mut self.outbox.progress, &capture.tables[scan].id);
            if progress.copied(id, &name).is_none() {
                progress.tables_of(id).insert(name.clone(), Copied::All);
            }
            let version = progress.layouts.get(&name).map_or(0, |known| known.version);
            let (origin, layout) = (Origin::new(database, None, table, version), progress.layout(&name));
            let copy = self.copies.position(scan, &name);
            let shape = copy.map(|at| &*self.copies.all[at].plan.shape);
            let reading = reading(capture, progress, scan);
            let decoder = Decoder::new(
                capture,
                scan,
                origin,
                reading,
                self.server.connection.version(),
                &columns,
                layout.map(|layout| &**layout),
                shape,
            )?;
            readers.push((Rc::new(decoder), copy));
        }
        self.tables.0.insert(id, Rc::new(Mapped { body: body.into(), name, columns, readers }));
        Ok(Some(()))
    }

    pub(super) fn scans_of(&self, name: &TableName) -> Vec<usize> {
        let scans = &self.outbox.capture.tables;
        (0..scans.len()).filter(|at| captures(&scans[*at], &self.outbox.progress, name)).collect()
    }

    /// Makes sure that the columns have names: the table map's own, or those of a layout that fits it.
    fn identify(&mut self, name: &TableName, columns: &[Stored]) -> Result<()> {
        let (is_mariadb, progress) = (self.server.is_mariadb, &mut self.outbox.progress);
        let has_names = columns.iter().all(|column| column.name.is_some());
        let fits = |layout: &Layout| {
            // MariaDB appends hidden hashes for long unique keys.
            let is_hash = |column: &Stored| is_mariadb && column.description(None).kind == Kind::Int(8);
            columns.get(layout.columns.len()..).is_some_and(|more| more.iter().all(is_hash))
                && columns
                    .iter()
                    .zip(&layout.columns)
                    .all(|(stored, known)| stored.fits(&known.description()))
        };
        let has_charsets = |layout: &Layout| {
            let mut pairs = columns.iter().zip(&layout.columns);
            pairs.all(|(stored, known)| {
                !known.is_text() || known.charset.is_some() || stored.charset.is_some()
            })
        };
        // Only the catalog tells MariaDB's UUID from a BINARY(16).
        let tells_all = has_names && !is_mariadb && !columns.iter().any(|column| column.is_after_year);
        let is_complete = |layout: &Layout| fits(layout) && has_charsets(layout);
        if tells_all || progress.layout(name).is_some_and(|layout| has_names || is_complete(layout)) {
            return Ok(());
        }
        // One look ahead serves all tables that will need it.
        let met = progress.tables.values().flat_map(|tables| tables.keys());
        let unknown: BTreeSet<_> =
            met.filter(|name| progress.layout(name).is_none()).chain([name]).cloned().collect();
        self.server.revive()?;
        catalog::learn(
            &mut self.server,
            progress,
            unknown.into_iter().collect(),
            self.outbox.capture.output.stop(),
        )?;
        if has_names || progress.layout(name).is_some_and(|layout| fits(layout)) {
            return Ok(());
        }
        Err(Error::configuration(format!(
            "the log does not name the columns of '{name}', and they have changed since {}; SET GLOBAL binlog_row_metadata = FULL, then {START_ANEW}",
            self.position()
        ))
        .with_code(ErrorCode::IncompatibleState))
    }
}
