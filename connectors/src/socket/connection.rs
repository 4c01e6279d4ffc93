//! A connection that reconnects when it closes.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Sleep, sleep, timeout};

use flott_net::Backoff;
use flott_schema::{Error, Result};

use super::SocketText;

/// A connection to one address.
pub struct Connection {
    settings: SocketText,
    address: String,
    state: ConnectionState,
    /// Consecutive failures.
    failures: u32,
    /// Set from an orderly close until the next attempt succeeds or fails.
    closed_at: Option<Instant>,
}

enum ConnectionState {
    Waiting(Pin<Box<Sleep>>),
    Connecting(Pin<Box<dyn Future<Output = io::Result<TcpStream>>>>),
    Connected(TcpStream),
    Ended,
}

/// The result of a read.
#[derive(Debug, PartialEq, Eq)]
pub enum Received {
    /// The number of bytes read.
    Bytes(usize),
    /// The connection closed; any further data comes from a new one.
    Closed,
}

impl Connection {
    /// Connects when it is first read from.
    pub fn new(settings: SocketText) -> Self {
        let address = format!("{}:{}", settings.host, settings.port);
        let state = connecting(&settings);
        Connection { settings, address, state, failures: 0, closed_at: None }
    }

    /// The address, for display.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// A peer that closes quiet connections is still reachable.
    pub fn is_reachable(&self) -> bool {
        matches!(self.state, ConnectionState::Connected(_)) || self.closed_at.is_some()
    }

    /// For how long data may have been missed. A new connection counts as an answer, which data may follow.
    pub fn silence(&self) -> Option<Duration> {
        self.closed_at.map(|then| then.elapsed()).or((self.failures > 0).then_some(Duration::ZERO))
    }

    /// Whether no more data will arrive.
    pub fn has_ended(&self) -> bool {
        matches!(self.state, ConnectionState::Ended)
    }

    /// Reads into `room`. Must be called within a tokio runtime.
    pub fn poll_read(&mut self, room: &mut [u8], cx: &mut Context<'_>) -> Poll<Result<Received>> {
        loop {
            match &mut self.state {
                ConnectionState::Ended => return Poll::Ready(Ok(Received::Closed)),
                ConnectionState::Waiting(sleep) => {
                    ready!(sleep.as_mut().poll(cx));
                    self.state = connecting(&self.settings);
                }
                ConnectionState::Connecting(connect) => match ready!(connect.as_mut().poll(cx)) {
                    Ok(stream) => (self.state, self.closed_at) = (ConnectionState::Connected(stream), None),
                    Err(error) => self.failed("cannot connect to", error)?,
                },
                ConnectionState::Connected(stream) => {
                    let mut buffer = ReadBuf::new(room);
                    match ready!(Pin::new(stream).poll_read(cx, &mut buffer)) {
                        Ok(()) if buffer.filled().is_empty() => {
                            self.closed_at = Some(Instant::now());
                            if !self.retry() {
                                self.state = ConnectionState::Ended;
                            }
                            return Poll::Ready(Ok(Received::Closed));
                        }
                        Ok(()) => {
                            self.failures = 0;
                            return Poll::Ready(Ok(Received::Bytes(buffer.filled().len())));
                        }
                        Err(error) => {
                            self.failed("lost the connection to", error)?;
                            return Poll::Ready(Ok(Received::Closed));
                        }
                    }
                }
            }
        }
    }

    /// Waits for the next attempt; false if there is none.
    fn retry(&mut self) -> bool {
        let SocketText { retries, retry_delay, retry_delay_max, .. } = self.settings;
        if self.failures >= retries && retries != u32::MAX {
            return false;
        }
        let delay = Backoff::new(retry_delay, retry_delay_max.max(retry_delay)).delay(self.failures);
        self.failures = self.failures.saturating_add(1);
        self.state = ConnectionState::Waiting(Box::pin(sleep(delay)));
        true
    }

    fn failed(&mut self, what: &str, error: io::Error) -> Result<()> {
        self.closed_at = None;
        if self.retry() {
            tracing::warn!(address = %self.address, failures = self.failures, "{what} a socket source's peer: {error}");
            return Ok(());
        }
        self.state = ConnectionState::Ended;
        let tried = match self.settings.retries {
            0 => String::new(),
            retries => format!(" (after {retries} retries)"),
        };
        Err(Error::io(format!("{what} '{}'{tried}", self.address), error))
    }
}

fn connecting(settings: &SocketText) -> ConnectionState {
    let (host, port) = (settings.host.clone(), settings.port);
    let limit: Duration = settings.connect_timeout;
    ConnectionState::Connecting(Box::pin(async move {
        match timeout(limit, TcpStream::connect((host, port))).await {
            Ok(connected) => connected,
            Err(_) => Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("no answer within {} ms", limit.as_millis()),
            )),
        }
    }))
}
