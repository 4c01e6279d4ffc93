//! The steps of a capture: check, prepare the server, read the chunks, read the log. After a transient error they are
//! taken again, from the progress that was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use flott_cdc::{Problems, Startup};
use flott_connector_base::retry::{Backoff, Retry};
use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::catalog::{Catalog, row};
use super::chunks::Chunks;
use super::options::{Capture, Settings};
use super::progress::{Captured, Lsn, Position, Progress, Slot};
use super::publication::Publication;
use super::slot::{self, FoundSlot, START_ANEW};
use super::{check, log, snapshot};
use crate::client::Connection;

const VERSION_MIN: u32 = 13;
/// A session that has lasted this long was no failed retry.
const HEALTHY: Duration = Duration::from_secs(30);
/// A slot that retains more is worth a warning.
const RETAINED_BYTES_MAX: u64 = 4 << 30;

/// Backpressure holds statements and transactions open. A lock that is waited for holds up the table's application.
const LIMITS: &str = "SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; \
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('transaction_timeout', 'idle_session_timeout')";
const QUERIES: &str = "SET lock_timeout = '5s'; SET row_security = off; SET jit = off";

pub fn run(capture: &Capture) -> Result<()> {
    let (mut session, mut backoff) = (Session::new(capture), Backoff::new(Retry::default()));
    loop {
        let (before, started) = (capture.output.progress(), Instant::now());
        let outcome = session.run();
        let after = capture.output.progress();
        if after != before || started.elapsed() > HEALTHY {
            backoff.reset();
        }
        match outcome {
            Ok(()) if capture.startup() == Startup::Snapshot => return Ok(()),
            Ok(()) => {}
            // The slot has ended with its connection.
            Err(error) if after.slot.is_some_and(|slot| slot.is_temporary) => return Err(error),
            Err(error) => backoff.wait(error, capture.output.stop())?,
        }
    }
}

/// The slot that the job names, and its publication, as the server has them.
struct Setup {
    name: String,
    found: Option<FoundSlot>,
    publication: Publication,
}

pub struct Session<'a> {
    pub capture: &'a Capture,
    /// The first table's, with the first slot and publication that any names.
    pub settings: Settings,
    /// The start of `application_name`.
    job: String,
    /// How long the stream may be silent.
    pub silence: Duration,
    /// Until the first session has prepared the server. Later ones go on exactly from what was sent.
    may_repeat: bool,
    said: BTreeSet<String>,
    partitions: BTreeMap<u32, String>,
}

impl<'a> Session<'a> {
    fn new(capture: &'a Capture) -> Self {
        let all = &capture.settings;
        let settings = Settings {
            slot: all.iter().find_map(|settings| settings.slot.clone()),
            publication: all.iter().find_map(|settings| settings.publication.clone()),
            may_publish: all.iter().all(|settings| settings.may_publish),
            ..all[0].clone()
        };
        let (job, silence) = (format!("flott {} ", capture.job), Duration::from_secs(60));
        let (said, partitions) = Default::default();
        Session { capture, settings, job, silence, may_repeat: true, said, partitions }
    }

    pub fn connect(&self) -> Result<Connection> {
        let mut connection = self.connect_with(None)?;
        connection.execute(QUERIES).map(|_| connection)
    }

    fn connect_with(&self, parameter: Option<(String, String)>) -> Result<Connection> {
        let mut login = self.settings.login.clone();
        login.parameters.push(("application_name".into(), format!("{}{}", self.job, self.capture.attempt)));
        login.parameters.extend(parameter);
        let mut connection = Connection::connect(&login)?;
        if connection.version() < VERSION_MIN {
            let (server, version) = (connection.server(), connection.version());
            return Err(Error::configuration(format!(
                "{server} has version {version}, but change capture needs {VERSION_MIN} or later"
            )));
        }
        connection.execute(LIMITS).map(|_| connection)
    }

    fn say(&mut self, sentence: String) {
        if self.said.insert(sentence.clone()) {
            notices::say(&sentence);
        }
    }

    /// Returns at the end of a bounded read, or when the tables have changed.
    fn run(&mut self) -> Result<()> {
        let (capture, mut control) = (self.capture, self.connect()?);
        let catalog = Catalog::read(&mut control, &capture.tables)?;
        if capture.startup() == Startup::Snapshot {
            let mut problems = Problems::default();
            check::tables(&mut control, &self.settings.login.user, &capture.tables, &catalog, &mut problems)?;
            problems.check(control.server())?;
            let tables = self.tables(&catalog, &capture.output.progress(), false)?;
            capture.output.advance(move |progress| progress.tables.clone_from(&tables))?;
            return snapshot::read(self, &mut control, &catalog);
        }
        let setup = self.inspect(&mut control, &catalog)?;
        let replication = self.prepare(&mut control, &catalog, &setup)?;
        self.advise(&mut control, &catalog)?;
        snapshot::read(self, &mut control, &catalog)?;
        if capture.output.progress().tables.iter().any(|table| table.chunks.is_some()) {
            // A commit, so that the log of an idle server passes the snapshots.
            control.query("SELECT txid_current()")?;
        }
        log::read(self, replication, control, &catalog)
    }

    /// The check at the start. It changes nothing on the server.
    fn inspect(&self, control: &mut Connection, catalog: &Catalog) -> Result<Setup> {
        let (capture, stored) = (self.capture, self.capture.output.progress().slot);
        let (given, is_new) = (self.settings.slot.as_deref().unwrap_or("flink"), stored.is_none());
        let name = match (&stored, &capture.implied_for) {
            (Some(slot), _) => slot.name.clone(),
            // The named slot may be that of a job which the user has given checkpoints.
            (None, Some(job)) => format!("{given:.50}_{job}"),
            (None, None) => given.into(),
        };
        // Without checkpoints, the named slot may be another job's.
        let is_named = !is_new || capture.takes_checkpoints || capture.startup() == Startup::Committed;
        let found = if is_named { slot::find(control, &name)? } else { None };
        let needs_slot = is_new && (found.is_none() || !capture.takes_checkpoints);
        let (user, mut problems) = (&self.settings.login.user, Problems::default());
        check::server(control, user, needs_slot, &mut problems)?;
        check::tables(control, user, &capture.tables, catalog, &mut problems)?;
        let chosen = stored.as_ref().map(|slot| &slot.publication).or(self.settings.publication.as_ref());
        let publication = Publication::choose(control, chosen.map(String::as_str), given, catalog)?;
        publication.check(catalog, self.settings.may_publish, &mut problems);
        if let Some(flaw) = found.as_ref().and_then(|found| found.flaw(&name)).filter(|_| is_new) {
            problems.add(flaw, format!("set another 'slot.name', or {}", slot::dropping(&name)));
        }
        if is_new && found.is_some() && capture.startup() == Startup::Committed && !publication.exists {
            problems.add(
                format!(
                    "the slot '{name}' has no changes for the publication '{}', which does not exist",
                    publication.name
                ),
                "set 'debezium.publication.name' to the one that it was read with",
            );
        }
        problems.check(control.server()).map(|()| Setup { name, found, publication })
    }

    /// Makes the publication and the slot, or checks that they still serve. Returns the replication session.
    fn prepare(&mut self, control: &mut Connection, catalog: &Catalog, setup: &Setup) -> Result<Connection> {
        let (capture, mut progress) = (self.capture, self.capture.output.progress());
        let Setup { name, found, publication } = setup;
        let mut replication = self.connect_with(Some(("replication".into(), "database".into())))?;
        if let Some(slot) = progress.slot.clone() {
            let timeline = slot::check_history(&mut replication, &slot, &progress)?;
            self.resume(control, &slot, found.as_ref(), progress.position.from)?;
            progress.slot = Some(Slot { timeline, ..slot });
        }
        let tables = self.tables(catalog, &progress, self.may_repeat && found.is_some())?;
        let is_unpublished =
            |table: &&Captured| catalog.tables.contains_key(&table.oid) && !publication.has(table.oid);
        if let Some(table) = progress.tables.iter().find(is_unpublished) {
            return Err(Error::configuration(format!(
                "the table '{}' was removed from the publication '{}', so its changes are lost; {START_ANEW}",
                table.name, publication.name
            )));
        }
        let claimed = found.as_ref().filter(|_| progress.slot.is_none() && capture.takes_checkpoints);
        let confirmed =
            claimed.map(|found| found.claim(control, name, &self.job, capture.attempt)).transpose()?;
        publication.complete(control, catalog)?;
        let known: BTreeSet<_> = progress.tables.iter().map(|table| (&table.scan, table.oid)).collect();
        if tables.iter().any(|table| !known.contains(&(&table.scan, table.oid))) {
            slot::await_writers(control, capture.output.stop())?;
        }
        if progress.slot.is_none() {
            let (slot, from) = self.begin(control, &mut replication, setup, confirmed)?;
            (progress.slot, progress.position) = (Some(slot), Position { from, sent: (from, 0) });
        }
        (progress.tables, self.may_repeat) = (tables, false);
        capture.output.advance(move |stored| stored.clone_from(&progress))?;
        Ok(replication)
    }

    /// The slot of a job without state, and its first position. `confirmed` is that of a slot that the job takes over.
    fn begin(
        &mut self,
        control: &mut Connection,
        replication: &mut Connection,
        Setup { name, found, publication }: &Setup,
        confirmed: Option<Lsn>,
    ) -> Result<(Slot, Lsn)> {
        let (capture, (system, timeline, now)) = (self.capture, slot::identify(replication)?);
        let (is_temporary, is_first) =
            (!capture.takes_checkpoints, capture.attempt == 0 && !capture.is_restored);
        let own = if is_temporary { self.temporary_name() } else { name.clone() };
        let from = match (confirmed, capture.startup()) {
            (Some(confirmed), Startup::Committed) => confirmed,
            (Some(_), Startup::Latest) if is_first => now,
            (Some(_), _) if !publication.exists || slot::predates(control, name, &publication.name)? => now,
            (Some(confirmed), _) => confirmed,
            (None, _) if found.is_some() => slot::copy(replication, name, &own)?,
            (None, _) => slot::create(replication, &own, is_temporary, self.settings.has_failover)?,
        };
        if capture.implied_for.is_some() && !is_temporary {
            slot::drop_after_job(capture.job, &self.settings.login, name);
            self.say(format!(
                "the slot '{name}' keeps the server's log for the job's restarts; if the job is killed, fails or runs on a cluster, then after its end run {}",
                slot::dropping(name)
            ));
        } else if found.is_none() && !is_temporary {
            self.say_that_slot_stays(name);
        }
        if confirmed.is_some_and(|confirmed| confirmed < from) {
            // Now, because an attempt that fails in the snapshot leaves no other trace.
            control.query(&format!("SELECT pg_replication_slot_advance('{name}', '{from}')"))?;
        }
        slot::await_writers(control, capture.output.stop())?;
        Ok((Slot { name: own, publication: publication.name.clone(), is_temporary, system, timeline }, from))
    }

    fn say_that_slot_stays(&mut self, name: &str) {
        self.say(format!(
            "the slot '{name}' outlives the job, and keeps the server's log; once the job has ended for good, run {}",
            slot::dropping(name)
        ));
    }

    fn temporary_name(&self) -> String {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let (job, number) = (self.capture.job.0, MADE.fetch_add(1, Ordering::Relaxed));
        format!("flott_{job:x}_{}_{number}", self.capture.attempt)
    }

    /// Fails unless the slot is free, and has the changes since `from`.
    fn resume(
        &self,
        control: &mut Connection,
        slot: &Slot,
        found: Option<&FoundSlot>,
        from: Lsn,
    ) -> Result<()> {
        let name = &slot.name;
        let refuse = |why: String| Err(Error::configuration(format!("{why}; {START_ANEW}")));
        let found = match found {
            _ if slot.is_temporary => {
                return refuse("the job took no checkpoints, so its slot has ended with it".into());
            }
            Some(found) => found,
            None => {
                return refuse(format!(
                    "{} has no slot '{name}' any more, so changes are lost",
                    control.server()
                ));
            }
        };
        if let Some(flaw) = found.flaw(name) {
            return refuse(format!("{flaw}; drop it with {}", slot::dropping(name).trim_end_matches(';')));
        }
        if !self.capture.takes_checkpoints {
            return Err(Error::configuration(format!(
                "without checkpoints, the slot '{name}' would keep all of the server's log; SET 'execution.checkpointing.interval'"
            )));
        }
        found.claim(control, name, &self.job, self.capture.attempt)?;
        found.check_holds(name, from)
    }

    /// The known tables of the job's scans, and the new ones.
    fn tables(&mut self, catalog: &Catalog, progress: &Progress, is_repeated: bool) -> Result<Vec<Captured>> {
        let (scans, mut tables) = (&self.capture.tables, Vec::new());
        let mut new: BTreeSet<_> = catalog.matches.iter().copied().collect();
        for known in &progress.tables {
            let Some(at) = scans.iter().position(|scan| scan.id == known.scan) else { continue };
            let is_unread = known.chunks.as_ref().is_some_and(|chunks| !chunks.is_read());
            let found = new.remove(&(at, known.oid)).then(|| &catalog.tables[&known.oid]);
            if found.is_some() && known.is_left_out() {
                return Err(Error::configuration(format!(
                    "the table '{}' was taken out of 'table-name' earlier, so the job lacks its changes since",
                    known.name
                ))
                .with_remedy(format!("leave it out, or {START_ANEW}")));
            }
            if known.is_left_out() || found.is_none() && !known.is_named_by(&scans[at]) {
                if !known.is_left_out() {
                    self.say(format!(
                        "the table '{}' no longer matches 'schema-name' and 'table-name'; the job keeps its rows, and reads no more changes",
                        known.name
                    ));
                }
                tables.push(known.left_out());
                continue;
            }
            if found.is_none() {
                let gone = format!("the table '{}' was dropped, renamed or made anew", known.name);
                if is_unread || scans[at].namespace.is_name() && scans[at].pattern.is_name() {
                    return Err(Error::configuration(format!(
                        "{gone}, which the log does not show; {START_ANEW}"
                    )));
                }
                self.say(format!("{gone}; the job keeps its rows"));
            }
            tables.push(Captured {
                name: found.map_or_else(|| known.name.clone(), |found| found.shown()),
                is_repeated: known.is_repeated || is_unread && is_repeated,
                ..known.clone()
            });
        }
        let reads_rows = matches!(self.capture.startup(), Startup::Initial | Startup::Snapshot);
        for (at, oid) in new {
            let (scan, found) = (&scans[at], &catalog.tables[&oid]);
            // The rows of a new shard are changes since the start, in any mode.
            let has_snapshot = reads_rows || progress.tables.iter().any(|known| known.scan == scan.id);
            tables.push(Captured {
                scan: scan.id.clone(),
                oid,
                name: found.shown(),
                key: found.key(scan),
                chunks: has_snapshot.then(Chunks::default),
                is_repeated,
                columns: if has_snapshot { found.attributes() } else { Vec::new() },
                version: 0,
            });
        }
        Ok(tables)
    }

    fn advise(&mut self, control: &mut Connection, catalog: &Catalog) -> Result<()> {
        let capture = self.capture;
        let Some(slot) = capture.output.progress().slot else { return Ok(()) };
        for name in
            capture.settings.iter().flat_map(|settings| &settings.slot).filter(|name| **name != slot.name)
        {
            if !slot.is_temporary
                && capture.implied_for.is_none()
                && slot::find(control, name)?.is_some_and(|other| !other.is_read())
            {
                let (own, dropping) = (&slot.name, slot::dropping(name));
                self.say(format!(
                    "the job's tables share the slot '{own}'; '{name}' keeps the log for nobody: {dropping}"
                ));
            }
        }
        if !slot.is_temporary && capture.settings.iter().any(|settings| settings.wants_slot_dropped) {
            self.say_that_slot_stays(&slot.name);
        }
        let unrepaired = catalog.matches.iter().filter(|(scan, _)| !capture.tables[*scan].takes_ghosts());
        let unrepaired = unrepaired.map(|(_, oid)| &catalog.tables[oid]);
        for table in unrepaired.filter(|table| table.identity != 'f' && table.has_toasted_values) {
            self.say(format!(
                "the job fails at an update of '{}' that leaves a large value as it is, if it reads that column; ALTER TABLE {} REPLICA IDENTITY FULL;",
                table.shown(),
                table.quoted()
            ));
        }
        self.follow_partitions(catalog);
        Ok(())
    }

    fn follow_partitions(&mut self, catalog: &Catalog) {
        let all = catalog.tables.values().flat_map(|table| &table.partitions);
        let now: BTreeMap<_, _> = all.map(|partition| (partition.oid, partition.quoted.clone())).collect();
        for (oid, name) in std::mem::replace(&mut self.partitions, now) {
            if !self.partitions.contains_key(&oid) {
                self.say(format!("the partition {name} was detached or dropped; the job keeps its rows"));
            }
        }
    }

    /// Looks for what the log does not show. Returns whether the tables have changed, so that a new session is due.
    pub fn watch(&mut self, control: &mut Connection, before: &Catalog, slot: &Slot) -> Result<bool> {
        let (scans, mut problems) = (&self.capture.tables, Problems::default());
        let catalog = Catalog::read(control, scans)?;
        catalog
            .matches
            .iter()
            .for_each(|(at, oid)| check::changes(&scans[*at], &catalog.tables[oid], &mut problems));
        let is_ready = problems.text(control.server()).map(|text| self.say(text)).is_none();
        self.follow_partitions(&catalog);
        let retained_bytes = slot::find(control, &slot.name)?.map_or(0, |found| found.retained_bytes);
        tracing::debug!(slot = slot.name, retained_bytes, "the server's log for the slot");
        if retained_bytes > RETAINED_BYTES_MAX {
            let limit = row(control, "SHOW max_slot_wal_keep_size")?.text();
            let advice = if limit == "-1" { "; set max_slot_wal_keep_size to protect the disk" } else { "" };
            let gib = 1u64 << (retained_bytes >> 30).ilog2();
            self.say(format!("the slot '{}' keeps over {gib} GiB of the server's log{advice}", slot.name));
        }
        let publication = Publication::read(control, &slot.publication)?;
        let is_lost = |one: &(usize, u32)| !publication.has(one.1) || !catalog.tables.contains_key(&one.1);
        let has_changed = before.matches.iter().any(is_lost) || is_ready && catalog.matches != before.matches;
        if has_changed && slot.is_temporary {
            return Err(Error::configuration(
                "a table was added or removed, which only a job with checkpoints can follow",
            )
            .with_remedy("run it again"));
        }
        Ok(has_changed)
    }
}
