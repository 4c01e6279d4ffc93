//! Files in HDFS, over its REST API (WebHDFS), which every NameNode and DataNode serves.
//!
//! * [`Hdfs`]: the files of one cluster. `files` has the file system operations; `small` the files that an
//!   application's processes exchange
//! * [`Reader`]: reads a file from any available DataNode
//! * [`client`], [`configure`]: the clusters that this process knows
//! * [`is_outage`], [`error_at`]: whether an error passes when the cluster is back
//! * internal: `delegation` gets and replaces tokens; `failure` builds error messages with remedies
//!
//! When its writer is done, a file is complete and on the DataNodes' disks. Not allowed here:
//! treating a file as complete because its connection ended.

mod clusters;
mod delegation;
mod failure;
mod files;
mod reader;
mod small;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_net::Backoff;
use flott_schema::{Error, ErrorKind};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::http::{Answer, Http, Method};
use crate::site::FileSystem;

pub use clusters::{Settings, client, configure, settings};
pub use delegation::TOKEN_KIND;
pub use failure::{error_at, is_outage};
pub use files::{Entry, Source};
pub use reader::Reader;
pub use small::FileStatus;

/// Leaves only alphanumerics and these characters unescaped in a path.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Between rounds over the NameNodes.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));

/// The files of a cluster, as one user sees them. Calls block.
#[derive(Clone, Debug)]
pub struct Hdfs {
    http: Http,
    system: FileSystem,
    /// How long to retry unresponsive NameNodes.
    patience: Duration,
    /// The NameNode that responded last.
    active: Arc<AtomicUsize>,
    has_answered: Arc<AtomicBool>,
    lease: Arc<Mutex<Option<delegation::Lease>>>,
}

impl Hdfs {
    /// Calls as `user`. Does not retry unresponsive NameNodes.
    pub fn new(system: FileSystem, user: &str) -> Self {
        Self::patient(system, Http::new(user), Duration::ZERO)
    }

    /// Retries unresponsive NameNodes; for files that jobs rely on.
    pub fn patient(system: FileSystem, http: Http, patience: Duration) -> Self {
        Hdfs {
            http,
            system,
            patience,
            active: Arc::default(),
            has_answered: Arc::default(),
            lease: Arc::default(),
        }
    }

    /// The same client, trying each NameNode only once.
    pub fn without_retries(self) -> Self {
        Hdfs { patience: Duration::ZERO, ..self }
    }

    /// A client for another cluster, with the same login.
    pub fn beside(&self, system: FileSystem) -> Self {
        Self::patient(system, self.http.clone(), self.patience)
    }

    /// Whether a NameNode has ever served this client, which shows that its address is right.
    pub fn has_answered(&self) -> bool {
        self.has_answered.load(Ordering::Relaxed)
    }

    /// The user's home folder.
    pub fn home(&self) -> String {
        format!("/user/{}", self.http.user())
    }

    /// The fully qualified URI of a path.
    pub fn uri(&self, path: &str) -> String {
        format!("hdfs://{}{path}", self.system.authority)
    }

    fn call(&self, method: Method, path: &str, operation: &str) -> io::Result<Answer> {
        let answer = self.call_as(&self.caller()?, method.clone(), path, operation)?;
        if self.http.has_login() && failure::is_token_rejected(&answer) {
            self.drop_lease();
            return self.call_as(&self.caller()?, method, path, operation);
        }
        Ok(answer)
    }

    /// Tries each NameNode until the active one responds.
    fn call_as(&self, http: &Http, method: Method, path: &str, operation: &str) -> io::Result<Answer> {
        let path = format!("/webhdfs/v1{}?op={operation}", utf8_percent_encode(path, PATH));
        let (begun, mut backoff) = (Instant::now(), BACKOFF);
        loop {
            let pause = backoff.next_delay();
            let error = match self.ask_all(http, &method, &path) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            if error.kind() == io::ErrorKind::PermissionDenied || begun.elapsed() + pause > self.patience {
                return Err(error);
            }
            tracing::debug!(%error, "retrying the HDFS request");
            std::thread::sleep(pause);
        }
    }

    fn ask_all(&self, http: &Http, method: &Method, path: &str) -> io::Result<Answer> {
        let count = self.system.web.len();
        let first = self.active.load(Ordering::Relaxed);
        let mut reasons = Vec::new();
        for at in (0..count).map(|turn| (first + turn) % count) {
            let address = &self.system.web[at];
            match http.call(method.clone(), address, path, None) {
                Ok(answer) => match failure::not_serving(address, &answer) {
                    Some(reason) => reasons.push(reason),
                    None => {
                        self.active.store(at, Ordering::Relaxed);
                        self.has_answered.store(true, Ordering::Relaxed);
                        return Ok(answer);
                    }
                },
                Err(error) if error.kind() == ErrorKind::Configuration => {
                    return Err(io::Error::new(io::ErrorKind::PermissionDenied, error.message()));
                }
                Err(error) => reasons.push(failure::away(address, &error)),
            }
        }
        Err(failure::no_name_node(&self.system.authority, &reasons))
    }

    /// The error for a request that a NameNode or DataNode rejected.
    fn refused(&self, answer: &Answer) -> io::Error {
        failure::refused(&self.system.authority, answer)
    }

    /// Converts to the error type shared between crates.
    fn error(&self, path: &str, error: io::Error) -> Error {
        error_at(&self.uri(path), error)
    }
}
