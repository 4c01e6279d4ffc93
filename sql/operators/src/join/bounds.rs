//! Ranges of values, each with the block of rows that it is from. Ranges are added in runs, which are merged by size.

use std::ops::ControlFlow;

use crate::batch::join::ordered::{Limits, Ordered};

/// The `low` and `high` of some rows of a block.
pub type Entry = ([i128; 2], u32);

#[derive(Default)]
pub struct Bounds {
    /// Each is more than twice as long as the next.
    runs: Vec<(Ordered, Vec<u32>)>,
}

impl Bounds {
    pub fn add(&mut self, mut entries: Vec<Entry>) {
        if entries.is_empty() {
            return;
        }
        while let Some((run, blocks)) = self.runs.pop_if(|(_, blocks)| blocks.len() <= 2 * entries.len()) {
            entries.extend(run.bounds().zip(blocks));
        }
        entries.sort();
        let run = Ordered::of_sorted(entries.iter().map(|(bounds, _)| *bounds));
        self.runs.push((run, entries.iter().map(|(_, block)| *block).collect()));
    }

    pub fn bytes(&self) -> usize {
        self.runs.iter().map(|(run, blocks)| run.bytes() + size_of_val(&blocks[..])).sum()
    }

    /// Adds the block of each entry that fits the limits. It gives up once `found` has more than `most`.
    pub fn find(&self, limits: Limits, found: &mut Vec<u32>, most: usize) -> ControlFlow<()> {
        for (run, blocks) in &self.runs {
            let mut rest = run.narrowed([0, blocks.len() as u32], limits);
            while let Some(at) = run.next(&mut rest, limits) {
                found.push(blocks[at as usize]);
                if found.len() > most {
                    return ControlFlow::Break(());
                }
            }
        }
        ControlFlow::Continue(())
    }
}
