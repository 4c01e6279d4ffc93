//! Finds out that a table without a primary key logs only the key of a deleted row.
//!
//! Such a delete has a null in a column where no row had one, so it cannot equal any row. The first retraction
//! decides, because a database logs all rows of a table alike.

use arrow_array::Array;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::Barrier;
use flott_schema::{Error, Result};

use crate::row::is_added;
use crate::state::Maxima;

const HAS_WHOLE_ROWS: usize = 0;
const HAS_ROWS: usize = 1;
const FIRST_COLUMN: usize = 2;

pub struct NoBareDeletes {
    table: String,
    columns: Vec<String>,
    /// The flags at the constants above, then for each column whether a row had a null there.
    seen: Vec<i64>,
    saved: Maxima,
}

impl NoBareDeletes {
    /// `columns` names the first columns of the input, which are the table's physical ones.
    pub fn new(ctx: &OperatorContext, table: &str, columns: &[String]) -> Result<Self> {
        let mut seen = vec![-1; FIRST_COLUMN + columns.len()];
        let saved = Maxima::open(ctx, "nulls".into(), &mut seen)?;
        // A snapshot without this state, or of other columns, does not tell where rows had nulls.
        if seen.contains(&-1) {
            let is_restored = ctx.state.as_ref().is_some_and(|state| state.is_restored());
            seen.fill(is_restored.into());
        }
        Ok(NoBareDeletes { table: table.into(), columns: columns.to_vec(), seen, saved })
    }

    fn check(&mut self, batch: &ChangeBatch) -> Result<()> {
        let (flags, had_null) = self.seen.split_at_mut(FIRST_COLUMN);
        let columns = batch.columns().iter().take(had_null.len()).enumerate();
        let nulls: Vec<_> = columns.filter_map(|(at, column)| Some((at, column.logical_nulls()?))).collect();
        for row in 0..batch.len() {
            let mut own = nulls.iter().filter(|(_, nulls)| nulls.is_null(row)).map(|(at, _)| *at);
            if is_added(batch.kinds().get(row)) {
                flags[HAS_ROWS] = 1;
                own.for_each(|at| had_null[at] = 1);
            } else if flags[HAS_ROWS] == 1 {
                let Some(at) = own.find(|at| had_null[*at] == 0) else {
                    flags[HAS_WHOLE_ROWS] = 1;
                    break;
                };
                return Err(Error::bad_input(format!(
                    "a delete of table '{}' has no value for '{}', unlike every row so far, so it seems to have only the key",
                    self.table, self.columns[at]
                ))
                .with_remedy(
                    "declare the PRIMARY KEY, or log whole rows (PostgreSQL: REPLICA IDENTITY FULL) and SET \
                     'table.exec.source.cdc-whole-rows' = 'true'",
                ));
            }
        }
        Ok(())
    }
}

impl ColumnarOperator for NoBareDeletes {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.seen[HAS_WHOLE_ROWS] == 0 {
            self.check(&batch)?;
        }
        out.push(batch)
    }

    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        self.saved.save(&self.seen)
    }
}
