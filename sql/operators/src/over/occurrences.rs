//! The distinct values of a sliding frame, in the order of their first occurrences.

use std::collections::VecDeque;

use flott_schema::Result;

use super::entry::{put_part, take_part};
use super::queue::Queue;
use super::store::Store;
use crate::row::token::{put_int, take_int};

#[derive(Default)]
pub struct Occurrences {
    /// The position of the next occurrence.
    end: i64,
    /// Each with its positions.
    values: VecDeque<(Vec<u8>, Queue)>,
}

fn first(positions: &Queue) -> Option<i64> {
    positions.front().map(|mut position| take_int(&mut position))
}

impl Occurrences {
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub fn values(&self) -> impl Iterator<Item = &[u8]> {
        self.values.iter().map(|(value, _)| &value[..])
    }

    /// Searches all values, as each result reads them anyway.
    pub fn push(&mut self, value: &[u8], store: &mut Store) -> Result<()> {
        let at = self.values().position(|own| own == value).unwrap_or(self.values.len());
        if at == self.values.len() {
            self.values.push_back((value.into(), Queue::default()));
        }
        self.values[at].1.push(store, |to| put_int(self.end, to))?;
        self.end += 1;
        Ok(())
    }

    /// Removes the oldest occurrence.
    pub fn pop_front(&mut self, store: &mut Store) -> Result<()> {
        let Some((value, mut positions)) = self.values.pop_front() else { return Ok(()) };
        positions.pop_front(store)?;
        if let next @ Some(_) = first(&positions) {
            let at = self.values.partition_point(|(_, others)| first(others) < next);
            self.values.insert(at, (value, positions));
        }
        Ok(())
    }

    pub fn clear(&mut self, store: &mut Store) -> Result<()> {
        self.end = 0;
        self.values.drain(..).try_for_each(|(_, mut positions)| positions.clear(store))
    }

    /// Writes nothing if it is empty.
    pub fn save(&self, to: &mut Vec<u8>) {
        if !self.is_empty() {
            put_int(self.end, to);
        }
        for (value, positions) in &self.values {
            put_part(value, to);
            positions.save(to);
        }
    }

    pub fn load(&mut self, mut from: &[u8]) {
        self.end = if from.is_empty() { 0 } else { take_int(&mut from) };
        self.values.clear();
        while !from.is_empty() {
            let (value, mut positions) = (take_part(&mut from).into(), Queue::default());
            positions.load(&mut from);
            self.values.push_back((value, positions));
        }
    }
}
