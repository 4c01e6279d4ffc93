//! A partial match, and those that follow it. Their serialized form is frozen.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::automaton::Automaton;
use super::host::Host;
use super::queue::Started;

/// The position of the partial match that has yet to begin.
pub(super) const UNSTARTED: u64 = u64::MAX;

/// A partial or whole match.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Attempt<T> {
    /// Of its first event.
    pub position: u64,
    pub time: i64,
    pub trail: T,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Partial<T> {
    pub state: usize,
    pub leader: Attempt<T>,
    /// By their start, each with the last position that its trail knows of.
    pub followers: VecDeque<(Attempt<T>, u64)>,
}

impl<T> Started for Attempt<T> {
    fn position(&self) -> u64 {
        self.position
    }
}

impl<T> Started for Partial<T> {
    fn position(&self) -> u64 {
        self.leader.position
    }
}

impl<T> Partial<T> {
    /// With its followers.
    pub fn size(&self) -> usize {
        1 + self.followers.len()
    }
}

impl<T: Default> Partial<T> {
    pub fn unstarted(automaton: &Automaton) -> Self {
        let leader = Attempt { position: UNSTARTED, time: i64::MAX, trail: T::default() };
        Partial { state: automaton.start, leader, followers: VecDeque::new() }
    }

    /// Replaces the leader by the first follower, if there is one.
    pub fn promote(&mut self, host: &mut impl Host<Trail = T>) -> bool {
        let Some((mut next, since)) = self.followers.pop_front() else { return false };
        host.catch_up(&mut next.trail, since, &self.leader.trail);
        self.leader = next;
        true
    }
}
