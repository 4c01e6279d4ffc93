//! A partial match, and those that follow it. Their serialized form is frozen.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::automaton::Automaton;
use super::followers::Followers;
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
    pub followers: Followers<(Attempt<T>, u64)>,
}

impl<T> Attempt<T> {
    /// A follower of this leader, with all its events.
    pub fn caught_up(&self, (mut follower, since): (Self, u64), host: &mut impl Host<Trail = T>) -> Self {
        host.catch_up(&mut follower.trail, since, &self.trail);
        follower
    }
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

    /// The position at which its last one began.
    pub fn last_position(&self) -> u64 {
        self.followers.back().map_or(&self.leader, |(last, _)| last).position
    }
}

impl<T: Clone + Default> Partial<T> {
    pub fn unstarted(automaton: &Automaton) -> Self {
        let leader = Attempt { position: UNSTARTED, time: i64::MAX, trail: T::default() };
        Partial { state: automaton.start, leader, followers: Followers::default() }
    }

    /// Replaces the leader by the first follower, if there is one.
    pub fn promote(&mut self, host: &mut impl Host<Trail = T>) -> bool {
        let Some(next) = self.followers.pop_front_if(|_| true) else { return false };
        self.leader = self.leader.caught_up(next, host);
        true
    }

    /// Makes followers of another with its future, all of whose starts are later. `now` is the last position.
    pub fn append(&mut self, other: Self, host: &mut impl Host<Trail = T>, now: u64) {
        self.followers.push_back((other.leader.clone(), now), self.state);
        for follower in other.followers.into_iter() {
            self.followers.push_back((other.leader.caught_up(follower, host), now), self.state);
        }
    }

    /// Has the followers of a snapshot join again, so that [`Self::absorb`] can compare them together.
    pub fn rejoin(&mut self, host: &mut impl Host<Trail = T>, now: u64) {
        if self.followers.segments().first().is_some_and(|first| first.state.is_none()) {
            for follower in std::mem::take(&mut self.followers).into_iter() {
                self.followers.push_back((self.leader.caught_up(follower, host), now), self.state);
            }
        }
    }

    /// Takes in others with its future. Of those that began together, only the one whose match would be emitted stays.
    pub fn absorb(&mut self, mut others: Vec<Self>, host: &mut impl Host<Trail = T>, now: u64) {
        for other in &mut others {
            if order(&other.leader, &self.leader, host).is_lt() {
                std::mem::swap(self, other);
            }
        }
        let mut new = Vec::new();
        for Partial { leader, followers, .. } in others {
            for segment in followers.into_segments() {
                // Followers that joined in one state catch up alike, so one of them stands for all.
                let is_shared = segment.state.is_some()
                    && self.followers.segments().iter().any(|own| own.includes(&segment));
                let [own, other] =
                    [&self.leader, &leader].map(|one| one.caught_up(segment.first().clone(), host));
                if !(is_shared && order(&own, &other, host).is_le()) {
                    new.extend(segment.into_all().into_iter().map(|one| leader.caught_up(one, host)));
                }
            }
            new.push(leader);
        }
        new.retain(|one| !self.beats(one, host));
        let first = new.iter().map(|one| one.position).min().unwrap_or(UNSTARTED);
        while let Some(last) = self.followers.pop_back_if(|(last, _)| last.position >= first) {
            new.push(self.leader.caught_up(last, host));
        }
        new.sort_by(|one, other| order(one, other, host));
        new.dedup_by_key(|one| one.position);
        new.into_iter().for_each(|one| self.followers.push_back((one, now), self.state));
    }

    /// Whether it has the start of another, with a trail that ranks no later.
    fn beats(&self, other: &Attempt<T>, host: &mut impl Host<Trail = T>) -> bool {
        let own = match other.position == self.leader.position {
            true => Some(self.leader.clone()),
            false => (self.followers.search(|(one, _)| one.position < other.position))
                .filter(|(one, _)| one.position == other.position)
                .map(|one| self.leader.caught_up(one.clone(), host)),
        };
        own.is_some_and(|own| order(&own, other, host).is_le())
    }
}

/// By their starts, and then as the host ranks them.
fn order<T>(one: &Attempt<T>, other: &Attempt<T>, host: &impl Host<Trail = T>) -> Ordering {
    let rank = || host.parking().map_or(Ordering::Equal, |parking| parking.rank(&one.trail, &other.trail));
    one.position.cmp(&other.position).then_with(rank)
}
