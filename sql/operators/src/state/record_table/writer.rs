//! Turns the dirty entries of a table into rows of the backend.

use flott_dataflow::snapshot::{FrozenRows, RowSink};
use flott_dataflow::state::prefetch;
use flott_schema::Result;

use super::entry::Entry;
use super::stamps::put_stamp;
use crate::row::token::{pairs, put_bytes};
use crate::state::key_filter::Ceiling;
use crate::state::stored::split_group;

/// Rows go to the backend in pieces of this size.
const PIECE_BYTES: usize = if cfg!(test) { 1 << 10 } else { 64 << 10 };

#[derive(Default)]
pub struct Writer {
    /// Values only grow, and each write stores the new bytes as a row of its own, numbered by `sequence`.
    pub is_log: bool,
    pub sequence: i64,
    pub ceiling: Ceiling,
    piece: Piece,
    key: Vec<u8>,
}

#[derive(Default)]
pub struct Piece {
    bytes: Vec<u8>,
    rows: usize,
    stamped: Vec<u8>,
}

impl Piece {
    /// An empty value deletes its key.
    pub fn push<'a>(&'a mut self, key: &[u8], mut value: &'a [u8], stamp_ms: Option<i64>) {
        if self.rows == 0 {
            self.bytes.reserve(PIECE_BYTES + PIECE_BYTES / 4);
        }
        if let Some(time_ms) = stamp_ms.filter(|_| !value.is_empty()) {
            self.stamped.clear();
            self.stamped.extend_from_slice(value);
            put_stamp(time_ms, &mut self.stamped);
            value = &self.stamped;
        }
        put_bytes(key, &mut self.bytes);
        put_bytes(value, &mut self.bytes);
        self.rows += 1;
    }

    pub fn is_full(&self) -> bool {
        self.bytes.len() >= PIECE_BYTES
    }
}

impl FrozenRows for Piece {
    fn len(&self) -> usize {
        self.rows
    }

    fn memory_bytes(&self) -> usize {
        self.bytes.len()
    }

    fn encode(self: Box<Self>, rows: &mut dyn RowSink) -> Result<()> {
        pairs(&self.bytes).try_for_each(|(key, value)| {
            rows.row(split_group(key)?.1, key, (!value.is_empty()).then_some(value))
        })
    }
}

impl Writer {
    /// Prefetches what [`Self::write`] will copy.
    #[inline]
    pub(super) fn prefetch(&self, entry: &Entry) {
        if entry.is_dirty {
            let value =
                entry.value().get(if self.is_log { entry.stored as usize } else { 0 }..).unwrap_or_default();
            value.iter().step_by(64).take(4).chain(value.last()).for_each(prefetch);
        }
    }

    /// Writes an entry if it is dirty, and returns a piece that became full.
    pub(super) fn write(&mut self, entry: &mut Entry, stamp_ms: Option<i64>) -> Option<Box<Piece>> {
        let is_dirty = std::mem::take(&mut entry.is_dirty);
        let value = &entry.value()[if self.is_log { entry.stored as usize } else { 0 }..];
        if !is_dirty || value.is_empty() && (self.is_log || entry.stored == 0) {
            return None;
        }
        self.key.clear();
        self.key.extend_from_slice(entry.key());
        if self.is_log {
            self.key.extend_from_slice(&self.sequence.to_be_bytes());
        }
        self.key.extend_from_slice(&entry.group.to_be_bytes());
        self.piece.push(&self.key, value, stamp_ms);
        self.ceiling.raise(entry.key());
        entry.stored = entry.value().len() as u32;
        self.piece.is_full().then(|| self.take())
    }

    pub fn has_rows(&self) -> bool {
        self.piece.rows > 0
    }

    pub fn take(&mut self) -> Box<Piece> {
        self.sequence += 1;
        Box::new(std::mem::take(&mut self.piece))
    }
}
