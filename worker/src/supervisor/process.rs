//! A whole worker process: session with the cluster, supervisor, data port, and the signals that end it.

use std::hash::{BuildHasher, RandomState};
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flott_host::{EndSignal, EndSignals};
use flott_schema::config::{ConfigValue, Configuration, PortRanges, options};
use flott_schema::job::ProgramDigest;
use flott_schema::security::{Token, check_binding, is_loopback};
use flott_schema::stats::WorkerProfile;
use flott_schema::{Error, Result};
use flott_security::{Files, People, Tls};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::{LocalSet, spawn_local};

use crate::executor::environment::{RuntimeOptions, StorageKeys};
use crate::rotate::Rotation;
use crate::session::{self, SessionEnd, SessionHandle};
use crate::supervisor::inspect;
use crate::supervisor::lineage::Lineage;
use crate::supervisor::logs::LogFolder;
use crate::supervisor::machine::Deadlines;
use crate::supervisor::metrics_port::{self, MetricsPort};
use crate::supervisor::program_cache::{ProgramPart, ProgramSource};
use crate::supervisor::service::{Supervisor, SupervisorOptions};
use crate::supervisor::side::Side;
use crate::supervisor::statistics::{Statistics, host_memory_bytes};

/// Queue capacity for client runs and stack samples.
const CLIENTS_MAX: usize = 8;
/// Maximum coordinator ports to try.
const COORDINATOR_PORTS_MAX: usize = 16;

/// Settings of a worker process.
#[derive(Clone, Debug)]
pub struct WorkerProcess {
    /// The session with the cluster; the profile's data address is filled in when the data port is open.
    pub session: session::SessionOptions,
    /// The supervisor.
    pub supervisor: SupervisorOptions,
    /// Address on which the data port listens.
    pub bind_host: String,
    /// Candidate data ports; the first free one is used.
    pub data_ports: PortRanges,
    /// Candidate metrics ports; the first free one is used. `None` disables metrics.
    pub metrics_ports: Option<PortRanges>,
    /// Users who may read metrics, besides holders of the secret.
    pub people: Option<People>,
    /// TLS configuration of the metrics port.
    pub metrics_tls: Option<Tls>,
    /// How long the worker waits after SIGTERM for its jobs to move.
    pub drain_timeout: Duration,
}

impl WorkerProcess {
    /// Reads the settings from the configuration. Refuses to accept remote connections without a secret.
    pub fn from_configuration(configuration: &Configuration) -> Result<Self> {
        let token = Token::from_configuration(configuration, |path| std::fs::read_to_string(path))?;
        let bind_host = configuration.get(&options::WORKER_BIND_HOST)?;
        check_binding(options::WORKER_BIND_HOST.key(), &bind_host, &token)?;
        let addresses = coordinators(configuration)?;
        let slots = configuration.get(&options::WORKER_SLOTS)?;
        let slot_memory_bytes = configuration.get(&options::WORKER_SLOT_MEMORY)?.bytes();
        let directories = configuration.get(&options::TMP_DIRS)?.0;
        let scratch = match directories.first() {
            Some(first) if configuration.is_set(&options::TMP_DIRS) => PathBuf::from(first),
            _ => std::env::temp_dir(),
        };
        let host = match configuration.get(&options::WORKER_HOST)? {
            Some(host) => host,
            None if is_loopback(&bind_host) => bind_host.clone(),
            None => own_address(&addresses),
        };
        let profile = WorkerProfile {
            name: configuration.get(&options::WORKER_ID)?.unwrap_or_default(),
            host,
            slots,
            cores: std::thread::available_parallelism().map_or(1, |cores| cores.get() as u32),
            memory_bytes: host_memory_bytes(),
            slot_memory_bytes,
            version: flott_schema::CLUSTER_VERSION.into(),
            ..WorkerProfile::default()
        };
        let mut session = session::SessionOptions::new(addresses, token.clone(), profile);
        let files = Files::internal(configuration)?;
        let tls = files.clone().map(Tls::internal).transpose()?;
        session.tls = tls.clone();
        session.registration_timeout_ms = milliseconds(configuration.get(&options::REGISTRATION_TIMEOUT)?);
        let program_patience_ms = session.registration_timeout_ms;
        let runtime = RuntimeOptions {
            slots,
            channel_capacity: configuration.get(&options::WORKER_CHANNEL_CAPACITY)? as usize,
            window_bytes: u32::try_from(configuration.get(&options::WORKER_CHANNEL_BYTES)?.bytes())
                .unwrap_or(u32::MAX),
            compression: configuration.get(&options::WORKER_CHANNEL_COMPRESSION)?,
            connect_timeout_ms: milliseconds(configuration.get(&options::WORKER_CHANNEL_CONNECT_TIMEOUT)?),
            spool_memory_bytes: configuration.get(&options::WORKER_SPOOL_MEMORY)?.as_usize(),
            scratch: scratch.clone(),
            storage: StorageKeys(flott_storage::keys_of(configuration)),
            tls: files,
            snapshot_cache_bytes: Some(configuration.get(&options::WORKER_SNAPSHOT_CACHE_SIZE)?.bytes()),
        };
        let files_kept = configuration.get(&options::LOG_FILES_KEPT)?;
        let supervisor = SupervisorOptions {
            runtime,
            slot_memory_bytes,
            logs: configuration.get(&options::LOG_DIR)?.unwrap_or_else(|| "log".into()).into(),
            jobs_logged_max: configuration.get(&options::LOG_JOBS_KEPT)? as usize,
            rotation: Rotation { files_kept, ..Rotation::default() },
            programs: scratch.join(format!("flott-programs-{}", own_user())),
            programs_bytes_max: configuration.get(&options::WORKER_PROGRAMS_SIZE)?.bytes(),
            program_patience_ms,
            token,
            tls,
            rest_variables: rest_variables(configuration)?,
            deadlines: Deadlines {
                hello_ms: milliseconds(configuration.get(&options::WORKER_EXECUTOR_START_TIMEOUT)?),
                silence_ms: milliseconds(configuration.get(&options::HEARTBEAT_TIMEOUT)?),
                ..Deadlines::default()
            },
        };
        let data_ports = configuration.get(&options::WORKER_DATA_PORT)?;
        let metrics_ports = configuration.get(&options::METRICS_PROMETHEUS_PORT)?.0;
        let asks = configuration.get(&options::SSL_REST_AUTHENTICATION_ENABLED)?;
        let metrics_tls = match metrics_ports {
            Some(_) => Files::rest_server(configuration)?.map(|files| Tls::rest(files, asks)).transpose()?,
            None => None,
        };
        // User tokens are needed only for metrics; the file may be available only to coordinators.
        let people = People::from_configuration(configuration).unwrap_or_else(|error| {
            tracing::warn!(%error, "user tokens are not available here");
            None
        });
        Ok(WorkerProcess {
            session,
            supervisor,
            bind_host,
            data_ports,
            metrics_ports,
            people,
            metrics_tls,
            drain_timeout: configuration.get(&options::WORKER_DRAIN_TIMEOUT)?,
        })
    }
}

/// Runs a worker until SIGTERM or SIGINT, or until the search for a coordinator times out. Call on the main
/// thread: executors are killed when the calling thread exits.
pub fn run(process: WorkerProcess) -> Result<()> {
    run_granting(process, None)
}

/// Like [`run`]. Jobs that set no state memory get so many bytes per slot.
pub fn run_granting(process: WorkerProcess, slot_state_bytes: Option<u64>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Error::io("the runtime of the worker", error))?;
    let ended = LocalSet::new().block_on(&runtime, serve(process, slot_state_bytes));
    runtime.shutdown_background();
    ended
}

async fn serve(process: WorkerProcess, slot_state_bytes: Option<u64>) -> Result<()> {
    let WorkerProcess {
        mut session,
        mut supervisor,
        bind_host,
        data_ports,
        metrics_ports,
        people,
        metrics_tls,
        drain_timeout,
    } = process;
    for folder in [&mut supervisor.logs, &mut supervisor.programs, &mut supervisor.runtime.scratch] {
        // Executors may have a different working directory.
        *folder = std::path::absolute(&*folder).map_err(|error| Error::io(folder.display(), error))?;
    }
    own_folder(&supervisor.programs)?;
    let (data_port, port) = bind(&bind_host, &data_ports).await?;
    let profile = &mut session.profile;
    profile.data_address = address(&profile.host, port);
    if profile.name.is_empty() {
        let random = RandomState::new().hash_one(std::process::id()) & 0xff_ffff;
        profile.name = format!("{}-{random:06x}", profile.data_address);
    }
    tracing::info!(name = %profile.name, slots = profile.slots, data = %profile.data_address, "worker");
    let lineage = Lineage::join(&supervisor.logs, &profile.name)
        .inspect_err(|error| tracing::warn!(%error, "this worker's former names are unknown, so a new leader may wait for them"));
    // A configured name stays, also where the folder does not.
    session.replaces =
        lineage.iter().flat_map(|lineage| &lineage.predecessors).chain([&profile.name]).cloned().collect();

    let statistics = Statistics::default();
    if let Some(ports) = metrics_ports
        && let Some((listener, port)) = metrics_port::bind(&bind_host, &ports).await
    {
        profile.metrics_port = port;
        let scheme = if metrics_tls.is_some() { "https" } else { "http" };
        tracing::info!("metrics for Prometheus: {scheme}://{}/metrics", address(&bind_host, port));
        let port = MetricsPort {
            host: profile.host.clone(),
            worker: profile.name.clone(),
            slots: profile.slots,
            statistics: statistics.clone(),
            token: supervisor.token.clone(),
            people,
            tls: metrics_tls,
        };
        spawn_local(port.serve(listener));
    }
    let (wishes, clients) = mpsc::channel(CLIENTS_MAX);
    let (questions, asked) = mpsc::channel(CLIENTS_MAX);
    let side = Arc::new(Side {
        logs: LogFolder::new(supervisor.logs.clone()),
        statistics: statistics.clone(),
        clients: wishes,
        questions,
        is_leaving: false.into(),
    });
    let mut signals = EndSignals::listen()?;
    let (handle, orders) = session::start(session, side.clone())?;
    let source = Rc::new(FromCluster(handle.clone()));
    let supervisor = Supervisor::start(supervisor, source, data_port, statistics)?;
    supervisor.set_slot_state_bytes(slot_state_bytes);
    spawn_local(supervisor.clients().serve(clients));
    spawn_local(inspect::serve(supervisor.links(), asked));
    let (stopper, links) = (handle.clone(), supervisor.links());
    spawn_local(async move {
        let signal = signals.next().await;
        tracing::info!("shutdown requested");
        if signal == EndSignal::Terminate && !drain_timeout.is_zero() && !links.processes().is_empty() {
            tracing::info!(?drain_timeout, "draining: waiting for its jobs to move");
            // The session ends once the jobs have moved.
            side.is_leaving.store(true, Ordering::Relaxed);
            if tokio::time::timeout(drain_timeout, signals.next()).await.is_err() {
                tracing::warn!(
                    "jobs have not moved within {}; are there free slots for them?",
                    options::WORKER_DRAIN_TIMEOUT.key()
                );
            }
        }
        stopper.stop();
        signals.next().await;
        // The executors die with the process.
        std::process::exit(130);
    });
    supervisor.run(orders, handle.reports.clone()).await;
    match handle.ended().await {
        SessionEnd::Stopped => Ok(()),
        end => Err(end.into_error()),
    }
}

/// Fetches programs from the leader.
struct FromCluster(SessionHandle);

impl ProgramSource for FromCluster {
    fn read(&self, digest: ProgramDigest, offset: u64, length: u32) -> ProgramPart {
        let session = self.0.clone();
        Box::pin(async move {
            let part = session.read_program(digest, offset, length).await?;
            Ok((part.bytes, part.size))
        })
    }
}

/// The TLS variables with which client programs call the REST API.
fn rest_variables(configuration: &Configuration) -> Result<Vec<(String, String)>> {
    let Files { keystore, truststore, .. } = Files::rest(configuration)?;
    let named = [("KEYSTORE", keystore), ("TRUSTSTORE", truststore)];
    let set = named.into_iter().filter(|(_, paths)| !paths.is_empty());
    Ok(set.map(|(name, paths)| (format!("FLOTT_CONF_SECURITY_SSL_REST_{name}"), paths.render())).collect())
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The control ports to try.
fn coordinators(configuration: &Configuration) -> Result<Vec<String>> {
    let members = configuration.get(&options::COORDINATOR_MEMBERS)?;
    if !members.is_empty() {
        return Ok(members);
    }
    let host = configuration.get(&options::COORDINATOR_HOST)?;
    let ports = configuration.get(&options::COORDINATOR_PORT)?;
    Ok(ports.iter().take(COORDINATOR_PORTS_MAX).map(|port| address(&host, port)).collect())
}

fn address(host: &str, port: u16) -> String {
    match host.contains(':') && !host.starts_with('[') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}

/// The local address on the route to the first resolvable coordinator. Sends nothing.
fn own_address(coordinators: &[String]) -> String {
    let towards = |coordinator: &String| {
        let peer: SocketAddr = coordinator.to_socket_addrs().ok()?.next()?;
        let any = match peer.is_ipv4() {
            true => "0.0.0.0:0",
            false => "[::]:0",
        };
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(peer).ok()?;
        Some(socket.local_addr().ok()?.ip().to_string())
    };
    coordinators.iter().find_map(towards).unwrap_or_else(|| "localhost".into())
}

async fn bind(host: &str, ports: &PortRanges) -> Result<(TcpListener, u16)> {
    let mut last = None;
    for port in ports.iter() {
        match TcpListener::bind((host, port)).await {
            Ok(listener) => {
                let port = listener.local_addr()?.port();
                return Ok((listener, port));
            }
            Err(error) => last = Some(Error::io(format!("data port {}", address(host, port)), error)),
        }
    }
    let none = || Error::configuration("no port is configured").at(options::WORKER_DATA_PORT.key());
    Err(last.unwrap_or_else(none))
}

fn own_user() -> u32 {
    // SAFETY: geteuid has no preconditions.
    unsafe { libc::geteuid() }
}

/// Creates a folder that other users cannot write to, because its contents are executed.
fn own_folder(path: &Path) -> Result<()> {
    let prepare = || -> std::io::Result<bool> {
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let metadata = std::fs::symlink_metadata(path)?;
        let is_own = metadata.is_dir() && metadata.uid() == own_user();
        Ok(is_own && metadata.permissions().mode() & 0o022 == 0)
    };
    match prepare() {
        Ok(true) => Ok(()),
        Ok(false) => Err(Error::configuration(format!(
            "{}: the program folder is owned or writable by other users",
            path.display()
        ))
        .with_remedy("remove it, or change io.tmp.dirs")),
        Err(error) => Err(Error::io(path.display(), error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(pairs: &[&str]) -> Configuration {
        Configuration::from_pairs(pairs.iter().map(|pair| pair.to_string())).unwrap()
    }

    #[test]
    fn a_worker_is_what_its_configuration_says() {
        let process = WorkerProcess::from_configuration(&configuration(&[
            "worker.slots=3",
            "worker.slot.memory=64mb",
            "coordinator.host=far",
            "coordinator.port=7000,7001",
            "io.tmp.dirs=/scratch",
            "env.log.dir=/logs",
            "env.log.max=2",
            "worker.log.jobs=7",
            "worker.executor.start-timeout=9 s",
        ]))
        .unwrap();
        assert_eq!(process.session.addresses, ["far:7000", "far:7001"]);
        assert_eq!(process.session.profile.host, "127.0.0.1");
        assert_eq!((process.session.profile.slots, process.supervisor.runtime.slots), (3, 3));
        assert_eq!(process.supervisor.slot_memory_bytes, 64 << 20);
        assert!(process.supervisor.programs.starts_with("/scratch"));
        assert_eq!(process.supervisor.logs, Path::new("/logs"));
        assert_eq!(process.supervisor.rotation.files_kept, 2);
        assert_eq!(process.supervisor.jobs_logged_max, 7);
        assert_eq!(process.supervisor.deadlines.hello_ms, 9_000);
        let members = configuration(&["coordinator.members=a:6123,b:6123,c:6123"]);
        assert_eq!(WorkerProcess::from_configuration(&members).unwrap().session.addresses.len(), 3);
    }

    #[test]
    fn other_machines_are_not_listened_to_without_a_secret() {
        let open = configuration(&["worker.bind-host=0.0.0.0"]);
        let error = WorkerProcess::from_configuration(&open).unwrap_err().to_string();
        assert!(error.contains("worker.bind-host") && error.contains("security.token"), "{error}");
        let closed = configuration(&["worker.bind-host=0.0.0.0", "security.token=long-enough?"]);
        let process = WorkerProcess::from_configuration(&closed).unwrap();
        assert_eq!(process.supervisor.token.reveal(), "long-enough?");
        assert!(!format!("{process:?}").contains("long-enough?"));
    }

    #[test]
    fn programs_are_not_kept_where_others_can_write() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("programs");
        own_folder(&path).unwrap();
        own_folder(&path).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o777)).unwrap();
        assert!(own_folder(&path).unwrap_err().to_string().contains("writable by other users"));
    }
}
