//! Settles suspicions that a table has changed without events.
//!
//! The digest of the rows that were sent, with the changes that the log still holds for a snapshot, must be that of the
//! snapshot's rows. A scan of upserts has a digest of only its keys, so it reads its values again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use flott_cdc::{Batches, Event, Origin, RowChange, Table};
use flott_connector_base::retry::transient;
use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::catalog::{Catalog, row};
use super::changes::Changes;
use super::chunks::Chunks;
use super::fingerprint::{self, Kind, Suspicion};
use super::layout::Columns;
use super::options::{Capture, Settings, scan_position};
use super::pgoutput::{self, Message, Parser};
use super::progress::{Captured, Fingerprint, Lsn, Progress, Slot, Visibility};
use super::slot::{self, START_ANEW};
use crate::client::{Connection, Copied};
use crate::values::copy_row;

const CAUSES_BYTES_MAX: usize = 1000;
const STATUS_INTERVAL: Duration = Duration::from_millis(100);

/// What a scan needs before the job goes on.
#[derive(Default)]
struct Need {
    /// The first table and its causes, if the rows must be compared.
    comparison: Option<(String, String)>,
    /// Whether a truncation is among the causes.
    has_lost_rows: bool,
    rereads: bool,
    loses_digest: bool,
}

/// The result of a look at the catalog.
pub struct Look {
    /// By the position of each table in the progress.
    fingerprints: Vec<(usize, Fingerprint)>,
    /// By the position of each scan.
    needs: BTreeMap<usize, Need>,
    notices: Vec<String>,
}

impl Look {
    /// Looks at the tables `oids`. Fails if a suspicion cannot be settled.
    pub fn take(
        capture: &Capture,
        control: &mut Connection,
        catalog: &Catalog,
        progress: &Progress,
        oids: &[u32],
    ) -> Result<Look> {
        let mut look = Look { fingerprints: Vec::new(), needs: BTreeMap::new(), notices: Vec::new() };
        let Some(slot) = &progress.slot else { return Ok(look) };
        let all = fingerprint::read(control, oids, &slot.publication)?;
        for (position, table) in progress.tables.iter().enumerate().filter(|(_, table)| !table.is_left_out())
        {
            let Some(now) = all.get(&table.oid) else { continue };
            let Some(at) = scan_position(&capture.tables, &table.scan, position) else { continue };
            let (scan, before) = (&capture.tables[at], table.fingerprint.as_ref());
            if let Some(found) = catalog.tables.get(&table.oid) {
                super::order::check(control, table, found)?;
            }
            // The job keeps the rows of tables that it no longer reads.
            let is_read = |other: &Captured| !other.is_left_out() && catalog.tables.contains_key(&other.oid);
            let can_compare = scan.follower.is_none()
                && !slot.is_temporary
                && progress.digests.get(at).is_some_and(|digest| digest.sum.is_some())
                && progress.tables.iter().filter(|other| other.scan == table.scan).all(is_read);
            if let Some(before) = before {
                for suspicion in before.compare(now, table.oid, scan, control)? {
                    if scan.follower.is_some() {
                        report(scan, suspicion, before, now);
                        continue;
                    }
                    look.note((at, scan, &capture.settings[at]), &table.name, suspicion, can_compare, slot)?;
                }
            }
            look.fingerprints.push((position, now.for_scan(scan, before)));
        }
        Ok(look)
    }

    fn note(
        &mut self,
        (at, scan, settings): (usize, &Table, &Settings),
        table: &str,
        suspicion: Suspicion,
        can_compare: bool,
        slot: &Slot,
    ) -> Result<()> {
        let (Suspicion { cause, kind, is_routine, harmless_if }, need) =
            (suspicion, self.needs.entry(at).or_default());
        let takes_repeats = scan.is_upsert || scan.is_copied && !can_compare && kind == Kind::Values;
        let can_reread = takes_repeats && scan.holds_table() && !slot.is_temporary;
        // Equal keys may have other values.
        need.rereads |= can_reread && !(kind == Kind::LostRows && scan.skips_truncations());
        if kind == Kind::LostRows && scan.skips_truncations() {
            need.loses_digest = true;
            self.notices.push(format!("table '{table}': {cause}; the job keeps its rows"));
        } else if kind == Kind::Values && can_reread {
            self.notices.push(format!("table '{table}': {cause}; the job reads its rows again"));
        } else if can_compare {
            need.has_lost_rows |= kind == Kind::LostRows;
            match &mut need.comparison {
                Some((first, causes)) if first == table && causes.len() < CAUSES_BYTES_MAX => {
                    *causes += &format!("; {cause}")
                }
                Some(_) => {}
                None => need.comparison = Some((table.into(), cause)),
            }
        } else if let Some(condition) =
            harmless_if.filter(|_| scan.holds_table() && !settings.trusts_widening)
        {
            let problem = format!(
                "table '{table}': {cause}, and the log does not show whether that has changed values"
            );
            return Err(Error::configuration(problem).with_remedy(format!(
                "if {condition}, set 'scan.on-widening' = 'continue'; otherwise {START_ANEW}"
            )));
        } else if is_routine || !scan.holds_table() {
            self.notices.push(format!(
                "table '{table}': {cause}; if that has changed rows, the log does not show it, and the job cannot tell"
            ));
        } else {
            return Err(refusal(table, &cause, "which the log does not show", kind == Kind::LostRows));
        }
        Ok(())
    }

    /// By the position of each table in the progress.
    pub fn fingerprints(&self) -> &[(usize, Fingerprint)] {
        &self.fingerprints
    }

    /// Whether the job can go on with the log.
    pub fn is_settled(&self) -> bool {
        self.needs.values().all(|need| need.comparison.is_none() && !need.rereads)
    }

    /// The step that records a look which is settled, or has been verified.
    pub fn adopt(self, capture: &Capture, catalog: &Catalog) -> impl Fn(&mut Progress) + use<> {
        let (Look { fingerprints, needs, notices }, mut keys) = (self, Vec::new());
        notices.iter().for_each(|sentence| notices::say(sentence));
        for (at, oid) in
            catalog.matches.iter().filter(|(at, _)| needs.get(at).is_some_and(|need| need.rereads))
        {
            let scan = &capture.tables[*at];
            keys.push((scan.id.clone(), *oid, catalog.tables[oid].key(scan)));
        }
        move |progress| {
            for (position, fingerprint) in &fingerprints {
                progress.tables[*position].fingerprint = Some(fingerprint.clone());
            }
            for (scan, oid, key) in &keys {
                for table in
                    progress.tables.iter_mut().filter(|table| table.scan == *scan && table.oid == *oid)
                {
                    (table.key, table.chunks, table.is_repeated) =
                        (key.clone(), Some(Chunks::default()), true);
                }
            }
            for (at, need) in &needs {
                let sum = &mut progress.digests[*at].sum;
                *sum = sum.filter(|_| !need.loses_digest).map(|sum| if need.rereads { 0 } else { sum });
            }
        }
    }

    /// Fails unless the rows that were sent, and those in the log, are the server's. It uses up the replication session.
    pub fn verify(
        &self,
        capture: &Capture,
        catalog: &Catalog,
        control: &mut Connection,
        replication: Connection,
        mut second: Connection,
    ) -> Result<()> {
        let compared =
            Vec::from_iter(self.needs.iter().filter_map(|(at, need)| Some((*at, need.comparison.as_ref()?))));
        if compared.is_empty() {
            return Ok(());
        }
        for (_, (table, cause)) in &compared {
            notices::say(&format!("table '{table}': {cause}; the job compares its rows with the server's"));
        }
        let (progress, scans) = (capture.output.progress(), Vec::from_iter(compared.iter().map(|one| one.0)));
        // A commit is in the log, and may have been sent, before queries see it.
        slot::await_writers(control, capture.output.stop())?;
        let (of_server, visibility, end) =
            digests_of_server(capture, catalog, (control, &mut second), &progress, &scans)?;
        let of_log = digests_of_log(capture, catalog, (replication, second), &progress, (&visibility, end))?;
        let differs = |at: usize| {
            progress.digests[at].sum.map(|sum| sum.wrapping_add(of_log[at])) != Some(of_server[at])
        };
        let Some((at, (table, cause))) = compared.into_iter().find(|(at, _)| differs(*at)) else {
            return Ok(());
        };
        let now = Catalog::read(control, &capture.tables)?;
        if catalog
            .tables
            .iter()
            .any(|(oid, old)| now.tables.get(oid).is_some_and(|new| new.attributes() != old.attributes()))
        {
            return Err(transient(format!("the table '{table}' was altered while its rows were compared")));
        }
        Err(refusal(
            table,
            cause,
            "and its rows now differ from those that the job has read",
            self.needs[&at].has_lost_rows,
        ))
    }
}

/// A pipeline reads the table again, unless it has only lost partitions.
fn report(
    scan: &Table,
    Suspicion { cause, kind, is_routine, .. }: Suspicion,
    before: &Fingerprint,
    now: &Fingerprint,
) {
    let has_lost_rows = kind == Kind::LostRows && !is_routine;
    if has_lost_rows {
        scan.report(|| Event::Emptied(cause.clone()));
    }
    if !has_lost_rows || now.files.keys().any(|part| !before.files.contains_key(part)) {
        scan.report(|| match kind {
            Kind::Values => Event::Rewritten(cause),
            Kind::Keys => Event::Rekeyed(cause),
            _ => Event::Doubt(cause),
        });
    }
}

fn refusal(table: &str, cause: &str, consequence: &str, has_lost_rows: bool) -> Error {
    let other = if has_lost_rows { ", or set 'scan.on-truncate' = 'skip' to keep the rows" } else { "" };
    Error::configuration(format!("table '{table}': {cause}, {consequence}"))
        .with_remedy(format!("{START_ANEW}{other}"))
}

/// With the snapshot that they are of, and a place in the log after all that it sees.
fn digests_of_server(
    capture: &Capture,
    catalog: &Catalog,
    (control, second): (&mut Connection, &mut Connection),
    progress: &Progress,
    scans: &[usize],
) -> Result<(Vec<u64>, Visibility, Lsn)> {
    let matches = Vec::from_iter(catalog.matches.iter().filter(|(at, _)| scans.contains(at)));
    let tables = Vec::from_iter(matches.iter().map(|(_, oid)| catalog.tables[oid].only())).join(", ");
    // A table that is rewritten after the snapshot would seem empty in it.
    let mut taken = row(
        control,
        &format!(
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; LOCK TABLE {tables} IN ACCESS SHARE MODE; \
             SELECT txid_current_snapshot(), pg_current_wal_insert_lsn(), pg_backend_pid()"
        ),
    )?;
    let visibility = Visibility::parse(&taken.text()).ok_or_else(|| control.unexpected())?;
    let (end, mut batches) = (taken.parsed()?, trial(capture));
    let blocked = format!(
        "SELECT 1 FROM pg_locks WHERE NOT granted AND {} = ANY (pg_blocking_pids(pid))",
        taken.parsed::<u32>()?
    );
    let mut asked_at = Instant::now();
    for (at, oid) in matches {
        let (scan, found) = (&capture.tables[*at], &catalog.tables[oid]);
        let Some(table) = progress.tables.iter().find(|table| table.scan == scan.id && table.oid == *oid)
        else {
            continue;
        };
        let origin = Origin::new("", Some(&found.schema), &found.name, 0);
        let mut columns = Columns::new(scan, table, &origin, &found.attributes(), control)?
            .map_err(Error::configuration)?;
        control.start_copy(&format!(
            "COPY (SELECT true{} FROM {} t) TO STDOUT (FORMAT binary)",
            columns.select(),
            found.only()
        ))?;
        while let Some(message) = control.copy_data()? {
            let Some(mut values) = copy_row(message) else { continue };
            values.value();
            let decode = |values, builders: &mut _| columns.decode_selected(values, builders);
            batches.push(*at, &origin, 0, message.len(), RowChange::Read(values), decode)?;
            if batches.is_full() {
                capture.output.stop().check()?;
                batches.take()?;
            }
            // The application's queries would queue behind the next step of its migration.
            if asked_at.elapsed() >= STATUS_INTERVAL {
                asked_at = Instant::now();
                if !second.query(&blocked)?.is_empty() {
                    return Err(transient(format!(
                        "another session waits to alter '{}', whose rows were being compared",
                        table.name
                    )));
                }
            }
        }
    }
    // A commit, so that the log of an idle server passes the snapshot.
    control.query("COMMIT; SELECT txid_current()")?;
    batches.take()?;
    Ok((batches.take_digests(), visibility, end))
}

fn trial(capture: &Capture) -> Batches {
    capture.batches().with_digests().for_trial()
}

/// Of the changes that were not sent yet, and that a snapshot sees. The slot does not move.
fn digests_of_log(
    capture: &Capture,
    catalog: &Catalog,
    (mut stream, control): (Connection, Connection),
    progress: &Progress,
    (visibility, end): (&Visibility, Lsn),
) -> Result<Vec<u64>> {
    slot::start_reading(&mut stream, progress)?;
    stream.set_read_timeout(STATUS_INTERVAL)?;
    let mut changes = Changes::new(capture, catalog, control, progress.clone(), trial(capture));
    let (mut parser, mut is_seen, mut told_at) = (Parser::default(), None, Instant::now());
    let mut heard_at = told_at;
    loop {
        if told_at.elapsed() >= STATUS_INTERVAL {
            capture.output.stop().check()?;
            stream.send_copy_data(&pgoutput::status(Lsn(0), Lsn(0), true))?;
            told_at = Instant::now();
        }
        let data = match stream.poll_copy_data()? {
            Copied::Data(data) => data,
            Copied::Nothing if heard_at.elapsed() < capture.settings[0].login.timeout => continue,
            _ => return Err(transient(format!("{} has ended the stream", changes.control.server()))),
        };
        heard_at = told_at;
        let message = parser.parse(data).ok_or_else(|| transient("PostgreSQL sent a malformed change"))?;
        match message {
            Message::Begin { commit: reached, .. } | Message::Keepalive { end: reached, .. }
                if is_seen.is_none() && reached >= end =>
            {
                break;
            }
            Message::Begin { id, .. } => is_seen = Some(visibility.sees(id)),
            Message::Commit { .. } => is_seen = None,
            Message::Change { .. } | Message::Truncate(_) if is_seen == Some(false) => continue,
            _ => {}
        }
        changes.apply(message, data, &parser)?;
        if changes.batches.is_full() {
            changes.batches.take()?;
        }
    }
    changes.batches.take()?;
    Ok(changes.batches.take_digests())
}
