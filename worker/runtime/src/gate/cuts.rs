//! Combines what the barriers of a gate's channels separate.

use std::collections::BTreeMap;

use flott_dataflow::cut::Cut;

/// Barriers of aborted snapshots are never asked for.
const KEPT: usize = 1024;

/// By checkpoint, those that are not whole.
#[derive(Default)]
pub struct Cuts(BTreeMap<u64, Cut>);

impl Cuts {
    pub(super) fn note(&mut self, checkpoint: u64, cut: Cut) {
        let known = self.0.entry(checkpoint).or_default();
        *known = cut.max(*known);
        if self.0.len() > KEPT {
            self.0.pop_first();
        }
    }

    /// That of an aligned barrier. Earlier ones are forgotten.
    pub fn of(&mut self, checkpoint: u64) -> Cut {
        self.0.retain(|other, _| *other >= checkpoint);
        self.0.get(&checkpoint).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_is_whole_only_if_it_is_on_all_channels() {
        let mut cuts = Cuts::default();
        [(2, Cut::Partial), (2, Cut::Snapshotting), (3, Cut::Snapshotting)]
            .into_iter()
            .for_each(|(id, cut)| cuts.note(id, cut));
        let seen = [1, 2, 2, 3, 4].map(|checkpoint| cuts.of(checkpoint));
        assert_eq!(seen, [Cut::Whole, Cut::Partial, Cut::Partial, Cut::Snapshotting, Cut::Whole]);
    }
}
