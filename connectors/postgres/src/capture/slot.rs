//! The replication slot, and whether the server still has the log that a position refers to.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flott_connector_base::retry::{Retry, Stop, transient};
use flott_dataflow::{cleanups, notices};
use flott_schema::ids::JobId;
use flott_schema::{Error, Result};

use super::catalog::{Fields, row, rows};
use super::progress::{Lsn, Progress, Slot};
use crate::client::{Connection, Settings, quote_literal, quote_name};

/// The remedy where changes are lost. Only a job that keeps its rows can tell which of them a new snapshot lacks.
pub const START_ANEW: &str =
    "empty the job's sinks, drop its slot, and start it without its state to read all rows again";
const RESTORE_LATEST: &str = "restore the latest";
const RIGHT_SERVER: &str = "connect to the right server";
/// Where an error offers one of these, a new snapshot could be of another server, or miss rows that the sinks have.
pub const BETTER_REMEDIES: [&str; 2] = [RESTORE_LATEST, RIGHT_SERVER];

/// A slot as the server has it. Names of slots need no quoting.
pub struct FoundSlot {
    is_usable: bool,
    pub is_lost: bool,
    /// `None` while it is being made.
    confirmed: Option<Lsn>,
    /// The process that reads it, and its `application_name`.
    reader: Option<(u32, String)>,
    pub retained_bytes: u64,
}

pub fn find(connection: &mut Connection, name: &str) -> Result<Option<FoundSlot>> {
    let sql = format!(
        "SELECT plugin = 'pgoutput' AND database = current_database(), \
         wal_status = 'lost' OR to_jsonb(s) ->> 'invalidation_reason' IS NOT NULL, confirmed_flush_lsn, active_pid, \
         (SELECT application_name FROM pg_stat_activity WHERE pid = active_pid), \
         CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_lsn() - restart_lsn END \
         FROM pg_replication_slots s WHERE slot_name = '{name}'"
    );
    Ok(rows(connection, &sql)?.pop().map(|mut row| FoundSlot {
        is_usable: row.flag(),
        is_lost: row.flag(),
        confirmed: row.parsed().ok(),
        reader: row.parsed().ok().zip(Some(row.text())),
        retained_bytes: row.parsed().unwrap_or(0),
    }))
}

pub fn dropping(name: &str) -> String {
    format!("SELECT pg_drop_replication_slot('{name}');")
}

/// Begins the stream of changes after those that were sent.
pub fn start_reading(replication: &mut Connection, progress: &Progress) -> Result<()> {
    let slot = progress.slot.as_ref().ok_or_else(|| Error::internal("the log is read without a slot"))?;
    replication.start_copy(&format!(
        "START_REPLICATION SLOT \"{}\" LOGICAL {} (proto_version '1', publication_names '{}')",
        slot.name,
        progress.position.from,
        quote_name(&slot.publication).replace('\'', "''")
    ))
}

/// Drops a slot once its job has ended and cannot be resumed. `then` are further statements.
pub fn drop_after_job(job: JobId, login: &Settings, name: &str, then: String) {
    let (login, slot) = (login.clone(), name.to_string());
    cleanups::register(job, &format!("{} {} {name}", login.host, login.port), move || {
        // The server may take a moment to see that the slot's reader has gone.
        let retry = Retry { patience: Duration::from_secs(5), ..Retry::default() };
        let sql = format!(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{slot}';{then}"
        );
        let login = Settings { connect_timeout: retry.patience, ..login };
        if let Err(error) = retry.run(&Stop::default(), || Connection::connect(&login)?.query(&sql)) {
            notices::say(&format!(
                "the slot '{slot}' still keeps the server's log: {}; run {}",
                error.message(),
                dropping(&slot)
            ));
        }
    });
}

impl FoundSlot {
    /// Why it cannot be read, if so.
    pub fn flaw(&self, name: &str) -> Option<String> {
        if !self.is_usable {
            return Some(format!("the slot '{name}' belongs to another database or plugin"));
        }
        let lost = "has lost its log, as happens when it falls behind by more than max_slot_wal_keep_size";
        self.is_lost.then(|| format!("the slot '{name}' {lost}"))
    }

    pub fn is_read(&self) -> bool {
        self.reader.is_some()
    }

    /// Whether this connection of `job` reads it.
    pub fn is_read_by(&self, connection: &Connection, job: &str) -> bool {
        let is_own = |(process, application): &(u32, String)| {
            *process == connection.process_id() as u32 && application.starts_with(job)
        };
        self.reader.as_ref().is_some_and(is_own)
    }

    /// Its position, once nobody reads it. Ends a connection that this or an earlier attempt has left behind.
    pub fn claim(&self, connection: &mut Connection, name: &str, job: &str, attempt: u32) -> Result<Lsn> {
        let Some((process, application)) = &self.reader else { return self.position(name) };
        let of_job = application.strip_prefix(job).and_then(|attempt| attempt.trim().parse::<u32>().ok());
        if of_job.is_some_and(|other| other <= attempt) {
            connection.query(&format!("SELECT pg_terminate_backend({process})"))?;
        }
        Err(transient(format!(
            "the slot '{name}' is in use by the server's process {process} ('{application}'); give each job its own 'slot.name'"
        )))
    }

    /// The server would silently start at the slot's position if it were asked for an earlier one.
    pub fn check_holds(&self, name: &str, from: Lsn) -> Result<()> {
        match self.position(name)? {
            confirmed if confirmed <= from => Ok(()),
            confirmed => Err(Error::configuration(format!("the slot '{name}' is at {confirmed}, but the job needs the changes from \
                 {from}: its checkpoint or savepoint is not the latest, or the slot was made anew or read by another job"))
                .about(flott_cdc::LOST_LOG)
                .with_remedy(format!("{RESTORE_LATEST}, or {START_ANEW}"))),
        }
    }

    fn position(&self, name: &str) -> Result<Lsn> {
        self.confirmed.ok_or_else(|| transient(format!("the slot '{name}' is still being made")))
    }
}

/// Returns its position. `replication` is a replication session, with which a temporary slot ends.
pub fn create(
    replication: &mut Connection,
    name: &str,
    is_temporary: bool,
    has_failover: bool,
) -> Result<Lsn> {
    let kind = match is_temporary {
        true => "TEMPORARY LOGICAL pgoutput NOEXPORT_SNAPSHOT",
        false if has_failover && replication.version() >= 17 => {
            "LOGICAL pgoutput (SNAPSHOT 'nothing', FAILOVER)"
        }
        false => "LOGICAL pgoutput NOEXPORT_SNAPSHOT",
    };
    match row(replication, &format!("CREATE_REPLICATION_SLOT \"{name}\" {kind}")) {
        Ok(mut made) => (made.text(), made.parsed()).1,
        Err(error) if replication.last_error().is_some_and(|error| error.code == "42710") => {
            Err(transient(error.message()))
        }
        Err(error) => Err(error),
    }
}

/// Makes a temporary slot at the position of another, which stays where it is.
pub fn copy(replication: &mut Connection, from: &str, name: &str) -> Result<Lsn> {
    row(replication, &format!("SELECT lsn FROM pg_copy_logical_replication_slot('{from}', '{name}', true)"))?
        .parsed()
}

/// Whether the slot has a change that is older than the publication, at which reading it would fail.
pub fn predates(connection: &mut Connection, name: &str, publication: &str) -> Result<bool> {
    let publication = quote_literal(&quote_name(publication));
    let sql = format!(
        "SELECT count(*) FROM pg_logical_slot_peek_binary_changes('{name}', NULL, 1, 'proto_version', '1', 'publication_names', {publication})"
    );
    match connection.query(&sql) {
        Err(_) if connection.last_error().is_some_and(|error| error.code == "42704") => Ok(true),
        peeked => peeked.map(|_| false),
    }
}

/// Waits for the end of all transactions that have written to the database so far. What they wrote before a table was
/// published is not in the slot, and a commit is in the log before queries see it.
pub fn await_writers(connection: &mut Connection, stop: &Stop) -> Result<()> {
    await_transactions(connection, "false", stop)
}

/// Waits only for those whose commit may be in the log. A job's own sink may be among the others, and wait for the caller.
pub fn await_commits(connection: &mut Connection, stop: &Stop) -> Result<()> {
    // The state of another role's session is hidden. A session that waits for a lock may wait for that sink.
    let exempt = "coalesce(nullif(state, 'disabled') LIKE 'idle in%', application_name = 'flott') \
        OR pid IN (SELECT pid FROM pg_locks WHERE NOT granted)";
    await_transactions(connection, exempt, stop)
}

/// A transaction no longer counts once its row of `pg_stat_activity` has met the condition `exempt`.
fn await_transactions(connection: &mut Connection, exempt: &str, stop: &Stop) -> Result<()> {
    const PATIENCE: Duration = Duration::from_secs(10);
    // A snapshot lists only the open transactions before the newest that has ended.
    connection.query("SELECT txid_current()")?;
    let sql = format!(
        "SELECT id FROM txid_snapshot_xip(txid_current_snapshot()) id WHERE NOT EXISTS (SELECT FROM pg_stat_activity \
         WHERE backend_xid::text::int8 = id % 4294967296 AND (datname <> current_database() OR {exempt})) \
         AND NOT EXISTS (SELECT FROM pg_prepared_xacts WHERE transaction::text::int8 = id % 4294967296 AND database <> current_database())"
    );
    let server = connection.server().to_string();
    let mut open =
        || rows(connection, &sql)?.iter_mut().map(Fields::parsed).collect::<Result<BTreeSet<u64>>>();
    let (mut awaited, started, mut has_told) = (open()?, Instant::now(), false);
    while let Some(oldest) = awaited.first() {
        if started.elapsed() > PATIENCE && !std::mem::replace(&mut has_told, true) {
            notices::say(&format!(
                "change capture waits for transaction {} on {server} to end; find it in pg_stat_activity or pg_prepared_xacts",
                *oldest as u32,
            ));
        }
        stop.sleep((started.elapsed() / 4).clamp(Duration::from_millis(5), Duration::from_secs(1)))?;
        awaited = &awaited & &open()?;
    }
    Ok(())
}

/// The server's system id and timeline, and the end of its log.
pub fn identify(replication: &mut Connection) -> Result<(String, u32, Lsn)> {
    let mut system = row(replication, "IDENTIFY_SYSTEM")?;
    Ok((system.text(), system.parsed()?, system.parsed()?))
}

/// Fails unless the server's log is the one that `progress` has read. Returns its timeline.
pub fn check_history(replication: &mut Connection, slot: &Slot, progress: &Progress) -> Result<u32> {
    let (system, timeline, end) = identify(replication)?;
    let server = replication.server().to_string();
    let refuse =
        |why: String| Err(Error::configuration(format!("{server} {why}; {RIGHT_SERVER}, or {START_ANEW}")));
    if system != slot.system {
        return refuse(format!("has the system id {system}, but the job has read from {}", slot.system));
    }
    let (read, end) = match timeline == slot.timeline {
        true => (progress.position.sent.0, Some(end)),
        false if timeline < slot.timeline => (Lsn(0), None),
        false => {
            let mut history = row(replication, &format!("TIMELINE_HISTORY {timeline}"))?;
            let (_name, history) = (history.text(), history.text());
            (progress.position.sent.0.max(progress.snapshots_end), end_of_timeline(&history, slot.timeline))
        }
    };
    match end {
        Some(end) if read <= end => Ok(timeline),
        Some(end) => refuse(format!(
            "has timeline {} only up to {end}, but the job has read it up to {read}: a failover or restore has lost changes",
            slot.timeline
        )),
        None => {
            refuse(format!("is on timeline {timeline}, which does not follow the job's {}", slot.timeline))
        }
    }
}

fn end_of_timeline(history: &str, timeline: u32) -> Option<Lsn> {
    history.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        (words.next()?.parse() == Ok(timeline)).then(|| words.next()?.parse().ok())?
    })
}
