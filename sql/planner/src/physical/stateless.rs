//! Operators that only evaluate expressions.

use super::bounds::{Bound, bounds};
use super::branches::{BranchPrograms, branches, seeks_text};
use arrow_array::Array;
use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::Signal;
use flott_dataflow::stage::Flow;
use flott_expr::{Expr, Program};
use flott_schema::{Error, ErrorCode, Result};
use flott_table::aggregate::keeping_partials;
use flott_table::join::{Branch, Condition};
use flott_table::rank::Contenders;
use flott_table::recall::Evaluate;
use flott_table::repair::Gaps;
use flott_table::row::with_time_origin;
use flott_table::window::Assign;
use flott_types::ZoneId;

use crate::exprs::{all_of, columns};
use crate::not_null::null_error;
use crate::settings::PlannerSettings;

pub struct Calc(pub OperatorContext, pub Program);

impl Calc {
    pub fn compute(&self, rows: &ChangeBatch) -> Result<ChangeBatch> {
        keeping_partials(rows, self.1.run(rows, self.0.task.now_ms())?)
    }
}

impl ColumnarOperator for Calc {
    fn open(&mut self, _ctx: &OperatorContext) -> Result<()> {
        self.1.advance_watermark(i64::MIN);
        Ok(())
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        if let Signal::Watermark(watermark_ms) = signal {
            self.1.advance_watermark(watermark_ms);
        }
        out.signal(signal)
    }

    fn close(&mut self) -> Result<()> {
        self.1.close();
        Ok(())
    }

    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        out.push(self.compute(&batch)?)
    }
}

/// Assigns windows, and names the origin of a bad time.
#[derive(Clone)]
pub struct Assigning {
    pub windows: Assign,
    pub contenders: Option<Contenders>,
    pub time_origin: String,
}

impl ColumnarOperator for Assigning {
    fn process(&mut self, input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let rows = match &self.contenders {
            Some(contenders) => contenders.of(batch, &self.windows),
            None => Ok(batch),
        };
        rows.and_then(|rows| self.windows.process(input, rows, out))
            .map_err(|error| with_time_origin(error, &self.time_origin))
    }
}

/// Refuses nulls in these columns of the named sink.
#[derive(Clone)]
pub struct NotNull(pub Vec<(usize, String)>, pub String);

impl ColumnarOperator for NotNull {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.check(&batch).and_then(|()| out.push(batch))
    }
}

impl NotNull {
    pub fn check(&self, batch: &ChangeBatch) -> Result<()> {
        // A delete may have only its key.
        let has_null = |column: &dyn Array| {
            let nulls = column.logical_nulls().filter(|nulls| nulls.null_count() > 0);
            nulls.is_some_and(|nulls| {
                (0..batch.len()).any(|row| nulls.is_null(row) && batch.kinds().get(row) != RowKind::Delete)
            })
        };
        match self.0.iter().find(|(at, _)| has_null(&batch.columns()[*at])) {
            Some((_, name)) => Err(null_error(&self.1, name)),
            None => Ok(()),
        }
    }
}

/// Refuses the updates of a table that lack their old row.
#[derive(Clone)]
pub struct NoGaps(pub String, pub Gaps);

impl ColumnarOperator for NoGaps {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.1.of(&batch).true_count() == 0 {
            return out.push(batch);
        }
        Err(Error::bad_input(format!(
            "an update of table '{}' lacks its old row; SET 'table.exec.source.cdc-whole-rows' = 'false', or log whole rows \
             (PostgreSQL: REPLICA IDENTITY FULL)",
            self.0
        )))
    }
}

/// Only a [`Calc`] follows watermarks.
fn without_watermark<'a>(exprs: impl IntoIterator<Item = &'a Expr>, place: &str) -> Result<()> {
    match exprs.into_iter().any(Expr::reads_watermark) {
        true => Err(ErrorCode::Unsupported
            .error(format!("CURRENT_WATERMARK {place} is not supported"))
            .with_remedy("compute it in an inner SELECT over inserts")),
        false => Ok(()),
    }
}

/// A calc that a stateful operator runs.
pub struct Evaluator {
    exprs: [Vec<Expr>; 2],
    program: Program,
}

impl Evaluator {
    pub fn new(
        filter: &[Expr],
        project: Vec<Expr>,
        names: &[String],
        settings: &PlannerSettings,
    ) -> Result<Self> {
        without_watermark(filter.iter().chain(&project), "over rows that are updated")?;
        let program = Program::new(all_of(filter).as_ref(), &project, settings.zone)?.with_names(names);
        Ok(Evaluator { exprs: [filter.to_vec(), project], program })
    }
}

impl std::fmt::Debug for Evaluator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.exprs.fmt(f)
    }
}

impl Evaluate for Evaluator {
    fn run(&self, batch: &ChangeBatch, now_ms: i64) -> Result<ChangeBatch> {
        self.program.run(batch, now_ms)
    }
}

pub struct JoinCondition {
    expr: Expr,
    read: Vec<usize>,
    program: Program,
    /// For [`Condition::operands`].
    bounds: [Option<Bound>; 2],
    branches: Vec<BranchPrograms>,
}

impl JoinCondition {
    pub fn new(expr: Expr, names: &[String], zone: ZoneId) -> Result<Self> {
        without_watermark([&expr], "in the condition of a join")?;
        Ok(JoinCondition {
            read: columns([&expr]),
            program: Program::new(None, std::slice::from_ref(&expr), zone)?.with_names(names),
            expr,
            bounds: [None, None],
            branches: Vec::new(),
        })
    }

    pub fn blaming_rows(self, blames: bool) -> Self {
        JoinCondition { program: self.program.blaming_rows(blames), ..self }
    }

    /// Lets a join search by the condition's inequalities, or by its `OR`s.
    pub fn with_bounds(self, left_width: usize, sliced: &[usize], zone: ZoneId) -> Result<Self> {
        let bounds = bounds(&self.expr, left_width, sliced, zone)?;
        // A band narrows the search well, unless both its ends may be NULL or it is the start of any pattern.
        // So does one inequality beside a branch without a key.
        let is_weak = bounds.iter().flatten().all(Bound::is_open)
            || bounds.iter().flatten().any(Bound::is_of_pattern) && seeks_text(&self.expr, left_width);
        let branches = match bounds.iter().flatten().count() {
            2 if !is_weak => Vec::new(),
            count => branches(&self.expr, left_width, count > 0, zone)?,
        };
        Ok(JoinCondition { bounds, branches, ..self })
    }
}

impl std::fmt::Debug for JoinCondition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.expr.fmt(f)
    }
}

impl Condition for JoinCondition {
    fn reads(&self, column: usize) -> bool {
        self.read.contains(&column)
    }

    fn has_operands(&self) -> bool {
        self.bounds.iter().any(Option::is_some)
    }

    fn operands(&self, side: usize, rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        self.bounds.each_ref().map(|bound| bound.as_ref()?.operand(side, rows))
    }

    fn branch_count(&self) -> usize {
        self.branches.len()
    }

    fn part_side(&self) -> Option<usize> {
        self.branches.iter().find_map(BranchPrograms::part_side)
    }

    fn branch(&self, number: usize, side: usize, rows: &ChangeBatch) -> Option<Branch> {
        self.branches[number].run(side, rows)
    }

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        let result = self.program.run(pairs, now_ms)?;
        let holds = result.columns()[0].as_boolean();
        Ok(holds.nulls().map_or_else(|| holds.values().clone(), |nulls| holds.values() & nulls.inner()))
    }
}
