//! Decides when held changes are due, and asks for the checkpoints that make them so.

use std::rc::Rc;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, TaskContext};
use flott_dataflow::cut::Cut;
use flott_dataflow::element::Barrier;
use flott_dataflow::notices;
use flott_dataflow::snapshot::{AfterBarrier, ListMode, StateBackend, TableSpec};
use flott_dataflow::state::OrderedRows;
use flott_schema::{Error, ErrorCode, Result};

use super::late::{Phase, RestoreRepair};
use super::store::{Cursor, Saved, Store};
use super::table::HeldTable;

/// The names of the lists and of the table in snapshots.
const LIST: &str = "held-changes.1";
/// The two stores of a [`RestoreRepair`], with items like those of [`LIST`], and the start of its schedule.
const SUSPECTS: &str = "held-suspects.1";
const KEPT: &str = "held-repair.1";
const REPAIR_START: &str = "held-repair-start.1";
/// Has an empty item if the task may send held changes before its next snapshot.
const SENDING: &str = "held-sending.1";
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
    /// Of the first table.
    repair: Option<RestoreRepair>,
    /// The first checkpoint that can commit what a transactional sink has got. `u64::MAX` until its barrier comes.
    commits_with: Option<u64>,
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
            repair: None,
            commits_with: None,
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
        held.restore_repair(&**state)?;
        Ok(held)
    }

    fn restore_repair(&mut self, state: &dyn StateBackend) -> Result<()> {
        let (was_sending, keys, kept) =
            (!state.list(SENDING)?.is_empty(), state.list(SUSPECTS)?, state.list(KEPT)?);
        let starts =
            state.list(REPAIR_START)?.iter().map(|item| decode_value(item)).collect::<Result<Vec<i64>>>()?;
        let Some(held) = self.stores.first().filter(|_| was_sending || !keys.is_empty() || !kept.is_empty())
        else {
            return Ok(());
        };
        let mut restored = |name: &str, items: Vec<Vec<u8>>| -> Result<Store> {
            let table = HeldTable {
                uid: format!("{}/{name}", held.table.uid),
                takes_upserts: true,
                ..held.table.clone()
            };
            let mut store = Store::new(table, &self.task, self.budget_bytes)?;
            for item in items {
                // A repeat must not write nulls into new columns.
                match decode_value(&item)? {
                    saved if store.is_like(&saved) => store.restore(saved)?,
                    Saved { spills, .. } => store.remove(&spills, &mut self.chunks)?,
                }
            }
            Ok(store)
        };
        let mut stores = [restored("suspects", keys)?, restored("repair", kept)?];
        // Changes that do not come through here would outdate what is kept.
        if !self.task.snapshots.last_commit_waits() || !held.table.needs_repair {
            return stores.iter_mut().try_for_each(|store| store.clear(&mut self.chunks));
        }
        self.repair =
            RestoreRepair::new(held, was_sending, stores, starts.into_iter().max(), &mut self.chunks)?;
        Ok(())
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
        self.repair.iter_mut().try_for_each(|repair| repair.note(&rows))?;
        store.push(rows, &mut self.chunks)
    }

    /// Saves all changes. Those before a whole cut are due once its checkpoint, or a later one, is complete.
    pub fn snapshot(&mut self, &Barrier { checkpoint, kind, after, .. }: &Barrier) -> Result<()> {
        self.cut = self.task.snapshots.cut();
        self.commits_with = self.commits_with.map(|first| first.min(checkpoint));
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
        // The job may end for good, and its savepoint be restored at any time. A rescale takes a checkpoint.
        let is_last = after == AfterBarrier::Drain || after.stops() && kind.is_savepoint();
        if let Some(mut repair) = self.repair.take_if(|_| is_last) {
            repair.clear(&mut self.chunks)?;
        }
        let [mut keys, mut kept, mut start] = [(); 3].map(|()| Vec::new());
        if let Some(repair) = &mut self.repair {
            for (store, items) in [(&mut repair.keys, &mut keys), (&mut repair.kept, &mut kept)] {
                if let Some(saved) = store.save(self.budget_bytes / LISTED_PART, &mut self.chunks)? {
                    encode_value(&saved, items.push_mut(Vec::new()))?;
                }
            }
            repair
                .start_ms
                .iter()
                .try_for_each(|start_ms| encode_value(start_ms, start.push_mut(Vec::new())))?;
        }
        // A task that stops waits for its requests. Until the restored changes are written, only they name the suspects.
        let sends =
            self.stores.iter().any(|store| store.table.needs_repair) && self.has_cuts() && !after.stops()
                || self.repair.as_ref().is_some_and(|repair| matches!(repair.phase, Phase::Restored));
        let sending = Vec::from_iter(sends.then(Vec::new));
        self.chunks.freeze();
        let wait_ms = match self.cut {
            Cut::Whole => REQUEST_AGAIN_MS,
            _ => AFTER_PARTIAL_MS,
        };
        (self.request_ms, self.has_requested) = (self.task.now_ms() + wait_ms.max(self.patience_ms()), false);
        let Some(state) = &self.state else { return Ok(()) };
        let lists =
            [(LIST, items), (SUSPECTS, keys), (KEPT, kept), (REPAIR_START, start), (SENDING, sending)];
        lists.into_iter().try_for_each(|(name, items)| state.set_list(name, ListMode::Union, "", items))
    }

    /// Whether changes may go to the sink before the next barrier.
    pub fn has_cuts(&self) -> bool {
        self.stores.iter().any(|store| store.cuts().next().is_some())
    }

    fn patience_ms(&self) -> i64 {
        self.stores.iter().map(|store| store.table.patience_ms).min().unwrap_or(0)
    }

    pub fn completed(&mut self, checkpoint: u64) {
        self.completed = self.completed.max(checkpoint);
        let waits = |store: &Store| store.has_open() || store.cuts().next_back() > Some(checkpoint);
        self.commits_with.take_if(|first| *first <= checkpoint);
        if self.cut == Cut::Whole && !self.stores.iter().any(waits) && self.commits_with.is_none() {
            (self.request_ms, self.has_requested) = (i64::MAX, false);
        }
    }

    /// Makes all changes due, since no checkpoint will follow.
    pub fn release_all(&mut self) {
        let last =
            self.stores.iter().filter_map(|store| store.cuts().next_back()).fold(self.completed, u64::max);
        self.stores.iter_mut().for_each(|store| store.seal(last));
        (self.completed, self.request_ms) = (last, i64::MAX);
        self.repair.iter_mut().for_each(RestoreRepair::end);
    }

    /// Requests a checkpoint, or makes a repair due, if it is time to.
    pub fn poll(&mut self, now_ms: i64) {
        self.repair.iter_mut().for_each(|repair| repair.poll(now_ms));
        if self.request_ms <= now_ms {
            self.task.snapshots.request();
            (self.request_ms, self.has_requested) = (now_ms + REQUEST_AGAIN_MS.max(self.patience_ms()), true);
        }
    }

    pub fn next_deadline_ms(&self) -> i64 {
        self.repair.iter().map(RestoreRepair::next_deadline_ms).fold(self.request_ms, i64::min)
    }

    /// Whether changes are due or being written.
    pub fn has_due(&self) -> bool {
        self.has_due_cut()
            || self
                .repair
                .as_ref()
                .is_some_and(|repair| matches!(repair.phase, Phase::Due(_) | Phase::Writing(_)))
    }

    fn has_due_cut(&self) -> bool {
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
        match &mut self.repair {
            Some(repair) if matches!(repair.phase, Phase::Due(_)) => repair.begin(&mut self.chunks)?,
            _ => {
                self.stores.iter_mut().try_for_each(|store| store.begin(self.completed, &mut self.chunks))?
            }
        }
        Ok(Some(self.completed))
    }

    /// Whether the write has changes of a table, whether one may be a delete, and whether they are too many for memory.
    pub fn share(&self, table: usize) -> (bool, bool, bool) {
        let store = &self.stores[table];
        (store.has_due(), store.has_due_deletes(), store.is_due_spilled())
    }

    /// The next rows of the write, which may be none. Each cursor gives the same batches.
    pub fn read(&self, table: usize, cursor: &mut Cursor) -> Result<Option<ChangeBatch>> {
        match &self.repair {
            Some(RestoreRepair { kept, phase: Phase::Writing(_), .. }) => kept.read(cursor, &self.chunks),
            _ => self.stores[table].read(cursor, &self.chunks),
        }
    }

    /// Must get all that is read of a table that needs repair.
    pub(super) fn record_sent(&mut self, rows: &ChangeBatch) -> Result<()> {
        self.repair.iter_mut().try_for_each(|repair| repair.keep(rows, &mut self.chunks))
    }

    /// Ends the write. The sink must have its rows before the next checkpoint can complete.
    pub fn finish(&mut self) -> Result<()> {
        self.is_writing = false;
        if let Some(repair) = &mut self.repair
            && !repair.finish(&mut self.chunks)?
        {
            self.repair = None;
        }
        if self.stores.iter().any(|store| store.table.is_transactional) {
            self.commits_with = Some(u64::MAX);
            self.request_ms = self.request_ms.min(self.task.now_ms() + self.patience_ms());
        }
        self.stores.iter_mut().try_for_each(|store| store.finish(&mut self.chunks))
    }
}
