//! Blocking sockets with deadlines and optional TLS.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use flott_schema::{Error, ErrorCode, Result};
use openssl::ssl::{HandshakeError, SslStream};
use openssl::x509::X509VerifyResult;
use socket2::{SockRef, TcpKeepalive};

use crate::settings::{Tls, TlsMode};
use crate::ssl::{self, Fallback};
use crate::tcp;

/// A dead host is noticed after about a minute, also during a long query.
const KEEPALIVE: Duration = Duration::from_secs(6);

/// A connection to a server.
pub enum Socket {
    Plain(TcpStream),
    Tls(Box<SslStream<TcpStream>>),
}

impl Socket {
    /// `timeout` also bounds each read and write, until [`set_timeout`](Self::set_timeout).
    pub fn connect(host: &str, port: u16, timeout: Duration) -> Result<Self> {
        Self::opened(host, port, tcp::connect((host, port), timeout))
    }

    pub(crate) fn opened(host: &str, port: u16, stream: io::Result<TcpStream>) -> Result<Self> {
        let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
        let probed = |stream: TcpStream| -> io::Result<Self> {
            SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
            Ok(Socket::Plain(stream))
        };
        stream.and_then(probed).map_err(|error| {
            transient(format!("cannot connect to {host}:{port}: {error}"))
                .about(format!("{host}:{port}"))
                .with_remedy("check the address, and that the server runs")
        })
    }

    pub fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        tcp::set_timeout(self.tcp(), timeout)
    }

    pub fn tcp(&self) -> &TcpStream {
        match self {
            Socket::Plain(stream) => stream,
            Socket::Tls(stream) => stream.get_ref(),
        }
    }

    pub fn is_encrypted(&self) -> bool {
        matches!(self, Socket::Tls(_))
    }

    /// Starts TLS, once the protocol has agreed on it.
    pub fn encrypt(self, host: &str, tls: &Tls) -> Result<Self> {
        encrypt(self, host, tls, None)
    }
}

/// Starts TLS. With `fallback`, a certificate that rustls accepts is trusted too.
pub fn encrypt(socket: Socket, host: &str, tls: &Tls, fallback: Fallback) -> Result<Socket> {
    let Socket::Plain(stream) = socket else { return Ok(socket) };
    let failed = match ssl::configured(tls, host, fallback)?.connect(stream) {
        Ok(stream) => return Ok(Socket::Tls(Box::new(stream))),
        Err(HandshakeError::SetupFailure(error)) => return Err(error.into()),
        Err(HandshakeError::Failure(failed) | HandshakeError::WouldBlock(failed)) => failed,
    };
    let verdict = failed.ssl().verify_result();
    let error = match tls.mode >= TlsMode::VerifyCa && verdict != X509VerifyResult::OK {
        true => Error::configuration(format!("the certificate of {host} is not trusted: {verdict}"))
            .with_remedy("give the authority that signed it, and use a host name that it lists"),
        false if failed.error().io_error().is_some_and(is_timeout) => {
            transient(format!("TLS with {host} timed out"))
        }
        false => transient(format!("TLS with {host} failed: {}", failed.error())),
    };
    Err(if ssl::is_cut(&failed) { error } else { error.with_code(ErrorCode::TlsFailed) }.about(host))
}

fn transient(text: String) -> Error {
    Error::new(flott_schema::ErrorKind::Io, text).with_code(ErrorCode::ConnectionFailed)
}

/// Whether a read or write ran into its deadline.
pub fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

/// The transient error for a failed read or write. `server` is like `PostgreSQL at db:5432`.
pub fn lost(server: &str, error: &io::Error) -> Error {
    transient(match error.kind() {
        _ if is_timeout(error) => format!("{server} did not answer in time; check its load and locks"),
        ErrorKind::UnexpectedEof => format!("{server} closed the connection; see its log"),
        _ => format!("the connection to {server} is lost: {error}"),
    })
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = match self {
                Socket::Plain(stream) => stream.read(buffer),
                Socket::Tls(stream) => stream.read(buffer),
            };
            if !read.as_ref().is_err_and(|error| error.kind() == ErrorKind::Interrupted) {
                return read;
            }
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Socket::Plain(stream) => stream.write(bytes),
            Socket::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
