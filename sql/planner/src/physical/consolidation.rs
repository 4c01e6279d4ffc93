//! Chooses where changes that cancel are dropped. That changes neither tables nor state, so it is no node, and stored
//! plans do not have it.

use std::collections::BTreeSet;

use flott_dataflow::api::ChangeStream;
use flott_table::consolidate::Consolidating;
use flott_table::over::Pace;
use flott_table::state::{Emit, Ttl};
use flott_types::connector::Changelog;

use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use crate::former::Feature;

/// Whether an operator gives a table from tables, and already skips the states within a batch.
fn skips_states(operator: &Operator) -> bool {
    match operator {
        Operator::Join { spec, .. } => spec.cancels && spec.expiry.is_none(),
        // A retraction removes the oldest equal value, so a row that comes and goes changes the order.
        Operator::Group { spec, .. } => {
            matches!(spec.emit, Emit::Changes { .. })
                && !spec.calls.iter().any(|call| call.function.is_ordered())
        }
        Operator::Rank(spec) => matches!(spec.emit, Emit::Changes { .. }),
        Operator::Over(plan) => plan.spec.pace == Pace::Changes,
        Operator::DynamicFilter(_) => true,
        _ => false,
    }
}

/// Whether its retractions equal their rows, and a key tells equal rows apart.
fn is_exact(node: &Node) -> bool {
    let drifts = node.drift.of_rows || !node.drift.varying().is_empty();
    node.changelog == Changelog::Retract && !node.keys.is_empty() && !drifts
}

impl Plan {
    /// For each node, whether its changes are consolidated.
    pub(super) fn consolidations(&self) -> Vec<bool> {
        let (settings, mut chosen) = (&self.settings, vec![false; self.nodes.len()]);
        // A program may write the rows of a query at once.
        let is_written_at_once =
            self.overwrites_at_once() || self.is_in_program && !self.columns().is_empty();
        if settings.is_batch
            || settings.without_chaining
            || !settings.has(Feature::Optimizer)
            || self.is_of_streams()
            || is_written_at_once
            || self.nodes.iter().any(|(node, _)| node.ttl(settings) != Ttl::default())
        {
            return chosen;
        }
        // Whether some reader of a node may need each change.
        let mut is_needed = vec![false; self.nodes.len()];
        self.roots.iter().for_each(|root| is_needed[*root] = true);
        for (at, (node, inputs)) in self.nodes.iter().enumerate().rev() {
            let needs = match &node.step {
                Step::Calc { .. } => is_needed[at],
                Step::Stateful { spec, .. } => !skips_states(spec),
                _ => true,
            };
            inputs.iter().for_each(|input| is_needed[*input] |= needs);
        }
        // Whether a node or the calcs before it have been chosen.
        let mut is_done = chosen.clone();
        for (at, (node, inputs)) in self.nodes.iter().enumerate() {
            // Any other scan may end in an exchange, to which nothing can be chained.
            let may_follow = match &node.step {
                Step::Scan(source) => node.remembers && !source.is_exact(),
                Step::Calc { .. } => !is_done[inputs[0]],
                step => matches!(step, Step::Stateful { .. }),
            };
            chosen[at] = may_follow && !is_needed[at] && is_exact(node);
            is_done[at] = chosen[at] || matches!(node.step, Step::Calc { .. }) && is_done[inputs[0]];
        }
        chosen
    }

    pub(super) fn consolidated(&self, at: usize, rows: &ChangeStream) -> ChangeStream {
        let key = BTreeSet::from_iter(self.nodes[at].0.keys.iter().flat_map(|key| key.columns.clone()));
        rows.transform("Consolidate", move |ctx| Ok(Consolidating::new(ctx, key.iter().copied().collect())))
            .uid(&format!("{}/consolidate", self.uids[at]))
            .inserted()
    }
}
