//! The supervisor loop: feeds orders and events to the state machine, and executes its actions.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use flott_schema::control::{Order, ToCoordinator, ToWorker};
use flott_schema::error::ErrorKind;
use flott_schema::job::ProgramRef;
use flott_schema::security::Token;
use flott_schema::{Error, Result};
use flott_security::Tls;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, spawn_blocking, spawn_local};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout_at};

use crate::executor::environment::{Environment, RuntimeOptions, VARIABLE};
use crate::rotate::Rotation;
use crate::supervisor::child::{self, Process, Start, describe};
use crate::supervisor::clients::Clients;
use crate::supervisor::control_socket;
use crate::supervisor::data_port::{self, DataPort};
use crate::supervisor::limits::{ExecutorLimit, Limits};
use crate::supervisor::links::{Known, Links};
use crate::supervisor::logs::new_log;
use crate::supervisor::machine::{Action, Deadlines, Event, ExecutorNumber, Machine};
use crate::supervisor::old_logs::remove_old;
use crate::supervisor::program_cache::{ProgramCache, ProgramSource};
use crate::supervisor::state_folders::StateFolders;
use crate::supervisor::statistics::{Statistics, usage};
use flott_runtime::leftovers;

/// Capacity of the event queue.
const EVENTS_MAX: usize = 1024;
/// Name prefix of a worker's own folder.
const FOLDER_PREFIX: &str = "flott-worker-";
/// The sockets of executors.
const CONTROL: &str = "control";
const DATA: &str = "data";
/// Maximum length of a socket path in bytes.
const SOCKET_PATH_MAX: usize = 107;
/// How often process resource usage is sampled.
const USAGE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a stopping worker waits for its executors after killing them.
const LAST_END: Duration = Duration::from_secs(3);

/// Settings of a supervisor.
#[derive(Clone, Debug)]
pub struct SupervisorOptions {
    /// Settings for the executors' task runtimes.
    pub runtime: RuntimeOptions,
    /// Executor memory limit per slot; 0 for unlimited.
    pub slot_memory_bytes: u64,
    /// Folder of the executors' log files.
    pub logs: PathBuf,
    /// Log rotation settings.
    pub rotation: Rotation,
    /// How many jobs, and how many clients, keep their log files.
    pub jobs_logged_max: usize,
    /// Folder of the programs.
    pub programs: PathBuf,
    /// Maximum total size of unused programs.
    pub programs_bytes_max: u64,
    /// How long a program fetch waits for a coordinator to resume from.
    pub program_patience_ms: u64,
    /// The shared secret of the cluster.
    pub token: Token,
    /// TLS configuration for connections between executors.
    pub tls: Option<Tls>,
    /// The TLS variables with which client programs call the REST API.
    pub rest_variables: Vec<(String, String)>,
    /// Executor timeouts.
    pub deadlines: Deadlines,
}

/// The former name of [`SupervisorOptions`].
#[deprecated = "use `SupervisorOptions`"]
pub type Options = SupervisorOptions;

/// The service. It has to run on a thread that lives as long as the process, in a `LocalSet`.
pub struct Supervisor {
    inner: Rc<SupervisorShared>,
    events: mpsc::Receiver<Event>,
    executors: HashMap<ExecutorNumber, Supervised>,
    /// Reports waiting for space in the queue to the coordinator.
    reports: Vec<ToCoordinator>,
    last_term: u64,
    state_folders: StateFolders,
    listeners: Vec<JoinHandle<()>>,
}

/// State shared by the service's tasks.
struct SupervisorShared {
    options: SupervisorOptions,
    machine: Rc<RefCell<Machine>>,
    links: Rc<Links>,
    programs: Rc<ProgramCache>,
    source: Rc<dyn ProgramSource>,
    limits: Limits,
    /// The state memory of a slot, for jobs that set none.
    slot_state_bytes: std::cell::Cell<Option<u64>>,
    sizes: RefCell<BTreeMap<ExecutorNumber, Size>>,
    /// Deleted with the service.
    folder: OwnFolder,
    /// The socket folder: `folder`, or a separate one with a shorter path.
    sockets: PathBuf,
    _aside: Option<OwnFolder>,
}

/// A folder, and the lock that shows other workers that it is in use.
type OwnFolder = (tempfile::TempDir, leftovers::FolderLock);

/// Creates a folder that only the owner can enter, which protects the sockets.
fn own_folder(parent: &Path) -> Result<OwnFolder> {
    let folder = tempfile::Builder::new().prefix(FOLDER_PREFIX).tempdir_in(parent);
    let folder = folder.map_err(|error| Error::io(parent.display(), error))?;
    let held = leftovers::hold(folder.path())?;
    Ok((folder, held))
}

/// An executor's slot count and memory limit.
struct Size {
    slots: u32,
    limit: Option<ExecutorLimit>,
    process: Option<Rc<Process>>,
}

/// An executor that is still tracked.
struct Supervised {
    /// Aborts the start if the process is not running yet.
    give_up: Option<oneshot::Sender<()>>,
    fate: Rc<KillSwitch>,
    timers: Vec<JoinHandle<()>>,
}

/// Whether an executor should be killed, and the handle to do so.
#[derive(Default)]
struct KillSwitch {
    killed: Cell<bool>,
    process: RefCell<Option<Rc<Process>>>,
}

impl KillSwitch {
    fn kill(&self) {
        self.killed.set(true);
        if let Some(process) = &*self.process.borrow() {
            process.kill();
        }
    }

    /// Records the started process, and kills it if that was already requested.
    fn runs(&self, process: Rc<Process>) {
        if self.killed.get() {
            process.kill();
        }
        *self.process.borrow_mut() = Some(process);
    }
}

impl Supervisor {
    /// Tells later executors how much state memory each of their slots has, unless their job sets that.
    pub(super) fn set_slot_state_bytes(&self, bytes: Option<u64>) {
        self.inner.slot_state_bytes.set(bytes);
    }

    /// A supervisor whose executors can be reached at `data_port`. Must be called inside a `LocalSet`.
    pub fn start(
        options: SupervisorOptions,
        source: Rc<dyn ProgramSource>,
        data_port: TcpListener,
        statistics: Statistics,
    ) -> Result<Self> {
        for folder in [&options.logs, &options.runtime.scratch] {
            std::fs::create_dir_all(folder).map_err(|error| Error::io(folder.display(), error))?;
        }
        let scratch = &options.runtime.scratch;
        leftovers::sweep(scratch, FOLDER_PREFIX);
        let folder = own_folder(scratch)?;
        let aside = match folder.0.path().join(CONTROL).as_os_str().len() > SOCKET_PATH_MAX {
            true => {
                let short = std::env::temp_dir();
                leftovers::sweep(&short, FOLDER_PREFIX);
                Some(own_folder(&short)?)
            }
            false => None,
        };
        let sockets = aside.as_ref().map_or(folder.0.path(), |aside| aside.0.path()).to_path_buf();
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let links = Links::new(
            sender,
            options.token.clone(),
            statistics,
            Duration::from_millis(options.deadlines.silence_ms),
        );
        let machine = Rc::new(RefCell::new(Machine::new(options.deadlines)));
        let control = control_socket::listen(&sockets.join(CONTROL))?;
        let data = control_socket::listen(&sockets.join(DATA))?;
        let port = DataPort::new(links.clone(), machine.clone(), options.tls.clone());
        let listeners = vec![
            spawn_local(control_socket::serve(control, links.clone())),
            spawn_local(data_port::serve_executors(data, links.clone())),
            spawn_local(port.serve(data_port)),
        ];
        let inner = SupervisorShared {
            slot_state_bytes: None.into(),
            programs: ProgramCache::open(
                options.programs.clone(),
                options.programs_bytes_max,
                Duration::from_millis(options.program_patience_ms),
            )?,
            limits: Limits::detect(options.slot_memory_bytes),
            options,
            machine,
            links,
            source,
            sizes: RefCell::default(),
            folder,
            sockets,
            _aside: aside,
        };
        Ok(Supervisor {
            inner: Rc::new(inner),
            events,
            executors: HashMap::new(),
            reports: Vec::new(),
            last_term: 0,
            state_folders: StateFolders::default(),
            listeners,
        })
    }

    pub(super) fn links(&self) -> Rc<Links> {
        self.inner.links.clone()
    }

    /// Returns the runner for client programs.
    pub fn clients(&self) -> Clients {
        let SupervisorOptions { logs, rotation, jobs_logged_max, token, rest_variables, .. } =
            &self.inner.options;
        Clients {
            programs: self.inner.programs.clone(),
            source: self.inner.source.clone(),
            folder: self.inner.folder.0.path().to_path_buf(),
            logs: logs.clone(),
            rotation: *rotation,
            jobs_logged_max: *jobs_logged_max,
            token: token.clone(),
            rest: rest_variables.clone(),
        }
    }

    /// Executes orders until `orders` closes, then ends all executors and waits for them.
    pub async fn run(mut self, mut orders: mpsc::Receiver<Order>, reports: mpsc::Sender<Vec<ToCoordinator>>) {
        let mut usage_tick = interval(USAGE_INTERVAL);
        usage_tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                order = orders.recv() => match order {
                    Some(Order { term, message }) => {
                        self.last_term = self.last_term.max(term);
                        self.note_job(&message);
                        self.state_folders.note(&message, &self.inner.sockets, Instant::now());
                        self.apply(Event::Order(message));
                    }
                    None => break,
                },
                Some(event) = self.events.recv() => self.apply(event),
                room = reports.reserve(), if !self.reports.is_empty() => match room {
                    Ok(room) => room.send(std::mem::take(&mut self.reports)),
                    // The receiver is gone; the orders will end too.
                    Err(_) => self.reports.clear(),
                },
                _ = usage_tick.tick() => {
                    self.look_up_usage();
                    self.state_folders.sweep(|job| self.inner.machine.borrow().has_executor(job), Instant::now());
                }
            }
        }
        self.end().await;
    }

    async fn end(mut self) {
        self.apply(Event::EndAll);
        let deadline = Instant::now() + Duration::from_millis(self.inner.options.deadlines.end_ms) + LAST_END;
        while self.inner.machine.borrow().executors() > 0 {
            match timeout_at(deadline, self.events.recv()).await {
                Ok(Some(event)) => self.apply(event),
                _ => {
                    tracing::warn!("killed executors have not exited; they are blocked in the kernel");
                    break;
                }
            }
        }
        self.state_folders.close();
        self.listeners.iter().for_each(JoinHandle::abort);
    }

    fn note_job(&self, order: &ToWorker) {
        let statistics = &self.inner.links.statistics;
        match order {
            ToWorker::Deploy { job, spec, .. } => statistics.note_job(*job, spec.graph.clone()),
            ToWorker::Release { job } => statistics.forget_job(*job),
            ToWorker::Prepare(_)
            | ToWorker::Cancel { .. }
            | ToWorker::Checkpoint(_)
            | ToWorker::CheckpointEnded { .. } => {}
        }
    }

    fn look_up_usage(&self) {
        let links = &self.inner.links;
        let (usage, executors) = usage(&links.processes());
        let slots_used = self.inner.sizes.borrow().values().map(|size| size.slots).sum();
        links.statistics.set_usage(usage, executors, slots_used);
    }

    fn apply(&mut self, event: Event) {
        tracing::debug!(?event, "supervisor");
        let actions = self.inner.machine.borrow_mut().apply(event);
        actions.into_iter().for_each(|action| self.perform(action));
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Start { executor, job, worker, program, slots } => {
                let (give_up, given_up) = oneshot::channel();
                let fate = Rc::<KillSwitch>::default();
                let held = Supervised { give_up: Some(give_up), fate: fate.clone(), timers: Vec::new() };
                self.executors.insert(executor, held);
                let size = Size { slots, limit: None, process: None };
                self.inner.sizes.borrow_mut().insert(executor, size);
                let known = Known { executor, job, worker };
                spawn_local(self.inner.clone().execute(known, program, given_up, fate));
            }
            Action::Resize(executor, slots) => self.inner.resize(executor, slots),
            Action::Send(executor, message) => {
                let order = Order { term: self.last_term, message };
                if !self.inner.links.order(executor, order) {
                    let links = self.inner.links.clone();
                    spawn_local(async move {
                        let _ = links.events.send(Event::Overloaded(executor)).await;
                    });
                }
            }
            Action::Report(report) => self.reports.push(ToCoordinator::TaskState(report)),
            Action::Snapshot(report) => self.reports.push(ToCoordinator::Snapshot(report)),
            Action::SnapshotWanted(job, attempt) => {
                self.reports.push(ToCoordinator::SnapshotWanted { job, attempt });
            }
            Action::Prefetch(report) => self.reports.push(ToCoordinator::Prefetch(report)),
            Action::SetTimer(executor, timer, after_ms) => {
                let Some(held) = self.executors.get_mut(&executor) else { return };
                let events = self.inner.links.events.clone();
                held.timers.retain(|timer| !timer.is_finished());
                held.timers.push(spawn_local(async move {
                    sleep(Duration::from_millis(after_ms)).await;
                    let _ = events.send(Event::Due(executor, timer)).await;
                }));
            }
            Action::Kill(executor) => {
                let Some(held) = self.executors.get_mut(&executor) else { return };
                held.fate.kill();
                held.give_up = None;
            }
            Action::Forget(executor) => {
                if let Some(held) = self.executors.remove(&executor) {
                    held.timers.iter().for_each(JoinHandle::abort);
                }
                self.inner.sizes.borrow_mut().remove(&executor);
                self.inner.links.forget(executor);
            }
        }
    }
}

impl SupervisorShared {
    /// Runs an executor from start to exit.
    async fn execute(
        self: Rc<Self>,
        known: Known,
        program: ProgramRef,
        given_up: oneshot::Receiver<()>,
        fate: Rc<KillSwitch>,
    ) {
        let executor = known.executor;
        let digest = program.digest;
        let fetched = tokio::select! {
            held = self.programs.acquire(digest, &*self.source) => held,
            _ = given_up => Err(Error::new(ErrorKind::Cancelled, "cancelled before its program was available")),
        };
        let started = match fetched {
            Ok(held) => self.spawn(known, &program, held.path()).await.map(|running| (running, held)),
            Err(error) => Err(error),
        };
        let (running, held) = match started {
            Ok(started) => started,
            Err(error) => {
                let text = format!("program '{}' could not be started: {error}", program.name);
                tracing::warn!(job = %known.job, "{text}");
                let event = Event::NotStarted { executor, kind: error.kind(), reason: text };
                let _ = self.links.events.send(event).await;
                return;
            }
        };
        fate.runs(running.process());
        let _ = self.links.events.send(Event::Spawned(executor)).await;
        let ended = running.ended().await;
        drop(held);
        let (logs, jobs_max) = (self.options.logs.clone(), self.options.jobs_logged_max);
        drop(spawn_blocking(move || remove_old(&logs, jobs_max)));
        let (how, details, out_of_memory) = match ended {
            Ok((status, tail)) => {
                let sizes = self.sizes.borrow();
                let limit = sizes.get(&executor).and_then(|sized| sized.limit.as_ref());
                let exceeded = limit.and_then(|limit| limit.exceeded(status.signal(), &tail));
                let mut details = Vec::from_iter(exceeded.clone());
                if !tail.is_empty() {
                    details.push(format!("the last lines of its standard error:\n{tail}"));
                }
                (describe(status), details.join("; "), exceeded.is_some())
            }
            Err(error) => (format!("ended with unknown status: {error}"), String::new(), false),
        };
        tracing::info!(job = %known.job, executor = executor.0, "executor {how}");
        let _ = self.links.events.send(Event::Exited { executor, how, details, out_of_memory }).await;
    }

    async fn spawn(
        &self,
        known: Known,
        program: &ProgramRef,
        path: &std::path::Path,
    ) -> Result<child::Running> {
        let Known { executor, job, .. } = known;
        let slots = self.sizes.borrow().get(&executor).map_or(1, |sized| sized.slots);
        let limit =
            self.limits.executor(executor.0, slots).map_err(|error| Error::io("memory limit", error))?;
        let (control, data) = (self.sockets.join(CONTROL), self.sockets.join(DATA));
        let environment = Environment::new(control, data, job, program.execution, &self.options.runtime);
        let logs = &self.options.logs;
        let log = new_log(logs, &format!("flott-executor-{job}"), executor.0);
        let log = log.map_err(|error| Error::io(logs.display(), error))?;
        let state_bytes = self.slot_state_bytes.get().map_or_else(String::new, |bytes| bytes.to_string());
        let start = Start {
            path,
            program,
            variables: &[
                (VARIABLE, &environment.to_variable()?),
                (crate::executor::SLOT_STATE_VARIABLE, &state_bytes),
            ],
            folder: &self.sockets,
            limit: &limit,
            log: &log,
            rotation: self.options.rotation,
        };
        let running = child::spawn(start).await.map_err(|error| Error::io(path.display(), error))?;
        if let Some(id) = running.process().id() {
            self.links.add_process(id as u32, known);
            tracing::info!(%job, executor = executor.0, process = id, "executor started: '{}'", program.name);
        }
        let slots_now = match self.sizes.borrow_mut().get_mut(&executor) {
            Some(sized) => {
                sized.limit = Some(limit);
                sized.process = Some(running.process());
                sized.slots
            }
            None => slots,
        };
        if slots_now != slots {
            self.resize(executor, slots_now);
        }
        Ok(running)
    }

    fn resize(&self, executor: ExecutorNumber, slots: u32) {
        let mut sizes = self.sizes.borrow_mut();
        let Some(sized) = sizes.get_mut(&executor) else { return };
        sized.slots = slots;
        let process = sized.process.as_ref().and_then(|process| process.id());
        if let Some(limit) = &mut sized.limit
            && let Err(error) = self.limits.resize(limit, slots, process)
        {
            tracing::warn!(executor = executor.0, "its memory limit could not be changed: {error}");
        }
    }
}
