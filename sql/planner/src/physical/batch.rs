//! Replaces operators that emit at the end of input by batch operators.

use flott_dataflow::api::ChangeStream;
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_table::batch::aggregate::{Aggregating, HashAggregate, Materializing, PartialAggregating};
use flott_table::batch::runner::{BatchOperator, BatchRunner};
use flott_table::batch::sort::{MergeSort, Sorting};
use flott_table::convert::Conversion;
use flott_table::over::{Analyzing, Pace};
use flott_table::state::{Emit, partition_key};
use flott_types::Type;

use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use super::steps::Batch;
use crate::settings::PlannerSettings;

fn add<S: Clone + Send + Sync + 'static, Op: BatchOperator>(
    input: &ChangeStream,
    name: &str,
    spec: &S,
    open: fn(&OperatorContext, &S) -> Op,
) -> ChangeStream {
    let spec = spec.clone();
    input.transform(name, move |ctx| {
        let spec = spec.clone();
        Ok(BatchRunner::new(ctx, move |ctx| Ok(open(ctx, &spec))))
    })
}

impl Batch {
    /// Adds the node `at` of a plan to a job.
    pub fn build(
        &self,
        _plan: &Plan,
        _at: usize,
        inputs: &[&ChangeStream],
        name: &str,
        uid: &str,
    ) -> Result<ChangeStream> {
        let by =
            |rows: &ChangeStream, keys: &[Type]| rows.key_by(&partition_key(keys.iter().map(Type::arrow)));
        let (input, partial_name, partial_uid) =
            (inputs[0], format!("Partial{name}"), format!("{uid}/Partial"));
        let stream = match self {
            Batch::Aggregate(spec) => {
                let partial = add(input, &partial_name, spec, PartialAggregating::open).uid(&partial_uid);
                add(&by(&partial, &spec.input[..spec.keys]), name, spec, Aggregating::open)
            }
            Batch::Sort(spec) => {
                let partial = spec
                    .limit
                    .map(|_| add(input, &partial_name, spec, Sorting::open_partial).uid(&partial_uid));
                add(
                    &by(partial.as_ref().unwrap_or(input), &spec.input[..spec.keys]),
                    name,
                    spec,
                    Sorting::open,
                )
            }
            Batch::Materialize(types) => {
                add(&by(input, types), name, types, |ctx, types| Materializing::open(ctx, types))
            }
            Batch::Over(spec) => {
                let spec = spec.clone();
                by(input, &spec.input[..spec.keys]).transform(name, move |ctx| {
                    let spec = spec.clone();
                    Ok(BatchRunner::new(ctx, move |ctx| Analyzing::open(ctx, &spec)))
                })
            }
        };
        Ok(stream.uid(uid))
    }
}

/// Batch mode has no watermarks, so windows too close at the end of input.
fn is_final(emit: Emit) -> bool {
    !matches!(emit, Emit::Changes { .. })
}

fn replacement(node: &Node) -> Option<Batch> {
    let (Step::Stateful { spec, .. }, [from]) = (&node.step, &node.inputs[..]) else { return None };
    let input = from.types.clone();
    Some(match spec {
        Operator::Convert { spec, .. }
            if spec.conversion == Conversion::RetractToAppend
                && spec.keys == input.len()
                && spec.varying.is_empty() =>
        {
            Batch::Materialize(input)
        }
        _ if from.retracts() => return None,
        Operator::Group { spec, .. } if is_final(spec.emit) => {
            Batch::Aggregate(HashAggregate { keys: spec.keys, calls: spec.calls.clone(), input })
        }
        Operator::Rank(spec) if is_final(spec.emit) => Batch::Sort(MergeSort {
            keys: spec.keys,
            order: spec.order.clone(),
            later_wins: spec.later_wins,
            limit: Some(spec.limit).filter(|limit| *limit != usize::MAX),
            width: spec.width,
            with_number: spec.with_number,
            input,
        }),
        Operator::Sort(spec) if is_final(spec.emit) => Batch::Sort(MergeSort {
            keys: 0,
            order: spec.order.clone(),
            later_wins: false,
            limit: None,
            width: spec.output.len(),
            with_number: false,
            input,
        }),
        Operator::Over(plan) if plan.spec.pace == Pace::AtEnd => Batch::Over(plan.spec.clone()),
        _ => return None,
    })
}

pub fn rewrite(node: Node, settings: &PlannerSettings) -> Node {
    match replacement(&node).filter(|_| settings.uses_batch_operators()) {
        Some(step @ Batch::Aggregate(_)) => Node { step: Step::Batch(step), kind: "HashAggregate", ..node },
        Some(step) => Node { step: Step::Batch(step), ..node },
        None => node,
    }
}
