//! Aggregates that two running aggregates give.
//!
//! - The rows with another value, such as one's colleagues, are those before the outer value and those after it.
//! - The rows of the last three months are those up to now, less those before.
//! - The earlier rows with another value are the earlier rows, less those with the same.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_table::over::Extent;
use flott_types::Type;

use super::outer::{Comparison, Lifted, Outer, equal};
use super::running::{Pass, Probes};
use crate::exprs::{ExprExt, is_exact, is_plain_key, predicate};
use crate::logical::{Aggregate, Rel, has_parameter};
use crate::rules::properties::{may_differ, may_multiply};
use crate::settings::Revision;

/// The first steps of some calls.
struct Parts<'a> {
    calls: &'a [Aggregate],
    of_calls: Vec<Vec<Aggregate>>,
}

impl<'a> Parts<'a> {
    fn of(calls: &'a [Aggregate]) -> Option<Self> {
        Some(Parts { calls, of_calls: calls.iter().map(Aggregate::parts).collect::<Option<_>>()? })
    }

    /// Each with its count, since a sum of no values is NULL. `None` unless all can be subtracted.
    fn counted(&self) -> Option<Vec<Aggregate>> {
        let counted = |part: &Aggregate| {
            let count = Aggregate { function: Function::Count, ty: Type::BigInt, ..part.clone() };
            (matches!(part.function, Function::Count | Function::Sum) && is_exact(&part.ty))
                .then(|| [part.clone(), count])
        };
        Some(self.of_calls.iter().flatten().map(counted).collect::<Option<Vec<_>>>()?.concat())
    }
}

impl Outer<'_> {
    /// Whether two passes over the part give the same rows, and may cost less than its pairs.
    fn may_pass_twice(&self, part: &Lifted, calls: &[Aggregate]) -> bool {
        let read =
            Vec::from_iter(calls.iter().flat_map(Aggregate::exprs).map(|expr| expr.inline(&part.columns)));
        self.settings.avoids_pairs()
            && !may_differ(&part.rel, read.iter().chain(&part.conditions))
            && may_multiply(&[self.rows.clone(), part.rel.clone()], &self.beside(self.rows, &part.conditions))
    }

    /// The outer rows, and the results of both passes. `pass` gets the outer rows so far.
    fn two_passes<T>(
        &self,
        both: [T; 2],
        pass: impl Fn(&Outer, T) -> Option<Lifted>,
    ) -> Option<(Rel, Vec<(Expr, Expr)>)> {
        let mut rows = self.rows.clone();
        for one in both {
            let found = pass(&Outer { rows: &rows, ..*self }, one)?;
            rows = found.rel.project(found.columns);
        }
        let mut first = rows.columns().split_off(self.rows.width());
        let second = first.split_off(first.len() / 2);
        Some((rows, first.into_iter().zip(second).collect()))
    }

    /// The outer rows with the results of the calls, from those of their parts.
    fn combined(&self, rows: Rel, parts: &Parts, mut results: &[Expr]) -> Option<Lifted> {
        let mut columns = self.rows.columns();
        for (call, parts) in parts.calls.iter().zip(&parts.of_calls) {
            columns.push(call.combined(results.split_off(..parts.len())?).ok()?);
        }
        let rel = rows.project(columns);
        Some(Lifted { columns: rel.columns(), rel, conditions: Vec::new() })
    }

    /// The same from two passes over the [counted](Parts::counted) parts, of which the first is subtracted. An outer row
    /// for which `compared` is NULL has no partners.
    fn subtracted(
        &self,
        (rows, both): (Rel, Vec<(Expr, Expr)>),
        parts: &Parts,
        compared: &Expr,
    ) -> Option<Lifted> {
        let is_known = predicate("IS NOT NULL", vec![compared.replace(&mut |part| self.value_of(part))]);
        let difference = |[(less, total), (few, many)]: &[(Expr, Expr); 2]| {
            let has_rows = vec![is_known.clone(), predicate("<", vec![few.clone(), many.clone()])];
            let rest =
                Expr::call("-", vec![total.clone(), less.clone()]).ok().filter(|rest| rest.ty == total.ty)?;
            let rest = Expr::call("COALESCE", vec![rest, total.clone()]).ok()?;
            Expr::call("CASE", vec![predicate("AND", has_rows), rest, Expr::null(total.ty.clone())]).ok()
        };
        self.combined(rows, parts, &both.as_chunks().0.iter().map(difference).collect::<Option<Vec<_>>>()?)
    }

    /// What `with_rows` gives if the distinct values of the part's parameters are the outer rows.
    fn for_values(&self, part: &Lifted, with_rows: impl FnOnce(&Outer) -> Option<Lifted>) -> Option<Lifted> {
        let (parameters, mut values) = (self.parameters(&part.conditions), self.values.to_vec());
        let domain = self.domain(&parameters);
        parameters.keys().zip(domain.rel.columns()).for_each(|(at, column)| values[*at] = column);
        let mut found = with_rows(&Outer { rows: &domain.rel, values: &values, ..*self })?;
        Some(Lifted {
            columns: found.columns.split_off(parameters.len()),
            conditions: domain.conditions,
            ..found
        })
    }

    /// Like [`running`](Self::running), for a `<>`. Only in batch mode.
    pub fn others(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let unequal = self.only_comparison(&part.conditions).filter(|found| found.name == "<>")?;
        (self.settings.uses_batch_operators() && kind != Probes::Values && self.may_pass_twice(part, calls))
            .then_some(())?;
        let parts = Parts::of(calls)?;
        let all = parts.of_calls.concat();
        let (rows, halves) = self.two_passes(["<", ">"], |outer, name| {
            outer.one_pass(
                rel,
                &Lifted { conditions: unequal.with(name, &unequal.outer), ..part.clone() },
                &all,
                kind,
            )
        })?;
        let results = all.iter().zip(halves).map(|(part, (before, after))| part.of_both(before, after));
        self.combined(rows, &parts, &results.collect::<Option<Vec<_>>>()?)
    }

    /// The same for counts and exact sums with a `<>` beside the conditions of one pass.
    pub fn except(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let unequal =
            |one| self.only_comparison(std::slice::from_ref(one)).filter(|found| found.name == "<>");
        let (at, Comparison { inner, outer, .. }) =
            (0..).zip(&part.conditions).find_map(|(at, one)| Some((at, unequal(one)?)))?;
        let is_allowed = self.settings.uses_batch_operators()
            && kind != Probes::Values
            && self.may_pass_twice(part, calls);
        (is_allowed && is_plain_key(&inner) && is_plain_key(&outer) && inner.ty == outer.ty).then_some(())?;
        let mut known = Lifted {
            rel: part.rel.clone().filter(vec![predicate("IS NOT NULL", vec![inner.clone()])]),
            ..part.clone()
        };
        known.conditions.remove(at);
        let (mut same, parts) = (known.clone(), Parts::of(calls)?);
        same.conditions.push(equal("=", inner, outer.clone()));
        let all = parts.counted()?;
        self.subtracted(
            self.two_passes([same, known], |outer, part| outer.one_pass(rel, &part, &all, kind))?,
            &parts,
            &outer,
        )
    }

    /// The same, also on streams, between two limits that move with one outer value. The ranges of two outer columns seldom
    /// overlap, so their pairs cost less.
    pub fn between(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let [mut low, high] = self.both_ends(&part.conditions).filter(|_| self.sorts_periods())?;
        let parts = Parts::of(calls)?;
        let (all, start) = (parts.counted()?, low.outer.clone());
        // On a stream, a row costs as much as its range holds. Its pairs cost that only if each row is a probe too.
        let own = [&high, &low].into_iter().find(|end| rel.is_batch || self.has_all_rows_of(part, end))?;
        let is_allowed = match rel.is_batch {
            true => self.settings.uses_batch_operators() && kind != Probes::Values,
            false => {
                self.settings.revision >= Revision::SUBTRACTS_TOTALS
                    && !self.rows.has_expr(&has_parameter)
                    && !self.values.iter().any(has_parameter)
            }
        };
        let is_fit = self.parameters([&start]) == self.parameters([&high.outer])
            && low.inner == high.inner
            && [&start, &high.outer].iter().all(|end| end.ty == low.inner.ty && self.is_sortable(end));
        (is_allowed && is_fit && self.may_pass_twice(part, calls)).then_some(())?;
        self.pass_for(rel, &Lifted { conditions: own.with("<=", &own.outer), ..part.clone() }, &all)?;
        low.name = if low.name == ">" { "<=" } else { "<" };
        let passes = [low, high].map(|comparison| Pass { comparison, frame: Extent::RUNNING, tie: None });
        let with_rows = |outer: &Outer| {
            let pass = |outer: &Outer, pass| outer.passing(part, pass, &all, Probes::Rows { is_outer: true });
            outer.subtracted(outer.two_passes(passes, pass)?, &parts, &start)
        };
        if kind == Probes::Values { self.for_values(part, with_rows) } else { with_rows(self) }
    }
}
