//! Sort orders for records.

use std::cmp::Ordering;
use std::marker::PhantomData;

use derive_where::derive_where;

use crate::function::Function;

/// Sort direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// The smallest first.
    Ascending,
    /// The largest first.
    Descending,
}

impl Order {
    /// Reverses `ordering` for descending order.
    #[inline]
    pub fn apply(self, ordering: Ordering) -> Ordering {
        match self {
            Order::Ascending => ordering,
            Order::Descending => ordering.reverse(),
        }
    }
}

/// A total order of `E`.
pub trait Comparator<E>: Clone + Send + 'static {
    /// Compares two elements.
    fn compare(&self, a: &E, b: &E) -> Ordering;
}

/// Arrival order: all records compare equal, and the sort is stable.
#[derive(Clone, Copy, Debug)]
pub struct Arrival;

impl<E> Comparator<E> for Arrival {
    #[inline]
    fn compare(&self, _a: &E, _b: &E) -> Ordering {
        Ordering::Equal
    }
}

/// Orders by a comparison function.
#[derive(Clone)]
pub struct ByFunction<F>(pub F);

impl<E, F: Fn(&E, &E) -> Ordering + Function> Comparator<E> for ByFunction<F> {
    #[inline]
    fn compare(&self, a: &E, b: &E) -> Ordering {
        (self.0)(a, b)
    }
}

/// Orders by a value computed from the record.
#[derive_where(Clone; F)]
pub struct ByValueOf<F, N> {
    value: F,
    order: Order,
    compared: PhantomData<fn() -> N>,
}

impl<F, N> ByValueOf<F, N> {
    /// Orders by `value`.
    pub fn new(value: F, order: Order) -> Self {
        ByValueOf { value, order, compared: PhantomData }
    }
}

impl<E, N: Ord + 'static, F: Fn(&E) -> N + Function> Comparator<E> for ByValueOf<F, N> {
    #[inline]
    fn compare(&self, a: &E, b: &E) -> Ordering {
        self.order.apply((self.value)(a).cmp(&(self.value)(b)))
    }
}
