//! Aggregates that two running aggregates give. Only in batch mode.
//!
//! - The rows with another value, such as one's colleagues, are those before the outer value and those after it.
//! - The rows of the last three months are those up to now, less those before.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_types::Type;

use super::outer::{Lifted, Outer};
use super::running::Probes;
use crate::exprs::{ExprExt, is_exact, predicate};
use crate::logical::{Aggregate, Rel};
use crate::rules::properties::{may_differ, may_multiply};

impl Outer<'_> {
    /// The outer rows, and the results of `all` under each of two sets of conditions.
    fn two_passes(
        &self,
        (rel, part, kind): (&Rel, &Lifted, Probes),
        all: &[Aggregate],
        passes: [Vec<Expr>; 2],
    ) -> Option<(Rel, Vec<(Expr, Expr)>)> {
        let read = all.iter().flat_map(Aggregate::exprs);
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
        let mut rows = self.rows.clone();
        for conditions in passes {
            let half = Lifted { conditions, ..part.clone() };
            let found = Outer { rows: &rows, ..*self }.one_pass(rel, &half, all, kind)?;
            rows = found.rel.project(found.columns);
        }
        let mut first = rows.columns().split_off(self.rows.width());
        let second = first.split_off(all.len());
        Some((rows, first.into_iter().zip(second).collect()))
    }

    /// The outer rows with the results of the calls, from those of their parts.
    fn combined(
        &self,
        rows: Rel,
        calls: &[Aggregate],
        parts: &[Vec<Aggregate>],
        mut results: &[Expr],
    ) -> Option<Lifted> {
        let mut columns = self.rows.columns();
        for (call, parts) in calls.iter().zip(parts) {
            columns.push(call.combined(results.split_off(..parts.len())?).ok()?);
        }
        let rel = rows.project(columns);
        Some(Lifted { columns: rel.columns(), rel, conditions: Vec::new() })
    }

    /// Like [`running`](Self::running), for a `<>`.
    pub fn others(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let unequal = self.only_comparison(&part.conditions).filter(|found| found.name == "<>")?;
        let parts = calls.iter().map(Aggregate::parts).collect::<Option<Vec<_>>>()?;
        let (all, passes) = (parts.concat(), ["<", ">"].map(|name| unequal.with(name, &unequal.outer)));
        let (rows, halves) = self.two_passes((rel, part, kind), &all, passes)?;
        let results = all.iter().zip(halves).map(|(part, (before, after))| part.of_both(before, after));
        self.combined(rows, calls, &parts, &results.collect::<Option<Vec<_>>>()?)
    }

    /// The same for counts and exact sums between two limits that move with one outer value. The ranges of two
    /// outer columns seldom overlap, so their pairs cost less.
    pub fn between(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let [low, high] = self.both_ends(&part.conditions).filter(|_| self.sorts_periods())?;
        let parts = calls.iter().map(Aggregate::parts).collect::<Option<Vec<_>>>()?;
        let subtracts =
            |part: &Aggregate| matches!(part.function, Function::Count | Function::Sum) && is_exact(&part.ty);
        let moves_as_one = self.parameters([&low.outer]) == self.parameters([&high.outer]);
        (moves_as_one && low.inner == high.inner && parts.iter().flatten().all(subtracts)).then_some(())?;
        // A sum of no values is NULL, so each needs its count.
        let counted = |part: &Aggregate| {
            [part.clone(), Aggregate { function: Function::Count, ty: Type::BigInt, ..part.clone() }]
        };
        let all = Vec::from_iter(parts.iter().flatten().flat_map(counted));
        let passes = [
            low.with(if low.name == ">" { "<=" } else { "<" }, &low.outer),
            high.with(high.name, &high.outer),
        ];
        let (rows, ends) = self.two_passes((rel, part, kind), &all, passes)?;
        let has_start = predicate("IS NOT NULL", vec![low.outer.replace(&mut |part| self.value_of(part))]);
        let difference = |[(before, total), (few, many)]: &[(Expr, Expr); 2]| {
            let has_rows = vec![has_start.clone(), predicate("<", vec![few.clone(), many.clone()])];
            let rest = Expr::call("-", vec![total.clone(), before.clone()])
                .ok()
                .filter(|rest| rest.ty == total.ty)?;
            let rest = Expr::call("COALESCE", vec![rest, total.clone()]).ok()?;
            Expr::call("CASE", vec![predicate("AND", has_rows), rest, Expr::null(total.ty.clone())]).ok()
        };
        self.combined(
            rows,
            calls,
            &parts,
            &ends.as_chunks().0.iter().map(difference).collect::<Option<Vec<_>>>()?,
        )
    }
}
