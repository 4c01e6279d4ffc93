//! A user's aggregate function. It gets whole batches where the operator has them, since it may run in another process.

use std::cell::RefCell;
use std::slice;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, BooleanArray};
use arrow_buffer::BooleanBuffer;
use arrow_select::filter::filter;

use flott_dataflow::columnar::RowKind;
use flott_schema::{Error, Result};
use flott_types::Type;
use flott_udf::Aggregator;

use super::lists::fields;
use crate::aggregate::bytes::check_size;
use crate::aggregate::{Aggregate, Call, Definition, Function, Rows};
use crate::row::token::put_bytes;
use crate::row::{Encoder, Output, arrow_error, is_added};

/// What all users' functions share. Each has its own name and types.
pub const USER: Definition =
    Definition { is_ordered: true, ..Definition::new("User", &[], |_| None, User::open) };

pub struct User {
    aggregator: RefCell<Box<dyn Aggregator>>,
    parameters: Vec<Type>,
}

impl User {
    fn open(call: &Call) -> Result<Box<dyn Aggregate>> {
        let Function::User(user) = call.function else {
            return Err(Error::internal("it is no user's aggregate"));
        };
        let parameters = user.0.definition().parameters.clone();
        Ok(Box::new(User { aggregator: RefCell::new(user.0.aggregator()?), parameters }))
    }

    fn change(&self, state: &mut Vec<u8>, values: &[&[u8]], retracts: Option<&BooleanBuffer>) -> Result<()> {
        let mut arguments = Output::new(&self.parameters);
        values.iter().for_each(|value| arguments.push(RowKind::Insert, &[fields(value)]));
        let (groups, arguments) = (vec![0; values.len()], arguments.finish()?);
        self.aggregator.borrow_mut().update(slice::from_mut(state), &groups, &arguments, retracts)?;
        check_size(state)
    }

    fn column(&self, states: &[&[u8]]) -> Result<Encoder> {
        Ok(Encoder::of_values(&[self.aggregator.borrow_mut().results(states)?]))
    }
}

impl Aggregate for User {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.change(state, &[value], None)
    }

    fn add_all(&self, state: &mut Vec<u8>, values: &[&[u8]]) -> Result<()> {
        self.change(state, values, None)
    }

    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.change(state, &[value], Some(&BooleanBuffer::new_set(1)))
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        self.aggregator.borrow_mut().merge(slice::from_mut(state), &[0], &[later])
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        self.column(&[state]).map(|results| results.put(0, to))
    }

    fn update(&self, states: &mut [Vec<u8>], rows: &Rows) -> Result<()> {
        let arguments = rows.values.and_then(|row| row.as_struct_opt());
        let arguments = arguments.ok_or_else(|| Error::internal("a user's aggregate gets no ROW"))?;
        let (mask, kept) = (BooleanArray::from(rows.mask.clone()), Vec::from_iter(rows.mask.set_indices()));
        if kept.is_empty() {
            return Ok(());
        }
        let arguments = arguments.columns().iter().take(self.parameters.len());
        let arguments: Vec<ArrayRef> =
            arguments.map(|column| filter(column, &mask).map_err(arrow_error)).collect::<Result<_>>()?;
        let retracts = BooleanBuffer::collect_bool(kept.len(), |at| !is_added(rows.kinds.get(kept[at])));
        // Only the states with rows travel.
        let mut slots = Vec::from_iter(kept.iter().map(|row| rows.slots[*row]));
        slots.sort_unstable();
        slots.dedup();
        let group_of = |row: &usize| slots.partition_point(|slot| *slot < rows.slots[*row]) as u32;
        let groups = Vec::from_iter(kept.iter().map(group_of));
        let mut own = Vec::from_iter(slots.iter().map(|slot| std::mem::take(&mut states[*slot as usize])));
        let retracts = Some(&retracts).filter(|retracts| retracts.has_true());
        self.aggregator.borrow_mut().update(&mut own, &groups, &arguments, retracts)?;
        for (slot, state) in slots.iter().zip(own) {
            check_size(&state)?;
            states[*slot as usize] = state;
        }
        Ok(())
    }

    fn results(&self, states: &[&[u8]], to: &mut Vec<u8>) -> Result<()> {
        if !states.is_empty() {
            let (results, mut buffer) = (self.column(states)?, Vec::new());
            (0..states.len()).for_each(|at| put_bytes(results.row(at, &mut buffer), to));
        }
        Ok(())
    }
}
