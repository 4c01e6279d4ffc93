//! The coordinator process: journal, service, programs and control port, assembled from a configuration.
//!
//! Callers: the `flott` binary and end-to-end tests. Not allowed here: anything that a component could do
//! itself. The caller starts the REST API separately, using [`Process::rest_services`].

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use flott_schema::config::options::WorkerLauncher;
use flott_schema::config::{Configuration, options};
use flott_schema::error::{Error, Result};
use flott_schema::security::Token;
use flott_security::{Files, Tls};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::copies::{Copies, Fence};
use crate::data_directory::{DataDirectory, note_address};
use crate::journal::raft::{Group, JournalError, PeerOptions, RaftJournal, RaftOptions, connect_peers};
use crate::launch::{self, DemandPolicy, Launcher};
use crate::programs::{Library, ProgramError, Programs};
use crate::rest;
use crate::rpc::{self, RpcHandle, RpcLink};
use crate::scaling::Driver;
use crate::service::{self, Coordinator, Handle};

/// Timeout for connecting to another coordinator.
const CONNECT_TIMEOUT_MS: u64 = 1_000;

/// How long storage may delay shutdown.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// A coordinator that runs in this process, on threads of its own.
#[derive(Debug)]
pub struct Process {
    handle: Handle,
    rpc: RpcHandle,
    library: Library,
    group: Group,
    rest_address: Arc<OnceLock<String>>,
    copies: Option<Copies>,
    fence: Fence,
    ended: watch::Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

/// The launcher and policy for on-demand workers.
struct OnDemand {
    launcher: Box<dyn Launcher>,
    policy: DemandPolicy,
}

/// The configured launcher.
fn launcher_of(configuration: &Configuration) -> Result<Option<Box<dyn Launcher>>> {
    match configuration.get(&options::COORDINATOR_LAUNCHER)? {
        WorkerLauncher::None => Ok(None),
        WorkerLauncher::Local if configuration.get(&options::COORDINATOR_MEMBERS)?.len() > 1 => {
            Err(Error::configuration("LOCAL is for a single coordinator: in a group its workers would run on the current leader's host")
                .with_remedy("start them with scripts/start-cluster.sh")
            .at(options::COORDINATOR_LAUNCHER.key()))
        }
        #[cfg(not(target_os = "linux"))]
WorkerLauncher::Local => Err(Error::configuration("workers run on Linux only")),
#[cfg(target_os = "linux")]
WorkerLauncher::Local => {
            let program = std::env::current_exe().map_err(|error| Error::io("the flott program", error))?;
            Ok(Some(Box::new(launch::LocalLauncher::new(configuration, program)?)))
        }
        WorkerLauncher::Kubernetes => Err(Error::configuration(
            "KUBERNETES is for `flott coordinator` in a pod, without --join: see deploy/kubernetes/session.yaml",
        )
        .at(options::COORDINATOR_LAUNCHER.key())),
    }
}

/// The components that the service thread started.
struct Begun {
    handle: Handle,
    rpc: RpcHandle,
    library: Library,
    group: Group,
}

impl Process {
    /// Starts a coordinator. `token` is the secret that `configuration` names. Returns once the control port
    /// is open; a group elects its leader afterwards.
    pub fn start(configuration: &Configuration, token: Token) -> Result<Self> {
        Process::start_with(configuration, token, launcher_of(configuration)?)
    }

    /// Like `start`, but with a new directory the coordinator waits to be added to a group instead of forming
    /// one.
    pub fn join(configuration: &Configuration, token: Token) -> Result<Self> {
        Self::start_as(configuration, token, launcher_of(configuration)?, true)
    }

    /// Like `start`, with a launcher that overrides `coordinator.launcher`. `None` disables on-demand
    /// workers.
    pub fn start_with(
        configuration: &Configuration,
        token: Token,
        launcher: Option<Box<dyn Launcher>>,
    ) -> Result<Self> {
        Self::start_as(configuration, token, launcher, false)
    }

    fn start_as(
        configuration: &Configuration,
        token: Token,
        launcher: Option<Box<dyn Launcher>>,
        joins: bool,
    ) -> Result<Self> {
        let policy = launch::policy_of(configuration)?;
        let workers = launcher.map(|launcher| OnDemand { launcher, policy });
        if joins && workers.is_some() {
            return Err(Error::configuration(format!(
                "a coordinator that joins a group starts no workers: leave out {}, and start them with scripts/start-cluster.sh",
                options::COORDINATOR_LAUNCHER.key()
            )));
        }
        let data = DataDirectory::of(configuration, joins)?;
        let raft = RaftOptions {
            is_joining: joins,
            is_temporary: matches!(data, DataDirectory::Temporary(_)),
            has_launcher: workers.as_ref().is_some_and(|workers| !workers.launcher.serves_groups()),
            ..RaftOptions::from_configuration(configuration, data.path())?
        };
        let copies = raft.copies.clone();
        copies.iter().for_each(Copies::create_private);
        let fence = Fence::of(copies.clone());
        let service = service::CoordinatorOptions {
            checkpoint_directory: match &copies {
                Some(copies) => copies.checkpoints(),
                None => path_of_checkpoints(data.path())?,
            },
            fence: fence.clone(),
            ..service::CoordinatorOptions::from_configuration(configuration)?
        };
        let mut port = rpc::RpcOptions::from_configuration(configuration, token.clone())?;
        let tls = Files::internal(configuration)?.map(Tls::internal).transpose()?;
        port.tls = tls.clone();
        if raft.members.len() > 1 {
            // Peers know this coordinator by one address only.
            port.ports.truncate(1);
        }
        let host_timeout = Duration::from_millis(port.host_timeout_ms);
        let programs_max = configuration.get(&options::COORDINATOR_PROGRAMS_MAX_SIZE)?.bytes();
        let programs_total = configuration.get(&options::COORDINATOR_PROGRAMS_TOTAL_SIZE)?.bytes();
        let rest_address = Arc::new(OnceLock::new());
        let peers = PeerOptions {
            token,
            tls,
            rest_address: rest_address.clone(),
            connect_timeout_ms: CONNECT_TIMEOUT_MS,
            // Wait at most two elections for a leader.
            silence_max_ms: raft.election_timeout_ms.saturating_mul(4).max(CONNECT_TIMEOUT_MS),
        };

        let failed = |error: io::Error| Error::io("the threads of the coordinator", error);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let (begun, outcome) = oneshot::channel();
        let (ending, ended) = watch::channel(());
        let (kept, keeping) = (copies.clone(), fence.clone());
        let has_copies = copies.is_some();
        let (configuration, launcher) =
            (configuration.flattened(), workers.as_ref().map(|workers| workers.policy));
        let body = move || {
            let _ending = ending;
            runtime.block_on(async {
                match begin(raft, service, port, peers, data.path(), programs_max, workers).await {
                    Ok((coordinator, parts)) => {
                        let rpc = parts.rpc.clone();
                        let files = parts.library.files().clone();
                        if let Some(copies) = kept {
                            let (handle, group) = (parts.handle.clone(), parts.group.clone());
                            tokio::spawn(copies.keep(keeping, handle, group, files.clone()));
                        }
                        tokio::spawn(files.keep_swept(parts.handle.clone(), programs_total));
                        let (handle, group, stats) =
                            (parts.handle.clone(), parts.group.clone(), Arc::new(rpc.stats()));
                        tokio::spawn(rpc::hosts::watch_absent(
                            parts.handle.clone(),
                            rpc.stats(),
                            host_timeout,
                        ));
                        tokio::spawn(Driver { handle, stats, group, configuration, launcher }.run());
                        let _ = begun.send(Ok(parts));
                        coordinator.run().await;
                        rpc.stop();
                        rpc.ended().await;
                    }
                    Err(error) => drop(begun.send(Err(error))),
                }
            });
            // A temporary directory is removed last. Do not wait for unresponsive storage.
            if has_copies {
                runtime.shutdown_timeout(STORAGE_TIMEOUT)
            } else {
                drop(runtime)
            }
            drop(data);
        };
        let thread =
            std::thread::Builder::new().name("flott-coordinator".into()).spawn(body).map_err(failed)?;
        let begun = outcome.blocking_recv();
        let begun = begun.map_err(|_| Error::internal("the coordinator's thread ended while it started"));
        let Begun { handle, rpc, library, group } = match begun.flatten() {
            Ok(begun) => begun,
            Err(error) => {
                // The thread exits on its own and removes a temporary directory.
                let _ = thread.join();
                return Err(error);
            }
        };
        Ok(Process { handle, rpc, library, group, rest_address, copies, fence, ended, thread: Some(thread) })
    }

    /// The service.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// The control port, which also holds worker statistics and queries workers.
    pub fn rpc(&self) -> &RpcHandle {
        &self.rpc
    }

    /// The stored programs.
    pub fn library(&self) -> &Library {
        &self.library
    }

    /// The group of coordinators that this one belongs to.
    pub fn group(&self) -> &Group {
        &self.group
    }

    /// The services behind this coordinator's REST API. `stop_cluster` ends the cluster's processes.
    pub fn rest_services(&self, stop_cluster: Arc<dyn Fn() + Send + Sync>) -> rest::Services {
        let stats = Arc::new(self.rpc.stats());
        let workers = Arc::new(self.rpc.clone());
        let programs = self.library.files().clone();
        let services = rest::Services::new(self.handle.clone(), stats, workers);
        let rpc = self.rpc.clone();
        let callers_refused = Arc::new(move || rpc.refused());
        let group = Some(self.group.clone());
        rest::Services { programs: Some(programs), group, stop_cluster, callers_refused, ..services }
    }

    /// Sets the `host:port` of this coordinator's REST API, so that peers can refer clients to it. Can be set
    /// once.
    pub fn set_rest_address(&self, address: String) {
        // The first value wins.
        let _ = self.rest_address.set(address);
    }

    /// Waits until the coordinator has stopped, on request ([`Handle::stop`]) or because its log is broken.
    pub async fn ended(&self) {
        // Nothing is ever sent; the sender is dropped with the thread.
        let _ = self.ended.clone().changed().await;
    }

    /// Stops the coordinator, but not the jobs, and waits until its log is closed. Workers that it started on
    /// its own host stop too.
    pub async fn stop(self) {
        let lives = self.ended.has_changed().is_ok();
        if lives && self.handle.role().term().is_some() {
            // A successor must see everything that was acknowledged.
            self.fence.copied(self.group.own().applied, STORAGE_TIMEOUT).await;
        }
        let _ = self.handle.stop().await;
        self.wait_for_thread().await;
    }

    /// Stops the coordinator and all on-demand workers, and waits. Returns whether the cluster has ended:
    /// other group members keep running, as does a coordinator that has replaced this one.
    pub async fn stop_cluster(self) -> bool {
        let is_alone = self.group.own().members.len() <= 1;
        let _ = self.handle.stop_cluster().await;
        let (copies, fence) = (self.copies.clone(), self.fence.clone());
        self.wait_for_thread().await;
        let Some(copies) = copies else { return true };
        if !is_alone {
            return false;
        }
        let removing = tokio::task::spawn_blocking(move || match fence.is_passed()? {
            true => Ok(false),
            false => copies.remove().map(|()| true),
        });
        match timeout(STORAGE_TIMEOUT, removing).await {
            Ok(Ok(Ok(is_over))) => is_over,
            outcome => {
                tracing::warn!(?outcome, "the copy of the cluster's metadata stays in the storage");
                false
            }
        }
    }

    async fn wait_for_thread(mut self) {
        self.ended().await;
        if let Some(thread) = self.thread.take() {
            let _ = tokio::task::spawn_blocking(move || thread.join()).await;
        }
    }
}

/// The default checkpoint folder, in the coordinator's data directory. Works on a single host; workers on
/// other hosts cannot reach it.
fn path_of_checkpoints(data: &Path) -> Result<String> {
    let path = std::path::absolute(data.join("checkpoints"));
    let path = path.map_err(|error| Error::io(data.display().to_string(), error))?;
    Ok(path.display().to_string())
}

async fn begin(
    raft: RaftOptions,
    service: service::CoordinatorOptions,
    mut port: rpc::RpcOptions,
    peers: PeerOptions,
    data: &Path,
    programs_max: u64,
    workers: Option<OnDemand>,
) -> Result<(Coordinator<RpcLink, RaftJournal>, Begun)> {
    let network =
        connect_peers(peers).map_err(|error| Error::io("the thread that calls coordinators", error))?;
    let host = raft.address.rsplit_once(':').map(|(host, _)| host.to_string()).unwrap_or_default();
    let copies = raft.copies.clone();
    // The journal's lock keeps a second coordinator out of the directory before anything there is touched.
    let (journal, member) =
        RaftJournal::start(raft, network.clone()).await.map_err(JournalError::into_error)?;
    let program_peers = journal.program_peers(&network).with_copies(copies);
    let programs = Programs::open(data.join("programs"), programs_max, program_peers);
    let programs = programs.map_err(ProgramError::into_error)?;
    let member = member.with_programs(programs.clone());
    let group = member.group().clone();
    port.coordinators = Some(journal.roster());
    let link = RpcLink::new();
    let (coordinator, handle) = Coordinator::with_journal(service, link.clone(), journal);
    let parts = rpc::Parts {
        handle: handle.clone(),
        link,
        programs: Arc::new(programs.clone()),
        peer: Some(Box::new(move || member.peer())),
    };
    let rpc = rpc::start(port, parts)?;
    let control_address = format!("{host}:{}", rpc.address().port());
    note_address(data, &control_address);
    group.set_address(control_address.clone());
    let coordinator = match workers {
        Some(OnDemand { launcher, policy }) => coordinator.with_launcher(launcher, policy, control_address),
        None => coordinator,
    };
    Ok((coordinator, Begun { library: Library::new(programs, handle.clone()), handle, rpc, group }))
}

#[cfg(test)]
mod tests {
    use flott_schema::error::ErrorKind;
    use flott_schema::ids::JobId;
    use flott_schema::job::{JobSpec, ProgramDigest, ProgramRef};

    use super::*;
    use crate::machine::tests::graph::streaming;
    use crate::programs::shed;

    const DEADLINE: Duration = Duration::from_secs(30);

    fn configuration(pairs: &[&str]) -> Configuration {
        let mut all = vec!["coordinator.port=0"];
        all.extend(pairs);
        Configuration::from_pairs(all).unwrap()
    }

    async fn start(pairs: &[&str]) -> Result<Process> {
        let configuration = configuration(pairs);
        let starting = move || Process::start(&configuration, Token::none());
        tokio::task::spawn_blocking(starting).await.unwrap()
    }

    async fn lead(process: &Process) {
        let mut roles = process.handle().watch_role();
        timeout(DEADLINE, roles.wait_for(|role| role.term().is_some())).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_coordinator_with_a_directory_finds_its_jobs_and_programs_again() {
        let directory = tempfile::tempdir().unwrap();
        let data = format!("coordinator.data-dir={}", directory.path().display());
        let process = start(&[&data]).await.unwrap();
        lead(&process).await;
        let mut upload = process.library().upload().unwrap();
        upload.write(b"a program").unwrap();
        let stored = process.library().add(upload, "job".into(), None).await.unwrap();
        let graph = streaming("job", &[("source", 1)], &[]);
        let program = ProgramRef {
            digest: stored.digest,
            name: "job".into(),
            arguments: Vec::new(),
            execution: 0,
            configuration: Vec::new(),
        };
        let spec = JobSpec { program: Some(program.clone()), ..JobSpec::embedded(graph.clone()) };
        process.handle().submit(JobId(1), spec).await.unwrap();
        process.stop().await;

        let process = start(&[&data]).await.unwrap();
        lead(&process).await;
        assert!(process.handle().status(JobId(1)).await.is_ok());
        assert!(process.library().files().contains(stored.digest));
        let needed = process.library().remove(stored.digest).await.unwrap_err();
        assert!(needed.to_string().contains("is needed by job"), "{needed}");
        let mut upload = process.library().upload().unwrap();
        upload.write(b"another").unwrap();
        let other = process.library().add(upload, "other".into(), None).await.unwrap().digest;
        let listed =
            |digest| process.handle().read("programs", move |it| it.programs().contains_key(&digest));
        timeout(DEADLINE, async {
            // Over budget, the program that no job needs is evicted once any time has passed.
            while listed(other).await.unwrap() {
                shed(process.handle(), 0, Duration::ZERO).await.unwrap();
            }
        })
        .await
        .unwrap();
        assert!(listed(stored.digest).await.unwrap());
        process.handle().cancel(JobId(1)).await.unwrap();
        assert!(process.library().remove(stored.digest).await.unwrap());
        assert!(!process.library().remove(stored.digest).await.unwrap());
        let spec = JobSpec { program: Some(program), ..JobSpec::embedded(graph) };
        let unknown = process.handle().submit(JobId(2), spec).await.unwrap_err();
        assert!(unknown.to_string().contains("upload it first"), "{unknown}");
        process.stop().await;
    }

    #[tokio::test]
    async fn a_coordinator_without_a_directory_leaves_nothing_behind() {
        let process = start(&[]).await.unwrap();
        lead(&process).await;
        let folder = process.library().files().path(ProgramDigest([0; 32]));
        let data = folder.parent().unwrap().parent().unwrap().to_path_buf();
        assert!(data.join("log").is_dir());
        process.stop().await;
        assert!(!data.exists());
    }

    #[tokio::test]
    async fn a_group_without_directories_or_without_this_coordinator_is_refused() {
        let members = "coordinator.members=[a:1, b:1, c:1]";
        let error = start(&[members]).await.unwrap_err();
        assert!(error.to_string().contains("set coordinator.data-dir"), "{error}");
        let directory = tempfile::tempdir().unwrap();
        let data = format!("coordinator.data-dir={}", directory.path().display());
        let error = start(&[members, &data]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert!(error.to_string().contains("which is not one of them"), "{error}");
    }
}
