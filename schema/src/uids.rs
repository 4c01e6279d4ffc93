//! Default operator uids, and how state stored under them is matched on restore.
//!
//! A default uid uses only parts that edits elsewhere in the program do not change: the operator's name, the
//! source it reads, and its number among operators that share both: `Reduce of Orders #1`. Snapshots may also
//! hold legacy uids of name and position (`Reduce-5`), and a source may have been replaced since. [`adopt`]
//! finds the successors of such operators.
//!
//! Callers: code that names operators, or reads the manifest that a job starts from. What must never
//! happen here: a guess between two operators. State that may belong to either gets no successor, and is
//! rejected by the code that looks for one.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::fitting;
use crate::graph::{JobGraph, NAME_BYTES_MAX, OperatorSpec};
use crate::ids::{OperatorId, VertexId};
use crate::snapshot::{Manifest, ManifestOperator};

/// The prefix of source names.
pub const SOURCE_PREFIX: &str = "Source: ";

/// Assigns uids to the operators of a program.
#[derive(Debug, Default)]
pub struct Uids {
    /// Operator counts so far, by name and source.
    numbers: HashMap<(String, Option<String>), u32>,
    taken: HashSet<String>,
}

impl Uids {
    /// Reserves the uids that the program's author set.
    pub fn beside<'a>(given: impl IntoIterator<Item = &'a str>) -> Self {
        Uids { numbers: HashMap::new(), taken: given.into_iter().map(str::to_owned).collect() }
    }

    /// The uid of the next operator in declaration order. Operators with a `given` uid are counted too, so
    /// that setting one uid changes no other. `source`: the name of the source that the operator reads,
    /// without [`SOURCE_PREFIX`].
    pub fn next(&mut self, given: Option<&str>, name: &str, source: Option<&str>) -> String {
        let number = self.numbers.entry((name.to_owned(), source.map(str::to_owned))).or_default();
        *number += 1;
        if let Some(given) = given {
            return given.to_owned();
        }
        let uids = (*number..).map(|number| {
            let uid = match source {
                Some(source) => format!("{name} of {source} #{number}"),
                None => format!("{name} #{number}"),
            };
            // Each name may be as long as a uid, so together they may exceed the limit.
            if uid.len() > NAME_BYTES_MAX { OperatorId::of_uid(&uid).to_string() } else { uid }
        });
        let free = |uid: &String| self.taken.insert(uid.clone());
        uids.into_iter().find(free).expect("there are more numbers than operators")
    }
}

/// The parts of a default uid other than the operator's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Made<'a> {
    /// The position in the program.
    OfPosition(usize),
    /// The source that the operator reads, and a number.
    OfSource(Option<&'a str>),
}

fn made<'a>(name: &str, uid: &'a str) -> Option<Made<'a>> {
    let number = |digits: &str| {
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        digits.parse::<usize>().ok().filter(|_| is_number)
    };
    let rest = uid.strip_prefix(name)?;
    if let Some(position) = rest.strip_prefix('-').and_then(number) {
        return Some(Made::OfPosition(position));
    }
    let (source, digits) = rest.rsplit_once(" #")?;
    number(digits)?;
    match source {
        "" => Some(Made::OfSource(None)),
        source => source.strip_prefix(" of ").map(|source| Made::OfSource(Some(source))),
    }
}

/// Whether the operator has a default uid.
pub fn is_default(operator: &OperatorSpec) -> bool {
    matches!(made(&operator.name, &operator.uid), Some(Made::OfSource(_)))
}

/// Same-named operators whose default uids differ between snapshot and program.
#[derive(Default)]
struct Namesakes<'a> {
    stored: Vec<(Made<'a>, &'a ManifestOperator)>,
    /// The program's operators, with their positions.
    now: Vec<(usize, &'a OperatorSpec)>,
}

impl<'a> Namesakes<'a> {
    fn of(manifest: &'a Manifest, operators: &'a [OperatorSpec]) -> BTreeMap<&'a str, Self> {
        let stored = || manifest.vertices.iter().flat_map(|vertex| &vertex.operators);
        let stored_ids: HashSet<OperatorId> = stored().map(|operator| operator.operator).collect();
        let ids: HashSet<OperatorId> = operators.iter().map(|operator| operator.id).collect();
        let mut all: BTreeMap<&str, Self> = BTreeMap::new();
        for operator in stored().filter(|operator| !ids.contains(&operator.operator)) {
            if let Some(made) = made(&operator.name, &operator.uid) {
                all.entry(operator.name.as_str()).or_default().stored.push((made, operator));
            }
        }
        for (position, operator) in operators.iter().enumerate() {
            if !stored_ids.contains(&operator.id) && is_default(operator) {
                all.entry(operator.name.as_str()).or_default().now.push((position, operator));
            }
        }
        all.retain(|_, namesakes| !namesakes.stored.is_empty() && !namesakes.now.is_empty());
        all
    }

    /// Pairs stored operators with their successors.
    fn pairs(
        &self,
        manifest: &Manifest,
        operators: &[OperatorSpec],
    ) -> Vec<(&'a ManifestOperator, &'a OperatorSpec)> {
        let position = |(made, operator): &(Made<'_>, &'a ManifestOperator)| match made {
            Made::OfPosition(position) => Some((*position, *operator)),
            Made::OfSource(_) => None,
        };
        if let Some(mut stored) = self.stored.iter().map(position).collect::<Option<Vec<_>>>() {
            stored.sort_by_key(|(position, _)| *position);
            if stored.len() == self.now.len() {
                return stored.iter().zip(&self.now).map(|((_, old), (_, new))| (*old, *new)).collect();
            }
            // Operators were added or removed: the match is unambiguous only if all others kept their
            // positions.
            let at = |(position, old): &(usize, &'a ManifestOperator)| {
                let found = self.now.iter().find(|(now, _)| now == position);
                found.map(|(_, new)| (*old, *new))
            };
            return stored.iter().map(at).collect::<Option<Vec<_>>>().unwrap_or_default();
        }
        // The source was replaced: the old one is gone, and the new one is not in the snapshot.
        if let ([(Made::OfSource(Some(old_source)), old)], [(_, new)]) = (&self.stored[..], &self.now[..])
            && let Some(Made::OfSource(Some(new_source))) = made(&new.name, &new.uid)
        {
            let is = |name: &str, source: &str| name.strip_prefix(SOURCE_PREFIX).unwrap_or(name) == source;
            let mut stored = manifest.vertices.iter().flat_map(|vertex| &vertex.operators);
            if !operators.iter().any(|operator| is(&operator.name, old_source))
                && !stored.any(|operator| is(&operator.name, new_source))
            {
                return vec![(*old, *new)];
            }
        }
        Vec::new()
    }
}

/// Changes the ids of the snapshot's default-uid operators to those of their successors in a program, so that
/// their state is found. `operators`: all of the program's, in declaration order.
pub fn adopt(manifest: &mut Manifest, operators: &[OperatorSpec]) {
    let namesakes = Namesakes::of(manifest, operators);
    let pairs = namesakes.values().flat_map(|namesakes| namesakes.pairs(manifest, operators));
    let successors: HashMap<OperatorId, OperatorSpec> =
        pairs.map(|(old, new)| (old.operator, new.clone())).collect();
    let id = |old: OperatorId| successors.get(&old).map_or(old, |new| new.id);
    // A vertex has the id of its first operator.
    let vertex_id = |old: VertexId| VertexId::from(id(OperatorId(old.0)));
    for vertex in &mut manifest.vertices {
        vertex.vertex = vertex_id(vertex.vertex);
        for operator in &mut vertex.operators {
            if let Some(new) = successors.get(&operator.operator) {
                (operator.operator, operator.uid) = (new.id, new.uid.clone());
            }
        }
    }
    for task in &mut manifest.tasks {
        task.task.vertex = vertex_id(task.task.vertex);
        for state in &mut task.operators {
            state.operator = state.operator.map(id);
        }
    }
}

/// Explains ambiguous state: the number of same-named operators downstream of a source has changed, so their
/// numbers may have shifted. `is_unnamed`: whether the program sets no uid for an operator.
pub fn doubts(
    manifest: &Manifest,
    operators: &[OperatorSpec],
    is_unnamed: impl Fn(OperatorId) -> bool,
) -> Vec<String> {
    let like = |name: &str, uid: &str| match made(name, uid) {
        Some(Made::OfSource(source)) => Some((name.to_owned(), source.map(str::to_owned))),
        _ => None,
    };
    let stored = || manifest.vertices.iter().flat_map(|vertex| &vertex.operators);
    let mut reasons = Vec::new();
    for operator in operators.iter().filter(|operator| is_unnamed(operator.id)) {
        let has_state = stored().any(|old| old.operator == operator.id)
            && fitting::states_of(manifest, operator.id).next().is_some();
        let Some(group) = like(&operator.name, &operator.uid).filter(|_| has_state) else { continue };
        let before = stored().filter(|old| like(&old.name, &old.uid).as_ref() == Some(&group)).count();
        let now = operators.iter().filter(|new| like(&new.name, &new.uid).as_ref() == Some(&group)).count();
        if before != now {
            reasons.push(format!(
                "of the operators called '{}' there were {before} without a uid, and there are {now}: which of them inherits the state \
                 of {:?}? Give that one this uid, as in .uid({:?})",
                operator.name, operator.uid, operator.uid
            ));
        }
    }
    reasons
}

/// Removes from the manifest any state that may have a successor which the graph alone cannot identify. The
/// graph lacks the operators' declaration order; clients and tasks know it.
pub fn leave_open(manifest: &mut Manifest, graph: &JobGraph) {
    let operators: Vec<OperatorSpec> =
        graph.vertices.iter().flat_map(|vertex| &vertex.operators).cloned().collect();
    let namesakes = Namesakes::of(manifest, &operators);
    let open: HashSet<OperatorId> =
        namesakes.values().flat_map(|namesakes| &namesakes.stored).map(|(_, old)| old.operator).collect();
    for task in &mut manifest.tasks {
        task.operators.retain(|state| state.operator.is_none_or(|operator| !open.contains(&operator)));
    }
}

#[cfg(test)]
#[path = "uids_tests.rs"]
mod tests;
