//! Stores the inputs until the smaller one is known, then streams the other through its table.

use std::sync::Arc;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_schema::{Error, Result};
use flott_types::runtime_filter::KeyCollector;

use super::crowding::Crowding;
use super::output::Output;
use super::pass::{Part, Pass, Progress};
use super::spec::HashJoin;
use super::store::{ROWS_MAX, Store};
use crate::batch::runner::{BatchOperator, BatchRunner};
use crate::batch::spill::Scratch;
use crate::join::{Best, Condition};

/// A side of so few rows becomes the table as soon as it ends.
const FEW_ROWS: usize = 4 * ROWS_MAX;
/// A larger build side waits until the other one has this fraction of its rows, in case the estimate was wrong.
const DOUBT: usize = 8;
/// Partners that do not fit in memory become the table if they have at most so many times the rows of the other side.
const PARTNERS_RATIO: usize = 16;

pub struct Joining {
    output: Output,
    lease: Lease,
    scratch: Scratch,
    has_ended: [bool; 2],
    /// The inputs, until the build side is chosen.
    inputs: Option<Part>,
    pass: Option<Pass>,
    /// What passes have left on disk.
    parts: Vec<Part>,
    /// For runtime filters, each with the position of its key on the expected build side.
    collectors: Vec<(usize, KeyCollector)>,
    /// Of the rows that need only their best partners.
    crowding: Crowding,
}

impl Joining {
    pub fn open(ctx: &OperatorContext, output: Output) -> Self {
        let spec = &output.spec;
        if spec.reads_build_first {
            ctx.task.read_first(spec.build as u16);
        }
        let scratch = Scratch::new(ctx);
        let inputs = Part {
            sides: [Store::new(&scratch), Store::new(&scratch)],
            level: 0,
            is_divisible: spec.keys() > 0,
        };
        Joining {
            output,
            lease: ctx.lease(),
            scratch,
            has_ended: [false; 2],
            inputs: Some(inputs),
            pass: None,
            parts: Vec::new(),
            collectors: Vec::new(),
            crowding: Crowding::default(),
        }
    }

    /// The side to build a table of, once that can be told.
    fn build_side(&self, part: &Part) -> Option<usize> {
        let of_parts =
            self.output.branches().and_then(Condition::part_side).filter(|_| self.output.spec.keys() == 0);
        // Only a table of the partners spares pairs. But few rows may have few pairs, as ranges that do not overlap do.
        let is_affordable = |side: &usize| {
            !part.sides[*side].is_spilled()
                || part.sides[*side].rows() <= PARTNERS_RATIO * part.sides[1 - side].rows()
        };
        let of_best = self
            .output
            .best
            .as_ref()
            .map(|best| best.side)
            .filter(|side| is_affordable(side) && self.crowding.is_crowded());
        if let Some(side) = of_parts.or(of_best) {
            return self.has_ended[side].then_some(side);
        }
        let side = match self.has_ended {
            [true, true] => return Some(usize::from(part.bytes_to_build(1) <= part.bytes_to_build(0))),
            [false, false] => return None,
            [_, is_right] => usize::from(is_right),
        };
        let (own, other) = (part.sides[side].rows(), part.sides[1 - side].rows());
        let is_smaller =
            if side == self.output.spec.build { own <= FEW_ROWS.max(other * DOUBT) } else { own <= other };
        is_smaller.then_some(side)
    }

    /// Spills inputs until the rest fits, with room for the table of the expected build side.
    fn shrink(&mut self) -> Result<()> {
        let (Some(part), build) = (&mut self.inputs, self.output.spec.build) else { return Ok(()) };
        loop {
            let wanted = [0, 1].map(|side| match side == build && !part.sides[side].is_spilled() {
                true => part.bytes_to_build(side),
                false => part.sides[side].held(),
            });
            let allowed = self.lease.hold(wanted[0] + wanted[1]);
            let side =
                if wanted[build] > allowed || part.sides[1 - build].is_spilled() { build } else { 1 - build };
            if wanted[0] + wanted[1] <= allowed || part.sides[side].is_spilled() {
                return Ok(());
            }
            part.sides[side].spill()?;
        }
    }

    /// Starts the next pass, if there is one.
    fn begin(&mut self) -> Result<bool> {
        let Some(part) = self.inputs.as_ref().or(self.parts.last()) else { return Ok(false) };
        let Some(build) = self.build_side(part) else { return Ok(false) };
        let Some(part) = self.inputs.take().or_else(|| self.parts.pop()) else { return Ok(false) };
        let is_complete = self.has_ended == [true; 2];
        if is_complete
            && part.sides[build].rows() == 0
            && self.output.spec.kind.alone(1 - build) != Some(false)
        {
            return Ok(true);
        }
        let allowed = part.allowance(build, &self.lease);
        // Blocks read the other side again and again, so they wait for all of it.
        if !is_complete && !part.is_divisible && part.bytes_to_build(build) > allowed {
            self.inputs = Some(part);
            return self.shrink().map(|()| false);
        }
        self.pass = Some(Pass::new(part, build, allowed, &self.lease, &self.scratch)?);
        Ok(true)
    }
}

impl BatchOperator for Joining {
    fn process(&mut self, side: usize, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.output.note_input(side, &batch);
        let spec = &self.output.spec;
        if side == spec.build {
            self.collectors.iter_mut().for_each(|(key, collector)| collector.add(&batch.columns()[*key]));
        }
        if self.inputs.is_some() && self.output.best.as_ref().is_some_and(|best| best.side != side) {
            self.crowding.add(spec, &batch);
        }
        match (&mut self.inputs, &mut self.pass) {
            _ if self.has_ended[side] => {
                return Err(Error::internal("a join gets rows of an input that has ended"));
            }
            (Some(part), _) => {
                match spec.null_keys(batch.columns()).filter(|_| spec.kind.alone(side) != Some(false)) {
                    Some(nulls) => part.sides[side]
                        .push(&batch.take(nulls.valid_indices().map(|row| row as u32).collect())?)?,
                    None => part.sides[side].push(&batch)?,
                }
            }
            (None, Some(pass)) => pass.push(batch),
            (None, None) => return Err(Error::internal("a join gets rows after its end")),
        }
        self.shrink()
    }

    fn input_ended(&mut self, side: usize) -> Result<()> {
        self.has_ended[side] = true;
        if side == self.output.spec.build {
            self.collectors.iter_mut().for_each(|(_, collector)| collector.end());
        }
        Ok(())
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(pass) = &mut self.pass else { return self.begin() };
        let progress = pass.step(self.has_ended == [true; 2], &self.lease, &mut self.output, out)?;
        if let Some(pass) = self.pass.take_if(|_| progress == Progress::Done) {
            let parts = pass.into_parts(&self.scratch, |part| self.build_side(part));
            self.parts.extend(parts);
            self.lease.hold(0);
        }
        Ok(progress != Progress::NeedsInput)
    }

    fn finish(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if std::mem::replace(&mut self.has_ended, [true; 2]) != [true; 2] {
            return Ok(true);
        }
        self.output.flush(out).map(|()| false)
    }
}

impl HashJoin {
    /// The condition is over the columns of both inputs.
    pub fn operator(
        &self,
        ctx: &OperatorContext,
        (condition, best): (Option<Arc<dyn Condition>>, Option<Best>),
        collectors: Vec<(usize, KeyCollector)>,
    ) -> impl ColumnarOperator + use<> {
        let spec = self.clone();
        BatchRunner::new(ctx, move |ctx| {
            Ok(Joining { collectors, ..Joining::open(ctx, Output::new(ctx, spec, condition).reading(best)) })
        })
    }
}
