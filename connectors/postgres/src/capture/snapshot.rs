//! Reads the unread chunks through several connections.
//!
//! The chunks of a round share one exported snapshot, so a table's progress is a few ranges, however large it is. Rows come
//! in the order of the key, so each batch ends a range.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use flott_cdc::{Batches, Origin, RowChange, Startup, Table};
use flott_connector_base::retry::transient;
use flott_schema::{Error, ErrorKind, Result};

use super::catalog::{Catalog, Found, row};
use super::chunks::{Chunk, Chunks};
use super::key::{Key, KeyValues};
use super::layout::{Columns, check_widening};
use super::progress::{Captured, Lsn, Progress, Visibility};
use super::session::Session;
use crate::client::{Bytes, Connection, quote_literal};
use crate::values::copy_row;

/// A snapshot holds back vacuum, so a round begins no chunk after this time.
const ROUND: Duration = Duration::from_secs(60);
/// Rows with one key are sent at once, since no checkpoint can come between them.
const EQUAL_BYTES_MAX: usize = 128 << 20;
/// How often a round asks whether DDL waits for its lock. The application's queries queue behind that.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

/// A table with unread chunks.
struct Unread<'a> {
    /// In the progress.
    position: usize,
    scan: (usize, &'a Table),
    found: &'a Found,
    key: Key,
    origin: Origin,
    columns: Columns,
}

struct Round<'a> {
    session: &'a Session<'a>,
    exported: String,
    visibility: Visibility,
    ends: Instant,
    /// When it last asked for waiting DDL; `None` once there is some.
    looked_at: Mutex<Option<Instant>>,
    ranges: Mutex<VecDeque<(&'a Unread<'a>, Chunk<KeyValues>)>>,
}

pub fn read(session: &Session<'_>, control: &mut Connection, catalog: &Catalog) -> Result<()> {
    let (capture, mut tables) = (session.capture, Vec::new());
    for (position, table) in capture.output.progress().tables.into_iter().enumerate() {
        if table.chunks.as_ref().is_some_and(|chunks| !chunks.is_read()) {
            if let Some(found) = catalog.tables.get(&table.oid) {
                super::order::check(control, &table, found)?;
            }
            tables.push(Unread::new(session, control, catalog, position, table)?);
        }
    }
    // These stay in the first round: with two snapshots, the server must place each change between them.
    tables.sort_by_key(|table| table.key.is_ordered_here());
    let connections = capture.tables.iter().map(|scan| scan.connections).min().unwrap_or(1);
    loop {
        let progress = capture.output.progress();
        let unread = |table: &Unread<'_>| {
            progress.tables[table.position].chunks.as_ref().map(|chunks| chunks.unread())
        };
        let ranges: VecDeque<_> = tables
            .iter()
            .flat_map(|table| unread(table).into_iter().flatten().map(move |range| (table, range)))
            .collect();
        if ranges.is_empty() {
            return Ok(());
        }
        let mut taken = row(
            control,
            &format!(
                "{BEGIN}; SELECT pg_export_snapshot(), txid_current_snapshot(), \
                 CASE WHEN pg_is_in_recovery() THEN '0/0' ELSE pg_current_wal_insert_lsn() END"
            ),
        )?;
        let (exported, visibility, end) =
            (taken.text(), Visibility::parse(&taken.text()), taken.parsed::<Lsn>()?);
        let visibility = visibility.ok_or_else(|| malformed(control))?;
        capture.output.advance(move |progress| progress.snapshots_end = end)?;
        let round = Round {
            session,
            exported,
            visibility,
            ends: Instant::now() + ROUND,
            looked_at: Mutex::new(Some(Instant::now())),
            ranges: Mutex::new(ranges),
        };
        std::thread::scope(|scope| {
            let spawn = |_| {
                std::thread::Builder::new().name("flott-chunks".into()).spawn_scoped(scope, || round.work())
            };
            let workers: Vec<_> = (0..connections).map(spawn).collect();
            workers.into_iter().try_for_each(|worker| {
                let worker = worker.map_err(|error| Error::io("cannot start a thread", error))?;
                worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })?;
        control.execute("COMMIT")?;
    }
}

fn malformed(connection: &Connection) -> Error {
    transient(format!("{} sent a malformed snapshot", connection.server()))
}

/// A sort that has outlasted the timeout would do so again, while the slot keeps ever more of the log.
fn of_sort(error: Error, table: &Origin, waited: Duration, timeout: Duration) -> Error {
    if error.kind() != ErrorKind::Io || waited < timeout {
        return error;
    }
    Error::configuration(format!(
        "the table {table} has no unique index for its key, and the server has not sorted it within {} s",
        timeout.as_secs()
    ))
    .with_remedy(
        "add a primary key and start the job anew, or drop the job's slot, which keeps the server's log",
    )
}

impl<'a> Unread<'a> {
    fn new(
        session: &Session<'a>,
        control: &mut Connection,
        catalog: &'a Catalog,
        position: usize,
        table: Captured,
    ) -> Result<Self> {
        let scan = session.capture.tables.iter().enumerate().find(|(_, scan)| scan.id == table.scan);
        let (Some(scan), Some(found)) = (scan, catalog.tables.get(&table.oid)) else {
            return Err(Error::internal(format!("the table '{}' has no scan", table.name)));
        };
        let origin =
            Origin::new(&session.settings.login.database, Some(&found.schema), &found.name, table.version);
        let attributes: Vec<_> = found.columns.iter().map(|column| column.attribute.clone()).collect();
        let columns =
            Columns::new(scan.1, &table, &origin, &attributes, control)?.map_err(Error::configuration)?;
        check_widening(&columns, &origin, &table.columns, &attributes)?;
        Ok(Unread { position, scan, found, key: table.key, origin, columns })
    }

    /// `FROM`, `WHERE` and `ORDER BY`.
    fn rows_of(&self, chunk: &Chunk<KeyValues>) -> String {
        let bounds = [(">", &chunk.after), ("<=", &chunk.upto)].into_iter();
        let conditions =
            bounds.filter_map(|(operator, bound)| Some(self.key.compared(operator, bound.as_ref()?)));
        let condition = conditions.reduce(|one, other| one + " AND " + &other).unwrap_or("true".into());
        format!("FROM {} t WHERE {condition} ORDER BY {}", self.found.only(), self.key.order())
    }

    fn in_progress<F: Fn(&mut Chunks<KeyValues, Visibility>)>(
        &self,
        change: F,
    ) -> impl Fn(&mut Progress) + use<F> {
        let position = self.position;
        move |progress| progress.tables[position].chunks.iter_mut().for_each(&change)
    }
}

/// A connection, and the table whose transaction it is in.
type Worker = Option<(Connection, Option<usize>)>;

impl<'a> Round<'a> {
    fn work(&self) -> Result<()> {
        let (mut worker, mut batches) = (None, self.session.capture.batches().with_digests());
        let mut work = || {
            while let Some((table, chunk)) = self.next(&mut worker)? {
                self.copy(self.open(&mut worker, table)?, table, chunk, &mut batches)?;
            }
            Ok(())
        };
        work().inspect_err(|_| self.ranges.lock().unwrap_or_else(PoisonError::into_inner).clear())
    }

    /// Cuts a chunk off the first range. The others wait meanwhile, since its rest may be all that is left.
    fn next(&self, worker: &mut Worker) -> Result<Option<(&'a Unread<'a>, Chunk<KeyValues>)>> {
        let (capture, mut ranges) =
            (self.session.capture, self.ranges.lock().unwrap_or_else(PoisonError::into_inner));
        let Some((table, range)) = ranges.pop_front() else { return Ok(None) };
        if table.key.is_ordered_here() && capture.startup() != Startup::Snapshot && self.is_over(worker)? {
            return Ok(None);
        }
        if !table.key.has_index {
            return Ok(Some((table, range)));
        }
        let (keys, skipped) = (table.key.order(), table.scan.1.chunk_rows - 1);
        let last = format!("SELECT {keys} {} OFFSET {skipped} LIMIT 1", table.rows_of(&range));
        let last = self.open(worker, table)?.query(&last)?.pop().and_then(|key| key.into_iter().collect());
        if last.is_none() || last == range.upto {
            return Ok(Some((table, range)));
        }
        let chunk = Chunk { after: range.after, upto: last };
        ranges.push_front((table, Chunk { after: chunk.upto.clone(), upto: range.upto }));
        let split = chunk.clone();
        capture.output.advance(table.in_progress(move |chunks| chunks.split(&split)))?;
        Ok(Some((table, chunk)))
    }

    fn is_over(&self, worker: &mut Worker) -> Result<bool> {
        let mut looked_at = self.looked_at.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((connection, _)) =
            worker.as_mut().filter(|_| looked_at.is_some_and(|at| at.elapsed() >= LOOK_INTERVAL))
        {
            let waiting =
                "SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
            *looked_at = connection.query(waiting)?.is_empty().then(Instant::now);
        }
        Ok(looked_at.is_none() || Instant::now() > self.ends)
    }

    /// A table that was rewritten or truncated since the snapshot would seem empty in it.
    fn open<'w>(&self, worker: &'w mut Worker, table: &Unread<'_>) -> Result<&'w mut Connection> {
        let (connection, open) = match worker {
            Some(worker) => worker,
            None => worker.insert((self.session.connect()?, None)),
        };
        let before = open.replace(table.position);
        if before == *open {
            return Ok(connection);
        }
        if before.is_some() {
            connection.execute("COMMIT")?;
        }
        let found = table.found;
        let parts: String = found.partitions.iter().map(|partition| format!(", {}", partition.oid)).collect();
        let sql = format!(
            "{BEGIN}; SET TRANSACTION SNAPSHOT {}; SELECT FROM {} LIMIT 0; SELECT {}::regclass::oid = {oid} \
             AND NOT EXISTS (SELECT FROM pg_class WHERE oid IN ({oid}{parts}) AND relfilenode <> pg_relation_filenode(oid)), \
             string_agg(atttypid::text, ' ' ORDER BY attnum) FROM pg_attribute \
             WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped",
            quote_literal(&self.exported),
            found.only(),
            quote_literal(&found.quoted()),
            oid = found.oid
        );
        let types: Vec<_> = found.columns.iter().map(|column| column.attribute.oid.to_string()).collect();
        let mut state = row(connection, &sql)?;
        match state.flag() && state.text() == types.join(" ") {
            true => Ok(connection),
            false => Err(transient(format!("the table {} was altered during its snapshot", table.origin))),
        }
    }

    fn copy(
        &self,
        connection: &mut Connection,
        table: &Unread<'_>,
        mut chunk: Chunk<KeyValues>,
        batches: &mut Batches,
    ) -> Result<()> {
        let (mut columns, malformed) = (table.columns.clone(), malformed(connection));
        let list = format!("{}{}", table.key.texts(), columns.select());
        let (started, timeout) = (Instant::now(), self.session.settings.login.timeout);
        // Only the wait for the first row is one for the sort.
        let explained = |error, has_rows: bool| match table.key.has_index || has_rows {
            true => error,
            false => of_sort(error, &table.origin, started.elapsed(), timeout),
        };
        let sql = format!("COPY (SELECT {list} {}) TO STDOUT (FORMAT binary)", table.rows_of(&chunk));
        connection.start_copy(&sql).map_err(|error| explained(error, false))?;
        // The last key of a full batch. Without an index, the next rows may have it too.
        let mut last: Option<Vec<u8>> = None;
        let (mut has_rows, mut equal_bytes) = (false, 0);
        while let Some(message) = connection.copy_data().map_err(|error| explained(error, has_rows))? {
            let Some(whole) = copy_row(message) else { continue };
            has_rows = true;
            let mut values = whole;
            if !table.key.parts.iter().all(|_| values.value().is_some()) {
                return Err(malformed);
            }
            let key = &whole.0[..whole.0.len() - values.0.len()];
            if let Some(last) = last.take_if(|last| last != key) {
                let mut last = Bytes(&last);
                let texts = std::iter::from_fn(|| Some(String::from_utf8_lossy(last.value()??).into()));
                let upto: Option<KeyValues> = Some(texts.collect());
                let after = std::mem::replace(&mut chunk.after, upto.clone());
                self.send(table, Chunk { after, upto }, batches)?;
            }
            equal_bytes = if last.is_some() { equal_bytes + message.len() } else { 0 };
            if equal_bytes > EQUAL_BYTES_MAX {
                return Err(Error::configuration(format!(
                    "the table {} has no unique index, and over {} MiB of rows that no key tells apart",
                    table.origin,
                    EQUAL_BYTES_MAX >> 20
                ))
                .with_remedy("add a primary key"));
            }
            let decode = |values, builders: &mut _| columns.decode_selected(values, builders);
            batches.push(table.scan.0, &table.origin, 0, message.len(), RowChange::Read(values), decode)?;
            if batches.is_full() && last.is_none() {
                last = Some(key.to_vec());
            }
        }
        self.send(table, chunk, batches)
    }

    fn send(&self, table: &Unread<'_>, chunk: Chunk<KeyValues>, batches: &mut Batches) -> Result<()> {
        let visibility = self.visibility.clone();
        let step = table.in_progress(move |chunks| chunks.finish(&chunk, visibility.clone()));
        let (rows, digests) = (batches.take()?, batches.take_digests());
        self.session.capture.output.send(rows, move |progress| {
            step(progress);
            progress.add_digests(&digests);
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sort_that_outlasts_the_timeout_is_not_retried() {
        let (table, timeout) = (Origin::new("shop", Some("public"), "t", 0), Duration::from_secs(600));
        let after = |seconds| of_sort(transient("lost"), &table, Duration::from_secs(seconds), timeout);
        assert_eq!((after(599).kind(), after(600).kind()), (ErrorKind::Io, ErrorKind::Configuration));
        assert!(after(600).message().contains("'public.t' has no unique index"));
    }
}
