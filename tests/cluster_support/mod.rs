//! A cluster of real processes, started and stopped through the scripts, in a temporary folder and on free ports.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::process::{Ended, flott, flott_path, root, run};

/// Timeout for any wait, long enough for a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);

pub struct Cluster {
    folder: TempDir,
    properties: Vec<String>,
    /// Environment of the cluster's processes.
    environment: Vec<(&'static str, String)>,
    pub address: String,
}

impl Cluster {
    /// Starts a coordinator, and this many workers of two slots each.
    pub fn start(workers: usize) -> Self {
        Cluster::start_with(workers, Vec::new())
    }

    /// Like `start`, with additional environment variables for the processes.
    pub fn start_with(workers: usize, environment: Vec<(&'static str, String)>) -> Self {
        let cluster = Cluster::prepare(workers).with_environment(environment);
        let said = cluster.script("start-cluster.sh", &[]).succeeded();
        assert!(said.contains(&format!("REST API at http://{}", cluster.address)), "{said}");
        cluster
    }

    /// Configures such a cluster without starting it.
    pub fn prepare(workers: usize) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (control, rest) = (flott_ports::port(), flott_ports::port());
        let properties = [
            format!("coordinator.port={control}"),
            format!("rest.port={rest}"),
            format!("rest.bind-port={rest}"),
            format!("coordinator.data-dir={}", folder.path().join("data").display()),
            format!("io.tmp.dirs={}", folder.path().join("tmp").display()),
            "worker.slots=2".to_string(),
        ];
        let conf = folder.path().join("conf");
        std::fs::create_dir_all(&conf).unwrap();
        std::fs::create_dir_all(folder.path().join("tmp")).unwrap();
        std::fs::write(conf.join("coordinators"), "localhost\n").unwrap();
        std::fs::write(conf.join("workers"), "localhost\n".repeat(workers)).unwrap();
        let address = format!("127.0.0.1:{rest}");
        Cluster { folder, properties: properties.to_vec(), environment: Vec::new(), address }
    }

    /// Configures a coordinator group and single-slot workers, with `keys` in the configuration file.
    pub fn prepare_group(coordinators: usize, workers: usize, keys: &str) -> Self {
        let mut cluster = Cluster::prepare(workers);
        let ports: Vec<u16> = (0..2 * coordinators).map(|_| flott_ports::port()).collect();
        let lines = ports.chunks(2).map(|ports| format!("localhost:{}:{}\n", ports[0], ports[1]));
        let conf = cluster.folder.path().join("conf");
        std::fs::write(conf.join("coordinators"), lines.collect::<String>()).unwrap();
        std::fs::write(conf.join("flott.yaml"), keys).unwrap();
        cluster
            .properties
            .retain(|pair| ["coordinator.data-dir", "io.tmp.dirs"].iter().any(|key| pair.starts_with(key)));
        let scheme = if keys.contains("security.ssl.rest.enabled: true") { "https://" } else { "" };
        let addresses: Vec<_> =
            ports.chunks(2).map(|ports| format!("{scheme}localhost:{}", ports[0])).collect();
        cluster.address = addresses.join(",");
        cluster
    }

    /// Adds properties to a cluster that has not started yet.
    pub fn with(mut self, properties: &[&str]) -> Self {
        self.properties.extend(properties.iter().map(|pair| pair.to_string()));
        self
    }

    /// Sets environment variables for the processes of a cluster that has not started yet.
    pub fn with_environment(mut self, environment: Vec<(&'static str, String)>) -> Self {
        self.environment = environment;
        self
    }

    /// Names the members of a prepared group to every script, so that single processes can be started again.
    pub fn with_members(self) -> Self {
        let members = format!("coordinator.members=[{}]", self.control_ports().join(", "));
        self.with(&[&members])
    }

    /// Starts a member of a group [`with_members`](Self::with_members) again.
    pub fn restart_member(&self, instance: usize) {
        self.start_member(instance, &[]).succeeded();
    }

    /// Tries to, with further flags.
    pub fn start_member(&self, instance: usize, flags: &[&str]) -> Ended {
        let members = self.control_ports();
        let port = |address: &str| address.rsplit(':').next().unwrap().to_string();
        let rest = port(self.address.split(',').nth(instance - 1).unwrap());
        let own = [
            "coordinator.host=localhost".to_string(),
            format!("coordinator.port={}", port(&members[instance - 1])),
            format!("rest.port={rest}"),
            format!("rest.bind-port={rest}"),
        ];
        self.script_with("coordinator.sh", &[&["start", &instance.to_string()], flags].concat(), &own)
    }

    /// The data directory of a member of a group.
    pub fn data(&self, instance: usize) -> PathBuf {
        self.folder.path().join(format!("data/{instance}"))
    }

    /// Starts a cluster that is prepared.
    pub fn started(self) -> Self {
        self.script("start-cluster.sh", &[]).succeeded();
        self
    }

    /// The instance of a prepared group that leads, unless an election is under way.
    pub fn leader(&self) -> Option<usize> {
        let status = run(&mut self.flott(&["cluster", "status", "--json"])).stdout;
        let status: Value = serde_json::from_str(&status).ok()?;
        let leader =
            status["group"]["coordinators"].as_array()?.iter().find(|one| one["role"] == "LEADER")?;
        Some(self.control_ports().iter().position(|address| leader["address"] == *address)? + 1)
    }

    /// Runs a script with the folders of this cluster.
    pub fn script(&self, name: &str, arguments: &[&str]) -> Ended {
        self.script_with(name, arguments, &[])
    }

    /// Starts another coordinator, which waits to be added to the group. Returns its control and REST
    /// addresses.
    pub fn start_coordinator(&self, instance: usize) -> (String, String) {
        let (control, rest) = (flott_ports::port(), flott_ports::port());
        let data = self.data(instance);
        let own = [
            format!("coordinator.port={control}"),
            format!("rest.port={rest}"),
            format!("rest.bind-port={rest}"),
            format!("coordinator.data-dir={}", data.display()),
        ];
        self.script_with("coordinator.sh", &["start", &instance.to_string(), "--join"], &own).succeeded();
        (format!("localhost:{control}"), format!("127.0.0.1:{rest}"))
    }

    /// Runs a script with `properties` overriding the defaults.
    pub fn script_with(&self, name: &str, arguments: &[&str], properties: &[String]) -> Ended {
        run(&mut self.script_command(name, arguments, properties))
    }

    /// The command for that.
    pub fn script_command(&self, name: &str, arguments: &[&str], properties: &[String]) -> Command {
        let mut command = Command::new(root().join("scripts").join(name));
        command.args(arguments);
        if !name.starts_with("stop") && arguments.first() != Some(&"stop") {
            command.args(self.properties.iter().chain(properties).flat_map(|pair| ["-D", pair]));
        }
        command
            .env("FLOTT_BIN", flott_path())
            .env("FLOTT_CONFIG_DIR", self.folder.path().join("conf"))
            .env("FLOTT_LOG_DIR", self.folder.path().join("log"))
            .env_remove("FLOTT_PID_DIR")
            .env_remove("FLOTT_COORDINATOR")
            .envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }

    /// `flott ARGUMENTS` against this cluster.
    pub fn flott(&self, arguments: &[&str]) -> Command {
        let mut command = flott(arguments);
        command.env("FLOTT_COORDINATOR", &self.address);
        let keys = self.client_settings().into_iter().map(|pair| pair.replacen('=', ": ", 1) + "\n");
        let keys: String = keys.collect();
        if !keys.is_empty() {
            command.env("FLOTT_PROPERTIES", keys);
        }
        command
    }

    /// The security settings of the configuration file, as `key=value`.
    pub fn client_settings(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.folder.path().join("conf/flott.yaml")).unwrap_or_default();
        let lines = text.lines().filter(|line| line.starts_with("security."));
        lines.map(|line| line.replacen(": ", "=", 1)).collect()
    }

    /// The setting that names the file of the cluster's secret.
    pub fn secret_file(&self) -> String {
        let mut settings = self.client_settings().into_iter();
        settings.find(|pair| pair.starts_with("security.token-file=")).expect("it has a secret")
    }

    /// The coordinator addresses to which workers connect.
    pub fn control_ports(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.folder.path().join("conf/coordinators")).unwrap();
        text.lines().map(|line| format!("localhost:{}", line.rsplit(':').next().unwrap())).collect()
    }

    /// The jobs listed by `flott list -a --json`.
    pub fn jobs(&self) -> Vec<Value> {
        let stdout = run(&mut self.flott(&["list", "-a", "--json"])).succeeded();
        let mut overview: Value = serde_json::from_str(&stdout).unwrap();
        std::mem::take(overview["jobs"].as_array_mut().unwrap())
    }

    /// Submits a job and returns its id.
    pub fn submit(&self, flags: &[&str], program: &[&str]) -> String {
        let stdout = run(&mut self.flott(&[&["run", "-d", "--json"], flags, program].concat())).succeeded();
        let summary: Value = serde_json::from_str(stdout.lines().next().unwrap()).unwrap();
        assert_eq!(summary["state"], "SUBMITTED");
        summary["job"].as_str().unwrap().to_string()
    }

    /// Waits until a job is in `state`. For `RUNNING`, all its tasks must be running too.
    pub fn wait_for(&self, job: &str, state: &str) {
        let started = Instant::now();
        loop {
            let jobs = self.jobs();
            let found = jobs.iter().find(|known| known["jid"] == job).cloned().unwrap_or_default();
            let tasks = &found["tasks"];
            if found["state"] == state && (state != "RUNNING" || tasks["running"] == tasks["total"]) {
                return;
            }
            assert!(started.elapsed() < DEADLINE, "job {job} is not {state}: {found}");
            crate::process::pause(started);
        }
    }

    /// Reads a process id from the scripts' pid file.
    pub fn process(&self, name: &str) -> i32 {
        std::fs::read_to_string(self.pid_file(name)).unwrap().trim().parse().unwrap()
    }

    /// The pid file that the scripts write for a process.
    pub fn pid_file(&self, name: &str) -> PathBuf {
        self.folder.path().join("log").join(format!("flott-{name}.pid"))
    }

    /// The log file of a process.
    pub fn log(&self, name: &str) -> String {
        let role = name.split('-').next().unwrap();
        self.log_file(name, &format!("flott-{role}.log"))
    }

    /// Reads a file in a process's log folder.
    pub fn log_file(&self, name: &str, file: &str) -> String {
        std::fs::read_to_string(self.logs().join(name).join(file)).unwrap()
    }

    /// The folder of all logs.
    pub fn logs(&self) -> PathBuf {
        self.folder.path().join("log")
    }

    /// The file that captures a process's output.
    pub fn output(&self, name: &str) -> PathBuf {
        let role = name.split('-').next().unwrap();
        self.folder.path().join("log").join(name).join(format!("flott-{role}.out"))
    }

    /// The live executors of this cluster.
    pub fn executors(&self) -> Vec<i32> {
        self.processes()
            .into_iter()
            .filter(|(_, line)| line.starts_with(self.tmp().as_str()))
            .map(|(id, _)| id)
            .collect()
    }

    /// The number of jobs' working folders on all workers.
    pub fn state_folders(&self) -> usize {
        let found = run(Command::new("find").args([&self.tmp(), "-name", "flott-state-*", "-prune"]));
        found.stdout.lines().count()
    }

    /// The folder of the configuration.
    pub fn conf(&self) -> PathBuf {
        self.folder.path().join("conf")
    }

    fn tmp(&self) -> String {
        self.folder.path().join("tmp").display().to_string()
    }

    /// Whether a process is alive; zombies are not.
    pub fn lives(&self, process: i32) -> bool {
        self.processes().iter().any(|(id, _)| *id == process)
    }

    /// Every process whose command line names this cluster's folder.
    pub fn processes(&self) -> Vec<(i32, String)> {
        let folder = self.folder.path().display().to_string();
        let mut found = Vec::new();
        for entry in std::fs::read_dir("/proc").unwrap().flatten() {
            let Ok(id) = entry.file_name().to_string_lossy().parse::<i32>() else { continue };
            // A process may exit during the scan; a zombie has no command line.
            let line = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            if line.contains(&folder) {
                found.push((id, line));
            }
        }
        found
    }

    /// Waits until a condition holds.
    #[track_caller]
    pub fn until(&self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let started = Instant::now();
        while !is_so(self) {
            assert!(started.elapsed() < DEADLINE, "{what}: {:?}", self.processes());
            crate::process::pause(started);
        }
    }

    /// Stops the cluster and checks that no process remains.
    pub fn stop(self) {
        self.script("stop-cluster.sh", &[]).succeeded();
        self.until("something is left", |cluster| cluster.processes().is_empty());
    }
}

impl Drop for Cluster {
    /// A test that fails leaves no process behind.
    fn drop(&mut self) {
        for (process, _) in self.processes() {
            kill(process);
        }
    }
}

/// Returns the HTTP response, headers and body.
pub fn http_get(address: &str, path: &str) -> String {
    try_http_get(address, path).unwrap()
}

/// Like `http_get`, for a server that may be down.
pub fn try_http_get(address: &str, path: &str) -> std::io::Result<String> {
    try_http_get_with(address, path, "")
}

/// The same with header lines.
pub fn try_http_get_with(address: &str, path: &str, headers: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n{headers}\r\n").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Sends SIGKILL to a process.
pub fn kill(process: i32) {
    // SAFETY: touches no memory. The pid belongs to this test's own cluster.
    unsafe {
        libc::kill(process, libc::SIGKILL);
    }
}
