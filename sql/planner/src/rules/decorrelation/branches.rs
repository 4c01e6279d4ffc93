//! Splits the question whether a changing table has a partner into branches, which keys and one extreme each decide.
//!
//! - `EXISTS (.. p OR q)` is `EXISTS (.. p) OR EXISTS (.. q)`.
//! - A band lies in two buckets of its own width. It has a partner if the first bucket has one from the band's start on, or
//!   the second one up to its end.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::over::Offset;

use super::outer::{Comparison, Lifted, Outer, equal, is_outer_only};
use crate::exprs::{all_of, disjuncts, is_plain_key, is_safe, predicate};
use crate::logical::{Rel, ReuseId};
use crate::rules::properties::may_differ;

/// Each stores the outer rows.
pub const BRANCHES_MAX: usize = 4;
/// Each also repeats the partners' plan, so nesting would grow it exponentially.
pub const COPIED_NODES_MAX: usize = 100;

pub struct Branch {
    part: Lifted,
    /// The conditions on the outer row alone.
    guards: Vec<Expr>,
}

pub fn any_of(mut answers: Vec<Expr>) -> Expr {
    if answers.len() == 1 { answers.remove(0) } else { predicate("OR", answers) }
}

pub fn not(answer: Expr) -> Expr {
    predicate("NOT", vec![answer])
}

impl Outer<'_> {
    /// The branches of a part that would otherwise be paired with the outer values.
    pub fn branches_in_place_of_pairs(&self, part: &Lifted) -> Result<Option<Vec<Branch>>> {
        Ok(if self.is_decided(part)? { None } else { self.branches(part) })
    }

    /// `None` if pairs cannot be avoided so.
    pub fn branches(&self, part: &Lifted) -> Option<Vec<Branch>> {
        let is_nested = self.is_nested(part);
        let is_repeatable =
            self.values.iter().all(Expr::is_deterministic) && part.rel.nodes() <= COPIED_NODES_MAX;
        (self.settings.spares_changing_pairs() && part.rel.updates && is_repeatable && !is_nested)
            .then_some(())?;
        let (mut rel, mut all) = (part.rel.clone(), Vec::new());
        if may_differ(&rel, &part.conditions) {
            rel = rel.reuse(ReuseId::default(), true);
        }
        self.split(Lifted { columns: rel.columns(), rel, conditions: part.conditions.clone() }, &mut all)?;
        Some(all)
    }

    /// `left` with more columns, and for each branch whether it has a partner. That is never NULL.
    pub fn answers(&self, mut left: Rel, branches: Vec<Branch>) -> Result<(Rel, Vec<Expr>)> {
        let mut answers = Vec::new();
        for Branch { part, guards } in branches {
            let marker;
            (left, marker) = self.with_keys(left, part, true)?;
            let guards =
                self.beside(&left, &guards).into_iter().map(|guard| predicate("IS TRUE", vec![guard]));
            answers.extend(all_of(&Vec::from_iter(guards.chain([predicate("IS NOT NULL", vec![marker])]))));
        }
        Ok((left, answers))
    }

    /// As [`restricted`](Self::restricted), unless a condition that can fail would then be tested for all rows.
    pub fn safely_restricted(&self, part: Lifted, conditions: &[Expr]) -> Option<Lifted> {
        let (local, _) = self.sorted([&part.conditions, conditions].concat());
        local.iter().all(is_safe).then(|| self.restricted(part, conditions))
    }

    /// Whether its distinct keys, or their extremes, tell which outer rows have a partner.
    fn is_decided(&self, part: &Lifted) -> Result<bool> {
        Ok(!part.conditions.iter().any(|one| self.is_residual(one)) || self.extremes(part, true)?.is_some())
    }

    fn split(&self, part: Lifted, all: &mut Vec<Branch>) -> Option<()> {
        let (guards, conditions): (Vec<_>, Vec<_>) = part.conditions.iter().cloned().partition(is_outer_only);
        // A join's key would take NaN for equal to itself.
        let mut keys = conditions.iter().filter_map(|one| self.key(one));
        (guards.iter().all(is_safe) && keys.all(|key| is_plain_key(&key.inner) && is_plain_key(&key.outer)))
            .then_some(())?;
        let unguarded = Lifted { conditions, ..part.clone() };
        let decided = match self.is_decided(&unguarded).ok()? {
            true => vec![unguarded.conditions.iter().all(is_safe).then_some(unguarded)?],
            false if let Some(halves) = self.buckets(&unguarded) => halves.into(),
            false => {
                let mut others = part;
                let is_or = |one: &Expr| self.is_residual(one) && disjuncts(one).len() > 1;
                let any = others.conditions.remove(others.conditions.iter().position(is_or)?);
                let mut each = disjuncts(&any).into_iter();
                return each
                    .try_for_each(|one| self.split(self.safely_restricted(others.clone(), &[one])?, all));
            }
        };
        all.extend(decided.into_iter().map(|part| Branch { part, guards: guards.clone() }));
        (all.len() <= BRANCHES_MAX).then_some(())
    }

    /// The two parts of a band.
    fn buckets(&self, part: &Lifted) -> Option<[Lifted; 2]> {
        let (Comparison { keys, inner, outer, .. }, frame) = self.band(&part.conditions)?;
        let (Offset(start), Offset(end)) = frame.start.zip(frame.end)?;
        (inner.ty == outer.ty && is_plain_key(&inner) && is_plain_key(&outer)).then_some(())?;
        let half = |shift: i128, name| {
            let of = |function, value: &Expr, shift: i128| {
                let [shift, width] = [shift, end - start + 1].map(|number| i64::try_from(number).ok());
                Expr::call(function, vec![value.clone(), Expr::bigint(shift?), Expr::bigint(width?)]).ok()
            };
            let compared =
                |name, function| Some(equal(name, of(function, &inner, 0)?, of(function, &outer, shift)?));
            let keys = keys.iter().map(|key| equal(key.name, key.inner.clone(), key.outer.clone()));
            let conditions =
                keys.chain([compared("=", "$BUCKET")?, compared(name, "$PLACE_IN_BUCKET")?]).collect();
            Some(Lifted { conditions, ..part.clone() })
        };
        Some([half(start, ">=")?, half(end, "<=")?])
    }
}
