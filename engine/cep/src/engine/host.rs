//! What the engine needs from its user, and the limits that it keeps.

use std::cmp::Ordering;

use flott_schema::{Error, Result};

use super::automaton::Verdict;
use super::parked::{Node, Terms};

/// Stores the events of one key. Positions number them in their order.
pub trait Host {
    /// The events that one partial match has taken. The default has none.
    type Trail: Clone + Default;

    /// Whether the current event meets a condition, after this trail. `partial` numbers the partial matches of the event.
    fn holds(&mut self, condition: usize, trail: &Self::Trail, partial: usize) -> Result<bool>;

    /// Appends the current event, as one of this step.
    fn take(&mut self, trail: &mut Self::Trail, step: usize) -> Result<()>;

    /// The position of the first or last event of a step, or else of the last event of all. `None` skips nothing.
    fn skip_target(&mut self, trail: &Self::Trail, step: Option<(usize, bool)>) -> Result<Option<u64>>;

    /// Receives a match, with the time of the event or deadline that has settled it.
    fn emit(&mut self, trail: &Self::Trail, time: i64) -> Result<()>;

    /// Receives a partial match whose time is over.
    fn time_out(&mut self, _trail: &Self::Trail, _deadline: i64) -> Result<()> {
        Ok(())
    }

    /// Appends all that conditions can ever read of a trail. Returns `false` if that is unknown.
    fn summarize(&mut self, trail: &Self::Trail, summary: &mut Vec<u8>) -> bool;

    /// Appends the events that `leader` has taken after the position `since`.
    fn catch_up(&mut self, trail: &mut Self::Trail, since: u64, leader: &Self::Trail);

    /// The error for a key beyond a limit.
    fn refuse(&mut self, excess: Excess) -> Error;

    /// Lets a run park partial matches. Each match must then discard the others of its start.
    #[doc(hidden)]
    fn parking(&self) -> Option<&dyn Parking<Self::Trail>> {
        None
    }
}

/// What a host knows of the trails that take event after event in one state.
pub trait Parking<T> {
    /// Orders the matches of one start by their last event, and then by the pattern's preference. The least is emitted.
    /// Partial matches of one start with the same future have the order of their matches.
    fn rank(&self, one: &T, other: &T) -> Ordering;

    /// The values that the conditions of a state read from this trail alone, if they stay the same while it loops there.
    fn terms(&self, state: usize, trail: &T) -> Option<Terms>;

    /// Whether the current event meets a condition, after the trails of a node.
    fn verdict(&self, condition: usize, node: &Node) -> Verdict;

    /// Appends the events before this position to the step that loops.
    fn extend(&self, trail: &mut T, end: u64);
}

/// The limits of one key for one pattern. Beyond them the job fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// Partial matches that each event is tested against. Those that no condition can tell apart count as one.
    pub partial_matches: usize,
    /// Events that are held for matches. It also limits all partial and waiting matches together.
    pub events: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { partial_matches: 10_000, events: 1_000_000 }
    }
}

/// Which of the [`Limits`] was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    /// [`Limits::partial_matches`].
    PartialMatches,
    /// [`Limits::events`].
    Events,
}
