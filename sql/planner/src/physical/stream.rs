//! Lowers and builds the steps of stream jobs in Python.

use std::sync::Arc;
use std::time::Duration;

use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use flott_dataflow::api::ChangeStream;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::{ChangeBatch, KeyColumn};
use flott_dataflow::time::WatermarkStrategy;
use flott_schema::Result;
use flott_table::process::{Process, Route};
use flott_table::stateful::Runner;

use super::lower::{Lowering, materialize};
use super::node::{Node, Step};
use super::plan::Plan;
use crate::logical::{Rel, StreamStep, Watermarks};

/// Sets the tasks of the last operator of a stream. One task stays one in a rescale.
macro_rules! with_tasks {
    ($stream:expr, $tasks:expr) => {
        match $tasks {
            Some(1) => $stream.single_task(),
            Some(tasks) => $stream.parallelism(tasks),
            None => $stream,
        }
    };
}

impl Lowering<'_> {
    pub(super) fn stream(&self, rel: &Rel, step: &StreamStep, needed: &[usize]) -> Result<Node> {
        let inputs = rel.inputs.iter().map(|input| self.input(input, &input.columns()).map(materialize));
        let inputs = inputs.collect::<Result<Vec<_>>>()?;
        let (kind, detail) = match step {
            StreamStep::Process(Process { function, route, .. }) => {
                ("Python", format!("name=[{}], route=[{route:?}]", function.definition().name))
            }
            StreamStep::Watermarks(step) => {
                ("Watermarks", format!("watermark=[{}]", inputs[0].names[step.column]))
            }
        };
        let (names, types) = rel.fields.iter().map(|field| (field.name.clone(), field.ty.clone())).unzip();
        Ok(Node { names, types, ..Node::new(kind, detail, Step::Stream(step.clone()), inputs) }
            .select(needed.iter().copied()))
    }
}

impl StreamStep {
    fn tasks(&self) -> Option<u32> {
        match self {
            StreamStep::Process(step) => step.tasks,
            StreamStep::Watermarks(step) => step.tasks,
        }
    }

    /// A stage's state follows its name, whatever becomes of its input.
    pub(super) fn name(&self) -> Option<&str> {
        match self {
            StreamStep::Process(step) => Some(&step.function.definition().name),
            StreamStep::Watermarks(_) => None,
        }
    }

    pub(super) fn build(&self, plan: &Plan, inputs: &[&ChangeStream], name: &str, uid: &str) -> ChangeStream {
        match self {
            StreamStep::Process(step) => process(step, inputs, uid),
            StreamStep::Watermarks(step) => {
                plan.chain_watermarks(inputs[0].env());
                watermarks(*step, inputs[0], name, uid)
            }
        }
    }
}

fn process(step: &Process, inputs: &[&ChangeStream], uid: &str) -> ChangeStream {
    let rows = match step.route {
        Route::Forward => inputs[0].clone(),
        Route::Rebalance => inputs[0].rebalance(),
        Route::Broadcast => inputs[0].broadcast(),
        Route::Key => inputs[0].key_by(&[KeyColumn::Nullable(0)]),
    };
    let (others, spec) =
        (Vec::from_iter(inputs[1..].iter().map(|input| input.broadcast())), Arc::new(step.clone()));
    let name = &step.function.definition().name;
    let rows = rows
        .transform_with(&Vec::from_iter(&others), name, move |ctx| Ok(Runner::stateless(ctx, spec.clone())))
        .uid(uid);
    match step.tasks {
        // A single task would have one key group, and its state could never be spread.
        Some(tasks) if step.route == Route::Key => rows.parallelism(tasks),
        tasks => with_tasks!(rows, tasks),
    }
}

fn watermarks(step: Watermarks, rows: &ChangeStream, name: &str, uid: &str) -> ChangeStream {
    // The monotonous strategy subtracts one again.
    let mut strategy = WatermarkStrategy::monotonous().with_timestamp(move |batch: &ChangeBatch| {
        let times = batch.columns()[step.column].as_primitive::<TimestampMillisecondType>();
        times.iter().flatten().max().unwrap_or(i64::MIN).saturating_add(1)
    });
    if let Some(idle_ms) = step.idle_ms {
        strategy = strategy.with_idleness(Duration::from_millis(idle_ms));
    }
    if step.is_on_event {
        strategy = strategy.on_each_event();
    }
    let batches =
        rows.to_records(|batch| Ok(Batch::of(vec![batch]))).name("Batches").uid(&format!("{uid}/batches"));
    let marked =
        with_tasks!(batches, step.tasks).assign_timestamps_and_watermarks(strategy).name(name).uid(uid);
    let rows = with_tasks!(marked, step.tasks).to_changes(|batch| ChangeBatch::concat(&batch.records));
    with_tasks!(rows.name("Rows").uid(&format!("{uid}/rows")), step.tasks)
}

impl Plan {
    /// Whether it has a step of a stream job, whose rows keep their order from task to task.
    pub(super) fn is_of_streams(&self) -> bool {
        self.nodes.iter().any(|(node, _)| matches!(node.step, Step::Stream(_)))
    }

    /// Gives a calc beside such a step the same tasks, so that they are chained.
    pub(super) fn beside_stream(&self, at: usize, rows: ChangeStream) -> ChangeStream {
        let (node, inputs) = &self.nodes[at];
        let tasks = |node: &Node| if let Step::Stream(step) = &node.step { Some(step.tasks()) } else { None };
        let after_single = || {
            let mut readers = self.nodes.iter().filter(|(_, inputs)| inputs.contains(&at));
            readers.find_map(|(reader, _)| tasks(reader)).flatten().filter(|_| self.reads_one_task(inputs[0]))
        };
        match node.step {
            Step::Calc { .. } => {
                with_tasks!(rows, tasks(&self.nodes[inputs[0]].0).unwrap_or_else(after_single))
            }
            _ => rows,
        }
    }

    fn reads_one_task(&self, at: usize) -> bool {
        matches!(&self.nodes[at].0.step, Step::Scan(source) if source.info.options.get("scan.parallelism").is_some_and(|tasks| tasks == "1"))
    }
}
