//! One connection to each other member, opened on demand and reopened after a failure. They run on a
//! dedicated thread, since Cap'n Proto's clients cannot change threads.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use capnp_rpc::rpc_twoparty_capnp::Side;
use capnp_rpc::{RpcSystem, twoparty};
use flott_schema::security::{CONTROL_PROTOCOL, Token};
use flott_schema::wire::generated::control_capnp::coordinator;
use flott_schema::wire::generated::raft_capnp as form;
use flott_security::{Dialer, Reader, Stream, Tls, Writer};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::compat::{TokioAsyncReadCompatExt, TokioAsyncWriteCompatExt};

use super::calls::{append, campaign, dismiss, install_snapshot, read_program, status, store_program, vote};
use super::network::{Call, CallError, Network, Request};

/// Limit on queued or in-flight calls per member.
const CALLS_PER_MEMBER_MAX: usize = 64;

/// The TLS server name. It is arbitrary, since members authenticate each other by their certificate
/// authority.
const CALLED: &str = "coordinator.flott";

/// Timeout for a call that waits for a disk.
const SLOW_CALL: Duration = Duration::from_secs(30);

/// Settings for connecting to other coordinators.
#[derive(Clone, Debug)]
pub struct PeerOptions {
    /// The secret of the cluster.
    pub token: Token,
    /// TLS settings for the connections.
    pub tls: Option<Tls>,
    /// `host:port` of this coordinator's REST API, once known; followers pass it to clients while this one
    /// leads.
    pub rest_address: Arc<OnceLock<String>>,
    /// Deadline for making a connection.
    pub connect_timeout_ms: u64,
    /// How long heartbeats may go unanswered before the connection is dropped: data sent into a partition
    /// would delay later data.
    pub silence_max_ms: u64,
}

/// Creates the network to the other members. A dedicated thread executes its calls until the last clone is
/// dropped.
pub fn connect_peers(options: PeerOptions) -> io::Result<Network> {
    let (network, calls) = Network::new(options.rest_address.clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    std::thread::Builder::new().name("flott-peers".into()).spawn(move || {
        let connections = PeerConnections { calls, options: Rc::new(options), dialer: None };
        LocalSet::new().block_on(&runtime, connections.run());
    })?;
    Ok(network)
}

/// Like [`connect_peers`], over the connections of `dialer` and as tasks of the current [`LocalSet`].
pub fn dial_peers(options: PeerOptions, dialer: Arc<dyn Dialer>) -> Network {
    let (network, calls) = Network::new(options.rest_address.clone());
    spawn_local(PeerConnections { calls, options: Rc::new(options), dialer: Some(dialer) }.run());
    network
}

/// Executes the calls of a [`Network`].
struct PeerConnections {
    calls: mpsc::Receiver<Call>,
    options: Rc<PeerOptions>,
    dialer: Option<Arc<dyn Dialer>>,
}

impl PeerConnections {
    /// Runs until the network is dropped.
    async fn run(mut self) {
        let mut members: BTreeMap<String, mpsc::Sender<Request>> = BTreeMap::new();
        while let Some(Call { address, request }) = self.calls.recv().await {
            let queue = members.entry(address.clone()).or_insert_with(|| {
                let (queue, requests) = mpsc::channel(CALLS_PER_MEMBER_MAX);
                let peer = Peer {
                    address: address.clone(),
                    options: self.options.clone(),
                    dialer: self.dialer.clone(),
                    link: RefCell::default(),
                };
                spawn_local(serve(Rc::new(peer), requests));
                queue
            });
            // A full queue means that the member does not answer; the caller tries again.
            if let Err(refused) = queue.try_send(request) {
                let reason = "too many calls wait for it".to_string();
                refused.into_inner().fail(CallError { address, reason });
            }
        }
    }
}

struct Peer {
    address: String,
    options: Rc<PeerOptions>,
    dialer: Option<Arc<dyn Dialer>>,
    link: RefCell<Option<Link>>,
}

/// A connection; its tasks end when it is dropped.
struct Link {
    number: u64,
    client: form::raft_peer::Client,
    pulse: Rc<Pulse>,
    rpc: JoinHandle<()>,
}

/// The liveness of a connection's peer.
struct Pulse {
    /// The time of the last response.
    heard: Cell<Instant>,
    /// In-flight calls that may be slow and delay others: snapshot and program chunks.
    slow: Cell<usize>,
    silence_max: Duration,
}

impl Pulse {
    fn new(silence_max_ms: u64) -> Self {
        let silence_max = Duration::from_millis(silence_max_ms);
        Pulse { heard: Cell::new(Instant::now()), slow: Cell::new(0), silence_max }
    }

    /// Returns when nothing has been answered for too long since `began`.
    async fn stops(&self, began: Instant) {
        loop {
            let limit = match self.slow.get() {
                0 => self.silence_max,
                _ => self.silence_max.max(SLOW_CALL),
            };
            let silent_since = self.heard.get().max(began);
            if silent_since.elapsed() >= limit {
                return;
            }
            sleep_until((silent_since + limit).min(Instant::now() + self.silence_max)).await;
        }
    }

    fn slow_call(self: &Rc<Self>) -> SlowCall {
        self.slow.set(self.slow.get() + 1);
        SlowCall(self.clone())
    }
}

/// A guard held for the duration of a slow call.
struct SlowCall(Rc<Pulse>);

impl Drop for SlowCall {
    fn drop(&mut self) {
        self.0.slow.set(self.0.slow.get() - 1);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.rpc.abort();
    }
}

async fn serve(peer: Rc<Peer>, mut requests: mpsc::Receiver<Request>) {
    let mut connections = 0;
    while let Some(request) = requests.recv().await {
        if request.is_abandoned() {
            continue;
        }
        // The member may have been restarted since the last call.
        if peer.link.borrow().as_ref().is_none_or(|link| link.rpc.is_finished()) {
            connections += 1;
            let limit = Duration::from_millis(peer.options.connect_timeout_ms);
            let link = match timeout(limit, peer.connect(connections)).await {
                Ok(link) => link,
                Err(_) => Err(format!("no connection within {} ms", limit.as_millis())),
            };
            match link {
                Ok(link) => *peer.link.borrow_mut() = Some(link),
                Err(reason) => {
                    tracing::debug!(address = peer.address, reason, "coordinator not reached");
                    request.fail(CallError { address: peer.address.clone(), reason });
                    continue;
                }
            }
        }
        let link = peer.link.borrow().as_ref().map(|it| (it.number, it.client.clone(), it.pulse.clone()));
        if let Some((number, client, pulse)) = link {
            let peer = peer.clone();
            spawn_local(async move {
                if carry_out(&peer, client, &pulse, request).await.is_err() {
                    // The next call reconnects; a newer connection is kept.
                    let mut link = peer.link.borrow_mut();
                    drop(link.take_if(|link| link.number == number));
                }
            });
        }
    }
}

impl Peer {
    fn rest_address(&self) -> &str {
        self.options.rest_address.get().map_or("", String::as_str)
    }

    async fn open(&self) -> Result<(Reader, Writer), String> {
        if let Some(dialer) = &self.dialer {
            return dialer.dial(&self.address).await.map_err(|error| error.to_string());
        }
        let stream = TcpStream::connect(&self.address).await.map_err(|error| error.to_string())?;
        prepare(&stream, self.options.silence_max_ms).map_err(|error| error.to_string())?;
        let stream = match &self.options.tls {
            Some(tls) => tls.connect(stream, CALLED).await.map_err(|failure| failure.text)?,
            None => Stream::Plain(stream),
        };
        Ok(stream.split())
    }

    async fn connect(&self, number: u64) -> Result<Link, String> {
        let (reader, writer) = self.open().await?;
        let network = twoparty::VatNetwork::new(
            futures_util::io::BufReader::new(reader.compat()),
            futures_util::io::BufWriter::new(writer.compat_write()),
            Side::Client,
            capnp::message::ReaderOptions::default(),
        );
        let mut system = RpcSystem::new(Box::new(network), None);
        let coordinator: coordinator::Client = system.bootstrap(Side::Server);
        let rpc = spawn_local(async move {
            // Calls detect the closed connection themselves.
            let _ = system.await;
        });
        let guard = AbortOnDrop(Some(rpc));
        let mut hello = coordinator.connect_request();
        {
            let mut hello = hello.get().init_hello();
            hello.set_protocol(CONTROL_PROTOCOL);
            hello.set_version(env!("CARGO_PKG_VERSION"));
            hello.set_token(self.options.token.reveal());
        }
        let connected = hello.send().promise.await.map_err(|error| error.to_string())?;
        let cluster = connected.get().and_then(|it| it.get_cluster()).map_err(|error| error.to_string())?;
        let peer = cluster.raft_request().send().promise.await.map_err(|error| error.to_string())?;
        let client = peer.get().and_then(|it| it.get_peer()).map_err(|error| error.to_string())?;
        let pulse = Rc::new(Pulse::new(self.options.silence_max_ms));
        Ok(Link { number, client, pulse, rpc: guard.keep() })
    }
}

/// Sends messages without delay, and detects a dead host: the OS stops retransmitting after `silence_ms`
/// instead of backing off further.
fn prepare(stream: &TcpStream, silence_ms: u64) -> io::Result<()> {
    stream.set_nodelay(true)?;
    flott_host::limit_silence(stream, Duration::from_millis(silence_ms))
}

/// Aborts the tasks of a failed connection attempt.
struct AbortOnDrop(Option<JoinHandle<()>>);

impl AbortOnDrop {
    fn keep(mut self) -> JoinHandle<()> {
        self.0.take().expect("kept once")
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        if let Some(rpc) = &self.0 {
            rpc.abort();
        }
    }
}

/// Makes a call and replies to the caller; fails if the connection is unusable.
async fn carry_out(
    peer: &Peer,
    client: form::raft_peer::Client,
    pulse: &Rc<Pulse>,
    request: Request,
) -> Result<(), ()> {
    let began = Instant::now();
    let is_slow =
        matches!(request, Request::Snapshot(..) | Request::StoreProgram(..) | Request::ReadProgram { .. });
    let _slow = is_slow.then(|| pulse.slow_call());
    macro_rules! answer {
        ($reply:ident, $call:expr) => {{
            let mut reply = $reply;
            let outcome = tokio::select! {
                // The caller has cancelled; the peer cancels too.
                () = reply.closed(), if is_slow => return Ok(()),
                outcome = $call => outcome,
                // Wait for heartbeats longer than openraft does: their responses show whether the member is
                // alive.
                () = pulse.stops(began), if !is_slow => {
                    let silence_ms = began.elapsed().as_millis();
                    tracing::warn!(address = peer.address, silence_ms, "closing the connection to an unresponsive coordinator");
                    Err(capnp::Error::disconnected(format!("it was silent for {silence_ms} ms")))
                }
            };
            let is_lost = outcome.is_err();
            if !is_lost {
                pulse.heard.set(Instant::now());
            }
            let error = |reason: String| CallError { address: peer.address.clone(), reason };
            let _ =
                reply.send(outcome.map_err(|lost| error(lost.to_string())).and_then(|it| it.map_err(error)));
            if is_lost { Err(()) } else { Ok(()) }
        }};
    }
    match request {
        Request::Append(to, rpc, reply) => answer!(reply, append(&client, to, &rpc, peer.rest_address())),
        Request::Vote(to, rpc, reply) => answer!(reply, vote(&client, to, &rpc)),
        Request::Snapshot(to, rpc, reply) => answer!(reply, install_snapshot(&client, to, &rpc)),
        Request::StoreProgram(part, reply) => answer!(reply, store_program(&client, &part)),
        Request::ReadProgram { digest, offset, length, reply } => {
            answer!(reply, read_program(&client, digest, offset, length))
        }
        Request::Status(reply) => answer!(reply, status(&client)),
        Request::Dismiss(member, reply) => answer!(reply, dismiss(&client, member)),
        Request::Campaign(member, reply) => answer!(reply, campaign(&client, member)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn silence_counts_from_the_last_answer_or_the_call_and_slow_calls_get_their_time() {
        let limit = Duration::from_millis(30);
        let pulse = Rc::new(Pulse::new(30));
        let began = Instant::now();
        pulse.stops(began).await;
        assert!(began.elapsed() >= limit);
        pulse.heard.set(Instant::now());
        let heard = pulse.heard.get();
        pulse.stops(began).await;
        assert!(heard.elapsed() >= limit);

        let slow = pulse.slow_call();
        assert!(timeout(4 * limit, pulse.stops(began)).await.is_err());
        drop(slow);
        timeout(SLOW_CALL, pulse.stops(began)).await.unwrap();
    }

    #[tokio::test]
    async fn a_connection_knows_how_long_it_may_be_silent() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        prepare(&stream, u64::MAX).unwrap();
        prepare(&stream, 2_400).unwrap();
        assert!(stream.nodelay().unwrap());
    }
}
