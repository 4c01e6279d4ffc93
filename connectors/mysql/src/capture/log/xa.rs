//! XA transactions. Their rows are logged when they are prepared, and count only if a later transaction commits them.
//! Rows after a savepoint wait here too, since the log may have a rollback to it.
//!
//! Checkpoints do not hold them. If a commit comes for rows that this session has not seen, it looks back in the log.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow::{Break, Continue};

use flott_schema::{Error, Result};

use super::super::binlog::event::{self, Event, Xid};
use super::super::binlog::table_map;
use super::super::dump::{Dump, START_ANEW, malformed};
use super::super::progress::file_number;
use super::super::schema::{Scope, SqlMode, Statement, TableName};
use super::Log;

/// For all that are prepared at one time.
const BYTES_MAX: usize = 128 << 20;

#[derive(Default)]
pub struct Prepared {
    /// The table maps and rows of captured tables.
    held: HashMap<Xid, Vec<Vec<u8>>>,
    open: Option<Open>,
    bytes: usize,
}

/// The events that wait in the open transaction.
#[derive(Default)]
struct Open {
    events: Vec<Vec<u8>>,
    /// The numbers of its captured tables.
    captured: HashSet<u64>,
    /// The number of events at each.
    savepoints: HashMap<String, usize>,
    is_xa: bool,
}

impl Prepared {
    pub fn is_collecting(&self) -> bool {
        self.open.is_some()
    }

    /// Call it when a transaction begins, or is rolled back.
    pub fn collect(&mut self, is_xa: bool) {
        self.truncate(0);
        self.open = is_xa.then(|| Open { is_xa, ..Open::default() });
    }

    /// Holds the rest of the transaction.
    pub fn doubt(&mut self) {
        self.open.get_or_insert_default();
    }

    pub fn mark(&mut self, savepoint: String) {
        let open = self.open.get_or_insert_default();
        open.savepoints.insert(savepoint, open.events.len());
    }

    pub fn roll_back_to(&mut self, savepoint: &str) {
        self.truncate(
            self.open.as_ref().and_then(|open| open.savepoints.get(savepoint).copied()).unwrap_or(0),
        );
    }

    fn truncate(&mut self, count: usize) {
        if let Some(Open { events, .. }) = &mut self.open {
            self.bytes -= events.drain(count.min(events.len())..).map(|event| event.len()).sum::<usize>();
        }
    }

    fn hold(
        &mut self,
        event: &Event<'_>,
        bytes: &[u8],
        is_captured: impl Fn(&TableName) -> bool,
    ) -> Result<()> {
        let Some(Open { events, captured, is_xa, .. }) = &mut self.open else { return Ok(()) };
        match event {
            Event::TableMap { id, body } => match table_map::names(body) {
                Some((database, table, _))
                    if !is_captured(&TableName { database: database.into(), table: table.into() }) =>
                {
                    return Ok(());
                }
                _ => captured.insert(*id),
            },
            Event::Rows(rows) if captured.contains(&rows.table) => true,
            _ => return Ok(()),
        };
        events.push(bytes.into());
        self.bytes += bytes.len();
        match self.bytes <= BYTES_MAX || !*is_xa {
            true => Ok(()),
            false => Err(Error::configuration("prepared XA transactions hold more than 128 MiB of rows")
                .with_remedy(format!("keep them smaller, then {START_ANEW}"))),
        }
    }

    fn finish(&mut self, xid: Xid) {
        self.take(&xid);
        self.held.insert(xid, self.open.take().unwrap_or_default().events);
    }

    pub fn take(&mut self, xid: &str) -> Option<Vec<Vec<u8>>> {
        self.held.remove(xid).inspect(|events| self.bytes -= events.iter().map(Vec::len).sum::<usize>())
    }
}

impl Log<'_> {
    pub(super) fn hold(&mut self, event: Event<'_>, bytes: &[u8]) -> Result<()> {
        let mut prepared = std::mem::take(&mut self.prepared);
        prepared.hold(&event, bytes, |name| !self.scans_of(name).is_empty())?;
        self.prepared = prepared;
        if self.prepared.bytes > BYTES_MAX { self.release() } else { Ok(()) }
    }

    /// Hands on the rows that waited for a rollback.
    pub(super) fn release(&mut self) -> Result<()> {
        let Some(open) = self.prepared.open.take_if(|open| !open.is_xa) else { return Ok(()) };
        self.prepared.bytes -= open.events.iter().map(Vec::len).sum::<usize>();
        // The counts of these savepoints lack the rows before them, so a rollback to one is refused.
        self.handle_all(open.events)
    }

    fn handle_all(&mut self, events: Vec<Vec<u8>>) -> Result<()> {
        for bytes in events {
            let (header, event) = event::parse(&bytes).ok_or_else(|| malformed(&bytes, self.position()))?;
            self.handle(header, event, &bytes)?;
        }
        Ok(())
    }

    pub(super) fn prepare(&mut self, xid: Xid, is_commit: bool) -> Result<()> {
        // Rows before the start time were passed over, so a later commit has to look back.
        match self.outbox.progress.skips_before_ms {
            Some(_) => self.prepared.collect(false),
            None => self.prepared.finish(xid.clone()),
        }
        if is_commit {
            self.replay(&xid)?;
        }
        self.commit()
    }

    /// Hands on the rows of a prepared transaction, as those of the one that commits it.
    pub(super) fn replay(&mut self, xid: &str) -> Result<()> {
        if self.outbox.progress.skips_before_ms.is_some() {
            return Ok(());
        }
        if !self.prepared.held.contains_key(xid) {
            self.look_back(xid)?;
        }
        let events = self.prepared.take(xid).unwrap_or_default();
        // The transaction that commits it cannot be rolled back.
        self.prepared.collect(false);
        self.handle_all(events)
    }

    /// Reads earlier files, the newest first. It keeps all that are still prepared, so that they need no look of their own.
    fn look_back(&mut self, xid: &str) -> Result<()> {
        self.server.revive()?;
        let (here, files) = (self.position().clone(), self.server.files()?);
        let scope = Scope { database: "", lowers_names: false, sql_mode: SqlMode::STRICT };
        for (file, _) in files.iter().rev().filter(|(file, _)| file_number(file) <= file_number(&here.file)) {
            let mut found = Prepared::default();
            let mut look = |event: Event<'_>, bytes: &[u8]| {
                match event {
                    Event::Begin { is_xa, .. } => found.collect(is_xa),
                    Event::Prepare { xid, is_commit: false } => found.finish(xid),
                    Event::Statement { text, .. } => match scope.parse(&String::from_utf8_lossy(&text)) {
                        Statement::XaStart => found.collect(true),
                        Statement::Savepoint(name) if found.is_collecting() => found.mark(name),
                        Statement::RollbackTo(name) => found.roll_back_to(&name),
                        Statement::XaCommit(xid) | Statement::XaRollback(xid) => drop(found.take(&xid)),
                        _ => {}
                    },
                    _ => found.hold(&event, bytes, |name| !self.scans_of(name).is_empty())?,
                }
                Ok::<_, Error>(())
            };
            Dump::scan(
                &self.server,
                &self.server.at(file, 4),
                self.outbox.capture.output.stop(),
                |header, event, bytes| {
                    match event {
                        _ if *file == here.file && u64::from(header.end) > here.offset => {
                            return Ok(Break(()));
                        }
                        Event::Rotate { file: next, .. } if next != file => return Ok(Break(())),
                        Event::Payload(payload) => {
                            let mut events = payload.unpack().ok_or_else(|| malformed(bytes, &here))?;
                            while let inner @ [_, ..] =
                                events.next_event().ok_or_else(|| malformed(bytes, &here))?
                            {
                                look(event::parse(inner).ok_or_else(|| malformed(inner, &here))?.1, inner)?;
                            }
                        }
                        _ => look(event, bytes)?,
                    }
                    Ok(Continue(()))
                },
            )?;
            for (xid, events) in found.held {
                let bytes = &mut self.prepared.bytes;
                self.prepared.held.entry(xid).or_insert_with(|| {
                    *bytes += events.iter().map(Vec::len).sum::<usize>();
                    events
                });
            }
            if self.prepared.held.contains_key(xid) {
                return Ok(());
            }
        }
        Err(Error::configuration(format!(
            "the XA transaction {xid} commits after {here}, but the log with its rows was purged; {START_ANEW}"
        )))
    }
}
