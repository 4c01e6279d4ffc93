//! Tells streaming joins the unique keys of their inputs, and whether changes that cancel may emit nothing.

use flott_table::join::StreamingJoin;

use super::node::{Node, Step};
use super::operator::Operator;
use crate::former::Feature;
use crate::settings::PlannerSettings;

fn join_of(step: &mut Step) -> Option<&mut StreamingJoin> {
    match step {
        Step::Stateful { spec: Operator::Join { spec, .. }, .. } => Some(spec),
        _ => None,
    }
}

/// After a failure, a sink without transactions holds rows from beyond the snapshot. Every change of a table that is
/// replayed must reach it again.
fn repeat_changes(node: &mut Node) {
    if node.reads_changes() {
        join_of(&mut node.step).into_iter().for_each(|join| join.cancels = false);
        node.inputs.iter_mut().for_each(repeat_changes);
    }
}

pub fn rewrite(mut node: Node, settings: &PlannerSettings) -> Node {
    if !settings.has(Feature::Optimizer) {
        return node;
    }
    if let Some(join) = join_of(&mut node.step) {
        for (unique, input) in join.unique.iter_mut().zip(&node.inputs).filter(|(_, input)| input.retracts())
        {
            let shortest = input.keys.iter().min_by_key(|key| key.columns.len());
            *unique = shortest.map(|key| key.columns.clone()).unwrap_or_default();
        }
        join.cancels = join.retracts != [false; 2];
    } else if let Step::Sink(sink) = &node.step
        && !sink.info.primary_key.is_empty()
        && !sink.write.delivery().is_held()
    {
        repeat_changes(&mut node);
    }
    node
}
