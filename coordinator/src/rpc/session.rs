//! A worker's session: registration, orders, heartbeats and reports.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use capnp_rpc::new_client_from_rc;
use flott_schema::control::{
    Order, Report, RunningTask, SnapshotReport, TaskReport, ToCoordinator, ToWorker,
};
use flott_schema::error::Error;
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::security::is_loopback;
use flott_schema::stats::{WorkerProfile, WorkerStats};
use flott_schema::wire::Wire;
use flott_schema::wire::fields::{list, required};
use flott_schema::wire::generated::control_capnp::{worker, worker_session};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::caller::Caller;
use super::link::Attached;
use super::server::{OpenSession, Server};
use crate::journal::{LeaderAddresses, Role};
use crate::link::WorkerLink;
use crate::machine::ClusterState;
use crate::service::CoordinatorError;

/// How many ids a new worker is offered when two leaders have assigned the same one.
const REGISTRATIONS_MAX: usize = 3;

/// Pause before a retry when the service is busy.
const RETRY_PAUSE_MS: u64 = 50;

/// Grace period after the heartbeat timeout.
const LAST_CHANCE: Duration = Duration::from_secs(1);

/// A worker's registration request.
pub(super) struct Application {
    pub profile: WorkerProfile,
    pub previous: Option<WorkerId>,
    pub tasks: Vec<RunningTask>,
    /// The names of workers that it knows to have ended.
    pub replaces: Vec<String>,
    pub client: worker::Client,
}

/// Why a session ends when its worker's process does.
const CLOSED: &str = "its connection broke";

/// The result of a registration request.
pub(super) enum Admission {
    Accepted { worker: WorkerId, term: u64, session: worker_session::Client },
    NotLeader(String),
    Refused(String),
}

/// A registered worker.
struct Session {
    server: Rc<Server>,
    worker: WorkerId,
    number: u64,
    term: u64,
    /// The RPC client for the worker.
    client: worker::Client,
    /// When the worker was last heard from.
    heard: Cell<Instant>,
    over: Rc<Cell<bool>>,
    /// Whether a leaving worker is drained; `None` while a drain step is in progress.
    drained: Cell<Option<bool>>,
    /// When the worker first said that it is leaving.
    leaves_since: std::cell::OnceCell<tokio::time::Instant>,
}

/// Registers a worker, or readmits it under its previous id.
pub(super) async fn admit(
    server: Rc<Server>,
    caller: Rc<Caller>,
    application: Application,
) -> Result<Admission, CoordinatorError> {
    let term = match server.handle.role() {
        Role::Leader { term } => term,
        Role::Follower { leader } => return Ok(Admission::NotLeader(control_address(leader))),
    };
    let Application { profile, previous, tasks, replaces, client } = application;
    // Only the worker that held an id gets it back: a coordinator that lost its state reuses ids.
    let previous = match previous {
        Some(worker) if !had_id(&server, worker, &profile.name).await? => None,
        previous => previous,
    };
    if let Some(worker) = previous {
        let Some(attached) = server.link.attach(worker, term, server.options.orders_capacity, true) else {
            return Ok(Admission::NotLeader(String::new()));
        };
        match server.handle.worker_returned(worker, tasks).await {
            Ok(()) => return Ok(open(server, caller, worker, term, client, attached)),
            // The worker was declared lost, so it registers as new.
            Err(CoordinatorError::RefusedWorker { .. }) => drop(server.link.detach(worker, attached.session)),
            Err(error) => {
                // The old session ended silently and the return may be committed, so the worker must stay
                // monitored.
                if server.link.detach(worker, attached.session) {
                    expect(&server, worker, term).await;
                }
                return not_taken(error);
            }
        }
    }
    give_up_predecessors(&server, replaces, term).await?;
    let mut refusal = String::new();
    for _ in 0..REGISTRATIONS_MAX {
        let worker = match server.handle.new_worker_id().await {
            Ok(worker) => worker,
            Err(error) => return not_taken(error),
        };
        let Some(attached) = server.link.attach(worker, term, server.options.orders_capacity, false) else {
            return Ok(Admission::NotLeader(String::new()));
        };
        match server.handle.register_worker(worker, profile.clone()).await {
            Ok(()) => return Ok(open(server, caller, worker, term, client, attached)),
            Err(CoordinatorError::RefusedWorker { reason, .. }) => {
                server.link.detach(worker, attached.session);
                refusal = reason;
            }
            Err(error) => {
                // The registration may have been committed, with no worker behind this id.
                if server.link.detach(worker, attached.session) {
                    give_up(&server, worker, term).await;
                }
                return not_taken(error);
            }
        }
    }
    Ok(Admission::Refused(refusal))
}

/// A new leader need not wait for workers whose successor is here. One that is connected is alive, whatever is said of it.
async fn give_up_predecessors(
    server: &Server,
    names: Vec<String>,
    term: u64,
) -> Result<(), CoordinatorError> {
    if names.is_empty() {
        return Ok(());
    }
    let named = move |state: &ClusterState| -> Vec<WorkerId> {
        let named = state.workers().iter().filter(|(_, record)| names.contains(&record.profile().name));
        named.map(|(worker, _)| *worker).collect()
    };
    for worker in server.handle.read("predecessors", named).await? {
        if !server.link.is_connected(worker) {
            give_up(server, worker, term).await;
        }
    }
    Ok(())
}

/// Whether the cluster knows a worker with this id and name.
async fn had_id(server: &Server, worker: WorkerId, name: &str) -> Result<bool, CoordinatorError> {
    let name = name.to_string();
    let question = move |state: &ClusterState| {
        state.workers().get(&worker).is_some_and(|record| record.profile().name == name)
    };
    server.handle.read("the worker of an id", question).await
}

fn not_taken(error: CoordinatorError) -> Result<Admission, CoordinatorError> {
    match error {
        CoordinatorError::NotLeader { leader } => Ok(Admission::NotLeader(control_address(leader))),
        other => Err(other),
    }
}

fn control_address(leader: Option<LeaderAddresses>) -> String {
    leader.map(|leader| leader.control).unwrap_or_default()
}

/// Opens the session of a worker whose registration or return is committed.
fn open(
    server: Rc<Server>,
    caller: Rc<Caller>,
    worker: WorkerId,
    term: u64,
    client: worker::Client,
    attached: Attached,
) -> Admission {
    tracing::info!(worker = worker.0, term, peer = %caller.peer, "worker registered");
    let session = Rc::new(Session {
        server: server.clone(),
        worker,
        number: attached.session,
        term,
        client,
        heard: Cell::new(Instant::now()),
        over: Rc::default(),
        drained: Cell::new(Some(false)),
        leaves_since: Default::default(),
    });
    let current =
        OpenSession { number: session.number, client: session.client.clone(), over: session.over.clone() };
    if let Some(former) = server.sessions.borrow_mut().insert(worker, current) {
        former.over.set(true);
    }
    let object = new_client_from_rc(session.clone());
    spawn_local(session.run(caller, attached));
    Admission::Accepted { worker, term, session: object }
}

/// Reports a worker as lost, retrying while this coordinator leads. The next leader detects the loss itself.
async fn give_up(server: &Server, worker: WorkerId, term: u64) {
    while server.link.term() == Some(term) {
        match server.handle.worker_lost(worker).await {
            Ok(()) | Err(CoordinatorError::Stopped) => return,
            Err(error) => {
                tracing::warn!(worker = worker.0, %error, "the loss of a worker could not be reported yet")
            }
        }
        sleep(Duration::from_millis(RETRY_PAUSE_MS)).await;
    }
}

/// Makes the service await a disconnected worker's return, retrying while this coordinator leads.
async fn expect(server: &Server, worker: WorkerId, term: u64) {
    while server.link.term() == Some(term) {
        match server.handle.expect_worker(worker).await {
            Ok(()) | Err(CoordinatorError::Stopped) => return,
            Err(error) => tracing::warn!(worker = worker.0, %error, "a worker could not be expected yet"),
        }
        sleep(Duration::from_millis(RETRY_PAUSE_MS)).await;
    }
}

impl Session {
    /// Sends orders until the session ends, each after the worker has accepted the previous one.
    async fn run(self: Rc<Self>, caller: Rc<Caller>, attached: Attached) {
        let (mut orders, mut connected) = attached.split();
        let silence_max = Duration::from_millis(self.server.options.heartbeat_timeout_ms);
        // Set on heartbeat timeout: the worker's messages may still be unread, e.g. after this process was
        // paused.
        let mut last_chance: Option<Instant> = None;
        let lost = loop {
            tokio::select! {
                biased;
                () = caller.ended() => break Some(CLOSED.to_string()),
                () = Attached::disconnected(&mut connected) => break None,
                () = sleep_until(last_chance.unwrap_or(self.heard.get() + silence_max)) => {
                    let silent = self.heard.get().elapsed() >= silence_max;
                    last_chance = match last_chance {
                        _ if !silent => None,
                        None => Some(Instant::now() + LAST_CHANCE),
                        Some(_) => break Some(format!("it was silent for {} ms", silence_max.as_millis())),
                    };
                }
                order = orders.recv() => match order {
                    None => break None,
                    Some(order) => {
                        let given = tokio::select! {
                            biased;
                            () = caller.ended() => Err(CLOSED.to_string()),
                            () = Attached::disconnected(&mut connected) => break None,
                            given = self.give(order, silence_max) => given,
                        };
                        if let Err(reason) = given {
                            break Some(reason);
                        }
                    }
                },
            }
        };
        self.close(&caller, lost).await;
    }

    async fn give(&self, order: Order, deadline: Duration) -> Result<(), String> {
        // An optional order: workers of the previous version do not know it.
        let is_advice = matches!(order.message, ToWorker::Prepare(_));
        let mut request = self.client.order_request();
        order.write(request.get().init_order()).map_err(|error| error.to_string())?;
        drop(order);
        match timeout(deadline, request.send().promise).await {
            Ok(Ok(_)) => {
                self.heard.set(Instant::now());
                Ok(())
            }
            Ok(Err(error)) if is_advice && error.kind != capnp::ErrorKind::Disconnected => {
                tracing::debug!(worker = self.worker.0, %error, "it does not make ready for what is to come");
                Ok(())
            }
            Ok(Err(error)) => Err(format!("it did not accept an order: {error}")),
            Err(_) => Err(format!("it accepted no order for {} ms", deadline.as_millis())),
        }
    }

    async fn close(&self, caller: &Caller, lost: Option<String>) {
        self.over.set(true);
        self.leave();
        let was_connected = self.server.link.detach(self.worker, self.number);
        if !caller.has_ended() {
            caller.close();
        }
        if let (Some(reason), true) = (lost, was_connected) {
            match self.drained.get() {
                Some(true) => tracing::info!(worker = self.worker.0, "worker drained; its jobs have moved"),
                // A worker that is stopped just closes its connection.
                _ if reason == CLOSED && self.is_idle().await => {
                    tracing::info!(worker = self.worker.0, "an idle worker has disconnected");
                }
                _ => tracing::warn!(worker = self.worker.0, reason, "worker lost"),
            }
            give_up(&self.server, self.worker, self.term).await;
        }
    }

    async fn is_idle(&self) -> bool {
        let worker = self.worker;
        let is_idle = move |state: &crate::machine::ClusterState| state.slots().is_idle(worker);
        self.server.handle.read("idle worker", is_idle).await.unwrap_or(false)
    }

    /// Removes this session from the table, unless a newer one of the same worker has replaced it.
    fn leave(&self) {
        let mut sessions = self.server.sessions.borrow_mut();
        if sessions.get(&self.worker).is_some_and(|current| current.number == self.number) {
            sessions.remove(&self.worker);
            self.server.stats.forget(self.worker);
        }
    }

    /// Whether the worker may exit. If not, runs the next drain step in the background: a heartbeat must not
    /// wait for the log.
    fn drain(self: &Rc<Self>) -> bool {
        if self.drained.get() == Some(false) {
            self.drained.set(None);
            let waited = self.leaves_since.get_or_init(tokio::time::Instant::now).elapsed();
            let (session, is_urgent) = (self.clone(), waited >= self.server.options.drain_prefetch);
            spawn_local(async move {
                let step = session.server.handle.drain_step(session.worker, is_urgent).await;
                let step = step.inspect_err(|error| tracing::debug!(%error, "retrying a drain step"));
                session.drained.set(Some(step.unwrap_or(false)));
            });
        }
        self.drained.get() == Some(true)
    }

    fn check(&self) -> capnp::Result<()> {
        if self.over.get() {
            return Err(capnp::Error::disconnected("this session is over".into()));
        }
        self.heard.set(Instant::now());
        Ok(())
    }

    /// Returns once the service has accepted the messages and committed those that are events. Waits for a
    /// busy service; the worker has its own deadline.
    async fn deliver(&self, messages: Vec<ToCoordinator>) -> capnp::Result<()> {
        loop {
            match self.server.handle.worker_reports(messages.clone()).await {
                Ok(()) => return self.check(),
                Err(CoordinatorError::Busy { .. } | CoordinatorError::Timeout { .. }) => self.check()?,
                Err(error) => return Err(capnp::Error::disconnected(error.to_string())),
            }
            sleep(Duration::from_millis(RETRY_PAUSE_MS)).await;
        }
    }
}

impl worker_session::Server for Session {
    async fn heartbeat(
        self: Rc<Self>,
        params: worker_session::HeartbeatParams,
        mut results: worker_session::HeartbeatResults,
    ) -> capnp::Result<()> {
        self.check()?;
        let form = params.get()?;
        let stats: WorkerStats = required("stats", form.has_stats(), form.get_stats()).map_err(failed)?;
        self.server.stats.note(self.worker, stats, (self.server.options.now_ms)());
        if form.get_leaving() {
            results.get().set_drained(self.drain());
        }
        if let Some(coordinators) = &self.server.options.coordinators {
            let coordinators = coordinators.borrow();
            let host = |address: &str| address.rsplit_once(':').map_or("", |(host, _)| host).to_string();
            // Others may know a standalone coordinator by a different name than it uses itself.
            if coordinators.len() > 1 || coordinators.values().any(|address| !is_loopback(&host(address))) {
                let mut form = results.get().init_coordinators(coordinators.len() as u32);
                for (index, address) in coordinators.values().enumerate() {
                    form.set(index as u32, address);
                }
            }
        }
        Ok(())
    }

    async fn report(
        self: Rc<Self>,
        params: worker_session::ReportParams,
        _: worker_session::ReportResults,
    ) -> capnp::Result<()> {
        self.check()?;
        let messages = {
            let form = params.get()?;
            let reports: Vec<TaskReport> = list("reports", form.get_reports()).map_err(failed)?;
            let mixed: Vec<Report> = list("mixed", form.get_mixed()).map_err(failed)?;
            let reports = reports.into_iter().map(Report::Task);
            reports.chain(mixed).map(ToCoordinator::from).collect()
        };
        self.deliver(messages).await
    }

    async fn snapshots(
        self: Rc<Self>,
        params: worker_session::SnapshotsParams,
        _: worker_session::SnapshotsResults,
    ) -> capnp::Result<()> {
        self.check()?;
        let parts: Vec<SnapshotReport> = list("reports", params.get()?.get_reports()).map_err(failed)?;
        let messages = parts.into_iter().map(|part| ToCoordinator::Snapshot(Box::new(part))).collect();
        self.deliver(messages).await
    }

    async fn prefetched(
        self: Rc<Self>,
        params: worker_session::PrefetchedParams,
        _: worker_session::PrefetchedResults,
    ) -> capnp::Result<()> {
        self.check()?;
        let reports = list("reports", params.get()?.get_reports()).map_err(failed)?;
        self.deliver(reports.into_iter().map(ToCoordinator::Prefetch).collect()).await
    }

    async fn snapshots_wanted(
        self: Rc<Self>,
        params: worker_session::SnapshotsWantedParams,
        _: worker_session::SnapshotsWantedResults,
    ) -> capnp::Result<()> {
        self.check()?;
        let tasks: Vec<(JobId, AttemptId)> = list("tasks", params.get()?.get_tasks()).map_err(failed)?;
        let wanted = |(job, attempt)| ToCoordinator::SnapshotWanted { job, attempt };
        self.deliver(tasks.into_iter().map(wanted).collect()).await
    }
}

/// Converts an error for the remote caller.
pub(super) fn failed(error: Error) -> capnp::Error {
    capnp::Error::failed(error.to_string())
}
