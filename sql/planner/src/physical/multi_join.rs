//! Turns a chain of inner joins on one key into one operator.

use std::sync::Arc;

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::join::MultiJoin;

use super::lower::Lowering;
use super::node::{Node, State, Step, joined_names};
use crate::exprs::{ExprExt, columns, intern};
use crate::logical::{Joining, Method, Op, Rel};

/// A longer chain is split: each row probes every other input.
const INPUTS_MAX: usize = 16;

struct Member<'a> {
    rel: &'a Rel,
    /// Its first column in the joined row.
    offset: usize,
    /// Over its own columns, in the same order for all members.
    keys: Vec<Expr>,
}

/// Joins of insert-only streams. Only the last one has conditions besides the key.
pub(super) struct Chain<'a> {
    members: Vec<Member<'a>>,
    rest: Vec<Expr>,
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

impl Lowering<'_> {
    pub(super) fn multi_join(
        &self,
        rel: &Rel,
        Chain { members, rest }: Chain<'_>,
        needed: &[usize],
    ) -> Result<Node> {
        let (read, keys) = (columns(&rest), members[0].keys.len());
        let (mut inputs, mut positions, mut width) = (Vec::new(), vec![0; rel.width()], 0);
        for Member { rel, offset, keys: mut layout } in members {
            for at in (offset..offset + rel.width()).filter(|at| needed.contains(at) || read.contains(at)) {
                positions[at] = width + intern(&mut layout, rel.column(at - offset));
            }
            width += layout.len();
            inputs.push(self.input(rel, &layout)?);
        }
        let key_names: Vec<String> =
            inputs.iter().map(|input| format!("({})", input.names[..keys].join(", "))).collect();
        let spec =
            Arc::new(MultiJoin { keys, types: inputs.iter().map(|input| input.types.clone()).collect() });
        let step = Step::Stateful { spec, keys, state: State::new("all rows of its inputs", false) };
        let node = Node {
            names: joined_names(&inputs),
            ..Node::new("MultiJoin", format!("on=[{}]", key_names.join(" = ")), step, inputs)
        };
        let moved = |expr: &Expr| expr.remap(|at| positions[at]);
        Ok(node.calc(
            rest.iter().map(moved).collect(),
            needed.iter().map(|at| moved(&rel.column(*at))).collect(),
        ))
    }
}
