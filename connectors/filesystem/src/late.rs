//! Finds the files that are added to a partition after a stream has read it. It does no I/O.
//!
//! A partition that has lost a file was overwritten or compacted, so its new files may repeat rows and are not read.
//! A writer may add those before it removes the old ones. A new file therefore waits for a later listing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flott_connectors::files::FileEntry;
use flott_dataflow::key::stable_hash;
use serde::{Deserialize, Serialize};

use crate::warehouse::Values;

/// Beyond either, the partition that has not changed for the longest time is no longer listed.
pub const PARTITIONS_MAX: usize = 1000;
pub const FILES_MAX: usize = 50_000;
/// A partition is listed again after this share of the time for which it has not changed.
const QUIET_SHARE: u64 = 4;
const PAUSE_MS_MAX: u64 = 3_600_000;
const WAIT_MIN: Duration = Duration::from_secs(10);

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Partition {
    /// Hashes of files.
    read: BTreeSet<u64>,
    /// Each with the time at which it was found.
    waiting: BTreeMap<u64, u64>,
    has_read_late: bool,
    changed_ms: u64,
    listed_ms: u64,
}

/// Stored in snapshots.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LateFiles {
    partitions: BTreeMap<Vec<Option<String>>, Partition>,
    is_full: bool,
}

/// The partition has lost files, and has others that were added.
#[derive(Debug, PartialEq)]
pub struct Replaced;

fn hash(file: &FileEntry) -> u64 {
    stable_hash(&(file.path.to_string_lossy(), file.length, file.modified_ns as u64))
}

impl LateFiles {
    /// Takes the first listing of a partition.
    pub fn watch(&mut self, values: Vec<Option<String>>, files: &[FileEntry], now_ms: u64) {
        let newest = files.iter().map(|file| (file.modified_ns / 1_000_000) as u64).max();
        let changed_ms = newest.filter(|time| (1..now_ms).contains(time)).unwrap_or(now_ms);
        let read = files.iter().map(hash).collect();
        self.partitions
            .insert(values, Partition { read, changed_ms, listed_ms: now_ms, ..Partition::default() });
        self.trim();
    }

    pub fn is_due(&self, values: &Values, now_ms: u64) -> bool {
        self.partitions.get(values).is_some_and(|Partition { changed_ms, listed_ms, .. }| {
            now_ms.abs_diff(*listed_ms)
                >= PAUSE_MS_MAX.min(listed_ms.saturating_sub(*changed_ms) / QUIET_SHARE)
        })
    }

    /// Whether a partition was ever dropped for the limits.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Takes a later listing, and returns the files that have waited long enough.
    pub fn added(
        &mut self,
        values: &Values,
        mut files: Vec<FileEntry>,
        now_ms: u64,
        wait: Duration,
    ) -> Result<Vec<FileEntry>, Replaced> {
        let Some(partition) = self.partitions.get_mut(values) else { return Ok(Vec::new()) };
        let listed = files.len();
        files.retain(|file| !partition.read.contains(&hash(file)));
        let has_lost = listed - files.len() < partition.read.len();
        if has_lost && (!files.is_empty() || partition.has_read_late && listed > 0) {
            self.partitions.remove(values);
            return Err(Replaced);
        }
        let found_ms = |file| partition.waiting.get(&hash(file)).map_or(now_ms, |time| now_ms.min(*time));
        let found = Vec::from_iter(files.iter().map(found_ms));
        let mut ready = Vec::new();
        partition.waiting.clear();
        partition.listed_ms = now_ms;
        for (file, found_ms) in files.into_iter().zip(found) {
            partition.changed_ms = now_ms;
            if Duration::from_millis(now_ms - found_ms) < wait.max(WAIT_MIN) {
                partition.waiting.insert(hash(&file), found_ms);
            } else {
                partition.read.insert(hash(&file));
                ready.push(file);
            }
        }
        if !ready.is_empty() {
            partition.has_read_late = true;
            self.trim();
        }
        Ok(ready)
    }

    fn trim(&mut self) {
        while self.partitions.len() > PARTITIONS_MAX
            || self.partitions.values().map(|partition| partition.read.len()).sum::<usize>() > FILES_MAX
        {
            // One that is too large by itself must not take the others along.
            let order = |partition: &Partition| (partition.read.len() <= FILES_MAX, partition.changed_ms);
            let oldest = self.partitions.iter().min_by_key(|(_, partition)| order(partition));
            let Some(values) = oldest.map(|(values, _)| values.clone()) else { return };
            self.partitions.remove(&values);
            self.is_full = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use flott_dataflow::codec::decode_value;

    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn day(number: u64) -> Vec<Option<String>> {
        vec![Some(format!("{number:04}"))]
    }

    fn files(names: &str) -> Vec<FileEntry> {
        let file = |name: char| FileEntry { path: name.to_string().into(), length: 1, modified_ns: 0 };
        names.chars().map(file).collect()
    }

    /// A partition with the file `a`, after these listings at these seconds. Each must give the files beside it.
    fn after(listings: &[(u64, &str, &str)]) -> LateFiles {
        let mut late = LateFiles::default();
        late.watch(day(1), &files("a"), 0);
        for (seconds, listed, read) in listings {
            assert_eq!(
                late.added(&day(1), files(listed), seconds * 1000, Duration::ZERO),
                Ok(files(read)),
                "{seconds}"
            );
        }
        late
    }

    #[test]
    fn an_added_file_is_read_once_unless_it_replaces_another() {
        after(&[
            (1, "ab", ""),
            (9, "abc", ""),
            (11, "abc", "b"),
            (19, "abc", "c"),
            (99, "abc", ""),
            (100, "", ""),
        ]);
        let rewritten = vec![FileEntry { modified_ns: 1, ..files("a").remove(0) }];
        for (mut late, last) in [
            (after(&[(1, "ab", "")]), files("b")),
            (after(&[(1, "", "")]), files("b")),
            (after(&[(1, "ab", ""), (11, "ab", "b")]), files("b")),
            (after(&[]), rewritten),
        ] {
            assert_eq!(late.added(&day(1), last, 20_000, Duration::ZERO), Err(Replaced));
            assert!(!late.is_due(&day(1), DAY_MS));
        }
    }

    #[test]
    fn quiet_partitions_are_listed_seldom_and_dropped_first() {
        let mut late = after(&[]);
        let is_listed = |now: &u64| {
            late.is_due(&day(1), *now) && late.added(&day(1), files("a"), *now, Duration::ZERO).is_ok()
        };
        assert!((24..60).contains(&(0..DAY_MS).step_by(60_000).filter(is_listed).count()));
        // The first names have the newest files.
        for number in 2..2000 {
            let modified_ns = u128::from(DAY_MS - number) * 1_000_000;
            late.watch(day(number), &[FileEntry { modified_ns, ..files("a").remove(0) }], DAY_MS);
        }
        assert!(late.is_full() && late.partitions.into_keys().eq((2..).take(PARTITIONS_MAX).map(day)));
    }

    #[test]
    fn a_partition_with_too_many_files_is_dropped_alone() {
        let mut late = after(&[]);
        let file = |number: usize| FileEntry { path: number.to_string().into(), length: 1, modified_ns: 0 };
        late.watch(day(2), &Vec::from_iter((0..=FILES_MAX).map(file)), DAY_MS);
        assert!(late.is_full() && late.partitions.into_keys().eq([day(1)]));
    }

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        let late = after(&[(1, "ab", ""), (11, "abc", "b")]);
        let sample =
            b"\x01\x01\x01\x040001\x02\xfd\xa5\xb6\xbe\xf9\xff\xee\xee\x06\xc7\xe8\xb9\xe5\xef\xee\xcf\x8dv\
            \x01\xce\xbc\xf7\xb9\xdc\xdc\xb0\x95\xf3\x01\xf8U\x01\xf8U\xf8U\x00";
        assert_eq!(decode_value::<LateFiles>(sample).unwrap(), late);
    }
}
