//! Maps and lists that may exceed memory for a single key.
//!
//! [`MapState`](super::MapState) and [`ListState`](super::ListState) lend references to all their entries, so
//! they spill only as a whole. These store one row per entry and return copies. A row's key is the stream's key
//! followed by the map key, or by the big-endian list index.

use std::marker::PhantomData;
use std::ops::ControlFlow;

use derive_where::derive_where;
use serde::Serialize;

use flott_schema::{Error, Result};

use super::handles::{KeyedScope, ValueState};
use super::ordered_rows::OrderedRows;
use super::store::StateStore;
use crate::batch::Record;
use crate::codec::{decode_value, encode_value};
use crate::key::Key;
use crate::types::Shape;

/// A map per key that spills entry by entry. Every access serializes, and entries have no time to live.
#[derive(Clone)]
#[derive_where(Default)]
pub struct LargeMapState<MK, V> {
    table: Option<usize>,
    entry: PhantomData<fn() -> (MK, V)>,
}

impl<MK: Key, V: Record> LargeMapState<MK, V> {
    /// Registers the state.
    pub fn register(store: &mut StateStore, name: &str) -> Result<Self> {
        let table = store.register_large(name, Shape::of::<MK>(), &Shape::of::<V>())?;
        Ok(LargeMapState { table: Some(table), entry: PhantomData })
    }

    /// The table, the current key group, and the current key followed by `key`.
    fn locate<'a>(
        &self,
        scope: &'a mut impl KeyedScope,
        key: &impl Serialize,
    ) -> Result<(&'a mut OrderedRows, u16, Vec<u8>)> {
        let table = self
            .table
            .ok_or_else(|| Error::user("a large state is used but was not registered in open()"))?;
        let store = scope.states();
        let (group, mut bytes) =
            store.encoded_key.clone().ok_or_else(|| Error::user("the current key cannot be serialized"))?;
        encode_value(key, &mut bytes)?;
        Ok((&mut store.large[table].1, group, bytes))
    }

    /// A copy of the value of `key`.
    pub fn get(&self, scope: &mut impl KeyedScope, key: &MK) -> Result<Option<V>> {
        let (rows, group, key) = self.locate(scope, key)?;
        rows.get(group, &key)?.map(|value| decode_value(&value)).transpose()
    }

    /// Inserts or replaces an entry.
    pub fn put(&self, scope: &mut impl KeyedScope, key: &MK, value: &V) -> Result<()> {
        let (rows, group, key) = self.locate(scope, key)?;
        let mut bytes = Vec::new();
        encode_value(value, &mut bytes)?;
        rows.set(group, &key, Some(bytes))
    }

    /// Removes an entry, if it exists.
    pub fn remove(&self, scope: &mut impl KeyedScope, key: &MK) -> Result<()> {
        let (rows, group, key) = self.locate(scope, key)?;
        rows.set(group, &key, None)
    }

    /// Visits the entries, in the order of their serialized keys, until `visit` breaks.
    pub fn scan(
        &self,
        scope: &mut impl KeyedScope,
        mut visit: impl FnMut(MK, V) -> ControlFlow<()>,
    ) -> Result<()> {
        let (rows, group, prefix) = self.locate(scope, &())?;
        rows.scan(group, &prefix, &[], |key, value| {
            Ok(visit(decode_value(&key[prefix.len()..])?, decode_value(value)?))
        })
    }

    /// Removes all entries.
    pub fn clear(&self, scope: &mut impl KeyedScope) -> Result<()> {
        let (rows, group, prefix) = self.locate(scope, &())?;
        rows.clear(group, &prefix)
    }
}

/// A list per key that spills element by element; see [`LargeMapState`].
#[derive(Clone)]
#[derive_where(Default)]
pub struct LargeListState<V> {
    elements: LargeMapState<[u8; 8], V>,
    len: ValueState<u64>,
}

impl<V: Record> LargeListState<V> {
    /// Registers the state, and `NAME.length` beside it.
    pub fn register(store: &mut StateStore, name: &str) -> Result<Self> {
        let elements = LargeMapState::register(store, name)?;
        Ok(LargeListState { elements, len: ValueState::register(store, &format!("{name}.length"), None)? })
    }

    /// The number of elements.
    pub fn len(&self, scope: &mut impl KeyedScope) -> u64 {
        self.len.get_cloned(scope).unwrap_or(0)
    }

    /// Whether there are no elements.
    pub fn is_empty(&self, scope: &mut impl KeyedScope) -> bool {
        self.len(scope) == 0
    }

    /// Appends an element.
    pub fn add(&self, scope: &mut impl KeyedScope, value: &V) -> Result<()> {
        let len = self.len(scope);
        self.elements.put(scope, &len.to_be_bytes(), value)?;
        self.len.set(scope, len + 1);
        Ok(())
    }

    /// A copy of the element at `index`.
    pub fn get(&self, scope: &mut impl KeyedScope, index: u64) -> Result<Option<V>> {
        self.elements.get(scope, &index.to_be_bytes())
    }

    /// Visits the elements in order, until `visit` breaks.
    pub fn scan(
        &self,
        scope: &mut impl KeyedScope,
        mut visit: impl FnMut(V) -> ControlFlow<()>,
    ) -> Result<()> {
        self.elements.scan(scope, |_, value| visit(value))
    }

    /// Removes all elements.
    pub fn clear(&self, scope: &mut impl KeyedScope) -> Result<()> {
        let len = self.len.take(scope).unwrap_or(0);
        (0..len).try_for_each(|index| self.elements.remove(scope, &index.to_be_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::rc::Rc;

    use super::*;
    use crate::context::{OperatorContext, Settings, TaskContext};
    use crate::harness::memory::{MemoryKind, MemoryState};
    use crate::key::stable_hash;
    use crate::snapshot::Snapshots;
    use crate::state::KeyedState;

    fn open(state: &Rc<MemoryState>) -> (KeyedState<String>, LargeMapState<u8, u64>, LargeListState<u64>) {
        let mut task = TaskContext::new("job", "vertex", 0, 1, 2, Settings::default());
        task.snapshots = Snapshots::new(state.clone(), false);
        let mut keyed = KeyedState::default();
        keyed.attach(&OperatorContext::new(Rc::new(task), "operator", "uid"), "").unwrap();
        let map = LargeMapState::register(keyed.store(), "map").unwrap();
        let list = LargeListState::register(keyed.store(), "list").unwrap();
        assert!(keyed.store().refuse_large("this").unwrap_err().to_string().contains("state 'map'"));
        keyed.restore().unwrap();
        (keyed, map, list)
    }

    #[test]
    fn large_states_match_a_model_across_spills_and_changes_of_backend() {
        let kinds = [MemoryKind::Fetching { budget_bytes: 8_000 }, MemoryKind::AllRows, MemoryKind::Changes];
        let mut state = MemoryState::new(kinds[0], 0, 1, 2);
        let (mut keyed, mut map, mut list) = open(&state);
        let mut model: [(BTreeMap<u8, u64>, Vec<u64>); 3] = Default::default();
        let mut spilled = 0;
        for step in 1..6_000u64 {
            let [key, entry, action, ..] = stable_hash(&stable_hash(&step)).to_le_bytes();
            let ((entries, elements), entry) = (&mut model[usize::from(key % 3)], entry % 40);
            let key = "k".repeat(usize::from(key % 3));
            let slot = keyed.enter(stable_hash(&key), &key);
            let store = keyed.store();
            assert_eq!(map.get(store, &entry).unwrap(), entries.get(&entry).copied());
            match action {
                0..2 => map.clear(store).map(|()| entries.clear()),
                2..4 => list.clear(store).map(|()| elements.clear()),
                4..60 => map.remove(store, &entry).map(|()| _ = entries.remove(&entry)),
                60..180 => map.put(store, &entry, &step).map(|()| _ = entries.insert(entry, step)),
                _ => list.add(store, &step).map(|()| elements.push(step)),
            }
            .unwrap();
            let (mut entries, mut elements) = (entries.iter(), elements.iter());
            map.scan(store, |key, value| {
                assert_eq!(Some((&key, &value)), entries.next());
                ControlFlow::Continue(())
            })
            .unwrap();
            list.scan(store, |value| {
                assert_eq!(Some(&value), elements.next());
                ControlFlow::Continue(())
            })
            .unwrap();
            assert_eq!((entries.next(), elements.next()), (None, None));
            keyed.leave(slot);
            keyed.end();
            if step % 100 == 0 {
                state.begin(step);
                keyed.freeze();
                while !keyed.drain(usize::MAX) {}
            }
            if step % 500 == 0 {
                spilled += state.fetched_and_written().1;
                let snapshot = state.snapshot(step).unwrap();
                state = MemoryState::restored_from(&[snapshot], kinds[step as usize / 500 % 3], 0, 1, 2);
                (keyed, map, list) = open(&state);
            }
        }
        assert!(spilled > 500, "{spilled} rows");
    }
}
