//! Turns events and the documents of chunks into rows.

use std::collections::HashMap;

use flott_cdc::{Batches, Capture, Origin, RowChange};
use flott_schema::{Error, Result};
use mongodb::bson::RawDocument;

use super::options::MongoDb;
use super::progress::{Progress, Verdict};
use super::start::enable_images;
use super::stream::Event;
use crate::values::{Decoder, Dialect, shown};

/// Collections come and go, so their cache is emptied at this size.
const ROUTES_MAX: usize = 1 << 14;

/// A collection, and the positions of the tables that read it.
struct Route {
    origin: Origin,
    tables: Vec<usize>,
}

pub struct Changes<'a> {
    rows: Rows<'a>,
    routes: HashMap<String, Route>,
    namespace: String,
}

struct Rows<'a> {
    capture: &'a Capture<MongoDb>,
    batches: Batches,
    decoders: Vec<Decoder>,
}

impl<'a> Changes<'a> {
    pub fn new(capture: &'a Capture<MongoDb>) -> Self {
        let decoders =
            capture.tables.iter().map(|table| Decoder::new(&table.columns, Dialect::Capture, table.zone));
        let rows = Rows { capture, batches: capture.batches(), decoders: decoders.collect() };
        Changes { rows, routes: HashMap::new(), namespace: String::new() }
    }

    pub fn batches(&mut self) -> &mut Batches {
        &mut self.rows.batches
    }

    pub fn read(&mut self, table: usize, origin: &Origin, document: &RawDocument) -> Result<()> {
        let Rows { batches, decoders, .. } = &mut self.rows;
        let decode = |document, columns: &mut _| decoders[table].decode(document, columns);
        batches.push(table, origin, 0, document.as_bytes().len(), RowChange::Read(document), decode)
    }

    pub fn event(&mut self, event: &Event<'_>, progress: &Progress) -> Result<()> {
        let (capture, (database, collection)) = (self.rows.capture, event.namespace);
        match event.operation {
            "insert" | "update" | "replace" | "delete" => {}
            "drop" | "rename" => return check_drop(capture, event),
            // The events before them have named the collections.
            _ => return Ok(()),
        }
        self.namespace.clear();
        self.namespace.extend([database, ".", collection]);
        if !self.routes.contains_key(&self.namespace) {
            if self.routes.len() >= ROUTES_MAX {
                self.routes.clear();
            }
            let tables = (0..capture.tables.len())
                .filter(|at| capture.settings[*at].selection.has(database, collection));
            let route =
                Route { origin: Origin::new(database, None, collection, 0), tables: tables.collect() };
            self.routes.insert(self.namespace.clone(), route);
        }
        let Route { origin, tables } = &self.routes[&self.namespace];
        let id = event.key.and_then(|key| key.get("_id").ok().flatten());
        let may_have_ghosts = capture.is_restored || capture.attempt > 0;
        for &at in tables {
            let (table, scan) = (&capture.tables[at], &capture.tables[at].id);
            let has_ghosts = may_have_ghosts && table.takes_ghosts();
            match id.map_or(Verdict::New, |id| progress.verdict(scan, &self.namespace, id, event.time)) {
                Verdict::New => self.rows.change(at, origin, event)?,
                // A ghost would delete the row that the chunk has sent.
                Verdict::Included if has_ghosts => self.rows.change(at, origin, event)?,
                Verdict::Unread if has_ghosts => self.rows.ghost(at, origin, event)?,
                Verdict::Included | Verdict::Unread => {}
            }
        }
        Ok(())
    }
}

impl Rows<'_> {
    fn push(
        &mut self,
        table: usize,
        origin: &Origin,
        event: &Event<'_>,
        change: RowChange<&RawDocument>,
    ) -> Result<()> {
        let decode = |document, columns: &mut _| self.decoders[table].decode(document, columns);
        self.batches.push(table, origin, event.time_ms(), event.bytes, change, decode)
    }

    fn change(&mut self, table: usize, origin: &Origin, event: &Event<'_>) -> Result<()> {
        let is_upsert = self.capture.tables[table].is_upsert;
        // Where changes become rows, a delete stays what it was.
        let moved =
            event.moved.filter(|_| event.operation == "update" || self.capture.tables[table].takes_ghosts());
        let old = if is_upsert { event.key } else { event.before };
        let change = match (event.operation, old, event.after.or(moved)) {
            ("insert", _, Some(new)) => RowChange::Insert(new),
            ("delete", Some(old), None) => RowChange::Delete(old),
            (_, Some(old), Some(new)) => RowChange::Update(Some(old), new),
            // The document was gone when the server looked it up. Its delete follows.
            ("update", _, None) if is_upsert => return Ok(()),
            _ => {
                let id =
                    event.key.and_then(|key| key.get("_id").ok().flatten()).map(shown).unwrap_or_default();
                return Err(Error::configuration(format!(
                    "the {} of the _id {id} in the collection {origin} has no image, since images were off or have expired",
                    event.operation
                ))
                .with_remedy(format!(
                    "run {}, then empty the job's sinks and start it without its state",
                    enable_images(&origin.database, &origin.table)
                )));
            }
        };
        self.push(table, origin, event, change)
    }

    /// A failed attempt may have read the document and written it to a sink. This attempt will not find it as it was.
    fn ghost(&mut self, table: usize, origin: &Origin, event: &Event<'_>) -> Result<()> {
        let is_upsert = self.capture.tables[table].is_upsert;
        let former = if is_upsert { event.key.filter(|_| event.operation == "delete") } else { event.before };
        let Some(former) = former else { return Ok(()) };
        if self.batches.try_row(table, |columns| self.decoders[table].decode(former, columns)).is_err() {
            return Ok(());
        }
        if !is_upsert {
            self.push(table, origin, event, RowChange::Insert(former))?;
        }
        self.push(table, origin, event, RowChange::Delete(former))
    }
}

fn check_drop(capture: &Capture<MongoDb>, event: &Event<'_>) -> Result<()> {
    let minds = |(database, collection): (&str, &str)| {
        capture.settings.iter().any(|table| !table.skips_drops && table.selection.has(database, collection))
    };
    if !minds(event.namespace) && !event.renamed_to.is_some_and(minds) {
        return Ok(());
    }
    let (database, collection) = event.namespace;
    let what = event.renamed_to.map_or("dropped".into(), |to| format!("renamed to '{}.{}'", to.0, to.1));
    Err(Error::configuration(format!(
        "the collection '{database}.{collection}' was {what}, and the oplog does not hold its documents; empty the job's sinks and start it without its state, or set 'scan.on-drop' = 'skip' to keep the rows"
    )))
}
