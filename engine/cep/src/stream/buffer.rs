//! The events that the partial matches of one key share.
//!
//! An event is stored once. A trail is a chain of links to events, and trails that fork share the links before the fork.

use flott_dataflow::key::stable_hash;
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::condition::Condition;
use crate::Pattern;
use crate::engine::{Automaton, Excess, Host, Limits, Run, Scratch};

/// Fewer links are not worth sweeping.
const SWEPT_MIN: usize = 32;
/// Partial matches that hold the same events in many combinations have more links than events.
const LINKS_PER_EVENT_MAX: usize = 16;

/// The events of a match, or of a partial match that has timed out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Match<T> {
    /// The name or id of the pattern.
    pub pattern: String,
    /// The version of its [`PatternUpdate`], or else zero.
    pub version: u64,
    /// The time of the event or deadline that has settled it. At the end of the input, that of the task's latest event, or
    /// the earliest time that is not late.
    pub timestamp_ms: i64,
    /// The steps that have events, in the pattern's order.
    pub steps: Vec<(String, Vec<T>)>,
}

impl<T> Match<T> {
    /// The events of a step, in their order.
    pub fn events(&self, step: &str) -> &[T] {
        self.steps.iter().find(|(name, _)| name == step).map_or(&[], |(_, events)| events)
    }

    /// The first event of a step.
    pub fn first(&self, step: &str) -> Option<&T> {
        self.events(step).first()
    }

    /// The last event of a step.
    pub fn last(&self, step: &str) -> Option<&T> {
        self.events(step).last()
    }
}

/// The last link.
type Trail = Option<usize>;

/// A pattern that is ready to run.
pub(crate) struct Compiled<C> {
    pub name: String,
    pub version: u64,
    pub automaton: Automaton,
    /// Runs of another automaton cannot be read.
    pub fingerprint: u64,
    conditions: Vec<C>,
}

impl<C: Clone> Compiled<C> {
    pub fn new(name: &str, version: u64, pattern: &Pattern<C>) -> Result<Self> {
        let (automaton, conditions) = Automaton::compile(pattern)
            .map_err(|error| Error::user(format!("pattern '{name}' is invalid: {}", error.message())))?;
        let (fingerprint, conditions) = (stable_hash(&automaton), conditions.into_iter().cloned().collect());
        Ok(Compiled { name: name.into(), version, automaton, fingerprint, conditions })
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Link {
    event: usize,
    step: usize,
    before: Trail,
}

#[derive(Clone, Serialize, Deserialize)]
struct Store<T> {
    /// Each with its position.
    events: Vec<(u64, T)>,
    /// A link comes after the one before it.
    links: Vec<Link>,
    /// The links that the last sweep has left.
    live: usize,
}

impl<T> Store<T> {
    /// From the last event to the first.
    fn walk(&self, trail: Trail) -> impl Iterator<Item = &Link> {
        std::iter::successors(trail.map(|at| &self.links[at]), |link| link.before.map(|at| &self.links[at]))
    }

    fn link(&mut self, trail: &mut Trail, event: usize, step: usize) {
        self.links.push(Link { event, step, before: trail.replace(self.links.len()) });
    }

    /// Drops the links and events that no trail reaches.
    fn sweep(&mut self, run: &mut Run<Trail>) {
        /// Keeps the marked items, and returns the new place of each.
        fn compact<I>(items: &mut Vec<I>, marks: &[bool]) -> Vec<usize> {
            let mut kept = marks.iter();
            items.retain(|_| kept.next() == Some(&true));
            marks
                .iter()
                .scan(0, |next, mark| Some(std::mem::replace(next, *next + usize::from(*mark))))
                .collect()
        }
        let (mut links, mut events) = (vec![false; self.links.len()], vec![false; self.events.len()]);
        run.trails_mut().flatten().for_each(|at| links[*at] = true);
        for (at, link) in self.links.iter().enumerate().rev() {
            if links[at] {
                events[link.event] = true;
                link.before.into_iter().for_each(|before| links[before] = true);
            }
        }
        let (links, events) = (compact(&mut self.links, &links), compact(&mut self.events, &events));
        for link in &mut self.links {
            (link.event, link.before) = (events[link.event], link.before.map(|before| links[before]));
        }
        run.trails_mut().flatten().for_each(|at| *at = links[*at]);
        self.live = self.links.len();
    }
}

/// The events that a partial match has taken, and the time of the event that it is offered.
pub struct Earlier<'a, T> {
    store: &'a Store<T>,
    names: &'a [String],
    trail: Trail,
    timestamp_ms: i64,
}

impl<'a, T> Earlier<'a, T> {
    /// The events of a step, the latest first. There are none for an unknown name.
    pub fn events(&self, step: &str) -> impl Iterator<Item = &'a T> + use<'a, T> {
        let (store, step) = (self.store, self.names.iter().position(|name| name == step));
        store
            .walk(self.trail)
            .filter(move |link| Some(link.step) == step)
            .map(|link| &store.events[link.event].1)
    }

    /// The first event of a step.
    pub fn first(&self, step: &str) -> Option<&'a T> {
        self.events(step).last()
    }

    /// The latest event of a step.
    pub fn last(&self, step: &str) -> Option<&'a T> {
        self.events(step).next()
    }

    /// The event time or processing time of the offered event.
    pub fn timestamp_ms(&self) -> i64 {
        self.timestamp_ms
    }
}

/// What one key holds for one pattern. Its serialized form is frozen.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Buffer<T> {
    pub version: u64,
    fingerprint: u64,
    position: u64,
    run: Run<Trail>,
    store: Store<T>,
}

/// What patterns have found for one key.
pub(super) struct Found<T> {
    pub matches: Vec<Match<T>>,
    /// `None` if nobody wants them.
    pub timed_out: Option<Vec<Match<T>>>,
    /// The pattern that has exceeded a limit.
    pub excess: Option<(String, Excess)>,
    pub scratch: Scratch<Trail>,
}

impl<T: Clone> Buffer<T> {
    pub fn new<C>(pattern: &Compiled<C>) -> Self {
        let store = Store { events: Vec::new(), links: Vec::new(), live: 0 };
        Buffer {
            version: pattern.version,
            fingerprint: pattern.fingerprint,
            position: 0,
            run: Run::default(),
            store,
        }
    }

    /// Refuses a pattern that differs from the one that it was made for.
    pub fn check<C>(&self, pattern: &Compiled<C>) -> Result<()> {
        if self.fingerprint == pattern.fingerprint {
            return Ok(());
        }
        Err(Error::configuration(format!("pattern '{}' has changed since the snapshot", pattern.name))
            .with_remedy("run the original, or give the operator another uid"))
    }

    pub fn is_empty(&self) -> bool {
        self.run.first_position().is_none()
    }

    pub fn deadline<C>(&self, pattern: &Compiled<C>) -> Option<i64> {
        self.run.deadline(&pattern.automaton)
    }

    pub fn has_waiting(&self) -> bool {
        self.run.has_waiting()
    }

    /// As [`Run::finish`].
    pub fn finish<C: Condition<T>>(
        &mut self,
        pattern: &Compiled<C>,
        time: i64,
        found: &mut Found<T>,
    ) -> Result<()> {
        let mut host = Offer { pattern, store: &mut self.store, found, event: None, time };
        self.run.finish(&pattern.automaton, &mut host, time)
    }

    /// Advances to a time, and offers the events of that time.
    pub fn offer<C: Condition<T>>(
        &mut self,
        pattern: &Compiled<C>,
        (time, events): (i64, &[T]),
        limits: &Limits,
        found: &mut Found<T>,
    ) -> Result<()> {
        let mut scratch = std::mem::take(&mut found.scratch);
        let mut host = Offer { pattern, store: &mut self.store, found, event: None, time };
        self.run.advance(&pattern.automaton, &mut host, time, &mut scratch)?;
        for event in events {
            self.position += 1;
            host.event = Some((self.position, event));
            self.run.step(&pattern.automaton, &mut host, (self.position, time), limits, &mut scratch)?;
            if host.store.links.len() >= SWEPT_MIN.max(2 * host.store.live) {
                host.store.sweep(&mut self.run);
                if host.store.events.len().max(host.store.live / LINKS_PER_EVENT_MAX) > limits.events {
                    return Err(host.refuse(Excess::Events));
                }
            }
        }
        found.scratch = scratch;
        Ok(())
    }
}

struct Offer<'a, T, C> {
    pattern: &'a Compiled<C>,
    store: &'a mut Store<T>,
    found: &'a mut Found<T>,
    event: Option<(u64, &'a T)>,
    time: i64,
}

impl<T: Clone, C> Offer<'_, T, C> {
    fn collect(&self, trail: Trail, timestamp_ms: i64) -> Match<T> {
        let names = self.pattern.automaton.names();
        let mut steps: Vec<(String, Vec<T>)> = names.iter().map(|name| (name.clone(), Vec::new())).collect();
        self.store
            .walk(trail)
            .for_each(|link| steps[link.step].1.push(self.store.events[link.event].1.clone()));
        steps.retain(|(_, events)| !events.is_empty());
        steps.iter_mut().for_each(|(_, events)| events.reverse());
        Match { pattern: self.pattern.name.clone(), version: self.pattern.version, timestamp_ms, steps }
    }
}

impl<T: Clone, C: Condition<T>> Host for Offer<'_, T, C> {
    type Trail = Trail;

    fn holds(&mut self, condition: usize, trail: &Trail, _partial: usize) -> Result<bool> {
        let names = self.pattern.automaton.names();
        let earlier = Earlier { store: self.store, names, trail: *trail, timestamp_ms: self.time };
        Ok(self.event.is_some_and(|(_, event)| self.pattern.conditions[condition].holds(event, &earlier)))
    }

    fn take(&mut self, trail: &mut Trail, step: usize) -> Result<()> {
        let (position, event) = self.event.ok_or_else(|| Error::internal("a step takes no event"))?;
        if self.store.events.last().is_none_or(|(last, _)| *last != position) {
            self.store.events.push((position, event.clone()));
        }
        self.store.link(trail, self.store.events.len() - 1, step);
        Ok(())
    }

    fn skip_target(&mut self, trail: &Trail, step: Option<(usize, bool)>) -> Result<Option<u64>> {
        let mut links = self.store.walk(*trail).filter(|link| step.is_none_or(|(step, _)| link.step == step));
        let link = if let Some((_, false)) = step { links.last() } else { links.next() };
        Ok(link.map(|link| self.store.events[link.event].0))
    }

    fn emit(&mut self, trail: &Trail, time: i64) -> Result<()> {
        self.found.matches.push(self.collect(*trail, time));
        Ok(())
    }

    fn time_out(&mut self, trail: &Trail, deadline: i64) -> Result<()> {
        let partial = self.found.timed_out.is_some().then(|| self.collect(*trail, deadline));
        self.found.timed_out.iter_mut().zip(partial).for_each(|(all, partial)| all.push(partial));
        Ok(())
    }

    fn summarize(&mut self, _trail: &Trail, _summary: &mut Vec<u8>) -> bool {
        self.pattern.conditions.iter().all(C::is_simple)
    }

    fn catch_up(&mut self, trail: &mut Trail, since: u64, leader: &Trail) {
        let missed = self.store.walk(*leader).take_while(|link| self.store.events[link.event].0 > since);
        let missed: Vec<Link> = missed.copied().collect();
        missed.iter().rev().for_each(|link| self.store.link(trail, link.event, link.step));
    }

    fn refuse(&mut self, excess: Excess) -> Error {
        self.found.excess = Some((self.pattern.name.clone(), excess));
        Error::user("a pattern exceeds a limit")
    }
}
