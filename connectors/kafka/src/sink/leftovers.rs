//! Decides which open transactions are orphaned. No side effects.
//!
//! A transactional id encodes the sink, its parallelism, the task, and one of the task's few id slots. A
//! rescaled job therefore uses ids that cannot occur in its checkpoint, and exactly one task cleans up each
//! leftover id:
//!
//! - its own ids, which it may reuse as soon as it writes, since its restored commits run first;
//! - the ids of a previous task whose state it received, except prepared transactions, which another task
//!   commits;
//! - the ids of intermediate attempts that reached no checkpoint.

use serde::{Deserialize, Serialize};

use crate::records::Identity;

/// A task of a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskName {
    pub parallelism: u32,
    pub subtask: u32,
}

impl TaskName {
    /// The task's transactional id for `slot`.
    pub fn id(self, prefix: &str, slot: u32) -> String {
        format!("{prefix}-{}-{}-{slot}", self.parallelism, self.subtask)
    }

    /// The task that owns `id`; `None` if it belongs to another sink.
    fn of_id(prefix: &str, id: &str) -> Option<Self> {
        let mut numbers =
            id.strip_prefix(prefix)?.strip_prefix('-')?.split('-').map(|part| part.parse::<u32>().ok());
        let (parallelism, subtask, _slot) = (numbers.next()??, numbers.next()??, numbers.next()??);
        numbers.next().is_none().then_some(TaskName { parallelism, subtask })
    }
}

/// Identifies a prepared transaction in the state of a writer; frozen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    pub transactional_id: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub started_ms: i64,
}

impl Prepared {
    pub fn identity(&self) -> Identity {
        Identity { producer_id: self.producer_id, epoch: self.producer_epoch }
    }
}

/// A writer's checkpointed state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Left {
    pub prefix: String,
    pub task: TaskName,
    /// Not yet committed.
    pub prepared: Vec<Prepared>,
}

/// How a task starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// Without state.
    Fresh,
    /// From a checkpoint, with the states of zero or more writers.
    Restored(Vec<Left>),
}

/// What to do with an open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupAction<'a> {
    /// Leave it: it has another owner.
    Leave,
    /// Abort it.
    Abort,
    /// Abort it unless it is this prepared transaction, which will be committed.
    AbortUnless(&'a Prepared),
}

impl Start {
    /// The prefixes whose open transactions matter.
    pub fn prefixes<'a>(&'a self, own: &'a str) -> Vec<&'a str> {
        let mut prefixes = vec![own];
        if let Start::Restored(all) = self {
            prefixes.extend(all.iter().map(|left| left.prefix.as_str()));
        }
        prefixes.sort_unstable();
        prefixes.dedup();
        prefixes
    }

    /// What `task` of the sink with the prefix `own` does with an open transaction whose id begins with `prefix`.
    pub fn action(&self, task: TaskName, own: &str, prefix: &str, id: &str) -> CleanupAction<'_> {
        let Some(of) = TaskName::of_id(prefix, id) else { return CleanupAction::Leave };
        let is_mine = |mine: TaskName| of.subtask % mine.parallelism.max(1) == mine.subtask;
        let all = match self {
            Start::Fresh if is_mine(task) => return CleanupAction::Abort,
            Start::Fresh => return CleanupAction::Leave,
            Start::Restored(all) => all,
        };
        // This run's ids are each handled by their own task.
        if prefix == own && of.parallelism == task.parallelism {
            return if of == task { CleanupAction::Abort } else { CleanupAction::Leave };
        }
        let mut left = all.iter().filter(|left| is_mine(left.task));
        let Some(left) = left.next() else { return CleanupAction::Leave };
        match left.prepared.iter().find(|prepared| prepared.transactional_id == id) {
            Some(prepared) => CleanupAction::AbortUnless(prepared),
            None => CleanupAction::Abort,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(subtask: u32, parallelism: u32) -> TaskName {
        TaskName { parallelism, subtask }
    }

    fn prepared(id: &str) -> Prepared {
        Prepared { transactional_id: id.into(), producer_id: 1, producer_epoch: 0, started_ms: 5 }
    }

    /// Each task's decision for `id`.
    fn actions<'a>(starts: &'a [Start], id: &str) -> Vec<CleanupAction<'a>> {
        let parallelism = starts.len() as u32;
        (0..)
            .zip(starts)
            .map(|(subtask, start)| start.action(task(subtask, parallelism), "s", "s", id))
            .collect()
    }

    #[test]
    fn ids_say_whose_they_are() {
        assert_eq!(task(1, 4).id("orders", 0), "orders-4-1-0");
        assert_eq!(TaskName::of_id("orders", "orders-4-1-0"), Some(task(1, 4)));
        for other in ["orders-eu-4-1-0", "orders-4-1", "orders-4-1-0-0", "order-4-1-0", "orders4-1-0"] {
            assert_eq!(TaskName::of_id("orders", other), None, "{other}");
        }
    }

    #[test]
    fn a_fresh_job_aborts_all_that_is_open_each_by_one_task() {
        let starts = [Start::Fresh, Start::Fresh];
        for id in ["s-2-0-0", "s-3-2-1", "s-8-6-0"] {
            assert_eq!(actions(&starts, id), [CleanupAction::Abort, CleanupAction::Leave], "{id}");
        }
        assert_eq!(actions(&starts, "s-8-7-0"), [CleanupAction::Leave, CleanupAction::Abort]);
    }

    #[test]
    fn after_a_rescale_what_was_prepared_is_left_to_who_commits_it() {
        let waits = prepared("s-3-1-0");
        let left = |subtask, prepared| Left { prefix: "s".into(), task: task(subtask, 3), prepared };
        let starts = [
            Start::Restored(vec![left(0, vec![]), left(2, vec![])]),
            Start::Restored(vec![left(1, vec![waits.clone()])]),
        ];
        assert_eq!(actions(&starts, "s-3-1-0"), [CleanupAction::Leave, CleanupAction::AbortUnless(&waits)]);
        assert_eq!(actions(&starts, "s-3-1-1"), [CleanupAction::Leave, CleanupAction::Abort]);
        assert_eq!(actions(&starts, "s-3-2-0"), [CleanupAction::Abort, CleanupAction::Leave]);
        // From an attempt with five tasks that reached no checkpoint.
        assert_eq!(actions(&starts, "s-5-4-0"), [CleanupAction::Leave, CleanupAction::Abort]);
        // From this run, or an earlier one with the same parallelism.
        assert_eq!(actions(&starts, "s-2-1-0"), [CleanupAction::Leave, CleanupAction::Abort]);
    }

    #[test]
    fn with_more_tasks_than_before_those_without_state_look_after_their_own_ids() {
        let left = Left { prefix: "s".into(), task: task(0, 1), prepared: vec![prepared("s-1-0-0")] };
        let starts = [Start::Restored(vec![left]), Start::Restored(vec![])];
        assert!(matches!(
            actions(&starts, "s-1-0-0")[..],
            [CleanupAction::AbortUnless(_), CleanupAction::Leave]
        ));
        assert_eq!(actions(&starts, "s-2-1-0"), [CleanupAction::Leave, CleanupAction::Abort]);
    }
}
