//! Finds the left joins whose readers want only rows with NULL in a right column, as in `WHERE b.id IS NULL`.
//!
//! Such a join is an anti join until a right row has NULL there. Its state is the same either way, so stored plans do not
//! say this, and it is decided for each start.

use flott_expr::Expr;
use flott_table::batch::join::JoinKind;

use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use crate::exprs::{ExprExt, is_safe, may_fail_in_passing};

/// The columns that a reader tests for NULL before anything can fail.
fn tested(reader: &Node) -> Vec<usize> {
    let Step::Calc { filter, .. } = &reader.step else { return Vec::new() };
    let column = |one: &Expr| match one.as_call()? {
        ("IS NULL", [operand]) => operand.as_column(),
        _ => None,
    };
    filter.iter().take_while(|one| is_safe(one)).filter_map(column).collect()
}

impl Plan {
    /// Whether nothing depends on how often a join tests each pair.
    pub(super) fn may_skip_tests(&self, condition: &Option<Expr>) -> bool {
        let is_counted =
            |all: &Expr| may_fail_in_passing(all) || all.can_fail() && self.letter_scan().is_some();
        !self.settings.without_rules
            && condition.as_ref().is_none_or(|all| all.is_deterministic() && !is_counted(all))
    }

    /// That column of a join, as a position in its right input.
    pub(super) fn null_tested(&self, at: usize) -> Option<usize> {
        let (left_width, output, condition) = match &self.nodes[at].0.step {
            Step::Stateful { spec: Operator::Join { spec, condition }, .. } if spec.may_skip_pairs() => {
                (spec.shape.types[0].len(), None, condition)
            }
            Step::HashJoin(join) if join.spec.kind == JoinKind::Left => {
                (join.spec.types[0].len(), Some(&join.spec.output), &join.condition)
            }
            _ => return None,
        };
        self.may_skip_tests(condition).then_some(())?;
        let each = Vec::from_iter(self.readers(at).map(|(_, reader)| tested(reader)));
        let mut common =
            each.first()?.iter().filter(|column| each.iter().all(|tested| tested.contains(column)));
        common.find_map(|column| output.map_or(*column, |output| output[*column]).checked_sub(left_width))
    }
}
