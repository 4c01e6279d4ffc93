//! Adapts `flott-state`, which manages the state of a job's tasks, to this crate.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use flott_dataflow::program::Program;
use flott_dataflow::snapshot::Snapshots;
use flott_schema::control::{CheckpointOrder, PrepareOrder};
use flott_schema::graph::{ExecutionMode, JobGraph, Vertex};
use flott_schema::ids::{AttemptId, JobId, OperatorId, TaskId, WorkerId};
use flott_schema::job::JobSpec;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{Barrier, RestoreFrom};
use flott_schema::{Error, ErrorKind, Result};
use flott_state::{
    Backend, ChannelFrames, FOLDER_PREFIX, FetchedTask, Prefetch, Progressed, SnapshotTarget, StateOptions,
    StateService, TaskBackend, TaskExtras, TaskIdentity,
};

use crate::leftovers;
use crate::options::WorkerOptions;
use crate::snapshots::{Extras, StateKeeper, Taken};
use crate::wiring::channels_into;

/// The folder of a job's working files on a worker; `default` holds it unless the job configures another.
pub fn folder_of(job: JobId, spec: &JobSpec, default: &Path, worker: WorkerId) -> PathBuf {
    let parent = spec.settings.state.local_directories.first().map_or(default, Path::new);
    parent.join(format!("{FOLDER_PREFIX}{job}-{}", worker.0))
}

/// State of the tasks of one job in this process.
#[derive(Clone)]
pub struct JobState {
    service: Arc<StateService>,
    /// The folder of working files.
    directory: PathBuf,
    _lock: Option<Arc<leftovers::FolderLock>>,
    /// What each slot adds to the memory that all tasks share.
    memory_bytes: usize,
    /// Whether barriers may overtake records.
    overtaking: bool,
    /// Checkpoints are taken only on request.
    on_demand: bool,
}

impl JobState {
    /// Starts state for a streaming job; batch execution takes no snapshots.
    pub fn start(
        job: JobId,
        spec: &JobSpec,
        program: &Program,
        worker: &WorkerOptions,
    ) -> Result<Option<Self>> {
        if spec.graph.mode == ExecutionMode::Batch {
            return Ok(None);
        }
        let (checkpoints, state) = (&spec.settings.checkpoints, &spec.settings.state);
        let scratch = worker.state_folder.as_ref().unwrap_or(&worker.scratch);
        let directory = folder_of(job, spec, scratch, worker.worker);
        let folder = directory.parent().unwrap_or(scratch);
        leftovers::sweep(folder, FOLDER_PREFIX);
        let mut options = StateOptions::of_job(&spec.settings, &directory);
        options.cache_bytes = worker.snapshot_cache_bytes;
        options.leaves_cache = worker.leaves_snapshot_cache;
        if !checkpoints.are_taken() && !program.always_spills {
            // Change tracking is useless without periodic checkpoints.
            options.backend = Backend::HashMap;
        }
        let service = StateService::start_for(options, program.operators().to_vec())?;
        // No worker cleans up after an embedded job that is killed. Without file locks, its folder stays.
        let lock =
            if leftovers::is_held(scratch) { None } else { leftovers::hold(&directory).ok().map(Arc::new) };
        if folder != scratch {
            // Executors reuse their predecessors' files, so tie the folder to the worker's lifetime.
            leftovers::mark(&directory, scratch)?;
        }
        Ok(Some(JobState {
            service,
            directory,
            _lock: lock,
            memory_bytes: usize::try_from(program.slot_bytes(state)).unwrap_or(usize::MAX),
            overtaking: checkpoints.unaligned,
            on_demand: !checkpoints.are_taken(),
        }))
    }

    /// Fetches the state of the order's tasks in the background.
    pub fn prefetch(&self, order: &PrepareOrder, from: &RestoreFrom, progressed: Progressed) {
        let graph = order.spec.effective_graph();
        let mut parts = Vec::new();
        for task in order.tasks.iter().map(|placement| placement.attempt.task) {
            let Some(vertex) = graph.vertex(task.vertex) else { continue };
            let key_groups = (vertex.parallelism > 1)
                .then(|| KeyGroupRange::of_subtask(task.subtask, vertex.max_parallelism, vertex.parallelism));
            parts.extend(vertex.operators.iter().map(|operator| (operator.id, key_groups)));
        }
        self.service.prefetch(Prefetch { from: from.clone(), parts }, progressed);
    }

    /// Called for a deployment. Sizes the tasks' memory for the slots that they use.
    pub fn use_slots(&self, slots: usize) {
        self.service.stop_prefetch();
        self.service.share_memory(self.memory_bytes.saturating_mul(slots.max(1)));
    }

    /// Rejects a snapshot with state or records that nothing claims, unless they may be dropped. Each task checks
    /// separately, because the manifest may be slow to load and must not delay orders.
    fn check(&self, from: &RestoreFrom, graph: &JobGraph) -> Result<()> {
        let manifest = self.service.manifest(from).map_err(of_snapshot)?;
        flott_state::check_in_flight(from, &manifest, graph)?;
        let operators = graph.vertices.iter().flat_map(|vertex| &vertex.operators);
        flott_state::check_operators(
            from,
            &manifest,
            operators.map(|operator| (operator.id, operator.uid.as_str())),
        )
    }

    /// The state of a split enumerator in a snapshot.
    pub fn enumerator(&self, from: &RestoreFrom, operator: OperatorId) -> Result<Option<Vec<u8>>> {
        let manifest = self.service.manifest(from)?;
        let state = flott_state::enumerator_state(&manifest, operator);
        state.map(|state| Ok(flott_schema::stored_plans::split(state)?.0.to_vec())).transpose()
    }

    /// State of one task, to be fetched.
    pub fn of_task(
        &self,
        job: JobId,
        graph: &Arc<JobGraph>,
        vertex: &Vertex,
        attempt: AttemptId,
        restore: Option<Arc<RestoreFrom>>,
    ) -> TaskState {
        let identity = TaskIdentity {
            job,
            attempt,
            parallelism: vertex.parallelism,
            max_parallelism: vertex.max_parallelism,
            memory_bytes: self.memory_bytes / tasks_in_a_slot(graph, vertex),
            operators: vertex.operators.iter().map(|operator| operator.id).collect(),
            cancelled: Arc::default(),
        };
        TaskState { job: self.clone(), graph: graph.clone(), identity, restore }
    }

    /// Releases the local state of an ended job. Returns its working folder, which is deleted when the last
    /// task releases it.
    pub fn release(&self) -> PathBuf {
        self.service.stop_prefetch();
        if self.service.leaves_cache() {
            return self.service.work_folder();
        }
        leftovers::unmark(&self.directory);
        self.directory.clone()
    }
}

/// Classifies a snapshot read error. Retrying cannot fix a missing, corrupt or unsupported snapshot.
fn of_snapshot(error: Error) -> Error {
    match error.kind() {
        ErrorKind::BadInput => error.with_kind(ErrorKind::Snapshot),
        _ => error,
    }
}

/// How many tasks share a slot with one of `vertex`.
fn tasks_in_a_slot(graph: &JobGraph, vertex: &Vertex) -> usize {
    graph.vertices.iter().filter(|other| other.slot_sharing_group == vertex.slot_sharing_group).count().max(1)
}

/// State of a task that is yet to be fetched.
pub struct TaskState {
    job: JobState,
    graph: Arc<JobGraph>,
    identity: TaskIdentity,
    restore: Option<Arc<RestoreFrom>>,
}

/// A task's opened state.
pub struct Opened {
    /// The operators' view of the state.
    pub snapshots: Snapshots,
    /// Manages the state.
    pub keeper: Box<dyn StateKeeper>,
    /// Records that were in flight, in frames, by edge and sending subtask.
    pub channels: Vec<(u32, u32, Vec<u8>)>,
    /// Whether barriers may overtake records.
    pub overtaking: bool,
}

impl TaskState {
    /// The flag to set when the task is gone.
    pub fn cancelled(&self) -> Arc<AtomicBool> {
        self.identity.cancelled.clone()
    }

    /// Fetches the state to restore. Call on a thread that may block on I/O.
    pub fn fetch(self) -> Result<FetchedState> {
        let TaskState { job, graph, identity, restore } = self;
        let task = identity.attempt.task;
        if let Some(from) = &restore {
            flott_faults::point("task.restore");
            job.check(from, &graph)?;
        }
        let fetched = FetchedTask::fetch(&job.service, identity, restore.as_deref()).map_err(of_snapshot)?;
        if restore.is_some() {
            flott_faults::point("task.restored");
        }
        Ok(FetchedState { job, graph, task, fetched })
    }
}

/// A task's state after fetching.
pub struct FetchedState {
    job: JobState,
    graph: Arc<JobGraph>,
    task: TaskId,
    fetched: FetchedTask,
}

impl FetchedState {
    /// How many key groups the task's vertex has.
    pub fn max_parallelism(&self) -> u32 {
        self.fetched.max_parallelism()
    }

    /// Opens the state, on the task's thread.
    pub fn open(self) -> Opened {
        let FetchedState { job, graph, task, fetched } = self;
        let backend = fetched.open();
        let channels = backend.channel_state().into_iter();
        let channels = channels.map(|channel| (channel.edge, channel.source, channel.frames));
        let snapshots = Snapshots::new(backend.clone(), backend.stays_finished(&graph));
        Opened {
            snapshots: if job.on_demand { snapshots.on_demand() } else { snapshots },
            channels: channels.collect(),
            keeper: Box::new(Keeper { backend, graph, task }),
            overtaking: job.overtaking,
        }
    }
}

/// Manages the state of one task.
struct Keeper {
    backend: Rc<TaskBackend>,
    graph: Arc<JobGraph>,
    task: TaskId,
}

impl StateKeeper for Keeper {
    fn opened(&self) -> Result<()> {
        let had_finished = self.backend.had_finished() || self.backend.stays_finished(&self.graph);
        if had_finished { Ok(()) } else { self.backend.check_claimed() }
    }

    fn begin(&self, barrier: &Barrier) -> Result<()> {
        self.backend.begin(barrier)
    }

    fn passed(&self, checkpoint: u64, finished: bool) {
        self.backend.passed(checkpoint, finished);
    }

    fn end(&self, order: &CheckpointOrder, extras: Extras, taken: Taken) {
        let target = SnapshotTarget {
            folder: order.folder.clone(),
            shared_folder: order.shared_folder.clone(),
            storage: order.storage,
        };
        let specs = channels_into(&self.graph, self.task);
        let Extras { finished, enumerator, channels, times } = extras;
        let channels = channels.into_iter().map(|(number, frames)| {
            let spec = specs.get(number as usize)?;
            Some(ChannelFrames { edge: spec.edge as u32, source: spec.source, frames })
        });
        let Some(channels) = channels.collect() else {
            return taken(Err(Error::internal(
                "records were recorded on a channel that the task does not have",
            )));
        };
        self.backend.end(
            order.barrier.checkpoint,
            target,
            TaskExtras { finished, enumerator, channels, times },
            taken,
        );
    }

    fn ended(&self, checkpoint: u64, completed: bool) {
        match completed {
            true => self.backend.completed(checkpoint),
            false => self.backend.aborted(checkpoint),
        }
    }
}
