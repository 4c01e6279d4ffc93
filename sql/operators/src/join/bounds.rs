//! Ranges of values, each with the rows that it is from. Ranges are added in runs, which are merged by size.

mod spilled;

use std::ops::ControlFlow;

use flott_schema::Result;

pub use self::spilled::Disk;
use self::spilled::{LEAF_ENTRIES, Spilled};
use crate::batch::join::ordered::{Limits, Ordered};

/// A block, and the hash of a row in it or [`WHOLE`].
pub type Target = [u32; 2];
pub const WHOLE: u32 = 0;

/// The `low` and `high` of a target's rows.
pub type Entry = ([i128; 2], Target);

#[derive(Default)]
pub struct Bounds {
    /// Each is more than twice as long as the next.
    runs: Vec<(Ordered, Vec<Target>)>,
    /// Older entries, for which memory has run out. A search reads a leaf of each, so they are merged sooner.
    spilled: Vec<Spilled>,
}

fn entries_of((run, targets): (Ordered, Vec<Target>)) -> impl Iterator<Item = Entry> {
    (0..).zip(targets).filter_map(move |(at, target)| Some((run.bounds_at(at)?, target)))
}

impl Bounds {
    pub fn add(&mut self, mut entries: Vec<Entry>) {
        if entries.is_empty() {
            return;
        }
        while let Some(run) = self.runs.pop_if(|(_, targets)| targets.len() <= 2 * entries.len()) {
            entries.extend(entries_of(run));
        }
        entries.sort();
        let run = Ordered::of_sorted(entries.iter().map(|(bounds, _)| *bounds));
        self.runs.push((run, entries.iter().map(|(_, target)| *target).collect()));
    }

    /// Moves these entries and those in memory to a file, unless they are very few.
    pub fn spill(&mut self, mut entries: Vec<Entry>, disk: &Disk) -> Result<()> {
        if entries.len() + self.runs.iter().map(|(_, targets)| targets.len()).sum::<usize>()
            < LEAF_ENTRIES / 2
        {
            self.add(entries);
            return Ok(());
        }
        entries.extend(self.runs.drain(..).flat_map(entries_of));
        entries.sort();
        let (mut count, mut others) = (entries.len(), Vec::new());
        while let Some(run) = self.spilled.pop_if(|run| run.entries() <= 4 * count) {
            count += run.entries();
            others.push(run);
        }
        self.spilled.push(Spilled::merged(disk, entries, others)?);
        Ok(())
    }

    pub fn bytes(&self) -> usize {
        let in_memory = self.runs.iter().map(|(run, targets)| run.bytes() + size_of_val(&targets[..]));
        in_memory.chain(self.spilled.iter().map(Spilled::bytes)).sum()
    }

    /// Visits the targets of the entries that fit the limits, and moves out those for which that returns `true`.
    pub fn take(
        &mut self,
        limits: Limits,
        taken: &mut Vec<Entry>,
        mut visit: impl FnMut(Target) -> bool,
    ) -> Result<()> {
        for (run, targets) in &mut self.runs {
            let mut rest = run.narrowed([0, targets.len() as u32], limits);
            while let Some(at) = run.next(&mut rest, limits) {
                if visit(targets[at as usize]) {
                    taken.extend(run.bounds_at(at).map(|bounds| (bounds, targets[at as usize])));
                    run.remove(at);
                }
            }
        }
        self.spilled.iter_mut().try_for_each(|run| run.take(limits, taken, &mut visit))
    }

    /// Fills `found` with the targets for all limits. Returns `false`, and leaves it empty, if there are more than `most`.
    pub fn find_all(
        &self,
        all: impl Iterator<Item = Limits>,
        found: &mut Vec<Target>,
        most: usize,
    ) -> Result<bool> {
        for limits in all {
            if self.find(limits, found, most)?.is_break() {
                found.clear();
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Adds the target of each entry that fits the limits. It gives up if `found` would have more than `most`.
    pub fn find(&self, limits: Limits, found: &mut Vec<Target>, most: usize) -> Result<ControlFlow<()>> {
        // The rows of old runs may have expired.
        for (run, targets) in self.runs.iter().rev() {
            let mut rest = run.narrowed([0, targets.len() as u32], limits);
            while let Some(at) = run.next(&mut rest, limits) {
                if found.len() >= most {
                    return Ok(ControlFlow::Break(()));
                }
                found.push(targets[at as usize]);
            }
        }
        for run in self.spilled.iter().rev() {
            if run.find(limits, found, most)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Random;

    #[test]
    fn entries_are_found_and_taken_in_memory_and_on_disk() {
        for seed in 0..20 {
            let (folder, mut random) = (tempfile::tempdir().unwrap(), Random(seed));
            let mut below = |end: usize| random.below(end) as i128;
            let (disk, mut bounds, mut all, mut next) =
                (Disk::under(folder.path().into()), Bounds::default(), Vec::new(), 0..);
            for _ in 0..40 {
                let entries = Vec::from_iter((0..below(90)).zip(&mut next).map(|(_, at)| {
                    let low = below(999);
                    ([low, low + below(60)], [at, 1])
                }));
                all.extend(&entries);
                if below(3) == 0 {
                    bounds.spill(entries, &disk).unwrap()
                } else {
                    bounds.add(entries)
                }
                let most = below(999);
                let least = most + 30 - below(200);
                let (limits, mut found, mut taken) = (Some([most, least]), Vec::new(), Vec::new());
                let fits = |([low, high], _): &Entry| *low <= most && *high >= least;
                let wanted = Vec::from_iter(all.iter().filter(|entry| fits(entry)).map(|entry| entry.1));
                assert!(bounds.find(limits, &mut found, usize::MAX).unwrap().is_continue());
                found.sort();
                assert_eq!(found, wanted, "{seed}");
                assert_eq!(bounds.find(limits, &mut Vec::new(), 3).unwrap().is_break(), wanted.len() > 3);
                bounds.take(limits, &mut taken, |[at, _]| at % 3 > 0).unwrap();
                taken.sort_by_key(|entry| entry.1);
                let gone = all.extract_if(.., |entry| fits(entry) && entry.1[0] % 3 > 0);
                assert_eq!(taken, Vec::from_iter(gone), "{seed}");
            }
            assert!(!bounds.spilled.is_empty());
        }
    }
}
