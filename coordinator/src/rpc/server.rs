//! The control port's settings, and the state shared by its connections.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use flott_schema::answer::FilePart;
use flott_schema::config::{Configuration, options};
use flott_schema::error::{Error, Result};
use flott_schema::ids::WorkerId;
use flott_schema::job::ProgramDigest;
use flott_schema::security::Token;
use flott_schema::wire::generated::control_capnp::worker;
use flott_schema::wire::generated::raft_capnp::raft_peer;
use flott_security::Tls;
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use super::caller::Caller;
use super::link::RpcLink;
use super::refusals::Refusals;
use super::stats::LiveStats;
use crate::service::Handle;

const HOST_TIMEOUT_MS: u64 = 10_000;
/// Less would take a retransmission for the loss of a host.
const HOST_TIMEOUT_MIN_MS: u64 = 1_000;

/// Settings of the control port.
#[derive(Clone, Debug)]
pub struct RpcOptions {
    /// Host to bind to. A non-loopback host requires a token.
    pub bind_host: String,
    /// The first free port is used; 0 means any.
    pub ports: Vec<u16>,
    /// The secret of the cluster.
    pub token: Token,
    /// TLS settings. If set, plaintext callers are refused.
    pub tls: Option<Tls>,
    /// Time between two heartbeats of a worker.
    pub heartbeat_interval_ms: u64,
    /// Silence after which a worker is declared lost.
    pub heartbeat_timeout_ms: u64,
    /// The same, if its host acknowledges no packet either.
    pub host_timeout_ms: u64,
    /// How long the jobs of a worker that got SIGTERM wait for their state to be prefetched.
    pub drain_prefetch: std::time::Duration,
    /// Unread orders at which a worker is declared lost. No checkpoint starts on a worker with a sixteenth of
    /// this unread, so that checkpoints never get a worker dropped.
    pub orders_capacity: usize,
    /// How long a caller may take to send its hello.
    pub hello_timeout_ms: u64,
    /// Maximum concurrent connections; further callers are rejected.
    pub connections_max: usize,
    /// Timeout for a request to a worker.
    pub ask_timeout_ms: u64,
    /// Timeout for a program that a worker runs on request.
    pub program_timeout_ms: u64,
    /// The group members to advertise to workers; `None` if workers already know them.
    pub coordinators: Option<watch::Receiver<BTreeMap<u64, String>>>,
    /// Milliseconds since 1970, for timestamping statistics.
    pub now_ms: fn() -> u64,
}

impl Default for RpcOptions {
    /// Flink's heartbeat defaults; any loopback port.
    fn default() -> Self {
        RpcOptions {
            bind_host: "127.0.0.1".into(),
            ports: vec![0],
            token: Token::none(),
            tls: None,
            heartbeat_interval_ms: 10_000,
            heartbeat_timeout_ms: 50_000,
            host_timeout_ms: HOST_TIMEOUT_MS,
            drain_prefetch: std::time::Duration::ZERO,
            orders_capacity: 8_192,
            hello_timeout_ms: 10_000,
            connections_max: 8_192,
            ask_timeout_ms: 10_000,
            program_timeout_ms: 120_000,
            coordinators: None,
            now_ms: || {
                SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
            },
        }
    }
}

impl RpcOptions {
    /// Reads the options from `config`. `token` is the token that it names.
    pub fn from_configuration(config: &Configuration, token: Token) -> Result<Self> {
        let interval = config.get(&options::HEARTBEAT_INTERVAL)?;
        let timeout = config.get(&options::HEARTBEAT_TIMEOUT)?;
        if timeout <= interval {
            return Err(Error::configuration(format!(
                "{} must be longer than {}",
                options::HEARTBEAT_TIMEOUT.key(),
                options::HEARTBEAT_INTERVAL.key()
            )));
        }
        let host_timeout = config.get(&options::COORDINATOR_HOST_TIMEOUT)?;
        let host_timeout = host_timeout.or(config.is_set(&options::HEARTBEAT_TIMEOUT).then_some(timeout));
        Ok(RpcOptions {
            drain_prefetch: config.get(&options::WORKER_DRAIN_TIMEOUT)? / 2,
            host_timeout_ms: host_timeout
                .map_or(HOST_TIMEOUT_MS, |time| (time.as_millis() as u64).max(HOST_TIMEOUT_MIN_MS)),
            bind_host: config.get(&options::COORDINATOR_BIND_HOST)?,
            ports: config.get(&options::COORDINATOR_PORT)?.iter().collect(),
            token,
            heartbeat_interval_ms: interval.as_millis() as u64,
            heartbeat_timeout_ms: timeout.as_millis() as u64,
            ..RpcOptions::default()
        })
    }
}

/// Reads stored programs.
pub trait ReadProgram: Send + Sync {
    /// At most `length_max` bytes from `offset`. May block.
    fn read(&self, digest: ProgramDigest, offset: u64, length_max: u32) -> Result<FilePart>;

    /// Whether the program is stored here. May block.
    fn is_here(&self, digest: ProgramDigest) -> bool;

    /// Fetches a missing program from the other coordinators, if they have it.
    fn fetch(&self, digest: ProgramDigest) -> BoxFuture<'static, ()>;
}

/// The current session of a worker.
pub(super) struct OpenSession {
    pub number: u64,
    pub client: worker::Client,
    /// Set to end the session.
    pub over: Rc<Cell<bool>>,
}

/// State shared by the connections, on the port's thread.
pub(super) struct Server {
    pub options: RpcOptions,
    pub handle: Handle,
    pub link: RpcLink,
    pub programs: Arc<dyn ReadProgram>,
    pub peer: Option<raft_peer::Client>,
    pub stats: LiveStats,
    pub sessions: RefCell<BTreeMap<WorkerId, OpenSession>>,
    pub refusals: RefCell<Refusals>,
    pub refused: Arc<AtomicU64>,
    pub accept_failed: Cell<bool>,
}

impl Server {
    /// Records a rejected caller.
    pub(super) fn refuse(&self, caller: &Caller, reason: &str) {
        self.refused.fetch_add(1, Ordering::Relaxed);
        if self.refusals.borrow_mut().note(caller.peer.ip(), reason) {
            tracing::warn!(peer = %caller.peer, reason, "connection rejected at the control port");
        }
    }
}
