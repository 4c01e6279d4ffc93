//! Changes that wait because each meets many partners, as the new total of a product meets all its orders.
//!
//! They wait about as long as joining them will take. Several updates of a row become one meanwhile, so a backlog does not
//! pass over those partners for every batch. The changes of a key keep their order. None waits beyond a barrier.

use std::rc::Rc;

use hashbrown::HashMap;

use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::Result;
use flott_types::Type;

use crate::row::{BATCH_ROWS, Output, is_added};

/// A key with fewer partners does not wait.
pub const PARTNERS_MIN: usize = if cfg!(test) { 2 } else { 32 };
/// Nor does the first one, unless the keys of its batch have so many together.
const ROUND_PARTNERS_MIN: usize = if cfg!(test) { 4 } else { 4 * BATCH_ROWS };
const PARTNERS_PER_MS: usize = if cfg!(test) { 1 } else { 1000 };
/// A barrier waits for the round. So that ends at this many partners, or at a multiple of those of its first batch.
const ROUND_PARTNERS_MAX: usize = 1 << 20;
const ROUND_GROWTH_MAX: usize = 4;
const ROUND_BYTES_MAX: usize = 8 << 20;
/// With more rows, the changes of a key do not cancel.
const KEY_ROWS_MAX: usize = 8;

/// When the changes of a join may wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deferral {
    #[default]
    Never,
    /// Without checkpoints, an error that a later change would retract fails the job after a second.
    WithCheckpoints,
    Always,
}

struct Key {
    key: Rc<[u8]>,
    rows: Vec<(RowKind, Vec<u8>)>,
}

/// The waiting changes of one input.
#[derive(Default)]
pub struct Deferred {
    places: HashMap<Rc<[u8]>, usize>,
    keys: Vec<Key>,
    bytes: usize,
    partners: usize,
    partners_max: usize,
    began_ms: i64,
    is_due: bool,
}

impl Deferred {
    /// When they are to be joined.
    pub fn due_ms(&self) -> i64 {
        match self.keys.is_empty() {
            true => i64::MAX,
            false if self.is_due => i64::MIN,
            false => self.began_ms + (self.partners / PARTNERS_PER_MS) as i64,
        }
    }

    /// Makes them due, and returns whether there are any.
    pub fn release(&mut self) -> bool {
        self.is_due = !self.keys.is_empty();
        self.is_due
    }

    /// The place of a key whose changes wait.
    #[inline]
    pub fn place(&self, key: &[u8]) -> Option<usize> {
        if self.keys.is_empty() { None } else { self.places.get(key).copied() }
    }

    /// Lets the changes of further keys wait, if that is worth it. Each comes with its partners.
    pub fn admit(&mut self, keys: &[(&[u8], usize)], now_ms: i64) {
        let partners: usize = keys.iter().map(|(_, partners)| partners).sum();
        if self.keys.is_empty() {
            if partners < ROUND_PARTNERS_MIN {
                return;
            }
            (self.began_ms, self.partners_max) =
                (now_ms, ROUND_PARTNERS_MAX.max(ROUND_GROWTH_MAX * partners));
        }
        for (key, _) in keys {
            let key = Rc::<[u8]>::from(*key);
            self.bytes += key.len() + 2 * size_of::<Key>();
            self.places.insert(key.clone(), self.keys.len());
            self.keys.push(Key { key, rows: Vec::new() });
        }
        self.partners += partners;
        self.is_due |= self.partners >= self.partners_max;
    }

    /// `row` has the encoded columns after the key.
    pub fn push(&mut self, place: usize, kind: RowKind, row: &[u8]) {
        let rows = &mut self.keys[place].rows;
        if rows.pop_if(|(last, other)| is_added(*last) && !is_added(kind) && other == row).is_some() {
            self.bytes -= row.len();
            return;
        }
        rows.push((kind, row.to_vec()));
        self.bytes += row.len();
        self.is_due |= rows.len() > KEY_ROWS_MAX || self.bytes > ROUND_BYTES_MAX;
    }

    /// Ends the round.
    pub fn take(&mut self, types: &[Type]) -> Result<ChangeBatch> {
        let (mut columns, mut kinds) = (Output::new(types), Vec::new());
        for Key { key, rows } in std::mem::take(self).keys {
            for (kind, row) in rows {
                columns.push(kind, &[&key, &row]);
                kinds.push(kind);
            }
        }
        ChangeBatch::new(kinds.len(), columns.finish()?)?.with_kinds(Output::kinds_of(&kinds))
    }
}
