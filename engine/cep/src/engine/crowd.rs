//! What a run with many matches does to keep the cost of an event low.
//!
//! The first match of a start ends its other partial matches at once. Partial matches that only repeat a step are parked
//! until an event can move them. Neither depends on the order of a queue, so when they happen changes no result.

use std::collections::BTreeSet;
use std::vec::Drain;

use derive_where::derive_where;

use super::automaton::Automaton;
use super::host::{Host, Limits, Parking};
use super::parked::{Node, Parked};
use super::partial::{Attempt, Partial, UNSTARTED};
use super::queue::{Queue, Started};

/// A search may test so many nodes, so many more for each partial match that it wakes, and one for so many that are parked.
/// Beyond that, testing all is cheaper.
const NODES_MIN: usize = 64;
const NODES_OF_WOKEN: usize = 40;
const PARKED_OF_NODE: usize = 16;
/// Nothing is parked for so many events after such a search.
const PAUSE: u64 = 256;
/// The limit of tests for an event holds on average. Beyond it, each partial match may be tested so often.
const BURST: usize = 8;

/// Takes all matches, and gives the first of each start.
#[inline]
pub(super) fn firsts<'a, T>(
    parking: &dyn Parking<T>,
    ended: &'a mut Queue<Attempt<T>>,
) -> Drain<'a, Attempt<T>> {
    ended.0.sort_unstable_by(|one, other| {
        one.position.cmp(&other.position).then_with(|| parking.rank(&one.trail, &other.trail))
    });
    ended.0.dedup_by_key(|one| one.position);
    ended.0.drain(..)
}

#[derive(Clone, Debug)]
#[derive_where(Default)]
pub(super) struct Crowd<T> {
    pub parked: Parked<T>,
    /// The parked partial matches have taken all events before this position, though their trails lack them.
    pub end: u64,
    /// The starts of the waiting matches.
    matched: BTreeSet<u64>,
    paused_until: u64,
    /// The least size of the run since all its partial matches were merged.
    pub merged_size: usize,
    /// The tests beyond the limit that later events have not made up for.
    debt: usize,
}

impl<T: Clone + Default> Crowd<T> {
    /// Lets the first match of each start wait.
    #[inline]
    pub fn admit(
        &mut self,
        host: &mut impl Host<Trail = T>,
        ended: &mut Queue<Attempt<T>>,
        waiting: &mut Queue<Attempt<T>>,
        open: &mut Queue<Partial<T>>,
    ) {
        let Some(parking) = host.parking().filter(|_| !ended.0.is_empty()) else { return };
        firsts(parking, ended)
            .filter(|one| self.matched.insert(one.position))
            .for_each(|one| waiting.push(one));
        self.end_matched(host, open);
    }

    /// Drops the partial matches whose start has a match.
    pub fn end_matched(&self, host: &mut impl Host<Trail = T>, open: &mut Queue<Partial<T>>) {
        open.0.retain_mut(|partial| {
            while self.matched.contains(&partial.position()) {
                if !partial.promote(host) {
                    return false;
                }
            }
            true
        });
        open.repair();
    }

    pub fn forget_before(&mut self, position: u64) {
        while self.matched.first().is_some_and(|first| *first < position) {
            self.matched.pop_first();
        }
    }

    /// Whether parking pays. For more partial matches than the limit allows, it must only have kept their tests within that.
    pub fn may_park(&self, open: &Queue<Partial<T>>, is_excess: bool) -> bool {
        if is_excess {
            self.debt <= BURST * (self.parked.leaders() + open.0.len())
        } else {
            self.end >= self.paused_until
        }
    }

    /// Parks what it can. All have taken the events before `end`.
    pub fn park(&mut self, parking: &dyn Parking<T>, end: u64, open: &mut Queue<Partial<T>>) {
        let mut terms = Vec::new();
        let partials = Vec::from_iter(open.0.extract_if(.., |partial| {
            let found = parking.terms(partial.state, &partial.leader.trail);
            found.filter(|_| partial.position() != UNSTARTED).map(|found| terms.push(found)).is_some()
        }));
        open.repair();
        self.end = end;
        self.parked.add(terms.into_iter().zip(partials));
    }

    /// Wakes the partial matches whose nodes all pass a test.
    pub fn wake(
        &mut self,
        parking: &dyn Parking<T>,
        open: &mut Queue<Partial<T>>,
        enters: impl FnMut(&Node) -> bool,
    ) {
        self.parked.take(enters, |mut partial| {
            parking.extend(&mut partial.leader.trail, self.end);
            open.push(partial);
        });
    }

    /// Wakes those that the current event may move, or all if their terms tell too little. Returns whether any woke.
    pub fn wake_moved(
        &mut self,
        automaton: &Automaton,
        parking: &dyn Parking<T>,
        limits: &Limits,
        open: &mut Queue<Partial<T>>,
    ) -> bool {
        let (before, mut tested) = (open.0.len(), 0_usize);
        self.wake(parking, open, |node| {
            tested += 1;
            !automaton.repeats(node.state, &mut |condition| parking.verdict(condition, node))
        });
        let futile = tested.saturating_sub(NODES_OF_WOKEN * (open.0.len() - before));
        if futile > NODES_MIN + self.parked.leaders() / PARKED_OF_NODE || !self.may_park(open, true) {
            self.wake(parking, open, |_| true);
            self.paused_until = self.end + PAUSE;
        }
        self.debt = (self.debt + futile + open.0.len()).saturating_sub(limits.partial_matches);
        open.0.len() > before
    }
}
