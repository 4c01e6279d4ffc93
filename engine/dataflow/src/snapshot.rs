//! How operators snapshot their state at a barrier and restore it on restart.
//!
//! Contents: the traits between operator state, which is typed and in memory, and a state backend,
//! which keeps rows of bytes in files. Callers: operators, through their context; backends implement
//! it. Not allowed here: knowledge of files, or per-record work that could be deferred to a
//! barrier.
//!
//! An operator has **list states** (small; written in full at each barrier) and **tables** of keyed state. A
//! barrier freezes a table: the rows to write are moved out as typed rows, at once or incrementally after the
//! barrier, and encoded on another thread. A row is (key group, table, key, value); a key's bytes are a
//! prefix that the table chooses (say, a window) followed by the encoded key.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Context;

use flott_schema::Result;
use flott_schema::ids::OperatorId;
use flott_schema::key_group::KeyGroupRange;

use crate::cut::Cut;
use crate::memory::MemoryPool;

pub use flott_schema::snapshot::{AfterBarrier, Alignment, Barrier, ListMode, SnapshotKind};

/// A table of keyed state, as it is registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSpec {
    /// Unique in the operator.
    pub name: String,
    /// The kind of state, for display: `value`, `list`, `map`, `timers`, `window`.
    pub holds: &'static str,
    /// The key type as text, see [`crate::types`]; empty if unknown.
    pub key_type: String,
    /// The value type, as text.
    pub value_type: String,
}

/// A registered table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TableId(pub u16);

/// Work for another thread.
pub type Background = Box<dyn FnOnce() -> Result<()> + Send>;

/// Receives encoded rows.
pub trait RowSink {
    /// Adds a row to the current table; no value means a deletion. The last row of a key wins.
    fn row(&mut self, key_group: u16, key: &[u8], value: Option<&[u8]>) -> Result<()>;
}

/// Typed rows that were moved out of a table. They may cross threads.
pub trait FrozenRows: Send {
    /// Number of rows.
    fn len(&self) -> usize;
    /// Whether there are none.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Approximate bytes held until the rows are encoded; 0 if not measured.
    fn memory_bytes(&self) -> usize {
        0
    }
    /// Encodes every row into `rows`, in any order.
    fn encode(self: Box<Self>, rows: &mut dyn RowSink) -> Result<()>;
}

/// Receives one table's rows for one snapshot. Dropping it before `done` fails the snapshot.
pub trait FrozenSink {
    /// Adds a chunk of rows.
    fn rows(&mut self, rows: Box<dyn FrozenRows>);
    /// Marks the table as complete.
    fn done(self: Box<Self>);
}

/// A key to fetch.
pub type WantedKey<'a> = (u16, &'a [u8]);

/// The rows that a scan returns: those within a byte range of keys, in each of these key groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanRange {
    /// Key groups of the task.
    pub key_groups: KeyGroupRange,
    /// The inclusive lower bound.
    pub from: Vec<u8>,
    /// The exclusive upper bound, if any.
    pub below: Option<Vec<u8>>,
}

impl ScanRange {
    /// All rows of these key groups.
    pub fn all(key_groups: KeyGroupRange) -> Self {
        ScanRange { key_groups, from: Vec::new(), below: None }
    }

    /// The rows whose keys begin with `prefix`.
    pub fn of_prefix(key_groups: KeyGroupRange, prefix: Vec<u8>) -> Self {
        let mut below = prefix.clone();
        while below.pop_if(|last| *last == u8::MAX).is_some() {}
        let below = below.pop().map(|last| {
            below.push(last + 1);
            below
        });
        ScanRange { key_groups, from: prefix, below }
    }

    /// The length of the suffix that tells the parts of one SQL value apart.
    #[doc(hidden)]
    pub const PART_BYTES: usize = 10;

    /// The parts of a value. No other key may begin with `key`, so a backend can skip files by their filters.
    #[doc(hidden)]
    pub fn of_parts(key_group: u16, key: &[u8]) -> Self {
        let key_groups = KeyGroupRange { start: key_group.into(), end: u32::from(key_group) + 1 };
        let [from, below] = [0, u8::MAX].map(|byte| [key, &[byte; Self::PART_BYTES]].concat());
        ScanRange { key_groups, from, below: Some(below) }
    }

    /// Whether `key` is below the upper bound.
    pub fn is_below(&self, key: &[u8]) -> bool {
        self.below.as_ref().is_none_or(|below| key < &below[..])
    }
}

/// The last row that a scan returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanPlace {
    /// Its key group.
    pub key_group: u16,
    /// Its key.
    pub key: Vec<u8>,
}

/// Receives a row (key group, key, value) and returns whether the scan continues.
pub type ScannedRow<'a> = &'a mut dyn FnMut(u16, &[u8], &[u8]) -> Result<ControlFlow<()>>;

/// State of one operator in one task. Calls come from the task's thread.
pub trait StateBackend {
    /// Registers a table in `open`. An error says why the restored table of that name cannot be read as this one.
    fn table(&self, spec: TableSpec) -> Result<TableId>;

    /// Passes every restored row (key, value) to `row`, for tables held entirely in memory. Called once,
    /// after `table`.
    fn load(&self, table: TableId, row: &mut dyn FnMut(&[u8], &[u8]) -> Result<()>) -> Result<()>;

    /// Whether snapshots take only the rows changed or deleted since the last one. If so, tables track their
    /// changes.
    fn wants_changes(&self) -> bool;

    /// Begins a table's part of the current snapshot. Must be called for every registered table, within
    /// `snapshot`.
    fn freeze(&self, table: TableId) -> Box<dyn FrozenSink>;

    /// Whether written rows can be fetched individually, so that a table may evict them.
    fn can_fetch(&self) -> bool {
        false
    }

    /// Declares a table's TTL, in `open` after [`StateBackend::table`]. Each value ends with the time it was
    /// last renewed (epoch milliseconds, a postcard `i64`; 0 for none), and may be dropped once that is at
    /// least `life_ms` before the time given to [`StateBackend::set_time`].
    fn rows_expire(&self, _table: TableId, _life_ms: i64) {}

    /// Sets the operator's processing time (epoch milliseconds) for row expiry. No rows expire before the
    /// first call.
    fn set_time(&self, _now_ms: i64) {}

    /// The memory budget of this operator's tables in bytes, if rows can be fetched.
    fn budget_bytes(&self) -> usize {
        usize::MAX
    }

    /// Reports the bytes of this operator's tables, and returns how many they may have. If the tables hold `sql`, that
    /// may exceed [`StateBackend::budget_bytes`] while other operators leave memory unused. Call it per batch.
    fn hold_bytes(&self, _bytes: usize) -> usize {
        self.budget_bytes()
    }

    /// The executor's memory, for what an operator holds outside tables.
    fn memory_pool(&self) -> Option<Arc<MemoryPool>> {
        None
    }

    /// Where it keeps the rows that do not fit in memory. Tables put their spill files on that disk too.
    #[doc(hidden)]
    fn working_directory(&self) -> Option<std::path::PathBuf> {
        None
    }

    /// Looks up rows; `found` gets the index and value of each key that has one. Keys need not be sorted.
    fn fetch(
        &self,
        _table: TableId,
        _keys: &[WantedKey<'_>],
        _found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        Ok(())
    }

    /// Scans a table in order of key group and key, including rows just snapshotted or written, to the end or
    /// until `row` stops it. Returns the position after which another call resumes; that call sees writes
    /// made in between.
    fn scan(
        &self,
        _table: TableId,
        _range: &ScanRange,
        _after: Option<&ScanPlace>,
        _row: ScannedRow<'_>,
    ) -> Result<Option<ScanPlace>> {
        Ok(None)
    }

    /// Visits the [parts](ScanRange::of_parts) of each key in order, with the key's index. Sorted keys are faster.
    #[doc(hidden)]
    fn fetch_parts(
        &self,
        table: TableId,
        keys: &[WantedKey<'_>],
        found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        keys.iter().enumerate().try_for_each(|(at, (group, key))| {
            let part = &mut |_, _: &[u8], part: &[u8]| found(at, part).map(ControlFlow::Continue);
            self.scan(table, &ScanRange::of_parts(*group, key), None, part).map(drop)
        })
    }

    /// Writes rows at any time, so that the table may evict them. They can be fetched when this
    /// returns, and supersede all earlier rows, including frozen ones still in flight. They are part of
    /// every snapshot for which the table is not frozen yet.
    fn write(&self, _table: TableId, _rows: Box<dyn FrozenRows>) -> Result<()> {
        Ok(())
    }

    /// Sets the items of a list state for the current snapshot, within `snapshot`.
    fn set_list(&self, name: &str, mode: ListMode, item_type: &str, items: Vec<Vec<u8>>) -> Result<()>;

    /// Runs work that the current snapshot waits for, on another thread if available. Call within `snapshot`.
    /// If the work fails, so does the snapshot.
    fn complete_later(&self, work: Background) -> Result<()> {
        work()
    }

    /// The restored items of a list state, in `open`; none if there was no such state.
    fn list(&self, name: &str) -> Result<Vec<Vec<u8>>>;

    /// Like `list`, but migrates the items to the given type, or returns an error that says why it cannot.
    fn list_as(&self, name: &str, _item_type: &str) -> Result<Vec<Vec<u8>>> {
        self.list(name)
    }

    /// Whether the operator starts from a snapshot, even one in which it had no state.
    fn is_restored(&self) -> bool;
}

/// State of the operators of one task.
pub trait TaskState {
    /// One operator's backend; the same instance on every call.
    fn operator(&self, operator: OperatorId, uid: &str) -> Rc<dyn StateBackend>;
}

/// Notified in a task when a snapshot completes, such as a sink that commits.
pub trait CheckpointListener {
    /// Called when a snapshot has completed and become the job's recovery point. Calls are in order, but some
    /// may be skipped, so each also covers earlier checkpoints.
    fn completed(&mut self, checkpoint: u64) -> Result<()>;
    /// Writes the pending commits to the last snapshot of a finished task.
    fn last_snapshot(&mut self, barrier: &Barrier) -> Result<()>;
    /// Whether anything waits to be committed.
    fn has_uncommitted(&self) -> bool;
    /// Whether any pending commit waits for a snapshot.
    fn awaits_snapshot(&self) -> bool {
        self.has_uncommitted()
    }
    /// Whether any commit is due: in flight or awaiting a retry.
    fn is_committing(&self) -> bool {
        false
    }
    /// Drives the due commits. Called whenever the task is woken, and at `next_deadline_ms`.
    fn poll_commits(&mut self, _now_ms: i64, _cx: &mut Context<'_>) -> Result<()> {
        Ok(())
    }
    /// When `poll_commits` next has work that no waker will signal, in epoch milliseconds; `i64::MAX` for
    /// never.
    fn next_deadline_ms(&self) -> i64 {
        i64::MAX
    }
}

/// The snapshot context that a task shares with its operators, in [`crate::context::TaskContext`].
#[derive(Default)]
pub struct Snapshots {
    state: Option<Rc<dyn TaskState>>,
    listeners: RefCell<Vec<Rc<RefCell<dyn CheckpointListener>>>>,
    finished: Cell<bool>,
    on_demand: bool,
    cut: Cell<Cut>,
    is_requested: Cell<bool>,
}

impl Snapshots {
    /// For a task with this state. If the task had `finished` before the restored snapshot, signals bypass
    /// its operators and only its sinks complete their remaining work.
    pub fn new(state: Rc<dyn TaskState>, finished: bool) -> Self {
        Snapshots { state: Some(state), finished: Cell::new(finished), ..Snapshots::default() }
    }

    /// Marks the job as taking no periodic checkpoints, so that nothing waits for one at the end.
    pub fn on_demand(self) -> Self {
        Snapshots { on_demand: true, ..self }
    }

    /// Whether a task's final commit waits for a snapshot.
    pub fn last_commit_waits(&self) -> bool {
        self.are_taken() && !self.on_demand
    }

    /// The state of the task's operators; none if the job takes no snapshots and starts from none.
    pub fn state(&self) -> Option<&Rc<dyn TaskState>> {
        self.state.as_ref()
    }

    /// Whether snapshots may be taken. If so, transactional output must wait for one to complete.
    pub fn are_taken(&self) -> bool {
        self.state.is_some()
    }

    /// Whether the task had finished before the snapshot that it starts from.
    pub fn had_finished(&self) -> bool {
        self.finished.get()
    }

    /// What the barrier that is passing, or else the last one, separates.
    #[doc(hidden)]
    pub fn cut(&self) -> Cut {
        self.cut.get()
    }

    /// The task's driver calls this before each barrier. An operator may raise it, for all that come after.
    #[doc(hidden)]
    pub fn set_cut(&self, cut: Cut) {
        self.cut.set(cut);
    }

    /// Asks for a checkpoint before the interval has passed. The request may be lost. That of a source's task
    /// tells the coordinator that it has read everything.
    #[doc(hidden)]
    pub fn request(&self) {
        self.is_requested.set(true);
    }

    /// Whether a checkpoint was requested since the last call; only the task's driver calls this.
    #[doc(hidden)]
    pub fn take_request(&self) -> bool {
        self.is_requested.take()
    }

    /// Adds a listener, in `open`.
    pub fn listen(&self, listener: Rc<RefCell<dyn CheckpointListener>>) {
        self.listeners.borrow_mut().push(listener);
    }

    /// Notifies the listeners of a completed snapshot.
    pub fn completed(&self, checkpoint: u64) -> Result<()> {
        self.listeners.borrow().iter().try_for_each(|listener| listener.borrow_mut().completed(checkpoint))
    }

    /// Snapshots the listeners' pending commits after the task has ended, for `barrier` or before there is
    /// one.
    pub fn last_snapshot(&self, barrier: &Barrier) -> Result<()> {
        self.listeners.borrow().iter().try_for_each(|listener| listener.borrow_mut().last_snapshot(barrier))
    }

    /// Whether a listener has something that is not committed.
    pub fn has_uncommitted(&self) -> bool {
        self.any(|listener| listener.has_uncommitted())
    }

    /// Whether a listener waits for a snapshot to complete.
    pub fn awaits_snapshot(&self) -> bool {
        self.any(|listener| listener.awaits_snapshot())
    }

    /// Whether commits are in flight or awaiting a retry.
    pub fn is_committing(&self) -> bool {
        self.any(|listener| listener.is_committing())
    }

    fn any(&self, holds: impl Fn(&dyn CheckpointListener) -> bool) -> bool {
        self.listeners.borrow().iter().any(|listener| holds(&*listener.borrow()))
    }

    /// Drives the due commits; `cx` is woken when there is more to do.
    pub fn poll_commits(&self, now_ms: i64, cx: &mut Context<'_>) -> Result<()> {
        let listeners = self.listeners.borrow();
        listeners.iter().try_for_each(|listener| listener.borrow_mut().poll_commits(now_ms, cx))
    }

    /// When there is next work that no waker will signal.
    pub fn next_deadline_ms(&self) -> i64 {
        let listeners = self.listeners.borrow();
        listeners.iter().map(|listener| listener.borrow().next_deadline_ms()).min().unwrap_or(i64::MAX)
    }

    /// Drops the listeners and their commits in flight, when the task has ended.
    pub fn close(&self) {
        drop(self.listeners.take());
    }
}
