//! `MATCH_RECOGNIZE`.

use std::rc::Rc;

use flott_cep::Pattern;
use flott_expr::Expr;

use super::op::{Match, Op, Read, Sequence, Variable};
use super::rel::{Field, Rel, Role};
use crate::exprs::ExprExt;

impl Sequence {
    /// A greedy variable before only optional ones. Its match would have to wait for a row that it does not contain.
    pub fn greedy_end(&self) -> Option<&Variable> {
        let required = self.variables.iter().rposition(|variable| variable.min > 0)?;
        self.variables[required..].iter().find(|variable| variable.is_greedy)
    }

    pub fn pattern(&self) -> Pattern<usize> {
        let mut pattern = Pattern::begin(&self.variables[0].name).after_match(self.after_match.clone());
        for (at, variable) in self.variables.iter().enumerate() {
            pattern = if at == 0 { pattern } else { pattern.next(&variable.name) };
            pattern = variable.condition.into_iter().fold(pattern, Pattern::when_condition);
            pattern = match (variable.min, variable.max) {
                (0, Some(1)) => pattern.optional(),
                (1, Some(1)) => pattern,
                (min, Some(max)) => pattern.times_between(min, max).consecutive(),
                (min, None) => pattern.times_or_more(min).consecutive(),
            };
            pattern = if variable.is_greedy { pattern.greedy() } else { pattern };
        }
        let within = self.within_ms.map(|ms| std::time::Duration::from_millis(ms.unsigned_abs()));
        within.into_iter().fold(pattern, Pattern::within)
    }
}

impl Match {
    /// All its expressions.
    pub fn exprs(&self) -> Vec<&Expr> {
        let read = self.reads.iter().flat_map(|read| match read {
            Read::Value(_, expr) => vec![expr],
            Read::Aggregate(_, call) => call.exprs().collect(),
            Read::Classifier | Read::Time => Vec::new(),
        });
        let keys = self.partition.iter().chain(&self.time).chain(self.order.iter().map(|key| &key.expr));
        keys.chain(read).chain(&self.conditions).chain(&self.measures).collect()
    }
}

impl Rel {
    pub fn recognize(self, pattern: Rc<Match>) -> Rel {
        let key = |key: &Expr| Field { role: Role::Plain, ..self.field_of(key) };
        let measure = |measure: &Expr| {
            let is_time = measure.as_column().is_some_and(|at| pattern.reads[at] == Read::Time);
            Field {
                role: if is_time { Role::RowTime } else { Role::Plain },
                ..Field::plain("", measure.ty.clone())
            }
        };
        let fields = pattern.partition.iter().map(key).chain(pattern.measures.iter().map(measure)).collect();
        Rel { updates: false, ..Rel::over(Op::Match(pattern), vec![self], fields) }
    }
}
