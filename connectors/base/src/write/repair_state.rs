//! The [`RetryRepair`] of a task, which its thread works on and its snapshots hold.

use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use flott_dataflow::columnar::{ChangeBatch, KeyColumn, key_hashes};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::key::stable_hash;
use flott_dataflow::snapshot::{ListMode, StateBackend};
use flott_schema::key_group::key_group_of;
use flott_schema::{Error, Result};
use fragile::Sticky;

use super::UpsertSink;
use super::repair::RetryRepair;

const LIST: &str = "retry-repair.1";

#[derive(Clone)]
pub struct SharedRepair(Arc<Mutex<RetryRepair>>);

impl SharedRepair {
    /// Unless the server cannot accept a request after its retry.
    pub fn of(sink: &UpsertSink) -> Option<Self> {
        let key = sink.destination.repair_key(&sink.key).filter(|key| !key.is_empty())?;
        Some(SharedRepair(Arc::new(Mutex::new(RetryRepair::new(key)))))
    }

    pub fn lock(&self) -> MutexGuard<'_, RetryRepair> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub fn now_ms() -> i64 {
    UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64)
}

pub struct RepairState {
    repair: SharedRepair,
    /// The public `Writer` is `Send`, `Sync` and unwind safe, and the backend is none of these.
    state: AssertUnwindSafe<Sticky<Rc<dyn StateBackend>>>,
    /// In a job with other operators, the newer changes of a kept row may go through another sink.
    writer: u64,
}

impl RepairState {
    /// Restores the repair. The sink's input is partitioned by the columns `routed_by`.
    pub fn open(
        repair: SharedRepair,
        sink: &UpsertSink,
        routed_by: &[usize],
        ctx: &OperatorContext,
    ) -> Result<Option<Self>> {
        let (Some(state), task) = (ctx.state.clone(), &ctx.task) else { return Ok(None) };
        let columns = Vec::from_iter(sink.columns.iter().map(|column| (&column.name, column.ty.to_string())));
        let operators = task.operators_digest.to_be_bytes();
        let writer =
            stable_hash(&(&operators[..], sink.destination.describe(), columns, routed_by, &sink.key));
        let key = Vec::from_iter(routed_by.iter().map(|at| KeyColumn::Nullable(*at)));
        let own = |rows: &ChangeBatch| {
            let mut hashes = Vec::new();
            key_hashes(rows, &key, &mut hashes)?;
            let is_own = |hash| task.key_groups().contains(key_group_of(hash, task.max_parallelism));
            rows.take(
                hashes.into_iter().zip(0..).filter(|(hash, _)| is_own(*hash)).map(|(_, row)| row).collect(),
            )
        };
        for item in state.list(LIST)? {
            repair.lock().restore(&item, (writer, now_ms()), own)?;
        }
        Ok(Some(RepairState { repair, state: AssertUnwindSafe(Sticky::new(state)), writer }))
    }

    pub fn save(&self) -> Result<()> {
        let item = self.repair.lock().save(self.writer)?;
        let save =
            |state: &Rc<dyn StateBackend>| state.set_list(LIST, ListMode::Union, "", Vec::from_iter(item));
        self.state.try_with(save).map_err(|_| {
            Error::user("a sink's writer was asked for its snapshot on another thread than its task's")
                .with_remedy("call snapshot on the thread that made the writer")
        })?
    }
}
