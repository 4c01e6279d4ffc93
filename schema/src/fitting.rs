//! Checks whether a job can start from a snapshot, using only the graph and the manifest.
//!
//! Callers: the process that has both before anything starts: the client, else the leader. What must
//! never happen here: checking state types, which needs the operators themselves.

use crate::graph::{JobGraph, OperatorSpec};
use crate::ids::OperatorId;
use crate::snapshot::{Manifest, ManifestVertex, OperatorSnapshot};
use crate::{Error, Result};

/// The maximum number of unmatched operators that an error lists.
const NAMED_MAX: usize = 5;

/// Checks that a job with this graph can start from the snapshot: all state maps to operators, and keyed
/// state keeps its number of key groups. `ignore_unclaimed`: state without an operator is dropped.
pub fn check(manifest: &Manifest, graph: &JobGraph, ignore_unclaimed: bool) -> Result<()> {
    let operators: Vec<(&OperatorSpec, u32)> = graph
        .vertices
        .iter()
        .flat_map(|vertex| vertex.operators.iter().map(|operator| (operator, vertex.max_parallelism)))
        .collect();
    let mut unclaimed = Vec::new();
    for vertex in &manifest.vertices {
        for operator in &vertex.operators {
            let states: Vec<&OperatorSnapshot> = states_of(manifest, operator.operator).collect();
            if states.is_empty() {
                continue;
            }
            match operators.iter().find(|(own, _)| own.id == operator.operator) {
                None => unclaimed.push(format!("'{}' (uid {})", operator.name, operator.uid)),
                Some((_, max_parallelism)) => {
                    let saved = key_groups_of(vertex, states.iter().copied());
                    if let Some(saved) = saved.filter(|saved| !takes_over(*max_parallelism, *saved)) {
                        return Err(Error::bad_input(format!(
                            "the keyed state of operator '{}' is divided into {saved} key groups, but the job has \
                             {max_parallelism} there; set its max parallelism to {saved}, or that of the job (-D \
                             pipeline.max-parallelism={saved})",
                            operator.name
                        )));
                    }
                }
            }
        }
    }
    if unclaimed.is_empty() || ignore_unclaimed {
        return Ok(());
    }
    let more = unclaimed.len().saturating_sub(NAMED_MAX);
    unclaimed.truncate(NAMED_MAX);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let known: Vec<&str> = operators.iter().map(|(operator, _)| operator.uid.as_str()).collect();
    Err(Error::bad_input(format!(
        "it holds state of operators that the job does not have: {}{more}; the job's operators have the uids {}. Give an operator the \
         uid it had, or drop the state with --allow-non-restored-state",
        unclaimed.join(", "),
        known.join(", ")
    )))
}

/// The number of key groups of an operator's keyed state in the vertex; `None` if it has no keyed state.
///
/// A vertex with max parallelism 1 may have more: its task keeps the number that it restored, see
/// [`takes_over`].
pub fn key_groups_of<'a>(
    vertex: &ManifestVertex,
    states: impl Iterator<Item = &'a OperatorSnapshot>,
) -> Option<u32> {
    let ends = states.flat_map(|state| &state.keyed).map(|keyed| keyed.key_groups.end);
    ends.max().map(|end| if vertex.max_parallelism == 1 { end.max(1) } else { vertex.max_parallelism })
}

/// Whether a vertex with this max parallelism can restore keyed state with this many key groups: the numbers
/// are equal, or the vertex always has a single task, which owns all key groups.
pub fn takes_over(max_parallelism: u32, key_groups: u32) -> bool {
    max_parallelism == key_groups || max_parallelism == 1
}

/// The non-empty parts of an operator's state, from all of its tasks.
pub fn states_of(manifest: &Manifest, id: OperatorId) -> impl Iterator<Item = &OperatorSnapshot> {
    let operators = manifest.tasks.iter().flat_map(|task| &task.operators);
    let has_state = |operator: &&OperatorSnapshot| {
        let has_items = operator.lists.iter().any(|list| !list.is_empty());
        has_items || !operator.keyed.is_empty() || operator.enumerator.is_some()
    };
    operators.filter(move |operator| operator.operator == Some(id)).filter(has_state)
}
