//! Decides when a table is read, and when its target is swept. Each begins between two commits of the log.

use std::collections::BTreeSet;

use flott_connector_base::mirror::Origin;
use flott_connector_base::write::collisions::COLLISION;
use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::board::is_named;
use super::readers::{Kind, Work};
use super::state::Phase;
use super::supervisor::Session;
use super::tables::{Link, Tables, Target, now_ms};
use crate::plan::conversion::Filtered;

/// Of all works together, at about 16 bytes each. Beyond it they start anew from where they are.
const TOUCHED_KEYS_MAX: usize = 8 << 20;

fn has_collided(work: &Work) -> bool {
    work.is_done().is_err_and(|error| error.subject() == Some(COLLISION))
}

impl Session<'_> {
    pub(super) fn advance_snapshots(&mut self) -> Result<()> {
        self.finish_works()?;
        let tables = &mut self.tables;
        if tables.works().map(|(_, work)| work.touched_keys()).sum::<usize>() > TOUCHED_KEYS_MAX {
            tables.links.iter_mut().for_each(|link| link.pause());
            tables.targets.iter_mut().for_each(|target| target.pause());
        }
        if tables.links.iter().any(|link| link.is_waiting() && link.after.is_none()) {
            let end = if self.log.is_some() { self.inspector.end()? } else { 0 };
            tables
                .links
                .iter_mut()
                .filter(|link| link.is_waiting())
                .for_each(|link| _ = link.after.get_or_insert(end));
        }
        let position = self.log.as_ref().map_or(Some(u64::MAX), |log| log.position());
        tables.works().for_each(|(_, work)| work.note_position(position.unwrap_or(0)));
        let tables = &self.tables;
        // A stream cannot be swept, so the log must outlast a failure before it gets any row.
        let is_safe = !tables.is_stream
            || self.log.is_none()
            || self.completed.as_ref().is_some_and(|head| !head.progress.is_empty());
        let room =
            if is_safe { (2 * self.task.pipeline.readers).saturating_sub(tables.works().count()) } else { 0 };
        let unread = tables.links.iter().enumerate().filter(|(_, link)| {
            link.state.phase != Phase::Following && !tables.targets[link.target].sweeps_first
        });
        let busy = BTreeSet::from_iter(unread.clone().map(|(_, link)| link.target));
        let reads = Vec::from_iter(
            unread
                .filter(|(_, link)| {
                    link.work.is_none() && link.after <= position && !self.awaits_key_check(link)
                })
                .map(|(at, _)| at)
                .take(room),
        );
        let is_due = |at: &usize| {
            let Target { state, sweep, may_keep_none, .. } = &tables.targets[*at];
            let is_doubtful = state.keeps_rows && may_keep_none.is_some() && *may_keep_none <= position;
            (state.must_sweep || is_doubtful) && sweep.is_none() && !busy.contains(at)
        };
        let sweeps = Vec::from_iter((0..tables.targets.len()).filter(is_due).take(room - reads.len()));
        let mut key_checks = self.due_key_checks(position);
        key_checks.truncate(room - reads.len() - sweeps.len());
        if reads.is_empty() && sweeps.is_empty() && key_checks.is_empty() {
            return Ok(());
        }
        // A restore must not replay the changes that were skipped, over the rows that are read now.
        self.note_progress()?;
        reads.into_iter().try_for_each(|at| self.begin_snapshot(at))?;
        for at in sweeps {
            self.begin_sweep(
                at,
                if self.tables.targets[at].state.must_sweep { Kind::Sweep } else { Kind::Check },
            );
        }
        key_checks.into_iter().for_each(|at| self.begin_sweep(at, Kind::KeyCheck));
        Ok(())
    }

    fn finish_works(&mut self) -> Result<()> {
        let Tables { links, targets, .. } = &mut self.tables;
        for link in links.iter().filter(|link| link.work.as_ref().is_some_and(|work| has_collided(work))) {
            targets[link.target].sweeps_first = targets[link.target].state.must_sweep;
        }
        links.iter_mut().filter(|link| targets[link.target].sweeps_first).for_each(Link::pause);
        for link in &mut self.tables.links {
            let failed = |error: Error| error.at(format!("copying '{}'", link.state.source.name));
            if link.work.as_ref().map_or(Ok(false), |work| work.is_done()).map_err(failed)? {
                let before = link.state.rows;
                link.pause();
                link.state.key_doubt.may_lack_rows = false;
                (link.state.phase, self.rows) = (Phase::Following, self.rows + link.state.rows - before);
            }
        }
        for (at, target) in self.tables.targets.iter_mut().enumerate() {
            let (Some(work), name) = (&target.sweep, &target.state.name) else { continue };
            match work.is_done() {
                Ok(false) => continue,
                done if matches!(work.kind, Kind::KeyCheck) => {
                    done?;
                    let links = self.tables.links.iter_mut().filter(|link| link.target == at);
                    links.for_each(|link| link.state.key_doubt.may_have_new_values = false);
                    target.sweep = None;
                    continue;
                }
                Ok(true) if work.is_check() => {
                    notices::say(&format!("the target '{name}' has no row that its source lacks"));
                    target.state.keeps_rows = false;
                }
                // If a check fails for any reason, the target keeps its rows.
                Err(error) if !work.is_check() => {
                    return Err(error.at(format!("removing stale rows of '{name}'")));
                }
                _ => {}
            }
            (target.sweep, target.state.must_sweep) = (None, false);
            (target.sweeps_first, target.may_keep_none) = (false, None);
        }
        Ok(())
    }

    fn begin_snapshot(&mut self, at: usize) -> Result<()> {
        let (clears, progress) =
            (self.tables.clears(&self.tables.links[at]), self.log.as_ref().map(|_| self.progress.clone()));
        let deletes_filtered = self.tables.deletes_filtered(at);
        self.end_key_doubt(at);
        let link = &mut self.tables.links[at];
        if link.state.phase == (Phase::Waiting { clears: true })
            && self.tables.targets[link.target].state.keeps_rows
        {
            notices::say(&format!(
                "the target '{}' still keeps all rows that its source has lost{}; `flott resync` removes them",
                link.state.target,
                if link.conversion.has_filter && !deletes_filtered {
                    ", and those that a new filter refuses"
                } else {
                    ""
                }
            ));
        }
        if self.tables.are_shared
            && link.conversion.has_filter
            && link.state.phase == (Phase::Waiting { clears: true })
            && link.state.rows > 0
        {
            notices::say(&format!(
                "the target '{}' is shared, so it keeps any rows of '{}' that have left the filter without events; \
                 delete those there",
                link.state.target, link.state.source.name
            ));
        }
        match clears {
            true if self.tables.is_stream => self.applier.client()?.clear(&link.conversion.layout)?,
            _ => self.tables.targets[link.target].state.must_sweep |= clears,
        }
        let parts = match &link.state.phase {
            Phase::Reading { parts } => parts.clone(),
            _ => {
                link.state.tolerated.clear();
                None
            }
        };
        let origin =
            if std::mem::take(&mut link.is_fresh) { Origin::FirstSnapshot } else { Origin::Snapshot };
        let filtered = if deletes_filtered && origin == Origin::Snapshot {
            Filtered::Deleted
        } else {
            Filtered::Dropped
        };
        let work = Work::new(
            Kind::Snapshot(origin, filtered),
            vec![link.conversion.clone()],
            progress,
            parts.clone(),
        );
        (link.state.phase, link.after, link.work) = (Phase::Reading { parts }, None, Some(work.clone()));
        link.bad_rows = None;
        self.readers.begin(work);
        Ok(())
    }

    /// Compares the keys of a target with those of its sources.
    fn begin_sweep(&mut self, at: usize, kind: Kind) {
        let takes_part = |link: &&Link| {
            link.target == at && (!matches!(kind, Kind::KeyCheck) || self.awaits_key_check(link))
        };
        let sources =
            self.tables.links.iter().filter(takes_part).map(|link| link.conversion.clone()).collect();
        let work = Work::new(kind, sources, self.log.as_ref().map(|_| self.progress.clone()), None);
        self.tables.targets[at].sweep = Some(work.clone());
        self.readers.begin(work);
    }

    /// Those of `flott resync`. A file stays until a checkpoint knows of its request.
    pub(super) fn take_requests(&mut self) -> Result<()> {
        let settings = &self.task.settings;
        let sent = settings.board.requests();
        if !sent.is_empty() {
            sent.iter().for_each(|table| self.resync(table));
            self.publish()?;
            settings.board.taken(sent.len());
        }
        let completed = self.completed.as_ref().map_or(0, |head| head.serial);
        self.requests.retain(|(path, serial)| {
            *serial > completed || std::fs::remove_file(path).is_err() && path.exists()
        });
        for path in flott_cdc::request_files(settings.requests.as_deref()) {
            if self.requests.iter().all(|(known, _)| *known != path) {
                self.resync(
                    &std::fs::read_to_string(&path).map_err(|error| Error::io(path.display(), error))?,
                );
                self.requests.push((path, self.state.head.serial + 1));
            }
        }
        Ok(())
    }

    fn resync(&mut self, table: &str) {
        let tables = &mut self.tables;
        let named = Vec::from_iter(
            (0..tables.links.len()).filter(|at| is_named(&tables.links[*at].state.source.name, table)),
        );
        if named.is_empty() {
            notices::say(&format!("flott resync: the pipeline copies no table '{table}'"));
        }
        for at in named {
            tables.refill(at);
            let link = &mut tables.links[at];
            tables.targets[link.target].state.keeps_rows = false;
            link.state.last_change = Some((now_ms(), "flott resync".into()));
            notices::say(&format!(
                "table '{}': the job reads it again, as was requested",
                link.state.source.name
            ));
        }
    }
}
