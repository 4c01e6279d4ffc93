//! Decides which offsets to commit to the group, and when. Pure.
//!
//! One commit is in flight at a time. Offsets that complete meanwhile are merged, keeping the newest per
//! partition, because a finished partition appears in only one checkpoint.

use std::collections::BTreeMap;

use super::split::{KafkaSplit, TopicPartition};

pub(super) type Offsets = BTreeMap<TopicPartition, i64>;

#[derive(Default)]
pub(super) struct Commits {
    under_way: Option<Offsets>,
    waiting: Offsets,
}

impl Commits {
    /// Queues the offsets of splits that a completed checkpoint holds, or that were emitted this far.
    pub fn completed<'a>(&mut self, splits: impl IntoIterator<Item = &'a KafkaSplit>) {
        let offsets = splits.into_iter().filter(|split| split.next >= 0);
        self.waiting.extend(offsets.map(|split| (split.partition.clone(), split.next)));
    }

    /// The offsets to commit now.
    pub fn begin(&mut self) -> Option<&Offsets> {
        if self.under_way.is_some() || self.waiting.is_empty() {
            return None;
        }
        self.under_way = Some(std::mem::take(&mut self.waiting));
        self.under_way.as_ref()
    }

    /// Ends the in-flight commit and returns its offsets.
    pub fn answered(&mut self) -> Offsets {
        self.under_way.take().unwrap_or_default()
    }

    /// Whether no commit is queued or in flight.
    pub fn is_done(&self) -> bool {
        self.under_way.is_none() && self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(partition: i32, next: i64) -> KafkaSplit {
        KafkaSplit::new(("a", partition).into(), next, None)
    }

    fn at(next: i64) -> KafkaSplit {
        of(0, next)
    }

    fn offsets(offsets: &Offsets) -> Vec<i64> {
        offsets.values().copied().collect()
    }

    #[test]
    fn one_commit_is_under_way_and_the_newest_follows() {
        let mut commits = Commits::default();
        commits.completed(&[at(-2)]);
        assert!(commits.is_done(), "nothing is known of it yet");
        commits.completed(&[at(1)]);
        assert_eq!(offsets(commits.begin().unwrap()), [1]);
        commits.completed(&[at(2), of(1, 7)]);
        commits.completed(&[at(3)]);
        assert_eq!(commits.begin(), None);
        assert_eq!(offsets(&commits.answered()), [1]);
        assert!(!commits.is_done());
        assert_eq!(offsets(commits.begin().unwrap()), [3, 7], "the other one has ended");
        commits.answered();
        assert!(commits.is_done());
    }
}
