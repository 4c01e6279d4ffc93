//! What a running pipeline knows of each table.

use std::sync::Arc;
use std::time::SystemTime;

use flott_cdc::follow::Scan;
use flott_connector_base::mirror::{Layout, TableName};

use super::readers::Work;
use super::state::{LinkState, Phase, TargetState};
use crate::plan::conversion::Conversion;
use crate::plan::hashing::Hasher;
use crate::plan::{Skipped, Wanted};

pub struct Link {
    pub state: LinkState,
    pub target: usize,
    pub conversion: Arc<Conversion>,
    /// While it waits: the position that the log must pass first. No later row is older than the table's columns.
    pub after: Option<u64>,
    /// While it waits, after a row was refused.
    pub bad_rows: Option<BadRows>,
    /// Nothing has been written for it, to a target that this attempt has created.
    pub is_fresh: bool,
    pub work: Option<Arc<Work>>,
}

/// Which part of the log has bad rows, so that only its deletes are written.
#[derive(Clone, Copy, PartialEq)]
pub enum BadRows {
    UpTo(u64),
    /// All before the snapshot. A backlog may have many, and each would start the capture anew.
    Anywhere,
}

pub struct Target {
    pub state: TargetState,
    pub wanted: Wanted,
    pub layout: Arc<Layout>,
    pub hasher: Hasher,
    pub sweep: Option<Arc<Work>>,
    /// Its snapshots wait for its sweep, since a stale row may spell one of their keys differently.
    pub sweeps_first: bool,
    /// While it is unknown whether it does keep a row: the position that the log must pass before that is checked.
    pub may_keep_none: Option<u64>,
}

#[derive(Default)]
pub struct Tables {
    pub links: Vec<Link>,
    pub targets: Vec<Target>,
    pub skipped: Vec<Skipped>,
    /// The target is a stream.
    pub is_stream: bool,
    /// Others write to the targets too.
    pub are_shared: bool,
}

pub fn link_name(state: &LinkState) -> (TableName, TableName) {
    (state.source.name.clone(), state.target.clone())
}

/// A warning.
pub fn lost_deletes(LinkState { source, target, .. }: &LinkState, cause: &str) -> String {
    format!(
        "table '{}': {cause}, so '{target}' may keep rows that were deleted; `flott verify` names them",
        source.name
    )
}

pub fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64
}

impl Link {
    pub fn new(state: LinkState, target: usize, conversion: Arc<Conversion>) -> Self {
        Link { state, target, conversion, after: None, bad_rows: None, is_fresh: false, work: None }
    }

    /// Notes how far its snapshot is. It goes on from there.
    pub fn pause(&mut self) {
        if let Some(work) = self.work.take() {
            work.cancel();
            self.state = self.current(Some(&work));
        }
    }

    /// The state, with what its work has done so far.
    pub fn current(&self, work: Option<&Work>) -> LinkState {
        let mut state = self.state.clone();
        if let Some(work) = work {
            let (parts, rows) = work.progress();
            // Only a key says where to go on.
            state.phase = Phase::Reading { parts: parts.filter(|_| !state.source.key.is_empty()) };
            state.rows += rows;
        }
        state
    }

    pub fn is_waiting(&self) -> bool {
        matches!(self.state.phase, Phase::Waiting { .. })
    }
}

impl Target {
    pub fn pause(&mut self) {
        self.sweep.take().inspect(|work| work.cancel());
    }
}

impl Tables {
    /// Whether a stream needs no old rows, or cannot get them.
    pub fn is_upsert(&self, link: &Link) -> bool {
        !(self.is_stream && link.state.source.has_old_rows)
    }

    pub fn scans(&self) -> Vec<Scan> {
        let scan = |link: &Link| Scan {
            id: link.state.scan.clone(),
            name: link.state.source.name.clone(),
            columns: link.conversion.columns.clone(),
            key: link.conversion.source_key.clone(),
            former_key_names: link.state.key_doubt.former_names.clone(),
            is_upsert: self.is_upsert(link),
            is_gone: link.state.is_gone,
        };
        self.links.iter().map(scan).collect()
    }

    /// Whether a snapshot that is due will also remove rows that are gone.
    pub fn clears(&self, link: &Link) -> bool {
        link.state.phase == Phase::Waiting { clears: true }
            && !self.targets[link.target].state.keeps_rows
            && !self.are_shared
    }

    /// Whether its snapshot deletes the rows that its filter refuses, since no sweep will. Their keys must be nobody else's.
    pub fn deletes_filtered(&self, at: usize) -> bool {
        let Link { conversion, target, .. } = &self.links[at];
        let is_rival = |(other, link): (usize, &Link)| {
            other != at && link.target == *target && link.conversion.key_constants == conversion.key_constants
        };
        conversion.has_filter
            && conversion.has_source_key()
            && self.targets[*target].state.keeps_rows
            && !(self.is_stream || self.are_shared || self.links.iter().enumerate().any(is_rival))
    }

    /// Whether its changes need not be written, since its snapshot will have their outcome.
    pub fn skips(&self, link: &Link) -> bool {
        link.is_waiting() && (link.is_fresh || self.clears(link))
    }

    /// Has a table read again. Where the target can be searched for rows that are gone, it always is.
    pub fn reread(&mut self, at: usize, may_lack_rows: bool) {
        let link = &mut self.links[at];
        link.pause();
        let clears = may_lack_rows || !self.is_stream || link.state.phase == Phase::Waiting { clears: true };
        (link.state.phase, link.after) = (Phase::Waiting { clears: clears && !link.is_fresh }, None);
        self.targets[link.target].pause();
    }

    /// The same for a table whose target may lack some of its rows.
    pub fn refill(&mut self, at: usize) {
        self.links[at].state.key_doubt.may_lack_rows = true;
        self.reread(at, true);
    }

    /// A shard has lost rows without events. Those that share its keys may have other values for them.
    pub fn reread_rivals(&mut self, target: usize) {
        for at in 0..self.links.len() {
            let link = &self.links[at];
            if link.target == target
                && link.conversion.key_constants.is_empty()
                && !self.is_stream
                && !link.is_waiting()
            {
                self.reread(at, false);
            }
        }
    }

    /// The snapshots and sweeps that run, each with its target.
    pub fn works(&self) -> impl Iterator<Item = (usize, &Arc<Work>)> {
        let sweeps =
            self.targets.iter().enumerate().filter_map(|(at, target)| Some((at, target.sweep.as_ref()?)));
        self.links.iter().filter_map(|link| Some((link.target, link.work.as_ref()?))).chain(sweeps)
    }
}

impl Drop for Tables {
    fn drop(&mut self) {
        self.works().for_each(|(_, work)| work.cancel());
    }
}
