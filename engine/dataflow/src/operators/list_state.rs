//! Operator list state, scoped to a task instead of a key (Flink's `CheckpointedFunction`).

use std::marker::PhantomData;
use std::sync::Arc;

use derive_where::derive_where;
use flott_schema::{Error, Result};

use crate::batch::Record;
use crate::codec::{decode_value, encode_value};
use crate::context::OperatorContext;
use crate::element::Barrier;
use crate::operators::open::OpenContext;
use crate::snapshot::{ListMode, SnapshotKind};
use crate::types::Shape;

/// Prefix of list names in snapshots, to keep them apart from keyed states.
const PREFIX: &str = "operator.";

/// A function's list state, registered in `open` with [`OpenContext::operator_list_state`] or
/// [`OpenContext::union_list_state`]. The function reads the restored items in `open` and sets the items in
/// `snapshot`; a list that is not set is empty in that snapshot.
#[derive_where(Clone)]
pub struct ListStateHandle<T> {
    name: Arc<str>,
    mode: ListMode,
    items: PhantomData<fn() -> T>,
}

impl<T> Default for ListStateHandle<T> {
    fn default() -> Self {
        ListStateHandle { name: "".into(), mode: ListMode::Split, items: PhantomData }
    }
}

impl<T: Record> ListStateHandle<T> {
    fn new(name: &str, mode: ListMode) -> Self {
        ListStateHandle { name: format!("{PREFIX}{name}").into(), mode, items: PhantomData }
    }

    /// Declares the state to the backend, even if the function never reads the restored items.
    fn declare(&self, operator: &OperatorContext) -> Result<()> {
        match &operator.state {
            Some(state) if !state.is_restored() => {
                state.list_as(&self.name, &Shape::of::<T>().canonical_text()).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// This task's restored items; empty if it does not start from a snapshot.
    pub fn restored(&self, ctx: &OpenContext<'_>) -> Result<Vec<T>> {
        let Some(state) = &ctx.operator().state else { return Ok(Vec::new()) };
        let item_type = Shape::of::<T>().canonical_text();
        state.list_as(&self.name, &item_type)?.iter().map(|item| decode_value(item)).collect()
    }

    /// Sets the items for the current snapshot. Call it once per snapshot.
    pub fn set<'a>(
        &self,
        ctx: &mut SnapshotContext<'_>,
        items: impl IntoIterator<Item = &'a T>,
    ) -> Result<()> {
        if self.name.is_empty() {
            return Err(Error::user("a list state is set but was not registered in open()"));
        }
        let encode = |item: &T| {
            let mut bytes = Vec::new();
            encode_value(item, &mut bytes).map(|()| bytes)
        };
        let items = items.into_iter().map(encode).collect::<Result<Vec<_>>>()?;
        let Some(state) = &ctx.operator.state else { return Ok(()) };
        state.set_list(&self.name, self.mode, &Shape::of::<T>().canonical_text(), items)
    }
}

/// A function's context during a snapshot.
pub struct SnapshotContext<'a> {
    operator: &'a OperatorContext,
    barrier: &'a Barrier,
}

impl<'a> SnapshotContext<'a> {
    /// For the snapshot of a barrier.
    pub fn new(operator: &'a OperatorContext, barrier: &'a Barrier) -> Self {
        SnapshotContext { operator, barrier }
    }

    /// The id of the snapshot, which grows over the life of the job.
    pub fn checkpoint(&self) -> u64 {
        self.barrier.checkpoint
    }

    /// When the snapshot was triggered, in epoch milliseconds.
    pub fn timestamp_ms(&self) -> i64 {
        self.barrier.timestamp_ms
    }

    /// Whether it is a checkpoint or a savepoint.
    pub fn kind(&self) -> SnapshotKind {
        self.barrier.kind
    }
}

impl OpenContext<'_> {
    /// Registers an operator list state. On restore, the items are split evenly among the tasks. The function
    /// sets the items in its `snapshot`.
    pub fn operator_list_state<T: Record>(&mut self, name: &str) -> Result<ListStateHandle<T>> {
        self.list_of_mode(name, ListMode::Split)
    }

    /// Like `operator_list_state`, but on restore each task gets the items of all tasks.
    pub fn union_list_state<T: Record>(&mut self, name: &str) -> Result<ListStateHandle<T>> {
        self.list_of_mode(name, ListMode::Union)
    }

    fn list_of_mode<T: Record>(&mut self, name: &str, mode: ListMode) -> Result<ListStateHandle<T>> {
        if self.lists.iter().any(|other| other == name) {
            return Err(Error::user(format!(
                "list state '{name}' is registered twice in operator '{}'",
                self.operator().name
            ))
            .with_remedy("give each state its own name"));
        }
        self.lists.push(name.to_string());
        let handle = ListStateHandle::new(name, mode);
        handle.declare(self.operator())?;
        Ok(handle)
    }
}

#[cfg(test)]
mod tests;
