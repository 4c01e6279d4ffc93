//! Encoded keys that are looked up together.

use std::ops::Range;

use crate::row::{Encoded, Encoder};

#[derive(Default)]
pub struct KeyList {
    keys: Encoded,
    groups: Vec<u16>,
}

impl KeyList {
    /// The keys of some rows, each with its key group.
    pub(crate) fn of(encoder: &Encoder, rows: &[(u32, u16)]) -> Self {
        let mut keys = Encoded::default();
        keys.fill(encoder, rows.iter().map(|(row, _)| *row as usize), 0);
        KeyList { keys, groups: rows.iter().map(|(_, group)| *group).collect() }
    }

    /// Adds the key that `write` appends, and returns its position.
    #[inline]
    pub fn push(&mut self, group: u16, write: impl FnOnce(&mut Vec<u8>)) -> u32 {
        let Encoded { bytes, places } = &mut self.keys;
        let start = bytes.len();
        write(bytes);
        places.push(start..bytes.len());
        self.groups.push(group);
        places.len() as u32 - 1
    }

    /// The keys at some positions.
    pub fn part(&self, positions: Range<u32>) -> Self {
        let mut part = KeyList::default();
        for at in positions.map(|at| at as usize) {
            part.push(self.groups[at], |to| {
                to.extend_from_slice(&self.keys.bytes[self.keys.places[at].clone()])
            });
        }
        part
    }

    #[inline]
    pub(super) fn iter(&self) -> impl Iterator<Item = (u16, &[u8])> + Clone {
        let bytes = &self.keys.bytes[..];
        self.groups.iter().zip(&self.keys.places).map(move |(group, place)| (*group, &bytes[place.clone()]))
    }
}
