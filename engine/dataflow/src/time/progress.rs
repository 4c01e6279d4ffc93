//! The watermarks in a source's snapshot, so that event time goes on where it was.
//!
//! They are in the source's state, because they hold only together with its positions. Splits move between tasks at a
//! restore, so each task gets the items of all.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::source::SplitId;

/// A watermark further ahead of the clock comes from a wrong timestamp. Local times lead by up to 14 hours.
const AHEAD_MS_MAX: i64 = 24 * 3_600_000;

/// Of one strategy in one task. The format is frozen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// Changes with the strategy.
    pub strategy: u64,
    pub subtask: u32,
    pub parallelism: u32,
    pub emitted: i64,
    /// The watermark of the records from splits without ids, even if it is held.
    pub reached: i64,
    pub splits: Vec<(u64, i64)>,
}

/// What one task takes from the progress of all.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Restored {
    /// What all tasks had emitted, even idle ones. It holds however the splits are assigned now.
    pub lowest: i64,
    /// What any task had reached; and what this one had, unless the job is rescaled.
    pub highest: i64,
    pub own: i64,
    pub splits: BTreeMap<SplitId, i64>,
}

impl Restored {
    pub fn of(all: &[Progress], strategy: u64, subtask: u32, parallelism: u32, now_ms: i64) -> Self {
        let tasks = || all.iter().filter(|task| task.strategy == strategy);
        let credible = |watermark: Option<i64>| {
            watermark.filter(|time| time.saturating_sub(now_ms) <= AHEAD_MS_MAX).unwrap_or(i64::MIN)
        };
        let own = tasks().find(|task| (task.subtask, task.parallelism) == (subtask, parallelism));
        let mut splits = BTreeMap::new();
        for (id, watermark) in tasks().flat_map(|task| &task.splits) {
            // A task that waits for its splits stores them all again.
            let lowest = splits.entry(SplitId(*id)).or_insert(i64::MAX);
            *lowest = credible(Some(*watermark)).min(*lowest);
        }
        splits.retain(|_, watermark| *watermark > i64::MIN);
        Restored {
            lowest: credible(tasks().map(|task| task.emitted).min()),
            highest: credible(tasks().map(|task| task.reached).max()),
            own: credible(own.map(|task| task.reached)),
            splits,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(subtask: u32, emitted: i64, splits: &[(u64, i64)]) -> Progress {
        let (reached, splits) = (emitted + 1, splits.to_vec());
        Progress { strategy: 7, subtask, parallelism: 3, emitted, reached, splits }
    }

    #[test]
    fn the_watermark_is_that_of_the_slowest_task() {
        let all = [task(0, 10, &[(5, 12)]), task(1, 20, &[(5, 14)]), task(2, 30, &[])];
        let splits = [(SplitId(5), 12)].into();
        assert_eq!(Restored::of(&all, 7, 1, 3, 0), Restored { lowest: 10, highest: 31, own: 21, splits });
        assert_eq!(Restored::of(&all, 7, 1, 2, 0).own, i64::MIN);
    }

    #[test]
    fn another_strategy_and_a_time_far_in_the_future_are_not_restored() {
        let (time, nothing) = (2 * AHEAD_MS_MAX, Restored::of(&[], 7, 0, 3, 0));
        let all = [task(0, time, &[(5, time)])];
        assert_eq!(Restored::of(&all, 7, 0, 3, AHEAD_MS_MAX).lowest, time);
        assert_eq!(Restored::of(&all, 7, 0, 3, 0), nothing);
        assert_eq!(Restored::of(&all, 8, 0, 3, time), nothing);
    }

    #[test]
    fn the_format_is_frozen() {
        let mut bytes = Vec::new();
        crate::codec::encode_value(&task(1, 20, &[(5, -2)]), &mut bytes).unwrap();
        assert_eq!(bytes, [7, 1, 3, 40, 42, 1, 5, 3]);
    }
}
