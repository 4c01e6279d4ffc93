//! The context passed to a function's `open`.

use flott_schema::{Error, Result};

use crate::batch::Record;
use crate::context::{OperatorContext, TaskContext};
use crate::key::Key;
use crate::state::{
    AggregatingState, LargeListState, LargeMapState, ListState, MapState, ReducingState, StateStore,
    StateTtl, ValueState,
};
use crate::time::AggregateFunction;

/// Describes where a function runs and, on a keyed stream, registers its states.
pub struct OpenContext<'a> {
    operator: &'a OperatorContext,
    store: Option<&'a mut StateStore>,
    /// Names of list states.
    pub(super) lists: Vec<String>,
}

impl<'a> OpenContext<'a> {
    /// For a function on a non-keyed stream.
    pub fn plain(operator: &'a OperatorContext) -> Self {
        OpenContext { operator, store: None, lists: Vec::new() }
    }

    /// For a function on a keyed stream.
    pub fn keyed(operator: &'a OperatorContext, store: &'a mut StateStore) -> Self {
        OpenContext { operator, store: Some(store), lists: Vec::new() }
    }

    /// The task: subtask, parallelism, settings.
    pub fn task(&self) -> &TaskContext {
        &self.operator.task
    }

    /// The operator's name.
    pub fn operator_name(&self) -> &str {
        &self.operator.name
    }

    pub(super) fn operator(&self) -> &OperatorContext {
        self.operator
    }

    /// Whether the job starts from a snapshot.
    pub fn is_restored(&self) -> bool {
        self.operator.state.as_ref().is_some_and(|state| state.is_restored())
    }

    fn store(&mut self, name: &str) -> Result<&mut StateStore> {
        let operator = self.operator;
        self.store.as_deref_mut().ok_or_else(|| {
            Error::user(format!(
                "state '{name}' needs a keyed stream, but operator '{}' has none",
                operator.name
            ))
            .with_remedy("call key_by before it")
        })
    }

    /// Registers a value state.
    pub fn value_state<V: Record>(&mut self, name: &str) -> Result<ValueState<V>> {
        ValueState::register(self.store(name)?, name, None)
    }

    /// Registers a value state whose values expire.
    pub fn value_state_with_ttl<V: Record>(&mut self, name: &str, ttl: StateTtl) -> Result<ValueState<V>> {
        ValueState::register(self.store(name)?, name, Some(ttl))
    }

    /// Registers a list state.
    pub fn list_state<V: Record>(&mut self, name: &str) -> Result<ListState<V>> {
        ListState::register(self.store(name)?, name, None)
    }

    /// Registers a list state whose elements expire.
    pub fn list_state_with_ttl<V: Record>(&mut self, name: &str, ttl: StateTtl) -> Result<ListState<V>> {
        ListState::register(self.store(name)?, name, Some(ttl))
    }

    /// Registers a map state.
    pub fn map_state<K: Key, V: Record>(&mut self, name: &str) -> Result<MapState<K, V>> {
        MapState::register(self.store(name)?, name, None)
    }

    /// Registers a map state that may exceed memory for a single key.
    pub fn large_map_state<K: Key, V: Record>(&mut self, name: &str) -> Result<LargeMapState<K, V>> {
        LargeMapState::register(self.store(name)?, name)
    }

    /// Registers a list state that may exceed memory for a single key.
    pub fn large_list_state<V: Record>(&mut self, name: &str) -> Result<LargeListState<V>> {
        LargeListState::register(self.store(name)?, name)
    }

    /// Registers a map state whose entries expire.
    pub fn map_state_with_ttl<K: Key, V: Record>(
        &mut self,
        name: &str,
        ttl: StateTtl,
    ) -> Result<MapState<K, V>> {
        MapState::register(self.store(name)?, name, Some(ttl))
    }

    /// Registers a reducing state.
    pub fn reducing_state<V: Record>(
        &mut self,
        name: &str,
        reduce: fn(&mut V, V),
    ) -> Result<ReducingState<V>> {
        let mut state = ReducingState::new(reduce);
        state.register(self.store(name)?, name, None)?;
        Ok(state)
    }

    /// Registers an aggregating state.
    pub fn aggregating_state<A: AggregateFunction>(
        &mut self,
        name: &str,
        function: A,
    ) -> Result<AggregatingState<A>> {
        let mut state = AggregatingState::new(function);
        state.register(self.store(name)?, name, None)?;
        Ok(state)
    }
}
