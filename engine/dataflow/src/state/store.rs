//! The typed tables of one operator's keyed states, by key slot.

use std::rc::Rc;

use flott_schema::{Error, Result};

use super::columns::{Cell, StateTable};
use super::epochs::Epochs;
use super::ordered_rows::OrderedRows;
use crate::snapshot::{StateBackend, TableId, TableSpec};
use crate::types::Shape;

/// Number of key slots checked for expired state after each batch, per table.
const CLEANED_PER_BATCH: usize = 64;

/// Name prefixes reserved for an operator's other tables and lists; see `keyed_snapshot`,
/// [`crate::operators::list_state`] and [`crate::operators::broadcast`].
const RESERVED: [&str; 4] = ["event-timers", "processing-timers", "operator.", "broadcast."];

/// All keyed states of an operator. A key has a slot, a small number; each state is a column indexed by it.
#[derive(Default)]
pub struct StateStore {
    pub(super) tables: Vec<Column>,
    /// Large maps and lists, by name.
    pub(super) large: Vec<(String, OrderedRows)>,
    /// The key group and bytes of the current key. Kept only if there are large states.
    pub(super) encoded_key: Option<(u16, Vec<u8>)>,
    pub(super) registry: Option<Registry>,
    pub(super) epochs: Epochs,
    /// Per slot: the number of states and timers of the key. A key without any is removed.
    pub(super) references: Vec<u32>,
    /// The slot of the current key.
    slot: usize,
    /// Processing time, for time to live.
    now_ms: i64,
    /// Whether the backend expires rows by that time.
    rows_expire: bool,
    cursor: usize,
}

/// A registered state.
pub(super) struct Column {
    name: String,
    pub table: Box<dyn StateTable>,
    /// The table's id in snapshots.
    pub id: Option<TableId>,
}

impl Column {
    /// Finds the frozen cells in `from..until`, up to `limit` rows, and marks them as copied. Returns the
    /// slot to resume at.
    pub fn take_frozen(
        &mut self,
        epochs: Epochs,
        from: usize,
        until: usize,
        limit: usize,
        slots: &mut Vec<u32>,
    ) -> usize {
        let mut slot = from;
        loop {
            let marks = &self.table.marks()[slot..until];
            let Some(clean) = marks.iter().position(|mark| epochs.is_frozen(*mark)) else { return until };
            slot += clean;
            if slots.len() == limit {
                return slot;
            }
            let empty = self.table.is_empty(slot);
            let mark = &mut self.table.marks()[slot];
            if !empty {
                epochs.copied(mark);
                slots.push(slot as u32);
            } else {
                if epochs.is_stored(*mark) {
                    slots.push(slot as u32);
                }
                epochs.told_gone(mark);
            }
            slot += 1;
        }
    }

    /// The slots among `slots` whose row in the backend is stale.
    pub fn dirty(&mut self, epochs: Epochs, slots: &[u32]) -> Vec<u32> {
        let dirty = slots.iter().copied().filter(|slot| {
            let mark = self.table.marks()[*slot as usize];
            !epochs.is_clean(mark) && (epochs.is_stored(mark) || !self.table.is_empty(*slot as usize))
        });
        dirty.collect()
    }
}

/// Where states are registered for snapshots.
pub(super) struct Registry {
    pub state: Rc<dyn StateBackend>,
    /// Prefix of each state's name.
    pub scope: &'static str,
    pub key_shape: Shape,
    /// The key group of a row whose key starts with the stream's key.
    pub group_of: Box<dyn Fn(&[u8]) -> Result<u16>>,
}

impl StateStore {
    fn check_name(&self, name: &str) -> Result<()> {
        if self.tables.iter().any(|other| other.name == name)
            || self.large.iter().any(|(other, _)| other == name)
        {
            return Err(Error::user(format!("state '{name}' is registered twice in one operator"))
                .with_remedy("give each state its own name"));
        }
        if RESERVED.iter().any(|reserved| name.starts_with(reserved)) {
            return Err(Error::user(format!(
                "state '{name}' has a reserved prefix; its name must not start with {}",
                RESERVED.join(", ")
            )));
        }
        Ok(())
    }

    /// Refuses large states in an operator that visits all keys: their keys are not in memory.
    pub(crate) fn refuse_large(&self, operator: &str) -> Result<()> {
        self.large.first().map_or(Ok(()), |(name, _)| {
            Err(Error::user(format!("state '{name}': {operator} cannot have a large map or list"))
                .with_remedy("use `map_state` or `list_state`"))
        })
    }

    /// Registers a state with one row per key and subkey.
    pub(super) fn register_large(&mut self, name: &str, subkey: Shape, value: &Shape) -> Result<usize> {
        self.check_name(name)?;
        let rows = match &self.registry {
            Some(Registry { state, scope, key_shape, group_of }) => {
                let spec = TableSpec {
                    name: format!("{scope}{name}"),
                    holds: "entries",
                    key_type: Shape::Tuple(vec![key_shape.clone(), subkey]).canonical_text(),
                    value_type: value.canonical_text(),
                };
                OrderedRows::open(state.clone(), spec, group_of)?
            }
            None => OrderedRows::default(),
        };
        self.large.push((name.into(), rows));
        Ok(self.large.len() - 1)
    }

    /// Registers a state; names are unique within an operator.
    pub(super) fn register(&mut self, name: &str, table: Box<dyn StateTable>) -> Result<u32> {
        self.check_name(name)?;
        let spec = |registry: &Registry| TableSpec {
            name: format!("{}{name}", registry.scope),
            holds: table.holds(),
            key_type: registry.key_shape.canonical_text(),
            value_type: table.value_type(),
        };
        let id = match &self.registry {
            Some(registry) => {
                let id = registry.state.table(spec(registry))?;
                if let Some(life_ms) = table.row_life_ms() {
                    registry.state.rows_expire(id, life_ms);
                    self.rows_expire = true;
                }
                Some(id)
            }
            None => None,
        };
        let mut column = Column { name: name.to_string(), table, id };
        column.table.grow(self.references.len(), self.epochs);
        self.tables.push(column);
        Ok(self.tables.len() as u32 - 1)
    }

    /// The typed table of a handle, with the current slot, its references, and the time.
    #[inline]
    pub(super) fn table<T: 'static>(&mut self, index: u32) -> Cell<'_, T> {
        let column = &mut self.tables[index as usize];
        Cell {
            table: column
                .table
                .as_any()
                .downcast_mut()
                .expect("a handle belongs to the table it was registered with"),
            slot: self.slot,
            references: &mut self.references[self.slot],
            now_ms: self.now_ms,
            epochs: self.epochs,
        }
    }

    /// Processing time.
    pub(super) fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// Makes `slot` the current key's.
    #[inline]
    pub(super) fn enter(&mut self, slot: usize) {
        self.slot = slot;
    }

    pub(super) fn set_now_ms(&mut self, now_ms: i64) {
        let registry = self.registry.as_ref().filter(|_| self.rows_expire && now_ms != self.now_ms);
        if let Some(registry) = registry {
            registry.state.set_time(now_ms);
        }
        self.now_ms = now_ms;
    }

    pub(super) fn grow(&mut self, slots: usize) {
        self.references.resize(slots, 0);
        for column in &mut self.tables {
            column.table.grow(slots, self.epochs);
        }
    }

    /// The slot capacity.
    pub(super) fn slots(&self) -> usize {
        self.references.len()
    }

    #[inline]
    pub(super) fn references(&mut self, slot: usize) -> &mut u32 {
        &mut self.references[slot]
    }

    /// Fills an empty cell from the backend's row.
    pub(super) fn restore(&mut self, column: usize, slot: usize, stored: &[u8], now_ms: i64) -> Result<()> {
        let table = &mut self.tables[column].table;
        let begins = table.restore(slot, stored, now_ms)?;
        self.references[slot] += u32::from(!table.is_empty(slot));
        let mark = &mut table.marks()[slot];
        *mark = self.epochs.stored();
        if begins {
            // Write the new timestamp back, or the TTL would restart on the next restore.
            self.epochs.dirty(mark);
        }
        Ok(())
    }

    /// Whether a key without states still has rows to delete in the backend.
    pub(super) fn is_stored(&mut self, slot: usize) -> bool {
        let epochs = self.epochs;
        epochs.wants_changes()
            && self.tables.iter_mut().any(|column| epochs.is_stored(column.table.marks()[slot]))
    }

    /// Whether a slot's key has timers, that is, more references than states.
    pub(super) fn has_timers(&self, slot: usize) -> bool {
        let states = self.tables.iter().filter(|column| !column.table.is_empty(slot)).count();
        self.references[slot] as usize > states
    }

    /// Empties the cells of a slot whose key is evicted.
    pub(super) fn forget(&mut self, slot: usize) {
        self.references[slot] = 0;
        for column in &mut self.tables {
            column.table.forget(slot);
        }
    }

    /// Marks the slot as free.
    pub(super) fn free(&mut self, slot: usize) {
        if !self.epochs.is_tracked() {
            return;
        }
        for column in &mut self.tables {
            self.epochs.blank(&mut column.table.marks()[slot]);
        }
    }

    /// Cleans expired state from a few slots; appends those left empty to `emptied`.
    pub(super) fn clean_some(&mut self, emptied: &mut Vec<usize>) {
        let slots = self.references.len();
        if slots == 0 || !self.tables.iter().any(|column| column.table.has_ttl()) {
            return;
        }
        for _ in 0..CLEANED_PER_BATCH.min(slots) {
            self.cursor = (self.cursor + 1) % slots;
            if self.references[self.cursor] == 0 {
                continue;
            }
            for column in &mut self.tables {
                let gone = column.table.clean(self.cursor, self.now_ms, self.epochs);
                self.references[self.cursor] -= gone;
            }
            if self.references[self.cursor] == 0 {
                emptied.push(self.cursor);
            }
        }
    }
}
