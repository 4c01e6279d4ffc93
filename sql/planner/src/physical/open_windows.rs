//! A deduplication of a window emits its rows when that closes, long after their own event time.
//!
//! If a later step goes by that time, the deduplication holds its watermark before the start of its open windows. No state
//! differs, so a restored plan does so too.

use std::collections::{BTreeMap, BTreeSet};

use flott_table::state::Emit;
use flott_table::window::Assign;

use super::node::{Node, Step};
use super::null_times::time_column;
use super::operator::Operator;
use super::plan::Plan;
use crate::exprs::columns;

/// A node, and one of its columns.
type Place = (usize, usize);

impl Plan {
    /// For each such deduplication, the windows that its rows may have.
    pub(super) fn open_windows(&self) -> BTreeMap<usize, Vec<Assign>> {
        let times = self.nodes.iter().flat_map(|(node, inputs)| {
            let timed = |(place, input): (usize, &usize)| Some((*input, time_column(&node.step, place)?));
            inputs.iter().enumerate().filter_map(timed)
        });
        let waits = |(at, _): &Place| {
            matches!(&self.nodes[*at].0.step, Step::Stateful { spec: Operator::Rank(rank), .. }
                if rank.limit == 1 && matches!(rank.emit, Emit::AtWatermark { .. }))
        };
        // A window's own columns are never late.
        let window_of = |(at, column): Place| match &self.nodes[at] {
            (Node { step: Step::Assign(window), .. }, inputs) if column < self.width(inputs[0]) => {
                Some(*window)
            }
            _ => None,
        };
        let mut windows = BTreeMap::<_, Vec<_>>::new();
        for place in self.lineage(times).into_iter().filter(waits) {
            windows
                .entry(place.0)
                .or_default()
                .extend(self.lineage([place]).into_iter().filter_map(window_of));
        }
        windows
    }

    fn width(&self, at: usize) -> usize {
        self.nodes[at].0.types.len()
    }

    /// These places, and those from which their values come, up to the nearest window.
    fn lineage(&self, places: impl IntoIterator<Item = Place>) -> BTreeSet<Place> {
        let (mut next, mut found) = (Vec::from_iter(places), BTreeSet::new());
        while let Some((at, column)) = next.pop() {
            let (node, inputs) = &self.nodes[at];
            let Some(&first) = inputs.first().filter(|_| found.insert((at, column))) else { continue };
            let passed = |count: usize| (column < count).then_some((first, column));
            match &node.step {
                Step::Calc { project, .. } => {
                    next.extend(columns(project.get(column)).into_iter().map(|read| (first, read)))
                }
                Step::Union => next.extend(inputs.iter().map(|input| (*input, column))),
                Step::Prefilter(_) | Step::KeyLookup(..) | Step::LoadedLookup(..) => {
                    next.extend(passed(self.width(first)))
                }
                // The collection is the last column of its input.
                Step::Unnest(_) => next.extend(passed(self.width(first) - 1)),
                Step::Stateful { spec: Operator::Rank(rank), .. } => next.extend(passed(rank.width)),
                Step::Stateful { spec: Operator::Over(plan), .. } => next.extend(passed(plan.spec.width)),
                Step::Stateful { spec: Operator::Join { .. } | Operator::TemporalJoin { .. }, .. } => next
                    .push(
                        passed(self.width(first)).unwrap_or_else(|| (inputs[1], column - self.width(first))),
                    ),
                _ => {}
            }
        }
        found
    }
}
