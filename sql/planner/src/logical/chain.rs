//! Finds chains of inner joins on one key.

use flott_expr::Expr;

use super::join::{Joining, Method};
use super::op::Op;
use super::rel::Rel;
use crate::exprs::ExprExt;

/// A longer chain is split: each row probes every other input.
const INPUTS_MAX: usize = 16;

pub struct Member<'a> {
    pub rel: &'a Rel,
    /// Its first column in the joined row.
    pub offset: usize,
    /// Over its own columns, in the same order for all members.
    pub keys: Vec<Expr>,
}

/// Joins of insert-only streams. Only the last one has conditions besides the key.
pub struct Chain<'a> {
    pub members: Vec<Member<'a>>,
    pub rest: Vec<Expr>,
}

impl<'a> Chain<'a> {
    /// The chain of two or more joins that ends at `rel`.
    pub fn of(rel: &'a Rel) -> Option<Self> {
        Self::within(rel, INPUTS_MAX).filter(|chain| chain.members.len() > 2)
    }

    fn within(rel: &'a Rel, members_max: usize) -> Option<Self> {
        let (Op::Join { outer: [false, false], on }, [left, right]) = (&rel.op, &rel.inputs[..]) else {
            return None;
        };
        // One operator for all inputs would lose the hint.
        if rel.ttl_ms != [None; 2] {
            return None;
        }
        let Joining { keys, rest, method } = Joining::of(&rel.inputs, on);
        let has_strict_key = !keys.is_empty() && keys.iter().all(|key| !key.null_safe);
        if members_max < 2 || method != Method::Regular || rel.updates || rel.is_batch || !has_strict_key {
            return None;
        }
        let [left_keys, right_keys]: [Vec<Expr>; 2] =
            [0, 1].map(|side| keys.iter().map(|key| key.sides[side].clone()).collect());
        let earlier = Self::within(left, members_max - 1).and_then(|chain| chain.keyed_by(&left_keys));
        let mut members = earlier.unwrap_or_else(|| vec![Member { rel: left, offset: 0, keys: left_keys }]);
        members.push(Member { rel: right, offset: left.width(), keys: right_keys });
        Some(Chain { members, rest })
    }

    /// The members with their keys in the order of `wanted`, if that is the chain's whole condition.
    fn keyed_by(mut self, wanted: &[Expr]) -> Option<Vec<Member<'a>>> {
        let part_of = |wanted: &Expr| {
            self.members
                .iter()
                .find_map(|one| one.keys.iter().position(|key| key.remap(|at| at + one.offset) == *wanted))
        };
        let parts: Vec<usize> = wanted.iter().map(part_of).collect::<Option<_>>()?;
        if !self.rest.is_empty() || (0..self.members[0].keys.len()).any(|part| !parts.contains(&part)) {
            return None;
        }
        for member in &mut self.members {
            member.keys = parts.iter().map(|part| member.keys[*part].clone()).collect();
        }
        Some(self.members)
    }
}

#[cfg(test)]
mod tests {
    use super::Chain;
    use crate::rules::testing::stream;

    #[test]
    fn a_join_with_a_time_to_live_of_its_own_is_in_no_chain() {
        let members = |hint: &str| {
            let rel = stream(&format!(
                "SELECT {hint} 1 FROM a JOIN b ON a1 = b1 JOIN c ON a1 = c1 JOIN d ON a1 = d1"
            ));
            Chain::of(&rel.inputs[0]).map(|chain| chain.members.len())
        };
        assert_eq!(members(""), Some(4));
        assert_eq!(members("/*+ STATE_TTL('a' = '0 s') */"), Some(3));
        assert_eq!(members("/*+ STATE_TTL('d' = '0 s') */"), None);
    }
}
