//! A real schema registry over a temporary folder, on a free port. `scripts/lib/schema-registry.sh` fetches it once.

// Each test binary uses only some of the helpers.
#![allow(dead_code)]

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use flott_registry::Registry;
use tempfile::TempDir;

/// The script's exit code if the server is unavailable on this machine.
const LEFT_OUT: i32 = 77;
/// Much longer than server startup, even on a busy machine.
const DEADLINE: Duration = Duration::from_secs(90);

pub struct Server {
    process: Child,
    _folder: TempDir,
    pub url: String,
}

impl Server {
    /// Starts the server. `None` if it is unavailable; the reason is printed.
    pub fn start() -> Option<Self> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/lib/schema-registry.sh");
        let fetched = Command::new(&script).arg("fetch").output().expect("the script runs");
        if fetched.status.code() == Some(LEFT_OUT) {
            eprintln!("{}", String::from_utf8_lossy(&fetched.stderr));
            return None;
        }
        assert!(fetched.status.success(), "{}", String::from_utf8_lossy(&fetched.stderr));
        let folder = tempfile::tempdir().expect("a folder can be made");
        let address = flott_ports::address();
        let mut command = Command::new(&script);
        command.args(["run", &address.port().to_string()]).arg(folder.path());
        let process = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let mut server = Server {
            process: process.expect("the script runs"),
            _folder: folder,
            url: format!("http://{address}"),
        };
        let started = Instant::now();
        while server
            .confluent()
            .timeout(Duration::from_millis(200))
            .latest("none")
            .wait()
            .is_err_and(|error| error.to_string().contains("no answer"))
        {
            if let Ok(Some(status)) = server.process.try_wait() {
                panic!("the schema registry has ended: {status}");
            }
            assert!(started.elapsed() < DEADLINE, "the schema registry is not up");
            std::thread::sleep(Duration::from_millis(50));
        }
        Some(server)
    }

    /// A client for Confluent's API.
    pub fn confluent(&self) -> Registry {
        Registry::new(format!("{}/apis/ccompat/v6", self.url))
    }

    /// A client for Apicurio's own API.
    pub fn apicurio(&self) -> Registry {
        Registry::apicurio(format!("{}/apis/registry/v2", self.url))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
