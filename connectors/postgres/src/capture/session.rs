//! The steps of a capture: check, prepare the server, read the chunks, read the log. After a transient error they are
//! taken again, from the progress that was sent.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use flott_cdc::{Event, Follower, LOST_LOG, Problems, Startup, Table};
use flott_connector_base::retry::{Backoff, Retry, transient};
use flott_schema::{Error, ErrorKind, Result};

use super::catalog::{Catalog, row};
use super::chunks::Chunks;
use super::log::Paused;
use super::options::{Capture, Settings, scan_position};
use super::progress::{Captured, Digest, Lsn, Position, Progress, Slot};
use super::publication::{self, Publication, TEMPORARY};
use super::slot::{self, FoundSlot, START_ANEW};
use super::verify::Look;
use super::watch::Watch;
use super::{check, fingerprint, log, snapshot};
use crate::client::Connection;

const VERSION_MIN: u32 = 13;
/// A session that has lasted this long was no failed retry.
const HEALTHY: Duration = Duration::from_secs(30);
/// Backpressure holds statements and transactions open. A lock that is waited for holds up the table's application.
const LIMITS: [(&str, &str); 2] = [("statement_timeout", "0"), ("idle_in_transaction_session_timeout", "0")];
const QUERIES: [(&str, &str); 3] = [("lock_timeout", "5s"), ("row_security", "off"), ("jit", "off")];

pub fn run(capture: &Capture) -> Result<()> {
    capture.output.disconnected();
    let mut session = Session::new(capture);
    let follower = capture.tables[0].follower.as_ref();
    session.paused = follower.and_then(Follower::take_over);
    let outcome = retry(&mut session);
    if let Some((follower, paused)) = follower.zip(session.paused.take()) {
        follower.hand_over(paused);
    }
    if let Some(name) = &session.temporary_publication {
        // If this fails, the next job without checkpoints drops it.
        _ = session.connect().and_then(|mut control| control.execute(&publication::dropping(name)));
    }
    outcome
}

fn retry(session: &mut Session<'_>) -> Result<()> {
    let (capture, mut backoff) = (session.capture, Backoff::new(Retry::default()));
    loop {
        let (before, started) = (capture.output.progress(), Instant::now());
        let outcome = session.run();
        capture.output.disconnected();
        let after = capture.output.progress();
        if after != before || started.elapsed() > HEALTHY {
            backoff.reset();
        }
        match outcome {
            Ok(()) if capture.startup() == Startup::Snapshot => return Ok(()),
            Ok(()) => {}
            // The slot has ended with its connection.
            Err(error) if after.slot.is_some_and(|slot| slot.is_temporary) => return Err(error),
            Err(error) => {
                session.paused.take_if(|_| error.kind() == ErrorKind::Io);
                backoff.wait(error, capture.output.stop())?;
            }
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
    pub watch: Watch,
    /// The stream that a pipeline's last capture or session has read.
    pub paused: Option<Paused>,
    temporary_publication: Option<String>,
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
        Session {
            capture,
            settings,
            job,
            silence,
            may_repeat: true,
            watch: Watch::default(),
            paused: None,
            temporary_publication: None,
        }
    }

    pub fn connect(&self) -> Result<Connection> {
        let mut connection = self.connect_with(None)?;
        connection.set(&QUERIES).map(|()| connection)
    }

    /// Connects to the first of the hosts that is no standby. Later connections of the session go there too.
    fn choose_host(&mut self) -> Result<Connection> {
        let (hosts, mut failure, mut standby) = (self.settings.hosts.clone(), None, None);
        for host in &hosts {
            (self.settings.login.host, self.settings.login.port) = host.clone();
            let asked = self.connect().and_then(|mut control| {
                Ok((row(&mut control, "SELECT pg_is_in_recovery()")?.flag(), control))
            });
            match asked {
                Ok((false, control)) => return Ok(control),
                Ok((true, control)) => standby = standby.or(Some((host, control))),
                Err(error) if error.kind() == ErrorKind::Io => failure = Some(error),
                Err(error) => return Err(error),
            }
        }
        let Some((host, control)) = standby else {
            return Err(failure.unwrap_or_else(|| Error::internal("a capture without hosts")));
        };
        (self.settings.login.host, self.settings.login.port) = host.clone();
        // An address may move before its new server is promoted.
        match self.capture.output.progress().slot {
            Some(_) => Err(transient(format!(
                "{} is a standby; promote it, or connect to the primary",
                control.server()
            ))),
            None => Ok(control),
        }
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
        let newer = [(14, "idle_session_timeout"), (17, "transaction_timeout")].into_iter();
        let newer = newer.filter(|(since, _)| connection.version() >= *since).map(|(_, name)| (name, "0"));
        let limits = Vec::from_iter(newer.chain(LIMITS));
        connection.set(&limits).map(|()| connection)
    }

    fn say(&mut self, sentence: String) {
        self.watch.say(sentence);
    }

    /// Returns at the end of a bounded read, or when the tables have changed.
    fn run(&mut self) -> Result<()> {
        let capture = self.capture;
        let from =
            capture.output.with_progress(|progress| progress.slot.as_ref().map(|_| progress.position.from));
        self.paused.take_if(|paused| !from.is_some_and(|from| paused.tape.rewind(from)));
        let mut control = self.choose_host()?;
        let catalog = match capture.output.progress().slot {
            Some(slot) => {
                let publication = Publication::read(&mut control, &slot.publication)?;
                super::watch::completed_catalog(capture, &mut control, &publication)?
            }
            None => Catalog::read(&mut control, &capture.tables)?,
        };
        if capture.startup() == Startup::Snapshot {
            let mut problems = Problems::default();
            check::tables(&mut control, &self.settings.login.user, &capture.tables, &catalog, &mut problems)?;
            problems.check(control.server())?;
            let tables = self.tables(&catalog, &capture.output.progress(), false)?;
            capture.output.advance(move |progress| progress.tables.clone_from(&tables))?;
            return snapshot::read(self, &mut control, &catalog);
        }
        self.paused.take_if(|paused| !paused.tape.fits(&catalog));
        let setup = self.inspect(&mut control, &catalog)?;
        let replication = self.prepare(&mut control, &catalog, &setup)?;
        self.advise(&mut control, &catalog)?;
        snapshot::read(self, &mut control, &catalog)?;
        // A pipeline only hears of suspicions, and gets them from the log's first look.
        let oids =
            Vec::from_iter(catalog.tables.keys().copied().filter(|_| capture.tables[0].follower.is_none()));
        let look = Look::take(capture, &mut control, &catalog, &capture.output.progress(), &oids)?;
        if !look.is_settled() {
            look.verify(capture, &catalog, &mut control, replication, self.connect()?)?;
            return capture.output.advance(look.adopt(capture, &catalog));
        }
        if capture.output.progress().tables.iter().any(|table| table.chunks.is_some()) {
            // A commit, so that the log of an idle server passes the snapshots.
            control.query("SELECT txid_current()")?;
        }
        log::read(self, replication, control, &catalog)
    }

    /// The check at the start. On the server it only corrects a publication of our own.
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
        let fleeting = self
            .fleeting_publication(given)
            .filter(|_| self.settings.may_publish && capture.startup() != Startup::Committed);
        let stem = if capture.tables[0].follower.is_some() {
            super::follow::publication_stem(&name)
        } else {
            given.into()
        };
        let mut publication =
            Publication::choose(control, chosen.map(String::as_str), &stem, fleeting.as_deref(), catalog)?;
        if self.settings.may_publish {
            publication.publish_generated_columns(control, catalog)?;
        }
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

    /// The name of a publication that ends with a job whose slot does.
    fn fleeting_publication(&self, slot: &str) -> Option<String> {
        let capture = self.capture;
        match &capture.implied_for {
            _ if !capture.takes_checkpoints => {
                Some(format!("{TEMPORARY}{}_{}", capture.job, capture.attempt))
            }
            job => job.as_ref().map(|job| format!("flott_{slot:.48}_{job}")),
        }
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
        let mut tables = self.tables(catalog, &progress, self.may_repeat && found.is_some())?;
        let is_unpublished =
            |table: &&Captured| catalog.tables.contains_key(&table.oid) && !publication.has(table.oid);
        let is_reported = |table: &Captured| {
            let mut scans = capture.tables.iter().filter(|scan| scan.id == table.scan);
            // A pipeline may have given up the scan.
            let doubt = || Event::Doubt("it was taken out of its publication".into());
            capture.tables[0].follower.is_some() && scans.all(|scan| scan.report(doubt))
        };
        if let Some(table) = progress.tables.iter().filter(is_unpublished).find(|table| !is_reported(table)) {
            return Err(Error::configuration(format!(
                "the table '{}' was removed from the publication '{}', so its changes are lost; {START_ANEW}",
                table.name, publication.name
            )));
        }
        let claimed = found.as_ref().filter(|_| progress.slot.is_none() && capture.takes_checkpoints);
        let confirmed =
            claimed.map(|found| found.claim(control, name, &self.job, capture.attempt)).transpose()?;
        if publication.name.starts_with(TEMPORARY) {
            publication::drop_abandoned(control)?;
            self.temporary_publication = Some(publication.name.clone());
        }
        publication.complete(control, catalog)?;
        let is_followed = capture.tables[0].follower.is_some();
        if is_followed && self.settings.may_publish && self.settings.publication.is_none() {
            publication.prune(control, catalog)?;
        }
        let unknown =
            Vec::from_iter(tables.iter().filter(|table| table.fingerprint.is_none()).map(|table| table.oid));
        let fingerprints = fingerprint::read(control, &unknown, &publication.name)?;
        for table in tables.iter_mut().filter(|table| table.fingerprint.is_none()) {
            let scan = capture.tables.iter().find(|scan| scan.id == table.scan);
            table.fingerprint =
                fingerprints.get(&table.oid).zip(scan).map(|(now, scan)| now.for_scan(scan, None));
        }
        progress.digests = capture.tables.iter().map(|scan| digest(scan, &progress)).collect();
        let known: BTreeSet<_> = progress.tables.iter().map(|table| (&table.scan, table.oid)).collect();
        // A pipeline waits before it reads each table, while the others go on.
        if !is_followed && tables.iter().any(|table| !known.contains(&(&table.scan, table.oid))) {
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
            let own = self.fleeting_publication(self.settings.slot.as_deref().unwrap_or("flink"));
            let own = own.filter(|own| *own == publication.name);
            let then = own.map_or(String::new(), |own| format!(" {}", publication::dropping(&own)));
            slot::drop_after_job(capture.job, &self.settings.login, name, then.clone());
            self.say(format!(
                "the slot '{name}' keeps the server's log for the job's restarts; if the job is killed, fails or runs on a cluster, then after its end run {}{then}",
                slot::dropping(name)
            ));
        } else if found.is_none() && !is_temporary {
            self.say_that_slot_stays(name);
        } else if is_first && !is_temporary && capture.startup() != Startup::Committed {
            self.say(format!(
                "the job has no state and takes over the slot '{name}', so an earlier job of that slot can no longer resume; \
                 give each job its own 'slot.name'"
            ));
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

    /// Fails unless the slot is free or read by the paused stream, and has the changes since `from`.
    fn resume(
        &mut self,
        control: &mut Connection,
        slot: &Slot,
        found: Option<&FoundSlot>,
        from: Lsn,
    ) -> Result<()> {
        let name = &slot.name;
        let refuse = |why: String| Err(Error::configuration(format!("{why}; {START_ANEW}")).about(LOST_LOG));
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
        self.paused.take_if(|paused| !found.is_read_by(&paused.connection, &self.job));
        if self.paused.is_none() {
            found.claim(control, name, &self.job, self.capture.attempt)?;
        }
        found.check_holds(name, from)
    }

    /// The known tables of the job's scans, and the new ones.
    fn tables(&mut self, catalog: &Catalog, progress: &Progress, is_repeated: bool) -> Result<Vec<Captured>> {
        let (scans, mut tables) = (&self.capture.tables, Vec::new());
        let mut new: BTreeSet<_> = catalog.matches.iter().copied().collect();
        for (likely, known) in progress.tables.iter().enumerate() {
            let Some(at) = scan_position(scans, &known.scan, likely) else { continue };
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
            if found.is_none() && !scans[at].is_gone() {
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
                fingerprint: None,
                keeps_padding: progress
                    .tables
                    .iter()
                    .any(|known| known.scan == scan.id && known.keeps_padding),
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
        for (scan, table) in
            catalog.matches.iter().map(|(at, oid)| (&capture.tables[*at], &catalog.tables[oid]))
        {
            let declared = table.declared_key(scan);
            if !table.indexes.iter().any(|index| index.columns.iter().all(|column| declared.contains(column)))
            {
                scan.unenforced_key(&table.shown()).into_iter().for_each(|warning| self.say(warning));
            }
        }
        check::heirs(&capture.tables, catalog, &mut Problems::default())
            .into_iter()
            .for_each(|warning| self.say(warning));
        Ok(())
    }
}

/// The digest that a scan goes on with. After an edit of the query, the old one is of other columns.
fn digest(scan: &Table, progress: &Progress) -> Digest {
    let signature = scan.digest_signature();
    let sum = match progress.digests.iter().find(|digest| digest.scan == scan.id) {
        Some(known) => known.sum.filter(|_| known.signature == signature),
        None => progress.tables.iter().all(|table| table.scan != scan.id).then_some(0),
    };
    Digest { scan: scan.id.clone(), signature, sum: signature.and(sum) }
}
