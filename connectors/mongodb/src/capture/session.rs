//! One thread reads the stream and the snapshot in turn. The position keeps moving, so a snapshot may outlast the oplog.

use std::time::{Duration, Instant};

use flott_cdc::{Capture, Origin};
use flott_connector_base::retry::{Backoff, Retry};
use flott_schema::Result;
use mongodb::bson::{Document, RawDocument, RawDocumentBuf, doc};

use super::changes::Changes;
use super::moves::Moves;
use super::options::MongoDb;
use super::progress::{Bound, Position, Progress, Time};
use super::stream::{self, Event, Reading, answered_at, position_after, timestamp};
use super::{history, start};
use crate::client::{Connection, Cursor, documents, set};
use crate::read::{Id, Range, projection};

/// How long the stream waits for changes between chunks.
const GLANCE: Duration = Duration::from_millis(1);
/// No event marks the end of a transaction, but an empty answer does. So for a time after one, the stream waits briefly.
const BRIEF_WAIT: Duration = Duration::from_millis(20);
const BRIEF_FOR: Duration = Duration::from_secs(10);
/// The codes of a server that cannot read as of a time: it is too old itself, or no longer has that state.
const NO_SNAPSHOT: [i32; 6] = [2, 72, 115, 239, 246, 272];

pub fn run(capture: &Capture<MongoDb>) -> Result<()> {
    let mut backoff = Backoff::new(Retry::default());
    capture.output.disconnected();
    loop {
        let ended = Session::open(capture).and_then(|session| session.run(&mut backoff));
        capture.output.disconnected();
        match ended {
            Ok(()) => return Ok(()),
            Err(error) => backoff.wait(error, capture.output.stop())?,
        }
    }
}

/// Goes on from what was sent.
struct Session<'a> {
    capture: &'a Capture<MongoDb>,
    connection: Connection,
    server: start::Abilities,
    /// As it was sent, but its last change may be ahead.
    progress: Progress,
    changes: Changes<'a>,
    stream: Option<Cursor>,
    /// The fragments so far of an event above 16 MB.
    fragments: Option<RawDocumentBuf>,
    /// The time of a transaction that may have more events.
    transaction: Option<Time>,
    last_transaction: Option<Instant>,
}

impl<'a> Session<'a> {
    fn open(capture: &'a Capture<MongoDb>) -> Result<Self> {
        let server = &capture.settings[0].server;
        let connection =
            Connection::open(server, &format!("MongoDB at {}", server.hosts), capture.output.stop())?;
        let server = start::prepare(capture, &connection)?;
        let (progress, changes) = (capture.output.progress(), Changes::new(capture));
        if let Some(change) = progress.last_change {
            history::check(&connection, &capture.settings, server.splits_events, change)?;
        }
        let transaction = (!progress.is_between_transactions).then(|| progress.time());
        let (stream, fragments, last_transaction) = (None, None, transaction.map(|_| Instant::now()));
        Ok(Session {
            capture,
            connection,
            server,
            progress,
            changes,
            stream,
            fragments,
            transaction,
            last_transaction,
        })
    }

    fn run(mut self, backoff: &mut Backoff) -> Result<()> {
        for (at, table) in self.capture.tables.iter().enumerate() {
            while let Some((namespace, last)) = self.progress.unread(&table.id) {
                let (namespace, last) = (namespace.clone(), last.clone());
                self.catch_up()?;
                self.read_chunk(at, &namespace, last)?;
                backoff.reset();
            }
        }
        self.stream = None;
        let (usual, mut wait) = (self.capture.settings[0].poll_wait, Duration::ZERO);
        while self.progress.position.is_some() {
            let is_brief = self.last_transaction.is_some_and(|last| last.elapsed() < BRIEF_FOR);
            let wanted = if is_brief { usual.min(BRIEF_WAIT) } else { usual };
            // A cursor keeps the wait that it was opened with.
            if std::mem::replace(&mut wait, wanted) != wanted {
                self.stream = None;
            }
            let was_open = self.stream.is_some();
            self.poll(wait)?;
            if was_open {
                self.capture.output.answered(wait);
                backoff.reset();
            }
        }
        Ok(())
    }

    fn send(&mut self, step: impl Fn(&mut Progress) + Send + 'static) -> Result<()> {
        step(&mut self.progress);
        self.capture.output.send(self.changes.batches().take()?, step)
    }

    fn move_to(&mut self, position: Position) -> Result<()> {
        let (is_between, last_change) = (self.transaction.is_none(), self.progress.last_change);
        self.send(move |progress| {
            progress.move_to(&position);
            (progress.is_between_transactions, progress.last_change) = (is_between, last_change);
        })
    }

    /// Reads the changes up to now, and not those that come meanwhile.
    fn catch_up(&mut self) -> Result<()> {
        let mut goal = None;
        while let Some(now) = self.poll(GLANCE)? {
            if self.progress.time() >= *goal.get_or_insert(now) {
                break;
            }
        }
        Ok(())
    }

    /// Reads one answer of the stream. Returns the server's time, unless the stream had nothing.
    fn poll(&mut self, wait: Duration) -> Result<Option<Time>> {
        let Some(position) = &self.progress.position else { return Ok(None) };
        let was_open = self.stream.is_some();
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => {
                self.fragments = None;
                let settings = &self.capture.settings;
                let reading =
                    Reading { splits_events: self.server.splits_events, batch: settings[0].batch, wait };
                let opened = stream::open(&self.connection, settings, position, reading)?;
                self.stream.insert(opened)
            }
        };
        // The server ends the stream of a dropped collection. A new one goes on after that.
        let Some(answer) = stream.next()? else {
            self.stream = None;
            return Ok(Some(Time::MAX));
        };
        let (answer, mut position, mut is_empty) = (answer.as_raw_document(), position.clone(), true);
        let mut moves = Moves::new(answer, self.capture.settings[0].is_full);
        for document in documents(answer)? {
            is_empty = false;
            self.take(document?, &mut position, &mut moves)?;
            if self.changes.batches().is_full() {
                self.move_to(position.clone())?;
            }
        }
        let after = position_after(answer, position.time).filter(|_| self.fragments.is_none());
        let position = after.unwrap_or(position);
        let has_read_all = is_empty && was_open && self.fragments.is_none() && !self.server.is_router;
        self.transaction.take_if(|time| has_read_all || position.time > *time);
        self.move_to(position)?;
        Ok(answered_at(answer).filter(|_| !is_empty))
    }

    fn take(&mut self, document: &RawDocument, position: &mut Position, moves: &mut Moves<'_>) -> Result<()> {
        let (mut event, whole) = (Event::parse(document)?, self.fragments.take());
        let mut whole = whole.or_else(|| event.ends_split.map(|_| RawDocumentBuf::new()));
        if let Some(whole) = &mut whole {
            stream::join(whole, document)?;
        }
        if event.ends_split == Some(false) {
            self.fragments = whole;
            return Ok(());
        }
        if let Some(whole) = &whole {
            event = Event::parse(whole)?;
        }
        // A barrier may wait for the end of a transaction that was sent in part.
        let has_ended = self.transaction.take_if(|time| *time != event.time).is_some();
        if has_ended && (!self.progress.is_between_transactions || self.changes.batches().is_half_full()) {
            self.move_to(position.clone())?;
        }
        if event.is_in_transaction && self.transaction.replace(event.time).is_none() {
            self.last_transaction = Some(Instant::now());
        }
        let moved = moves.find(&self.connection, &event)?;
        event.moved = moved.as_deref();
        self.changes.event(&event, &self.progress)?;
        event.token.clone_into(position.token.get_or_insert_default());
        position.time = position.time.max(event.time);
        if event.key.is_some() {
            self.progress.last_change = Some(event.time);
        }
        Ok(())
    }

    fn read_chunk(&mut self, at: usize, namespace: &str, last: Bound) -> Result<()> {
        let (table, (database, collection)) =
            (&self.capture.tables[at], namespace.split_once('.').unwrap_or_default());
        let rows = table.chunk_rows.min(i32::MAX as u64) as i64;
        let mut find = doc! { "find": collection, "limit": rows, "batchSize": rows, "singleBatch": true };
        set(&mut find, "projection", projection(&table.columns));
        let range = if let Bound::At(id) = last { Range::default().after(id) } else { Range::default() };
        let origin = Origin::new(database, None, collection, 0);
        for query in [range.query(find.clone(), None)?, range.last_query(find)?].into_iter().flatten() {
            let answer = self.find(database, query)?;
            let mut documents = documents(&answer)?.peekable();
            if documents.peek().is_none() {
                continue;
            }
            while let Some(document) = documents.next().transpose()? {
                self.changes.read(at, &origin, document)?;
                if self.changes.batches().is_full() || documents.peek().is_none() {
                    self.read_up_to(at, namespace, Bound::At(Id::of(document)?))?;
                }
            }
            return Ok(());
        }
        self.read_up_to(at, namespace, Bound::End)
    }

    fn read_up_to(&mut self, at: usize, namespace: &str, last: Bound) -> Result<()> {
        let (scan, namespace) = (self.capture.tables[at].id.clone(), namespace.to_string());
        self.send(move |progress| progress.read(&scan, &namespace, &last))
    }

    /// Reads as of the position, or else as of a later time.
    fn find(&self, database: &str, mut query: Document) -> Result<RawDocumentBuf> {
        let Some(position) = &self.progress.position else {
            set(&mut query, "readConcern", self.capture.settings[0].server.read_concern());
            return Ok(self.connection.read(database, &query)?);
        };
        let time = timestamp(position.time);
        query.insert("readConcern", doc! { "level": "snapshot", "atClusterTime": time });
        match self.connection.read(database, &query) {
            Err(fault) if NO_SNAPSHOT.contains(&fault.code) => {
                query.insert("readConcern", doc! { "level": "majority", "afterClusterTime": time });
                Ok(self.connection.read(database, &query)?)
            }
            answer => Ok(answer?),
        }
    }
}
