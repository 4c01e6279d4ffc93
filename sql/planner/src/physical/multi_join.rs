//! Turns a chain of inner joins on one key into one operator.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::join::MultiJoin;

use super::keys::joined;
use super::lower::Lowering;
use super::node::{Node, State, Step, joined_names};
use super::operator::Operator;
use crate::exprs::{ExprExt, columns};
use crate::logical::{Chain, Member, Rel};

impl Lowering<'_> {
    pub(super) fn multi_join(
        &self,
        rel: &Rel,
        Chain { members, rest }: Chain<'_>,
        needed: &[usize],
    ) -> Result<Node> {
        let (read, keys) = (columns(&rest), members[0].keys.len());
        let (mut inputs, mut positions, mut width) = (Vec::<Node>::new(), vec![0; rel.width()], 0);
        for Member { rel, offset, keys: mut layout } in members {
            for at in (offset..offset + rel.width()).filter(|at| needed.contains(at) || read.contains(at)) {
                positions[at] = width + self.add_column(&mut layout, rel.column(at - offset));
            }
            width += layout.len();
            inputs.push(self.input(rel, &layout)?);
        }
        let key_names: Vec<String> =
            inputs.iter().map(|input| format!("({})", input.names[..keys].join(", "))).collect();
        let spec = Operator::MultiJoin(MultiJoin {
            keys,
            types: inputs.iter().map(|input| input.types.clone()).collect(),
        });
        let step = Step::Stateful { spec, keys, state: State::new("all rows of its inputs", false) };
        let (mut unique, mut left_width) = (inputs[0].keys.clone(), inputs[0].types.len());
        for input in &inputs[1..] {
            unique = joined([&unique[..], &input.keys[..]], left_width, keys, [false; 2]);
            left_width += input.types.len();
        }
        let node = Node {
            keys: unique,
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
