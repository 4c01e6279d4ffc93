//! Read progress of partitions, for monitoring.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use super::split::TopicPartition;

/// One partition's read progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionProgress {
    /// The next offset to read.
    pub next: i64,
    /// The last known end offset.
    pub end: Option<i64>,
    /// The offset that this job committed to the group.
    pub committed: Option<i64>,
}

impl PartitionProgress {
    /// The number of unread records.
    pub fn lag(&self) -> u64 {
        self.end.map_or(0, |end| end.saturating_sub(self.next.max(0)).max(0).unsigned_abs())
    }
}

/// The partitions that a source reads in this process. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<BTreeMap<TopicPartition, PartitionProgress>>>);

impl Progress {
    /// The progress of each partition.
    pub fn partitions(&self) -> BTreeMap<TopicPartition, PartitionProgress> {
        self.lock().clone()
    }

    /// The number of unread records across all partitions.
    pub fn lag(&self) -> u64 {
        self.lock().values().map(PartitionProgress::lag).sum()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, PartitionProgress>> {
        self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    pub(super) fn change(&self, partition: &TopicPartition, change: impl FnOnce(&mut PartitionProgress)) {
        let mut partitions = self.lock();
        match partitions.get_mut(partition) {
            Some(progress) => change(progress),
            None => change(partitions.entry(partition.clone()).or_default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_what_is_left_of_all_partitions() {
        let progress = Progress::default();
        progress.change(&("a", 0).into(), |partition| (partition.next, partition.end) = (3, Some(10)));
        progress.change(&("a", 1).into(), |partition| (partition.next, partition.end) = (-2, Some(5)));
        progress.change(&("b", 0).into(), |partition| partition.next = 9);
        assert_eq!(progress.clone().lag(), 12);
        assert_eq!(progress.partitions()[&("a", 0).into()].lag(), 7);
    }
}
