//! Operators that meet a row which they cannot process: they say where it is from, or send it to the dead-letter table.

use std::sync::Arc;

use arrow_array::Array;
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, Kinds, RowKind};
use flott_dataflow::context::{OperatorContext, OperatorMetrics};
use flott_dataflow::dead_letters::{self, Letter};
use flott_dataflow::element::Signal;
use flott_dataflow::key::stable_hash;
use flott_dataflow::origins;
use flott_dataflow::stage::Flow;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::text::write_value;
use flott_types::{Type, ZoneId};
use serde_json::Value;

use super::passing;
use super::stateless::{Calc, NotNull};
use crate::exprs::has_floats;

/// Visits, in order, the results of parts of a batch, and the position and error of each row that has a bad value.
pub fn in_parts<T>(
    batch: &ChangeBatch,
    compute: impl Fn(&ChangeBatch) -> Result<T>,
    mut visit: impl FnMut(Result<T, (usize, Error)>) -> Result<()>,
) -> Result<()> {
    let mut left = vec![(0, batch.clone())];
    while let Some((start, rows)) = left.pop() {
        match (compute(&rows), rows.len() / 2) {
            (Err(error), 0) if error.code() == ErrorCode::InvalidValue => visit(Err((start, error)))?,
            (Err(error), half) if error.code() == ErrorCode::InvalidValue => {
                left.extend([
                    (start + half, rows.slice(half, rows.len() - half)),
                    (start, rows.slice(0, half)),
                ]);
            }
            (computed, _) => visit(Ok(computed?))?,
        }
    }
    Ok(())
}

/// The values of a row as text. A column that was not decoded is left out.
pub fn texts<'a>(
    batch: &'a ChangeBatch,
    row: usize,
    types: &'a [Type],
    zone: ZoneId,
) -> impl Iterator<Item = (usize, Option<String>)> + 'a {
    let columns = batch.columns().iter().zip(types).enumerate();
    columns.filter(|(_, (column, _))| !column.data_type().is_null()).map(move |(at, (column, ty))| {
        let mut text = String::new();
        write_value(column, ty, row, zone, &mut text);
        (at, column.is_valid(row).then_some(text))
    })
}

/// What an operator can say of a row of its input.
pub struct Blame {
    /// Where the script has the statement; may be empty.
    pub line: String,
    pub names: Vec<String>,
    pub types: Vec<Type>,
    pub zone: ZoneId,
    /// The columns in which a retraction may differ from its row.
    pub varying: Vec<usize>,
    /// Whether a retraction may be that of a row which an earlier query has passed.
    pub has_old_rows: bool,
    /// Whether its batches are those of a source's reader.
    pub is_at_source: bool,
    pub sends_letters: bool,
}

impl Blame {
    fn place(&self, batch: &ChangeBatch, row: usize) -> String {
        let origin = self.is_at_source.then(|| origins::of(row, batch.len())).flatten();
        Vec::from_iter(Some(self.line.clone()).filter(|line| !line.is_empty()).into_iter().chain(origin))
            .join(", row of ")
    }

    /// Fails, or sends the row. A retraction fails as its row did, so it needs no letter.
    pub fn reject(
        &self,
        operator: &Arc<OperatorMetrics>,
        batch: &ChangeBatch,
        row: usize,
        error: Error,
    ) -> Result<()> {
        let place = self.place(batch, row);
        if !self.sends_letters {
            let error = if place.is_empty() { error } else { error.at(place) };
            let way_out = "or SET 'table.exec.dead-letter.table' to set such rows of an INSERT aside";
            return Err(if self.line.is_empty() {
                error
            } else {
                error.reworded(format!("{error}; {way_out}"))
            });
        }
        if matches!(batch.kinds().get(row), RowKind::UpdateBefore | RowKind::Delete) {
            return Ok(());
        }
        let data = self.data(batch, row);
        dead_letters::send(operator, Letter { place, reason: error.to_string(), data, ..Letter::default() })
    }

    /// A hash that a row shares with its retraction. A source may spell floats and collections otherwise there.
    pub fn identity(&self, batch: &ChangeBatch, row: usize) -> u64 {
        let is_stable = |at: usize| {
            !self.varying.contains(&at) && !self.types[at].is_nested() && !has_floats(&self.types[at])
        };
        let all = texts(batch, row, &self.types, self.zone).filter(|(at, _)| is_stable(*at));
        stable_hash(&Vec::from_iter(all.map(|(_, text)| text)))
    }

    /// A row as a JSON object.
    pub fn data(&self, batch: &ChangeBatch, row: usize) -> String {
        let member = |(at, text): (usize, Option<String>)| {
            format!("{}:{}", Value::from(&*self.names[at]), Value::from(text))
        };
        format!("{{{}}}", Vec::from_iter(texts(batch, row, &self.types, self.zone).map(member)).join(","))
    }
}

/// A calc that can fail.
pub struct Fallible {
    pub calc: Calc,
    pub blame: Arc<Blame>,
    /// Whether it passes its input on, and computes only for the errors.
    pub only_checks: bool,
}

impl ColumnarOperator for Fallible {
    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.calc.open(ctx)
    }

    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let ctx = &self.calc.0;
        let compute = |rows: &ChangeBatch| {
            self.calc.compute(rows).map(|results| if self.only_checks { rows.clone() } else { results })
        };
        // The rows before a failure do not go on, and the others go on together.
        let mut parts = Vec::new();
        in_parts(&batch, compute, |part| match part {
            Ok(rows) => {
                parts.push(rows);
                Ok(())
            }
            Err((row, error)) => self.blame.reject(&ctx.metrics, &batch, row, error),
        })?;
        match parts.len() {
            0 | 1 => parts.into_iter().try_for_each(|rows| out.push(rows)),
            _ => out.push(ChangeBatch::concat(&parts)?),
        }
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.calc.signal(signal, out)
    }

    fn close(&mut self) -> Result<()> {
        self.calc.close()
    }
}

/// Sends the rows with a NULL that their sink refuses.
pub struct NullLetters {
    pub ctx: OperatorContext,
    pub check: NotNull,
    pub key: Vec<usize>,
    pub blame: Arc<Blame>,
    /// Whether an update comes without its old row, which must then be deleted.
    pub is_upsert: bool,
    /// Whether a row may be retracted, as the padded one of an outer join is, so that its letter waits.
    pub may_pass: bool,
}

impl ColumnarOperator for NullLetters {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let nulls =
            self.check.0.iter().filter_map(|(at, _)| Some((at, batch.columns()[*at].logical_nulls()?)));
        let nulls = Vec::from_iter(nulls.filter(|(_, nulls)| nulls.null_count() > 0));
        if nulls.is_empty() {
            return out.push(batch);
        }
        let (mut kept, mut kinds) = (Vec::new(), Vec::new());
        for row in 0..batch.len() {
            let mut kind = batch.kinds().get(row);
            let mut columns = nulls.iter().filter(|(_, nulls)| nulls.is_null(row)).peekable();
            let is_bad = columns.peek().is_some();
            let has_key = !self.key.is_empty() && !columns.any(|(at, _)| self.key.contains(at));
            // A delete may have only its key.
            if is_bad && !(has_key && kind == RowKind::Delete) {
                let alone = batch.slice(row, 1).with_kinds(Kinds::Same(RowKind::Insert))?;
                match self.check.check(&alone) {
                    Err(error) if self.may_pass => {
                        passing::report(&self.ctx, &self.blame, (&batch, row), &error, out)
                    }
                    Err(error) => self.blame.reject(&self.ctx.metrics, &batch, row, error)?,
                    Ok(()) => {}
                }
                if !(has_key && self.is_upsert && kind == RowKind::UpdateAfter) {
                    continue;
                }
                kind = RowKind::Delete;
            }
            kept.push(row as u32);
            kinds.push(kind);
        }
        out.push(batch.take(kept)?.with_kinds(Kinds::Each(kinds.into()))?)
    }
}
