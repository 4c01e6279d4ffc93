//! Aggregates of the rows with another value, such as the average pay of one's colleagues. Only in batch mode.
//!
//! Those are the rows before the outer value and the rows after it, so two running aggregates are merged.

use flott_expr::Expr;

use super::outer::{Comparison, Lifted, Outer, equal};
use super::running::Probes;
use crate::exprs::ExprExt;
use crate::logical::{Aggregate, Rel};
use crate::rules::properties::{may_differ, may_multiply};

impl Outer<'_> {
    /// Like [`running`](Self::running), for a `<>`.
    pub fn others(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let Comparison { name: "<>", keys, inner, outer, .. } = self.only_comparison(&part.conditions)?
        else {
            return None;
        };
        let read = calls.iter().flat_map(Aggregate::exprs);
        let read = Vec::from_iter(read.map(|expr| expr.inline(&part.columns)));
        let is_allowed = self.settings.uses_batch_operators()
            && self.settings.avoids_pairs()
            && kind != Probes::Values
            && !may_differ(&part.rel, read.iter().chain(&part.conditions))
            && may_multiply(
                &[self.rows.clone(), part.rel.clone()],
                &self.beside(self.rows, &part.conditions),
            );
        is_allowed.then_some(())?;
        let parts = calls.iter().map(Aggregate::parts).collect::<Option<Vec<_>>>()?;
        let (mut rows, all) = (self.rows.clone(), parts.concat());
        for name in ["<", ">"] {
            let equalities = keys.iter().map(|key| equal(key.name, key.inner.clone(), key.outer.clone()));
            let conditions = equalities.chain([equal(name, inner.clone(), outer.clone())]).collect();
            let half = Lifted { conditions, ..part.clone() };
            let found = Outer { rows: &rows, ..*self }.running(rel, &half, &all, kind)?;
            rows = found.rel.project(found.columns);
        }
        let mut columns = rows.columns();
        let after = columns.split_off(self.rows.width() + all.len());
        let mut halves = columns.split_off(self.rows.width()).into_iter().zip(after);
        for (call, parts) in calls.iter().zip(&parts) {
            let merged =
                parts.iter().zip(&mut halves).map(|(part, (before, after))| part.of_both(before, after));
            columns.push(call.combined(&merged.collect::<Option<Vec<Expr>>>()?).ok()?);
        }
        let rel = rows.project(columns);
        Some(Lifted { columns: rel.columns(), rel, conditions: Vec::new() })
    }
}
