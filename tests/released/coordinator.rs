//! A coordinator takes over the data folder that one of a released version has left: it knows all jobs, and goes on with the one that ran.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use super::{FIRST, SECOND, THIRD, copy, files, sample, unpack};
use crate::cluster_support::http_get;
use crate::process::{Started, example, flott, flott_path, run};

const DEADLINE: Duration = Duration::from_secs(60);

/// The job that ran when its coordinator ended. Its program is a script that starts the one which `RELEASED_JOB` or
/// `RELEASED_SQL` names.
const RUNNING: &str = "00000000000000000000000000000004";

/// A coordinator and a worker in a folder of their own, in which the job writes its files.
pub struct Cluster {
    folder: TempDir,
    control_port: u16,
    pub address: String,
    // In the order in which they are to end.
    worker: Option<Started>,
    coordinator: Option<Started>,
}

impl Cluster {
    /// Starts the coordinator, on a copy of a version's sample.
    pub fn start(version: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        match version {
            THIRD => unpack(&sample(version, "coordinator.tar.gz"), folder.path()),
            _ => copy(&sample(version, "coordinator"), &folder.path().join("data")),
        }
        let control_port = flott_ports::port();
        let mut cluster =
            Cluster { folder, control_port, address: String::new(), worker: None, coordinator: None };
        cluster.coordinator = Some(Started::new(&mut cluster.coordinator_command()));
        cluster.address = address_in(cluster.folder.path());
        cluster
    }

    fn coordinator_command(&self) -> Command {
        let data = self.folder.path().join("data").display().to_string();
        let mut command = flott(&["coordinator", "--address-file", "address", "-D", "rest.bind-port=0"]);
        command.args(["-D", &format!("coordinator.data-dir={data}")]).args([
            "-D",
            "heartbeat.interval=500 ms",
            "-D",
            "heartbeat.timeout=2 s",
        ]);
        command.args(["-D", &format!("coordinator.port={}", self.control_port)]);
        command.current_dir(self.folder.path());
        command
    }

    fn start_worker(&mut self, version: &str) {
        let mut command = flott(&["worker", "-D", "worker.slots=2", "-D", "io.tmp.dirs=."]);
        command.args(["-D", &format!("coordinator.port={}", self.control_port)]);
        command.env("RELEASED_JOB", example("released_job")).current_dir(self.folder.path());
        command.env("RELEASED_SQL", flott_path().with_file_name("flott-sql"));
        if version == THIRD {
            let program = self.folder.path().join("program");
            write_program_with_files(&program);
            command.env("RELEASED_SQL", program).env("XDG_CACHE_HOME", self.folder.path());
        }
        self.worker = Some(Started::new(&mut command));
    }

    fn jobs(&self) -> Vec<Value> {
        let list = run(flott(&["list", "-a", "--json"]).env("FLOTT_COORDINATOR", &self.address)).succeeded();
        jobs(&list)
    }

    /// Sends a request without a body and gives the whole answer.
    pub fn ask(&self, method: &str, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let request =
            format!("{method} {path} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", self.address);
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }
}

/// Today's executable with the frozen files. Their offsets count from the start of the executable.
fn write_program_with_files(path: &Path) {
    let frozen = std::fs::read(sample(THIRD, "program-files.bin")).unwrap();
    let (rest, mark) = frozen.split_last_chunk::<8>().unwrap();
    let (rest, length) = rest.split_last_chunk().unwrap();
    let (module, index) = rest.split_at(rest.len() - u64::from_le_bytes(*length) as usize);
    let mut index: Value = serde_json::from_slice(index).unwrap();
    index["lib"]["files"][0][1] = std::fs::copy(flott_path(), path).unwrap().into();
    let index = index.to_string();
    let tail = [module, index.as_bytes(), &(index.len() as u64).to_le_bytes(), mark].concat();
    std::fs::File::options().append(true).open(path).unwrap().write_all(&tail).unwrap();
}

/// Waits until a server has written its address to the file `address` of a folder.
fn address_in(folder: &Path) -> String {
    let (noted, began) = (folder.join("address"), Instant::now());
    while !noted.exists() {
        assert!(began.elapsed() < DEADLINE, "the server does not answer");
        std::thread::sleep(Duration::from_millis(10));
    }
    std::fs::read_to_string(noted).unwrap().trim().to_string()
}

/// In the order of their ids.
fn jobs(list: &str) -> Vec<Value> {
    let mut list: Value = serde_json::from_str(list).unwrap();
    let mut jobs: Vec<Value> = serde_json::from_value(list["jobs"].take()).unwrap();
    jobs.sort_by_key(|job| job["jid"].to_string());
    jobs
}

/// The last sum of each third in the visible files.
fn sums(folder: &Path) -> Vec<(u64, u64)> {
    let visible = files(folder).into_iter().filter(|path| !path.to_str().unwrap().starts_with('.'));
    let text: String = visible.map(|path| std::fs::read_to_string(folder.join(path)).unwrap()).collect();
    let pairs = text.lines().map(|line| {
        let (third, sum) = line.split_once(' ').unwrap();
        (third.parse().unwrap(), sum.parse().unwrap())
    });
    let mut last = std::collections::BTreeMap::<u64, u64>::new();
    pairs.for_each(|(third, sum): (u64, u64)| {
        let known = last.entry(third).or_default();
        *known = sum.max(*known);
    });
    last.into_iter().collect()
}

#[test]
fn a_coordinator_takes_over_the_jobs_of_the_first_version() {
    takes_over(FIRST, "is no job of this program");
}

#[test]
fn a_coordinator_takes_over_the_sql_jobs_of_the_second_version() {
    takes_over(SECOND, "division by zero");
}

#[test]
fn a_job_of_the_third_version_goes_on_with_its_plan_its_files_and_its_checkpoint() {
    let cluster = takes_over(THIRD, "division by zero");
    let checkpoints = cluster.ask("GET", &format!("/jobs/{RUNNING}/checkpoints"));
    assert!(checkpoints.contains("\"restored\":{"), "{checkpoints}");
}

/// `failure` is a part of what the second job has failed with.
fn takes_over(version: &str, failure: &str) -> Cluster {
    let mut cluster = Cluster::start(version);
    let before = jobs(&std::fs::read_to_string(sample(version, "jobs.json")).unwrap());
    let known = cluster.jobs();
    assert_eq!(known.len(), 4, "{known:?}");
    for (before, now) in before.iter().zip(&known) {
        for field in ["jid", "name", "start-time"] {
            assert_eq!(before[field], now[field], "{now}");
        }
        if now["jid"] != RUNNING {
            assert_eq!((&before["state"], &before["end-time"]), (&now["state"], &now["end-time"]), "{now}");
        }
    }
    let failed = cluster.ask("GET", "/jobs/00000000000000000000000000000002/exceptions");
    assert!(failed.contains(failure), "{failed}");
    let checkpoints = cluster.ask("GET", "/jobs/00000000000000000000000000000003/checkpoints");
    let has_completed = checkpoints.contains("\"completed\"") && !checkpoints.contains("\"completed\":0");
    assert!(has_completed, "{checkpoints}");

    cluster.start_worker(version);
    let began = Instant::now();
    while cluster.jobs()[3]["state"] != "FINISHED" {
        assert!(began.elapsed() < DEADLINE, "{:?}", cluster.jobs());
        std::thread::sleep(Duration::from_millis(50));
    }
    let expected = [0, 1, 2].map(|third| (third, (1..=3000).filter(|n| n % 3 == third).sum::<u64>()));
    assert_eq!(sums(&cluster.folder.path().join("numbers")), expected);
    cluster
}

#[test]
fn a_history_server_shows_the_archives_of_the_second_version() {
    let folder = tempfile::tempdir().unwrap();
    let archives = folder.path().join("archives");
    copy(&sample(SECOND, "coordinator/ended-jobs"), &archives);
    let mut command = flott(&["history-server", "--address-file", "address", "archives"]);
    command.args(["-D", "historyserver.web.port=0", "-D", "historyserver.archive.retained-ttl=36500 d"]);
    let _server = Started::new(command.current_dir(folder.path()));
    let address = address_in(folder.path());
    let body = |path: &str| {
        let answer = http_get(&address, path);
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert_eq!(head.split(' ').nth(1), Some("200"), "{path}: {answer}");
        body.to_string()
    };
    let began = Instant::now();
    while jobs(&body("/jobs/overview")).len() < 3 {
        assert!(began.elapsed() < DEADLINE, "{}", body("/jobs/overview"));
        std::thread::sleep(Duration::from_millis(10));
    }
    let before = jobs(&std::fs::read_to_string(sample(SECOND, "jobs.json")).unwrap());
    for (before, now) in before.iter().zip(jobs(&body("/jobs/overview"))) {
        for field in ["jid", "name", "state", "start-time", "end-time"] {
            assert_eq!(before[field], now[field], "{now}");
        }
    }
    // An archive is a list of answers, and the list of jobs is the only one that it shares with others.
    let json = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    for name in files(&archives) {
        let archive = json(&std::fs::read_to_string(archives.join(name)).unwrap());
        for part in
            archive["archive"].as_array().unwrap().iter().filter(|part| part["path"] != "/jobs/overview")
        {
            let path = part["path"].as_str().unwrap();
            assert_eq!(json(&body(path)), json(part["json"].as_str().unwrap()), "{path}");
        }
    }
}

#[test]
fn damaged_data_of_a_coordinator_is_refused_with_the_name_of_its_folder() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    copy(&sample(FIRST, "coordinator"), &data);
    // What the log is made of, and what says which files those are.
    let size = |path: &std::path::PathBuf| std::fs::metadata(data.join(path)).unwrap().len();
    let is_log = |path: &std::path::PathBuf| {
        path.extension().is_some_and(|extension| extension == "log" || extension == "sst")
    };
    let damaged = files(&data).into_iter().filter(is_log).max_by_key(size).unwrap();
    let mut bytes = std::fs::read(data.join(&damaged)).unwrap();
    let middle = bytes.len() / 3;
    bytes[middle] ^= 0x55;
    std::fs::write(data.join(&damaged), bytes).unwrap();
    let settings = ["-D", "rest.bind-port=0", "-D", &format!("coordinator.port={}", flott_ports::port())]
        .map(str::to_owned);
    let mut command = flott(&["coordinator", "-D", &format!("coordinator.data-dir={}", data.display())]);
    let said = run(command.args(settings).current_dir(folder.path())).failed_with(1);
    let folder = data.join("log").display().to_string();
    assert!(said.contains(&folder) && said.contains("Corruption"), "{}: {said}", damaged.display());
}
