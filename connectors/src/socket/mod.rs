//! A source of lines from a TCP connection, for trying things out (`nc -lk 9999`) and simple feeds.
//!
//! Callers: job authors. Not allowed here: blocking; a pending read registers its waker
//! with the connection.
//!
//! A socket cannot be replayed, so there is no position to store. A job restored from a checkpoint
//! reconnects, and loses the lines that arrived between the checkpoint and the failure (at most once). The
//! checkpoint covers earlier lines, except those still unread in the reader's buffer.

mod connection;
mod reader;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{Assignment, Boundedness, Source, SplitEnumerator};
use flott_schema::{Error, Result};

use crate::bad_record::{BadRecords, OnBadRecord};

pub use reader::SocketReader;

/// Reads lines from one connection, in one task; other tasks of the source stay idle, so use parallelism 1. A
/// job failure may lose lines (at most once), since they cannot be replayed. The source ends when the peer
/// closes the connection and no retries are left: immediately by default, as in Flink.
///
/// ```
/// use std::time::Duration;
/// use flott_connectors::socket::SocketText;
/// let lines = SocketText::new("localhost", 9999).retries(5).retry_delay(Duration::from_millis(200));
/// ```
#[derive(Clone, Debug)]
pub struct SocketText {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) delimiter: u8,
    pub(crate) retries: u32,
    pub(crate) retry_delay: Duration,
    pub(crate) retry_delay_max: Duration,
    pub(crate) connect_timeout: Duration,
    pub(crate) max_line_bytes: usize,
    on_bad_record: OnBadRecord,
}

impl SocketText {
    /// Lines from `host:port`.
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        SocketText {
            host: host.into(),
            port,
            delimiter: b'\n',
            retries: 0,
            retry_delay: Duration::from_millis(500),
            retry_delay_max: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(10),
            max_line_bytes: 64 << 20,
            on_bad_record: OnBadRecord::default(),
        }
    }

    /// The line delimiter. Default: `\n`, which also accepts `\r\n`.
    pub fn delimiter(mut self, delimiter: u8) -> Self {
        self.delimiter = delimiter;
        self
    }

    /// Consecutive reconnect attempts after connecting fails or the connection closes; `u32::MAX` for
    /// unlimited. The count resets when data arrives. A line truncated by a disconnect is emitted as is.
    /// Default 0.
    pub fn retries(mut self, retries: u32) -> Self {
        self.retries = retries;
        self
    }

    /// The delay before the first retry; it doubles with each retry, up to 30 seconds. Default 500 ms.
    pub fn retry_delay(mut self, delay: Duration) -> Self {
        self.retry_delay = delay;
        self
    }

    /// How long connecting may take. Default 10 seconds.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// A line longer than this is an error. Default 64 MiB.
    pub fn max_line_bytes(mut self, bytes: usize) -> Self {
        self.max_line_bytes = bytes;
        self
    }

    /// What to do with lines that are not UTF-8. Default: fail.
    pub fn on_bad_record(mut self, policy: OnBadRecord) -> Self {
        self.on_bad_record = policy;
        self
    }
}

/// The one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SocketSplit;

impl Source for SocketText {
    type Record = String;
    type Split = SocketSplit;
    type Enumerator = SocketEnumerator;
    type Reader = SocketReader;

    fn boundedness(&self) -> Boundedness {
        Boundedness::Unbounded
    }

    fn check(&self) -> Result<()> {
        if self.host.is_empty() || self.port == 0 {
            return Err(Error::configuration(format!(
                "socket address '{}:{}' is not complete",
                self.host, self.port
            ))
            .with_remedy("give a host and a port from 1 to 65535"));
        }
        self.on_bad_record.check()
    }

    fn enumerator(&self, _parallelism: u32) -> Result<SocketEnumerator> {
        Ok(SocketEnumerator { handed_out: false })
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<SocketReader> {
        let bad = BadRecords::new(self.on_bad_record.clone(), ctx.metrics.clone());
        Ok(SocketReader::new(self.clone(), bad))
    }
}

/// Assigns the connection to the first reader that requests a split.
pub struct SocketEnumerator {
    handed_out: bool,
}

impl SplitEnumerator for SocketEnumerator {
    type Split = SocketSplit;

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<SocketSplit>> {
        match std::mem::replace(&mut self.handed_out, true) {
            false => Ok(Assignment::Split(SocketSplit)),
            true => Ok(Assignment::NoMore),
        }
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(&self.handed_out, &mut bytes)?;
        Ok(bytes)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.handed_out = decode_value(state)?;
        Ok(())
    }
}
