//! Which tasks stay finished when a snapshot is restored, perhaps into other chains.

use std::collections::BTreeSet;

use flott_schema::graph::{JobGraph, Vertex};
use flott_schema::ids::{OperatorId, TaskId, VertexId};
use flott_schema::snapshot::{Manifest, ManifestVertex};

fn saved(manifest: &Manifest, vertex: VertexId) -> Option<&ManifestVertex> {
    manifest.vertices.iter().find(|saved| saved.vertex == vertex)
}

fn had_wholly_finished(manifest: &Manifest, vertex: &ManifestVertex) -> bool {
    let finished = manifest.tasks.iter().filter(|one| one.task.vertex == vertex.vertex && one.finished);
    finished.map(|one| one.task).collect::<BTreeSet<_>>().len() == vertex.parallelism as usize
}

/// Whether this task (at unchanged parallelism) or its whole vertex had finished.
pub(crate) fn had_finished(manifest: &Manifest, task: TaskId, parallelism: u32) -> bool {
    saved(manifest, task.vertex).is_some_and(|vertex| match vertex.parallelism == parallelism {
        true => manifest.tasks.iter().any(|one| one.task == task && one.finished),
        false => had_wholly_finished(manifest, vertex),
    })
}

/// Whether the task's operators had finished, and no records can reach it in this graph.
pub(crate) fn stays_finished(manifest: &Manifest, graph: &JobGraph, task: TaskId, parallelism: u32) -> bool {
    let Some(vertex) = saved(manifest, task.vertex) else {
        return split_off_finished(manifest, graph).contains(&task.vertex);
    };
    // A vertex that the snapshot lacks may send records to the finished tasks of one that still runs.
    let is_fed_anew = || {
        let finished = split_off_finished(manifest, graph);
        let is_new = |one: &Vertex| saved(manifest, one.id).is_none() && !finished.contains(&one.id);
        downstream(graph, is_new).contains(&task.vertex)
    };
    had_finished(manifest, task, parallelism) && (had_wholly_finished(manifest, vertex) || !is_fed_anew())
}

/// The vertices whose first operator had finished in any chain, and that nothing unfinished feeds.
fn split_off_finished(manifest: &Manifest, graph: &JobGraph) -> BTreeSet<VertexId> {
    let (mut ended, mut running) = (BTreeSet::<OperatorId>::new(), BTreeSet::new());
    for vertex in &manifest.vertices {
        let operators = if had_wholly_finished(manifest, vertex) { &mut ended } else { &mut running };
        operators.extend(vertex.operators.iter().map(|one| one.operator));
    }
    let has_ended = |vertex: &Vertex| vertex.operators.first().is_some_and(|head| ended.contains(&head.id));
    let fed = downstream(graph, |vertex| {
        vertex.is_source && !has_ended(vertex) || vertex.operators.iter().any(|one| running.contains(&one.id))
    });
    graph.vertices.iter().filter(|one| has_ended(one) && !fed.contains(&one.id)).map(|one| one.id).collect()
}

/// The vertices for which `is_start`, and all after them.
fn downstream(graph: &JobGraph, is_start: impl Fn(&Vertex) -> bool) -> BTreeSet<VertexId> {
    let mut reached = BTreeSet::new();
    for vertex in &graph.vertices {
        if is_start(vertex) || graph.inputs(vertex.id).any(|(_, edge)| reached.contains(&edge.source)) {
            reached.insert(vertex.id);
        }
    }
    reached
}

/// Why chains cannot be restored: a finished task opens no operator, so one that joins it would lose its state.
pub(crate) fn mixed_chains(manifest: &Manifest, graph: &JobGraph) -> Vec<String> {
    let obstacle = |vertex: &Vertex| {
        saved(manifest, vertex.id).filter(|saved| had_wholly_finished(manifest, saved))?;
        let mut running =
            manifest.tasks.iter().filter(|task| !task.finished).flat_map(|task| &task.operators);
        let joined =
            running.find_map(|state| vertex.operators.iter().find(|one| Some(one.id) == state.operator))?;
        Some(format!(
            "'{}' had not finished, but is now chained after '{}', which had; keep the parallelism, or set \
             pipeline.operator-chaining.enabled=false",
            joined.name,
            vertex.operators.first()?.name
        ))
    };
    graph.vertices.iter().filter_map(obstacle).collect()
}
