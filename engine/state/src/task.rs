//! State of one task: snapshots and restore of its operators.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use flott_dataflow::snapshot::{StateBackend, TaskState};
use flott_schema::ids::OperatorId;
use flott_schema::snapshot::{
    Barrier, ChannelSnapshot, ListSnapshot, RestoreFrom, SnapshotFile, TaskSnapshot, marker_name,
};
use flott_schema::{Context, Error, ErrorKind, Result};

use crate::files;
use crate::finished;
use crate::layer::Layer;
use crate::memory::StateMemory;
use crate::operator::{Current, Fetched, OperatorState, Shared};
use crate::options::TaskIdentity;
use crate::packs::Ticket;
use crate::pool::guarded;
use crate::restored::Restored;
use crate::service::StateService;
use crate::snapshot::{ChannelFrames, Done, Part, Pending, SnapshotTarget, TaskExtras};

/// How many unresolved snapshots, and how many aborted ones, a task tracks.
const KEPT: usize = 64;

/// State of one task. Called on the task thread; slow work runs on the service's threads.
pub struct TaskBackend {
    shared: Rc<Shared>,
    operators: RefCell<BTreeMap<OperatorId, Rc<OperatorState>>>,
    /// Started snapshots whose outcome is not yet known.
    pending: RefCell<BTreeMap<u64, Arc<Pending>>>,
    /// Snapshots that all operators have submitted to, until the task ends its part.
    passed: RefCell<BTreeMap<u64, Passed>>,
    /// Recently aborted snapshots, whose barriers may still arrive.
    given_up: RefCell<BTreeSet<u64>>,
    /// Restored in-flight records, until taken.
    channels: RefCell<Vec<ChannelFrames>>,
    ticket: Ticket,
    /// The directory of the last checkpoint.
    folder: RefCell<String>,
}

/// A task's state to restore. Fetched on any thread, so that the task thread does not wait for files.
pub struct FetchedTask {
    service: Arc<StateService>,
    task: TaskIdentity,
    restored: Option<Restored>,
    memory: Arc<StateMemory>,
    operators: BTreeMap<OperatorId, Fetched>,
    channels: Vec<ChannelFrames>,
}

impl FetchedTask {
    /// Fetches the state of `task`, if it restores a snapshot. May be slow.
    ///
    /// Errors name the snapshot and the missing or corrupt file. Also fails if there are in-flight records
    /// and the vertex's parallelism has changed.
    pub fn fetch(
        service: &Arc<StateService>,
        mut task: TaskIdentity,
        restore: Option<&RestoreFrom>,
    ) -> Result<Self> {
        let restored = match restore {
            Some(from) => Some(Restored { from: from.clone(), manifest: service.manifest(from)? }),
            None => None,
        };
        let memory = service.memory_of(&task);
        if let Some(restored) = &restored {
            task.max_parallelism = restored.max_parallelism(&task);
        }
        let fetch = |operator: &OperatorId| {
            Ok((*operator, Fetched::fetch(service, &task, restored.as_ref(), &memory, *operator)?))
        };
        let operators = task.operators.iter().map(fetch).collect::<Result<_>>()?;
        let channels = restored.as_ref().map_or(Ok(Vec::new()), |restored| channels(&task, restored))?;
        Ok(FetchedTask { service: service.clone(), task, restored, memory, operators, channels })
    }

    /// The number of key groups of the task's vertex; for a non-parallel vertex, that of the restored state.
    pub fn max_parallelism(&self) -> u32 {
        self.task.max_parallelism
    }

    /// Opens the state of the task, on its thread.
    pub fn open(self) -> Rc<TaskBackend> {
        let FetchedTask { service, task, restored, memory, operators, channels } = self;
        let shared = Shared::new(service, task, restored, memory);
        let open =
            |(operator, fetched)| (operator, Rc::new(OperatorState::open(shared.clone(), operator, fetched)));
        let operators = RefCell::new(operators.into_iter().map(open).collect());
        let (pending, passed, given_up) = Default::default();
        Rc::new(TaskBackend {
            ticket: shared.service.packs.enter(),
            folder: RefCell::default(),
            shared,
            operators,
            pending,
            passed,
            given_up,
            channels: RefCell::new(channels),
        })
    }
}

fn channels(task: &TaskIdentity, Restored { from, manifest }: &Restored) -> Result<Vec<ChannelFrames>> {
    let (id, parallelism) = (task.attempt.task, task.parallelism);
    let vertex = manifest.vertices.iter().find(|vertex| vertex.vertex == id.vertex);
    let Some(vertex) = vertex else { return Ok(Vec::new()) };
    let mut tasks = manifest.tasks.iter().filter(|one| one.task.vertex == id.vertex);
    if vertex.parallelism != parallelism && tasks.clone().any(|one| !one.channels.is_empty()) {
        return Err(Error::configuration(format!(
            "{from} is an unaligned checkpoint with records in flight into '{}', which had {} tasks and has {parallelism} now",
            vertex.name, vertex.parallelism
        ))
        .with_remedy("keep the parallelism, or start from a savepoint or an aligned checkpoint"));
    }
    let Some(snapshot) = tasks.find(|one| one.task == id) else { return Ok(Vec::new()) };
    let read = |channel: &ChannelSnapshot| {
        let frames = files::get_bytes(&from.folder, &channel.file).at(|| from.to_string())?;
        Ok(ChannelFrames { edge: channel.edge, source: channel.source, frames })
    };
    snapshot.channels.iter().map(read).collect()
}

/// A snapshot whose barrier has left the last operator.
struct Passed {
    pending: Arc<Pending>,
    lists: BTreeMap<OperatorId, Vec<ListSnapshot>>,
}

impl TaskBackend {
    /// Opens the state of a task. Fetches the state to restore, which may be slow.
    ///
    /// Errors name the snapshot and the missing or corrupt file.
    pub fn open(
        service: &Arc<StateService>,
        task: TaskIdentity,
        restore: Option<&RestoreFrom>,
    ) -> Result<Rc<Self>> {
        Ok(FetchedTask::fetch(service, task, restore)?.open())
    }

    /// Whether the task had finished before the restored snapshot.
    pub fn had_finished(&self) -> bool {
        let (task, parallelism) = (self.shared.task.attempt.task, self.shared.task.parallelism);
        self.shared
            .restored
            .as_ref()
            .is_some_and(|from| finished::had_finished(&from.manifest, task, parallelism))
    }

    /// Whether the task had finished, and no records can reach it in this graph.
    pub fn stays_finished(&self, graph: &flott_schema::graph::JobGraph) -> bool {
        let (task, parallelism) = (self.shared.task.attempt.task, self.shared.task.parallelism);
        let restored = self.shared.restored.as_ref();
        restored.is_some_and(|from| finished::stays_finished(&from.manifest, graph, task, parallelism))
    }

    /// Records that were in flight into the task.
    pub fn channel_state(&self) -> Vec<ChannelFrames> {
        self.channels.take()
    }

    /// Call once all operators have opened, unless the task had finished. Rejects restored tables that no
    /// operator registered, or drops them if allowed.
    pub fn check_claimed(&self) -> Result<()> {
        self.operators.borrow().values().try_for_each(|operator| operator.check_claimed())
    }

    /// Begins the task's part of a snapshot. The operators then submit their state, followed by
    /// [`passed`](Self::passed). An already aborted snapshot may begin, but stores nothing. On error the task
    /// must fail: rows were lost, so no later snapshot can be correct.
    pub fn begin(&self, barrier: &Barrier) -> Result<()> {
        let unfinished = self.shared.current.borrow().as_ref().map(|one| one.pending.barrier.checkpoint);
        if let Some(unfinished) = unfinished {
            self.aborted(unfinished);
            self.shared.current.take();
        }
        let checkpoint = barrier.checkpoint;
        let is_abandoned = self.given_up.borrow().contains(&checkpoint);
        let pending = Arc::new(Pending::new(self.shared.task.attempt.task, *barrier));
        let operators = self.operators.borrow();
        operators.values().try_for_each(|operator| operator.check_usable())?;
        let mut layers = BTreeMap::new();
        operators.values().for_each(|operator| operator.all_loaded());
        if !is_abandoned {
            self.pending.borrow_mut().insert(checkpoint, pending.clone());
            for (id, operator) in operators.iter() {
                if let Some(layer) = operator.begin(&pending)? {
                    layers.insert(*id, layer);
                }
            }
        }
        let current = Current { pending, lists: BTreeMap::new(), layers, is_abandoned };
        *self.shared.current.borrow_mut() = Some(current);
        drop(operators);
        self.bound();
        Ok(())
    }

    /// Called when the current barrier has left the last operator. All operators have set their lists and,
    /// unless the task has `finished`, taken sinks for all tables. Rows may still arrive through these sinks;
    /// anything else submitted later belongs to another snapshot.
    pub fn passed(&self, checkpoint: u64, finished: bool) {
        let current =
            self.shared.current.borrow_mut().take_if(|one| one.pending.barrier.checkpoint == checkpoint);
        let Some(Current { pending, lists, layers, is_abandoned }) = current else { return };
        if is_abandoned {
            return;
        }
        if finished {
            pending.finish();
        } else if let Some((operator, (_, open))) = layers.iter().find(|(_, (_, open))| !open.is_empty()) {
            pending.fail(Error::internal(format!(
                "operator {operator} did not submit its table with number {} for snapshot {checkpoint}",
                open.first().copied().unwrap_or_default(),
            )));
        }
        self.passed.borrow_mut().insert(checkpoint, Passed { pending, lists });
        self.close(&layers);
    }

    /// Closes these layers to new sinks, so that later layers can be flushed.
    fn close(&self, layers: &BTreeMap<OperatorId, (Arc<Layer>, BTreeSet<u16>)>) {
        layers.values().for_each(|(layer, _)| layer.close());
        self.operators.borrow().values().for_each(|operator| operator.layer_closed());
    }

    /// Ends the task's part of a snapshot that has [`passed`](Self::passed), at any time and in any order.
    /// Calls `done` once everything is stored, or with the error.
    pub fn end(&self, checkpoint: u64, target: SnapshotTarget, mut extras: TaskExtras, done: Done) {
        let Some(Passed { pending, mut lists }) = self.passed.borrow_mut().remove(&checkpoint) else {
            done(Err(if self.given_up.borrow().contains(&checkpoint) {
                given_up(checkpoint)
            } else {
                Error::internal(format!("snapshot {checkpoint} was ended, and its barrier has not passed"))
            }));
            return;
        };
        let channels = std::mem::take(&mut extras.channels);
        if !channels.is_empty() {
            self.store_channels(&pending, &target, channels);
        }
        if target.storage.wants_marker {
            self.store_marker(&pending, target.folder.clone());
        }
        // A finished task's state goes into all later manifests, which outlive this snapshot's files.
        if !extras.finished {
            let large = self.large_lists(&mut lists);
            if !large.is_empty() {
                self.store_lists(&pending, &target, large);
            }
        }
        let is_checkpoint = !pending.barrier.kind.is_savepoint();
        if is_checkpoint {
            self.folder.replace(target.folder.clone());
        }
        let service = &self.shared.service;
        let (packs, cache, ticket, folder) =
            (service.packs.clone(), service.cache.clone(), self.ticket, target.folder.clone());
        let stored = move |part: Result<TaskSnapshot>| {
            if let (Ok(part), true) = (&part, is_checkpoint) {
                cache.keep(checkpoint, &folder, part.files());
            }
            packs.ready(checkpoint, ticket, part, done);
        };
        pending.end(target, extras, lists, Box::new(stored));
    }

    fn store_marker(&self, pending: &Arc<Pending>, folder: String) {
        let (name, part_of) = (marker_name(self.shared.task.attempt.task), pending.clone());
        self.store(pending, move || {
            files::put_bytes(&folder, &name, b"\n")?;
            if part_of.is_lost() {
                files::abandon(&folder, &name);
            }
            Ok((Part::None, 0))
        });
    }

    /// Extracts the lists that are too large to inline in the manifest.
    fn large_lists(
        &self,
        lists: &mut BTreeMap<OperatorId, Vec<ListSnapshot>>,
    ) -> Vec<(OperatorId, ListSnapshot)> {
        let inline_bytes = self.shared.service.options.inline_bytes;
        let mut large = Vec::new();
        for (operator, lists) in lists {
            let (inline, stored) =
                std::mem::take(lists).into_iter().partition(|list| list.inline_bytes() <= inline_bytes);
            *lists = inline;
            let stored: Vec<ListSnapshot> = stored;
            large.extend(stored.into_iter().map(|list| (*operator, list)));
        }
        large
    }

    /// Returns a function that stores the bytes of a file with a name: in a pack, or else under a path that ends
    /// with the given suffix.
    fn writer(
        &self,
        barrier: &Barrier,
        target: &SnapshotTarget,
    ) -> impl Fn(&str, &str, &[u8]) -> Result<SnapshotFile> + Send + use<> {
        let task = &self.shared.task.attempt;
        let stem = format!("{}-{}-{}.{}", task.task.vertex, task.task.subtask, task.job_epoch, task.attempt);
        let (packs, packed_bytes) =
            (self.shared.service.packs.clone(), self.shared.service.options.packed_file_bytes);
        let (checkpoint, kind, target) = (barrier.checkpoint, barrier.kind, target.clone());
        move |name, suffix, bytes| match target.shared_by(kind) {
            Some(shared) if (1..=packed_bytes).contains(&(bytes.len() as u64)) => {
                packs.add(checkpoint, &target, shared, name, bytes)
            }
            _ => {
                let file = files::put_bytes(&target.folder, &format!("{stem}.{suffix}"), bytes)?;
                Ok(SnapshotFile { name: name.into(), ..file })
            }
        }
    }

    fn store_lists(
        &self,
        pending: &Arc<Pending>,
        target: &SnapshotTarget,
        lists: Vec<(OperatorId, ListSnapshot)>,
    ) {
        let put = self.writer(&pending.barrier, target);
        let store = move || {
            let mut written = 0;
            let mut stored = Vec::with_capacity(lists.len());
            for (number, (operator, list)) in lists.into_iter().enumerate() {
                let bytes = flott_storage::lists::encode(&list.items)?;
                let file = put(&format!("list-{operator}-{}", list.name), &format!("list-{number}"), &bytes)?;
                written += file.size;
                stored.push((operator, ListSnapshot { items: Vec::new(), file: Some(file), ..list }));
            }
            Ok((Part::Lists(stored), written))
        };
        self.store(pending, store);
    }

    /// Stores a part of a snapshot on another thread.
    fn store(&self, pending: &Arc<Pending>, store: impl FnOnce() -> Result<(Part, u64)> + Send + 'static) {
        pending.add_part();
        let part_of = pending.clone();
        let submitted = self.shared.service.transfer.submit(move || part_of.part_done(guarded(store)));
        if let Err(error) = submitted {
            pending.part_done(Err(error));
        }
    }

    fn store_channels(&self, pending: &Arc<Pending>, target: &SnapshotTarget, channels: Vec<ChannelFrames>) {
        let put = self.writer(&pending.barrier, target);
        let store = move |channels: Vec<ChannelFrames>| {
            let mut written = 0;
            let store = |channel: ChannelFrames| {
                let name = format!("channel-{}-{}", channel.edge, channel.source);
                let file = put(&name, &name, &channel.frames)?;
                written += file.size;
                Ok(ChannelSnapshot { edge: channel.edge, source: channel.source, file })
            };
            let stored: Result<Vec<ChannelSnapshot>> = channels.into_iter().map(store).collect();
            Ok((Part::Channels(stored?), written))
        };
        self.store(pending, move || store(channels));
    }

    /// Called when a snapshot completes; later ones may build on it. Supersedes older unresolved checkpoints,
    /// but not savepoints, which the user requested.
    pub fn completed(&self, checkpoint: u64) {
        let of_user = |one: &Pending| one.barrier.kind.is_savepoint();
        let completed = self.pending.borrow_mut().remove(&checkpoint);
        self.operators.borrow().values().for_each(|operator| operator.completed(checkpoint));
        let service = &self.shared.service;
        service.packs.completed(checkpoint);
        service.audit.ended(checkpoint, true, &service.transfer);
        match completed {
            Some(completed) if of_user(&completed) => return,
            Some(_) => service.completed(checkpoint, &self.folder.borrow()),
            None => {}
        }
        let pending = self.pending.borrow();
        let older = pending.range(..checkpoint).filter(|(_, one)| !of_user(one));
        let older: Vec<u64> = older.map(|(older, _)| *older).collect();
        drop(pending);
        older.into_iter().for_each(|older| self.supersede(older));
    }

    /// Called when a snapshot is aborted; deletes the files stored only for it. Its barrier may still arrive.
    pub fn aborted(&self, checkpoint: u64) {
        self.give_up(checkpoint);
        self.operators.borrow().values().for_each(|operator| operator.aborted(checkpoint));
        let service = &self.shared.service;
        service.packs.aborted(checkpoint);
        service.audit.ended(checkpoint, false, &service.transfer);
    }

    /// Stops waiting for a snapshot, but keeps its files: if acknowledged, it may have completed without this
    /// task being notified.
    fn supersede(&self, checkpoint: u64) {
        self.give_up(checkpoint);
        self.operators.borrow().values().for_each(|operator| operator.superseded(checkpoint));
    }

    fn give_up(&self, checkpoint: u64) {
        self.passed.borrow_mut().remove(&checkpoint);
        let pending = self.pending.borrow_mut().remove(&checkpoint);
        if let Some(pending) = pending {
            pending.give_up();
        }
        let mut given_up = self.given_up.borrow_mut();
        given_up.insert(checkpoint);
        if given_up.len() > KEPT {
            given_up.pop_first();
        }
        drop(given_up);
        let mut current = self.shared.current.borrow_mut();
        let current = current.as_mut().filter(|one| one.pending.barrier.checkpoint == checkpoint);
        // Rows that operators still submit for it go to the working state, and nothing waits for them.
        let layers = current.map(|current| {
            current.is_abandoned = true;
            std::mem::take(&mut current.layers)
        });
        if let Some(layers) = layers {
            self.close(&layers);
        }
    }

    /// Supersedes the oldest snapshots if too many are unresolved.
    fn bound(&self) {
        while self.pending.borrow().len() > KEPT {
            let Some(oldest) = self.pending.borrow().keys().next().copied() else { return };
            self.supersede(oldest);
        }
    }

    #[cfg(test)]
    pub(crate) fn state_of(&self, operator: OperatorId) -> Rc<OperatorState> {
        self.operators.borrow()[&operator].clone()
    }
}

fn given_up(checkpoint: u64) -> Error {
    Error::new(ErrorKind::Cancelled, format!("snapshot {checkpoint} was abandoned"))
}

impl TaskState for TaskBackend {
    fn operator(&self, operator: OperatorId, uid: &str) -> Rc<dyn StateBackend> {
        let mut operators = self.operators.borrow_mut();
        let open = || Rc::new(OperatorState::open_late(self.shared.clone(), operator));
        let state = operators.entry(operator).or_insert_with(open);
        state.name(uid);
        state.clone()
    }
}

impl Drop for TaskBackend {
    fn drop(&mut self) {
        for operator in self.operators.borrow().values() {
            operator.close();
        }
        for pending in self.pending.borrow().values() {
            pending.give_up();
        }
        self.shared.service.leave(self.ticket);
    }
}
