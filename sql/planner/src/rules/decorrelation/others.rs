//! Aggregates that two running aggregates give.
//!
//! - The rows with another value, such as one's colleagues, are those before the outer value and those after it.
//! - The rows of the last three months are those up to now, less those before.
//! - The rows that [span](super::spans) a time are those that have started, less those that have ended.
//! - The earlier rows with another value are the earlier rows, less those with the same.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_types::Type;

use super::outer::{Lifted, Outer};
use super::running::Probes;
use crate::exprs::{ExprExt, is_exact, predicate};
use crate::logical::{Aggregate, Rel};
use crate::rules::properties::{may_differ, may_multiply};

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
    /// The outer rows, and the results of a pass over each of both parts. `None` if those may have other rows each time, or
    /// their pairs cost less.
    ///
    /// Only in batch mode. On a stream, a late row would revise one pass before the other, and so show wrong results.
    fn two_passes(
        &self,
        rel: &Rel,
        (part, both): (&Lifted, [Lifted; 2]),
        all: &[Aggregate],
        kind: Probes,
    ) -> Option<(Rel, Vec<(Expr, Expr)>)> {
        let read =
            Vec::from_iter(all.iter().flat_map(Aggregate::exprs).map(|expr| expr.inline(&part.columns)));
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
        for one in both {
            let found = Outer { rows: &rows, ..*self }.one_pass(rel, &one, all, kind)?;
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

    /// Like [`running`](Self::running), for a `<>`.
    pub fn others(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let unequal = self.only_comparison(&part.conditions).filter(|found| found.name == "<>")?;
        let parts = Parts::of(calls)?;
        let all = parts.of_calls.concat();
        let both =
            ["<", ">"].map(|name| Lifted { conditions: unequal.with(name, &unequal.outer), ..part.clone() });
        let (rows, halves) = self.two_passes(rel, (part, both), &all, kind)?;
        let results = all.iter().zip(halves).map(|(part, (before, after))| part.of_both(before, after));
        self.combined(rows, &parts, &results.collect::<Option<Vec<_>>>()?)
    }

    /// The same for counts and exact sums with a `<>` beside the conditions of one pass.
    pub fn except(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let (known, unequal) = self.without_unequal(part)?;
        let (mut same, parts, [inner, outer]) = (known.clone(), Parts::of(calls)?, &unequal.sides);
        same.conditions.push(unequal.equals(inner, outer));
        let compared = if unequal.null_safe { &Expr::boolean(true) } else { outer };
        self.subtracted(
            self.two_passes(rel, (part, [same, known]), &parts.counted()?, kind)?,
            &parts,
            compared,
        )
    }

    /// The same for rows whose start and end enclose the outer value.
    pub fn spanning(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        self.settings.uses_batch_operators().then_some(())?;
        let ((both, outer), parts) = (self.ended_and_started(part)?, Parts::of(calls)?);
        self.subtracted(self.two_passes(rel, (part, both), &parts.counted()?, kind)?, &parts, &outer)
    }

    /// The same between two limits that move with one outer value. The ranges of two outer columns seldom overlap, so their
    /// pairs cost less.
    pub fn between(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let [low, high] = self.both_ends(&part.conditions).filter(|_| self.sorts_periods())?;
        let moves_as_one = self.parameters([&low.outer]) == self.parameters([&high.outer]);
        let parts = Parts::of(calls).filter(|_| moves_as_one && low.inner == high.inner)?;
        let before = low.with(if low.name == ">" { "<=" } else { "<" }, &low.outer);
        let both = [before, high.with(high.name, &high.outer)]
            .map(|conditions| Lifted { conditions, ..part.clone() });
        self.subtracted(self.two_passes(rel, (part, both), &parts.counted()?, kind)?, &parts, &low.outer)
    }
}
