//! Finds the branches of the `OR`s by which a join of streams searches, if no rule has split it. `ARRAY_CONTAINS` is such a
//! branch, also by itself.
//!
//! The condition still tests each pair that is found, so a branch may leave out some of its conjuncts.

use arrow_array::Array;
use arrow_array::cast::AsArray;

use flott_dataflow::columnar::ChangeBatch;
use flott_expr::{Expr, Program};
use flott_schema::Result;
use flott_table::join::Branch;
use flott_types::{Type, ZoneId};

use super::bounds::opposed;
use crate::exprs::{ExprExt, all_of, conjuncts, is_exact, is_safe, predicate};
use crate::logical::{alternatives, of_one_side};

/// A stored row has an entry for each branch that it passes.
const BRANCHES_MAX: usize = 8;

/// What a branch asks of each side, over the columns of that side.
#[derive(Clone, Default)]
struct Demands {
    tests: [Vec<Expr>; 2],
    keys: [Vec<Expr>; 2],
    /// The side that has an array, and for each side that array or the value that it must contain.
    contained: Option<(usize, [Expr; 2])>,
}

impl Demands {
    fn and(mut self, condition: &Expr, left_width: usize) -> Self {
        for one in conjuncts(condition) {
            if let Some((side, test)) = of_one_side(&one, left_width).filter(|_| is_safe(&one)) {
                self.tests[side].push(test);
            } else if let Some((name @ ("=" | "IS NOT DISTINCT FROM"), [first, second])) = one.as_call()
                && is_exact(&first.ty)
                && first.ty.arrow() == second.ty.arrow()
                && let Some((keys, _)) = opposed(first, second, left_width)
            {
                for (side, key) in keys.into_iter().enumerate() {
                    self.tests[side]
                        .extend((name == "=").then(|| predicate("IS NOT NULL", vec![key.clone()])));
                    self.keys[side].push(key);
                }
            } else if self.contained.is_none() {
                self.contained = contained(&one, left_width);
            }
        }
        self
    }

    fn has_key(&self) -> bool {
        !self.keys[0].is_empty() || self.contained.is_some()
    }

    fn compiled(&self, zone: ZoneId) -> Result<BranchPrograms> {
        let program = |side: usize| {
            let passes = all_of(&self.tests[side]).unwrap_or_else(|| Expr::boolean(true));
            let last = self.contained.iter().map(|(_, both)| both[side].clone());
            Program::new(
                None,
                &Vec::from_iter([passes].into_iter().chain(self.keys[side].clone()).chain(last)),
                zone,
            )
        };
        Ok(BranchPrograms {
            sides: [program(0)?, program(1)?],
            array_side: self.contained.as_ref().map(|one| one.0),
        })
    }
}

fn contained(condition: &Expr, left_width: usize) -> Option<(usize, [Expr; 2])> {
    let ("ARRAY_CONTAINS", [array, value]) = condition.as_call()? else { return None };
    let fits =
        is_exact(&value.ty) && matches!(&array.ty, Type::Array(item) if item.arrow() == value.ty.arrow());
    opposed(value, array, left_width).filter(|_| fits).map(|(both, side)| (side, both))
}

pub struct BranchPrograms {
    /// Whether a row passes, and then its keys.
    sides: [Program; 2],
    /// The side whose last key is an array.
    array_side: Option<usize>,
}

impl BranchPrograms {
    /// `None` if it fails for a row. The pairs then decide whether the query does.
    pub fn run(&self, side: usize, rows: &ChangeBatch) -> Option<Branch> {
        // No branch reads the clock.
        let values = self.sides[side].run(rows, 0).ok()?;
        let (passes, keys) = values.columns().split_first()?;
        let passes = passes.as_boolean_opt()?;
        let passes =
            passes.nulls().map_or_else(|| passes.values().clone(), |nulls| passes.values() & nulls.inner());
        let mut keys = keys.to_vec();
        Some(Branch { passes, array: keys.pop_if(|_| self.array_side == Some(side)), keys })
    }
}

/// Each branch has an equality, or else a test of one side unless `needs_keys`. Several `OR`s give all their combinations.
fn demands(condition: &Expr, left_width: usize, needs_keys: bool) -> Option<Vec<Demands>> {
    let narrows =
        |one: &Demands| one.has_key() || !needs_keys && one.tests.iter().any(|tests| !tests.is_empty());
    let mut all = vec![Demands::default()];
    let choices_of = |one: &Expr| {
        contained(one, left_width).map_or_else(|| alternatives(one, left_width), |_| Some(vec![one.clone()]))
    };
    for choices in conjuncts(condition).iter().filter_map(choices_of) {
        let combined = |known: &Demands| {
            Vec::from_iter(choices.iter().map(|choice| known.clone().and(choice, left_width)))
        };
        let alone = combined(&Demands::default());
        if all.len() * choices.len() <= BRANCHES_MAX
            && alone.iter().any(Demands::has_key)
            && alone.iter().all(narrows)
        {
            all = all.iter().flat_map(combined).collect();
        }
    }
    all.iter().any(Demands::has_key).then_some(all)
}

/// Whether a search finds the partners of each row by equalities.
pub fn has_keyed_branches(condition: &Expr, left_width: usize) -> bool {
    demands(condition, left_width, true).is_some()
}

/// Empty if no `OR` serves a search. With `needs_keys`, it does so only with an equality in each branch.
pub fn branches(
    condition: &Expr,
    left_width: usize,
    needs_keys: bool,
    zone: ZoneId,
) -> Result<Vec<BranchPrograms>> {
    let all = demands(condition, left_width, needs_keys).unwrap_or_default();
    all.into_iter().map(|one| one.and(condition, left_width).compiled(zone)).collect()
}

#[cfg(test)]
mod tests {
    use flott_table::join::Condition;

    use super::super::stateless::JoinCondition;
    use super::*;
    use crate::logical::Op;
    use crate::rules::testing::stream;

    #[test]
    fn a_condition_offers_the_search_that_meets_fewest_pairs() {
        for (on, has_operands, branch_count) in [
            ("a1 = b1 OR a2 = b2", false, 2),
            ("(a1 = b1 OR a2 = b2) AND (a3 = b3 OR b3 IS NULL)", false, 4),
            ("ARRAY_CONTAINS(ARRAY[a1, a2], b1)", false, 1),
            ("a1 + b1 = 0", true, 0),
            ("ABS(a1 - b1) <= b2", true, 0),
            ("GREATEST(a1, b1) < LEAST(a2, b2)", true, 0),
            ("(a1 = b1 OR a2 = b2) AND a3 BETWEEN b3 AND b3 + 1", true, 0),
            ("(a1 = b1 OR a2 = b2) AND a3 = COALESCE(b3, a3)", true, 2),
            ("ABS(a1 - b1) / b1 < 0.01", true, 0),
            ("a1 / b1 BETWEEN 2 AND 3", true, 0),
            ("a1 BETWEEN b1 AND b2 OR a2 BETWEEN b1 AND b2", true, 0),
            ("a1 BETWEEN SYMMETRIC b1 AND b2", true, 0),
            ("(a1 = b1 OR a2 = b2) AND a3 / b3 BETWEEN 2 AND 3", false, 2),
            ("a1 * b1 > 9", false, 0),
        ] {
            let mut rel = stream(&format!("SELECT * FROM a FULL JOIN b ON {on}"));
            while rel.inputs.len() == 1 {
                rel = rel.inputs.remove(0);
            }
            let Op::Join { on: conditions, .. } = &rel.op else { panic!("{on} is no join") };
            let condition = JoinCondition::new(all_of(conditions).unwrap(), &[], ZoneId::UTC).unwrap();
            let found = condition.with_bounds(rel.inputs[0].width(), &[], ZoneId::UTC).unwrap();
            assert_eq!((found.has_operands(), found.branch_count()), (has_operands, branch_count), "{on}");
        }
    }
}
