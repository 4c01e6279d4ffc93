//! A model of a worker's executors. Tasks have no records, but share real files between checkpoints as RocksDB's do:
//! own files, packs and early uploads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use flott_schema::control::{
    CheckpointOrder, PrefetchProgress, PrefetchReport, PrepareOrder, SnapshotReport, StorageFacts,
    TaskReport, TaskState, ToCoordinator, ToWorker,
};
use flott_schema::ids::{AttemptId, JobId};
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{
    KeyedSnapshot, OperatorSnapshot, PACK_SUFFIX, SnapshotFile, SnapshotTimes, TaskSnapshot,
    early_upload_name, marker_name,
};
use tokio::time::Instant;

use crate::chance;
use crate::invariants::Seen;
use crate::world::World;

#[derive(Default)]
pub struct Executors {
    pub tasks: BTreeMap<(JobId, AttemptId), Task>,
    /// The jobs that have an executor here.
    pub jobs: BTreeSet<JobId>,
    /// When the executors end that only prefetch.
    leases: BTreeMap<JobId, Instant>,
}

pub struct Task {
    key_groups: KeyGroupRange,
    /// The files of the last checkpoint that it knows to be complete, without those compacted since.
    shared: Vec<String>,
    /// A file that is uploaded, and that no checkpoint has named yet.
    early: Option<String>,
    /// The snapshots of whose end it has not heard, and the file that each added.
    pending: BTreeMap<u64, (CheckpointOrder, String)>,
}

/// Creates a sparse file.
fn put(folder: &str, name: &str, bytes: u64) {
    std::fs::create_dir_all(folder)
        .and_then(|()| std::fs::File::create(Path::new(folder).join(name))?.set_len(bytes))
        .expect("the storage is writable");
}

fn new_name(checkpoint: u64) -> String {
    format!("{checkpoint}-{:016x}", chance::below(u64::MAX))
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

    pub fn end_leases(&mut self) {
        for (job, _) in self.leases.extract_if(.., |_, end| *end <= Instant::now()) {
            self.jobs.remove(&job);
        }
    }

    /// Some prefetches are slow or fail, and some executors are too old to answer.
    fn prepare(&mut self, order: &PrepareOrder) -> Option<ToCoordinator> {
        let is_leased = self.jobs.insert(order.job) || self.leases.remove(&order.job).is_some();
        if is_leased && order.lease_ms > 0 {
            self.leases.insert(order.job, Instant::now() + Duration::from_millis(order.lease_ms));
        }
        let (checkpoint, worker) = (order.restore.as_ref()?.checkpoint, order.tasks.first()?.slot.worker);
        let is_over = !chance::one_in(5);
        let has_failed = is_over && chance::one_in(5);
        let progress =
            PrefetchProgress { total_bytes: 1, missing_bytes: u64::from(!is_over), is_over, has_failed };
        let report = PrefetchReport { job: order.job, worker, checkpoint, progress };
        (!chance::one_in(10)).then_some(ToCoordinator::Prefetch(report))
    }

    fn checkpoint(&mut self, world: &World, order: &CheckpointOrder) -> Vec<ToCoordinator> {
        let (job, checkpoint) = (order.job, order.barrier.checkpoint);
        let pack = format!("{}{PACK_SUFFIX}", new_name(checkpoint));
        let mut reports = Vec::new();
        for (index, attempt) in order.attempts.iter().copied().enumerate() {
            let Some(task) = self.tasks.get_mut(&(job, attempt)) else { continue };
            let is_outage = world.outages.get() > 0;
            let has_marker = order.storage.wants_marker && index == 0 && !is_outage;
            if has_marker {
                put(&order.folder, &marker_name(attempt.task), 0);
            }
            let result = match is_outage || chance::one_in(100) {
                true => Err("an upload failed".into()),
                false => Ok(task.snapshot(attempt, order, &pack, world.file_bytes)),
            };
            let storage = StorageFacts { has_marker, is_outage };
            let report = SnapshotReport { job, attempt, checkpoint, handed_in: 0, result, storage };
            reports.push(ToCoordinator::Snapshot(Box::new(report)));
        }
        reports
    }

    pub fn obey(&mut self, world: &World, order: ToWorker) -> Vec<ToCoordinator> {
        let mut reports = Vec::new();
        match order {
            ToWorker::Prepare(order) => reports.extend(self.prepare(&order)),
            ToWorker::Deploy { job, spec, tasks, restore, .. } => {
                self.jobs.insert(job);
                self.leases.remove(&job);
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
                        Task { key_groups, shared: Vec::new(), early: None, pending: BTreeMap::new() },
                    );
                    reports.extend(
                        [TaskState::Initializing, TaskState::Running]
                            .map(|state| report(job, attempt, state)),
                    );
                }
            }
            ToWorker::Checkpoint(order) => reports = self.checkpoint(world, &order),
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
                self.leases.remove(&job);
                self.tasks.retain(|(of, _), _| *of != job);
            }
        }
        reports
    }
}

impl Task {
    fn snapshot(
        &mut self,
        attempt: AttemptId,
        order: &CheckpointOrder,
        pack: &str,
        bytes: u64,
    ) -> TaskSnapshot {
        let checkpoint = order.barrier.checkpoint;
        let folder = order.shared_folder.as_ref().unwrap_or(&order.folder);
        let is_shared = order.shared_folder.is_some();
        let name = self.early.take_if(|_| is_shared && chance::one_in(3)).unwrap_or_else(|| {
            let name = if is_shared && chance::one_in(2) { pack.to_string() } else { new_name(checkpoint) };
            put(folder, &name, bytes);
            name
        });
        if is_shared && order.storage.keeps_early_uploads && self.early.is_none() && chance::one_in(3) {
            put(folder, self.early.insert(early_upload_name(attempt.job_epoch, &new_name(0))), bytes);
        }
        self.shared.retain(|_| !chance::one_in(3));
        let (older, new) = match is_shared {
            true => (&self.shared[..], format!("../shared/{name}")),
            false => (&[][..], name),
        };
        let file = |path: &String| {
            let name =
                if path.ends_with(PACK_SUFFIX) { SnapshotFile::packed_name("a", 0) } else { "a".into() };
            SnapshotFile { name, path: path.clone(), size: bytes, crc32c: 0 }
        };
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
