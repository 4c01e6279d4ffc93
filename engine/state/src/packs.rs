//! Joins the small files that an executor's tasks have for one checkpoint into one object, a *pack*.
//!
//! A pack is written once all tasks have their parts, since the checkpoint waits for the last of them anyway. A part
//! that names a pack is reported only when the pack is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flott_schema::snapshot::{PACK_SUFFIX, SnapshotFile, TaskSnapshot};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use crate::cache::Cache;
use crate::files;
use crate::pool::{Pool, guarded};
use crate::snapshot::{Done, SnapshotTarget};

/// A pack stays while any of its files is needed, so this also bounds the space that one file can waste.
const PACK_BYTES: usize = 4 << 20;
/// How many checkpoints are remembered: word of an abort arrives soon or never.
const ROUNDS_MAX: usize = 64;

/// The packs of one executor.
pub(crate) struct Packs {
    pool: Arc<Pool>,
    cache: Arc<Cache>,
    /// Makes the names unique among executors.
    token: u64,
    /// How long a part waits for other tasks. One that is finishing may never have a part.
    linger: Duration,
    state: Mutex<State>,
}

/// Stands for an open task.
pub(crate) type Ticket = u64;

#[derive(Default)]
struct State {
    tasks: BTreeSet<Ticket>,
    /// Numbers tasks and packs.
    count: u64,
    rounds: BTreeMap<u64, Round>,
}

/// The packs of one checkpoint.
#[derive(Default)]
struct Round {
    open: Option<Pack>,
    /// The paths of all its packs.
    paths: BTreeSet<String>,
    writing: usize,
    /// Directory and name of the stored packs.
    written: Vec<(String, String)>,
    failed: Option<Error>,
    is_aborted: bool,
    ready: BTreeSet<Ticket>,
    held: Vec<(Done, TaskSnapshot)>,
}

struct Pack {
    /// The checkpoint's directory, and the path from there.
    folder: String,
    path: String,
    /// The shared directory, and the name in it.
    shared: String,
    name: String,
    bytes: Vec<u8>,
    has_timer: bool,
}

fn abandoned(checkpoint: u64) -> Error {
    Error::new(ErrorKind::Cancelled, format!("snapshot {checkpoint} was abandoned"))
}

impl Packs {
    pub(crate) fn new(pool: Arc<Pool>, cache: Arc<Cache>, token: u64, linger: Duration) -> Arc<Self> {
        Arc::new(Packs { pool, cache, token, linger, state: Mutex::default() })
    }

    /// Registers a task, whose part of each checkpoint is awaited from now on.
    pub(crate) fn enter(&self) -> Ticket {
        let mut state = lock(&self.state);
        state.count += 1;
        let ticket = state.count;
        state.tasks.insert(ticket);
        ticket
    }

    /// Called when a task ends.
    pub(crate) fn leave(self: &Arc<Self>, task: Ticket) {
        let mut state = lock(&self.state);
        state.tasks.remove(&task);
        let waiting = state.rounds.iter().filter(|(_, round)| round.open.is_some());
        let waiting: Vec<u64> = waiting.map(|(checkpoint, _)| *checkpoint).collect();
        drop(state);
        waiting.into_iter().for_each(|checkpoint| self.advance(lock(&self.state), checkpoint));
    }

    /// A number that changes when a task opens; `None` while there are tasks.
    pub(crate) fn vacancy(&self) -> Option<u64> {
        let state = lock(&self.state);
        state.tasks.is_empty().then_some(state.count)
    }

    fn suffix(&self, checkpoint: u64) -> String {
        format!("-{:016x}-{checkpoint}{PACK_SUFFIX}", self.token)
    }

    /// Adds a file. The caller writes a pack that gets full, so it must be a thread that may block.
    pub(crate) fn add(
        self: &Arc<Self>,
        checkpoint: u64,
        target: &SnapshotTarget,
        shared: &str,
        name: &str,
        bytes: &[u8],
    ) -> Result<SnapshotFile> {
        let crc32c = crc32c::crc32c(bytes);
        let mut state = lock(&self.state);
        let State { count, rounds, .. } = &mut *state;
        let round = rounds.entry(checkpoint).or_default();
        if let Some(error) = &round.failed {
            return Err(error.duplicate());
        }
        let pack = round.open.get_or_insert_with(|| {
            *count += 1;
            let name = format!("{count}{}", self.suffix(checkpoint));
            let (folder, path) = (target.folder.clone(), files::shared_path(shared, &name));
            round.paths.insert(path.clone());
            Pack { folder, path, shared: shared.into(), name, bytes: Vec::new(), has_timer: false }
        });
        let name = SnapshotFile::packed_name(name, pack.bytes.len() as u64);
        let file = SnapshotFile { name, path: pack.path.clone(), size: bytes.len() as u64, crc32c };
        pack.bytes.extend_from_slice(bytes);
        let full = if pack.bytes.len() >= PACK_BYTES { round.close() } else { None };
        drop(state);
        full.into_iter().for_each(|pack| self.write(checkpoint, pack));
        Ok(file)
    }

    /// Takes a task's part, and passes it on to `done` once the packs that it names are stored.
    pub(crate) fn ready(
        self: &Arc<Self>,
        checkpoint: u64,
        task: Ticket,
        part: Result<TaskSnapshot>,
        done: Done,
    ) {
        let suffix = self.suffix(checkpoint);
        let mut state = lock(&self.state);
        let round = state.rounds.entry(checkpoint).or_default();
        round.ready.insert(task);
        let paths = || part.iter().flat_map(TaskSnapshot::files).filter(|file| file.path.ends_with(&suffix));
        let (is_packed, is_known) =
            (paths().next().is_some(), paths().all(|file| round.paths.contains(&file.path)));
        let now = match part {
            Ok(_) if !is_known => Some((done, Err(abandoned(checkpoint)))),
            Ok(part) if is_packed => {
                round.held.push((done, part));
                None
            }
            other => Some((done, other)),
        };
        self.advance(state, checkpoint);
        now.into_iter().for_each(|(done, part)| done(part));
    }

    /// Writes the open pack if it is due, and releases the parts that wait for nothing.
    fn advance(self: &Arc<Self>, mut state: MutexGuard<'_, State>, checkpoint: u64) {
        let State { tasks, rounds, .. } = &mut *state;
        let mut released = Vec::new();
        if let Some(round) = rounds.get_mut(&checkpoint) {
            self.schedule(
                round,
                checkpoint,
                round.ready.len() >= tasks.len() && tasks.is_subset(&round.ready),
            );
            if round.failed.is_some() || (round.open.is_none() && round.writing == 0) {
                let result = |part| round.failed.as_ref().map_or(Ok(part), |error| Err(error.duplicate()));
                released.extend(round.held.drain(..).map(|(done, part)| (done, result(part))));
            }
        }
        while rounds.len() > ROUNDS_MAX
            && let Some((oldest, round)) = rounds.pop_first()
        {
            released.extend(round.held.into_iter().map(|(done, _)| (done, Err(abandoned(oldest)))));
        }
        drop(state);
        released.into_iter().for_each(|(done, part)| done(part));
    }

    fn schedule(self: &Arc<Self>, round: &mut Round, checkpoint: u64, is_whole: bool) {
        let submitted = match &mut round.open {
            Some(_) if is_whole => {
                let (packs, pack) = (self.clone(), round.close());
                self.pool.submit(move || pack.into_iter().for_each(|pack| packs.write(checkpoint, pack)))
            }
            Some(pack) if !pack.has_timer && !round.held.is_empty() => {
                pack.has_timer = true;
                let packs = Arc::downgrade(self);
                self.pool.submit_after(self.linger, move || {
                    let Some(packs) = packs.upgrade() else { return };
                    let pack = lock(&packs.state).rounds.get_mut(&checkpoint).and_then(Round::close);
                    pack.into_iter().for_each(|pack| packs.write(checkpoint, pack));
                })
            }
            _ => Ok(()),
        };
        if let Err(error) = submitted {
            round.fail(error);
        }
    }

    fn write(self: &Arc<Self>, checkpoint: u64, pack: Pack) {
        let stored = guarded(|| files::put_bytes(&pack.shared, &pack.name, &pack.bytes));
        if let Ok(file) = &stored {
            let file = SnapshotFile { path: pack.path, ..file.clone() };
            self.cache.add_bytes(checkpoint, &pack.folder, &file, &pack.bytes);
        }
        let mut state = lock(&self.state);
        let mut is_unwanted = stored.is_ok();
        if let Some(round) = state.rounds.get_mut(&checkpoint) {
            round.writing = round.writing.saturating_sub(1);
            is_unwanted &= round.is_aborted;
            match stored {
                Ok(_) if is_unwanted => {}
                Ok(_) => round.written.push((pack.shared.clone(), pack.name.clone())),
                Err(error) => round.fail(error),
            }
        }
        self.advance(state, checkpoint);
        if is_unwanted {
            files::abandon(&pack.shared, &pack.name);
        }
    }

    /// Called by each task when a snapshot completes.
    pub(crate) fn completed(&self, checkpoint: u64) {
        lock(&self.state).rounds.remove(&checkpoint);
    }

    /// Called by each task when a snapshot is aborted; deletes its packs.
    pub(crate) fn aborted(self: &Arc<Self>, checkpoint: u64) {
        let mut state = lock(&self.state);
        let round = state.rounds.entry(checkpoint).or_default();
        round.is_aborted = true;
        round.fail(abandoned(checkpoint));
        let written = std::mem::take(&mut round.written);
        self.advance(state, checkpoint);
        if !written.is_empty() {
            // If the queue is full, the leader deletes them after the next deployment.
            drop(
                self.pool
                    .submit(move || written.iter().for_each(|(shared, name)| files::abandon(shared, name))),
            );
        }
    }
}

impl Round {
    /// Takes the open pack, which the caller must write.
    fn close(&mut self) -> Option<Pack> {
        self.writing += usize::from(self.open.is_some());
        self.open.take()
    }

    fn fail(&mut self, error: Error) {
        self.open = None;
        self.failed.get_or_insert(error);
    }
}
