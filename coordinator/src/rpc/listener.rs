//! The thread of the control port.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener as StdListener;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use flott_schema::config::options;
use flott_schema::error::{Error, Result};
use flott_schema::security::{check_binding, check_bound_address};
use flott_schema::wire::generated::raft_capnp::raft_peer;
use flott_security::{Reader, Writer};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;

use super::caller::{Caller, State};
use super::connection;
use super::handle::{Ask, RpcHandle};
use super::link::RpcLink;
use super::refusals::Refusals;
use super::server::{ReadProgram, RpcOptions, Server};
use super::stats::LiveStats;
use crate::service::Handle;

/// Maximum in-flight or queued requests to workers.
const ASKS_MAX: usize = 64;

/// Pause after a failed accept, for example with too many open files.
const ACCEPT_PAUSE_MS: u64 = 100;

/// The components that the control port exposes.
pub struct Parts {
    /// The service.
    pub handle: Handle,
    /// The link over which the service sends orders.
    pub link: RpcLink,
    pub programs: Arc<dyn ReadProgram>,
    /// Creates the object that other coordinators call, on the port's thread. `None` for a standalone
    /// coordinator.
    pub peer: Option<Box<dyn FnOnce() -> raft_peer::Client + Send>>,
}

/// Binds the control port and serves it on its own thread, until the handle stops it or its last clone is
/// dropped.
pub fn start(options: RpcOptions, parts: Parts) -> Result<RpcHandle> {
    check_binding(options::COORDINATOR_BIND_HOST.key(), &options.bind_host, &options.token)?;
    let listener = bind(&options)?;
    let place = || format!("control port of {}", options.bind_host);
    let address = listener.local_addr().map_err(|error| Error::io(place(), error))?;
    check_bound_address(options::COORDINATOR_BIND_HOST.key(), address, &options.token)?;
    listener.set_nonblocking(true).map_err(|error| Error::io(place(), error))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::io("the runtime of the control port", error))?;

    let (asks, questions) = mpsc::channel(ASKS_MAX);
    let (stop, stopped) = watch::channel(false);
    let (ending, ended) = watch::channel(());
    let stats = LiveStats::new();
    let refused = Arc::new(AtomicU64::new(0));
    let handle = RpcHandle {
        address,
        asks,
        stop,
        ended,
        stats: stats.clone(),
        refused: refused.clone(),
        ask_timeout_ms: options.ask_timeout_ms,
        program_timeout_ms: options.program_timeout_ms,
    };
    let body = move || {
        let serve = async move {
            let server = server(options, parts, stats, refused);
            match TcpListener::from_std(listener) {
                Ok(listener) => accept(server, listener, questions, stopped).await,
                Err(error) => tracing::error!(%error, "the control port cannot be served"),
            }
        };
        LocalSet::new().block_on(&runtime, serve);
        // A program read must not delay shutdown.
        runtime.shutdown_background();
        drop(ending);
    };
    std::thread::Builder::new()
        .name("flott-control".into())
        .spawn(body)
        .map_err(|error| Error::io("the control port thread", error))?;
    tracing::info!(%address, "control port");
    Ok(handle)
}

/// Serves connections that the caller accepts, as tasks of the current [`LocalSet`]. Workers cannot be queried.
pub async fn serve_connections(
    options: RpcOptions,
    parts: Parts,
    mut accepted: mpsc::Receiver<(Reader, Writer)>,
) {
    let server = server(options, parts, LiveStats::new(), Arc::default());
    while let Some(halves) = accepted.recv().await {
        let (server, caller) = (server.clone(), Rc::new(Caller::new(([0, 0, 0, 0], 0).into())));
        spawn_local(async move {
            connection::converse(&server, halves, &caller).await;
            caller.advance(State::Ended);
        });
    }
}

fn server(options: RpcOptions, parts: Parts, stats: LiveStats, refused: Arc<AtomicU64>) -> Rc<Server> {
    let Parts { handle, link, programs, peer } = parts;
    Rc::new(Server {
        options,
        handle,
        link,
        programs,
        peer: peer.map(|make| make()),
        stats,
        sessions: RefCell::new(BTreeMap::new()),
        refusals: RefCell::new(Refusals::default()),
        refused,
        accept_failed: Cell::new(false),
    })
}

fn bind(options: &RpcOptions) -> Result<StdListener> {
    let mut last = io::Error::from(io::ErrorKind::InvalidInput);
    for port in &options.ports {
        match StdListener::bind((options.bind_host.as_str(), *port)) {
            Ok(listener) => return Ok(listener),
            Err(error) => last = error,
        }
    }
    let place = format!(
        "{}:{} ({}, {})",
        options.bind_host,
        options.ports.first().copied().unwrap_or_default(),
        options::COORDINATOR_BIND_HOST.key(),
        options::COORDINATOR_PORT.key()
    );
    let error = Error::io(place, last);
    Err(if options.ports.len() > 1 {
        error.at(format!("none of {} ports is free", options.ports.len()))
    } else {
        error
    })
}

async fn accept(
    server: Rc<Server>,
    listener: TcpListener,
    mut questions: mpsc::Receiver<Ask>,
    mut stopped: watch::Receiver<bool>,
) {
    let connections = Arc::new(Semaphore::new(server.options.connections_max));
    let answers = Arc::new(Semaphore::new(ASKS_MAX));
    loop {
        tokio::select! {
            biased;
            // An error means that all handles are gone.
            _ = stopped.wait_for(|stop| *stop) => return,
            Some(ask) = questions.recv(), if answers.available_permits() > 0 => {
                // A permit is available: only this loop acquires them.
                let room = answers.clone().try_acquire_owned().ok();
                let server = server.clone();
                spawn_local(async move {
                    ask.answer(&server).await;
                    drop(room);
                });
            }
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    server.accept_failed.set(false);
                    let caller = Rc::new(Caller::new(peer));
                    match connections.clone().try_acquire_owned() {
                        Ok(room) => {
                            let server = server.clone();
                            spawn_local(async move {
                                connection::serve(server, stream, caller).await;
                                drop(room);
                            });
                        }
                        Err(_) => server.refuse(&caller, "there are too many connections"),
                    }
                }
                Err(error) => {
                    if !server.accept_failed.replace(true) {
                        tracing::error!(%error, "the control port cannot accept connections");
                    }
                    sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
                }
            },
            // A released permit does not wake this loop, so poll for it.
            () = sleep(Duration::from_millis(ACCEPT_PAUSE_MS)), if answers.available_permits() == 0 => {}
        }
    }
}
