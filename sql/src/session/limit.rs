//! Ends an endless query once it has given the rows of its `LIMIT`.

use flott::internal::JobControl;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_schema::sync::lock;
use flott_syntax::ast::{LimitClause, Query, SetExpr};

use crate::output::{Heading, Output, SharedOutput};

/// The number in the query's own `LIMIT` or `FETCH`.
pub fn of(query: &Query) -> Option<usize> {
    let number = match (&query.limit_clause, &query.fetch, &*query.body) {
        (Some(LimitClause::LimitOffset { limit: Some(limit), .. }), ..) => limit.to_string(),
        (_, Some(fetch), _) => fetch.quantity.as_ref().map_or("1".into(), ToString::to_string),
        (None, None, SetExpr::Query(inner)) => return of(inner),
        _ => return None,
    };
    number.parse().ok()
}

pub struct Limited {
    pub output: SharedOutput,
    pub rows_left: Option<usize>,
    pub control: JobControl,
}

impl Limited {
    fn count(&mut self, rows: usize) {
        self.rows_left = self.rows_left.map(|left| left.saturating_sub(rows));
        if self.rows_left == Some(0) {
            self.control.finish();
        }
    }
}

impl Output for Limited {
    fn begin(&mut self, heading: Heading) -> Result<()> {
        lock(&self.output).begin(heading)?;
        self.count(0);
        Ok(())
    }

    fn rows(&mut self, batch: &ChangeBatch) -> Result<()> {
        lock(&self.output).rows(batch)?;
        self.count(batch.len());
        Ok(())
    }

    fn end(&mut self, is_complete: bool) -> Result<()> {
        lock(&self.output).end(is_complete)
    }
}
