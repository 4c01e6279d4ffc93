//! Real servers on the loopback, each started by its script in `scripts/lib` and shared by all tests.
//!
//! Where a server is unavailable, its function reports a skip and returns `None`; with `CI` set it panics.

pub mod certificates;
pub mod clickhouse;
pub mod clouds;
pub mod database;
pub mod hadoop;
pub mod hbase;
pub mod hive;
pub mod iceberg;
pub mod kafka;
pub mod kerberos;
pub mod mongodb;
pub mod redis;
pub mod registry;
pub mod s3;
pub mod search;
mod session;
pub mod sql;
pub mod stand_in;

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use crate::process::root;

/// A script's exit code if its server cannot run on this machine.
const LEFT_OUT: i32 = 77;

/// Why a server cannot run on this machine.
pub type Unavailable = String;

/// A script of `scripts/lib`.
pub fn script(name: &str) -> Command {
    Command::new(root().join("scripts/lib").join(name))
}

/// Has a script check for its tools and download its server.
pub fn fetch(script: &mut Command) -> Result<(), Unavailable> {
    fetch_path(script).map(drop)
}

/// Like [`fetch`], for a script that prints a path.
fn fetch_path(script: &mut Command) -> Result<PathBuf, Unavailable> {
    let fetched = script.arg("fetch").output().expect("the script runs");
    let said = String::from_utf8_lossy(&fetched.stderr);
    if fetched.status.code() == Some(LEFT_OUT) {
        return Err(said.trim_start_matches("left out: ").into());
    }
    assert!(fetched.status.success(), "{said}");
    Ok(String::from_utf8_lossy(&fetched.stdout).trim().into())
}

/// A server that the first test to need it starts.
pub struct Shared<T>(OnceLock<Result<T, Unavailable>>);

impl<T> Shared<T> {
    pub const fn new() -> Self {
        Shared(OnceLock::new())
    }

    #[track_caller]
    pub fn get(&self, start: impl FnOnce() -> Result<T, Unavailable>) -> Option<&T> {
        flott_testing::or_skip(self.0.get_or_init(start).as_ref())
    }
}

/// A script in `serve` mode. It stops its server when its input closes, also if this process is killed.
pub struct Served {
    process: Child,
    lines: BufReader<ChildStdout>,
}

impl Served {
    pub fn start(script: &mut Command) -> Self {
        let spawned = script.arg("serve").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = spawned.expect("the script runs");
        Served { lines: BufReader::new(process.stdout.take().unwrap()), process }
    }

    /// Waits for the line that the script prints once its server is up. The script has the deadline.
    pub fn wait_until_up(&mut self) -> String {
        let mut line = String::new();
        self.lines.read_line(&mut line).expect("the script's output is text");
        assert!(!line.is_empty(), "the server does not start: {:?}", self.process.wait());
        line.trim().into()
    }

    /// Has the script kill its server and start it again.
    pub fn restart(&mut self) {
        self.process.stdin.as_mut().unwrap().write_all(b"\n").expect("the script listens");
    }
}

/// A script that is built on `scripts/lib/server.sh`, in `serve` mode.
pub struct Process {
    served: Mutex<Served>,
    folder: PathBuf,
}

impl Process {
    fn serve(script: &mut Command) -> Self {
        let mut served = Served::start(script);
        Process { folder: served.wait_until_up().into(), served: Mutex::new(served) }
    }

    fn order(&self, line: &str) {
        let mut served = self.served.lock().unwrap();
        writeln!(served.process.stdin.as_mut().unwrap(), "{line}").expect("the script listens");
        served.wait_until_up();
    }

    /// Ends the server as in a crash. What it has committed survives.
    pub fn kill(&self) {
        self.order("kill");
    }

    /// Shuts the server down in order.
    pub fn stop(&self) {
        self.order("stop");
    }

    /// Starts the server again with its data, and waits until it answers.
    pub fn start(&self) {
        self.start_with("");
    }

    /// Like [`Self::start`], with more options for this start only.
    pub fn start_with(&self, options: &str) {
        self.order(&format!("start {options}"));
    }

    /// Kills the server and starts it again.
    pub fn restart(&self) {
        self.kill();
        self.start();
    }

    /// Copies the files of the server into a folder, and stops it meanwhile.
    pub fn back_up(&self, folder: &Path) {
        self.offline(r#"cp -a "$1" "$2""#, folder);
    }

    /// Restarts the server with the files of [`Self::back_up`].
    pub fn set_back(&self, folder: &Path) {
        self.offline(r#"rm -r "$1"; cp -a "$2" "$1""#, folder);
    }

    fn offline(&self, command: &str, backup: &Path) {
        self.stop();
        let paths = [self.data(), backup.join("data")];
        assert!(Command::new("sh").args(["-ec", command, "sh"]).args(paths).status().unwrap().success());
        self.start();
    }

    /// The server's data folder.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// What the server has logged.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.folder.join("log")).unwrap()).into()
    }
}

impl Drop for Process {
    /// Waits for the script to clean up.
    fn drop(&mut self) {
        let served = self.served.get_mut().unwrap_or_else(PoisonError::into_inner);
        // This closes the script's input first.
        let _ = served.process.wait();
    }
}

/// A name that no other test has, also of another run on the same server.
fn fresh_name() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("t{}_{:04}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}
