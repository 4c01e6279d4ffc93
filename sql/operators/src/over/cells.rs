//! The state of one function over a frame. Values leave a frame in the order in which they came.

use std::cmp::Ordering;

use flott_schema::Result;
use flott_types::Type;

use super::entry::{parts, put_part, take_part};
use super::others::Other;
use super::queue::Queue;
use super::spec::{Analytic, Pick};
use super::store::{Seen, Store};
use crate::aggregate::{Call, Function, overflow, put_number};
use crate::exact_sum::ExactSum;
use crate::row::token::{NULL, put_int, put_wide, take_bytes, take_int, take_wide};
use crate::row::{Values, float_of};

enum Kind {
    Count,
    Sum {
        call: Call,
        is_decimal: bool,
        sum: i128,
    },
    /// Adds in the order of the rows, as Flink does.
    FloatSum(Call, f64),
    SlidingFloatSum(Call, ExactSum),
    /// The values that no later one beats, the best first.
    Extreme {
        better: Ordering,
        is_text: bool,
        values: Queue,
    },
    /// The values from the n-th on.
    Nth(i64, Queue),
    Last(Vec<u8>),
    Recent {
        limit: i64,
        /// As parts, the latest first.
        values: Vec<u8>,
        /// Whether the first is that of the row whose result is next.
        is_own: bool,
    },
    Rank {
        is_dense: bool,
        rank: i64,
        order: Vec<u8>,
    },
    Other(Box<Other>),
}

pub struct Cell {
    kind: Kind,
    /// Its position among the frame's arguments.
    pub argument: usize,
    slides: bool,
    /// The values in the frame. It stays at 1 where only their presence matters, so that states compare equal.
    count: i64,
    seen: Option<Box<Seen>>,
}

impl Kind {
    fn of_aggregate(call: &Call, slides: bool) -> Result<Kind> {
        let ty = &call.argument_type;
        Ok(match (call.function, ty) {
            (Function::Count, _) => Kind::Count,
            (Function::Sum | Function::Avg, Type::Float | Type::Double) => match slides {
                true => Kind::SlidingFloatSum(call.clone(), ExactSum::default()),
                false => Kind::FloatSum(call.clone(), 0.0),
            },
            (Function::Sum | Function::Avg, _) => {
                Kind::Sum { call: call.clone(), is_decimal: matches!(ty, Type::Decimal(..)), sum: 0 }
            }
            (Function::Min | Function::Max, _) if !ty.is_nested() => Kind::Extreme {
                better: if call.function == Function::Min { Ordering::Less } else { Ordering::Greater },
                is_text: matches!(ty, Type::String | Type::Bytes),
                values: Queue::default(),
            },
            _ => Kind::Other(Box::new(Other::open(call, slides)?)),
        })
    }
}

#[inline(always)]
fn set(to: &mut Vec<u8>, value: &[u8]) {
    to.clear();
    to.extend_from_slice(value);
}

/// Puts a value before the first `kept` parts, and drops the others.
fn prepend(values: &mut Vec<u8>, value: &[u8], kept: i64) {
    let mut dropped = &values[..];
    (0..kept).for_each(|_| _ = take_part(&mut dropped));
    let end = values.len() - dropped.len();
    values.truncate(end);
    put_part(value, values);
    values.rotate_left(end);
}

impl Cell {
    pub fn new(function: &Analytic, argument: usize, slides: bool) -> Result<Self> {
        let kind = match *function {
            Analytic::Aggregate(ref call) => Kind::of_aggregate(call, slides)?,
            Analytic::Rank { is_dense } => Kind::Rank { is_dense, rank: 0, order: Vec::new() },
            Analytic::Value { pick: Pick::Nth(n), .. } => Kind::Nth(n, Queue::default()),
            Analytic::Value { pick: Pick::Last, .. } => Kind::Last(Vec::new()),
            Analytic::Value { pick: Pick::Recent(limit), .. } => {
                Kind::Recent { limit, values: Vec::new(), is_own: false }
            }
        };
        let is_distinct = matches!(function, Analytic::Aggregate(call) if call.is_distinct)
            && !matches!(kind, Kind::Other(_) | Kind::Extreme { .. });
        Ok(Cell { kind, argument, slides, count: 0, seen: is_distinct.then(Box::default) })
    }

    /// Whether it has rows in the store that only retracting its values finds.
    pub fn needs_retractions(&self) -> bool {
        self.seen.is_some()
    }

    #[inline(always)]
    pub fn add(&mut self, own_order: &[u8], mut value: &[u8], store: &mut Store) -> Result<()> {
        if let Some(seen) = &mut self.seen
            && !seen.change(value, 1, self.slides, store)?
        {
            return Ok(());
        }
        self.count += 1;
        match &mut self.kind {
            Kind::Count => {}
            Kind::Sum { call, is_decimal, sum } => {
                let number = if *is_decimal { take_wide(&mut value) } else { take_int(&mut value).into() };
                *sum = sum.checked_add(number).ok_or_else(|| overflow(call))?;
            }
            Kind::FloatSum(_, sum) => *sum += float_of(take_int(&mut value)),
            Kind::SlidingFloatSum(_, sum) => sum.add(float_of(take_int(&mut value)), 1),
            Kind::Extreme { better, is_text, values } => {
                let compare = |mut other: &[u8]| match is_text {
                    true => take_bytes(&mut { value }).cmp(take_bytes(&mut other)),
                    // Encoded numbers are short, and mostly differ early.
                    false => value.iter().cmp(other),
                };
                while values.back().is_some_and(|last| compare(last) == *better) {
                    values.pop_back(store)?;
                }
                if self.slides || values.is_empty() {
                    values.push(store, |to| to.extend_from_slice(value))?;
                }
                self.count = 1;
            }
            Kind::Nth(n, _) if !self.slides && self.count > *n => self.count = *n,
            Kind::Nth(n, _) if self.count < *n => {}
            Kind::Nth(_, values) => values.push(store, |to| to.extend_from_slice(value))?,
            Kind::Last(last) => {
                set(last, value);
                self.count = if self.slides { self.count } else { 1 };
            }
            Kind::Recent { limit, values, is_own } => {
                (self.count, *is_own) = (self.count.min(*limit), true);
                prepend(values, value, self.count - 1);
            }
            Kind::Rank { is_dense, rank, order } => {
                if *rank == 0 || order != own_order {
                    *rank = if *is_dense { *rank + 1 } else { self.count };
                    set(order, own_order);
                }
                self.count = if *is_dense { 1 } else { self.count };
            }
            Kind::Other(other) => {
                other.add(value, store)?;
                self.count = 1;
            }
        }
        Ok(())
    }

    /// Removes the oldest value.
    #[inline(always)]
    pub fn retract(&mut self, mut value: &[u8], store: &mut Store) -> Result<()> {
        if let Some(seen) = &mut self.seen
            && !seen.change(value, -1, true, store)?
        {
            return Ok(());
        }
        match &mut self.kind {
            Kind::Sum { call, is_decimal, sum } => {
                let number = if *is_decimal { take_wide(&mut value) } else { take_int(&mut value).into() };
                *sum = sum.checked_sub(number).ok_or_else(|| overflow(call))?;
            }
            Kind::SlidingFloatSum(_, sum) => sum.add(float_of(take_int(&mut value)), -1),
            Kind::Extreme { values, .. } => {
                let is_best = values.front().is_some_and(|best| best.iter().eq(value));
                return if is_best { values.pop_front(store) } else { Ok(()) };
            }
            Kind::Nth(_, values) if !values.is_empty() => values.pop_front(store)?,
            Kind::Other(other) => return other.retract(value, store),
            _ => {}
        }
        self.count -= 1;
        Ok(())
    }

    /// Appends one encoded value.
    #[inline(always)]
    pub fn result(&mut self, to: &mut Vec<u8>, store: &mut Store) -> Result<()> {
        let (call, number) = match &mut self.kind {
            Kind::Other(other) => return other.result(to, store),
            Kind::Sum { call, sum, .. } if self.count > 0 => (call, *sum),
            Kind::FloatSum(call, sum) if self.count > 0 => (call, Values::of_float(*sum).into()),
            Kind::SlidingFloatSum(call, sum) if self.count > 0 => {
                (call, Values::of_float(sum.value()).into())
            }
            kind => {
                match kind {
                    Kind::Count => put_int(self.count, to),
                    Kind::Rank { rank, .. } => put_int(*rank, to),
                    Kind::Extreme { values, .. } | Kind::Nth(_, values) => {
                        to.extend_from_slice(values.front().unwrap_or(&[NULL]))
                    }
                    Kind::Last(last) if self.count > 0 => to.extend_from_slice(last),
                    Kind::Recent { is_own: is_own @ true, .. } => {
                        *is_own = false;
                        to.push(NULL);
                    }
                    Kind::Recent { values, .. } => {
                        put_int(self.count, to);
                        parts(values).for_each(|value| to.extend_from_slice(value));
                    }
                    _ => to.push(NULL),
                }
                return Ok(());
            }
        };
        put_number(call, self.count, number, to).ok_or_else(|| overflow(call))
    }

    pub fn clear(&mut self, store: &mut Store) -> Result<()> {
        self.count = 0;
        match &mut self.kind {
            Kind::Count => {}
            Kind::Sum { sum, .. } => *sum = 0,
            Kind::FloatSum(_, sum) => *sum = 0.0,
            Kind::SlidingFloatSum(_, sum) => sum.clear(),
            Kind::Extreme { values, .. } | Kind::Nth(_, values) => values.clear(store)?,
            Kind::Last(last) => last.clear(),
            Kind::Recent { values, is_own, .. } => {
                values.clear();
                *is_own = false;
            }
            Kind::Rank { rank, order, .. } => {
                *rank = 0;
                order.clear();
            }
            Kind::Other(other) => other.clear(store)?,
        }
        self.seen.as_mut().map_or(Ok(()), |seen| seen.clear(store))
    }

    #[inline]
    pub fn save(&self, to: &mut Vec<u8>) {
        put_int(self.count, to);
        self.seen.iter().for_each(|seen| seen.save(to));
        match &self.kind {
            Kind::Count => {}
            Kind::Sum { sum, .. } => put_wide(*sum, to),
            Kind::FloatSum(_, sum) => put_int(sum.to_bits() as i64, to),
            Kind::SlidingFloatSum(_, sum) => sum.save(to),
            Kind::Extreme { values, .. } | Kind::Nth(_, values) => values.save(to),
            Kind::Last(last) => put_part(last, to),
            Kind::Recent { values, is_own, .. } => {
                put_part(values, to);
                put_int((*is_own).into(), to);
            }
            Kind::Rank { rank, order, .. } => {
                put_int(*rank, to);
                put_part(order, to);
            }
            Kind::Other(other) => other.save(to),
        }
    }

    #[inline]
    pub fn load(&mut self, from: &mut &[u8]) {
        self.count = take_int(from);
        self.seen.iter_mut().for_each(|seen| seen.load(from));
        match &mut self.kind {
            Kind::Count => {}
            Kind::Sum { sum, .. } => *sum = take_wide(from),
            Kind::FloatSum(_, sum) => *sum = f64::from_bits(take_int(from) as u64),
            Kind::SlidingFloatSum(_, sum) => sum.load(from),
            Kind::Extreme { values, .. } | Kind::Nth(_, values) => values.load(from),
            Kind::Last(last) => set(last, take_part(from)),
            Kind::Recent { values, is_own, .. } => {
                set(values, take_part(from));
                *is_own = take_int(from) != 0;
            }
            Kind::Rank { rank, order, .. } => {
                *rank = take_int(from);
                set(order, take_part(from));
            }
            Kind::Other(other) => other.load(from),
        }
    }
}
