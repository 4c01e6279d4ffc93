//! The source of a pipeline: a database's tables, their rows, and its log, for a caller that knows no kind of database.
//!
//! The capture only reads the log. The pipeline reads rows itself, so that one table's snapshot delays no other's changes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use flott_connector_base::feed::Feed;
use flott_connector_base::mirror::{Field, TableName};
use flott_connector_base::options::Options;
use flott_connector_base::retry::Stop;
use flott_connector_base::scan::QuerySource;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::cut::Cut;
use flott_schema::ids::JobId;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::connector::TableInfo;
use serde::{Deserialize, Serialize};

use crate::follower::Inbox;
use crate::output::{Item, Step};
use crate::{
    Capture, Database, Event, Follower, Handover, OPTIONS, Output, Pattern, Progress, Startup, Table,
    decode_progress, encode_progress,
};

/// The log is read on while the target is written.
const ITEMS_AHEAD: usize = 16;
const BATCH_ROWS: usize = 8192;
/// How long the end of a job waits for its capture to release what it holds on the server.
const CLOSING: Duration = Duration::from_secs(2);

/// A table as the catalog has it. Checkpoints hold it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SourceTable {
    pub name: TableName,
    /// Changes if another table takes the name. Like the other numbers, it is 0 where the log tells that instead.
    pub id: u32,
    /// Changes if the rows are rewritten.
    pub storage: u32,
    /// With those that were dropped.
    pub columns_ever: u32,
    pub columns: Vec<SourceColumn>,
    /// The columns whose values the log lacks.
    pub left_out: Vec<String>,
    /// The columns by which the log identifies a row.
    pub key: Vec<usize>,
    /// It is stored after all else, and so is unknown in older checkpoints.
    #[serde(skip)]
    pub key_index: Option<KeyIndex>,
    pub has_old_rows: bool,
    /// What keeps it from being captured, each with its remedy.
    pub obstacles: Vec<String>,
}

/// Tells a key from a later one on the same columns. Between the two, rows may have shared a key, or had another order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeyIndex {
    /// As in [`Event::IndexDropped`], or an id where the log does not tell that.
    pub name: String,
    /// Changes with the order in which a snapshot reads the rows.
    pub order: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SourceColumn {
    pub field: Field,
    /// Stays if it is renamed.
    pub id: u32,
    /// Changes if it is altered.
    pub version: u32,
    /// Whether the rows that it was added to may have got a value.
    pub is_filled: bool,
    /// Its type in [`Event::Columns`].
    pub logged: String,
}

/// A connection for questions. Calls block, with a deadline.
pub trait Inspector {
    /// The tables that are wanted, in the order of their names, each with an estimate of its rows.
    fn tables(&mut self, is_wanted: &dyn Fn(&TableName) -> bool) -> Result<Vec<(SourceTable, u64)>>;

    /// A cheap value that each DDL changes. `None` where the log has all DDL.
    fn digest(&mut self) -> Result<Option<String>>;

    /// What the server, or the user, lacks for a new job that reads the log of these tables.
    fn problems(&mut self, tables: &[TableName]) -> Result<Vec<String>>;

    /// A [position](Log::position) after all commits so far, which the log will reach.
    fn end(&mut self) -> Result<u64>;

    /// Returns once queries see all changes up to this progress, and the log will have all others.
    fn await_visible(&mut self, progress: &[u8], stop: &Stop) -> Result<()>;

    /// Only the former. It does not wait for a transaction that the caller has open on the same server.
    fn await_commits(&mut self, progress: &[u8], stop: &Stop) -> Result<()> {
        self.await_visible(progress, stop)
    }

    /// Whether a table that is not listed is gone, and not hidden from the user.
    fn is_gone(&mut self, _name: &TableName) -> Result<bool> {
        Ok(true)
    }

    /// The size of the log that the server must keep for this progress.
    fn retained_bytes(&mut self, progress: &[u8]) -> Result<Option<u64>>;

    /// As [`Upstream::query`]. Its reads share a second connection, so they must not overlap.
    fn query(&self, name: &TableName, columns: &[Column]) -> Result<QuerySource>;

    /// The rows that have one of the `keys` in the columns `key`.
    fn fetch(
        &self,
        name: &TableName,
        columns: &[Column],
        key: &[Column],
        keys: &ChangeBatch,
    ) -> Result<ChangeBatch>;
}

/// The options that only a pipeline has.
#[derive(Clone, Copy, Default)]
pub struct Choices {
    /// MySQL's `TINYINT(1)` is a boolean.
    pub has_booleans: bool,
    /// A table is copied although the log lacks what its foreign keys do to it.
    pub ignores_cascades: bool,
}

/// A database that pipelines can read.
pub trait Followed: Database {
    const DIALECT: &'static str;

    /// The server and the database, without a secret.
    fn place(settings: &Self::Settings) -> String;

    /// `pattern` is a scan without columns.
    fn inspect(settings: &Self::Settings, pattern: &Table, choices: Choices) -> Result<Box<dyn Inspector>>;

    fn query(settings: &Self::Settings, name: &TableName, columns: &[Column]) -> Result<QuerySource>;

    fn position(progress: &Self::Progress) -> Option<u64>;
}

/// The changes of one table that a pipeline wants.
#[derive(Clone, Debug, PartialEq)]
pub struct Scan {
    /// A table that was not read meanwhile needs a new one.
    pub id: String,
    pub name: TableName,
    /// Those that are not read have the type `NULL`.
    pub columns: Vec<Column>,
    pub key: Vec<usize>,
    /// The names that columns of the key may have in older rows of the log.
    pub former_key_names: Vec<String>,
    pub is_upsert: bool,
    /// See [`Table::is_gone`].
    pub is_gone: bool,
}

/// The attempt of the job that reads a log.
#[derive(Clone, Default)]
pub struct Reader {
    pub job: u128,
    pub attempt: u32,
    /// See [`Capture::implied_for`].
    pub implied_for: Option<String>,
}

/// A [`Followed`] database with its options. Only `inspect` and `follow` ask the server.
pub trait Upstream: Send + Sync {
    fn dialect(&self) -> &'static str;
    fn place(&self) -> String;
    fn startup(&self) -> Startup;
    /// How many parts of tables may be read at once.
    fn connections(&self) -> usize;
    fn inspect(&self) -> Result<Box<dyn Inspector>>;
    fn query(&self, name: &TableName, columns: &[Column]) -> Result<QuerySource>;
    /// Starts a capture of at least one scan. `progress` is empty at the start.
    fn follow(
        &self,
        scans: &[Scan],
        progress: &[u8],
        reader: &Reader,
        former: Option<Handover>,
    ) -> Result<Box<dyn Log>>;

    /// See [`Database::release`].
    fn release(&self, progress: &[u8]) -> Result<()>;
}

/// A running capture. Dropping it stops that.
pub trait Log {
    /// The next batches, each with the position of its scan. They do not count as read before [`accept`](Self::accept).
    fn poll(&mut self, cx: &mut Context<'_>) -> Result<Poll<Vec<(u32, ChangeBatch)>>>;
    fn accept(&mut self);
    /// The events so far, each with the position of its scan.
    fn take_events(&self) -> Vec<(usize, Event)>;
    /// Whether what was read ends with a transaction.
    fn is_whole(&self) -> bool;
    /// Grows with what was read. `None` until the capture has prepared the server.
    fn position(&self) -> Option<u64>;
    fn progress(&self) -> Result<Vec<u8>>;
    /// When the last change that the capture has seen was committed.
    fn commit_ms(&self) -> i64;
    /// A checkpoint holds this progress, so the server may drop its log up to there.
    fn complete(&self, progress: &[u8]) -> Result<()>;
    /// Has the capture look for changes without events.
    fn look(&self);
    /// Stops it, for a capture that is to follow.
    fn pause(self: Box<Self>) -> Handover;
    fn close(self: Box<Self>);
}

/// `options` are those of the database's table connector, without the names of tables.
pub fn upstream<D: Followed>(
    options: &BTreeMap<String, String>,
    choices: Choices,
) -> Result<Arc<dyn Upstream>> {
    let mut info = TableInfo { options: options.clone(), ..TableInfo::default() };
    info.options.extend([D::NAMESPACE, "table-name"].map(|key| (key.into(), ".*".into())));
    // The target has the rows.
    info.options.remove("scan.keep-rows");
    let options = Options::declared(&info.options, vec![D::OPTIONS, OPTIONS])?;
    let (pattern, settings) = (Table::new::<D>(&info, &options)?, D::settings(&options)?);
    if !pattern.takes_ghosts() || pattern.skips_truncations() {
        let keys =
            ["debezium.skipped.operations", "scan.read-changelog-as-append-only.enabled", "scan.on-truncate"];
        let key = keys.into_iter().find(|key| options.given(key).is_some()).unwrap_or(keys[0]);
        return Err(Error::unsupported(format!(
            "a pipeline copies all changes, so it does not take '{key}'"
        ))
        .about(key)
        .with_remedy("to keep the rows of a truncated table, use the sink's 'exclude.schema.changes'"));
    }
    Ok(Arc::new(Opened::<D> { pattern, settings, choices }))
}

struct Opened<D: Database> {
    pattern: Table,
    settings: D::Settings,
    choices: Choices,
}

impl<D: Followed> Upstream for Opened<D> {
    fn dialect(&self) -> &'static str {
        D::DIALECT
    }

    fn place(&self) -> String {
        D::place(&self.settings)
    }

    fn startup(&self) -> Startup {
        self.pattern.startup
    }

    fn connections(&self) -> usize {
        self.pattern.connections
    }

    fn inspect(&self) -> Result<Box<dyn Inspector>> {
        D::inspect(&self.settings, &self.pattern, self.choices)
    }

    fn query(&self, name: &TableName, columns: &[Column]) -> Result<QuerySource> {
        D::query(&self.settings, name, columns)
    }

    fn release(&self, progress: &[u8]) -> Result<()> {
        decode_progress(progress).map_or(Ok(()), |progress| D::release(&self.settings, &progress))
    }

    fn follow(
        &self,
        scans: &[Scan],
        progress: &[u8],
        reader: &Reader,
        former: Option<Handover>,
    ) -> Result<Box<dyn Log>> {
        let ((inbox, handover), is_restored) = (Inbox::new(former), !progress.is_empty());
        let table = |(at, scan): (usize, &Scan)| Table {
            id: scan.id.clone(),
            name: scan.name.to_string(),
            columns: scan.columns.clone(),
            primary_key: scan.key.clone(),
            is_upsert: scan.is_upsert,
            startup: if self.pattern.startup == Startup::Initial {
                Startup::Latest
            } else {
                self.pattern.startup
            },
            follower: Some(Follower {
                scan: at,
                is_gone: scan.is_gone,
                former_key_names: scan.former_key_names.clone(),
                inbox: inbox.clone(),
            }),
            ..named(&self.pattern, &scan.name)
        };
        let (tables, settings) =
            (scans.iter().enumerate().map(table).collect(), vec![self.settings.clone(); scans.len()]);
        let progress: D::Progress = if is_restored { decode_progress(progress)? } else { Default::default() };
        let (feed, (lives, alive), completed) = (Feed::new(ITEMS_AHEAD), sync_channel(0), Arc::default());
        let (sent, shared, reader) =
            (Arc::new(Mutex::new(progress.clone())), Arc::clone(&completed), reader.clone());
        feed.spawn("flott-capture", move |feeder| {
            let (_lives, has_met_barrier) = (lives, Arc::new(AtomicBool::new(true)));
            D::capture(Capture {
                tables,
                settings,
                output: Output {
                    feeder: feeder.clone(),
                    sent,
                    completed: shared,
                    has_met_barrier,
                    is_replaying: Arc::default(),
                },
                job: JobId(reader.job),
                attempt: reader.attempt,
                is_restored,
                takes_checkpoints: true,
                implied_for: reader.implied_for,
                batch_rows: BATCH_ROWS,
                metrics: Arc::default(),
            })
        })?;
        Ok(Box::new(Running::<D> {
            feed,
            progress,
            step: None,
            has_begun: false,
            completed,
            inbox,
            handover,
            alive,
        }))
    }
}

/// A scan of only this table.
pub fn named(pattern: &Table, name: &TableName) -> Table {
    Table { namespace: Pattern::exact(&name.schema), pattern: Pattern::exact(&name.table), ..pattern.clone() }
}

struct Running<D: Database> {
    feed: Feed<Item<D::Progress>>,
    progress: D::Progress,
    step: Option<Step<D::Progress>>,
    has_begun: bool,
    completed: Arc<Mutex<Option<D::Progress>>>,
    inbox: Arc<Inbox>,
    handover: Handover,
    /// Disconnects when the capture has returned.
    alive: Receiver<()>,
}

impl<D: Followed> Log for Running<D> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Result<Poll<Vec<(u32, ChangeBatch)>>> {
        match self.feed.poll(cx)? {
            Poll::Pending => Ok(Poll::Pending),
            Poll::Ready(Item::Replayed) => Ok(Poll::Ready(Vec::new())),
            Poll::Ready(Item::Ended) => Err(Error::internal("the capture of a pipeline has ended")),
            Poll::Ready(Item::Rows(batches, step)) => {
                self.step = Some(step);
                Ok(Poll::Ready(batches))
            }
        }
    }

    fn accept(&mut self) {
        if let Some(step) = self.step.take() {
            step(&mut self.progress);
            self.has_begun = true;
        }
    }

    fn take_events(&self) -> Vec<(usize, Event)> {
        std::mem::take(&mut *lock(&self.inbox.events)).into_iter().collect()
    }

    fn is_whole(&self) -> bool {
        self.progress.cut() != Cut::Partial
    }

    fn position(&self) -> Option<u64> {
        D::position(&self.progress).filter(|_| self.has_begun)
    }

    fn progress(&self) -> Result<Vec<u8>> {
        encode_progress(&self.progress)
    }

    fn commit_ms(&self) -> i64 {
        self.inbox.commit_ms.load(Relaxed)
    }

    fn complete(&self, progress: &[u8]) -> Result<()> {
        decode_progress(progress).map(|progress| *lock(&self.completed) = Some(progress))
    }

    fn look(&self) {
        self.inbox.wants_look.store(true, Relaxed);
    }

    fn pause(self: Box<Self>) -> Handover {
        self.handover
    }

    fn close(self: Box<Self>) {
        let Running { feed, handover, alive, .. } = *self;
        drop((handover, feed));
        let _ = alive.recv_timeout(CLOSING);
    }
}
