//! Sends rows whose event time is NULL to the dead-letter table, before the operator that would fail on them.

use std::sync::Arc;

use flott_dataflow::api::ChangeStream;
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};
use flott_table::join::Closing;
use flott_table::over::Pace;
use flott_table::pattern::Timing;
use flott_table::state::Emit;

use super::bad_rows::Blame;
use super::dead_letters::Senders;
use super::node::Step;
use super::operator::Operator;
use super::plan::Plan;

/// The column of an input from which a step takes the event time.
pub(super) fn time_column(step: &Step, input: usize) -> Option<usize> {
    let of_emit = |emit: Emit| if let Emit::AtWatermark { column, .. } = emit { Some(column) } else { None };
    match step {
        Step::Assign(assign) => Some(assign.time),
        Step::Prefilter(spec) => match spec.closing {
            Closing::Never => None,
            Closing::AtKey { column, .. } | Closing::WithWindow { time: column, .. } => Some(column),
        },
        Step::Stateful { spec, .. } => match spec {
            Operator::Sliced(spec) | Operator::CountingDistinct(spec) => spec.time,
            Operator::Sessions(spec) => (!spec.is_processing_time).then_some(spec.time),
            Operator::FirstRow(spec) => Some(spec.time),
            Operator::Join { spec, .. } => spec.expiry.as_ref().map(|both| both[input].time),
            Operator::TemporalJoin { spec, .. } => Some(spec.times[input]),
            Operator::Over(plan) if plan.spec.pace == Pace::EventTime => Some(plan.spec.order[0].column),
            Operator::Match(plan) if let Timing::Event(column) = plan.timing => Some(column),
            Operator::Sort(spec) => of_emit(spec.emit),
            Operator::Rank(spec) => of_emit(spec.emit),
            Operator::Group { spec, .. } => of_emit(spec.emit),
            _ => None,
        },
        _ => None,
    }
}

impl Plan {
    /// The inputs of a node, without the rows that become letters.
    pub(super) fn timed_inputs(
        &self,
        at: usize,
        streams: &[ChangeStream],
        origin: &str,
        senders: &mut Senders,
    ) -> Vec<ChangeStream> {
        let (node, inputs) = &self.nodes[at];
        let timed = |(place, input): (usize, &usize)| {
            let rows = &streams[*input];
            let Some(column) = time_column(&node.step, place).filter(|_| self.sends_letters(at)) else {
                return rows.clone();
            };
            let is_versions =
                place == 1 && matches!(node.step, Step::Stateful { spec: Operator::TemporalJoin { .. }, .. });
            let (blame, reason) =
                (Arc::new(self.blame(at, *input)), format!("an event time from {origin} is NULL"));
            let make = move |ctx: &OperatorContext| {
                Ok(NullTimes {
                    ctx: ctx.clone(),
                    column,
                    is_versions,
                    blame: blame.clone(),
                    reason: reason.clone(),
                })
            };
            let uid = format!("{}/times-{place}", self.uids[at]);
            senders.noting(rows.env(), true, || rows.transform("NullTimes", make).uid(&uid).inserted())
        };
        inputs.iter().enumerate().map(timed).collect()
    }
}

struct NullTimes {
    ctx: OperatorContext,
    column: usize,
    /// The delete of a version may have only its key.
    is_versions: bool,
    blame: Arc<Blame>,
    reason: String,
}

impl ColumnarOperator for NullTimes {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Some(nulls) = batch.columns()[self.column].logical_nulls().filter(|nulls| nulls.null_count() > 0)
        else {
            return out.push(batch);
        };
        let mut kept = Vec::new();
        for row in 0..batch.len() {
            match nulls.is_valid(row) || self.is_versions && batch.kinds().get(row) == RowKind::Delete {
                true => kept.push(row as u32),
                false => self.blame.reject(
                    &self.ctx.metrics,
                    &batch,
                    row,
                    Error::bad_input(self.reason.as_str()),
                )?,
            }
        }
        out.push(batch.take(kept)?)
    }
}
