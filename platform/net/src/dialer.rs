//! Runs ureq on [`Socket`], so that HTTP servers are verified as brokers and databases are.

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flott_schema::{Error, Result};
use openssl::hash::MessageDigest;
use openssl::x509::{X509Ref, X509StoreContext};
use ureq::Agent;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport,
};

use crate::socket::{Socket, is_timeout};
use crate::{ssl, tcp};

const BUFFER_BYTES: usize = 128 << 10;

/// Opens the connections of an agent. A request's own timeout comes before the two here.
pub struct Dialer {
    pub connect_timeout: Duration,
    pub socket_timeout: Duration,
    /// Secures a new socket. It also gets the host, and whether the URL asks for TLS.
    pub secure: Box<dyn Fn(Socket, &str, bool) -> Result<Socket> + Send + Sync>,
}

impl Dialer {
    pub fn agent(self, config: Config) -> Agent {
        Agent::with_parts(config, self, Unresolved)
    }

    fn dial(&self, details: &ConnectionDetails) -> Result<Socket> {
        let host = details.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = details.uri.port_u16().unwrap_or(if details.needs_tls() { 443 } else { 80 });
        let stream = match details.timeout.not_zero() {
            Some(left) => tcp::connect_by(host, port, Instant::now() + *left),
            None => tcp::connect((host, port), self.connect_timeout),
        };
        (self.secure)(Socket::opened(host, port, stream)?, host, details.needs_tls())
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}

impl Connector for Dialer {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails, _: Option<()>) -> Result<Option<Self::Out>, ureq::Error> {
        let socket = self.dial(details).map_err(|error| ureq::Error::Other(Box::new(NoConnection(error))))?;
        let buffers = LazyBuffers::new(BUFFER_BYTES, BUFFER_BYTES);
        Ok(Some(Box::new(Connection { socket, buffers, timeout: self.socket_timeout })))
    }
}

/// Carries an error of ours through ureq.
#[derive(Debug)]
pub struct NoConnection(pub Error);

impl fmt::Display for NoConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for NoConnection {}

/// [`Socket`] resolves names itself, so this address is never used.
#[derive(Debug)]
struct Unresolved;

impl Resolver for Unresolved {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let mut addresses = self.empty();
        addresses.push(SocketAddr::from(([0, 0, 0, 0], 0)));
        Ok(addresses)
    }
}

/// Whether the certificate with this SHA-256 vouches for the server.
/// Anybody can send the authority's certificate, so the server's own must also lead to it.
pub fn is_signed_by(socket: &Socket, fingerprint: &[u8]) -> Result<bool> {
    let Socket::Tls(stream) = socket else { return Ok(false) };
    let (Some(own), Some(chain)) = (stream.ssl().peer_certificate(), stream.ssl().peer_cert_chain()) else {
        return Ok(false);
    };
    let is_pinned =
        |one: &&X509Ref| one.digest(MessageDigest::sha256()).is_ok_and(|hash| *hash == *fingerprint);
    let Some(pinned) = chain.iter().find(is_pinned) else { return Ok(false) };
    let store = ssl::store(vec![pinned.to_owned()])?;
    Ok(X509StoreContext::new()?.init(&store, &own, chain, |context| context.verify_cert())?)
}

struct Connection {
    socket: Socket,
    buffers: LazyBuffers,
    timeout: Duration,
}

impl Connection {
    fn within<T>(
        &mut self,
        next: NextTimeout,
        work: impl FnOnce(&mut Self) -> io::Result<T>,
    ) -> Result<T, ureq::Error> {
        if next.after.is_zero() {
            return Err(ureq::Error::Timeout(next.reason));
        }
        // macOS refuses this once the server has hung up, though its answer can still be read.
        let _ = self.socket.set_timeout(next.not_zero().map_or(self.timeout, |left| *left));
        work(self)
            .map_err(|error| if is_timeout(&error) { ErrorKind::TimedOut.into() } else { error })
            .map_err(ureq::Error::Io)
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.socket.tcp().fmt(f)
    }
}

impl Transport for Connection {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, next: NextTimeout) -> Result<(), ureq::Error> {
        self.within(next, |own| own.socket.write_all(&own.buffers.output()[..amount]))
    }

    fn await_input(&mut self, next: NextTimeout) -> Result<bool, ureq::Error> {
        let amount = self.within(next, |own| own.socket.read(own.buffers.input_append_buf()))?;
        self.buffers.input_appended(amount);
        Ok(amount > 0)
    }

    /// An idle connection has nothing to read, unless the server has closed it.
    fn is_open(&mut self) -> bool {
        let tcp = self.socket.tcp();
        tcp.set_nonblocking(true).is_ok()
            && tcp.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
            && tcp.set_nonblocking(false).is_ok()
    }

    fn is_tls(&self) -> bool {
        self.socket.is_encrypted()
    }
}
