//! Builds the joins of an order.

use flott_expr::Expr;

use super::cost::Costs;
use super::flatten::Region;
use super::graph::Graph;
use super::search::Order;
use super::{Set, members_of};
use crate::exprs::{ExprExt, predicate};
use crate::logical::{Joining, Rel};

struct Assembly<'a, 'r> {
    region: Region<'r>,
    graph: &'a Graph,
    costs: &'a Costs,
    order: &'a Order<'a>,
    /// Where the columns of each member start in the last tree that was built with it.
    starts: Vec<usize>,
}

impl Assembly<'_, '_> {
    fn placed(&self, expr: &Expr) -> Expr {
        expr.remap(|at| {
            let owner = self.region.owners[at];
            self.starts[owner] + at - self.region.members[owner].offset
        })
    }

    fn build(&mut self, at: usize) -> Rel {
        let (graph, step) = (self.graph, self.order.steps[at]);
        let Some(inputs) = step.inputs else {
            let own = graph.tests.iter().filter(|test| test.needs == step.set);
            let filter = own.map(|test| self.placed(&test.expr)).collect();
            return self.region.members[at].rel.take().filter_here(filter);
        };
        let sets: [Set; 2] = inputs.map(|at| self.order.steps[at].set);
        let inputs = inputs.map(|at| self.build(at));
        members_of(sets[1]).for_each(|member| self.starts[member] += inputs[0].width());
        let own = || graph.tests_of(sets[0], sets[1]).map(|at| &graph.tests[at]);
        let mut tests: Vec<Expr> = own().map(|test| self.placed(&test.expr)).collect();
        if let Some(attachment) =
            graph.unattached(sets[1]).and_then(|at| self.region.members[at].attachment.as_ref())
        {
            let on = attachment.on.iter().map(|one| self.placed(one)).collect();
            let joined = match attachment.kind {
                Some(kind) => Rel::semi_join(inputs, kind, on),
                None => Rel::regular_join(inputs, [true, false], on),
            };
            return joined.filter_here(tests);
        }
        let keys = self.costs.keys(sets).map(|(class, key)| {
            predicate("=", key.map(|(at, _)| self.placed(&graph.classes[class].values[at].1)).into())
        });
        let mut on: Vec<Expr> = keys.chain(tests.extract_if(.., |test| !test.can_fail())).collect();
        // Keys are computed for rows without a partner too, so only those may fail that the graph has guarded.
        let has_key = |on: &[Expr]| !Joining::of(&inputs, on).keys.is_empty();
        if has_key(&on) || !has_key(&tests) {
            on.append(&mut tests);
        } else {
            let guarded = own().filter(|test| test.is_key(sets[0], sets[1]));
            let guarded: Vec<Expr> = guarded.map(|test| self.placed(&test.expr)).collect();
            on.extend(tests.extract_if(.., |test| guarded.contains(test)));
        }
        Rel::regular_join(inputs, [false; 2], on).filter_here(tests)
    }
}

/// The joins, and `project` over their columns.
pub fn joins(
    region: Region<'_>,
    graph: &Graph,
    costs: &Costs,
    order: &Order<'_>,
    project: &[Expr],
) -> (Rel, Vec<Expr>) {
    let mut assembly = Assembly { starts: vec![0; region.members.len()], region, graph, costs, order };
    let joined = assembly.build(order.root);
    (joined, project.iter().map(|expr| assembly.placed(expr)).collect())
}
