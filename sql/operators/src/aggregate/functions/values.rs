//! Aggregates that keep values: the first, the last, or all for another aggregate.

use flott_schema::{Error, Result};
use flott_types::Type;

use super::bag::{self, Bag};
use crate::aggregate::Aggregate;
use crate::aggregate::bytes::{Bytes, BytesMut};
use crate::aggregate::function::{Definition, Growth, Kept, Retraction};
use crate::aggregate::pageable::Pageable;
use crate::row::token::NULL;

pub const FUNCTIONS: &[Definition] = &[
    Definition {
        is_ordered: true,
        growth: Growth::WithRetractions,
        retraction: Retraction::By(|_| Ok(Box::new(Ends(Which::First)))),
        ..Definition::new("FirstValue", &["FIRST_VALUE"], same, |_| Ok(Box::new(One(Which::First))))
    },
    Definition {
        is_ordered: true,
        growth: Growth::WithRetractions,
        retraction: Retraction::By(|_| Ok(Box::new(Ends(Which::Last)))),
        ..Definition::new("LastValue", &["LAST_VALUE"], same, |_| Ok(Box::new(One(Which::Last))))
    },
    Definition {
        takes_one_row: true,
        growth: Growth::WithRetractions,
        retraction: Retraction::By(|_| Ok(Box::new(Ends(Which::Single)))),
        ..Definition::new("SingleValue", &["SINGLE_VALUE"], same, |_| Ok(Box::new(One(Which::Single))))
    },
];

fn same(argument: &Type) -> Option<Type> {
    Some(argument.clone())
}

#[derive(Clone, Copy, PartialEq)]
enum Which {
    First,
    Last,
    /// Fails for more than one row.
    Single,
}

/// Values that another aggregate gets in one call.
const REPLAYED_MAX: usize = 4096;

fn not_single() -> Error {
    Error::bad_input("a scalar subquery or SINGLE_VALUE has more than one row")
        .with_remedy("filter or aggregate its rows")
}

/// `FIRST_VALUE`, `LAST_VALUE` or `SINGLE_VALUE` of inserts. The state is the value.
struct One(Which);

impl Aggregate for One {
    #[inline]
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        match self.0 {
            _ if state.is_empty() => {}
            Which::First => return Ok(()),
            Which::Single => return Err(not_single()),
            _ => state.clear(),
        }
        state.extend_from_slice(value);
        Ok(())
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        self.add(state, later)
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        to.extend_from_slice(if state.is_empty() { &[NULL] } else { state });
        Ok(())
    }
}

/// The same over retractions. The state is a queued bag.
#[derive(Clone)]
struct Ends(Which);

impl Pageable for Ends {
    fn cell_of(&self, state: &impl Bytes, value: &[u8]) -> Result<Option<usize>> {
        bag::cell_of(state, value)
    }

    fn add_to(&self, state: &mut impl BytesMut, value: &[u8]) -> Result<()> {
        Bag::Queued.add(state, value, 1).map(drop)
    }

    fn retract_from(&self, state: &mut impl BytesMut, value: &[u8]) -> Result<()> {
        Bag::Queued.remove(state, value).map(drop)
    }

    fn combine_with(&self, state: &mut impl BytesMut, later: &(impl Bytes + ?Sized)) -> Result<()> {
        Bag::Queued.add_all(state, later)
    }

    fn result_of(&self, state: &(impl Bytes + ?Sized), to: &mut Vec<u8>) -> Result<()> {
        if self.0 == Which::Single && bag::has_several(state)? {
            return Err(not_single());
        }
        to.extend_from_slice(bag::end(state, self.0 == Which::Last)?.as_deref().unwrap_or(&[NULL]));
        Ok(())
    }
}

/// Keeps a bag of values, and gives them to an aggregate of inserts for each result.
pub struct Replayed {
    pub kept: Kept,
    pub inner: Box<dyn Aggregate>,
}

impl Replayed {
    fn bag(&self) -> Bag {
        match self.kept {
            Kept::All => Bag::Queued,
            Kept::Distinct => Bag::Counted,
        }
    }
}

impl Aggregate for Replayed {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.bag().add(state, value, 1).map(drop)
    }

    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.bag().remove(state, value).map(drop)
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        self.bag().add_all(state, later)
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let (mut some, mut inner) = (Vec::new(), Vec::new());
        self.bag().each(state, |value, _| {
            if some.len() == REPLAYED_MAX {
                self.inner.add_all(&mut inner, &some)?;
                some.clear();
            }
            some.push(value);
            Ok(())
        })?;
        if !some.is_empty() {
            self.inner.add_all(&mut inner, &some)?;
        }
        self.inner.result(&inner, to)
    }
}
