//! Conditions on events: closures, or data that can travel in a stream.

use std::fmt;
use std::sync::Arc;

use derive_where::derive_where;

use super::buffer::Earlier;
use crate::Pattern;

/// Decides whether a step accepts an event. The same event and partial match must always give the same answer.
pub trait Condition<T>: Clone + Send + Sync + 'static {
    /// `earlier` has the events that the partial match has taken so far.
    fn holds(&self, event: &T, earlier: &Earlier<'_, T>) -> bool;

    /// Whether it never reads `earlier`. If no condition does, the cost of an event does not grow with the number of
    /// partial matches.
    fn is_simple(&self) -> bool {
        false
    }
}

/// A closure as a condition.
#[derive_where(Clone)]
pub struct Predicate<T> {
    test: Arc<dyn Fn(&T, &Earlier<'_, T>) -> bool + Send + Sync>,
    is_simple: bool,
}

impl<T> Predicate<T> {
    /// A condition on the event alone.
    pub fn simple(test: impl Fn(&T) -> bool + Send + Sync + 'static) -> Self {
        Predicate { test: Arc::new(move |event, _| test(event)), is_simple: true }
    }

    /// A condition that also reads the earlier events of its partial match.
    pub fn iterative(test: impl Fn(&T, &Earlier<'_, T>) -> bool + Send + Sync + 'static) -> Self {
        Predicate { test: Arc::new(test), is_simple: false }
    }
}

impl<T> fmt::Debug for Predicate<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Predicate").field("is_simple", &self.is_simple).finish_non_exhaustive()
    }
}

impl<T: 'static> Condition<T> for Predicate<T> {
    fn holds(&self, event: &T, earlier: &Earlier<'_, T>) -> bool {
        (self.test)(event, earlier)
    }

    fn is_simple(&self) -> bool {
        self.is_simple
    }
}

impl<T> Pattern<Predicate<T>> {
    /// The step accepts only events that also pass this test (Flink's `where`).
    pub fn when(self, test: impl Fn(&T) -> bool + Send + Sync + 'static) -> Self {
        self.when_condition(Predicate::simple(test))
    }

    /// Like [`Self::when`], with the earlier events of the partial match.
    pub fn when_after(self, test: impl Fn(&T, &Earlier<'_, T>) -> bool + Send + Sync + 'static) -> Self {
        self.when_condition(Predicate::iterative(test))
    }

    /// The step also accepts the events that pass this test.
    pub fn or(self, test: impl Fn(&T) -> bool + Send + Sync + 'static) -> Self {
        self.or_condition(Predicate::simple(test))
    }

    /// The step repeats only until an event passes this test.
    pub fn until(self, test: impl Fn(&T) -> bool + Send + Sync + 'static) -> Self {
        self.until_condition(Predicate::simple(test))
    }
}
