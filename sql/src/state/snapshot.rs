//! Finds a snapshot, and opens the keyed state of one of its operators.

use std::collections::BTreeMap;

use flott::internal::state::{OpenPart, StateOptions, StateService};
use flott::internal::storage::{Storage, lists, manifest};
use flott_planner::view::{Stored, Visit};
use flott_schema::ids::OperatorId;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{MANIFEST_FILE, Manifest};
use flott_schema::{Error, Result};
use tempfile::TempDir;

/// A running job may delete a checkpoint before it is opened.
const ATTEMPTS: usize = 10;

pub struct Snapshot {
    pub folder: Storage,
    pub manifest: Manifest,
}

/// The snapshot at `path`, or the newest checkpoint in a job's folder.
pub fn newest(path: &str) -> Result<Option<Storage>> {
    let folder = manifest::folder_of(path)?;
    if folder.exists(MANIFEST_FILE)? {
        return Ok(Some(folder));
    }
    let number = |name: &str| name.strip_prefix("chk-")?.parse::<u64>().ok();
    // A checkpoint may complete, and replace the one before, between two looks.
    for _ in 0..ATTEMPTS {
        let mut numbers = Vec::from_iter(folder.list()?.iter().filter_map(|entry| number(&entry.name)));
        if numbers.is_empty() {
            break;
        }
        numbers.sort_unstable();
        for number in numbers.into_iter().rev() {
            let checkpoint = Storage::open(&format!("{}/chk-{number}", path.trim_end_matches('/')))?;
            if checkpoint.exists(MANIFEST_FILE)? {
                return Ok(Some(checkpoint));
            }
        }
    }
    Ok(None)
}

impl Snapshot {
    /// Calls `open` with the snapshot at `path`, and again if a newer one has replaced that meanwhile.
    pub fn open<T>(path: &str, open: impl Fn(Snapshot) -> Result<T>) -> Result<T> {
        let (mut found, mut attempts) = (newest(path)?, 0);
        loop {
            let tried = found.as_ref().map(|folder| folder.uri().to_string());
            let missing = || Error::user(format!("'{path}' is no snapshot, and holds no checkpoint"));
            let opened = found
                .ok_or_else(missing)
                .and_then(|folder| open(Snapshot { manifest: manifest::read(&folder)?, folder }));
            attempts += 1;
            match opened {
                Err(error) if attempts < ATTEMPTS => {
                    found = newest(path)?;
                    if found.as_ref().map(Storage::uri) == tried.as_deref() {
                        return Err(error);
                    }
                }
                opened => return opened,
            }
        }
    }

    pub fn key_groups(&self, operator: OperatorId) -> u32 {
        let vertex = self
            .manifest
            .vertices
            .iter()
            .find(|vertex| vertex.operators.iter().any(|one| one.operator == operator));
        vertex.map_or(1, |vertex| vertex.max_parallelism)
    }

    /// Opens the parts that hold one key group, or all.
    pub fn state(&self, operator: OperatorId, only: Option<u16>) -> Result<OpenState> {
        let scratch = tempfile::Builder::new().prefix("flott-read-").tempdir();
        let scratch = scratch.map_err(|error| Error::io(std::env::temp_dir().display(), error))?;
        let service = StateService::start(StateOptions::new(scratch.path().join("state")))?;
        let (mut parts, mut all_lists) = (Vec::new(), BTreeMap::<String, Vec<Vec<u8>>>::new());
        for task in &self.manifest.tasks {
            for state in task.operators.iter().filter(|state| state.operator == Some(operator)) {
                for list in &state.lists {
                    all_lists.entry(list.name.clone()).or_default().extend(lists::items(&self.folder, list)?);
                }
                for keyed in state
                    .keyed
                    .iter()
                    .filter(|keyed| only.is_none_or(|group| keyed.key_groups.contains(group.into())))
                {
                    let own = scratch.path().join(parts.len().to_string());
                    parts.push((
                        keyed.key_groups,
                        OpenPart::open(&service, self.folder.uri(), task.task, keyed, &own)?,
                    ));
                }
            }
        }
        Ok(OpenState { parts, lists: all_lists, _scratch: scratch })
    }
}

pub struct OpenState {
    parts: Vec<(KeyGroupRange, OpenPart)>,
    lists: BTreeMap<String, Vec<Vec<u8>>>,
    _scratch: TempDir,
}

impl Stored for OpenState {
    fn scan(&self, table: &str, group: u16, prefix: &[u8], visit: Visit<'_>) -> Result<()> {
        let mut parts = self.parts.iter().filter(|(groups, _)| groups.contains(group.into()));
        parts.try_for_each(|(_, part)| part.scan(table, group, prefix, visit))
    }

    fn list(&self, name: &str) -> &[Vec<u8>] {
        self.lists.get(name).map_or(&[], Vec::as_slice)
    }
}
