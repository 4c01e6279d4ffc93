//! For `hmset`, the rows that share a field. It does no I/O.
//!
//! An update that renames one field is a delete and an insert, and both have the other fields. Rows with other names
//! pass other tasks, so an older row may come and go after a newer one has come.
//!
//! SQL writes each pair as a row of its own. This is for earlier plans, DataStream, and a name that moves to another pair.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};

/// At least so much is remembered, and at most twice as much.
const BYTES_MAX: usize = 32 << 20;
/// What a field and a claim take, beside the value.
const FIELD_BYTES: usize = 96;
const CLAIM_BYTES: usize = 64;
/// An updated row has a claim for each task at most, and appended rows never give theirs up.
const CLAIMS_MAX: usize = 256;

struct Claim {
    row: u64,
    value: Option<Box<[u8]>>,
}

impl Claim {
    fn bytes(&self) -> usize {
        CLAIM_BYTES + self.value.as_ref().map_or(0, |value| value.len())
    }
}

/// A key and the name of a field, hashed.
pub type Field = [u64; 2];

/// The claims of each field, oldest first.
#[derive(Default)]
pub struct Owners {
    hashers: [RandomState; 2],
    newer: HashMap<Field, VecDeque<Claim>>,
    older: HashMap<Field, VecDeque<Claim>>,
    /// Of `newer`.
    bytes: usize,
}

impl Owners {
    pub fn field(&self, key: &[u8], name: &[u8]) -> Field {
        self.hashers.each_ref().map(|hasher| hasher.hash_one((key, name)))
    }

    pub fn row(&self, fields: &[Option<Field>]) -> u64 {
        self.hashers[0].hash_one(fields)
    }

    pub fn set(&mut self, field: Field, row: u64, value: Option<&[u8]>) {
        let mut claims = self.others(field, row);
        if claims.len() == CLAIMS_MAX {
            claims.pop_front();
        }
        claims.push_back(Claim { row, value: value.map(Box::from) });
        self.keep(field, claims);
    }

    /// Returns the value that the latest of the remaining rows has for the field.
    pub fn delete(&mut self, field: Field, row: u64) -> Option<&[u8]> {
        let claims = Some(self.others(field, row)).filter(|claims| !claims.is_empty())?;
        self.keep(field, claims).back()?.value.as_deref()
    }

    /// Takes the field's claims out, and drops that of `row`.
    fn others(&mut self, field: Field, row: u64) -> VecDeque<Claim> {
        let newer = self.newer.remove(&field).inspect(|claims| self.bytes -= bytes(claims));
        let mut claims =
            newer.or_else(|| self.older.remove(&field)).unwrap_or_else(|| VecDeque::with_capacity(1));
        claims.retain(|claim| claim.row != row);
        claims
    }

    fn keep(&mut self, field: Field, claims: VecDeque<Claim>) -> &VecDeque<Claim> {
        if self.bytes >= BYTES_MAX {
            (self.older, self.bytes) = (std::mem::take(&mut self.newer), 0);
        }
        self.bytes += bytes(&claims);
        self.newer.entry(field).insert_entry(claims).into_mut()
    }
}

fn bytes(claims: &VecDeque<Claim>) -> usize {
    FIELD_BYTES + claims.iter().map(Claim::bytes).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded_for_many_fields_and_for_many_rows_of_one() {
        let (mut owners, value) = (Owners::default(), [0; 1 << 16]);
        for number in 0..2000 {
            owners.set([number, 1], 0, Some(&value));
            owners.set([0, 0], number, Some(&number.to_le_bytes()));
        }
        let held: usize = owners.newer.values().chain(owners.older.values()).map(bytes).sum();
        assert!((BYTES_MAX..2 * (BYTES_MAX + value.len())).contains(&held), "{held}");
        assert_eq!(owners.delete([0, 0], 1999), Some(&1998u64.to_le_bytes()[..]));
        assert_eq!(owners.newer[&[0, 0]].len(), CLAIMS_MAX - 1);
    }
}
