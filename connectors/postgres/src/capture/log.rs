//! Reads the replication stream: when rows are sent on, and what the server is told.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use flott_connector_base::retry::transient;
use flott_schema::{Error, ErrorKind, Result};

use super::catalog::{Catalog, row};
use super::changes::Changes;
use super::options::Capture;
use super::pgoutput::{self, Message, Parser};
use super::progress::{Lsn, Position, Slot};
use super::session::Session;
use super::slot;
use super::tape::Tape;
use super::verify::Look;
use crate::client::{Connection, Copied};

/// The longest that a row waits for others while the log flows.
const LINGER: Duration = Duration::from_millis(10);
/// The server sends each change by itself. Once all is read, a pause saves hundreds of reads and wake-ups.
const PAUSE: Duration = Duration::from_millis(1);
/// In so long a pause the socket's window fills, and the server's kernel then joins changes into large packets. That
/// saves both sides most of their time in the kernel. It is made only when changes are late by `BACKLOG_LAG` anyway.
const BACKLOG_PAUSE: Duration = Duration::from_millis(25);
const BACKLOG_LAG: Duration = Duration::from_millis(250);
/// How long a read waits while the log is idle.
const READ_TIMEOUT: Duration = Duration::from_millis(100);
const STATUS_INTERVAL: Duration = Duration::from_millis(250);
/// The clock is read after so many bytes.
const TURN_BYTES: usize = 32 << 10;

/// A pipeline's stream between two captures.
pub struct Paused {
    pub connection: Connection,
    pub tape: Tape,
}

struct Stream<'a> {
    capture: &'a Capture,
    /// `None` once it was closed under backpressure.
    connection: Option<Connection>,
    /// Only a pipeline has one.
    tape: Option<Tape>,
    changes: Changes<'a>,
    is_temporary: bool,
    /// As of the last step.
    sent: Position,
    sent_at: Instant,
    received: Lsn,
    told_at: Instant,
    catalog: &'a Catalog,
    /// For each table, a place in the log before which the catalog's changes were looked at.
    looked: HashMap<u32, Lsn>,
    /// Set once a new session must settle a suspicion.
    is_suspicious: bool,
}

/// Returns when the tables have changed. `connection` is not needed if the session has a paused stream.
pub fn read(
    session: &mut Session<'_>,
    mut connection: Connection,
    mut control: Connection,
    catalog: &Catalog,
) -> Result<()> {
    let (capture, progress) = (session.capture, session.capture.output.progress());
    let slot = progress.slot.clone().ok_or_else(|| Error::internal("the log is read without a slot"))?;
    let tape = match session.paused.take() {
        Some(paused) => {
            connection = paused.connection;
            Some(paused.tape)
        }
        None => {
            slot::start_reading(&mut connection, &progress)?;
            capture.tables[0].follower.as_ref().map(|_| Tape::new(progress.position.from))
        }
    };
    // Another job may have read the slot during the snapshot.
    if let Some(found) = slot::find(&mut control, &slot.name)? {
        found.check_holds(&slot.name, progress.position.from)?;
    }
    let mut replay_end: Option<Lsn> = None;
    if capture.output.is_replaying() {
        replay_end = Some(row(&mut control, "SELECT pg_current_wal_flush_lsn()")?.parsed()?);
    }
    let (now, sent, is_temporary) = (Instant::now(), progress.position, slot.is_temporary);
    let mut changes = Changes::new(capture, catalog, control, progress, capture.batches().with_digests());
    tape.iter().for_each(|tape| changes.inherit(tape));
    let mut stream = Stream {
        capture,
        connection: Some(connection),
        tape,
        changes,
        is_temporary,
        sent,
        sent_at: now,
        received: Lsn(0),
        told_at: now,
        catalog,
        looked: HashMap::new(),
        is_suspicious: false,
    };
    let outcome = follow(session, &mut stream, &slot, replay_end);
    // After a transient error, the connection may only seem alive.
    if !outcome.as_ref().is_err_and(|error| error.kind() == ErrorKind::Io) {
        session.paused =
            stream.connection.zip(stream.tape).map(|(connection, tape)| Paused { connection, tape });
    }
    outcome
}

fn follow(
    session: &mut Session<'_>,
    stream: &mut Stream<'_>,
    slot: &Slot,
    mut replay_end: Option<Lsn>,
) -> Result<()> {
    let (capture, catalog) = (stream.capture, stream.catalog);
    let oids = Vec::from_iter(catalog.tables.keys().copied());
    stream.look(&oids)?;
    open(&mut stream.connection)?.set_waiting(true)?;
    open(&mut stream.connection)?.set_read_timeout(READ_TIMEOUT)?;
    let (mut parser, mut watched_at, mut silence, mut is_idle) =
        (Parser::default(), Instant::now(), Duration::ZERO, true);
    loop {
        if stream.is_suspicious {
            return Ok(());
        }
        capture.output.stop().check()?;
        let bytes = stream.read(&mut parser, is_idle)?;
        let (now, waited) = (Instant::now(), std::mem::replace(&mut is_idle, bytes == 0));
        if !is_idle {
            // Each status asks for a reply.
            capture.output.answered(STATUS_INTERVAL);
        }
        if waited != is_idle {
            open(&mut stream.connection)?.set_waiting(is_idle)?;
        }
        if is_idle || now - stream.sent_at >= LINGER {
            stream.send()?;
        }
        if replay_end.take_if(|end| *end <= stream.sent.from).is_some() {
            capture.output.end_replay()?;
        }
        if now - stream.told_at >= STATUS_INTERVAL {
            stream.tell()?;
        }
        let is_asked = capture.tables[0].follower.as_ref().is_some_and(|follower| follower.wants_look());
        let is_due = is_asked || now - watched_at >= session.watch.interval(session.settings.watch_interval);
        if is_due && !stream.is_suspicious {
            let has_changed = session.watch.look(capture, &mut stream.changes.control, catalog, slot);
            match has_changed.and_then(|has_changed| if has_changed { Ok(true) } else { stream.look(&oids) })
            {
                Ok(true) => return stream.send(),
                Ok(false) => {}
                // A lock on one table must not end the stream.
                Err(error)
                    if error.kind() == ErrorKind::Io
                        && stream.changes.control.last_error().is_some_and(|error| !error.is_fatal) => {}
                Err(error) => return Err(error),
            }
            watched_at = Instant::now();
        }
        silence = if waited && is_idle { silence + READ_TIMEOUT } else { Duration::ZERO };
        if silence > session.silence {
            // It may be busy with a large transaction of other tables.
            session.silence *= 2;
            return Err(transient(format!(
                "{} has been silent for {} s",
                stream.changes.control.server(),
                silence.as_secs()
            )));
        }
        if !waited && (1..TURN_BYTES).contains(&bytes) {
            std::thread::sleep(if parser.lag() < BACKLOG_LAG { PAUSE } else { BACKLOG_PAUSE });
        }
    }
}

impl Stream<'_> {
    /// Handles the messages that have arrived, up to [`TURN_BYTES`], and returns their size. If it `waits`, it waits once.
    fn read(&mut self, parser: &mut Parser, waits: bool) -> Result<usize> {
        let mut bytes = 0;
        loop {
            let data = match next(open(&mut self.connection)?, self.tape.as_mut())? {
                Copied::Data(data) => data,
                Copied::Nothing => return Ok(bytes),
                Copied::Ended => {
                    return Err(transient(format!("{} has ended the stream", self.changes.control.server())));
                }
            };
            let message =
                parser.parse(data).ok_or_else(|| transient("PostgreSQL sent a malformed change"))?;
            let (is_boundary, reply) = match message {
                Message::Keepalive { end, wants_reply } => (true, Some((end, wants_reply))),
                Message::Commit { .. } => (true, None),
                _ => (false, None),
            };
            bytes += data.len();
            // The server describes a table again after each change of its catalog rows.
            let described =
                if let Message::Relation(relation) = &message { Some(relation.oid) } else { None };
            self.changes.apply(message, data, parser)?;
            let is_news =
                |oid: &u32| self.looked.get(oid).is_some_and(|looked| Some(*looked) <= self.changes.commit());
            if let Some(oid) = described.filter(is_news)
                && self.look(&[oid])?
            {
                return Ok(bytes);
            }
            if let Some((end, wants_reply)) = reply {
                self.received = self.received.max(end);
                if wants_reply {
                    // A server that shuts down waits until all is confirmed, unless the reply confirms nothing.
                    open(&mut self.connection)?.send_copy_data(&pgoutput::status(
                        self.received,
                        Lsn(0),
                        false,
                    ))?;
                }
            }
            if is_boundary {
                self.clear_ghosts()?;
            }
            // A barrier may wait for the end of a transaction that was sent in part.
            let is_due = is_boundary && (self.sent.sent.1 > 0 || self.changes.batches.is_half_full());
            if is_due || self.changes.batches.is_full() {
                self.send()?;
            }
            if bytes >= TURN_BYTES || waits && !open(&mut self.connection)?.has_message() {
                return Ok(bytes);
            }
        }
    }

    /// Looks for changes of tables without events. Returns whether the stream must end for one.
    fn look(&mut self, oids: &[u32]) -> Result<bool> {
        self.send_now()?;
        let (capture, control) = (self.capture, &mut self.changes.control);
        let now: Lsn = row(control, "SELECT pg_current_wal_lsn()")?.parsed()?;
        let look = capture
            .output
            .with_progress(|progress| Look::take(capture, control, self.catalog, progress, oids))?;
        self.is_suspicious = !look.is_settled();
        if !self.is_suspicious {
            self.changes.set_fingerprints(look.fingerprints());
            capture.output.advance(look.adopt(capture, self.catalog))?;
            self.looked.extend(oids.iter().map(|oid| (*oid, now)));
        }
        Ok(self.is_suspicious)
    }

    fn clear_ghosts(&mut self) -> Result<()> {
        let Some(ghosts) = self.changes.due_ghosts() else { return Ok(()) };
        for ghost in ghosts {
            self.changes.clear(&ghost)?;
            if self.changes.batches.is_full() {
                self.send()?;
            }
        }
        self.changes.pass();
        self.send_now()
    }

    fn send(&mut self) -> Result<()> {
        let has_news = !self.changes.batches.is_empty()
            || self.changes.batches.is_full()
            || self.changes.position != self.sent;
        if has_news { self.send_now() } else { Ok(()) }
    }

    fn send_now(&mut self) -> Result<()> {
        let (batches, step) = (self.changes.batches.take()?, self.changes.step());
        let (capture, before) = (self.capture, self.sent.from);
        (self.sent, self.sent_at) = (self.changes.position, Instant::now());
        let (connection, received, is_temporary) = (&mut self.connection, self.received, self.is_temporary);
        let control = &mut self.changes.control;
        capture.output.send_while(batches, step, || {
            let confirmed = confirmable(capture, is_temporary, before);
            let status = pgoutput::status(received, confirmed, false);
            // A server that shuts down ends other sessions, then waits for this one, while the sink may wait for the server.
            connection
                .take_if(|stream| control.execute("").and_then(|_| stream.send_copy_data(&status)).is_err());
        })?;
        if self.told_at.elapsed() >= STATUS_INTERVAL {
            self.tell()?;
        }
        Ok(())
    }

    /// The reply tells how far the log is, also while the tables are idle.
    fn tell(&mut self) -> Result<()> {
        self.told_at = Instant::now();
        let confirmed = confirmable(self.capture, self.is_temporary, self.sent.from);
        open(&mut self.connection)?.send_copy_data(&pgoutput::status(
            self.received.max(confirmed),
            confirmed,
            true,
        ))
    }
}

#[inline]
fn next<'a>(connection: &'a mut Connection, tape: Option<&'a mut Tape>) -> Result<Copied<'a>> {
    let Some(tape) = tape else { return connection.poll_copy_data() };
    if tape.is_replaying() {
        return Ok(Copied::Data(tape.replay()));
    }
    let copied = connection.poll_copy_data()?;
    if let Copied::Data(message) = copied {
        tape.record(message);
    }
    Ok(copied)
}

fn open(connection: &mut Option<Connection>) -> Result<&mut Connection> {
    connection
        .as_mut()
        .ok_or_else(|| transient("the connection to PostgreSQL was lost while the job was backpressured"))
}

/// Nothing goes back to a temporary slot.
fn confirmable(capture: &Capture, is_temporary: bool, sent: Lsn) -> Lsn {
    if is_temporary {
        sent
    } else {
        capture.output.completed(|progress| progress.position.from).unwrap_or_default()
    }
}
