//! The embedded cluster: a coordinator and a worker in this process, connected by queues instead of sockets.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use flott_coordinator::machine::{ClusterState, JobException};
use flott_coordinator::{Coordinator, CoordinatorError, Handle, InMemoryLink, JobOutcome, JobState};
use flott_dataflow::notices::Listener;
use flott_dataflow::program::Program;
use flott_runtime::{JobMetrics, Worker, WorkerHandle};
use flott_schema::config::options::CheckpointRetention;
use flott_schema::config::{Configuration, options};
use flott_schema::control::{TaskState, ToCoordinator};
use flott_schema::ids::{JobId, VertexId, WorkerId};
use flott_schema::job::{CheckpointSettings, JobSettings, JobSpec};
use flott_schema::snapshot::{MANIFEST_FILE, RestoreFrom};
use flott_schema::{Error, ErrorKind, Result};
use flott_storage::Storage;
use tokio::sync::mpsc;

use crate::control::JobControl;
use crate::interrupt::Interrupts;
use crate::progress::{self, Progress};
use crate::restarts::{self, Failure, Restarts, Restored};
use crate::result::JobResult;

/// Maximum messages in flight between coordinator and worker.
const QUEUE_CAPACITY: usize = 1024;
/// Maximum slots, and thus threads, of an embedded cluster.
const SLOTS_MAX: u32 = 1024;

/// How an embedded cluster is set up.
#[derive(Clone, Debug)]
pub struct EmbeddedOptions {
    /// Number of slots; `None` gives each job as many as it needs.
    pub slots: Option<u32>,
    /// Batches a channel holds before it blocks its sender.
    pub channel_capacity: usize,
    /// Bytes of spooled results kept in memory.
    pub spool_memory_bytes: usize,
    /// Directory that spooled results spill to.
    pub scratch: PathBuf,
    /// Encodes all batches between tasks, as if they crossed processes.
    pub encode_local: bool,
    /// Writes a progress line (on a terminal) and the final summary to standard error.
    pub show_progress: bool,
    /// How jobs run: restarts, checkpoints, state.
    pub settings: JobSettings,
    /// The snapshot that jobs start from.
    pub restore: Option<RestoreFrom>,
    /// Cancels the job on Ctrl-C and on SIGTERM; a second one ends the process at once.
    pub cancel_on_ctrl_c: bool,
}

impl Default for EmbeddedOptions {
    fn default() -> Self {
        EmbeddedOptions {
            slots: None,
            channel_capacity: 8,
            spool_memory_bytes: 64 << 20,
            scratch: std::env::temp_dir(),
            encode_local: false,
            show_progress: false,
            settings: JobSettings::default(),
            restore: None,
            cancel_on_ctrl_c: false,
        }
    }
}

impl EmbeddedOptions {
    /// Options from a configuration, for interactive use.
    pub fn from_configuration(configuration: &Configuration) -> Result<Self> {
        Ok(EmbeddedOptions {
            slots: match configuration.is_set(&options::WORKER_SLOTS) {
                true => Some(configuration.get(&options::WORKER_SLOTS)?),
                false => None,
            },
            channel_capacity: configuration.get(&options::WORKER_CHANNEL_CAPACITY)? as usize,
            spool_memory_bytes: configuration.get(&options::WORKER_SPOOL_MEMORY)?.bytes() as usize,
            scratch: configuration
                .get(&options::TMP_DIRS)?
                .0
                .first()
                .filter(|_| configuration.is_set(&options::TMP_DIRS))
                .map_or_else(std::env::temp_dir, PathBuf::from),
            show_progress: true,
            settings: JobSettings::from_configuration(configuration)?,
            cancel_on_ctrl_c: true,
            ..EmbeddedOptions::default()
        })
    }
}

/// Runs jobs in this process.
pub struct EmbeddedCluster {
    options: EmbeddedOptions,
    /// Per-vertex overrides of the program's parallelism.
    parallelism: BTreeMap<VertexId, u32>,
    /// The wrapper keeps this type unwind safe.
    control: std::panic::AssertUnwindSafe<JobControl>,
    finish_mark: Option<PathBuf>,
}

impl EmbeddedCluster {
    /// A cluster with these options.
    pub fn new(options: EmbeddedOptions) -> Self {
        EmbeddedCluster {
            options,
            parallelism: BTreeMap::new(),
            control: Default::default(),
            finish_mark: None,
        }
    }

    /// Overrides the program's parallelism for these vertices.
    pub(crate) fn with_parallelism(self, parallelism: BTreeMap<VertexId, u32>) -> Self {
        EmbeddedCluster { parallelism, ..self }
    }

    pub(crate) fn controlled_by(mut self, control: JobControl) -> Self {
        self.control.0 = control;
        self
    }

    pub(crate) fn marking_finish(self, finish_mark: Option<PathBuf>) -> Self {
        EmbeddedCluster { finish_mark, ..self }
    }

    /// Runs a program to completion. The cluster and its threads last only for this call.
    pub fn run(&self, program: impl Into<Arc<Program>>) -> Result<JobResult> {
        let (program, mut options) = (program.into(), self.options.clone());
        let spec = JobSpec {
            settings: options.settings.clone(),
            restore: options.restore.clone(),
            parallelism: self.parallelism.clone(),
            ..JobSpec::embedded(program.graph.clone())
        };
        let slots = options.slots.unwrap_or_else(|| spec.effective_graph().slots_needed());
        options.slots = Some(slots);
        if slots > SLOTS_MAX {
            return Err(Error::new(
                ErrorKind::Resources,
                format!(
                    "job '{}' needs {slots} slots, one thread each; one process has {SLOTS_MAX} at most",
                    program.graph.name
                ),
            ));
        }
        check_folders(&spec.settings.checkpoints)?;
        crate::allocator::fit(&spec.settings, &program);
        // If the limit is too low for a job, its failure will say so.
        let _ = flott_runtime::open_files::raise_limit();
        let (control, finish_mark) = (self.control.clone(), self.finish_mark.clone());
        // Use a separate thread: the caller may be inside another runtime.
        let thread = std::thread::Builder::new().name("flott-cluster".into()).spawn(move || {
            let system = actix::System::new();
            system.block_on(run_job(program, spec, options, control, finish_mark))
        });
        let thread = thread.map_err(|error| Error::io("cluster thread", error))?;
        thread.join().unwrap_or_else(|_| Err(Error::internal("the cluster thread panicked")))
    }
}

/// Rejects snapshot directories that are, or lie under, a file. The job would otherwise run without
/// checkpoints.
fn check_folders(settings: &CheckpointSettings) -> Result<()> {
    let folders = [
        (options::CHECKPOINTING_DIR.key(), &settings.directory),
        (options::SAVEPOINT_DIR.key(), &settings.savepoint_directory),
    ];
    for (key, folder) in folders {
        let Some(folder) = folder else { continue };
        let place = Storage::open(folder).map_err(|error| error.at(key))?;
        let there = place.local_path().and_then(|path| path.ancestors().find(|path| path.exists()));
        if let Some(file) = there.filter(|path| !path.is_dir()) {
            return Err(Error::configuration(format!(
                "{key}: '{folder}' cannot be a folder, since '{}' is a file",
                file.display()
            ))
            .with_remedy("specify another folder, or move the file"));
        }
    }
    Ok(())
}

/// Generates a unique job id.
pub(crate) fn new_job_id() -> JobId {
    // Random: clients in containers have the same process ids.
    let half = || u128::from(RandomState::new().build_hasher().finish());
    JobId(half() << 64 | half())
}

async fn run_job(
    program: Arc<Program>,
    spec: JobSpec,
    options: EmbeddedOptions,
    control: JobControl,
    finish_mark: Option<PathBuf>,
) -> Result<JobResult> {
    let started = Instant::now();
    let job = new_job_id();
    let worker_id = WorkerId(1);
    let link = InMemoryLink::new();
    let orders = link.attach(worker_id, QUEUE_CAPACITY);
    // No other worker can join, so do not wait for slots.
    let checkpoints = options.scratch.join(format!("flott-checkpoints-{job}"));
    let coordinator_options = flott_coordinator::CoordinatorOptions {
        slot_wait_ms: 0,
        checkpoint_directory: checkpoints.display().to_string(),
        finish_mark,
        ..flott_coordinator::CoordinatorOptions::default()
    };
    let (coordinator, handle) = Coordinator::new(coordinator_options, link);
    let service = actix::spawn(coordinator.run());

    let worker_options = flott_runtime::WorkerOptions {
        channel_capacity: options.channel_capacity,
        spool_memory_bytes: options.spool_memory_bytes,
        scratch: options.scratch.clone(),
        encode_local: options.encode_local,
        ..flott_runtime::WorkerOptions::new(
            worker_id,
            options.slots.unwrap_or_else(|| program.graph.slots_needed()),
        )
    };
    let (reports, mut inbox) = mpsc::channel(QUEUE_CAPACITY);
    let (worker, worker_handle) = Worker::start(worker_options, reports);
    let worker = actix::spawn(worker.run(orders));
    // The registration comes first; a job submitted before it would find no slots.
    if let Some(registration) = inbox.recv().await {
        handle.worker_message(registration).await.map_err(|error| error.into_error())?;
    }
    let forward = actix::spawn(forward(inbox, handle.clone()));

    let result = drive(&handle, &worker_handle, job, &program, spec, &options, &control, started).await;
    let is_kept = keeps_checkpoints(&handle, job).await;
    let _ = handle.stop().await;
    let _ = service.await;
    let _ = worker.await;
    let _ = forward.await;
    let cleanups = flott_dataflow::cleanups::take(job);
    if !is_kept {
        cleanups.into_iter().for_each(|cleanup| cleanup());
        let _ = std::fs::remove_dir_all(checkpoints);
    }
    result
}

/// Whether the job has ended in a way that retains the checkpoints it has.
async fn keeps_checkpoints(handle: &Handle, job: JobId) -> bool {
    let look = move |state: &ClusterState| {
        let record = state.job(job)?;
        let is_retained = match record.state() {
            JobState::Finished => false,
            JobState::Canceled => {
                record.spec().settings.checkpoints.retention == CheckpointRetention::RetainOnCancellation
                    || record.is_unrecovered()
            }
            _ => true,
        };
        Some(is_retained && record.checkpoints().retained().len() > 0)
    };
    // If in doubt, delete nothing.
    handle.read("checkpoints", look).await.map_or(true, |kept| kept == Some(true))
}

/// Forwards the worker's reports to the coordinator.
async fn forward(mut inbox: mpsc::Receiver<ToCoordinator>, handle: Handle) {
    while let Some(message) = inbox.recv().await {
        if handle.worker_message(message).await.is_err() {
            break;
        }
    }
}

async fn drive(
    handle: &Handle,
    worker: &WorkerHandle,
    job: JobId,
    program: &Arc<Program>,
    spec: JobSpec,
    options: &EmbeddedOptions,
    control: &JobControl,
    started: Instant,
) -> Result<JobResult> {
    let metrics = worker.add_program(job, program.clone());
    let graph = &program.graph;
    // Install handlers before the first task runs: the job's output may prompt a Ctrl-C.
    let interrupts = options.cancel_on_ctrl_c.then(Interrupts::listen).transpose()?;
    handle.submit(job, spec).await.map_err(|error| error.into_error())?;
    control.note(job);
    let outcome =
        wait(handle, job, program, &metrics, options, control.or_interrupted(interrupts.as_ref())).await?;
    match if control.is_satisfied() { JobOutcome::Finished } else { outcome } {
        JobOutcome::Finished => {
            let result = JobResult {
                job,
                name: graph.name.clone(),
                runtime: started.elapsed(),
                vertices: metrics.summary(graph),
                finished: true,
            };
            if options.show_progress {
                eprintln!("{result}");
            }
            Ok(result)
        }
        JobOutcome::Canceled => {
            if options.show_progress
                && options.settings.checkpoints.retention == CheckpointRetention::RetainOnCancellation
                && let Some(folder) = newest_snapshot(handle, job).await
            {
                eprintln!("{}", restarts::advice(&folder));
            }
            Err(Error::new(ErrorKind::Cancelled, format!("job '{}' was cancelled", graph.name)))
        }
        JobOutcome::Failed(failure) => {
            // If the snapshot itself caused the failure, the error already suggests another.
            if options.show_progress
                && failure.kind() != ErrorKind::Snapshot
                && let Some(folder) = newest_snapshot(handle, job).await
            {
                eprintln!("{}", restarts::advice(&folder));
            }
            Err(failure.to_error().at(format!("job '{}' failed", graph.name)))
        }
    }
}

async fn wait(
    handle: &Handle,
    job: JobId,
    program: &Arc<Program>,
    metrics: &JobMetrics,
    options: &EmbeddedOptions,
    interrupted: impl Future<Output = bool>,
) -> Result<JobOutcome> {
    let name = &program.graph.name;
    let mut progress = Progress::start_beside(&program.graph, options.show_progress);
    let mut tick = tokio::time::interval(progress::INTERVAL);
    let mut ended = std::pin::pin!(handle.wait(job));
    let mut interrupted = std::pin::pin!(interrupted);
    let mut cancelled = false;
    let mut restarts = Restarts::default();
    let notices = Listener::new();
    let say_notices = |progress: &Progress| notices.take().iter().for_each(|notice| progress.warn(notice));
    let outcome = loop {
        tokio::select! {
            outcome = &mut ended => break outcome.map_err(|error| error.into_error()),
            _ = tick.tick() => {
                progress.update(&program.graph, metrics);
                say_notices(&progress);
                say_what_went_wrong(handle, job, &mut restarts, &progress).await;
            }
            is_ctrl_c = &mut interrupted, if !cancelled => {
                cancelled = true;
                if is_ctrl_c { progress.say(&format!("cancelling job '{name}'; a second Ctrl-C ends the program at once")); }
                match handle.cancel(job).await {
                    // The outcome is on its way.
                    Ok(()) | Err(CoordinatorError::JobEnded { .. }) => {}
                    Err(error) => break Err(error.into_error()),
                }
            }
        }
    };
    say_what_went_wrong(handle, job, &mut restarts, &progress).await;
    say_notices(&progress);
    progress.finish();
    outcome
}

/// Reports each restart once, with its cause and restore point.
async fn say_what_went_wrong(handle: &Handle, job: JobId, restarts: &mut Restarts, progress: &Progress) {
    let look = move |state: &ClusterState| {
        let record = state.job(job)?;
        let restarted = record.exceptions().latest().filter(|exception| exception.restarted);
        let failure =
            |one: &JobException| Failure { at_ms: one.at_ms, message: one.cause.to_error().to_string() };
        let failures: Vec<Failure> = restarted.map(failure).collect();
        let counts = record.counts();
        let is_deployed = counts.of(TaskState::Created) + counts.of(TaskState::Scheduled) == 0;
        let is_down = !matches!(record.state(), JobState::Created | JobState::Running | JobState::Finished);
        let goes_on = is_deployed && !is_down;
        let restored = record.checkpoints().restored().map(|restored| Restored {
            checkpoint: restored.from.checkpoint,
            folder: restored.from.folder.clone(),
            at_ms: restored.at_ms,
        });
        Some((failures, goes_on, restored))
    };
    // Nothing to report if the cluster has shut down.
    let Ok(Some((failures, goes_on, restored))) = handle.read("failures", look).await else { return };
    // Also for a quiet job, which could otherwise restart for ever without a word.
    restarts.failed(failures).iter().for_each(|line| progress.warn(line));
    if goes_on && let Some(line) = restarts.goes_on(restored) {
        progress.warn(&line);
    }
}

/// The snapshot that a failed job can be restarted from.
async fn newest_snapshot(handle: &Handle, job: JobId) -> Option<String> {
    let look = move |state: &ClusterState| {
        let checkpoints = state.job(job)?.checkpoints();
        let known = checkpoints.retained().chain(checkpoints.savepoints());
        known.max_by_key(|one| one.id).map(|one| one.folder.clone())
    };
    let folder = handle.read("snapshots", look).await.ok()??;
    let is_there = Storage::open(&folder).is_ok_and(|place| place.exists(MANIFEST_FILE).unwrap_or(false));
    is_there.then_some(folder)
}

#[cfg(test)]
mod tests {
    use flott_connectors::collect::Collected;
    use flott_connectors::{Connectors, SinkConnectors};
    use flott_dataflow::api::StreamEnv;

    use super::*;

    #[test]
    fn vertices_may_have_another_parallelism_than_the_program_says() {
        let env = StreamEnv::new();
        env.set_parallelism(2);
        let (numbers, sums) = (env.sequence(1, 10_000), Collected::new());
        numbers
            .map(|number| (number % 10, 1u64))
            .key_by_ref(|(digit, _)| digit)
            .sum(|(_, count)| count)
            .collect_into(&sums);
        let program = env.compile("job").unwrap();
        let wanted: Vec<u32> = (0..program.graph.vertices.len() as u32).map(|at| 3 - at % 3).collect();
        let parallelism = program.graph.vertices.iter().map(|vertex| vertex.id).zip(wanted.iter().copied());
        let cluster =
            EmbeddedCluster::new(EmbeddedOptions::default()).with_parallelism(parallelism.collect());
        let result = cluster.run(program).unwrap();
        let tasks: Vec<u32> = result.vertices.iter().map(|vertex| vertex.tasks as u32).collect();
        assert!(tasks == wanted && tasks.len() > 1, "{tasks:?}");
        let sums = sums.take();
        assert_eq!(sums.len(), 10_000);
        assert_eq!(sums.iter().filter(|(_, count)| *count == 1_000).count(), 10);
    }
}
