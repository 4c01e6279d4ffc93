//! A task's pending snapshot. It completes once the task has ended its part and every operator's rows are
//! stored.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Instant;

use flott_schema::control::StorageHints;
use flott_schema::ids::{OperatorId, TaskId};
use flott_schema::snapshot::{
    Barrier, ChannelSnapshot, KeyedSnapshot, ListSnapshot, OperatorSnapshot, SnapshotKind, SnapshotTimes,
    TaskSnapshot,
};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

/// Where the files of a snapshot go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotTarget {
    /// This snapshot's own directory: path or URI.
    pub folder: String,
    /// Directory of files shared between checkpoints; `None` if the snapshot shares nothing.
    pub shared_folder: Option<String>,
    /// What the leader asks and allows.
    pub storage: StorageHints,
}

impl SnapshotTarget {
    /// The shared directory, if a snapshot of this kind may use it. It must be a sibling of the snapshot's, so that
    /// relative paths can refer to its files.
    pub(crate) fn shared_by(&self, kind: SnapshotKind) -> Option<&str> {
        let shared = self.shared_folder.as_deref().filter(|_| kind == SnapshotKind::Checkpoint)?;
        let (parent, _) = self.folder.trim_end_matches('/').rsplit_once('/')?;
        let shared = shared.trim_end_matches('/');
        (shared.rsplit_once('/')?.0 == parent).then_some(shared)
    }
}

/// Records in flight on a channel into the task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelFrames {
    /// Index of the edge in the graph.
    pub edge: u32,
    /// The sending subtask.
    pub source: u32,
    /// Frames, in order.
    pub frames: Vec<u8>,
}

/// The contents of a task's snapshot other than operator state.
#[derive(Clone, Debug, Default)]
pub struct TaskExtras {
    /// Whether the task has finished; if so, only its operators' list states are kept.
    pub finished: bool,
    /// State of the split enumerator of a source.
    pub enumerator: Option<(OperatorId, Vec<u8>)>,
    /// In-flight records of an unaligned checkpoint.
    pub channels: Vec<ChannelFrames>,
    /// The timings known so far; the rest are filled in later.
    pub times: SnapshotTimes,
}

/// Called once, from any thread, with the task's snapshot or an error.
pub type Done = Box<dyn FnOnce(Result<TaskSnapshot>) + Send>;

/// Called once the target is known; with `None` if the snapshot is no longer wanted.
pub(crate) type Settled = Box<dyn FnOnce(Option<SnapshotTarget>) + Send>;

/// A snapshot in progress.
pub(crate) struct Pending {
    pub(crate) barrier: Barrier,
    task: TaskId,
    state: Mutex<State>,
}

struct State {
    /// Outstanding parts: the task's own, plus those written in the background.
    parts_open: usize,
    is_given_up: bool,
    /// Whether the task has finished; if so, only lists are kept.
    is_finished: bool,
    failed: Option<Error>,
    ended: Option<Ended>,
    /// Callbacks waiting for the target.
    waiting: Vec<Settled>,
    keyed: Vec<(OperatorId, KeyedSnapshot)>,
    channels: Vec<ChannelSnapshot>,
    /// Lists stored in files.
    lists: Vec<(OperatorId, ListSnapshot)>,
    written_bytes: u64,
}

struct Ended {
    target: SnapshotTarget,
    finished: bool,
    operators: BTreeMap<OperatorId, OperatorSnapshot>,
    times: SnapshotTimes,
    at: Instant,
    /// Taken when called.
    done: Option<Done>,
}

/// A background thread's contribution to a snapshot.
pub(crate) enum Part {
    /// Keyed state of an operator.
    Keyed(OperatorId, KeyedSnapshot),
    /// Records in flight.
    Channels(Vec<ChannelSnapshot>),
    /// Lists stored in files.
    Lists(Vec<(OperatorId, ListSnapshot)>),
    /// Nothing: the task has finished, or the snapshot is no longer wanted.
    None,
}

impl Pending {
    pub(crate) fn new(task: TaskId, barrier: Barrier) -> Self {
        Pending {
            barrier,
            task,
            state: Mutex::new(State {
                parts_open: 1,
                is_given_up: false,
                is_finished: false,
                failed: None,
                ended: None,
                waiting: Vec::new(),
                keyed: Vec::new(),
                channels: Vec::new(),
                lists: Vec::new(),
                written_bytes: 0,
            }),
        }
    }

    /// Adds a part to wait for.
    pub(crate) fn add_part(&self) {
        lock(&self.state).parts_open += 1;
    }

    /// Marks the task as finished, so its tables are not needed.
    pub(crate) fn finish(&self) {
        self.change(|state| state.is_finished = true);
    }

    /// Ends the task's own part.
    pub(crate) fn end(
        &self,
        target: SnapshotTarget,
        extras: TaskExtras,
        lists: BTreeMap<OperatorId, Vec<ListSnapshot>>,
        done: Done,
    ) {
        let mut operators: BTreeMap<OperatorId, OperatorSnapshot> = BTreeMap::new();
        for (operator, lists) in lists {
            operators.entry(operator).or_default().lists = lists;
        }
        if let Some((operator, state)) = extras.enumerator {
            operators.entry(operator).or_default().enumerator = Some(state);
        }
        let (at, finished, times) = (Instant::now(), extras.finished, extras.times);
        self.change(|state| {
            state.ended = Some(Ended { target, finished, operators, times, at, done: Some(done) });
            state.is_finished |= finished;
            state.parts_open -= 1;
        });
    }

    /// Calls `settled` once the target is known: immediately, or on the thread that decides it.
    pub(crate) fn when_settled(&self, settled: Settled) {
        self.change(|state| state.waiting.push(settled));
    }

    /// Whether files may still be needed.
    pub(crate) fn is_wanted(&self) -> bool {
        lock(&self.state).is_wanted()
    }

    /// Whether the snapshot has been abandoned.
    pub(crate) fn is_lost(&self) -> bool {
        lock(&self.state).is_lost()
    }

    /// Records a written part and its size, or its failure.
    pub(crate) fn part_done(&self, result: Result<(Part, u64)>) {
        self.change(|state| {
            state.parts_open -= 1;
            match result {
                Ok((part, written_bytes)) => {
                    state.written_bytes += written_bytes;
                    match part {
                        Part::Keyed(operator, keyed) => state.keyed.push((operator, keyed)),
                        Part::Channels(channels) => state.channels = channels,
                        Part::Lists(lists) => state.lists = lists,
                        Part::None => {}
                    }
                }
                Err(error) => state.fail(error),
            }
        });
    }

    /// Fails the snapshot.
    pub(crate) fn fail(&self, error: Error) {
        self.change(|state| state.fail(error));
    }

    /// Aborts the snapshot.
    pub(crate) fn give_up(&self) {
        self.change(|state| state.is_given_up = true);
    }

    /// Updates the state and notifies waiters.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = lock(&self.state);
        change(&mut state);
        let target = state.ended.as_ref().filter(|_| state.is_wanted()).map(|ended| ended.target.clone());
        let is_settled = target.is_some() || !state.is_wanted();
        let waiting = if is_settled { std::mem::take(&mut state.waiting) } else { Vec::new() };
        let call = self.due(&mut state);
        // The callbacks take the lock again.
        drop(state);
        waiting.into_iter().for_each(|settled| settled(target.clone()));
        if let Some((done, result)) = call {
            done(result);
        }
    }

    /// The completion callback and its result, if due.
    fn due(&self, state: &mut State) -> Option<(Done, Result<TaskSnapshot>)> {
        let is_whole = state.parts_open == 0;
        if !is_whole && !state.is_lost() {
            return None;
        }
        let ended = state.ended.as_mut()?;
        let done = ended.done.take()?;
        if let Some(error) = state.failed.take() {
            // Keep the error, so that parts still being written see that they are not needed.
            state.failed = Some(error.duplicate());
            return Some((done, Err(error)));
        }
        if state.is_given_up {
            let why = format!("snapshot {} was abandoned", self.barrier.checkpoint);
            return Some((done, Err(Error::new(ErrorKind::Cancelled, why))));
        }
        let mut operators = std::mem::take(&mut ended.operators);
        state.keyed.sort_by_key(|(operator, keyed)| (*operator, keyed.key_groups.start));
        for (operator, keyed) in std::mem::take(&mut state.keyed) {
            operators.entry(operator).or_default().keyed.push(keyed);
        }
        for (operator, list) in std::mem::take(&mut state.lists) {
            operators.entry(operator).or_default().lists.push(list);
        }
        for (operator, snapshot) in &mut operators {
            snapshot.operator = Some(*operator);
        }
        let mut times = ended.times;
        times.async_ms = ended.at.elapsed().as_millis() as u64;
        times.written_bytes += state.written_bytes;
        let channels = std::mem::take(&mut state.channels);
        times.persisted_bytes = channels.iter().map(|channel| channel.file.size).sum();
        let operators = operators.into_values().collect();
        let mut snapshot =
            TaskSnapshot { task: self.task, finished: ended.finished, operators, channels, times };
        snapshot.times.state_bytes =
            snapshot.files().map(|file| file.size).sum::<u64>() + inline_bytes(&snapshot.operators);
        Some((done, Ok(snapshot)))
    }
}

impl State {
    /// Keeps the first error.
    fn fail(&mut self, error: Error) {
        self.failed.get_or_insert(error);
    }

    fn is_lost(&self) -> bool {
        self.is_given_up || self.failed.is_some()
    }

    fn is_wanted(&self) -> bool {
        !self.is_lost() && !self.is_finished
    }
}

fn inline_bytes(operators: &[OperatorSnapshot]) -> u64 {
    let lists = operators.iter().flat_map(|operator| &operator.lists).flat_map(|list| &list.items);
    let enumerators = operators.iter().filter_map(|operator| operator.enumerator.as_ref());
    lists.chain(enumerators).map(|bytes| bytes.len() as u64).sum()
}
