//! Launches workers in YARN containers at the coordinator's request.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use flott_yarn::launch::{LOG_FOLDER, Launch};
use flott_yarn::master::{Former, Master, Report, Verdict, Worker};
use flott_yarn::messages::records::Resource;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;

use super::container::{Container, FLOTT, HANDED, environment};
use crate::internal::coordinator::launch::{Ending, KnownWorker, LaunchReport, Launcher, WorkerRequest};
use crate::schema::config::{Configuration, options};

/// Capacity of the report queue; the master thread blocks when it is full.
const REPORTS_MAX: usize = 1_024;
/// Workers that start together share their tokens: fetching them blocks the master.
const TOKENS_KEPT: Duration = Duration::from_secs(10);
/// Default worker memory.
const MEMORY_DEFAULT_MB: u64 = 1_024;

/// State shared by the coordinator's launcher and the application master. The master starts later, because it
/// must announce the REST address.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<LauncherState>>);

struct LauncherState {
    master: Option<Master>,
    /// Requests queued before the master started.
    early: Vec<ContainerRequest>,
    /// Where workers find the coordinator.
    control: String,
    verdict: Verdict,
    reports: mpsc::Sender<LaunchReport>,
}

enum ContainerRequest {
    Adopt(Vec<Former>),
    Want(Vec<Worker>),
    Drop(String),
}

/// Starts workers in containers.
pub(super) struct YarnLauncher {
    shared: Shared,
    reports: mpsc::Receiver<LaunchReport>,
    /// -1 means one per slot.
    cores: i32,
}

impl std::fmt::Debug for YarnLauncher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("YarnLauncher")
    }
}

impl YarnLauncher {
    pub(super) fn new(configuration: &Configuration) -> crate::Result<(Self, Shared)> {
        let (sender, reports) = mpsc::channel(REPORTS_MAX);
        let shared = Shared(Arc::new(Mutex::new(LauncherState {
            master: None,
            early: Vec::new(),
            control: String::new(),
            verdict: Verdict { succeeded: true, diagnostics: "the cluster was ended".into() },
            reports: sender,
        })));
        let cores = configuration.get(&options::YARN_WORKER_CORES)?;
        Ok((YarnLauncher { shared: shared.clone(), reports, cores }, shared))
    }

    fn worker(&self, request: WorkerRequest) -> Worker {
        let memory_mb = match request.size.memory_bytes {
            0 => MEMORY_DEFAULT_MB,
            bytes => bytes.div_ceil(1 << 20),
        };
        let cores = u32::try_from(self.cores).unwrap_or(request.size.slots);
        Worker {
            name: request.name,
            resource: Resource::new(u32::try_from(memory_mb).unwrap_or(u32::MAX), cores),
        }
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, LauncherState> {
        // Each update is a single step, so poisoning is harmless.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request(&self, request: ContainerRequest) {
        let mut state = self.state();
        match &state.master {
            Some(master) => tell(master, request),
            None => state.early.push(request),
        }
    }

    /// Sets the master and replays the queued requests.
    pub(super) fn set_master(&self, master: Master) {
        let mut state = self.state();
        std::mem::take(&mut state.early).into_iter().for_each(|request| tell(&master, request));
        state.master = Some(master);
    }

    /// Sets the final status to report if the application ends now.
    pub(super) fn set_verdict(&self, verdict: Verdict) {
        self.state().verdict = verdict;
    }

    /// The master's report callback. Blocks while the queue is full.
    pub(super) fn reporter(&self) -> impl FnMut(Report) + Send + 'static {
        let sender = self.state().reports.clone();
        // A coordinator that is shutting down no longer reads reports.
        move |report| drop(sender.blocking_send(translated(report)))
    }

    /// How a worker is started.
    pub(super) fn launch(&self, container: &Container) -> impl Fn(&Worker) -> Launch + Send + Sync + 'static {
        let (shared, handed) = (self.clone(), container.handed.clone());
        let secret = serde_json::to_vec(&handed).unwrap_or_default();
        let container = container.clone();
        let latest = Mutex::new(None);
        move |worker| {
            let mut latest = latest.lock().unwrap_or_else(PoisonError::into_inner);
            latest.take_if(|(_, at): &mut (_, Instant)| at.elapsed() > TOKENS_KEPT);
            let (tokens, _) = latest.get_or_insert_with(|| (container.worker_tokens(), Instant::now()));
            let control = shared.state().control.clone();
            let (host, port) = control.rsplit_once(':').unwrap_or((&control, "0"));
            Launch {
                files: [(FLOTT.into(), handed.flott.clone())].into(),
                environment: environment(&handed.user),
                // Worker names need no quoting.
                command: format!(
                    "exec ./{FLOTT} worker --yarn -D worker.id={} -D coordinator.host={host} -D coordinator.port={port} \
                     >{LOG_FOLDER}/flott-worker.out 2>&1",
                    worker.name
                ),
                tokens: tokens.clone(),
                secrets: [(HANDED.into(), secret.clone())].into(),
            }
        }
    }
}

fn tell(master: &Master, request: ContainerRequest) {
    match request {
        ContainerRequest::Adopt(former) => master.adopt(former),
        ContainerRequest::Want(workers) => master.want(workers),
        ContainerRequest::Drop(name) => master.drop_worker(&name),
    }
}

fn translated(report: Report) -> LaunchReport {
    match report {
        Report::Waiting { name, reason } => LaunchReport::Waiting { name, reason },
        Report::Started { name, container } => LaunchReport::Started { name, id: container },
        Report::Refused { name, reason, for_good } => LaunchReport::Refused { name, reason, for_good },
        Report::Lost { name, reason } => LaunchReport::Lost { name, reason },
    }
}

impl Launcher for YarnLauncher {
    fn name(&self) -> &'static str {
        "yarn"
    }

    fn lead(&mut self, control_address: &str, known: Vec<KnownWorker>) {
        self.shared.state().control = control_address.into();
        let former = |known: KnownWorker| Former { container: known.id, worker: self.worker(known.request) };
        self.shared.request(ContainerRequest::Adopt(known.into_iter().map(former).collect()));
    }

    /// There is only one coordinator, which leads until it exits.
    fn follow(&mut self) {}

    fn start(&mut self, workers: Vec<WorkerRequest>) {
        self.shared.request(ContainerRequest::Want(
            workers.into_iter().map(|request| self.worker(request)).collect(),
        ));
    }

    fn release(&mut self, name: &str) {
        self.shared.request(ContainerRequest::Drop(name.into()));
    }

    fn next(&mut self) -> BoxFuture<'_, LaunchReport> {
        let reports = &mut self.reports;
        Box::pin(async move {
            match reports.recv().await {
                Some(report) => report,
                // The state keeps a sender.
                None => std::future::pending().await,
            }
        })
    }

    fn end(mut self: Box<Self>, ending: Ending) -> BoxFuture<'static, ()> {
        let (master, verdict) = {
            let mut state = self.shared.state();
            (state.master.take(), state.verdict.clone())
        };
        // The master must not wait for a reader.
        self.reports.close();
        Box::pin(async move {
            let Some(master) = master else { return };
            let end = move || match ending {
                Ending::Cluster => master.finish(verdict),
                Ending::Coordinator => master.leave(),
            };
            let _ = tokio::task::spawn_blocking(end).await;
        })
    }
}
