//! Encoded rows in key order, for collections that one key could not hold in memory.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};
use std::rc::Rc;

use flott_schema::Result;
use flott_schema::key_group::KeyGroupRange;

use super::rows::{TypedRows, Written};
use crate::snapshot::{FrozenRows, ScanRange, StateBackend, TableId, TableSpec};

/// The write buffer takes this share of the operator's budget. The cap bounds the copy at a barrier.
const BUFFER_SHARE: usize = 8;
const BUFFER_BYTES_MAX: usize = 8 << 20;
/// Tree and allocator overhead of a buffered row.
const ROW_BYTES: usize = 112;
/// Rows that `clear` deletes per scan.
const CLEARED_AT_ONCE: usize = if cfg!(test) { 3 } else { 4096 };

/// A key with its big-endian key group in front, and a value or a tombstone.
type BufferedRow = (Vec<u8>, Option<Vec<u8>>);

/// A sorted write buffer in front of a backend table. It holds all rows if the backend cannot fetch.
#[derive(Default)]
pub struct OrderedRows {
    backend: Option<(Rc<dyn StateBackend>, TableId)>,
    buffer: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    buffer_bytes: usize,
    /// Whether the backend may have rows that the buffer lacks.
    is_partial: bool,
    is_held: bool,
    /// Deleted since the last barrier, for a backend that takes changes but cannot fetch.
    deleted: Vec<BufferedRow>,
}

fn grouped(key_group: u16, key: &[u8]) -> Vec<u8> {
    [&key_group.to_be_bytes(), key].concat()
}

fn frozen(rows: Vec<BufferedRow>) -> Box<dyn FrozenRows> {
    TypedRows::boxed(rows, |(key, value): &BufferedRow, key_bytes, value_bytes| {
        key_bytes.extend_from_slice(&key[2..]);
        value_bytes.extend_from_slice(value.as_deref().unwrap_or_default());
        Ok((u16::from_be_bytes([key[0], key[1]]), if value.is_some() { Written::Row } else { Written::Gone }))
    })
}

impl OrderedRows {
    /// Registers the table. `group_of` returns the key group of a restored key.
    pub fn open(
        state: Rc<dyn StateBackend>,
        spec: TableSpec,
        mut group_of: impl FnMut(&[u8]) -> Result<u16>,
    ) -> Result<Self> {
        let table = state.table(spec)?;
        let mut rows =
            OrderedRows { is_partial: state.can_fetch() && state.is_restored(), ..Self::default() };
        if !state.can_fetch() {
            state.load(table, &mut |key, value| rows.set(group_of(key)?, key, Some(value.to_vec())))?;
        }
        rows.backend = Some((state, table));
        Ok(rows)
    }

    /// The value of a key.
    pub fn get(&self, key_group: u16, key: &[u8]) -> Result<Option<Vec<u8>>> {
        if let Some(value) = self.buffer.get(&grouped(key_group, key)) {
            return Ok(value.clone());
        }
        let mut found = None;
        if let Some((state, table)) = self.backend.as_ref().filter(|_| self.is_partial) {
            state.fetch(*table, &[(key_group, key)], &mut |_, value| {
                found = Some(value.to_vec());
                Ok(())
            })?;
        }
        Ok(found)
    }

    /// Writes a row, or deletes it.
    pub fn set(&mut self, key_group: u16, key: &[u8], value: Option<Vec<u8>>) -> Result<()> {
        let bytes = |value: &Option<Vec<u8>>| ROW_BYTES + key.len() + value.as_ref().map_or(0, Vec::capacity);
        let key = grouped(key_group, key);
        let old = if value.is_some() || self.is_partial {
            self.buffer_bytes += bytes(&value);
            self.buffer.insert(key, value)
        } else {
            if self.backend.as_ref().is_some_and(|(state, _)| state.wants_changes() && !state.can_fetch()) {
                self.deleted.push((key.clone(), None));
            }
            self.buffer.remove(&key)
        };
        self.buffer_bytes -= old.as_ref().map_or(0, bytes);
        if let Some((state, table)) = self.backend.clone()
            && state.can_fetch()
            && !self.is_held
            && self.buffer_bytes > BUFFER_BYTES_MAX.min(state.budget_bytes() / BUFFER_SHARE)
        {
            state.write(table, self.take_buffer())?;
        }
        Ok(())
    }

    fn take_buffer(&mut self) -> Box<dyn FrozenRows> {
        self.is_partial |= !self.buffer.is_empty();
        self.buffer_bytes = 0;
        frozen(std::mem::take(&mut self.buffer).into_iter().collect())
    }

    /// Visits the rows whose keys start with `prefix`, in order, from the key `from` on.
    pub fn scan(
        &self,
        key_group: u16,
        prefix: &[u8],
        from: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let (from, within) = (from.max(prefix), grouped(key_group, prefix));
        let buffered = self.buffer.range((Bound::Included(grouped(key_group, from)), Bound::Unbounded));
        let buffered = buffered.take_while(|(key, _)| key.starts_with(&within));
        let mut buffered = buffered.map(|(key, value)| (&key[2..], value.as_deref())).peekable();
        let mut stops = |(key, value): (&[u8], Option<&[u8]>)| match value {
            Some(value) => visit(key, value).map(|flow| flow.is_break()),
            None => Ok(false),
        };
        if let Some((state, table)) = self.backend.as_ref().filter(|_| self.is_partial) {
            let groups = KeyGroupRange { start: key_group.into(), end: u32::from(key_group) + 1 };
            let range = ScanRange { from: from.to_vec(), ..ScanRange::of_prefix(groups, prefix.to_vec()) };
            let stopped = state.scan(*table, &range, None, &mut |_, key, value| {
                while let Some(row) = buffered.next_if(|(other, _)| *other < key) {
                    if stops(row)? {
                        return Ok(ControlFlow::Break(()));
                    }
                }
                let row = buffered.next_if(|(other, _)| *other == key).unwrap_or((key, Some(value)));
                Ok(if stops(row)? { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })?;
            if stopped.is_some() {
                return Ok(());
            }
        }
        for row in buffered {
            if stops(row)? {
                break;
            }
        }
        Ok(())
    }

    /// Deletes the rows whose keys start with `prefix`.
    pub fn clear(&mut self, key_group: u16, prefix: &[u8]) -> Result<()> {
        let mut from = Vec::new();
        loop {
            let mut keys = Vec::new();
            self.scan(key_group, prefix, &from, |key, _| {
                keys.push(key.to_vec());
                Ok(if keys.len() < CLEARED_AT_ONCE {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                })
            })?;
            keys.iter().try_for_each(|key| self.set(key_group, key, None))?;
            let Some(last) = keys.pop() else { return Ok(()) };
            from = last;
        }
    }

    /// Buffers all writes until [`Self::freeze`].
    pub fn hold(&mut self) {
        self.is_held = true;
    }

    /// Adds the rows to the current snapshot.
    pub fn freeze(&mut self) {
        self.is_held = false;
        let Some((state, table)) = self.backend.clone() else { return };
        let mut sink = state.freeze(table);
        sink.rows(match state.can_fetch() {
            true => self.take_buffer(),
            false => frozen(self.deleted.drain(..).chain(self.buffer.clone()).collect()),
        });
        sink.done();
    }
}
