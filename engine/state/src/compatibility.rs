//! Predicts how a program would restore each state of a snapshot, before anything starts.
//!
//! Used by the client, which has the program's operators. Must never disagree with a task that restores the
//! snapshot (`operator`, `restored`).

use std::collections::{BTreeMap, BTreeSet};

use flott_dataflow::declared::DeclaredOperator;
use flott_dataflow::snapshot::{ListMode, TableSpec};
use flott_schema::fitting;
use flott_schema::graph::{JobGraph, Vertex};
use flott_schema::ids::{OperatorId, VertexId};
use flott_schema::nearest::nearest;
use flott_schema::snapshot::{
    KeyedSnapshot, Manifest, ManifestOperator, ManifestVertex, OperatorSnapshot, RestoreFrom, SnapshotFile,
    TableSnapshot,
};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::evolution;

/// The outcome of restoring a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestoreOutcome {
    /// Restored unchanged.
    Kept,
    /// Restored, with values converted to another type.
    Migrated,
    /// Unclaimed, and allowed to be dropped.
    Dropped,
    /// Not in the snapshot; starts empty.
    New,
    /// Prevents the job from restoring the snapshot.
    Refused,
    /// Decided when the task opens: the operator could not be opened here.
    Undecided,
}

impl RestoreOutcome {
    /// The display name.
    pub fn word(self) -> &'static str {
        match self {
            RestoreOutcome::Kept => "kept",
            RestoreOutcome::Migrated => "migrated",
            RestoreOutcome::Dropped => "dropped",
            RestoreOutcome::New => "new",
            RestoreOutcome::Refused => "refused",
            RestoreOutcome::Undecided => "undecided",
        }
    }
}

/// One state of an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StatePlan {
    /// The state's name within the operator.
    pub name: String,
    /// One of `value`, `list`, `map`, `timers`, `window`, `split list`, `union list`, `broadcast list`,
    /// `enumerator`.
    pub kind: String,
    /// The type in the snapshot; `None` if the state is new or the type unknown.
    pub stored_type: Option<String>,
    /// The type in the program; `None` if the state is dropped or the type unknown.
    pub type_now: Option<String>,
    /// Size in the snapshot, if tracked per state; table rows are counted per operator.
    pub bytes: Option<u64>,
    pub fate: RestoreOutcome,
    /// The changes with their paths in the type, or why the state is refused or undecided.
    pub details: Vec<String>,
}

/// An operator of the snapshot, of the program, or of both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct OperatorPlan {
    pub uid: String,
    /// The operator's name, from the program if present there.
    pub name: String,
    /// Size of its keyed state files.
    pub keyed_bytes: u64,
    pub states: Vec<StatePlan>,
}

/// How a program would restore a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RestorePlan {
    /// The job that took the snapshot.
    pub job: String,
    pub job_name: String,
    /// The id of the snapshot.
    pub checkpoint: u64,
    /// The operators that have or had state, those of the program first.
    pub operators: Vec<OperatorPlan>,
    /// Other reasons that prevent the restore.
    pub obstacles: Vec<String>,
}

impl RestorePlan {
    /// Plans the restore for this graph and the declared states. Unclaimed state is dropped with
    /// `ignore_unclaimed`, and refused otherwise.
    pub fn of(
        manifest: &Manifest,
        graph: &JobGraph,
        declared: &[DeclaredOperator],
        ignore_unclaimed: bool,
    ) -> Self {
        let mut stored: BTreeMap<OperatorId, Stored> = BTreeMap::new();
        for vertex in &manifest.vertices {
            for operator in &vertex.operators {
                let states: Vec<&OperatorSnapshot> =
                    fitting::states_of(manifest, operator.operator).collect();
                if !states.is_empty() {
                    stored.insert(operator.operator, Stored { operator, vertex, states });
                }
            }
        }
        let mut operators = Vec::new();
        for declared in declared {
            let id = declared.operator.id;
            let mut vertices = graph.vertices.iter();
            let vertex = vertices.find(|vertex| vertex.operators.iter().any(|operator| operator.id == id));
            operators.push(of_operator(declared, vertex, stored.remove(&id), ignore_unclaimed));
        }
        let known: Vec<&str> = declared.iter().map(|one| one.operator.uid.as_str()).collect();
        operators.extend(stored.into_values().map(|stored| of_nobody(&stored, &known, ignore_unclaimed)));
        operators.retain(|operator| !operator.states.is_empty());
        RestorePlan {
            job: manifest.job.to_string(),
            job_name: manifest.job_name.clone(),
            checkpoint: manifest.checkpoint,
            operators,
            obstacles: obstacles(manifest, graph, ignore_unclaimed),
        }
    }

    /// Why the job cannot restore the snapshot, each reason with its location; empty if it can.
    pub fn refusals(&self) -> Vec<String> {
        let of_states = self.operators.iter().flat_map(|operator| {
            let refused = operator.states.iter().filter(|state| state.fate == RestoreOutcome::Refused);
            refused.map(|state| {
                let OperatorPlan { uid, name, .. } = operator;
                format!(
                    "state '{}' of operator '{name}' (uid {uid}): {}",
                    state.name,
                    state.details.join("; ")
                )
            })
        });
        of_states.chain(self.obstacles.iter().cloned()).collect()
    }
}

/// An operator's state in a snapshot.
struct Stored<'m> {
    operator: &'m ManifestOperator,
    vertex: &'m ManifestVertex,
    states: Vec<&'m OperatorSnapshot>,
}

impl<'m> Stored<'m> {
    fn keyed(&self) -> impl Iterator<Item = &'m KeyedSnapshot> {
        self.states.iter().flat_map(|state| &state.keyed)
    }

    /// The tables of all tasks by their names.
    fn tables(&self) -> BTreeMap<&'m str, &'m TableSnapshot> {
        let tables = self.keyed().flat_map(|keyed| &keyed.tables);
        tables.map(|table| (table.name.as_str(), table)).collect()
    }

    fn keyed_bytes(&self) -> u64 {
        let files: std::collections::BTreeSet<&SnapshotFile> =
            self.keyed().flat_map(|keyed| &keyed.files).collect();
        files.into_iter().map(|file| file.size).sum()
    }

    /// The non-empty list states, with their sizes summed over all tasks.
    fn lists(&self) -> BTreeMap<&'m str, (ListMode, &'m str, u64)> {
        let mut lists = BTreeMap::new();
        for list in self.states.iter().flat_map(|state| &state.lists).filter(|list| !list.is_empty()) {
            let bytes = list.inline_bytes() as u64 + list.file.as_ref().map_or(0, |file| file.size);
            let entry = lists.entry(list.name.as_str()).or_insert((list.mode, list.item_type.as_str(), 0));
            entry.2 += bytes;
        }
        lists
    }

    fn enumerator_bytes(&self) -> Option<u64> {
        self.states.iter().find_map(|state| state.enumerator.as_ref()).map(|bytes| bytes.len() as u64)
    }

    /// Assigns the same outcome to all of the operator's states.
    fn all(&self, fate: RestoreOutcome, details: &[String]) -> Vec<StatePlan> {
        let plan = |name: &str, kind: String, stored_type: Option<String>, bytes| StatePlan {
            name: name.into(),
            kind,
            stored_type,
            type_now: None,
            bytes,
            fate,
            details: details.to_vec(),
        };
        let tables = self.tables();
        let tables =
            tables.values().map(|table| plan(&table.name, table.holds.clone(), stored_type(table), None));
        let lists = self.lists();
        let lists = lists.iter().map(|(name, (mode, item_type, bytes))| {
            plan(name, list_kind(*mode).into(), known(item_type), Some(*bytes))
        });
        let enumerator = self.enumerator_bytes();
        let enumerator = enumerator.map(|bytes| plan(ENUMERATOR, ENUMERATOR.into(), None, Some(bytes)));
        tables.chain(lists).chain(enumerator).collect()
    }
}

/// The state of a split enumerator has no name of its own.
const ENUMERATOR: &str = "enumerator";

fn known(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn key_and_value(key: &str, value: &str) -> Option<String> {
    match (key, value) {
        ("", "") => None,
        _ => Some(format!(
            "{} -> {}",
            known(key).as_deref().unwrap_or("?"),
            known(value).as_deref().unwrap_or("?")
        )),
    }
}

fn stored_type(table: &TableSnapshot) -> Option<String> {
    key_and_value(&table.key_type, &table.value_type)
}

fn list_kind(mode: ListMode) -> &'static str {
    match mode {
        ListMode::Split => "split list",
        ListMode::Union => "union list",
        ListMode::Broadcast => "broadcast list",
    }
}

/// Plans an operator that is missing from the program.
fn of_nobody(stored: &Stored<'_>, known: &[&str], ignore_unclaimed: bool) -> OperatorPlan {
    let ManifestOperator { uid, name, .. } = stored.operator;
    let states = match ignore_unclaimed {
        true => stored.all(RestoreOutcome::Dropped, &[]),
        false => {
            let hint = nearest(uid, known.iter().copied());
            let hint = hint.map_or_else(String::new, |near| format!(", the nearest is '{near}'"));
            let reason = format!(
                "the job has no operator with this uid{hint}; give its successor the uid '{uid}', or drop the state with \
                 --allow-non-restored-state"
            );
            stored.all(RestoreOutcome::Refused, &[reason])
        }
    };
    OperatorPlan { uid: uid.clone(), name: name.clone(), keyed_bytes: stored.keyed_bytes(), states }
}

/// Plans an operator of the program against its stored state.
fn of_operator(
    declared: &DeclaredOperator,
    vertex: Option<&Vertex>,
    stored: Option<Stored<'_>>,
    ignore_unclaimed: bool,
) -> OperatorPlan {
    let unclaimed = Unclaimed { declared, ignore_unclaimed };
    let mut states = Vec::new();
    let tables = stored.as_ref().map(Stored::tables).unwrap_or_default();
    for table in tables.values().filter(|table| declared.tables.iter().all(|own| own.name != table.name)) {
        let (fate, details) = unclaimed.table(&table.name);
        states.push(StatePlan {
            name: table.name.clone(),
            kind: table.holds.clone(),
            stored_type: stored_type(table),
            type_now: None,
            bytes: None,
            fate,
            details,
        });
    }
    states.extend(declared.tables.iter().map(|own| of_table(own, tables.get(own.name.as_str()).copied())));
    if let (Some(stored), Some(vertex)) = (&stored, vertex)
        && let Some(saved) = fitting::key_groups_of(stored.vertex, stored.states.iter().copied())
        && !fitting::takes_over(vertex.max_parallelism, saved)
    {
        let now = vertex.max_parallelism;
        let reason = format!(
            "keyed state is divided into {saved} key groups, and the job has {now} there; set the max parallelism to {saved}"
        );
        for state in states.iter_mut().filter(|state| tables.contains_key(state.name.as_str())) {
            state.fate = RestoreOutcome::Refused;
            state.details.insert(0, reason.clone());
        }
    }
    let lists = stored.as_ref().map(Stored::lists).unwrap_or_default();
    for (name, (mode, item_type, bytes)) in &lists {
        let own = declared.lists.iter().find(|own| own.name == *name);
        let (fate, details) = match own {
            Some(own) => compared(item_type, &own.item_type),
            None => unclaimed.list(),
        };
        let type_now = own.and_then(|own| known(&own.item_type));
        states.push(StatePlan {
            name: name.to_string(),
            kind: list_kind(*mode).into(),
            stored_type: known(item_type),
            type_now,
            bytes: Some(*bytes),
            fate,
            details,
        });
    }
    // An empty list leaves no trace in the snapshot.
    let is_new = stored.is_none();
    let new = declared.lists.iter().filter(|own| is_new && !lists.contains_key(own.name.as_str()));
    states.extend(new.map(|own| StatePlan {
        name: own.name.clone(),
        kind: "list".into(),
        stored_type: None,
        type_now: known(&own.item_type),
        bytes: None,
        fate: RestoreOutcome::New,
        details: Vec::new(),
    }));
    if let Some(bytes) = stored.as_ref().and_then(Stored::enumerator_bytes) {
        states.push(StatePlan {
            name: ENUMERATOR.into(),
            kind: ENUMERATOR.into(),
            stored_type: None,
            type_now: None,
            bytes: Some(bytes),
            fate: if declared.has_enumerator { RestoreOutcome::Kept } else { RestoreOutcome::Dropped },
            details: Vec::new(),
        });
    }
    OperatorPlan {
        uid: declared.operator.uid.clone(),
        name: declared.operator.name.clone(),
        keyed_bytes: stored.as_ref().map_or(0, Stored::keyed_bytes),
        states,
    }
}

/// Decides the outcome of states that an operator has not registered.
struct Unclaimed<'a> {
    declared: &'a DeclaredOperator,
    ignore_unclaimed: bool,
}

impl Unclaimed<'_> {
    fn undecided(&self) -> Option<(RestoreOutcome, Vec<String>)> {
        let reason = self.declared.unknown.as_ref()?;
        Some((
            RestoreOutcome::Undecided,
            vec![format!("decided when the task opens; here it does not: {reason}")],
        ))
    }

    fn table(&self, name: &str) -> (RestoreOutcome, Vec<String>) {
        self.undecided().unwrap_or_else(|| {
            if self.ignore_unclaimed {
                return (RestoreOutcome::Dropped, Vec::new());
            }
            let known = nearest(name, self.declared.tables.iter().map(|table| table.name.as_str()));
            let hint = known.map_or_else(String::new, |name| format!(" (it has a '{name}')"));
            let reason = format!(
                "the operator registers no state of that name{hint}; register it, or drop it with --allow-non-restored-state"
            );
            (RestoreOutcome::Refused, vec![reason])
        })
    }

    /// An unclaimed list is dropped silently, as in Flink.
    fn list(&self) -> (RestoreOutcome, Vec<String>) {
        self.undecided().unwrap_or((RestoreOutcome::Dropped, Vec::new()))
    }
}

fn of_table(own: &TableSpec, stored: Option<&TableSnapshot>) -> StatePlan {
    let plan = |fate, details| StatePlan {
        name: own.name.clone(),
        kind: own.holds.into(),
        stored_type: stored.and_then(stored_type),
        type_now: key_and_value(&own.key_type, &own.value_type),
        bytes: None,
        fate,
        details,
    };
    let Some(stored) = stored else { return plan(RestoreOutcome::New, Vec::new()) };
    let keys = compared(&stored.key_type, &own.key_type);
    match keys.0 {
        RestoreOutcome::Kept => {}
        // The key encoding may be the same, if only names or widths differ.
        RestoreOutcome::Migrated if is_same(&stored.key_type, &own.key_type) => {}
        _ => {
            let reason = format!(
                "keys were of type {}, and the type of keys cannot change: give the state another name",
                stored.key_type
            );
            return plan(RestoreOutcome::Refused, vec![reason]);
        }
    }
    let (fate, details) = compared(&stored.value_type, &own.value_type);
    plan(fate, details)
}

/// Whether both types have the same encoding.
fn is_same(stored: &str, now: &str) -> bool {
    evolution::plan(stored, now).is_ok_and(|plan| plan.is_none())
}

fn compared(stored: &str, now: &str) -> (RestoreOutcome, Vec<String>) {
    if stored.is_empty() || now.is_empty() || stored == now {
        return (RestoreOutcome::Kept, Vec::new());
    }
    match evolution::plan(stored, now) {
        Err(error) => (RestoreOutcome::Refused, vec![error.to_string()]),
        Ok(plan) => match evolution::changes(stored, now) {
            changes if changes.is_empty() && plan.is_none() => (RestoreOutcome::Kept, changes),
            changes => (RestoreOutcome::Migrated, changes),
        },
    }
}

/// Rejects a snapshot whose in-flight records would be lost or reach another input, or whose unfinished operators would not run.
pub fn check_in_flight(from: &RestoreFrom, manifest: &Manifest, graph: &JobGraph) -> Result<()> {
    match obstacles(manifest, graph, from.ignore_unclaimed).first() {
        Some(obstacle) => Err(Error::configuration(format!("{from}: {obstacle}"))
            .with_code(flott_schema::ErrorCode::IncompatibleState)),
        None => Ok(()),
    }
}

/// Whether records could reach the other input of a two-input vertex. They are stored by edge number, and edges are
/// numbered in the order of their targets. A manifest lacks the edges, so this goes by the vertex's position.
fn may_mix_inputs(manifest: &Manifest, graph: &JobGraph, vertex: VertexId) -> bool {
    let first_edge = |id: VertexId| graph.inputs(id).next().map(|(index, _)| index);
    // A new vertex whose edges were numbered last has moved none.
    let is_inserted = |id: VertexId| {
        first_edge(id) > first_edge(vertex) && manifest.vertices.iter().all(|one| one.vertex != id)
    };
    graph.edges.iter().any(|edge| edge.target == vertex && edge.input > 0)
        && manifest.vertices.iter().position(|one| one.vertex == vertex)
            != graph.vertices.iter().filter(|one| !is_inserted(one.id)).position(|one| one.id == vertex)
}

fn obstacles(manifest: &Manifest, graph: &JobGraph, ignore_unclaimed: bool) -> Vec<String> {
    [in_flight(manifest, graph, ignore_unclaimed), crate::finished::mixed_chains(manifest, graph)].concat()
}

/// Reasons why in-flight records cannot be restored.
fn in_flight(manifest: &Manifest, graph: &JobGraph, ignore_unclaimed: bool) -> Vec<String> {
    let receivers: BTreeSet<VertexId> =
        manifest.tasks.iter().filter(|task| !task.channels.is_empty()).map(|task| task.task.vertex).collect();
    let obstacle = |saved: &ManifestVertex| {
        let what = "it is an unaligned checkpoint with records in flight into";
        match graph.vertex(saved.vertex) {
            Some(_) if may_mix_inputs(manifest, graph, saved.vertex) => Some(format!(
                "{what} '{}', and the job has changed before it; start from a savepoint or an aligned checkpoint",
                saved.name
            )),
            Some(vertex) if vertex.parallelism == saved.parallelism => None,
            Some(vertex) => Some(format!(
                "{what} '{}', which had {} tasks and has {} now; keep the parallelism, or start from a savepoint or an aligned \
                 checkpoint",
                saved.name, saved.parallelism, vertex.parallelism
            )),
            None if ignore_unclaimed => None,
            None => Some(format!(
                "{what} '{}', which the job does not have; start from a savepoint or an aligned checkpoint, or drop them with \
                 --allow-non-restored-state",
                saved.name
            )),
        }
    };
    manifest.vertices.iter().filter(|saved| receivers.contains(&saved.vertex)).filter_map(obstacle).collect()
}

#[cfg(test)]
#[path = "compatibility_tests.rs"]
mod tests;
