//! Follows the events of transactions, and hands on their rows at once. Only rows that may yet be rolled back wait, in `xa`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use flott_cdc::Capture;
use flott_schema::{Error, Result};

use super::super::binlog::event::{self, Event, Header, Operation, RowsEvent};
use super::super::binlog::gtid::Gtid;
use super::super::binlog::image::{Image, read_change};
use super::super::dump::{Dump, HEARTBEAT, START_ANEW, gone, malformed};
use super::super::options::MySql;
use super::super::progress::{Position, Progress, Sent, TransactionId};
use super::super::schema::Scope;
use super::super::schema::TableName;
use super::super::server::Server;
use super::super::snapshot::Copies;
use super::Outbox;
use super::tables::Tables;
use super::xa::Prepared;
use crate::client::Reader;

/// How long a batch may wait for more rows while events keep arriving.
const LINGER: Duration = Duration::from_millis(10);

pub struct Log<'a> {
    pub server: Server,
    pub outbox: Outbox<'a>,
    pub copies: Copies,
    /// How many transactions have ended in this session.
    pub transactions: u64,
    /// Set when a table has changed in a way that the plan of the snapshot does not know.
    pub must_replan: bool,
    pub(super) tables: Tables,
    pub(super) prepared: Prepared,
    pub(super) open: Option<Transaction>,
    /// After the last event, also inside a transaction.
    offset: u64,
    /// Whether the progress has changed since it was sent.
    has_news: bool,
    last_sent: Instant,
    images: [Image; 2],
}

#[derive(Default)]
pub(super) struct Transaction {
    gtid: Option<Gtid>,
    /// Else it is one statement, which needs no commit.
    pub has_begun: bool,
    /// The rows so far, of captured tables.
    rows: BTreeMap<TableName, u64>,
    pub all_rows: u64,
    /// `all_rows` at each savepoint.
    pub savepoints: BTreeMap<String, u64>,
}

impl Transaction {
    fn id(&self) -> TransactionId {
        self.gtid.clone().map_or(TransactionId::Next, TransactionId::Global)
    }
}

impl<'a> Log<'a> {
    pub fn new(capture: &'a Capture<MySql>, mut server: Server, mut progress: Progress) -> Result<Self> {
        let copies = Copies::plan(capture, &mut server, &mut progress)?;
        Ok(Log {
            server,
            offset: progress.position.as_ref().map_or(0, |position| position.offset),
            outbox: Outbox::new(capture, progress),
            copies,
            transactions: 0,
            must_replan: false,
            tables: Tables::default(),
            prepared: Prepared::default(),
            open: None,
            has_news: false,
            last_sent: Instant::now(),
            images: Default::default(),
        })
    }

    pub fn position(&mut self) -> &mut Position {
        self.outbox.progress.position.get_or_insert_default()
    }

    /// Reads up to a position, which is between transactions, or until the snapshot must be planned anew.
    pub fn read(&mut self, dump: &mut Dump, until: Option<&Position>) -> Result<()> {
        let until = until.map_or((u64::MAX, 0), Position::order);
        while !self.must_replan
            && (self.open.is_some() || until.0 == u64::MAX || self.position().order() < until)
        {
            let reads_socket = !dump.has_event();
            if self.has_news
                && reads_socket
                && (self.last_sent.elapsed() > LINGER || !dump.has_event_soon()?)
            {
                self.send()?;
            }
            let Some(bytes) = dump.next_event()? else { break };
            if reads_socket {
                self.outbox.capture.output.answered(HEARTBEAT);
            }
            let (header, event) = event::parse(bytes).ok_or_else(|| malformed(bytes, self.position()))?;
            self.advance(header, &event)?;
            self.handle(header, event, bytes)?;
            if self.open.is_none() && self.position().offset != self.offset {
                (self.position().offset, self.has_news) = (self.offset, true);
            }
        }
        if self.has_news { self.send() } else { Ok(()) }
    }

    /// Follows the file and the offset.
    fn advance(&mut self, header: Header, event: &Event<'_>) -> Result<()> {
        let position = self.outbox.progress.position.get_or_insert_default();
        match event {
            Event::Rotate { file, offset } => {
                if position.file != *file {
                    (position.file, position.file_seconds) = (file.to_string(), 0);
                }
                (self.offset, position.offset, self.has_news) = (*offset, *offset, true);
                // A crash may have left the last file in the middle of a transaction, which was then rolled back.
                return self.abandon("was cut off by a crash of the server");
            }
            Event::Format if ![0, header.seconds].contains(&position.file_seconds) => {
                return Err(gone(self.server.name(), &position.to_string()));
            }
            Event::Format => position.file_seconds = header.seconds,
            _ => {}
        }
        if header.end != 0 {
            let offset = self.offset >> 32 << 32 | u64::from(header.end);
            self.offset = if offset + (1 << 31) < self.offset { offset + (1 << 32) } else { offset };
        }
        Ok(())
    }

    pub(super) fn handle(&mut self, header: Header, event: Event<'_>, bytes: &[u8]) -> Result<()> {
        let is_skipped = self.outbox.progress.skips_before_ms.is_some();
        let handled = match event {
            Event::TableMap { .. } | Event::Rows(_) if is_skipped => Some(()),
            Event::TableMap { .. } | Event::Rows(_) if self.prepared.is_collecting() => {
                return self.hold(event, bytes);
            }
            Event::TableMap { id, body } => self.map(id, body)?,
            Event::Rows(rows) => self.rows(&rows, i64::from(header.seconds) * 1000)?,
            Event::Begin { gtid, is_transaction, is_xa, may_roll_back } => {
                self.abandon("has no end")?;
                self.begin(header, gtid, is_transaction);
                self.prepared.collect(is_xa);
                if may_roll_back {
                    self.prepared.doubt();
                }
                Some(())
            }
            Event::Commit => return self.commit(),
            Event::Prepare { xid, is_commit } => return self.prepare(xid, is_commit),
            Event::Statement { database, text, collation, sql_mode } => {
                if self.open.is_none() {
                    self.begin(header, None, false);
                }
                let scope = Scope {
                    database: &String::from_utf8_lossy(database),
                    lowers_names: self.server.lowers_names(),
                    sql_mode,
                };
                return self.statement(scope.read(&text, collation), sql_mode.is_lenient());
            }
            Event::Payload(payload) => {
                let mut events = payload.unpack().ok_or_else(|| malformed(bytes, self.position()))?;
                loop {
                    match events.next_event().map(|inner| (inner, event::parse(inner))) {
                        Some(([], _)) => break Some(()),
                        None | Some((_, None | Some((_, Event::Payload(_))))) => break None,
                        Some((inner, Some((header, event)))) => self.handle(header, event, inner)?,
                    }
                }
            }
            Event::EarlierGtids(earlier) => {
                if self.server.has_gtids() {
                    self.position().gtids.get_or_insert(earlier);
                }
                Some(())
            }
            Event::Incident if !is_skipped => {
                return Err(Error::configuration(format!(
                    "the server has noted after {} that changes are missing from its log; {START_ANEW}",
                    self.position()
                ))
                .about(flott_cdc::LOST_LOG));
            }
            Event::Unknown => {
                return Err(Error::configuration(format!(
                    "the event of type {} after {} is unknown, and may change rows",
                    header.code,
                    self.position()
                ))
                .with_remedy("use a newer version of Flott"));
            }
            Event::Format | Event::Rotate { .. } | Event::Incident | Event::Other => Some(()),
        };
        handled.ok_or_else(|| malformed(bytes, self.position()))
    }

    fn begin(&mut self, header: Header, gtid: Option<Gtid>, has_begun: bool) {
        self.outbox
            .progress
            .skips_before_ms
            .take_if(|start_ms| i64::from(header.seconds) >= *start_ms / 1000);
        self.tables.tidy(false);
        self.open = Some(Transaction { gtid, has_begun, ..Transaction::default() });
    }

    /// Leaves a transaction that does not commit, which must not have had rows.
    pub(super) fn abandon(&mut self, what_happened: &str) -> Result<()> {
        match self.open.take() {
            Some(open) if open.all_rows > 0 => Err(self.taken_back(what_happened)),
            _ => Ok(()),
        }
    }

    pub(super) fn taken_back(&mut self, what_happened: &str) -> Error {
        Error::configuration(format!(
            "the transaction after {} {what_happened}, but its rows are in the log; {START_ANEW}",
            self.position()
        ))
    }

    pub(super) fn commit(&mut self) -> Result<()> {
        self.release()?;
        let Some(open) = self.open.take() else { return Ok(()) };
        let was_sent_in_part = !self.outbox.progress.sent.is_empty();
        if was_sent_in_part {
            let id = open.id();
            self.outbox.progress.sent.retain(|sent| sent.transaction != id);
        }
        let offset = self.offset;
        let position = self.position();
        position.offset = offset;
        match (&mut position.gtids, &open.gtid) {
            (Some(gtids), Some(gtid)) => gtids.add(gtid),
            (gtids, _) => *gtids = None,
        }
        (self.transactions, self.has_news) = (self.transactions + 1, true);
        // A barrier may wait for this commit.
        if was_sent_in_part || self.outbox.batches.is_half_full() { self.send() } else { Ok(()) }
    }

    /// `None` if the event is malformed.
    pub(super) fn rows(&mut self, event: &RowsEvent<'_>, time_ms: i64) -> Result<Option<()>> {
        let (Some(table), Some(open)) = (self.tables.get(event.table), &self.open) else {
            // Servers end some statements with an empty event of no table.
            return match event.images().is_some_and(|images| images.is_empty()) {
                true => Ok(Some(())),
                false => Err(Error::configuration(format!("{} is inside a transaction", self.position()))
                    .with_remedy("start at the first event of one")),
            };
        };
        if table.readers.is_empty() {
            return Ok(Some(()));
        }
        let Some(images) = event.images().filter(|_| event.columns == table.columns.len()) else {
            return Ok(None);
        };
        let is_this = |sent: &&Sent| sent.table == table.name && sent.transaction == open.id();
        let sent = self.outbox.progress.sent.iter().find(is_this).map_or(0, |sent| sent.rows);
        let (mut rest, mut count) =
            (Reader(&images), open.rows.get(&table.name).copied().unwrap_or_default());
        let (has_old, has_new) = (event.operation != Operation::Insert, event.operation != Operation::Delete);
        let (mut is_whole, mut is_partial) = (false, false);
        while !rest.0.is_empty() {
            if read_change(event, &table.columns, &mut rest, &mut self.images).is_none() {
                return Ok(None);
            }
            count += 1;
            if count <= sent {
                continue;
            }
            let (old, new) = (has_old.then_some(&self.images[0]), has_new.then_some(&self.images[1]));
            for (decoder, copy) in &table.readers {
                if (!is_whole || event.operation == Operation::PartialUpdate)
                    && let Some(column) = old.into_iter().chain(new).find_map(|image| decoder.lacking(image))
                {
                    decoder.push_partial(
                        self.outbox.capture,
                        column,
                        [old, new],
                        time_ms,
                        &mut self.outbox.batches,
                    )?;
                    is_partial = true;
                    continue;
                }
                match copy.filter(|at| !self.copies.all[*at].is_done) {
                    Some(at) => self.copies.note(at, self.transactions + 1, decoder, old, new, time_ms)?,
                    None => decoder.push(old, new, time_ms, &mut self.outbox.batches)?,
                }
            }
            is_whole = !is_partial;
            if self.outbox.batches.is_full() || self.copies.is_full() {
                self.count(&table.name, count);
                table.readers.iter().for_each(|(decoder, _)| decoder.report_zero_dates());
                self.send()?;
            }
        }
        self.count(&table.name, count);
        table.readers.iter().for_each(|(decoder, _)| decoder.report_zero_dates());
        Ok(Some(()))
    }

    fn count(&mut self, table: &TableName, rows: u64) {
        let open = self.open.get_or_insert_default();
        let before = match open.rows.get_mut(table) {
            Some(count) => std::mem::replace(count, rows),
            None => open.rows.insert(table.clone(), rows).unwrap_or_default(),
        };
        open.all_rows += rows - before;
    }

    /// Sends the rows so far, also in the middle of a transaction.
    pub fn send(&mut self) -> Result<()> {
        self.copies.sort(&mut self.server, &mut self.outbox)?;
        let sent = &mut self.outbox.progress.sent;
        if let Some(open) = &self.open {
            let transaction = open.id();
            for (table, rows) in &open.rows {
                match sent.iter_mut().find(|sent| sent.table == *table && sent.transaction == transaction) {
                    Some(sent) => sent.rows = sent.rows.max(*rows),
                    None => sent.push(Sent {
                        transaction: transaction.clone(),
                        table: table.clone(),
                        rows: *rows,
                    }),
                }
            }
        }
        (self.has_news, self.last_sent) = (false, Instant::now());
        self.outbox.send()
    }
}
