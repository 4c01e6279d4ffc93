//! Finds shared files that somebody has deleted, so that checkpoints upload them again.
//!
//! On a file system each checkpoint looks, which takes microseconds. Remote storage is listed in the background:
//! once a minute, and after a checkpoint has failed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::Result;
use flott_schema::snapshot::SnapshotFile;
use flott_schema::sync::lock;
use flott_storage::Storage;

use crate::pool::Pool;
use crate::snapshot::SnapshotTarget;

const INTERVAL: Duration = Duration::from_secs(60);
/// Limits on the checkpoints in progress, and on the paths of lost files.
const CHECKPOINTS_MAX: usize = 32;
const LOST_MAX: usize = 10_000;

/// What an executor knows of its shared files in remote storage.
#[derive(Default)]
pub(crate) struct Audit(Mutex<State>);

#[derive(Default)]
struct State {
    /// For each checkpoint in progress: its directory, and the paths that it reuses.
    reused: BTreeMap<u64, (Storage, BTreeSet<String>)>,
    lost: BTreeSet<String>,
    last: Option<Instant>,
    is_running: bool,
}

fn absent<'a>(folder: &Storage, paths: impl Iterator<Item = &'a str> + Clone) -> Result<BTreeSet<String>> {
    let sizes = folder.sizes(paths.clone())?;
    Ok(paths.filter(|path| !sizes.contains_key(path)).map(String::from).collect())
}

impl Audit {
    /// The paths of those files that a checkpoint must not reuse.
    pub(crate) fn missing<'a>(
        &self,
        checkpoint: u64,
        target: &SnapshotTarget,
        files: impl Iterator<Item = &'a SnapshotFile>,
    ) -> Result<BTreeSet<String>> {
        let paths: BTreeSet<&str> = files.map(|file| file.path.as_str()).collect();
        let folder = Storage::open(&target.folder)?;
        if folder.local_path().is_some() || paths.is_empty() {
            return absent(&folder, paths.iter().copied());
        }
        let mut state = lock(&self.0);
        let missing =
            paths.iter().filter(|path| state.lost.contains(**path)).map(|path| path.to_string()).collect();
        let (_, reused) = state.reused.entry(checkpoint).or_insert_with(|| (folder, BTreeSet::new()));
        reused.extend(paths.into_iter().map(String::from));
        if state.reused.len() > CHECKPOINTS_MAX {
            state.reused.pop_first();
        }
        Ok(missing)
    }

    /// Called when a snapshot ends.
    pub(crate) fn ended(self: &Arc<Self>, checkpoint: u64, completed: bool, pool: &Pool) {
        let mut state = lock(&self.0);
        let Some((folder, paths)) = state.reused.remove(&checkpoint) else { return };
        let last = *state.last.get_or_insert_with(Instant::now);
        if state.is_running || (completed && last.elapsed() < INTERVAL) {
            return;
        }
        let audit = self.clone();
        let look = move || {
            let lost = absent(&folder, paths.iter().map(String::as_str)).unwrap_or_default();
            let mut state = lock(&audit.0);
            if state.lost.len() > LOST_MAX {
                state.lost.clear();
            }
            state.lost.extend(lost);
            (state.last, state.is_running) = (Some(Instant::now()), false);
        };
        state.is_running = pool.submit(look).is_ok();
    }
}
