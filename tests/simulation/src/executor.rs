//! A model of a worker's executors. Tasks have no records, but share real files between checkpoints as RocksDB's do.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use flott_schema::control::{
    CheckpointOrder, SnapshotReport, TaskReport, TaskState, ToCoordinator, ToWorker,
};
use flott_schema::ids::{AttemptId, JobId};
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{KeyedSnapshot, OperatorSnapshot, SnapshotFile, SnapshotTimes, TaskSnapshot};

use crate::chance;
use crate::invariants::Seen;
use crate::world::World;

#[derive(Default)]
pub struct Executors {
    pub tasks: BTreeMap<(JobId, AttemptId), Task>,
    /// The jobs that have an executor here.
    pub jobs: BTreeSet<JobId>,
}

pub struct Task {
    key_groups: KeyGroupRange,
    /// The files of the last checkpoint that it knows to be complete, without those compacted since.
    shared: Vec<String>,
    /// The snapshots of whose end it has not heard, and the file that each added.
    pending: BTreeMap<u64, (CheckpointOrder, String)>,
}

fn report(job: JobId, attempt: AttemptId, state: TaskState) -> ToCoordinator {
    ToCoordinator::TaskState(TaskReport { job, attempt, state, failure: None })
}

impl Executors {
    pub fn fail_one(&mut self) -> Vec<ToCoordinator> {
        self.tasks
            .pop_last()
            .map(|((job, attempt), _)| report(job, attempt, TaskState::Failed))
            .into_iter()
            .collect()
    }

    pub fn obey(&mut self, world: &World, order: ToWorker) -> Vec<ToCoordinator> {
        let mut reports = Vec::new();
        match order {
            ToWorker::Prepare(order) => drop(self.jobs.insert(order.job)),
            ToWorker::Deploy { job, spec, tasks, restore, .. } => {
                self.jobs.insert(job);
                let graph = spec.effective_graph();
                for attempt in tasks.into_iter().map(|placement| placement.attempt) {
                    let vertex = graph.vertex(attempt.task.vertex).expect("a task is of its job");
                    let key_groups = KeyGroupRange::of_subtask(
                        attempt.task.subtask,
                        vertex.max_parallelism,
                        vertex.parallelism,
                    );
                    let restores = restore.as_ref().map_or(0, |restore| restore.checkpoint);
                    world.see(Seen::Deployed { job, attempt, key_groups, restores });
                    self.tasks.insert(
                        (job, attempt),
                        Task { key_groups, shared: Vec::new(), pending: BTreeMap::new() },
                    );
                    reports.extend(
                        [TaskState::Initializing, TaskState::Running]
                            .map(|state| report(job, attempt, state)),
                    );
                }
            }
            ToWorker::Checkpoint(order) => {
                let (job, checkpoint) = (order.job, order.barrier.checkpoint);
                for attempt in order.attempts.iter().copied() {
                    let Some(task) = self.tasks.get_mut(&(job, attempt)) else { continue };
                    let result = if chance::one_in(100) {
                        Err("an upload failed".into())
                    } else {
                        Ok(task.snapshot(attempt, &order))
                    };
                    reports.push(ToCoordinator::Snapshot(Box::new(SnapshotReport {
                        job,
                        attempt,
                        checkpoint,
                        handed_in: 0,
                        result,
                    })));
                }
            }
            ToWorker::CheckpointEnded { job, checkpoint, completed, attempts } => {
                for attempt in attempts {
                    let Some(task) = self.tasks.get_mut(&(job, attempt)) else { continue };
                    let Some((order, file)) = task.pending.remove(&checkpoint) else { continue };
                    if !completed {
                        let _ = std::fs::remove_file(Path::new(&order.folder).join(file));
                    } else if order.shared_folder.is_some() {
                        world.see(Seen::Committed { job, attempt, checkpoint });
                        // A later checkpoint that lacks the file may subsume this one.
                        task.shared.extend(task.pending.range(checkpoint..).next().is_none().then_some(file));
                    }
                    if completed && order.barrier.after.stops() {
                        self.tasks.remove(&(job, attempt));
                        reports.push(report(job, attempt, TaskState::Finished));
                    }
                }
            }
            ToWorker::Cancel { job, attempts } => {
                let stopped =
                    attempts.into_iter().filter(|attempt| self.tasks.remove(&(job, *attempt)).is_some());
                reports.extend(stopped.map(|attempt| report(job, attempt, TaskState::Canceled)));
            }
            ToWorker::Release { job } => {
                self.jobs.remove(&job);
                self.tasks.retain(|(of, _), _| *of != job);
            }
        }
        reports
    }
}

impl Task {
    fn snapshot(&mut self, attempt: AttemptId, order: &CheckpointOrder) -> TaskSnapshot {
        let checkpoint = order.barrier.checkpoint;
        let name = format!("{checkpoint}-{:016x}", chance::below(u64::MAX));
        let folder = order.shared_folder.as_ref().unwrap_or(&order.folder);
        [folder, &order.folder]
            .into_iter()
            .try_for_each(std::fs::create_dir_all)
            .expect("the storage is writable");
        std::fs::write(Path::new(folder).join(&name), "").expect("the storage is writable");
        self.shared.retain(|_| !chance::one_in(3));
        let (older, new) = match order.shared_folder {
            Some(_) => (&self.shared[..], format!("../shared/{name}")),
            None => (&[][..], name),
        };
        let file =
            |path: &String| SnapshotFile { name: String::new(), path: path.clone(), size: 0, crc32c: 0 };
        let files = older.iter().chain([&new]).map(file).collect();
        self.pending.insert(checkpoint, (order.clone(), new));
        // The format tells the invariants which deployment a part is of.
        let keyed = KeyedSnapshot {
            key_groups: self.key_groups,
            format: attempt.job_epoch.to_string(),
            tables: Vec::new(),
            files,
        };
        let operator =
            OperatorSnapshot { operator: None, lists: Vec::new(), keyed: vec![keyed], enumerator: None };
        TaskSnapshot {
            task: attempt.task,
            finished: false,
            operators: vec![operator],
            channels: Vec::new(),
            times: SnapshotTimes::default(),
        }
    }
}
