//! The session thread: search, register, serve the connection, repeat.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use flott_schema::control::Order;
use flott_schema::error::{Error, Result};
use flott_schema::ids::WorkerId;
use flott_schema::security::Token;
use flott_schema::stats::WorkerProfile;
use flott_security::{Dialer, Tls};
use tokio::sync::{mpsc, watch};
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep, timeout};

use super::answers::{Answers, Shared};
use super::book::Book;
use super::connect::{Access, Introduction, Miss, Registered, register};
use super::connected::{Queues, Served, serve};
use super::handle::{SessionEnd, SessionHandle, SessionState};
use super::search::Search;
use super::side::{Directory, WorkerSide};

/// Maximum concurrent requests for program parts.
const READS_CAPACITY: usize = 16;
/// How long a directory may take to answer.
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a member of a group may take to answer a hello, before the next is tried.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);

/// Settings of a session.
#[derive(Clone, Debug)]
pub struct SessionOptions {
    /// `host:port` of the coordinators' control ports; any reachable one redirects to the leader.
    pub addresses: Vec<String>,
    /// The secret of the cluster.
    pub token: Token,
    /// TLS configuration for connections.
    pub tls: Option<Tls>,
    /// What the worker offers.
    pub profile: WorkerProfile,
    /// How long the session looks for a coordinator before it ends (`worker.registration.timeout`).
    pub registration_timeout_ms: u64,
    /// Timeout for one registration attempt, and for one program read.
    pub attempt_timeout_ms: u64,
    /// Capacity of the order queue.
    pub orders_capacity: usize,
    /// Maximum queued calls of [`SessionHandle::report`]; further callers wait.
    pub reports_capacity: usize,
    /// Locates the coordinator when none of the addresses works.
    pub directory: Option<Arc<dyn Directory>>,
    /// The names of this worker's former processes, for which the cluster need not wait.
    pub replaces: Vec<String>,
    /// Opens connections in place of TCP.
    pub dialer: Option<Arc<dyn Dialer>>,
}

impl SessionOptions {
    /// Options for these addresses, with defaults that suit most clusters.
    pub fn new(addresses: Vec<String>, token: Token, profile: WorkerProfile) -> Self {
        SessionOptions {
            addresses,
            token,
            tls: None,
            profile,
            registration_timeout_ms: 300_000,
            attempt_timeout_ms: 10_000,
            orders_capacity: 256,
            reports_capacity: 1_024,
            directory: None,
            replaces: Vec::new(),
            dialer: None,
        }
    }

    fn access(&self, coordinators: usize) -> Access<'_> {
        let attempt = Duration::from_millis(self.attempt_timeout_ms);
        let timeout = if coordinators > 1 { attempt.min(MEMBER_TIMEOUT) } else { attempt };
        Access { token: &self.token, tls: self.tls.as_ref(), dialer: self.dialer.as_deref(), timeout }
    }
}

/// Starts a session on its own thread. Returns its handle and a receiver of the leaders' orders, in sequence,
/// which closes with the session.
pub fn start(
    options: SessionOptions,
    side: Arc<dyn WorkerSide>,
) -> Result<(SessionHandle, mpsc::Receiver<Order>)> {
    if options.addresses.is_empty() {
        return Err(Error::configuration("a worker needs the address of a coordinator; none is given"));
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::io("the runtime of the worker's session", error))?;
    let (handle, orders, session) = prepare(options, side);
    let body = move || {
        LocalSet::new().block_on(&runtime, session().run_to_end());
        // A log read in progress must not delay shutdown.
        runtime.shutdown_background();
    };
    std::thread::Builder::new()
        .name("flott-session".into())
        .spawn(body)
        .map_err(|error| Error::io("the thread of the worker's session", error))?;
    Ok((handle, orders))
}

/// Like [`start`], as tasks of the current [`LocalSet`].
pub fn start_local(
    options: SessionOptions,
    side: Arc<dyn WorkerSide>,
) -> (SessionHandle, mpsc::Receiver<Order>) {
    let (handle, orders, session) = prepare(options, side);
    tokio::task::spawn_local(session().run_to_end());
    (handle, orders)
}

/// The session is made on the thread that runs it.
fn prepare(
    options: SessionOptions,
    side: Arc<dyn WorkerSide>,
) -> (SessionHandle, mpsc::Receiver<Order>, impl FnOnce() -> Session + Send) {
    let (order_sender, orders) = mpsc::channel(options.orders_capacity.max(1));
    let (report_sender, reports) = mpsc::channel(options.reports_capacity.max(1));
    let (read_sender, reads) = mpsc::channel(READS_CAPACITY);
    let (state, watched) = watch::channel(SessionState::Searching);
    let (stop, stopped) = watch::channel(false);
    let handle = SessionHandle {
        reports: report_sender,
        reads: read_sender,
        state: watched,
        stop,
        read_timeout_ms: options.attempt_timeout_ms,
    };
    let session = move || {
        let search = Search::new(options.addresses.clone());
        let shared = Rc::new(Shared {
            book: RefCell::new(Book::default()),
            term: Cell::new(0),
            coordinators: RefCell::new(options.addresses.clone()),
            orders: order_sender,
            side,
        });
        Session { options, search, shared, queues: Queues { reports, reads, stopped }, state, worker: None }
    };
    (handle, orders, session)
}

struct Session {
    options: SessionOptions,
    search: Search,
    shared: Rc<Shared>,
    queues: Queues,
    state: watch::Sender<SessionState>,
    /// The last id assigned by the cluster.
    worker: Option<WorkerId>,
}

impl Session {
    async fn run_to_end(mut self) {
        let end = self.run().await;
        tracing::info!(reason = %end, "session with the cluster ended");
        self.state.send_replace(SessionState::Ended(end));
    }

    async fn run(&mut self) -> SessionEnd {
        let mut searching_since = Instant::now();
        loop {
            let address = self.search.address();
            let mut stopped = self.queues.stopped.clone();
            let orders = self.shared.orders.clone();
            let reason = tokio::select! {
                biased;
                () = Queues::stop(&mut stopped) => return SessionEnd::Stopped,
                () = orders.closed() => return SessionEnd::Deserted,
                attempt = self.attempt(&address) => match attempt {
                    Ok((registered, gate)) => {
                        let worker = registered.worker;
                        let served = self.serve(&address, registered, gate).await;
                        // A leader that sees the connection close takes the worker for lost at once.
                        self.shared.side.confirmed(worker, std::time::Instant::now());
                        match served {
                            Served::Over(end) => return end,
                            Served::Succeeded(leader) => {
                                self.search.left(&address);
                                self.search.follow(&leader);
                                searching_since = Instant::now();
                                continue;
                            }
                            Served::Broken(reason) => {
                                self.search.left(&address);
                                searching_since = Instant::now();
                                reason
                            }
                        }
                    }
                    Err(Miss::NotLeader(leader)) => {
                        if self.search.follow(&leader) {
                            continue;
                        }
                        "it is not the leader, and knows no leader".to_string()
                    }
                    Err(Miss::Refused(reason)) if self.worker.is_none() => {
                        return SessionEnd::Refused { address, reason };
                    }
                    Err(Miss::Refused(reason) | Miss::Later(reason)) => reason,
                },
            };
            if self.search.is_news(&address, &reason) {
                tracing::warn!(address, reason, "not registered; looking for the leader");
            }
            let waited_ms = searching_since.elapsed().as_millis() as u64;
            if waited_ms >= self.options.registration_timeout_ms {
                return SessionEnd::NoCoordinator { waited_ms, reason };
            }
            if let Some(directory) = &self.options.directory
                && let Ok(Some(found)) = timeout(DIRECTORY_TIMEOUT, directory.find()).await
                && found != address
                && self.search.follow(&found)
            {
                continue;
            }
            let left_ms = self.options.registration_timeout_ms - waited_ms;
            let delay_ms = self.search.delay_ms(RandomState::new().hash_one(())).min(left_ms);
            tokio::select! {
                biased;
                () = Queues::stop(&mut stopped) => return SessionEnd::Stopped,
                () = orders.closed() => return SessionEnd::Deserted,
                () = sleep(Duration::from_millis(delay_ms)) => {}
            }
        }
    }

    /// Makes one registration attempt. Also returns the switch that holds back orders.
    async fn attempt(&self, address: &str) -> std::result::Result<(Registered, watch::Sender<bool>), Miss> {
        let (gate, open) = watch::channel(false);
        let answers = Rc::new(Answers::new(self.shared.clone(), open));
        let tasks = self.shared.book.borrow().running();
        let access = self.options.access(self.shared.coordinators.borrow().len());
        let introduction = Introduction {
            access,
            replaces: if self.worker.is_none() { &self.options.replaces } else { &[] },
            profile: &self.options.profile,
            previous: self.worker,
            tasks: &tasks,
        };
        let deadline = Duration::from_millis(self.options.attempt_timeout_ms);
        let registered = register(address, introduction, answers, deadline).await?;
        let seen = self.shared.term.get();
        if registered.term < seen {
            let term = registered.term;
            return Err(Miss::Later(format!("it leads in term {term}, but term {seen} has begun")));
        }
        Ok((registered, gate))
    }

    /// Serves a registered connection until it breaks.
    async fn serve(&mut self, address: &str, registered: Registered, gate: watch::Sender<bool>) -> Served {
        let (worker, term) = (registered.worker, registered.term);
        self.search.found(address);
        self.shared.term.set(term);
        if self.worker != Some(worker) {
            let orders = self.shared.book.borrow_mut().start_anew(term);
            if let Some(former) = self.worker {
                tracing::warn!(
                    former = former.0,
                    worker = worker.0,
                    "the cluster had declared this worker lost; stopping its tasks"
                );
            }
            self.worker = Some(worker);
            for order in orders {
                if self.shared.orders.send(order).await.is_err() {
                    return Served::Over(SessionEnd::Deserted);
                }
            }
        }
        tracing::info!(worker = worker.0, term, address, "registered");
        self.state.send_replace(SessionState::Registered { worker, term, leader: address.to_string() });
        gate.send_replace(true);
        let access = self.options.access(self.shared.coordinators.borrow().len());
        let served = serve(&self.shared, &mut self.queues, registered, access).await;
        self.search.learn(&self.shared.coordinators.borrow());
        // Block any further orders from the old connection.
        gate.send_replace(false);
        self.shared.book.borrow_mut().connection_lost();
        self.state.send_replace(SessionState::Searching);
        served
    }
}
