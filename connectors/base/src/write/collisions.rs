//! Two keys of a query that its table takes for one. The later row would replace the other, and a delete would remove both.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard};

use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_types::connector::KeyCheck;

pub use super::rounding::Rounding;
use crate::columns::Cells;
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
    check: Option<KeyCheck>,
    /// Shared by the tasks and attempts in a process, since two such keys need not go to one task.
    recent: Option<Arc<Mutex<RecentKeys>>>,
}

/// Why a key must not be written.
#[derive(Clone, Copy)]
pub enum Hazard {
    Collides,
    LosesDigits,
}

impl Collisions {
    pub fn new(options: &Options<'_>) -> Result<Self> {
        let overwrites = options.choice(OPTIONS[0].key, &[("refuse", false), ("overwrite", true)])?;
        Ok(Collisions { overwrites: overwrites.unwrap_or(false), ..Collisions::default() })
    }

    #[must_use]
    pub fn armed(&self, check: KeyCheck) -> Self {
        let check = Some(check).filter(|_| !self.overwrites);
        Collisions { check, recent: check.map(|_| Arc::default()), ..*self }
    }

    /// A pipeline has too many tables to remember their keys.
    pub fn of_pipeline() -> Self {
        Collisions {
            check: Some(KeyCheck { refuses_spellings: true, may_round: false }),
            ..Collisions::default()
        }
    }

    pub fn refuses_spellings(&self) -> bool {
        self.check.is_some_and(|check| check.refuses_spellings)
    }

    pub fn recent(&self) -> Option<MutexGuard<'_, RecentKeys>> {
        self.recent.as_deref().map(lock)
    }

    /// `None` if no key can be refused. `roundings` has one for each column of the key.
    pub fn judge<'a>(&'a self, roundings: &'a [Option<Rounding>]) -> Option<Judge<'a>> {
        let may_round = roundings.iter().flatten().next().and(self.check)?.may_round;
        Some(Judge { roundings, may_round, recent: self.recent(), stored: Vec::new(), own: Vec::new() })
    }
}

/// Judges the keys of one request.
pub struct Judge<'a> {
    roundings: &'a [Option<Rounding>],
    may_round: bool,
    recent: Option<MutexGuard<'a, RecentKeys>>,
    stored: Vec<u8>,
    own: Vec<u8>,
}

impl Judge<'_> {
    /// A delete with a hazard is left out, since its upsert was refused.
    pub fn hazard(&mut self, key: &[Cells], row: usize, is_delete: bool) -> Option<Hazard> {
        let mut loses_digits = false;
        self.stored.clear();
        self.own.clear();
        for (cells, rounding) in key.iter().zip(self.roundings) {
            if cells.is_null(row) {
                return None;
            }
            cells.write_identity(row, &mut self.own);
            match rounding {
                Some(rounding) => loses_digits |= rounding.write(cells, row, &mut self.stored),
                None => cells.write_identity(row, &mut self.stored),
            }
        }
        if loses_digits && !self.may_round {
            return Some(Hazard::LosesDigits);
        }
        (!self.recent.as_mut()?.admit(&self.stored, &self.own, is_delete)).then_some(Hazard::Collides)
    }
}

impl Hazard {
    /// `columns` are those of the key: each name, its type on the server, and its rounding.
    pub fn error<'a>(
        self,
        columns: impl Iterator<Item = ((&'a str, &'a str), &'a Option<Rounding>)>,
    ) -> Error {
        let is_cause = |rounding: &Option<Rounding>| match rounding {
            Some(Rounding::Case | Rounding::Padding(_)) => matches!(self, Hazard::Collides),
            other => other.is_some(),
        };
        let causes = columns.filter(|(_, rounding)| is_cause(rounding));
        let columns = Vec::from_iter(causes.map(|((name, ty), _)| format!("'{name}' is {ty}"))).join(", or ");
        let (why, remedy) = (format!("the column {columns}"), "give it the declared type");
        match self {
            Hazard::Collides => collision(&why, &format!("{remedy}, and fill the table anew")),
            Hazard::LosesDigits => Error::bad_input(format!(
                "its key would be rounded, and could replace the row of another, since {why} ({remedy})"
            )),
        }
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
        let (row, own) = self.hashes(stored, own);
        if self.newer.get(&row).or_else(|| self.older.get(&row)).is_some_and(|owner| *owner != own) {
            return false;
        }
        if is_delete {
            self.newer.remove(&row);
            self.older.remove(&row);
        } else {
            self.insert(row, own);
        }
        true
    }

    /// Gives the row to `own`, whichever key has had it.
    pub fn take(&mut self, stored: &[u8], own: &[u8]) {
        let (row, own) = self.hashes(stored, own);
        self.insert(row, own);
    }

    fn hashes(&self, stored: &[u8], own: &[u8]) -> ([u64; 2], u64) {
        (self.hashers.each_ref().map(|one| one.hash_one(stored)), self.hashers[0].hash_one(own))
    }

    fn insert(&mut self, row: [u64; 2], own: u64) {
        if self.newer.len() >= RECENT_KEYS {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.insert(row, own);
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
