//! Finds the files that are added to a partition after a stream has read it. It does no I/O.
//!
//! A partition that has lost a file was overwritten or compacted, so its new files may repeat rows and are not read.
//! A writer may add those before it removes the old ones. A new file therefore waits for a second listing.

use std::collections::{BTreeMap, BTreeSet};

use flott_connectors::files::FileEntry;
use flott_dataflow::key::stable_hash;
use serde::{Deserialize, Serialize};

use crate::listed::Origin;

/// Beyond either, the partition that has not changed for the longest time is no longer listed.
const PARTITIONS_MAX: usize = 1000;
const FILES_MAX: usize = 50_000;
/// A partition is listed again after this share of the rounds for which it has not changed.
const QUIET_SHARE: u64 = 4;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Partition {
    location: String,
    /// Hashes of files.
    read: BTreeSet<u64>,
    waiting: BTreeSet<u64>,
    /// Rounds.
    changed: u64,
    due: u64,
}

/// Stored in snapshots.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LateFiles {
    round: u64,
    partitions: BTreeMap<Origin, Partition>,
}

/// The partition has lost files, and has new ones.
#[derive(Debug, PartialEq)]
pub struct Replaced;

fn hash(file: &FileEntry) -> u64 {
    stable_hash(&(file.path.to_string_lossy(), file.length))
}

impl LateFiles {
    /// Takes the first listing of a partition.
    pub fn watch(&mut self, origin: Origin, location: String, files: &[FileEntry]) {
        let (read, waiting) = (files.iter().map(hash).collect(), BTreeSet::new());
        self.partitions.insert(origin, Partition { location, read, waiting, changed: self.round, due: 0 });
        self.trim();
    }

    /// Starts a round, and returns the partitions to list in it.
    pub fn due(&mut self) -> Vec<(Origin, String)> {
        self.round += 1;
        let due = self.partitions.iter().filter(|(_, partition)| partition.due <= self.round);
        due.map(|(origin, partition)| (origin.clone(), partition.location.clone())).collect()
    }

    /// Takes a later listing, and returns the files to read now.
    pub fn added(&mut self, origin: &Origin, mut files: Vec<FileEntry>) -> Result<Vec<FileEntry>, Replaced> {
        let Some(partition) = self.partitions.get_mut(origin) else { return Ok(Vec::new()) };
        let listed = files.len();
        files.retain(|file| !partition.read.contains(&hash(file)));
        if !files.is_empty() {
            if listed - files.len() < partition.read.len() {
                self.partitions.remove(origin);
                return Err(Replaced);
            }
            partition.changed = self.round;
        }
        partition.due = self.round + (self.round - partition.changed) / QUIET_SHARE;
        let (ready, new): (Vec<_>, _) =
            files.into_iter().partition(|file| partition.waiting.contains(&hash(file)));
        partition.read.extend(ready.iter().map(hash));
        partition.waiting = new.iter().map(hash).collect();
        if !ready.is_empty() {
            self.trim();
        }
        Ok(ready)
    }

    fn trim(&mut self) {
        while self.partitions.len() > PARTITIONS_MAX
            || self.partitions.values().map(|partition| partition.read.len()).sum::<usize>() > FILES_MAX
        {
            let oldest = self.partitions.iter().min_by_key(|(_, partition)| partition.changed);
            let Some(origin) = oldest.map(|(origin, _)| origin.clone()) else { return };
            self.partitions.remove(&origin);
        }
    }
}

#[cfg(test)]
mod tests {
    use flott_dataflow::codec::decode_value;

    use super::*;

    fn origin(day: usize) -> Origin {
        Origin { values: vec![Some(format!("{day:04}"))], format: "f".into() }
    }

    fn files(names: &str) -> Vec<FileEntry> {
        names
            .chars()
            .map(|name| FileEntry { path: name.to_string().into(), length: 1, modified_ns: 0 })
            .collect()
    }

    #[test]
    fn an_added_file_is_read_once_unless_it_replaces_another() {
        let mut late = LateFiles::default();
        late.watch(origin(1), "/p".into(), &[]);
        for (listed, read) in [("a", ""), ("ab", "a"), ("ab", "b"), ("ab", ""), ("abc", ""), ("", "")] {
            assert_eq!(late.added(&origin(1), files(listed)), Ok(files(read)), "{listed}");
        }
        assert_eq!(late.added(&origin(1), files("c")), Err(Replaced));
        assert_eq!(late.due(), []);
    }

    #[test]
    fn quiet_partitions_are_listed_seldom_and_dropped_first() {
        let mut late = LateFiles::default();
        late.watch(origin(9999), "/p".into(), &files("a"));
        let is_listed = |_: &u32| late.due().pop().map(|(one, _)| late.added(&one, files("a"))).is_some();
        assert!((30..60).contains(&(0..100_000).filter(is_listed).count()));
        (0..=PARTITIONS_MAX).for_each(|day| late.watch(origin(day), "/p".into(), &[]));
        assert!(late.partitions.keys().cloned().eq((1..=PARTITIONS_MAX).map(origin)));
    }

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        let mut late = LateFiles::default();
        late.watch(origin(1), "/p".into(), &files("a"));
        late.due();
        late.added(&origin(1), files("ab")).unwrap();
        let sample = b"\x01\x01\x01\x01\x040001\x01f\x02/p\x01\xd0\xf6\xc1\xb7\xc8\xc5\xfc\xaa\x83\x01\x01\xc2\xba\xe7\x84\xfb\xc9\xf2\xdaq\x01\x01";
        assert_eq!(decode_value::<LateFiles>(sample).unwrap(), late);
    }
}
