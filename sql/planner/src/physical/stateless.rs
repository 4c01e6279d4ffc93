//! Operators that only evaluate expressions.

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_expr::{Expr, Program};
use flott_schema::{Error, Result};
use flott_table::join::Condition;
use flott_types::Tz;

use crate::exprs::columns;

pub struct Calc(pub OperatorContext, pub Program);

impl ColumnarOperator for Calc {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        out.push(self.1.run(&batch, self.0.task.now_ms())?)
    }
}

/// Evaluates a program only for its errors.
pub struct Check(pub OperatorContext, pub Program);

impl ColumnarOperator for Check {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.1.run(&batch, self.0.task.now_ms())?;
        out.push(batch)
    }
}

/// Refuses nulls in these columns of a sink.
#[derive(Clone)]
pub struct NotNull(pub Vec<(usize, String)>);

impl ColumnarOperator for NotNull {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        match self.0.iter().find(|(at, _)| batch.columns()[*at].logical_null_count() > 0) {
            Some((_, name)) => Err(Error::bad_input(format!(
                "column {name} is NOT NULL, but the query gives NULL; filter such rows out, or SET 'table.exec.sink.not-null-enforcer' = 'DROP'"
            ))),
            None => out.push(batch),
        }
    }
}

pub struct JoinCondition {
    expr: Expr,
    read: Vec<usize>,
    program: Program,
}

impl JoinCondition {
    pub fn new(expr: Expr, names: &[String], zone: Tz) -> Result<Self> {
        Ok(JoinCondition {
            read: columns([&expr]),
            program: Program::new(None, std::slice::from_ref(&expr), zone)?.with_names(names),
            expr,
        })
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

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        let result = self.program.run(pairs, now_ms)?;
        let holds = result.columns()[0].as_boolean();
        Ok(holds.nulls().map_or_else(|| holds.values().clone(), |nulls| holds.values() & nulls.inner()))
    }
}
