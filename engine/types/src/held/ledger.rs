//! Decides when held changes are due, and asks for the checkpoints that make them so.

use std::rc::Rc;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, TaskContext};
use flott_dataflow::cut::Cut;
use flott_dataflow::notices;
use flott_dataflow::snapshot::{ListMode, StateBackend, TableSpec};
use flott_dataflow::state::OrderedRows;
use flott_schema::{Error, ErrorCode, Result};

use super::store::{Cursor, Saved, Store};
use super::table::HeldTable;

/// The names of the list and of the table in snapshots.
const LIST: &str = "held-changes.1";
const CHUNKS: &str = "held-chunks.1";
/// Of the changes in memory: for one table, and for all of an operator. Copies of spills add up to three times that.
const TABLE_BYTES_MAX: usize = if cfg!(test) { 8 << 10 } else { 8 << 20 };
const BYTES_MAX: usize = 64 << 20;
/// Each snapshot writes its list anew, so a table has only this part of its memory there.
const LISTED_PART: usize = 8;
/// A request may be lost, and its checkpoint may fail.
const REQUEST_AGAIN_MS: i64 = 1000;
/// The wait after a barrier that was no whole cut. A snapshot or a transaction may go on for long.
const AFTER_PARTIAL_MS: i64 = 500;

/// The held changes of an operator's tables, which are named by position.
pub struct Held {
    task: Rc<TaskContext>,
    state: Option<Rc<dyn StateBackend>>,
    stores: Vec<Store>,
    chunks: OrderedRows,
    budget_bytes: usize,
    /// The last checkpoint that is complete.
    completed: u64,
    is_writing: bool,
    /// What the last barrier separated.
    cut: Cut,
    request_ms: i64,
    /// Since the last barrier.
    has_requested: bool,
}

impl Held {
    /// `others` are the uids of the job's other sinks.
    pub fn open(ctx: &OperatorContext, tables: &[HeldTable], others: &[String]) -> Result<Self> {
        let budget_bytes = TABLE_BYTES_MAX.min(BYTES_MAX / tables.len().max(1));
        let store = |table: &HeldTable| Store::new(table.clone(), &ctx.task, budget_bytes);
        let mut held = Held {
            task: ctx.task.clone(),
            state: ctx.state.clone(),
            stores: tables.iter().map(store).collect::<Result<_>>()?,
            chunks: OrderedRows::default(),
            budget_bytes,
            completed: 0,
            is_writing: false,
            cut: Cut::Whole,
            // A query may have rows before any change, and a capture may wait for its first checkpoint.
            request_ms: if ctx.task.snapshots.last_commit_waits() { i64::MIN } else { i64::MAX },
            has_requested: false,
        };
        let Some(state) = &ctx.state else { return Ok(held) };
        let spec = TableSpec {
            name: CHUNKS.into(),
            holds: "sql",
            key_type: String::new(),
            value_type: String::new(),
        };
        let group_of = |key: &[u8]| {
            let group =
                key.last_chunk().ok_or_else(|| Error::bad_input("a key in the snapshot has no key group"))?;
            Ok(u16::from_be_bytes(*group))
        };
        held.chunks = OrderedRows::open(state.clone(), spec, group_of)?;
        for item in state.list(LIST)? {
            let saved: Saved = decode_value(&item)?;
            match held.stores.iter_mut().find(|store| store.table.uid == saved.uid) {
                Some(store) => store.restore(saved)?,
                None => held.drop_removed(saved, others)?,
            }
        }
        Ok(held)
    }

    fn drop_removed(&mut self, Saved { uid, spills, .. }: Saved, others: &[String]) -> Result<()> {
        if others.contains(&uid) {
            return Err(Error::configuration(format!(
                "the snapshot has changes that wait for the sink '{uid}', which no longer commits with the same tables"
            ))
            .with_code(ErrorCode::IncompatibleState)
            .with_remedy("keep its login, its 'sink.delivery-guarantee' and the order of the statements"));
        }
        notices::say(&format!(
            "the job no longer has the sink '{uid}', so the changes that waited for it are dropped"
        ));
        let Some(any) = self.stores.first() else { return Ok(()) };
        Store::new(HeldTable { uid, ..any.table.clone() }, &self.task, 0)?.remove(&spills, &mut self.chunks)
    }

    pub fn table(&self, table: usize) -> &HeldTable {
        &self.stores[table].table
    }

    /// Keeps a copy from being written before the snapshot of its source is complete.
    pub fn forbid_filling(&mut self, table: usize) {
        self.stores[table].table.is_copy = false;
    }

    pub fn push(&mut self, table: usize, rows: ChangeBatch) -> Result<()> {
        let store = &mut self.stores[table];
        let is_releasable = self.cut == Cut::Whole || self.cut == Cut::Snapshotting && store.table.is_copy;
        if is_releasable && !self.has_requested {
            self.request_ms = self.request_ms.min(self.task.now_ms() + store.table.patience_ms);
        }
        store.push(rows, &mut self.chunks)
    }

    /// Saves all changes. Those before a whole cut are due once its checkpoint, or a later one, is complete.
    pub fn snapshot(&mut self, checkpoint: u64) -> Result<()> {
        self.cut = self.task.snapshots.cut();
        self.chunks.hold();
        let mut items = Vec::new();
        for store in &mut self.stores {
            if self.cut == Cut::Whole || self.cut == Cut::Snapshotting && store.table.is_copy {
                store.seal(checkpoint);
            }
            if let Some(saved) = store.save(self.budget_bytes / LISTED_PART, &mut self.chunks)? {
                encode_value(&saved, items.push_mut(Vec::new()))?;
            }
        }
        self.chunks.freeze();
        let wait_ms = match self.cut {
            Cut::Whole => REQUEST_AGAIN_MS,
            _ => AFTER_PARTIAL_MS,
        };
        (self.request_ms, self.has_requested) = (self.task.now_ms() + wait_ms.max(self.patience_ms()), false);
        self.state
            .iter()
            .try_for_each(|state| state.set_list(LIST, ListMode::Union, "", std::mem::take(&mut items)))
    }

    fn patience_ms(&self) -> i64 {
        self.stores.iter().map(|store| store.table.patience_ms).min().unwrap_or(0)
    }

    pub fn completed(&mut self, checkpoint: u64) {
        self.completed = self.completed.max(checkpoint);
        let waits = |store: &Store| store.has_open() || store.cuts().next_back() > Some(checkpoint);
        if self.cut == Cut::Whole && !self.stores.iter().any(waits) {
            (self.request_ms, self.has_requested) = (i64::MAX, false);
        }
    }

    /// Makes all changes due, since no checkpoint will follow.
    pub fn release_all(&mut self) {
        let last =
            self.stores.iter().filter_map(|store| store.cuts().next_back()).fold(self.completed, u64::max);
        self.stores.iter_mut().for_each(|store| store.seal(last));
        (self.completed, self.request_ms) = (last, i64::MAX);
    }

    /// Requests a checkpoint if it is time to.
    pub fn poll(&mut self, now_ms: i64) {
        if self.request_ms <= now_ms {
            self.task.snapshots.request();
            (self.request_ms, self.has_requested) = (now_ms + REQUEST_AGAIN_MS.max(self.patience_ms()), true);
        }
    }

    pub fn next_deadline_ms(&self) -> i64 {
        self.request_ms
    }

    /// Whether changes are due or being written.
    pub fn has_due(&self) -> bool {
        self.stores.iter().any(|store| store.cuts().next().is_some_and(|cut| cut <= self.completed))
    }

    pub fn is_writing(&self) -> bool {
        self.is_writing
    }

    /// Starts to write what is due, unless nothing is or a write is under way. Returns its checkpoint.
    pub fn begin(&mut self) -> Result<Option<u64>> {
        if self.is_writing || !self.has_due() {
            return Ok(None);
        }
        self.is_writing = true;
        self.stores.iter_mut().try_for_each(|store| store.begin(self.completed, &mut self.chunks))?;
        Ok(Some(self.completed))
    }

    /// Whether the write has changes of a table, whether one may be a delete, and whether they are too many for memory.
    pub fn share(&self, table: usize) -> (bool, bool, bool) {
        let store = &self.stores[table];
        (store.has_due(), store.has_due_deletes(), store.is_due_spilled())
    }

    /// The next rows of the write, which may be none. Each cursor gives the same batches.
    pub fn read(&self, table: usize, cursor: &mut Cursor) -> Result<Option<ChangeBatch>> {
        self.stores[table].read(cursor, &self.chunks)
    }

    /// Ends the write. The sink must have its rows before the next checkpoint can complete.
    pub fn finish(&mut self) -> Result<()> {
        self.is_writing = false;
        self.stores.iter_mut().try_for_each(|store| store.finish(&mut self.chunks))
    }
}
