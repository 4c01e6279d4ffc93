//! Chooses the next coordinator to try, and the delay. Pure: the caller supplies time and randomness.

use std::collections::BTreeMap;

/// Delay before the first retry. It grows by a quarter each time, so that it is still short when an election ends.
const DELAY_MIN_MS: u64 = 40;

/// Longest delay.
const DELAY_MAX_MS: u64 = 1_000;

/// The search for the leader.
#[derive(Debug)]
pub(super) struct Search {
    /// Configured addresses first, then those learned from a leader.
    addresses: Vec<String>,
    configured: usize,
    /// Index of the configured address to try next.
    next: usize,
    /// The leader according to a coordinator or an earlier session; tried before the configured addresses.
    hint: Option<String>,
    /// Hints followed since the last delay.
    hints_followed: usize,
    delay_ms: u64,
    /// The last failure of each address, so that it is logged only once.
    said: BTreeMap<String, String>,
}

impl Search {
    /// Searches these addresses in order.
    pub(super) fn new(addresses: Vec<String>) -> Self {
        let said = BTreeMap::new();
        let configured = addresses.len();
        Search { addresses, configured, next: 0, hint: None, hints_followed: 0, delay_ms: DELAY_MIN_MS, said }
    }

    /// Adds the leader's list of coordinators: the group may have changed since this worker was configured.
    pub(super) fn learn(&mut self, coordinators: &[String]) {
        self.addresses.truncate(self.configured);
        for address in coordinators {
            if !self.addresses.contains(address) {
                self.addresses.push(address.clone());
            }
        }
        self.next %= self.addresses.len().max(1);
    }

    /// The address to try now.
    pub(super) fn address(&mut self) -> String {
        if let Some(hint) = self.hint.take() {
            return hint;
        }
        let address = self.addresses.get(self.next).cloned().unwrap_or_default();
        self.next = (self.next + 1) % self.addresses.len().max(1);
        address
    }

    /// Records a redirect to the leader; returns true if it should be tried at once. Redirect loops are not
    /// followed.
    pub(super) fn follow(&mut self, leader: &str) -> bool {
        if leader.is_empty() || self.hints_followed > self.addresses.len() {
            return false;
        }
        self.hints_followed += 1;
        self.hint = Some(leader.to_string());
        true
    }

    /// The backoff after a failed attempt. `chance` is a random number for jitter, so that workers do not all
    /// retry at once.
    pub(super) fn delay_ms(&mut self, chance: u64) -> u64 {
        self.hints_followed = 0;
        let full = self.delay_ms;
        self.delay_ms = (full + full / 4).min(DELAY_MAX_MS);
        // Between half and the full delay.
        full / 2 + chance % (full / 2 + 1)
    }

    /// Records a successful registration. That address is tried first after a disconnect, unless `left`
    /// clears the hint.
    pub(super) fn found(&mut self, address: &str) {
        self.hint = Some(address.to_string());
        self.hints_followed = 0;
        self.delay_ms = DELAY_MIN_MS;
        self.said.clear();
    }

    /// Records a broken connection. Other coordinators, if any, are tried first: this one may be hung rather
    /// than dead.
    pub(super) fn left(&mut self, address: &str) {
        if self.addresses.len() > 1 {
            self.hint = None;
            if let Some(index) = self.addresses.iter().position(|known| known == address) {
                self.next = (index + 1) % self.addresses.len();
            }
        }
    }

    /// Whether this failure is new for the address, and should be logged.
    pub(super) fn is_news(&mut self, address: &str, reason: &str) -> bool {
        match self.said.get_mut(address) {
            Some(said) if said == reason => false,
            Some(said) => {
                *said = reason.to_string();
                true
            }
            None => {
                // Bound the map in case the leader keeps changing its address.
                if self.said.len() > 4 * self.addresses.len() + 16 {
                    self.said.clear();
                }
                self.said.insert(address.to_string(), reason.to_string());
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(addresses: &[&str]) -> Search {
        Search::new(addresses.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn addresses_are_tried_in_turn() {
        let mut search = search(&["a", "b"]);
        assert_eq!([search.address(), search.address(), search.address()], ["a", "b", "a"]);
    }

    #[test]
    fn a_leader_that_was_left_is_tried_last() {
        let mut search = search(&["a", "b", "c"]);
        search.found("b");
        search.left("b");
        assert_eq!([search.address(), search.address(), search.address()], ["c", "a", "b"]);
        let mut alone = Search::new(vec!["a".into()]);
        alone.found("a");
        alone.left("a");
        assert_eq!(alone.address(), "a");
    }

    #[test]
    fn coordinators_that_were_added_later_are_tried_too_and_removed_ones_are_not() {
        let mut search = search(&["a"]);
        search.learn(&["b".into(), "a".into(), "c".into()]);
        search.found("a");
        search.left("a");
        assert_eq!([search.address(), search.address(), search.address()], ["b", "c", "a"]);
        search.learn(&["c".into()]);
        assert_eq!([search.address(), search.address(), search.address()], ["c", "a", "c"]);
    }

    #[test]
    fn a_named_leader_is_tried_next_but_not_in_circles() {
        let mut search = search(&["a", "b"]);
        search.address();
        assert!(!search.follow(""));
        assert!(search.follow("c"));
        assert_eq!(search.address(), "c");
        assert!(search.follow("b"));
        assert_eq!(search.address(), "b");
        assert!(search.follow("c"));
        assert_eq!(search.address(), "c");
        assert!(!search.follow("b"));
        search.delay_ms(0);
        assert!(search.follow("b"));
    }

    #[test]
    fn delays_grow_to_a_bound_are_spread_and_start_small_again_once_registered() {
        let mut search = search(&["a"]);
        for full in [40, 50, 62, 77, 96, 120, 150, 187, 233, 291, 363, 453, 566, 707, 883, 1_000, 1_000] {
            let before = search.delay_ms;
            let low = search.delay_ms(0);
            search.delay_ms = before;
            let high = search.delay_ms(full / 2);
            assert_eq!((low, high), (full / 2, full / 2 * 2));
        }
        for chance in 0..10_000 {
            assert!((500..=1_000).contains(&search.delay_ms(chance)));
        }
        search.found("a");
        assert!(search.delay_ms(u64::MAX) <= 40);
    }

    #[test]
    fn after_a_lost_session_its_leader_is_asked_first() {
        let mut search = search(&["a", "b", "c"]);
        search.address();
        search.found("c");
        assert_eq!([search.address(), search.address()], ["c", "b"]);
    }

    #[test]
    fn the_same_reason_is_news_once_for_each_address_until_registered_again() {
        let mut search = search(&["a", "b"]);
        assert!(search.is_news("a", "refused"));
        assert!(search.is_news("b", "refused"));
        assert!(!search.is_news("a", "refused"));
        assert!(search.is_news("a", "timed out"));
        search.found("b");
        assert!(search.is_news("a", "timed out"));
    }
}
