//! Searches for an order: among all trees for few members, and greedily for many.

use std::cmp::Ordering;

use super::cost::{Costs, Size};
use super::flatten::Region;
use super::graph::{Graph, Link};
use super::{Set, members_of};

/// Trying all trees takes up to 3 to the power of this many steps.
const EXHAUSTIVE_MEMBERS_MAX: usize = 10;

/// Ranks a join by the sizes of its inputs and its own. The least comes first.
type Measure<'a> = &'a dyn Fn([Size; 2], Size) -> f64;

/// A member, or the join of two earlier steps.
#[derive(Clone, Copy)]
pub struct Step {
    pub set: Set,
    pub inputs: Option<[usize; 2]>,
    link: Link,
    size: Size,
}

/// Starts with a step for each member. The tree's root is `root`; not all steps are in it.
#[derive(Clone)]
pub struct Order<'a> {
    graph: &'a Graph,
    costs: &'a Costs,
    pub steps: Vec<Step>,
    pub root: usize,
}

impl<'a> Order<'a> {
    fn new(graph: &'a Graph, costs: &'a Costs) -> Self {
        let step =
            |(at, size): (usize, &Size)| Step { set: 1 << at, inputs: None, link: Link::Direct, size: *size };
        Order { graph, costs, steps: costs.members.iter().enumerate().map(step).collect(), root: 0 }
    }

    /// The join of two steps, if it is possible and its link no worse than `worst`. Its rows may be known.
    fn join(&self, mut inputs: [usize; 2], worst: Link, rows: Option<f64>) -> Option<Step> {
        let [one, other] = inputs.map(|at| self.steps[at].set);
        let link = self.graph.link(one, other).filter(|link| *link <= worst)?;
        let is_written_later = one.trailing_zeros() > other.trailing_zeros();
        if self.graph.unattached(other).is_none()
            && (self.graph.unattached(one).is_some() || is_written_later)
        {
            inputs.reverse();
        }
        let (sets, sizes) = (inputs.map(|at| self.steps[at].set), inputs.map(|at| self.steps[at].size));
        let rows = rows.unwrap_or_else(|| self.costs.rows(self.graph, sets, sizes));
        Some(Step { set: one | other, inputs: Some(inputs), link, size: Size::joined(sizes, link, rows) })
    }

    /// Finds the best tree of direct links for each set. Returns the largest such trees, which have all members.
    fn try_all(&mut self) -> Vec<usize> {
        let mut best: Vec<Option<usize>> = vec![None; 1 << self.steps.len()];
        (0..self.steps.len()).for_each(|at| best[1 << at] = Some(at));
        for set in (1..best.len()).filter(|set| !set.is_power_of_two()) {
            let (mut found, rest) = (None::<Step>, set & (set - 1));
            let mut part = rest;
            while part != 0 {
                if let (Some(one), Some(other)) = (best[set ^ part], best[part])
                    && let Some(step) =
                        self.join([one, other], Link::Direct, found.map(|step| step.size.rows))
                    && found.is_none_or(|found| step.size.cost < found.size.cost)
                {
                    found = Some(step);
                }
                part = (part - 1) & rest;
            }
            best[set] = found.map(|_| self.steps.len());
            self.steps.extend(found);
        }
        let (mut trees, mut taken) = (Vec::from_iter(best.into_iter().flatten()), 0);
        trees.sort_by_key(|at| self.steps[*at].set.count_zeros());
        trees.retain(|at| {
            let is_new = self.steps[*at].set & taken == 0;
            taken |= if is_new { self.steps[*at].set } else { 0 };
            is_new
        });
        trees
    }

    /// Joins the best pair of trees until one is left.
    fn merge(mut self, trees: Vec<usize>, compare: impl Fn(&Self, &Step, &Step) -> Ordering) -> Self {
        let (mut open, mut pairs, mut new) = (Vec::new(), Vec::<Step>::new(), trees);
        loop {
            for tree in new.drain(..) {
                pairs.extend(open.iter().filter_map(|other| self.join([*other, tree], Link::Cross, None)));
                open.push(tree);
                self.root = tree;
            }
            let is_better = |one: &&Step, other: &&Step| {
                one.link.cmp(&other.link).then_with(|| compare(&self, one, other))
            };
            let Some(best) = pairs.iter().min_by(is_better).copied() else { return self };
            pairs.retain(|pair| pair.set & best.set == 0);
            open.retain(|at| self.steps[*at].set & best.set == 0);
            new.push(self.steps.len());
            self.steps.push(best);
        }
    }

    /// Whether it has fewer cross joins than the region, and none between endless inputs.
    pub fn suits_streams(&self, region: &Region<'_>) -> bool {
        let is_small = |at: usize| {
            let set = self.steps[at].set;
            self.graph.is_single(set) || members_of(set).all(|at| region.members[at].rel.is_bounded)
        };
        let crosses = || self.steps.iter().filter(|step| step.link != Link::Direct);
        crosses().count() < region.cross_joins
            && crosses().all(|step| step.inputs.into_iter().flatten().any(is_small))
    }
}

pub fn cheapest<'a>(graph: &'a Graph, costs: &'a Costs) -> Order<'a> {
    let (mut order, count) = (Order::new(graph, costs), costs.members.len());
    let trees = if count <= EXHAUSTIVE_MEMBERS_MAX { order.try_all() } else { Vec::from_iter(0..count) };
    let inputs =
        |order: &Order<'_>, step: &Step| step.inputs.unwrap_or_default().map(|at| order.steps[at].size);
    let own_cost = |[left, right]: [Size; 2], joined: Size| (joined.cost - left.cost - right.cost).max(1.0);
    // Each measure is blind to something, so each gets a try: few rows, little work, and rows saved for the work.
    let measures: [Measure<'_>; 3] = [&|_, joined| joined.rows, &own_cost, &|inputs, joined| {
        (joined.rows - inputs[0].rows.max(inputs[1].rows)) / own_cost(inputs, joined)
    }];
    let orders = measures.map(|measure| {
        let rank = |order: &Order<'_>, step: &Step| measure(inputs(order, step), step.size);
        order
            .clone()
            .merge(trees.clone(), |order, one, other| rank(order, one).total_cmp(&rank(order, other)))
    });
    let cost = |order: &Order<'_>| order.steps[order.root].size.cost;
    orders.into_iter().min_by(|one, other| cost(one).total_cmp(&cost(other))).unwrap_or(order)
}

/// Each member joins as early as a key allows.
pub fn as_written<'a>(graph: &'a Graph, costs: &'a Costs) -> Order<'a> {
    let place = |order: &Order<'_>, step: &Step| {
        step.inputs.map(|[left, right]| [right, left].map(|at| order.steps[at].set.trailing_zeros()))
    };
    let members = Vec::from_iter(0..costs.members.len());
    Order::new(graph, costs).merge(members, |order, one, other| place(order, one).cmp(&place(order, other)))
}
