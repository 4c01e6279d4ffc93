//! Finds the branches of the `OR`s by which a join searches, if no rule has split it. `ARRAY_CONTAINS` is such a branch, also by
//! itself, and so is a test that a text contains another.
//!
//! The condition still tests each pair that is found, so a branch may leave out some of its conjuncts.

use arrow_array::Array;
use arrow_array::cast::AsArray;

use flott_dataflow::columnar::ChangeBatch;
use flott_expr::{Expr, Program};
use flott_schema::Result;
use flott_table::join::{Branch, Containment, TextTest};
use flott_types::{Type, ZoneId};

use super::bounds::opposed;
use crate::exprs::{
    ExprExt, all_of, conjuncts, is_constant, is_exact, is_safe, predicate, widens, without_casts,
};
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
    /// The same for a text. It serves only without keys.
    sought: Option<(usize, [Expr; 2], TextTest)>,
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
            } else {
                self.contained = self.contained.or_else(|| contained(&one, left_width));
                self.sought = self.sought.or_else(|| sought(&one, left_width));
            }
        }
        self
    }

    fn has_key(&self) -> bool {
        !self.keys[0].is_empty() || self.contained.is_some() || self.sought.is_some()
    }

    fn compiled(&self, zone: ZoneId) -> Result<BranchPrograms> {
        let last = match (&self.contained, self.sought.as_ref().filter(|_| self.keys[0].is_empty())) {
            (Some((side, both)), _) => Some((*side, both, None)),
            (None, sought) => sought.map(|(side, both, test)| (*side, both, Some(*test))),
        };
        let program = |side: usize| {
            let passes = all_of(&self.tests[side]).unwrap_or_else(|| Expr::boolean(true));
            let last = last.iter().map(|(_, both, _)| both[side].clone());
            Program::new(
                None,
                &Vec::from_iter([passes].into_iter().chain(self.keys[side].clone()).chain(last)),
                zone,
            )
        };
        Ok(BranchPrograms {
            sides: [program(0)?, program(1)?],
            container: last.map(|(side, _, test)| (side, test)),
        })
    }
}

fn contained(condition: &Expr, left_width: usize) -> Option<(usize, [Expr; 2])> {
    let ("ARRAY_CONTAINS", [array, value]) = condition.as_call()? else { return None };
    let fits =
        is_exact(&value.ty) && matches!(&array.ty, Type::Array(item) if item.arrow() == value.ty.arrow());
    opposed(value, array, left_width).filter(|_| fits).map(|(both, side)| (side, both))
}

/// The side of the text in a test such as `a.body LIKE '%' || b.word || '%'`, and both operands.
fn sought(condition: &Expr, left_width: usize) -> Option<(usize, [Expr; 2], TextTest)> {
    /// Inequalities find the partners of `b.code || '%'`.
    fn starts_with_column(pattern: &Expr) -> bool {
        matches!(pattern.as_call(), Some(("||" | "CONCAT", [first, ..]))
            if starts_with_column(first) || !is_constant(first) && !matches!(first.as_call(), Some(("||" | "CONCAT", _))))
    }
    let (text, part, test) = match condition.as_call()? {
        ("LIKE", [text, pattern]) if !starts_with_column(pattern) => (text, pattern, TextTest::Like),
        ("ENDSWITH", [text, part]) => (text, part, TextTest::EndsWith),
        ("=", [one, other]) => {
            [(one, other), (other, one)].into_iter().find_map(|(end, part)| match end.as_call()? {
                ("RIGHT", [text, _]) => Some((text, part, TextTest::EndsWith)),
                _ => None,
            })?
        }
        (name, [one, other]) => {
            let (position, least) = match name {
                "<>" | ">" if other.as_i64() == Some(0) => (one, 1),
                "<>" | "<" if one.as_i64() == Some(0) => (other, 1),
                ">" | ">=" => (one, other.as_i64()?),
                "<" | "<=" => (other, one.as_i64()?),
                _ => return None,
            };
            let ("LOCATE", [part, text, ..]) =
                without_casts(position, widens).as_call().filter(|_| least > 0)?
            else {
                return None;
            };
            (text, part, TextTest::Contains)
        }
        _ => return None,
    };
    let fits = text.ty == Type::String && part.ty == text.ty && condition.is_deterministic();
    opposed(part, text, left_width).filter(|_| fits).map(|(both, side)| (side, both, test))
}

/// Whether the condition tests for a part of a text that need not be its start.
pub fn seeks_text(condition: &Expr, left_width: usize) -> bool {
    conjuncts(condition).iter().any(|one| sought(one, left_width).is_some())
}

pub struct BranchPrograms {
    /// Whether a row passes, and then its keys.
    sides: [Program; 2],
    /// The side whose last key is an array, or a text with its test.
    container: Option<(usize, Option<TextTest>)>,
}

impl BranchPrograms {
    pub fn part_side(&self) -> Option<usize> {
        self.container.and_then(|(side, test)| test.map(|_| 1 - side))
    }

    /// `None` if it fails for a row. The pairs then decide whether the query does.
    pub fn run(&self, side: usize, rows: &ChangeBatch) -> Option<Branch> {
        // No branch reads the clock.
        let values = self.sides[side].run(rows, 0).ok()?;
        let (passes, keys) = values.columns().split_first()?;
        let passes = passes.as_boolean_opt()?;
        let passes =
            passes.nulls().map_or_else(|| passes.values().clone(), |nulls| passes.values() & nulls.inner());
        let mut keys = keys.to_vec();
        let containment = match self.container {
            Some((own, None)) if own == side => keys.pop().map(Containment::Array),
            Some((own, Some(_))) if own == side => keys.pop().map(Containment::Text),
            Some((_, Some(test))) => keys.pop().map(|part| Containment::Part(part, test)),
            _ => None,
        };
        Some(Branch { passes, keys, containment })
    }
}

/// Each branch has an equality, or else a test of one side unless `needs_keys`. Several `OR`s give all their combinations.
fn demands(condition: &Expr, left_width: usize, needs_keys: bool) -> Option<Vec<Demands>> {
    let narrows =
        |one: &Demands| one.has_key() || !needs_keys && one.tests.iter().any(|tests| !tests.is_empty());
    let mut all = vec![Demands::default()];
    let choices_of =
        |one: &Expr| match contained(one, left_width).is_some() || sought(one, left_width).is_some() {
            true => Some(vec![one.clone()]),
            false => alternatives(one, left_width),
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
            ("'x' || a1 LIKE '%' || b1 || '%'", true, 1),
            ("'x' || a1 LIKE CAST(b1 AS STRING) || '%'", true, 0),
            ("ENDSWITH('x' || a1, 'y' || b1) OR POSITION('y' || b2 IN 'x' || a2) > 0", false, 2),
            ("POSITION('y' || b2 IN 'x' || a2) >= 0", false, 0),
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
