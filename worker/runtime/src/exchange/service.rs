//! The exchange of one executor: its thread and the lifecycle of its connections.
//!
//! One connection carries all records and requests from one executor to another; credit and responses return
//! on it. It is opened with the first channel, with retries up to a deadline. A lost connection is never
//! resumed: its in-flight data is gone, so the tasks that used it end, and their replacements open a new one.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use flott_dataflow::context::Congestion;
use flott_dataflow::time::alignment::AlignmentRegistry;
use flott_net::Backoff;
use flott_schema::control::WorkerHost;
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::{Error, ErrorKind, Result};
use flott_security::{Accepted, Failure, Stream, Tls};
use tokio::net::TcpStream;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use super::body::{AlignmentReport, value_frame};
use super::connection;
use super::handshake::{self, Handshake, HandshakeReply, PROTOCOL};
use super::header::{ChannelId, Compression, FrameHeader, Kind};
use super::inbox::{InputPlan, RemoteInput};
use super::peer::Peer;
use super::route::Router;
use super::splits::ask_remote;
use super::spooled::RemoteSpool;
use super::writer::RemoteWriter;
use crate::enumerator::AskSplit;
use crate::metrics::Traffic;
use crate::spool::SpoolStore;

/// Capacity of the queue of connection-loss events.
const EVENTS_CAPACITY: usize = 64;
/// Between connection attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
/// Maximum concurrent TLS handshakes, whose peers are not yet authenticated.
const STRANGERS_MAX: usize = 256;
/// Timeout for replying to an accepted connection.
const REPLY_DEADLINE: Duration = Duration::from_secs(10);

/// Settings of an exchange.
#[derive(Clone, Debug)]
pub struct ExchangeOptions {
    /// The job.
    pub job: JobId,
    /// The worker of this executor.
    pub worker: WorkerId,
    /// The shared secret; empty where none is configured.
    pub token: String,
    /// TLS configuration for connections.
    pub tls: Option<Tls>,
    /// Initial credit of each channel that this executor opens, in bytes.
    pub window_bytes: u32,
    /// How batches are compressed; those that do not shrink are sent as they are.
    pub compression: Compression,
    /// Timeout for establishing a connection, including the remote executor's startup.
    pub connect_deadline: Duration,
}

/// The former name of [`ExchangeOptions`].
#[deprecated = "use `ExchangeOptions`"]
pub type Options = ExchangeOptions;

impl ExchangeOptions {
    /// Default options for a job on a worker.
    pub fn new(job: JobId, worker: WorkerId) -> Self {
        ExchangeOptions {
            job,
            worker,
            token: String::new(),
            tls: None,
            window_bytes: 1 << 20,
            compression: Compression::None,
            connect_deadline: Duration::from_secs(60),
        }
    }
}

/// An accepted connection from another executor: handshake read and token checked, but not yet answered. A
/// TLS connection has no handshake, and is still unread.
pub type Incoming = (Option<Handshake>, std::net::TcpStream);

/// A connection is lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The tasks that used it.
    pub attempts: Vec<AttemptId>,
    /// The reason, naming the remote host.
    pub reason: String,
}

/// The running exchange. Dropping it closes all connections and ends its thread.
pub struct Exchange {
    handle: Handle,
    events: mpsc::Receiver<Event>,
    stop: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

impl Exchange {
    /// Starts the thread. `incoming` yields the connections that other executors open.
    pub fn start(options: ExchangeOptions, incoming: mpsc::Receiver<Incoming>) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("flott-exchange-io")
            .build()
            .map_err(|error| Error::io("exchange", error))?;
        let (events_in, events) = mpsc::channel(EVENTS_CAPACITY);
        let (stop, stopped) = watch::channel(false);
        let shared = Arc::new(ExchangeShared {
            router: Arc::new(Router::new(options.compression)),
            options,
            state: Mutex::default(),
            wanted: Notify::new(),
            events: events_in,
            strangers: Arc::new(Semaphore::new(STRANGERS_MAX)),
        });
        let service = shared.clone();
        let thread = std::thread::Builder::new().name("flott-exchange".into()).spawn(move || {
            runtime.block_on(service.run(incoming, stopped));
            // No need to wait for disk reads in progress.
            runtime.shutdown_background();
        });
        let thread = Some(thread.map_err(|error| Error::io("exchange thread", error))?);
        Ok(Exchange { handle: Handle { shared }, events, stop, thread })
    }

    /// Returns a handle to the exchange.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Waits for the next loss of a connection.
    pub async fn next_event(&mut self) -> Event {
        match self.events.recv().await {
            Some(event) => event,
            // The handle kept here holds a sender.
            None => std::future::pending().await,
        }
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Opens the ends of channels. Cheap to clone.
#[derive(Clone)]
pub struct Handle {
    shared: Arc<ExchangeShared>,
}

struct ExchangeShared {
    options: ExchangeOptions,
    router: Arc<Router>,
    state: Mutex<ExchangeState>,
    /// Signals that a connection needs opening.
    wanted: Notify,
    events: mpsc::Sender<Event>,
    strangers: Arc<Semaphore>,
}

#[derive(Default)]
struct ExchangeState {
    hosts: HashMap<WorkerId, String>,
    /// Connections opened from here.
    outgoing: HashMap<WorkerId, Arc<Peer>>,
    /// Outgoing connections that the service has not started to open.
    unopened: Vec<Arc<Peer>>,
    /// Connections opened by peers.
    incoming: HashMap<WorkerId, Arc<Peer>>,
    /// The job epoch and the recipients of alignment reports.
    aligned: (u32, BTreeSet<WorkerId>),
}

impl Handle {
    /// Records the addresses of executors on other workers.
    pub fn learn_hosts(&self, hosts: &[WorkerHost]) {
        let mut state = self.shared.lock();
        for host in hosts.iter().filter(|host| host.worker != self.shared.options.worker) {
            state.hosts.insert(host.worker, host.data_address.clone());
        }
    }

    /// Opens missing connections to the executors on these workers ahead of use. A failed one is retried by
    /// the first channel that needs it.
    pub fn connect(&self, workers: impl IntoIterator<Item = WorkerId>) {
        for worker in workers.into_iter().filter(|worker| *worker != self.shared.options.worker) {
            if let Err(error) = self.shared.peer(worker) {
                debug!(%error, "cannot open a connection in advance");
            }
        }
    }

    /// Attaches this executor's spooled results and alignment groups.
    pub fn attach(&self, spools: Arc<SpoolStore>, alignment: Arc<AlignmentRegistry>) {
        self.shared.router.spooled.attach(spools);
        let shared: Weak<ExchangeShared> = Arc::downgrade(&self.shared);
        alignment.connect(Box::new(move |group, watermark_ms| {
            if let Some(shared) = shared.upgrade() {
                shared.tell_alignment(group, watermark_ms);
            }
        }));
        let _ = self.shared.router.alignment.set(alignment);
    }

    /// Sends alignment reports to `workers` from now on, and discards reports of older job epochs.
    pub fn align(&self, epoch: u32, workers: BTreeSet<WorkerId>) {
        if let Some(alignment) = self.shared.router.alignment.get() {
            alignment.forget_before(epoch);
        }
        self.shared.lock().aligned = (epoch, workers);
    }

    /// The sending end of a channel to a task on `worker`.
    pub fn writer(
        &self,
        worker: WorkerId,
        channel: ChannelId,
        attempt: AttemptId,
        congestion: Arc<Congestion>,
        traffic: Arc<Traffic>,
        has_window: bool,
    ) -> Result<RemoteWriter> {
        let (peer, compression) = (self.shared.peer(worker)?, self.shared.options.compression);
        Ok(RemoteWriter::new(peer, channel, attempt, congestion, traffic, compression, has_window))
    }

    /// The receiving end of a channel from another executor.
    pub fn open_input(&self, plan: InputPlan) -> RemoteInput {
        self.shared.router.inbox.open(plan)
    }

    /// A spooled result on `worker`, to be read by a task of job epoch `epoch`; `wrote` is the epoch of its writer.
    pub fn remote_spool(
        &self,
        worker: WorkerId,
        channel: ChannelId,
        epoch: u32,
        wrote: u32,
    ) -> Result<RemoteSpool> {
        Ok(RemoteSpool { peer: self.shared.peer(worker)?, channel, epoch, wrote, requested: false })
    }

    /// Returns a local reader's client for the enumerator on `worker`; `vertex` is the source's position in
    /// the graph.
    pub fn remote_splits(&self, worker: WorkerId, vertex: u16, attempt: AttemptId) -> Result<AskSplit> {
        Ok(ask_remote(self.shared.peer(worker)?, vertex, attempt.job_epoch))
    }

    /// Registers a local enumerator.
    pub fn serve_splits(&self, vertex: u16, epoch: u32, ask: AskSplit) {
        self.shared.router.splits.serve(vertex, epoch, ask);
    }

    /// Frames dropped so far because they belonged to an older job epoch.
    pub fn stale_frames(&self) -> u64 {
        self.shared.router.inbox.stale_frames()
    }
}

impl ExchangeShared {
    fn lock(&self) -> MutexGuard<'_, ExchangeState> {
        // The state is always consistent, even if a lock holder panicked.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The connection to a worker; opened now if there is none.
    fn peer(&self, worker: WorkerId) -> Result<Arc<Peer>> {
        let mut state = self.lock();
        if let Some(peer) = state.outgoing.get(&worker) {
            return Ok(peer.clone());
        }
        let address = state.hosts.get(&worker).filter(|address| !address.is_empty());
        let Some(address) = address else {
            return Err(Error::internal(format!("the address of worker {} is unknown", worker.0)));
        };
        let peer = Peer::new(worker, address.clone(), self.options.window_bytes);
        state.outgoing.insert(worker, peer.clone());
        state.unopened.push(peer.clone());
        drop(state);
        self.wanted.notify_one();
        Ok(peer)
    }

    fn tell_alignment(&self, group: &str, watermark_ms: Option<i64>) {
        let (epoch, workers) = self.lock().aligned.clone();
        let channel = ChannelId { edge: 0, source: 0, target: 0 };
        let header = FrameHeader::new(Kind::Alignment, channel, epoch, 0);
        let report = AlignmentReport { group: group.to_string(), watermark_ms };
        for worker in workers {
            let told = self.peer(worker).and_then(|peer| {
                peer.outbox.push(epoch, channel, value_frame(header, &report)?);
                Ok(())
            });
            if let Err(error) = told {
                debug!(%error, group, "cannot send an alignment group update");
            }
        }
    }

    async fn run(
        self: Arc<Self>,
        mut incoming: mpsc::Receiver<Incoming>,
        mut stopped: watch::Receiver<bool>,
    ) {
        loop {
            tokio::select! {
                _ = stopped.wait_for(|stopped| *stopped) => return,
                () = self.wanted.notified() => {
                    let unopened = std::mem::take(&mut self.lock().unopened);
                    for peer in unopened {
                        tokio::spawn(self.clone().serve_outgoing(peer));
                    }
                }
                Some((handshake, stream)) = incoming.recv() => {
                    tokio::spawn(self.clone().serve_incoming(handshake, stream));
                }
            }
        }
    }

    async fn serve_outgoing(self: Arc<Self>, peer: Arc<Peer>) {
        let reason = match self.connect(&peer).await {
            Ok(stream) => connection::run(stream, peer.clone(), self.router.clone()).await,
            Err(error) => error,
        };
        self.lost(&peer, &reason).await;
    }

    async fn connect(&self, peer: &Peer) -> Result<Stream> {
        let deadline = Instant::now() + self.options.connect_deadline;
        let mut backoff = BACKOFF;
        loop {
            let pause = backoff.next_delay();
            let left = deadline.saturating_duration_since(Instant::now());
            let error = match timeout(left, self.shake_hands(peer, left)).await {
                Ok(Ok((stream, HandshakeReply::Accepted))) => return Ok(stream),
                Ok(Ok((_, HandshakeReply::Refused(reason)))) => {
                    return Err(Error::new(ErrorKind::Io, format!("{} refuses: {reason}", peer.place())));
                }
                Ok(Ok((_, HandshakeReply::NotYet(reason)))) => Error::new(ErrorKind::Io, reason),
                Ok(Err(error)) => error,
                Err(_) => Error::new(ErrorKind::Io, "it does not answer"),
            };
            if Instant::now() + pause >= deadline {
                let tried_ms = self.options.connect_deadline.as_millis();
                return Err(error.at(format!("{} was not reached within {tried_ms} ms", peer.place())));
            }
            debug!(%error, worker = peer.worker.0, address = peer.address, "retrying the connection");
            sleep(pause).await;
        }
    }

    async fn shake_hands(&self, peer: &Peer, deadline: Duration) -> Result<(Stream, HandshakeReply)> {
        let io = |error| Error::io("connect", error);
        let stream = TcpStream::connect(&peer.address).await.map_err(io)?;
        connection::prepare(&stream).map_err(io)?;
        let mut stream = match &self.options.tls {
            Some(tls) => {
                let name = handshake::called_name(self.options.job, peer.worker);
                tls.connect(stream, &name).await.map_err(no_tls)?
            }
            None => Stream::Plain(stream),
        };
        let handshake = Handshake {
            protocol: PROTOCOL,
            token: self.options.token.clone(),
            job: self.options.job,
            from: self.options.worker,
            to: peer.worker,
            window_bytes: self.options.window_bytes,
        };
        handshake::write(&mut stream, &handshake, deadline).await?;
        let reply = handshake::read_reply(&mut stream, deadline).await?;
        Ok((stream, reply))
    }

    async fn serve_incoming(self: Arc<Self>, handshake: Option<Handshake>, stream: std::net::TcpStream) {
        let (stream, peer) = match self.accept(handshake, stream).await {
            Ok(accepted) => accepted,
            Err(error) => return warn!(%error, "a connection is refused"),
        };
        let before = self.lock().incoming.insert(peer.worker, peer.clone());
        if let Some(before) = before {
            // The peer executor restarted before the loss of its old connection was detected.
            before.outbox.close();
        }
        let reason = connection::run(stream, peer.clone(), self.router.clone()).await;
        self.lost(&peer, &reason).await;
    }

    async fn accept(
        &self,
        handshake: Option<Handshake>,
        stream: std::net::TcpStream,
    ) -> Result<(Stream, Arc<Peer>)> {
        let io = |error| Error::io("accept", error);
        stream.set_nonblocking(true).map_err(io)?;
        let stream = TcpStream::from_std(stream).map_err(io)?;
        connection::prepare(&stream).map_err(io)?;
        let address = stream.peer_addr().map_err(io)?.to_string();
        let (handshake, mut stream) = match (handshake, &self.options.tls) {
            (None, Some(tls)) => {
                self.decrypt(stream, tls).await.map_err(|error| error.at(address.clone()))?
            }
            (Some(handshake), None) => (handshake, Stream::Plain(stream)),
            (handshake, _) => {
                let is = if handshake.is_some() { "plain" } else { "encrypted" };
                return Err(Error::internal(format!("the worker has handed over a connection that is {is}")));
            }
        };
        let (job, worker) = (self.options.job, self.options.worker);
        let checked = handshake.check(&self.options.token).and_then(|()| {
            if (handshake.job, handshake.to) == (job, worker) {
                return Ok(());
            }
            Err(Error::new(
                ErrorKind::Io,
                format!(
                    "this is job {job} on worker {}, not job {} on worker {}",
                    worker.0, handshake.job, handshake.to.0
                ),
            ))
        });
        let reply = match &checked {
            Ok(()) => HandshakeReply::Accepted,
            Err(error) => HandshakeReply::Refused(error.to_string()),
        };
        handshake::write_reply(&mut stream, &reply, REPLY_DEADLINE).await?;
        checked.map(|()| (stream, Peer::new(handshake.from, address, handshake.window_bytes)))
    }

    /// Accepts a peer that has a cluster certificate, and reads the handshake.
    async fn decrypt(&self, stream: TcpStream, tls: &Tls) -> Result<(Handshake, Stream)> {
        let Ok(_place) = self.strangers.try_acquire() else {
            return Err(Error::new(
                ErrorKind::Resources,
                "too many connections have not shown a certificate yet",
            ));
        };
        let Accepted::Encrypted(mut stream) = tls.accept(stream).await.map_err(no_tls)? else {
            return Err(Error::new(ErrorKind::Io, "it does not speak TLS"));
        };
        let handshake = handshake::read(&mut stream, REPLY_DEADLINE).await?;
        Ok((handshake, stream))
    }

    /// Handles a lost connection: stops further sends and notifies the tasks that used it.
    async fn lost(&self, peer: &Arc<Peer>, reason: &Error) {
        let current = {
            let mut guard = self.lock();
            let state = &mut *guard;
            let mut current = false;
            for peers in [&mut state.outgoing, &mut state.incoming] {
                if peers.get(&peer.worker).is_some_and(|known| Arc::ptr_eq(known, peer)) {
                    peers.remove(&peer.worker);
                    current = true;
                }
            }
            current
        };
        let reason = reason.to_string();
        let mut attempts = peer.break_off(&reason);
        // Losing a replaced connection does not affect the readers of its replacement.
        if current {
            attempts.extend(self.router.inbox.readers_from(peer.worker));
        }
        attempts.sort_unstable();
        attempts.dedup();
        if attempts.is_empty() {
            return debug!(reason, "a connection has ended");
        }
        warn!(reason, tasks = attempts.len(), "a connection is lost");
        // The task runtime may already be gone.
        let _ = self.events.send(Event { attempts, reason }).await;
    }
}

fn no_tls(failure: Failure) -> Error {
    Error::new(ErrorKind::Io, failure.text)
}
