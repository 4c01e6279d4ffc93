//! Chooses where changes wait for those that cancel them. That changes neither tables nor state, so it is no node, and stored
//! plans do not have it.

use std::collections::BTreeSet;

use flott_dataflow::api::ChangeStream;
use flott_table::aggregate::Call;
use flott_table::consolidate::Consolidating;
use flott_table::join::Deferral;
use flott_table::over::Pace;
use flott_table::state::Emit;
use flott_types::connector::Changelog;

use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use crate::exprs::may_fail_in_passing;
use crate::former::Feature;

/// An update that waits does not renew its row. With a shorter time to live, that delay would matter.
const DEFERRING_TTL_MS_MIN: i64 = 600_000;

/// What dropped changes mean to a reader of a node. Of several readers, the last in this order decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reader {
    /// An aggregate takes a change for about what it costs to drop it.
    GainsLittle,
    Gains,
    NeedsEach,
}

impl Reader {
    /// Only an operator that already skips the states within a batch may miss more.
    fn of(operator: &Operator) -> Self {
        match operator {
            // A retraction removes the oldest equal value, so a row that comes and goes changes the order.
            Operator::Group { spec, .. } if spec.calls.iter().any(|call| call.function.is_ordered()) => {
                Reader::NeedsEach
            }
            Operator::Group { spec, .. } if matches!(spec.emit, Emit::Changes { .. }) => Reader::GainsLittle,
            Operator::Join { spec, .. } if spec.cancels && spec.expiry.is_none() => Reader::Gains,
            Operator::Rank(spec) if matches!(spec.emit, Emit::Changes { .. }) => Reader::Gains,
            Operator::Over(plan) if plan.spec.pace == Pace::Changes => Reader::Gains,
            Operator::DynamicFilter(_) => Reader::Gains,
            _ => Reader::NeedsEach,
        }
    }
}

/// Whether its retractions equal their rows, and a key tells equal rows apart.
fn is_exact(node: &Node) -> bool {
    let drifts = node.drift.of_rows || !node.drift.varying().is_empty();
    node.changelog == Changelog::Retract && !node.keys.is_empty() && !drifts
}

impl Plan {
    /// Whether changes may wait for those that cancel them.
    fn may_skip_states(&self) -> bool {
        let settings = &self.settings;
        // A program may write the rows of a query at once.
        let is_written_at_once =
            self.overwrites_at_once() || self.is_in_program && !self.columns().is_empty();
        !(settings.is_batch
            || settings.without_chaining
            || !settings.has(Feature::Optimizer)
            || self.is_of_streams()
            || is_written_at_once)
    }

    /// The shortest time to live of any state.
    pub(super) fn shortest_ttl_ms(&self) -> Option<i64> {
        let ttls = self.nodes.iter().map(|(node, _)| node.ttl(&self.settings));
        ttls.flat_map(|ttl| [ttl.of(0), ttl.of(1)]).flatten().min()
    }

    /// For each node, when it and all later ones can bear that changes come late, and out of order between keys.
    pub(super) fn deferrals(&self) -> Vec<Deferral> {
        if !self.may_skip_states()
            || self.shortest_ttl_ms().is_some_and(|ttl_ms| ttl_ms < DEFERRING_TTL_MS_MIN)
        {
            return vec![Deferral::Never; self.nodes.len()];
        }
        let is_bounded = self.nodes.iter().all(|(node, _)| node.is_bounded);
        let judging =
            |fails: bool| if fails && !is_bounded { Deferral::WithCheckpoints } else { Deferral::Always };
        let mut all = vec![Deferral::Always; self.nodes.len()];
        for (at, (node, inputs)) in self.nodes.iter().enumerate().rev() {
            let own = match &node.step {
                Step::Calc { filter, project } => {
                    judging(filter.iter().chain(project).any(|expr| self.may_pass(at, expr)))
                }
                Step::Stateful { spec: Operator::Join { condition, .. }, .. } => {
                    judging(condition.iter().any(may_fail_in_passing))
                }
                // A conflict fails the job after a timeout.
                Step::Stateful { spec: Operator::FirstWins(_), .. } => Deferral::Never,
                Step::Stateful { spec: Operator::Group { spec, .. }, .. } => {
                    let minds =
                        |call: &Call| call.function.is_ordered() || call.function.definition().takes_one_row;
                    if spec.calls.iter().any(minds) { Deferral::Never } else { Deferral::Always }
                }
                _ => Deferral::Always,
            };
            all[at] = all[at].min(own);
            inputs.iter().for_each(|input| all[*input] = all[*input].min(all[at]));
        }
        all
    }

    /// For each node, whether its changes are consolidated.
    pub(super) fn consolidations(&self) -> Vec<bool> {
        let mut chosen = vec![false; self.nodes.len()];
        if !self.may_skip_states() || self.shortest_ttl_ms().is_some() {
            return chosen;
        }
        let (mut readers, ordered_keys) = (vec![Reader::GainsLittle; self.nodes.len()], self.ordered_keys());
        self.roots.iter().for_each(|root| readers[*root] = Reader::NeedsEach);
        for (at, (node, inputs)) in self.nodes.iter().enumerate().rev() {
            let reader = match &node.step {
                Step::Calc { .. } => readers[at],
                Step::Stateful { spec, .. } if !ordered_keys[at] => Reader::of(spec),
                _ => Reader::NeedsEach,
            };
            inputs.iter().for_each(|input| readers[*input] = readers[*input].max(reader));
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
            chosen[at] = may_follow && readers[at] == Reader::Gains && is_exact(node);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::testing::with_planner;

    #[test]
    fn a_join_does_not_defer_what_a_later_step_needs_at_once() {
        for (select, expected) in [
            ("MAX(a3 + total)", Deferral::Always),
            ("MAX(a3 / total)", Deferral::WithCheckpoints),
            ("LAST_VALUE(a3 + total)", Deferral::Never),
            ("SINGLE_VALUE(a3 + total)", Deferral::WithCheckpoints),
        ] {
            let query = format!(
                "SELECT {select} FROM a JOIN (SELECT b2, SUM(b3) total FROM b GROUP BY b2) ON a2 = b2 GROUP BY a1"
            );
            let plan = with_planner(&query, false, |planner, query| planner.query(query).unwrap());
            let join = plan.nodes.iter().position(|(node, _)| node.kind == "Join").unwrap();
            assert_eq!(plan.deferrals()[join], expected, "{select}");
        }
    }
}
