//! The parallelism that a load needs.
//!
//! Target rates flow from the sources through the graph, as in DS2 (Kalavri et al., *Three steps is all you need*, 2018).
//! Unlike there, the tasks of a slot share one thread, so their busy times add up.

use std::collections::BTreeMap;

use flott_schema::graph::JobGraph;

use super::fit::{first_that, positions};
use super::load::VertexLoad;
use super::settings::AutoscalerSettings;
use crate::machine::Bounds;

/// Above this utilization, a source that knows no backlog is taken to have one.
const SATURATED: f64 = 0.9;
/// The share of the target that the light vertices of a group may take together. They need fewer tasks than it has slots.
const LIGHT_SHARE: f64 = 0.2;

/// The vertices that share slots.
#[derive(Debug)]
pub(super) struct Group {
    /// Their positions in the graph.
    pub members: Vec<usize>,
    /// Of its busiest slot or task, at the target rates.
    pub utilization: f64,
}

#[derive(Debug)]
pub(super) struct Sizing<'a> {
    graph: &'a JobGraph,
    loads: &'a [VertexLoad],
    /// Each vertex's target rate, as a multiple of its measured one.
    pub factors: Vec<f64>,
}

impl<'a> Sizing<'a> {
    pub fn new(graph: &'a JobGraph, loads: &'a [VertexLoad], settings: &AutoscalerSettings) -> Self {
        let mut sizing = Sizing { graph, loads, factors: vec![1.0; loads.len()] };
        let is_saturated =
            sizing.groups().iter().any(|group| group.utilization >= SATURATED.max(settings.target));
        // Enough to double the tasks.
        let unknown = if is_saturated { (2.0 * settings.target).max(1.2) } else { 1.0 };
        let positions = positions(graph);
        let mut inputs = vec![Vec::new(); loads.len()];
        graph.edges.iter().for_each(|edge| inputs[positions[&edge.target]].push(positions[&edge.source]));
        for (position, (load, inputs)) in loads.iter().zip(inputs).enumerate() {
            let factor = match load.backlog {
                _ if !inputs.is_empty() => {
                    let wanted: f64 =
                        inputs.iter().map(|input| loads[*input].rate_out * sizing.factors[*input]).sum();
                    wanted / inputs.iter().map(|input| loads[*input].rate_out).sum::<f64>()
                }
                Some((size, growth)) => {
                    let catch_up = if settings.catch_up.is_zero() {
                        0.0
                    } else {
                        size / settings.catch_up.as_secs_f64()
                    };
                    ((load.rate + growth).max(0.0) + catch_up) / load.rate
                }
                None => unknown,
            };
            sizing.factors[position] = if factor.is_finite() { factor } else { 1.0 };
        }
        sizing
    }

    pub fn groups(&self) -> Vec<Group> {
        let mut groups: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (position, vertex) in self.graph.vertices.iter().enumerate() {
            groups.entry(&vertex.slot_sharing_group).or_default().push(position);
        }
        let now = |member: usize| self.graph.vertices[member].parallelism;
        groups
            .into_values()
            .map(|members| Group { utilization: self.utilization(&members, now), members })
            .collect()
    }

    /// The threads that a vertex needs for work of which its busiest task has this `share`. Its skew is taken to stay.
    fn threads(&self, member: usize, share: f64) -> f64 {
        let tasks = self.loads[member].active_tasks.max(1);
        share * self.factors[member] * f64::from(tasks)
    }

    fn utilization(&self, members: &[usize], parallelism: impl Fn(usize) -> u32) -> f64 {
        let per_task = |member: usize, share| {
            let (active, now) =
                (self.loads[member].active_tasks.max(1), self.graph.vertices[member].parallelism);
            // Tasks without a split or a key take no load from the others.
            let tasks = if active < now { parallelism(member).min(active) } else { parallelism(member) };
            self.threads(member, share) / f64::from(tasks)
        };
        let of_slot: f64 = members.iter().map(|member| per_task(*member, self.loads[*member].busy)).sum();
        members.iter().map(|member| per_task(*member, self.loads[*member].occupied)).fold(of_slot, f64::max)
    }

    /// The parallelism of the group's members that reaches `target` on the fewest slots. If bounds or idle tasks keep it from
    /// that, it comes close to the best that is possible.
    pub fn size(&self, group: &Group, bounds: &[Bounds], target: f64) -> Vec<u32> {
        let light = target * LIGHT_SHARE / group.members.len() as f64;
        let on = |slots: u32, member: usize| {
            let enough = (self.threads(member, self.loads[member].occupied) / light).ceil() as u32;
            bounds[member].clamp(slots.min(enough))
        };
        let utilization = |slots| self.utilization(&group.members, |member| on(slots, member));
        let most = group.members.iter().map(|member| bounds[*member].upper).max().unwrap_or(1);
        let best = utilization(most);
        let goal = if best <= target { target } else { 1.05 * best };
        let slots = first_that(most, |slots| utilization(slots) <= goal);
        group.members.iter().map(|member| on(slots, *member)).collect()
    }
}
