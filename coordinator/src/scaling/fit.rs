//! The bounds of a job's vertices, and the parallelism within them that fits some slots. Lists are in graph order.

use std::collections::BTreeMap;

use flott_schema::graph::{ExecutionMode, JobGraph, Partitioning};
use flott_schema::ids::{JobId, VertexId, WorkerId};

use super::settings::ScalingSettings;
use crate::machine::{Bounds, ClusterState, JobRecord, VertexChange};
use crate::scheduler::SlotSharing;

/// The bounds that were set, or else those that the job's mode implies.
pub(crate) fn bounds_of(job: &JobRecord, settings: &ScalingSettings) -> Vec<Bounds> {
    let (graph, scaling) = (job.graph(), job.scaling());
    let keeps_size =
        settings.adaptive.as_ref().is_some_and(|adaptive| !adaptive.is_reactive) && !settings.follows_load();
    let mut uppers = widest(&job.spec().graph);
    for (upper, vertex) in uppers.iter_mut().zip(&graph.vertices) {
        *upper = if keeps_size { vertex.parallelism } else { vertex.parallelism.max(*upper) };
    }
    tie(graph, &mut uppers, u32::min);
    let vertices = graph.vertices.iter().zip(uppers);
    vertices
        .map(|(vertex, upper)| scaling.bounds.get(&vertex.id).copied().unwrap_or(Bounds { lower: 1, upper }))
        .collect()
}

/// How far each vertex of a submitted graph may grow. One with a single task among wider ones may keep an order.
pub(super) fn widest(graph: &JobGraph) -> Vec<u32> {
    let has_wider = graph.vertices.iter().any(|vertex| vertex.parallelism > 1);
    graph
        .vertices
        .iter()
        .map(|vertex| if has_wider && vertex.parallelism == 1 { 1 } else { vertex.max_parallelism })
        .collect()
}

/// Narrows the bounds at both ends of each forward edge to what they have in common. Those that have nothing in common stay.
pub(crate) fn tied(graph: &JobGraph, bounds: &[Bounds]) -> Vec<Bounds> {
    let (mut lowers, mut uppers): (Vec<_>, Vec<_>) =
        bounds.iter().map(|bounds| (bounds.lower, bounds.upper)).unzip();
    tie(graph, &mut lowers, u32::max);
    tie(graph, &mut uppers, u32::min);
    let common = lowers.into_iter().zip(uppers);
    common
        .zip(bounds)
        .map(|((lower, upper), own)| if lower <= upper { Bounds { lower, upper } } else { *own })
        .collect()
}

pub(super) fn positions(graph: &JobGraph) -> BTreeMap<VertexId, usize> {
    graph.vertices.iter().map(|vertex| vertex.id).zip(0..).collect()
}

/// Gives both ends of each forward edge one value. With unequal parallelism such an edge would reorder its records, or
/// leave tasks idle. An edge into a vertex that stays single spreads nothing.
pub(super) fn tie(graph: &JobGraph, values: &mut [u32], pick: fn(u32, u32) -> u32) {
    let positions = positions(graph);
    let forward = graph.edges.iter().filter(|edge| edge.partitioning == Partitioning::Forward);
    let mut pairs: Vec<_> = forward.map(|edge| (positions[&edge.source], positions[&edge.target])).collect();
    pairs.retain(|(_, target)| graph.vertices[*target].max_parallelism > 1);
    while pairs.iter().any(|(one, other)| values[*one] != values[*other]) {
        for (one, other) in pairs.iter().copied() {
            values[one] = pick(values[one], values[other]);
            values[other] = values[one];
        }
        pairs.reverse();
    }
}

pub(super) fn slots_needed(graph: &JobGraph, parallelism: &[u32]) -> u32 {
    let groups = graph.vertices.iter().map(|vertex| vertex.slot_sharing_group.as_str());
    SlotSharing::of(groups.zip(parallelism.iter().copied())).slots_needed()
}

/// The lowest number from 1 to `last` for which `holds`, which holds from there on; `last` if there is none.
pub(super) fn first_that(last: u32, holds: impl Fn(u32) -> bool) -> u32 {
    let (mut low, mut high) = (1, last);
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle) { high = middle } else { low = middle + 1 }
    }
    low
}

/// The highest parallelism within `bounds` that fits `slots`, which sharing groups divide evenly. `None` if the lower
/// bounds do not fit.
pub(crate) fn fit(graph: &JobGraph, bounds: &[Bounds], slots: u32) -> Option<Vec<u32>> {
    let at = |level: u32| bounds.iter().map(|bounds| bounds.clamp(level)).collect::<Vec<_>>();
    let highest = bounds.iter().map(|bounds| bounds.upper).max()?;
    let level = first_that(highest, |level| slots_needed(graph, &at(level + 1)) > slots);
    Some(at(level)).filter(|parallelism| slots_needed(graph, parallelism) <= slots)
}

pub(super) fn changes(graph: &JobGraph, parallelism: &[u32]) -> Vec<VertexChange> {
    let vertices = graph.vertices.iter().zip(parallelism).filter(|(vertex, to)| vertex.parallelism != **to);
    vertices
        .map(|(vertex, to)| VertexChange { vertex: vertex.id, from: vertex.parallelism, to: *to })
        .collect()
}

/// The slots that streaming jobs would lack without a worker, after the adaptive ones have shrunk. None lack where workers
/// are started on demand. `cluster` is the coordinator's configuration.
pub(crate) fn slots_lacking_without(
    state: &ClusterState,
    worker: WorkerId,
    cluster: &[(String, String)],
) -> u32 {
    let Some(worker) = state.workers().get(&worker).filter(|_| state.launches().open().next().is_none())
    else {
        return 0;
    };
    let mut held: BTreeMap<JobId, u32> = BTreeMap::new();
    worker.owners().iter().flatten().for_each(|owner| *held.entry(owner.job).or_default() += 1);
    let moving = held.into_iter().filter_map(|(job, held)| {
        let job = state.job(job).filter(|job| job.graph().mode == ExecutionMode::Streaming)?;
        let settings =
            ScalingSettings::of(job.spec(), cluster).ok().filter(|settings| settings.adaptive.is_some());
        let spare = settings.map_or(0, |settings| {
            let lowers: Vec<u32> = bounds_of(job, &settings).iter().map(|bounds| bounds.lower).collect();
            job.graph().slots_needed().saturating_sub(slots_needed(job.graph(), &lowers))
        });
        Some(held.saturating_sub(spare))
    });
    moving.sum::<u32>().saturating_sub(state.slots().free().saturating_sub(worker.free_slots()))
}
