//! Which tasks stay finished when a snapshot is restored, perhaps into other chains.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::graph::{JobGraph, Vertex};
use flott_schema::ids::{OperatorId, TaskId, VertexId};
use flott_schema::snapshot::{Manifest, ManifestVertex};

/// A snapshot's vertex, and those of its subtasks that had finished.
struct Saved<'a> {
    vertex: &'a ManifestVertex,
    finished: BTreeSet<u32>,
}

impl Saved<'_> {
    fn had_wholly_finished(&self) -> bool {
        self.finished.len() == self.vertex.parallelism as usize
    }

    fn had_finished(&self, subtask: u32, parallelism: u32) -> bool {
        self.had_wholly_finished()
            || self.vertex.parallelism == parallelism && self.finished.contains(&subtask)
    }
}

type SavedVertices<'a> = BTreeMap<VertexId, Saved<'a>>;

fn saved_vertices(manifest: &Manifest) -> SavedVertices<'_> {
    let vertices = manifest.vertices.iter();
    let mut saved: SavedVertices<'_> =
        vertices.map(|vertex| (vertex.vertex, Saved { vertex, finished: BTreeSet::new() })).collect();
    for one in manifest.tasks.iter().filter(|one| one.finished) {
        if let Some(saved) = saved.get_mut(&one.task.vertex) {
            saved.finished.insert(one.task.subtask);
        }
    }
    saved
}

/// Whether this task (at unchanged parallelism) or its whole vertex had finished.
pub(crate) fn had_finished(manifest: &Manifest, task: TaskId, parallelism: u32) -> bool {
    saved_vertices(manifest)
        .get(&task.vertex)
        .is_some_and(|saved| saved.had_finished(task.subtask, parallelism))
}

/// Whether the task's operators had finished, and no records can reach it in this graph.
pub(crate) fn stays_finished(manifest: &Manifest, graph: &JobGraph, task: TaskId, parallelism: u32) -> bool {
    let saved = saved_vertices(manifest);
    let Some(own) = saved.get(&task.vertex) else {
        return split_off_finished(&saved, graph).contains(&task.vertex);
    };
    own.had_finished(task.subtask, parallelism)
        && (own.had_wholly_finished() || !fed_anew(&saved, graph).contains(&task.vertex))
}

/// The vertices after one that the snapshot lacks, which may send records to their finished tasks.
fn fed_anew(saved: &SavedVertices<'_>, graph: &JobGraph) -> BTreeSet<VertexId> {
    let finished = split_off_finished(saved, graph);
    downstream(graph, |one| !saved.contains_key(&one.id) && !finished.contains(&one.id))
}

/// The vertices whose first operator had finished in any chain, and that nothing unfinished feeds.
fn split_off_finished(saved: &SavedVertices<'_>, graph: &JobGraph) -> BTreeSet<VertexId> {
    let (mut ended, mut running) = (BTreeSet::<OperatorId>::new(), BTreeSet::new());
    for saved in saved.values() {
        let operators = if saved.had_wholly_finished() { &mut ended } else { &mut running };
        operators.extend(saved.vertex.operators.iter().map(|one| one.operator));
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
    let saved = saved_vertices(manifest);
    let fed_anew = fed_anew(&saved, graph);
    let mut running = BTreeMap::<OperatorId, Vec<TaskId>>::new();
    for one in manifest.tasks.iter().filter(|one| !one.finished) {
        for operator in one.operators.iter().filter_map(|state| state.operator) {
            running.entry(operator).or_default().push(one.task);
        }
    }
    let obstacle = |vertex: &Vertex| {
        let head = saved
            .get(&vertex.id)
            .filter(|head| head.had_wholly_finished() || !fed_anew.contains(&vertex.id))?;
        let had_finished = |subtask| head.had_finished(subtask, vertex.parallelism);
        (0..vertex.parallelism).find(|subtask| had_finished(*subtask))?;
        // State stays with its subtask, unless the parallelism changes.
        let is_lost = |task: &TaskId| {
            had_finished(task.subtask)
                || saved.get(&task.vertex).is_none_or(|own| own.vertex.parallelism != vertex.parallelism)
        };
        let joined = vertex
            .operators
            .iter()
            .find(|one| running.get(&one.id).is_some_and(|tasks| tasks.iter().any(is_lost)))?;
        Some(format!(
            "'{}' had not finished, but is now chained after '{}', which had; keep the parallelism, or set \
             pipeline.operator-chaining.enabled=false",
            joined.name,
            vertex.operators.first()?.name
        ))
    };
    graph.vertices.iter().filter_map(obstacle).collect()
}
