//! A deduplication of a window emits its rows when that closes, long after their own event time.
//!
//! If a later step goes by that time, the deduplication holds its watermark before the start of its open windows. No state
//! differs, so a restored plan does so too.

use std::collections::{BTreeMap, BTreeSet};

use flott_table::state::Emit;
use flott_table::window::Assign;

use super::node::Step;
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
            Vec::from_iter(inputs.iter().enumerate().filter_map(timed))
        });
        let waits = |at: usize| {
            matches!(&self.nodes[at].0.step, Step::Stateful { spec: Operator::Rank(rank), .. }
                if matches!(rank.emit, Emit::AtWatermark { .. }))
        };
        let is_of_window = |(at, column): Place| {
            let (node, inputs) = &self.nodes[at];
            matches!(node.step, Step::Assign(_)) && column >= self.nodes[inputs[0]].0.types.len()
        };
        let places = self.lineage(times).into_iter().filter(|(at, _)| waits(*at));
        let early = places.filter(|place| !self.lineage([*place]).into_iter().any(is_of_window));
        early.map(|(at, _)| (at, self.windows_below(at))).collect()
    }

    /// These places, and those from which their values come.
    fn lineage(&self, places: impl IntoIterator<Item = Place>) -> BTreeSet<Place> {
        let (mut next, mut found) = (Vec::from_iter(places), BTreeSet::new());
        while let Some((at, column)) = next.pop() {
            let (node, inputs) = &self.nodes[at];
            if !found.insert((at, column)) || inputs.is_empty() {
                continue;
            }
            let width = self.nodes[inputs[0]].0.types.len();
            let passed = match &node.step {
                Step::Calc { project, .. } => {
                    next.extend(columns(project.get(column)).into_iter().map(|read| (inputs[0], read)));
                    continue;
                }
                Step::Union | Step::Assign(_) | Step::Prefilter(_) => width,
                Step::KeyLookup(..) | Step::LoadedLookup(..) => width,
                // The collection is the last column of its input.
                Step::Unnest(_) => width - 1,
                Step::Stateful { spec: Operator::Rank(rank), .. } => rank.width,
                _ => 0,
            };
            next.extend(inputs.iter().filter(|_| column < passed).map(|input| (*input, column)));
        }
        found
    }

    /// The nearest window on each path to a node.
    fn windows_below(&self, at: usize) -> Vec<Assign> {
        let (mut next, mut windows) = (BTreeSet::from([at]), Vec::new());
        while let Some(at) = next.pop_last() {
            match &self.nodes[at].0.step {
                Step::Assign(window) => windows.push(*window),
                Step::Stateful {
                    spec: Operator::Sliced(_) | Operator::CountingDistinct(_) | Operator::Sessions(_),
                    ..
                } => {}
                _ => next.extend(&self.nodes[at].1),
            }
        }
        windows
    }
}
