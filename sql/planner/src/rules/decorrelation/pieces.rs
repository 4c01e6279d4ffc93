//! The aggregates of a subquery from those of its pieces: the inputs of a union, or the branches of an `OR`.
//!
//! In `WHERE b.card = a.card OR b.device = a.device`, each branch is a grouping by its key. The rows that pass both are subtracted.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::aggregate::Function;

use super::branches::{BRANCHES_MAX, COPIED_NODES_MAX};
use super::outer::{Lifted, Outer, computed};
use crate::exprs::{ExprExt, conjuncts, disjuncts, is_exact, is_plain_key, is_safe};
use crate::logical::{Aggregate, Rel, has_parameter};
use crate::rules::properties::may_differ;

struct Piece {
    rows: Rel,
    /// Its rows are in an earlier piece and in a later one.
    is_overlap: bool,
}

impl Piece {
    fn of(rows: Rel) -> Self {
        Piece { rows, is_overlap: false }
    }

    /// The result of a part of a call, for this piece and all before it.
    fn joined(&self, part: &Aggregate, before: Expr, own: Expr) -> Option<Expr> {
        match self.is_overlap {
            false => part.of_both(before, own),
            true if part.ignores_copies() => Some(before),
            true => {
                let rest =
                    Expr::call("-", vec![before.clone(), own]).ok().filter(|rest| rest.ty == before.ty)?;
                Expr::call("COALESCE", vec![rest, before]).ok()
            }
        }
    }
}

impl Outer<'_> {
    /// As [`aggregated`](Self::aggregated), if that spares pairs.
    pub fn aggregated_in_pieces(
        &self,
        left: &Rel,
        group: &Rel,
        calls: &[Aggregate],
    ) -> Result<Option<(Rel, Vec<Expr>)>> {
        let rows = &group.inputs[0];
        self.of_pieces(left, group, calls, |parts| {
            Ok(match self.unlike_inputs(rows, calls.iter().all(Aggregate::ignores_copies))? {
                Some(inputs) => Some(inputs.into_iter().map(Piece::of).collect()),
                None => self.branches_of(self.lift(rows)?, parts),
            })
        })
    }

    /// Like [`running`](Self::running) for the outer rows, if the part has an `OR` of keys.
    pub fn of_branches(&self, group: &Rel, part: &Lifted, calls: &[Aggregate]) -> Option<Lifted> {
        let split = |parts: &[Aggregate]| Ok(self.branches_of(part.clone(), parts));
        let (joined, results) = self.of_pieces(self.rows, group, calls, split).ok()??;
        let rel = joined.project([self.rows.columns(), results].concat());
        (!self.needs_reuse.get()).then(|| Lifted { columns: rel.columns(), rel, conditions: Vec::new() })
    }

    /// `split` gets the first steps of the calls.
    fn of_pieces(
        &self,
        left: &Rel,
        group: &Rel,
        calls: &[Aggregate],
        split: impl FnOnce(&[Aggregate]) -> Result<Option<Vec<Piece>>>,
    ) -> Result<Option<(Rel, Vec<Expr>)>> {
        let Some(of_calls) = calls.iter().map(Aggregate::parts).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let parts = of_calls.concat();
        // `GREATEST` need not choose the zero or the NaN that `MAX` does.
        let is_plain = parts.iter().all(|part| part.function == Function::Sum || is_exact(&part.ty));
        let is_repeatable = self.values.iter().all(Expr::is_deterministic);
        if !(self.settings.splits_sets() && is_plain && is_repeatable && group.ttl_ms == [None; 2]) {
            return Ok(None);
        }
        let Some(pieces) = split(&parts)? else { return Ok(None) };
        let (mut joined, mut totals) = (left.clone(), Vec::new());
        for piece in pieces {
            let own = piece.rows.clone().group(Vec::new(), parts.clone()).at(group.span);
            let mut results;
            (joined, results) = self.aggregated(joined, &own, &parts)?;
            for ((result, total), part) in results.iter_mut().zip(totals).zip(&parts) {
                let Some(both) = piece.joined(part, total, result.clone()) else { return Ok(None) };
                *result = both;
            }
            joined = computed(joined, &mut results);
            totals = results;
        }
        let mut rest = &totals[..];
        let combined = |(call, parts): (&Aggregate, Vec<Aggregate>)| {
            let own;
            (own, rest) = rest.split_at(parts.len());
            call.combined(own)
        };
        Ok(Some((joined, calls.iter().zip(of_calls).map(combined).collect::<Result<_>>()?)))
    }

    /// The pieces of an `OR` whose branches each have a key, and no other comparison with the outer row.
    fn branches_of(&self, mut part: Lifted, calls: &[Aggregate]) -> Option<Vec<Piece>> {
        let is_keyed = |branch: &Expr| {
            let (_, correlated) = self.sorted(conjuncts(branch));
            let is_key =
                |one| self.key(one).is_some_and(|key| is_plain_key(&key.inner) && is_plain_key(&key.outer));
            !correlated.is_empty() && correlated.iter().all(is_key)
        };
        let is_split = |one: &Expr| {
            let branches = disjuncts(one);
            (2..=BRANCHES_MAX).contains(&branches.len()) && is_safe(one) && branches.iter().all(is_keyed)
        };
        let any = part.conditions.remove(part.conditions.iter().position(is_split)?);
        let is_batch = self.settings.uses_batch_operators();
        // Each piece would make the pairs of any other condition.
        let is_sorted =
            || self.only_comparison(&part.conditions).is_some() || self.both_ends(&part.conditions).is_some();
        let has_pairs = part.conditions.iter().any(|one| self.is_residual(one)) && !(is_batch && is_sorted());
        // A piece computes its arguments also for rows that no outer row asks for.
        let arguments =
            Vec::from_iter(calls.iter().flat_map(Aggregate::exprs).map(|one| one.inline(&part.columns)));
        let are_plain = arguments.iter().all(|one| is_safe(one) && !has_parameter(one));
        let read = arguments.iter().chain(&part.conditions).chain([&any]);
        let is_repeatable = part.rel.nodes() <= COPIED_NODES_MAX && !may_differ(&part.rel, read);
        (!has_pairs && are_plain && is_repeatable && part.conditions.iter().all(is_safe)).then_some(())?;
        let passing = |branches: &[Expr]| {
            part.rel.clone().filter_here([&part.conditions, branches].concat()).project(part.columns.clone())
        };
        let branches = disjuncts(&any);
        let mut pieces = Vec::from_iter(branches.chunks(1).map(passing).map(Piece::of));
        if !calls.iter().all(Aggregate::ignores_copies) {
            // On a stream, a row would count twice for a moment.
            (is_batch && branches.len() == 2 && calls.iter().all(|call| is_exact(&call.ty))).then_some(())?;
            pieces.insert(1, Piece { rows: passing(&branches), is_overlap: true });
        }
        Some(pieces)
    }
}
