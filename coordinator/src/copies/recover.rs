//! Recovers a cluster from storage alone: the newest copy, and the checkpoints stored since.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::snapshot::MANIFEST_FILE;
use flott_storage::Storage;

use super::{Copies, CopyId, KEY, TERMS_OF_GENERATION, entries_of, is_missing};
use crate::checkpoints::Places;
use crate::journal::raft::open_record;
use crate::machine::persist::decode_state;
use crate::machine::{ClusterState, FoundSnapshots, JobRecord};

/// Two coordinators that recover concurrently usually pick different generations: the later one leads.
const GENERATIONS_APART_MAX: u64 = 16;

/// A recovered state.
#[derive(Debug)]
pub struct Recovered {
    /// An unused term.
    pub term: u64,
    /// The state, in which all jobs restart from their newest checkpoints.
    pub state: ClusterState,
}

impl Copies {
    /// Takes over from all coordinators that have written here, and returns the state of the newest readable
    /// copy; `None` if there is no copy. `id` is this coordinator's. May block.
    pub fn recover(&self, id: u64) -> Result<Option<Recovered>> {
        let places = self.list()?;
        let Some(newest) = places.last() else { return Ok(None) };
        let folder = Storage::open(&self.folder)?;
        let (place, copy, mut state) = self.read_newest(&folder, &places)?;
        let generation = newest.term / TERMS_OF_GENERATION + 1 + id % GENERATIONS_APART_MAX;
        let term = generation.saturating_mul(TERMS_OF_GENERATION);
        // Announce the takeover before reading what the others have stored; see `fence`.
        let own = CopyId { term, entries: id };
        folder.put_atomic(&own.to_string(), &copy)?;
        let is_of_another = |it: &CopyId| it.term / TERMS_OF_GENERATION == generation && *it != own;
        if self.list()?.iter().any(is_of_another) {
            return Err(Error::new(ErrorKind::Io, "another coordinator is recovering from it")
                .with_remedy("start this one again"));
        }
        let places = Places { checkpoints: self.checkpoints() };
        let mut found = BTreeMap::new();
        for record in state.open_jobs().filter_map(|job| state.job(job)) {
            found.insert(record.id(), snapshots_of(record, &places)?);
        }
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        state.start_again(&found, since_epoch.as_millis() as u64);
        tracing::warn!(%place, term, folder = self.folder, "the cluster is recovering from a copy of its metadata");
        Ok(Some(Recovered { term, state }))
    }

    /// Reads the newest intact copy.
    fn read_newest(&self, folder: &Storage, places: &[CopyId]) -> Result<(CopyId, Vec<u8>, ClusterState)> {
        let mut failed = None;
        for place in places.iter().rev() {
            let name = || format!("the copy of the metadata '{}/{place}'", self.folder);
            let copy = match folder.get(&place.to_string()) {
                Err(error) if is_missing(&error) => {
                    failed.get_or_insert(error);
                    continue;
                }
                // A read error is not corruption: this copy's contents must not be lost.
                copy => copy?,
            };
            let state = open_record(KEY, &copy, name).map_err(|error| error.into_error());
            match state.and_then(|state| decode_state(state).map_err(|error| error.at(name()))) {
                Ok(state) => return Ok((*place, copy, state)),
                Err(error) => {
                    tracing::error!(%error, "a copy of the metadata cannot be read");
                    failed.get_or_insert(error);
                }
            }
        }
        // Starting empty would lose the jobs permanently.
        Err(failed.unwrap_or_else(|| Error::internal("copies were listed and there are none")))
    }
}

/// Finds a job's stored checkpoints, including those completed after the copy. Sinks may have committed with
/// them.
fn snapshots_of(record: &JobRecord, places: &Places) -> Result<FoundSnapshots> {
    let known = record.checkpoints().retained().next_back().and_then(|one| one.folder.rsplit_once('/'));
    let configured = || places.of_job(record.id(), &record.spec().settings.checkpoints);
    let folder = known.map_or_else(configured, |(folder, _)| folder.to_string());
    let entries = entries_of(&Storage::open(&folder)?)?;
    let folders = entries.iter().filter(|entry| entry.is_folder);
    let mut ids: Vec<u64> =
        folders.filter_map(|entry| entry.name.strip_prefix("chk-")?.parse().ok()).collect();
    // No real checkpoint has an id this high.
    ids.retain(|id| *id <= u64::MAX / 4);
    ids.sort_unstable();
    let mut found = FoundSnapshots { last_id: ids.last().copied().unwrap_or(0), ..FoundSnapshots::default() };
    // A manifest is stored atomically, after all the files that it references.
    for id in ids.into_iter().rev() {
        if found.checkpoints.len() == record.retained_max() {
            break;
        }
        let folder = format!("{folder}/chk-{id}");
        if Storage::open(&folder)?.exists(MANIFEST_FILE)? {
            found.checkpoints.insert(id, folder);
        }
    }
    for one in record.checkpoints().pending().filter(|one| one.kind.is_savepoint()) {
        if Storage::open(&one.folder)?.exists(MANIFEST_FILE)? {
            found.savepoints.insert(one.id);
        }
    }
    Ok(found)
}
