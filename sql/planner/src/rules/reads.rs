//! Which columns of its inputs a node reads.

use flott_expr::Expr;

use crate::exprs::columns;
use crate::logical::{Aggregate, Op, Rel};

/// For each input and column, whether it is needed for those columns of the node that are `read`.
pub fn of_inputs(rel: &Rel, read: &[bool]) -> Vec<Vec<bool>> {
    let width = rel.inputs.iter().map(Rel::width).sum();
    // How many leading columns of the inputs are also the node's, and what else it computes.
    let (passed, exprs): (usize, Vec<&Expr>) = match &rel.op {
        Op::Union => return vec![read.to_vec(); rel.inputs.len()],
        Op::Calc { filter, project } => (
            0,
            project
                .iter()
                .zip(read)
                .filter(|(_, is_read)| **is_read)
                .map(|(expr, _)| expr)
                .chain(filter)
                .collect(),
        ),
        Op::Group { keys, calls } => (0, calls.iter().flat_map(Aggregate::exprs).chain(keys).collect()),
        Op::Join { on, .. } | Op::SemiJoin { on, .. } => (rel.width(), on.iter().collect()),
        Op::Rank { partition, order, .. } => {
            (width, order.iter().map(|key| &key.expr).chain(partition).collect())
        }
        Op::Over(over) => (width, over.exprs()),
        Op::Sort(order) => (width, order.iter().map(|key| &key.expr).collect()),
        _ => return rel.inputs.iter().map(|input| vec![true; input.width()]).collect(),
    };
    let mut all = read[..passed].to_vec();
    all.resize(width, false);
    columns(exprs).into_iter().for_each(|at| all[at] = true);
    let mut all = all.into_iter();
    rel.inputs.iter().map(|input| all.by_ref().take(input.width()).collect()).collect()
}
