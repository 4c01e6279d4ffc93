//! A real S3 server over a temporary folder, on a free port. `scripts/lib/s3-server.sh` builds it once.

// Each test binary uses only a subset.
#![allow(dead_code)]

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// The script's exit code if the server cannot be built on this machine.
const LEFT_OUT: i32 = 77;

/// Startup timeout, long enough for a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);

pub const ACCESS_KEY: &str = "flott";
pub const SECRET_KEY: &str = "as-secret-as-can-be";

pub struct S3Server {
    process: Child,
    folder: TempDir,
    pub endpoint: String,
}

impl S3Server {
    /// Starts the server with a bucket named `bucket`. If it is unavailable, prints why and returns `None`.
    pub fn start(root: &Path) -> Option<Self> {
        let script = root.join("scripts/lib/s3-server.sh");
        let fetched = Command::new(&script).arg("fetch").output().expect("the script runs");
        if fetched.status.code() == Some(LEFT_OUT) {
            eprintln!("{}", String::from_utf8_lossy(&fetched.stderr));
            return None;
        }
        assert!(fetched.status.success(), "{}", String::from_utf8_lossy(&fetched.stderr));
        let folder = tempfile::tempdir().expect("a folder can be made");
        std::fs::create_dir(folder.path().join("bucket")).expect("a folder can be made");
        let address = flott_ports::address();
        let mut process = Command::new(&script)
            .args(["run", &address.port().to_string()])
            .arg(folder.path())
            .env("ROOT_ACCESS_KEY", ACCESS_KEY)
            .env("ROOT_SECRET_KEY", SECRET_KEY)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("the script runs");
        let started = Instant::now();
        while TcpStream::connect(address).is_err() {
            if let Ok(Some(status)) = process.try_wait() {
                panic!("the S3 server has ended: {status}");
            }
            assert!(started.elapsed() < DEADLINE, "the S3 server is not up");
            std::thread::sleep(Duration::from_millis(10));
        }
        Some(S3Server { process, folder, endpoint: format!("http://{address}") })
    }

    /// The client settings for this server.
    pub fn keys(&self) -> [(&'static str, String); 3] {
        [
            ("s3.endpoint", self.endpoint.clone()),
            ("s3.access-key", ACCESS_KEY.into()),
            ("s3.secret-key", SECRET_KEY.into()),
        ]
    }

    /// The client settings as `-D` flags.
    pub fn flags(&self) -> Vec<String> {
        let pairs = self.keys().into_iter().map(|(key, value)| format!("{key}={value}"));
        pairs.flat_map(|pair| ["-D".to_string(), pair]).collect()
    }

    /// The local path of an object in the bucket.
    pub fn object(&self, key: &str) -> PathBuf {
        self.folder.path().join("bucket").join(key)
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        // The server may already have exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
