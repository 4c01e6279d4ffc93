//! Two keys of a query that its table takes for one. The later row would replace the other, and a delete would remove both.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard};

use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_types::connector::KeyOrder;

use crate::options::{OptionSpec, Options};

pub const OPTIONS: &[OptionSpec] = &[OptionSpec::new(
    "sink.on-key-collision",
    "For [two keys that the table takes for one](guarantees.md#keys-that-collide): `refuse` the second, or `overwrite` the row of the first.",
)
.default("refuse")];

/// At least so many keys are remembered, and at most twice as many.
const RECENT_KEYS: usize = 100_000;

/// What a sink does about collisions. It refuses none until it is [armed](Self::armed).
#[derive(Clone, Default)]
pub struct Collisions {
    overwrites: bool,
    /// Shared by the tasks and attempts in a process, since two such keys need not go to one task.
    armed: Option<(KeyOrder, Arc<Mutex<RecentKeys>>)>,
}

impl Collisions {
    pub fn new(options: &Options<'_>) -> Result<Self> {
        let overwrites = options.choice(OPTIONS[0].key, &[("refuse", false), ("overwrite", true)])?;
        Ok(Collisions { overwrites: overwrites.unwrap_or(false), armed: None })
    }

    #[must_use]
    pub fn armed(&self, order: KeyOrder) -> Self {
        Collisions { armed: (!self.overwrites).then(|| (order, Arc::default())), ..*self }
    }

    /// Whether a row that spells a key differently is another key's, and not one whose delete is on its way.
    pub fn refuses_spellings(&self) -> bool {
        matches!(self.armed, Some((KeyOrder::DeletesFirst, _)))
    }

    pub fn recent(&self) -> Option<MutexGuard<'_, RecentKeys>> {
        self.armed.as_ref().map(|(_, recent)| lock(recent))
    }
}

/// `why` is what the table does to keys, and `remedy` the table that does not.
pub fn collision(why: &str, remedy: &str) -> Error {
    Error::bad_input(format!("it would replace the row of another key, since {why} ({remedy})"))
}

/// For keys that a table rounds, the key that has written each row. The server cannot tell that.
#[derive(Default)]
pub struct RecentKeys {
    hashers: [RandomState; 2],
    newer: HashMap<[u64; 2], u64>,
    older: HashMap<[u64; 2], u64>,
}

impl RecentKeys {
    /// Whether the key `own` may write or delete the row that the table has under `stored`.
    pub fn admit(&mut self, stored: &[u8], own: &[u8], is_delete: bool) -> bool {
        let (row, own) =
            (self.hashers.each_ref().map(|one| one.hash_one(stored)), self.hashers[0].hash_one(own));
        if self.newer.get(&row).or_else(|| self.older.get(&row)).is_some_and(|owner| *owner != own) {
            return false;
        }
        if is_delete {
            self.newer.remove(&row);
            self.older.remove(&row);
            return true;
        }
        if self.newer.len() >= RECENT_KEYS {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.insert(row, own);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_belongs_to_its_key_until_that_deletes_it() {
        let mut keys = RecentKeys::default();
        assert!(keys.admit(b"1", b"1.1", false) && keys.admit(b"1", b"1.1", false));
        assert!(!keys.admit(b"1", b"1.2", false) && !keys.admit(b"1", b"1.2", true));
        for other in 0..RECENT_KEYS {
            assert!(keys.admit(&other.to_le_bytes(), b"", false));
        }
        assert!(!keys.admit(b"1", b"1.2", false));
        assert!(keys.admit(b"1", b"1.1", true) && keys.admit(b"1", b"1.2", false));
        for other in 0..3 * RECENT_KEYS {
            keys.admit(&other.to_le_bytes(), b"", false);
        }
        assert!(keys.newer.len() + keys.older.len() <= 2 * RECENT_KEYS);
    }
}
