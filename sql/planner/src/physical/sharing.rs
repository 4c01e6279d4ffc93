//! Makes one node of equal subtrees.
//!
//! Below a hash join, a table that can be read again is scanned for each reader. Its rows can then wait in the table
//! until the join needs them.

mod order;

use std::rc::Rc;

use flott_expr::Expr;

use self::order::{Sides, may_hold_back, upstream};
use super::node::{Node, Step};
use super::plan::Plan;
use crate::exprs::ExprExt;
use crate::table::{Source, WATERMARK_OPTIONS};

/// Whether a scan can pause for long without failing, or holding up another.
fn may_pause(source: &Source) -> bool {
    let is_aligned = source.info.options.contains_key(&format!("{WATERMARK_OPTIONS}alignment.group"));
    source.scan.is_rereadable() && source.scan.shared().is_none() && !is_aligned
}

/// Two uses of `RAND()` must differ, but two of `NOW()` need not. Each reader keeps its own processing time.
fn may_share(expr: &Expr, shares_clocks: bool) -> bool {
    let is_time =
        |part: &Expr| shares_clocks && part.is_clock() && !matches!(part.as_call(), Some(("PROCTIME", _)));
    expr.replace(&mut |part| is_time(part).then(|| Expr::null(part.ty.clone()))).is_deterministic()
}

impl Plan {
    /// Adds trees, and returns their positions.
    pub(super) fn add_all(&mut self, roots: Vec<Node>) -> Vec<usize> {
        let mut originals = Vec::new();
        let roots = roots.into_iter().map(|root| self.add(root, false, &mut originals)).collect();
        self.order_reads();
        roots
    }

    /// `originals` has for each node the position of the first one that equals it.
    fn add(&mut self, mut node: Node, is_joined: bool, originals: &mut Vec<usize>) -> usize {
        let is_copy = |(other, _): &(Node, _)| other.reuse == node.reuse;
        if let Some(at) = node.reuse.as_ref().and_then(|_| self.nodes.iter().position(is_copy)) {
            return at;
        }
        let (start, feeds_join) = (self.nodes.len(), is_joined || matches!(node.step, Step::HashJoin(_)));
        let inputs: Vec<usize> =
            node.inputs.drain(..).map(|input| self.add(input, feeds_join, originals)).collect();
        let shares_clocks = self.settings.pins_outer_conditions();
        let is_same = |other: &Step| match (other, &node.step) {
            (Step::Scan(one), Step::Scan(other)) => Rc::ptr_eq(one, other),
            _ if self.settings.without_rules => false,
            (Step::Calc { filter, project }, Step::Calc { filter: other_filter, project: other }) => {
                (filter, project) == (other_filter, other)
                    && filter.iter().chain(project).all(|one| may_share(one, shares_clocks))
            }
            (Step::Union, Step::Union) => true,
            (Step::Unnest(one), Step::Unnest(other)) => format!("{one:?}") == format!("{other:?}"),
            (Step::Assign(one), Step::Assign(other)) => one == other,
            (Step::Recode(one), Step::Recode(other)) => one == other,
            (Step::Stream(one), Step::Stream(other)) => one == other,
            (Step::Prefilter(one), Step::Prefilter(other)) => one == other,
            (Step::Stateful { spec, .. }, Step::Stateful { spec: other, .. }) => {
                format!("{spec:?}") == format!("{other:?}")
            }
            (Step::Batch(one), Step::Batch(other)) => one == other,
            (Step::HashJoin(one), Step::HashJoin(other)) => one == other,
            _ => false,
        };
        let has_same_inputs = |others: &[usize]| {
            others.iter().map(|at| originals[*at]).eq(inputs.iter().map(|at| originals[*at]))
        };
        let agrees = |other: &Node| {
            other.ttl == node.ttl
                && other.reuse == node.reuse
                && !((other.remembers || node.remembers) && (other.keeps_metadata || node.keeps_metadata))
        };
        let original = self
            .nodes
            .iter()
            .position(|other| has_same_inputs(&other.1) && agrees(&other.0) && is_same(&other.0.step));
        if let Some(at) = original.filter(|at| !is_joined || !self.is_cheap(*at)) {
            // Whatever was added for its inputs is a copy that nothing reads.
            self.nodes.truncate(start);
            originals.truncate(start);
            self.nodes[at].0.remembers |= node.remembers;
            self.nodes[at].0.keeps_metadata |= node.keeps_metadata;
            return at;
        }
        originals.push(original.unwrap_or(self.nodes.len()));
        self.nodes.push((node, inputs));
        self.nodes.len() - 1
    }

    /// Whether a node only filters and projects tables that can be read again.
    fn is_cheap(&self, at: usize) -> bool {
        let (node, inputs) = &self.nodes[at];
        match &node.step {
            Step::Scan(source) => may_pause(source) && !node.retracts(),
            Step::Calc { .. } | Step::Union => inputs.iter().all(|input| self.is_cheap(*input)),
            _ => false,
        }
    }

    /// Lets hash joins read their build side first where that is safe, beginning with those that save the most.
    fn order_reads(&mut self) {
        let inputs = Vec::from_iter(self.nodes.iter().map(|(_, inputs)| &inputs[..]));
        // A server may close the connection of a reader that pauses.
        let pauses = |at: usize| !matches!(&self.nodes[at].0.step, Step::Scan(source) if !may_pause(source));
        let candidate = |(at, (node, own)): (usize, &(Node, Vec<usize>))| {
            let Step::HashJoin(join) = &node.step else { return None };
            let sides = Sides { build: own[join.spec.build], probe: own[1 - join.spec.build] };
            upstream(&inputs, sides.probe).into_iter().all(pauses).then_some((at, sides))
        };
        let mut joins = Vec::from_iter(self.nodes.iter().enumerate().filter_map(candidate));
        let rows = |sides: &Sides| self.nodes[sides.probe].0.rows.unwrap_or(0.0);
        joins.sort_by(|one, other| rows(&other.1).total_cmp(&rows(&one.1)));
        let (positions, joins): (Vec<usize>, Vec<Sides>) = joins.into_iter().unzip();
        for (at, holds_back) in positions.into_iter().zip(may_hold_back(&inputs, &joins)) {
            if let Step::HashJoin(join) = &mut self.nodes[at].0.step {
                join.spec.reads_build_first = holds_back;
            }
        }
    }
}
