//! A proxy between a connector and its server that can cut and throttle connections.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::server::Server;

/// Bytes per read.
const PIECE: usize = 16 << 10;
/// Timeout for connecting to the server.
const CONNECT: Duration = Duration::from_secs(5);
/// Polling interval while traffic is stalled.
const LOOK: Duration = Duration::from_millis(5);

/// Listens on loopback and forwards traffic to a server, unless cut or stalled.
///
/// Suits clients that keep using their configured address. Kafka clients, for example, switch to the broker's
/// advertised address.
pub struct Proxy {
    address: SocketAddr,
    shared: Arc<ProxyState>,
}

struct ProxyState {
    is_cut: AtomicBool,
    is_held: AtomicBool,
    is_closed: AtomicBool,
    /// 0 means unlimited.
    bytes_per_second: AtomicU64,
    request_delay_ms: AtomicU64,
    answered_bytes: AtomicU64,
    connections: Mutex<Vec<TcpStream>>,
    /// See [`Proxy::intercept`].
    wanted: Mutex<Option<(Vec<u8>, SyncSender<LateRequest>)>>,
}

/// A request that the network has delayed. Its connection to the server stays open.
pub struct LateRequest {
    client: TcpStream,
    server: TcpStream,
    bytes: Vec<u8>,
    answers: Arc<AtomicU64>,
}

impl LateRequest {
    /// Closes the client's connection.
    pub fn hang_up(&self) {
        let _ = self.client.shutdown(Shutdown::Both);
    }

    /// Sends it on, and waits for the server's answer.
    pub fn deliver(mut self, patience: Duration) {
        let (before, started) = (self.answers.load(Ordering::Relaxed), Instant::now());
        self.server.write_all(&self.bytes).expect("the server still listens");
        while self.answers.load(Ordering::Relaxed) == before {
            assert!(started.elapsed() < patience, "the server does not answer a late request");
            std::thread::sleep(LOOK);
        }
    }
}

impl Proxy {
    /// Starts a proxy to a server on loopback.
    pub fn to(server: SocketAddr) -> Self {
        Proxy::between(SocketAddr::from(([127, 0, 0, 1], 0)), server)
    }

    /// Like [`Proxy::to`], listening on `address`: for a server that advertises it.
    pub fn between(address: SocketAddr, server: SocketAddr) -> Self {
        assert!(server.ip().is_loopback(), "checks run against servers on the loopback, not {server}");
        let listener = TcpListener::bind(address).expect("a port on the loopback");
        let address = listener.local_addr().expect("the address of a listener");
        let shared = Arc::new(ProxyState {
            is_cut: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            bytes_per_second: AtomicU64::new(0),
            request_delay_ms: AtomicU64::new(0),
            answered_bytes: AtomicU64::new(0),
            connections: Mutex::default(),
            wanted: Mutex::default(),
        });
        let of_thread = shared.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if of_thread.is_closed.load(Ordering::Relaxed) {
                    return;
                }
                // While the proxy is cut, new connections are dropped.
                if !of_thread.is_cut.load(Ordering::Relaxed) {
                    let _ = of_thread.connect(client, server);
                }
            }
        });
        Proxy { address, shared }
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Limits bytes per second, per connection and direction; `None` is unlimited.
    pub fn limit(&self, bytes_per_second: Option<u64>) {
        self.shared.bytes_per_second.store(bytes_per_second.unwrap_or(0), Ordering::Relaxed);
    }

    /// How much the server has sent to all clients.
    pub fn downloaded_bytes(&self) -> u64 {
        self.shared.answered_bytes.load(Ordering::Relaxed)
    }

    /// Delays what clients send. That slows requests, but not a stream from the server.
    pub fn delay_requests(&self, delay: Duration) {
        self.shared.request_delay_ms.store(delay.as_millis() as u64, Ordering::Relaxed);
    }

    /// Stalls all traffic, like a network partition: connections stay open, and sent data arrives once
    /// released.
    pub fn hold(&self, is_held: bool) {
        self.shared.is_held.store(is_held, Ordering::Relaxed);
    }

    /// Keeps back the next request that has these bytes. It must be small enough for one read.
    pub fn intercept(&self, part: &[u8]) -> Receiver<LateRequest> {
        let (sender, receiver) = sync_channel(1);
        *self.shared.wanted.lock().expect("no thread has panicked") = Some((part.into(), sender));
        receiver
    }
}

impl Server for Proxy {
    fn take_away(&mut self) {
        self.shared.is_cut.store(true, Ordering::Relaxed);
        self.shared.cut();
    }

    fn give_back(&mut self) {
        self.shared.is_cut.store(false, Ordering::Relaxed);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, Ordering::Relaxed);
        self.hold(false);
        self.shared.cut();
        // Wakes the listener so that it exits.
        let _ = TcpStream::connect_timeout(&self.address, CONNECT);
    }
}

impl ProxyState {
    fn connections(&self) -> std::sync::MutexGuard<'_, Vec<TcpStream>> {
        self.connections.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    fn cut(&self) {
        for connection in self.connections().drain(..) {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }

    fn connect(self: &Arc<Self>, client: TcpStream, server: SocketAddr) -> std::io::Result<()> {
        let server = TcpStream::connect_timeout(&server, CONNECT)?;
        self.connections().extend([client.try_clone()?, server.try_clone()?]);
        // The proxy may have been cut since the last check.
        if self.is_cut.load(Ordering::Relaxed) {
            self.cut();
        }
        let answers = Arc::<AtomicU64>::default();
        for (from, to, is_request) in
            [(client.try_clone()?, server.try_clone()?, true), (server, client, false)]
        {
            to.set_nodelay(true)?;
            let (shared, answers) = (self.clone(), answers.clone());
            std::thread::spawn(move || shared.carry(from, to, is_request, answers));
        }
        Ok(())
    }

    fn carry(&self, mut from: TcpStream, mut to: TcpStream, is_request: bool, answers: Arc<AtomicU64>) {
        let mut piece = vec![0; PIECE];
        while let Ok(count @ 1..) = from.read(&mut piece) {
            if is_request {
                std::thread::sleep(Duration::from_millis(self.request_delay_ms.load(Ordering::Relaxed)));
                let is_wanted = |(part, _): &mut (Vec<u8>, _)| {
                    piece[..count].windows(part.len()).any(|some| some == part)
                };
                if let Some((_, test)) =
                    self.wanted.lock().ok().and_then(|mut wanted| wanted.take_if(is_wanted))
                {
                    let _ = test.send(LateRequest {
                        client: from,
                        server: to,
                        bytes: piece[..count].into(),
                        answers,
                    });
                    return;
                }
            } else {
                answers.fetch_add(1, Ordering::Relaxed);
                self.answered_bytes.fetch_add(count as u64, Ordering::Relaxed);
            }
            while self.is_held.load(Ordering::Relaxed) {
                std::thread::sleep(LOOK);
            }
            if to.write_all(&piece[..count]).is_err() {
                break;
            }
            let per_second = self.bytes_per_second.load(Ordering::Relaxed);
            if per_second > 0 {
                std::thread::sleep(Duration::from_secs_f64(count as f64 / per_second as f64));
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_open(client: &mut TcpStream) -> bool {
        client.set_read_timeout(Some(CONNECT)).unwrap();
        client.write_all(b"x").is_ok() && matches!(client.read(&mut [0]), Ok(1))
    }

    #[test]
    fn a_proxy_carries_both_ways_while_it_is_not_cut() {
        let echo = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut proxy = Proxy::to(echo.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut client in echo.incoming().flatten() {
                std::thread::spawn(move || std::io::copy(&mut client.try_clone().unwrap(), &mut client));
            }
        });
        let connect = |proxy: &Proxy| TcpStream::connect(proxy.address()).unwrap();
        let mut before = connect(&proxy);
        assert!(is_open(&mut before));
        proxy.take_away();
        assert!(!is_open(&mut before), "an open connection is cut");
        assert!(!is_open(&mut connect(&proxy)), "a new one is sent away");
        proxy.give_back();
        let mut held = connect(&proxy);
        assert!(is_open(&mut held));
        proxy.hold(true);
        held.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
        held.write_all(b"x").unwrap();
        assert!(held.read(&mut [0]).is_err(), "nothing passes");
        proxy.hold(false);
        held.set_read_timeout(Some(CONNECT)).unwrap();
        assert_eq!(held.read(&mut [0]).unwrap(), 1, "it arrives later");
        proxy.delay_requests(Duration::from_millis(50));
        let sent = std::time::Instant::now();
        assert!(is_open(&mut held) && sent.elapsed() >= Duration::from_millis(50), "a request is delayed");
    }
}
