//! Aggregates the rows of a stream before their exchange.

use flott_dataflow::api::ChangeStream;
use flott_table::aggregate::{Combining, Local};

use super::node::Step;
use super::operator::Operator;
use super::plan::Plan;
use crate::former::Feature;

impl Plan {
    /// How the input of a stateful node can be combined.
    pub(super) fn local(&self, at: usize, operator: &Operator) -> Option<Local> {
        let (inputs, settings) = (&self.nodes[at].1, &self.settings);
        match (operator, &self.nodes[inputs[0]].0.step) {
            _ if !settings.has(Feature::Optimizer) || settings.without_chaining => None,
            // It could not be chained to a union, or to a scan with a parallelism of its own.
            (_, Step::Union | Step::Values(_)) => None,
            (_, Step::Scan(source))
                if source.scan.is_single_task() || source.info.options.contains_key("scan.parallelism") =>
            {
                None
            }
            (Operator::Group { spec, .. }, _) => Local::of_group(spec),
            (Operator::Sliced(spec), _) => Local::of_window(spec),
            _ => None,
        }
    }

    /// That input, combined. It changes neither results nor state, so it is no node, and stored plans do not have it.
    pub(super) fn combined(&self, at: usize, operator: &Operator, rows: &ChangeStream) -> ChangeStream {
        let Some(local) = self.local(at, operator) else { return rows.clone() };
        rows.transform("LocalAggregate", move |ctx| Ok(Combining::new(ctx, local.clone())))
            .uid(&format!("{}/local", self.uids[at]))
            .inserted()
    }
}
