//! Ranges of values, each with the rows that it is from. Ranges are added in runs, which are merged by size.

use std::ops::ControlFlow;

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
}

impl Bounds {
    pub fn add(&mut self, mut entries: Vec<Entry>) {
        if entries.is_empty() {
            return;
        }
        while let Some((run, targets)) = self.runs.pop_if(|(_, targets)| targets.len() <= 2 * entries.len()) {
            entries.extend((0..).zip(targets).filter_map(|(at, target)| Some((run.bounds_at(at)?, target))));
        }
        entries.sort();
        let run = Ordered::of_sorted(entries.iter().map(|(bounds, _)| *bounds));
        self.runs.push((run, entries.iter().map(|(_, target)| *target).collect()));
    }

    pub fn bytes(&self) -> usize {
        self.runs.iter().map(|(run, targets)| run.bytes() + size_of_val(&targets[..])).sum()
    }

    /// Visits the targets of the entries that fit the limits, and moves out those for which that returns `true`.
    pub fn take(&mut self, limits: Limits, taken: &mut Vec<Entry>, mut visit: impl FnMut(Target) -> bool) {
        for (run, targets) in &mut self.runs {
            let mut rest = run.narrowed([0, targets.len() as u32], limits);
            while let Some(at) = run.next(&mut rest, limits) {
                if visit(targets[at as usize]) {
                    taken.extend(run.bounds_at(at).map(|bounds| (bounds, targets[at as usize])));
                    run.remove(at);
                }
            }
        }
    }

    /// Adds the target of each entry that fits the limits. It gives up if `found` would have more than `most`.
    pub fn find(&self, limits: Limits, found: &mut Vec<Target>, most: usize) -> ControlFlow<()> {
        // The rows of old runs may have expired.
        for (run, targets) in self.runs.iter().rev() {
            let mut rest = run.narrowed([0, targets.len() as u32], limits);
            while let Some(at) = run.next(&mut rest, limits) {
                if found.len() >= most {
                    return ControlFlow::Break(());
                }
                found.push(targets[at as usize]);
            }
        }
        ControlFlow::Continue(())
    }
}
