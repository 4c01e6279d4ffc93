//! Files in HDFS, over its REST API (WebHDFS), which every NameNode and DataNode speaks.
//!
//! * [`Hdfs`]: the files of one cluster. `files` has what file systems do; `small` what processes of an application tell each other
//! * [`Reader`]: a file that is read, from whichever DataNode can
//! * [`client`], [`configure`]: the clusters that this process knows
//! * inside: `delegation` gets and replaces tokens; `failure` says what went wrong, and what to do
//!
//! A file is there as a whole when its writer is done, and on the disks of the DataNodes. What must never happen here: a file that is taken for
//! whole because its connection has ended.

mod clusters;
mod delegation;
mod failure;
mod files;
mod reader;
mod small;

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::{Error, ErrorKind};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::http::{Answer, Http, Method};
use crate::site::FileSystem;

pub use clusters::{Settings, client, configure};
pub use delegation::TOKEN_KIND;
pub use files::{Entry, Source};
pub use reader::Reader;
pub use small::FileStatus;

/// What stands in a path as it is.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The first pause between two rounds over the NameNodes, and the longest.
const PAUSE: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The files of a cluster, as one user sees them. Calls block.
#[derive(Clone, Debug)]
pub struct Hdfs {
    http: Http,
    system: FileSystem,
    /// How long NameNodes that do not answer are asked again.
    patience: Duration,
    /// Which NameNode has answered last.
    active: Arc<AtomicUsize>,
    lease: Arc<Mutex<Option<delegation::Lease>>>,
}

impl Hdfs {
    /// Calls as `user`. NameNodes that do not answer are asked once.
    pub fn new(system: FileSystem, user: &str) -> Self {
        Self::patient(system, Http::new(user), Duration::ZERO)
    }

    /// The same for files that jobs rely on: NameNodes that do not answer are asked again.
    pub fn patient(system: FileSystem, http: Http, patience: Duration) -> Self {
        Hdfs { http, system, patience, active: Arc::default(), lease: Arc::default() }
    }

    /// The same client, which asks each NameNode only once.
    pub fn without_retries(self) -> Self {
        Hdfs { patience: Duration::ZERO, ..self }
    }

    /// The folder of the user.
    pub fn home(&self) -> String {
        format!("/user/{}", self.http.user())
    }

    /// The path with its file system in front.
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

    /// Asks one NameNode after the other, until the active one answers.
    fn call_as(&self, http: &Http, method: Method, path: &str, operation: &str) -> io::Result<Answer> {
        let path = format!("/webhdfs/v1{}?op={operation}", utf8_percent_encode(path, PATH));
        let (begun, mut pause) = (Instant::now(), PAUSE);
        loop {
            let error = match self.ask_all(http, &method, &path) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            if error.kind() == io::ErrorKind::PermissionDenied || begun.elapsed() + pause > self.patience {
                return Err(error);
            }
            tracing::debug!(%error, "HDFS is asked again");
            std::thread::sleep(pause);
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }

    fn ask_all(&self, http: &Http, method: &Method, path: &str) -> io::Result<Answer> {
        let count = self.system.web.len();
        let first = self.active.load(Ordering::Relaxed);
        let mut reasons = Vec::new();
        for at in (0..count).map(|turn| (first + turn) % count) {
            let address = &self.system.web[at];
            match http.call(method.clone(), address, path, None) {
                // One that is shown a token wraps this exception in another.
                Ok(answer) if answer.status >= 400 && answer.text.contains("StandbyException") => {
                    reasons.push(format!("the NameNode at {address} is on standby"));
                }
                Ok(answer) => {
                    self.active.store(at, Ordering::Relaxed);
                    return Ok(answer);
                }
                Err(error) if error.kind() == ErrorKind::Configuration => {
                    return Err(io::Error::new(io::ErrorKind::PermissionDenied, error.message()));
                }
                Err(error) => reasons.push(failure::away(address, &error)),
            }
        }
        Err(failure::no_name_node(&self.system.authority, &reasons))
    }

    /// What a NameNode or DataNode has refused.
    fn refused(&self, answer: &Answer) -> io::Error {
        failure::refused(&self.system.authority, answer)
    }

    /// In the form that crosses rooms.
    fn error(&self, path: &str, error: io::Error) -> Error {
        Error::io(self.uri(path), error)
    }
}
