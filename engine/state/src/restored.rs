//! Selects a task's share of the snapshot it restores, using only the manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flott_schema::ids::{OperatorId, TaskId};
use flott_schema::key_group::KeyGroupRange;
use flott_schema::nearest::nearest;
use flott_schema::snapshot::{
    KeyedSnapshot, ListMode, ListSnapshot, Manifest, ManifestVertex, OperatorSnapshot, RestoreFrom,
    TableSnapshot,
};
use flott_schema::{Context, Error, ErrorKind, Result, fitting};

use crate::files;
use crate::options::TaskIdentity;

/// The snapshot that a task restores.
#[derive(Clone, Debug)]
pub(crate) struct Restored {
    pub(crate) from: RestoreFrom,
    pub(crate) manifest: Arc<Manifest>,
}

/// One task's share of an operator's state in a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestoredOperator {
    /// Its tables by name.
    pub(crate) tables: BTreeMap<String, TableSnapshot>,
    /// The parts that hold the operator's rows.
    pub(crate) parts: Vec<RestoredPart>,
    /// The items for this task.
    pub(crate) lists: BTreeMap<String, Vec<Vec<u8>>>,
}

/// One old task's keyed state, some of which belongs to this task.
#[derive(Clone, Debug)]
pub(crate) struct RestoredPart {
    pub(crate) task: TaskId,
    pub(crate) snapshot: KeyedSnapshot,
    /// The part's key groups that this task owns.
    pub(crate) key_groups: KeyGroupRange,
    /// Maps stored table numbers to current ones, where they differ.
    pub(crate) renumbered: BTreeMap<u16, u16>,
    /// Set when the restoring task ends.
    pub(crate) cancelled: Arc<AtomicBool>,
}

impl RestoredPart {
    /// Fails once the task has ended: further downloads are useless, and would hold up the next attempt.
    pub(crate) fn check_wanted(&self) -> Result<()> {
        match self.cancelled.load(Ordering::Acquire) {
            true => Err(Error::new(ErrorKind::Cancelled, "the task is gone")),
            false => Ok(()),
        }
    }

    /// Maps a stored table number to the current one.
    pub(crate) fn number(&self, stored: u16) -> u16 {
        self.renumbered.get(&stored).copied().unwrap_or(stored)
    }

    /// Maps a current table number to the stored one.
    pub(crate) fn stored_number(&self, number: u16) -> Option<u16> {
        self.snapshot.tables.iter().map(|table| table.number).find(|stored| self.number(*stored) == number)
    }
}

impl Restored {
    fn vertex_of(&self, operator: OperatorId) -> Option<&ManifestVertex> {
        let holds = |vertex: &&ManifestVertex| vertex.operators.iter().any(|one| one.operator == operator);
        self.manifest.vertices.iter().find(holds)
    }

    /// The number of key groups of `task`'s vertex from now on. A non-parallel vertex keeps the number from
    /// its state.
    pub(crate) fn max_parallelism(&self, task: &TaskIdentity) -> u32 {
        if task.max_parallelism != 1 {
            return task.max_parallelism;
        }
        let saved = |operator: &OperatorId| {
            let vertex = self.vertex_of(*operator)?;
            fitting::key_groups_of(vertex, self.handed_in(*operator).into_iter().map(|(_, state)| state))
        };
        task.operators.iter().filter_map(saved).max().unwrap_or(1)
    }

    /// Each task's snapshot of an operator, ordered by subtask index.
    fn handed_in(&self, operator: OperatorId) -> Vec<(TaskId, &OperatorSnapshot)> {
        let of_task = |task: &'_ flott_schema::snapshot::TaskSnapshot| task.task;
        let mut all: Vec<(TaskId, &OperatorSnapshot)> = self
            .manifest
            .tasks
            .iter()
            .flat_map(|task| task.operators.iter().map(move |state| (of_task(task), state)))
            .filter(|(_, state)| state.operator == Some(operator))
            .collect();
        all.sort_by_key(|(task, _)| task.subtask);
        all
    }

    /// The state of `operator` for `task`.
    pub(crate) fn operator(&self, operator: OperatorId, task: &TaskIdentity) -> Result<RestoredOperator> {
        let handed_in = self.handed_in(operator);
        let mut restored = RestoredOperator::default();
        let Some(vertex) = self.vertex_of(operator) else { return Ok(restored) };
        let keyed: Vec<(TaskId, &KeyedSnapshot)> = handed_in
            .iter()
            .flat_map(|(task, state)| state.keyed.iter().map(move |keyed| (*task, keyed)))
            .collect();
        let saved = fitting::key_groups_of(vertex, handed_in.iter().map(|(_, state)| *state));
        if let Some(saved) = saved.filter(|saved| *saved != task.max_parallelism) {
            return Err(Error::configuration(format!(
                "{}: keyed state of '{}' has {saved} key groups, and the job has {}",
                self.from, vertex.name, task.max_parallelism
            ))
            .with_remedy(format!("set its max parallelism to {saved}")));
        }
        self.tables(&keyed, &mut restored)?;
        let own = task.key_groups();
        for (from, keyed) in keyed {
            let key_groups = KeyGroupRange {
                start: own.start.max(keyed.key_groups.start),
                end: own.end.min(keyed.key_groups.end),
            };
            if key_groups.start >= key_groups.end {
                continue;
            }
            let number = |table: &TableSnapshot| (table.number, restored.tables[&table.name].number);
            restored.parts.push(RestoredPart {
                task: from,
                snapshot: keyed.clone(),
                key_groups,
                renumbered: keyed.tables.iter().map(number).filter(|(there, here)| there != here).collect(),
                cancelled: task.cancelled.clone(),
            });
        }
        restored.lists = self.lists(&handed_in, vertex.parallelism, task)?;
        Ok(restored)
    }

    /// Numbers the tables of all tasks consistently; every task derives the same numbers from this manifest.
    fn tables(&self, keyed: &[(TaskId, &KeyedSnapshot)], restored: &mut RestoredOperator) -> Result<()> {
        let mut numbers = BTreeSet::new();
        for table in keyed.iter().flat_map(|(_, keyed)| &keyed.tables) {
            if let Some(known) = restored.tables.get(&table.name) {
                if (&known.key_type, &known.value_type) != (&table.key_type, &table.value_type) {
                    return Err(Error::bad_input(format!(
                        "{}: tasks disagree on the types of table '{}'; the snapshot is damaged",
                        self.from, table.name
                    )));
                }
                continue;
            }
            let mut table = table.clone();
            if !numbers.insert(table.number) {
                table.number = (0..=u16::MAX).find(|number| !numbers.contains(number)).ok_or_else(|| {
                    Error::bad_input(format!("{}: an operator has more than 65,536 tables", self.from))
                })?;
                numbers.insert(table.number);
            }
            restored.tables.insert(table.name.clone(), table);
        }
        Ok(())
    }

    fn lists(
        &self,
        handed_in: &[(TaskId, &OperatorSnapshot)],
        parallelism: u32,
        task: &TaskIdentity,
    ) -> Result<BTreeMap<String, Vec<Vec<u8>>>> {
        let mut by_name: BTreeMap<&str, Vec<(u32, &ListSnapshot)>> = BTreeMap::new();
        for (from, state) in handed_in {
            for list in &state.lists {
                by_name.entry(&list.name).or_default().push((from.subtask, list));
            }
        }
        let own = task.attempt.task.subtask;
        let mut lists = BTreeMap::new();
        for (name, parts) in by_name {
            let mode = parts[0].1.mode;
            if parts.iter().any(|(_, list)| list.mode != mode) {
                return Err(Error::bad_input(format!(
                    "{}: tasks disagree on how list state '{name}' is spread; the snapshot is damaged",
                    self.from
                )));
            }
            let get =
                |list: &ListSnapshot| files::get_items(&self.from.folder, list).at(|| self.from.to_string());
            let all = || {
                let each: Result<Vec<_>> = parts.iter().map(|(_, list)| get(list)).collect();
                each.map(|each| each.into_iter().flatten())
            };
            let items = match mode {
                ListMode::Union => all()?.collect(),
                ListMode::Broadcast => get(parts[own as usize % parts.len()].1)?,
                // At unchanged parallelism, each task keeps its own items.
                ListMode::Split if parallelism == task.parallelism => {
                    let of_own = parts.iter().filter(|(subtask, _)| *subtask == own);
                    let of_own: Result<Vec<_>> = of_own.map(|(_, list)| get(list)).collect();
                    of_own?.into_iter().flatten().collect()
                }
                ListMode::Split => {
                    all()?.skip(own as usize).step_by(task.parallelism.max(1) as usize).collect()
                }
            };
            lists.insert(name.to_owned(), items);
        }
        Ok(lists)
    }
}

impl Restored {
    /// The item type of a list state, as text; empty if unknown.
    pub(crate) fn item_type(&self, operator: OperatorId, list: &str) -> &str {
        let operators = self.manifest.tasks.iter().flat_map(|task| &task.operators);
        let lists = operators.filter(|state| state.operator == Some(operator)).flat_map(|state| &state.lists);
        let mut known = lists.filter(|one| one.name == list).map(|one| one.item_type.as_str());
        known.find(|text| !text.is_empty()).unwrap_or_default()
    }
}

/// Rejects snapshot state that no operator claims, unless dropping it is allowed. `operators` lists all of
/// the job's operators with their uids.
pub fn check_operators<'a>(
    from: &RestoreFrom,
    manifest: &Manifest,
    operators: impl IntoIterator<Item = (OperatorId, &'a str)>,
) -> Result<()> {
    let operators: BTreeMap<OperatorId, &str> = operators.into_iter().collect();
    let has_state = |state: &&OperatorSnapshot| {
        let lists = state.lists.iter().any(|list| !list.is_empty());
        lists || !state.keyed.is_empty() || state.enumerator.is_some()
    };
    let states = manifest.tasks.iter().flat_map(|task| &task.operators).filter(has_state);
    let unclaimed = states.filter_map(|state| state.operator).find(|id| !operators.contains_key(id));
    let Some(operator) = unclaimed.filter(|_| !from.ignore_unclaimed) else { return Ok(()) };
    let known = manifest.vertices.iter().flat_map(|vertex| &vertex.operators);
    let uid = known.into_iter().find(|one| one.operator == operator).map_or("", |one| one.uid.as_str());
    let hint = match nearest(uid, operators.values().copied()) {
        Some(other) => format!("the job has an operator '{other}': give it the uid '{uid}', or"),
        None => "give its successor this uid, or".into(),
    };
    Err(Error::configuration(format!(
        "{from} has state of the operator with uid '{uid}' ({operator}), and the job has no such operator; {hint} \
         allow the state to be dropped (--allow-non-restored-state)"
    )))
}

/// State of the split enumerator of a source.
pub fn enumerator_state(manifest: &Manifest, operator: OperatorId) -> Option<&[u8]> {
    let states = manifest.tasks.iter().flat_map(|task| &task.operators);
    states.filter(|state| state.operator == Some(operator)).find_map(|state| state.enumerator.as_deref())
}
