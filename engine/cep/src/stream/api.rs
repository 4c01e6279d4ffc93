//! Applies patterns to a keyed stream.

use std::cmp::Ordering;
use std::marker::PhantomData;
use std::sync::Arc;

use flott_dataflow::api::{DataStream, KeyedStream};
use flott_dataflow::batch::{Batch, Record};
use flott_dataflow::context::count;
use flott_dataflow::key::KeySelector;
use flott_dataflow::operator::{Collector, Operator, OutputTag};
use flott_dataflow::state::TimeDomain;
use flott_schema::Result;

use super::buffer::Match;
use super::condition::Condition;
use super::function::Finder;
use super::updates::{PatternUpdate, Updated};
use crate::Pattern;

/// Finds patterns among the records of each key.
pub trait Patterns<T, S> {
    /// Looks for one pattern. Matches and errors carry its name.
    fn pattern<C: Condition<T>>(
        &self,
        name: &str,
        pattern: &Pattern<C>,
    ) -> Result<PatternStream<'_, T, S, C>>;

    /// Looks for the patterns that `updates` puts and removes. Snapshots hold them.
    ///
    /// An event meets the patterns that apply when it is matched: in event time, when the watermark reaches it. That
    /// watermark is the smaller one of both streams, so `updates` must advance its own, or be idle.
    ///
    /// An invalid pattern fails the job, unless its error can go to the side output `rejected`.
    fn patterns<C: Condition<T> + Record>(
        &self,
        updates: &DataStream<PatternUpdate<C>>,
        rejected: Option<&OutputTag<String>>,
    ) -> PatternStream<'_, T, S, C>;
}

impl<T: Record, S: KeySelector<T>> Patterns<T, S> for KeyedStream<T, S> {
    fn pattern<C: Condition<T>>(
        &self,
        name: &str,
        pattern: &Pattern<C>,
    ) -> Result<PatternStream<'_, T, S, C>> {
        let mut finder = Finder::new();
        finder.add(name, pattern)?;
        let build = Box::new(|input: &Self, finder| input.process(finder));
        Ok(PatternStream { input: self, finder, build, counts_late: true })
    }

    fn patterns<C: Condition<T> + Record>(
        &self,
        updates: &DataStream<PatternUpdate<C>>,
        rejected: Option<&OutputTag<String>>,
    ) -> PatternStream<'_, T, S, C> {
        let (updates, rejected) = (updates.clone(), rejected.cloned());
        let build = Box::new(move |input: &Self, finder| {
            let function = Updated::new(finder, rejected);
            input.connect_broadcast(&updates.broadcast_state(&function.state)).process(function)
        });
        PatternStream { input: self, finder: Finder::new(), build, counts_late: true }
    }
}

/// A keyed stream with its patterns. By default they run in event time.
#[must_use = "call `matches`"]
pub struct PatternStream<'a, T, S, C> {
    input: &'a KeyedStream<T, S>,
    finder: Finder<T, C>,
    build: Box<dyn FnOnce(&KeyedStream<T, S>, Finder<T, C>) -> DataStream<Match<T>>>,
    counts_late: bool,
}

impl<T: Record, S, C> PatternStream<'_, T, S, C> {
    /// Matches events as they arrive, and measures `within` by the clock.
    pub fn in_processing_time(mut self) -> Self {
        self.finder.domain = TimeDomain::Processing;
        self
    }

    /// Orders the events of one event time. By default they keep their order of arrival.
    pub fn order_ties_by(mut self, order: impl Fn(&T, &T) -> Ordering + Send + Sync + 'static) -> Self {
        self.finder.ties = Some(Arc::new(order));
        self
    }

    /// Sends the events that the watermark has already reached to a side output. By default they are dropped and counted.
    pub fn side_output_late(mut self, tag: &OutputTag<T>) -> Self {
        (self.finder.late, self.counts_late) = (tag.clone(), false);
        self
    }

    /// Sends the partial matches that exceed `within` to a side output.
    pub fn side_output_timed_out(mut self, tag: &OutputTag<Match<T>>) -> Self {
        self.finder.timed_out = Some(tag.clone());
        self
    }

    /// Sets [`Limits::partial_matches`](crate::Limits::partial_matches); 10,000 by default.
    pub fn max_partial_matches(mut self, count: usize) -> Self {
        self.finder.limits.partial_matches = count;
        self
    }

    /// Sets [`Limits::events`](crate::Limits::events); a million by default.
    pub fn max_events(mut self, count: usize) -> Self {
        self.finder.limits.events = count;
        self
    }

    /// The matches. The side outputs belong to this stream.
    pub fn matches(self) -> DataStream<Match<T>> {
        let is_counted = self.counts_late && self.finder.domain == TimeDomain::Event;
        let late = self.finder.late.clone();
        let matches = (self.build)(self.input, self.finder).name("Pattern");
        if is_counted {
            _ = matches.side_output(&late).transform("LateEvents", |_| Ok(CountLate(PhantomData)));
        }
        matches
    }
}

/// Counts late events, since a function has no access to its operator's metrics.
struct CountLate<T>(PhantomData<T>);

impl<T: Record> Operator for CountLate<T> {
    type In = T;
    type Out = ();

    fn process(&mut self, batch: Batch<T>, out: &mut Collector<()>) -> Result<()> {
        count(&out.context().metrics.late_records_dropped, batch.len());
        Ok(())
    }
}
