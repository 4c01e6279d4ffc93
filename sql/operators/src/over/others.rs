//! Any aggregate over a frame, through its trait.

use flott_schema::Result;

use super::entry::{put_part, take_part, write_part};
use super::occurrences::Occurrences;
use super::queue::Queue;
use super::store::{Store, UNPAGED};
use crate::aggregate::{Aggregate, Call, open};

/// A frame of more values is indexed for a distinct aggregate.
const UNINDEXED_MAX: i64 = 32;

/// The place of a distinct value changes when its first occurrence leaves, so it cannot be retracted.
pub fn is_indexed(call: &Call) -> bool {
    call.is_distinct && call.function.is_ordered()
}

pub struct Other {
    aggregate: Box<dyn Aggregate>,
    state: Vec<u8>,
    /// Instead of the state, if values leave and cannot be retracted. They are aggregated again for each result.
    values: Option<Queue>,
    /// Takes over from `values` until the frame is empty. It is stored in the place of the state.
    occurrences: Occurrences,
    is_indexed: bool,
}

impl Other {
    pub fn open(call: &Call, slides: bool) -> Result<Self> {
        let retracts = call.function.retracts() && !is_indexed(call);
        Ok(Other {
            aggregate: open(call, slides && retracts)?,
            state: Vec::new(),
            values: (slides && !retracts).then(Queue::default),
            occurrences: Occurrences::default(),
            is_indexed: is_indexed(call),
        })
    }

    pub fn add(&mut self, value: &[u8], store: &mut Store) -> Result<()> {
        let Some(values) = &mut self.values else { return self.aggregate.add_all(&mut self.state, &[value]) };
        // Unpaged states are compared, and positions would tell equal frames apart.
        if self.is_indexed && values.len() >= UNINDEXED_MAX && store.page_bytes != UNPAGED {
            while let Some(value) = values.front() {
                self.occurrences.push(value, store)?;
                values.pop_front(store)?;
            }
        }
        match self.occurrences.is_empty() {
            true => values.push(store, |to| to.extend_from_slice(value)),
            false => self.occurrences.push(value, store),
        }
    }

    pub fn retract(&mut self, value: &[u8], store: &mut Store) -> Result<()> {
        match &mut self.values {
            Some(values) if self.occurrences.is_empty() => values.pop_front(store),
            Some(_) => self.occurrences.pop_front(store),
            None => self.aggregate.retract(&mut self.state, value),
        }
    }

    pub fn result(&mut self, to: &mut Vec<u8>, store: &mut Store) -> Result<()> {
        let Some(values) = &mut self.values else { return self.aggregate.result(&self.state, to) };
        let (mut state, mut value) = (Vec::new(), Vec::new());
        self.occurrences.values().try_for_each(|value| self.aggregate.add_all(&mut state, &[value]))?;
        for _ in 0..values.len() {
            values.front().unwrap_or_default().clone_into(&mut value);
            self.aggregate.add_all(&mut state, &[&value])?;
            values.pop_front(store)?;
            values.push(store, |to| to.extend_from_slice(&value))?;
        }
        self.aggregate.result(&state, to)
    }

    pub fn clear(&mut self, store: &mut Store) -> Result<()> {
        self.state.clear();
        self.occurrences.clear(store)?;
        self.values.as_mut().map_or(Ok(()), |values| values.clear(store))
    }

    pub fn save(&self, to: &mut Vec<u8>) {
        let Some(values) = &self.values else { return put_part(&self.state, to) };
        write_part(to, |to| self.occurrences.save(to));
        values.save(to);
    }

    pub fn load(&mut self, from: &mut &[u8]) {
        let Some(values) = &mut self.values else { return take_part(from).clone_into(&mut self.state) };
        self.occurrences.load(take_part(from));
        values.load(from);
    }
}
