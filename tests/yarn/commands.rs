//! Clusters on a real YARN.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use super::server::{Hadoop, clients, hadoop};
use crate::elastic::load::{AUTOSCALER, set_rate};
use crate::process::{Ended, Started, example, example_text, flott_path, root, run};
use crate::servers::hadoop::{restart_name_node, script, start};

/// Timeout for any wait, long enough for a busy machine.
const DEADLINE: Duration = Duration::from_secs(90);
const SMALL: [&str; 6] = ["-s", "2", "-jm", "256", "-tm", "512m"];
const RESTARTS: [&str; 4] =
    ["-D", "restart-strategy.type=fixed-delay", "-D", "restart-strategy.fixed-delay.delay=100 ms"];

/// A user with a separate home directory. One at a time: the cluster is small.
struct User {
    hadoop: Hadoop,
    home: TempDir,
    _turn: MutexGuard<'static, ()>,
}

/// Each application hashes and copies it. Without SQL it has a third of the size.
fn executable() -> PathBuf {
    let is_whole = flott_testing::is_long() || std::env::var_os("FLOTT_BIN").is_some();
    if is_whole { flott_path() } else { example("flott_without_sql") }
}

fn user() -> Option<User> {
    hadoop().map(User::of)
}

impl User {
    fn of(hadoop: Hadoop) -> Self {
        static TURN: Mutex<()> = Mutex::new(());
        let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        User { hadoop, home: tempfile::tempdir().unwrap(), _turn: turn }
    }

    fn with_home(&self, mut command: Command) -> Command {
        command
            .env("HADOOP_CONF_DIR", &self.hadoop.folder)
            .env("XDG_STATE_HOME", self.home.path())
            .env("FLOTT_CONFIG_DIR", self.home.path())
            .env("FLOTT_BIN", executable())
            .env_remove("FLOTT_COORDINATOR");
        command
    }

    fn session(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(root().join("scripts/yarn-session.sh"));
        command.args(arguments);
        self.with_home(command)
    }

    fn flott(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(executable());
        command.args(arguments);
        self.with_home(command)
    }

    /// The pids of container processes with this role.
    fn processes(&self, role: &str) -> Vec<i32> {
        let root = self.hadoop.folder.parent().unwrap();
        let is_one = |id: &i32| {
            let here = |name: &str| Path::new("/proc").join(id.to_string()).join(name);
            let words = std::fs::read(here("cmdline")).unwrap_or_default();
            std::fs::read_link(here("cwd")).is_ok_and(|folder| folder.starts_with(root))
                && String::from_utf8_lossy(&words).starts_with(&format!("./flott\0{role}\0"))
        };
        let entries = std::fs::read_dir("/proc").unwrap().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_one).collect()
    }

    fn job(&self, address: &str, id: &str) -> Value {
        let listed = run(&mut self.flott(&["list", "-a", "--json", "-m", address])).succeeded();
        let overview: Value = serde_json::from_str(&listed).unwrap();
        overview["jobs"].as_array().unwrap().iter().find(|job| job["jid"] == id).cloned().unwrap_or_default()
    }

    #[track_caller]
    fn until(&self, what: &str, mut is_so: impl FnMut() -> bool) {
        let begun = Instant::now();
        while !is_so() {
            assert!(begun.elapsed() < DEADLINE, "{what}");
            crate::process::pause(begun);
        }
    }

    /// The address of the coordinator that follows the one at `former`.
    fn next_address(&self, id: &str, former: &str) -> String {
        let mut address = String::new();
        self.until("the next coordinator is not found", || {
            let found = run(&mut self.session(&["-d", "-id", id]));
            assert!(!found.stderr.contains("has ended"), "{}", found.stderr);
            address = found.stdout.trim().to_string();
            found.code == Some(0) && address != former
        });
        address
    }

    /// Prints the end of the daemons' logs, and of those of the latest application's containers.
    fn print_logs(&self) {
        let entries = |folder: &Path| -> BTreeSet<PathBuf> {
            std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
        };
        let root = self.hadoop.folder.parent().unwrap();
        let containers = entries(&root.join("logs")).last().map(|last| entries(last)).unwrap_or_default();
        for file in entries(root).into_iter().chain(containers.iter().flat_map(|one| entries(one))) {
            if file.extension().is_some_and(|ending| ending == "log" || ending == "out") {
                let text = std::fs::read_to_string(&file).unwrap_or_default();
                let is_daemon = file.parent() == Some(root);
                let lines = Vec::from_iter(
                    text.lines()
                        .filter(|line| !is_daemon || line.contains(" WARN ") || line.contains("Error")),
                );
                eprintln!("{}:", file.strip_prefix(root).unwrap().display());
                lines[lines.len().saturating_sub(5)..].iter().for_each(|line| eprintln!("  {line:.300}"));
            }
        }
    }

    fn wait_until_it_runs(&self, address: &str, job: &str) {
        self.until("the job does not run", || {
            let job = self.job(address, job);
            job["state"] == "RUNNING" && job["tasks"]["running"] == job["tasks"]["total"]
        });
    }
}

impl Drop for User {
    /// The application of a failed test would take the room of the later ones.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_logs();
        }
        let folder = |process| std::fs::read_link(format!("/proc/{process}/cwd")).ok();
        for folder in self.processes("coordinator").into_iter().filter_map(folder) {
            let name =
                folder.iter().filter_map(|name| name.to_str()).find(|name| name.starts_with("application_"));
            let _ = name.map(|application| self.hadoop.manager.kill(application));
        }
    }
}

fn kill(process: i32) {
    // SAFETY: touches no memory. The process is one of this test's own cluster.
    unsafe {
        libc::kill(process, libc::SIGKILL);
    }
}

/// Extracts the application id from a session's output.
fn application(said: &str) -> String {
    let word = said.split_whitespace().find(|word| word.starts_with("application_"));
    word.unwrap_or_else(|| panic!("no application: {said}")).to_string()
}

#[test]
fn a_session_runs_jobs_replaces_what_is_lost_and_ends_when_it_is_killed() {
    let Some(user) = user() else { return };
    let begun = Instant::now();
    let Ended { code, stdout, stderr } = run(&mut user.session(&[&["-d", "-n", "1"], &SMALL[..]].concat()));
    assert_eq!(code, Some(0), "{stderr}");
    let (address, id) = (stdout.trim().to_string(), application(&stderr));
    let job = example_text("test_job");
    run(&mut user.flott(&["run", "-m", &address, &job, "finish", "1000"])).succeeded();
    eprintln!("from nothing to the end of the first job: {:?}", begun.elapsed());

    // The job needs two workers, and there is one.
    let endless =
        [&["run", "-d", "--json", "-m", &address, "-p", "4"], &RESTARTS[..], &[&job, "endless"]].concat();
    let submitted: Value =
        serde_json::from_str(run(&mut user.flott(&endless)).succeeded().lines().next().unwrap()).unwrap();
    let submitted = submitted["job"].as_str().unwrap();
    user.wait_until_it_runs(&address, submitted);
    let workers = user.processes("worker");
    assert_eq!(workers.len(), 2);
    kill(workers[0]);
    user.until("a lost worker is not replaced", || {
        let now = user.processes("worker");
        now.len() == 2 && !now.contains(&workers[0])
    });
    user.wait_until_it_runs(&address, submitted);

    // The next coordinator takes over the workers, which have not noticed.
    let workers = user.processes("worker");
    let mut address = address.to_string();
    // YARN allows two attempts, and counts the failures of the last 10 s.
    for pause in [0, 11] {
        std::thread::sleep(std::time::Duration::from_secs(pause));
        let [coordinator] = user.processes("coordinator")[..] else { panic!("there is one coordinator") };
        kill(coordinator);
        user.until("no coordinator comes back", || {
            user.processes("coordinator").iter().any(|process| *process != coordinator)
        });
        address = user.next_address(&id, &address);
        user.wait_until_it_runs(&address, submitted);
    }
    assert_eq!(user.processes("worker"), workers);

    user.hadoop.manager.kill(&id).unwrap();
    user.until("something outlives the application", || {
        user.processes("worker").is_empty() && user.processes("coordinator").is_empty()
    });
}

#[test]
fn a_coordinator_that_restarts_while_hdfs_is_away_waits_for_it() {
    let Some(server) = flott_testing::or_skip(start(&[])) else { return };
    let user = User::of(clients(&server));
    let Ended { code, stdout, stderr } = run(&mut user.session(&[&["-d"], &SMALL[..]].concat()));
    assert_eq!(code, Some(0), "{stderr}");
    let [coordinator] = user.processes("coordinator")[..] else { panic!("there is one coordinator") };
    let pid_file = server.folder.with_file_name("namenode.pid");
    let name_node = || std::fs::read_to_string(&pid_file).unwrap();
    let first = name_node();
    std::thread::scope(|scope| {
        scope.spawn(|| restart_name_node(&server, ""));
        user.until("the NameNode does not restart", || name_node() != first);
        kill(coordinator);
    });
    let address = user.next_address(&application(&stderr), stdout.trim());
    run(&mut user.flott(&["cluster", "status", "-m", &address])).succeeded();
}

#[test]
fn containers_come_and_go_with_the_autoscaler() {
    let Some(user) = user() else { return };
    let flags = [&["-d", "-D", "resourcemanager.taskmanager-timeout=5 s"], &SMALL[..]].concat();
    let Ended { code, stdout, stderr } = run(&mut user.session(&flags));
    assert_eq!(code, Some(0), "{stderr}");
    let (address, folder) = (stdout.trim(), user.home.path());
    let mut submit = user.flott(&["run", "-d", "--json", "-m", address, "-p", "2"]);
    submit.args(AUTOSCALER.iter().flat_map(|setting| ["-D", setting]));
    submit.args([&example_text("test_job"), "load", folder.to_str().unwrap(), "20000", "even"]);
    let submitted: Value =
        serde_json::from_str(run(&mut submit).succeeded().lines().next().unwrap()).unwrap();
    let job = submitted["job"].as_str().unwrap();
    user.wait_until_it_runs(address, job);
    // The source is one of the tasks.
    for (rate, tasks, containers) in [(140, 4..=5, 2), (5, 2..=3, 1)] {
        set_rate(folder, rate);
        user.until("the job does not follow its load", || {
            user.job(address, job)["tasks"]["running"]
                .as_u64()
                .is_some_and(|running| tasks.contains(&running))
        });
        user.until("the containers do not follow the job", || user.processes("worker").len() == containers);
    }
    user.hadoop.manager.kill(&application(&stderr)).unwrap();
    user.until("something outlives the application", || {
        user.processes("worker").is_empty() && user.processes("coordinator").is_empty()
    });
}

#[test]
fn a_coordinator_without_the_disk_of_the_last_one_recovers_its_jobs() {
    let Some(user) = user() else { return };
    let Ended { code, stdout, stderr } = run(&mut user.session(&[&["-d"], &SMALL[..]].concat()));
    assert_eq!(code, Some(0), "{stderr}");
    let (address, id) = (stdout.trim(), application(&stderr));
    let flags = ["run", "-d", "--json", "-m", address, &example_text("test_job"), "endless"];
    let submitted: Value =
        serde_json::from_str(run(&mut user.flott(&flags)).succeeded().lines().next().unwrap()).unwrap();
    let job = submitted["job"].as_str().unwrap();
    user.wait_until_it_runs(address, job);
    let copies = format!("{}/.flott/recovery/{id}", user.hadoop.hdfs.home());
    let newest = || {
        let names = user.hadoop.hdfs.list(&copies).unwrap_or_default().into_iter().map(|entry| entry.name);
        names.filter(|name| name.starts_with("metadata-")).max()
    };
    // The first new copy may have been begun before the job was there.
    for _ in 0..2 {
        let before = newest();
        run(&mut user.flott(&["checkpoint", "-m", address, job])).succeeded();
        user.until("no copy is written", || newest() > before);
    }

    // Another node has nothing of the application's local folder.
    let [coordinator] = user.processes("coordinator")[..] else { panic!("there is one coordinator") };
    let container = std::fs::read_link(format!("/proc/{coordinator}/cwd")).unwrap();
    let data = container.with_file_name("flott").join("coordinator");
    std::fs::rename(&data, data.with_file_name("lost")).unwrap();
    kill(coordinator);
    let address = user.next_address(&id, address);
    user.wait_until_it_runs(&address, job);

    // YARN's proxy drops the token, so its page leads to the coordinator.
    let tracking = user.hadoop.manager.report(&id).unwrap().unwrap().tracking_url.unwrap();
    let page = ureq::get(&tracking).call().unwrap().into_body().read_to_string().unwrap();
    assert!(
        tracking.contains("/proxy/") && page.contains(&format!("url=http://{address}/")),
        "{tracking}: {page}"
    );
    user.hadoop.manager.kill(&id).unwrap();
    user.until("something outlives the application", || {
        user.processes("worker").is_empty() && user.processes("coordinator").is_empty()
    });
}

#[test]
fn a_session_that_is_watched_ends_with_its_command() {
    let Some(user) = user() else { return };
    let session = Started::new(&mut user.session(&SMALL));
    let address = session.next_line();
    run(&mut user.flott(&["cluster", "status", "-m", &address])).succeeded();
    session.signal(libc::SIGINT);
    let said = session.wait().stderr;
    let id = application(&said);
    let report = user.hadoop.manager.report(&id).unwrap().unwrap();
    assert_eq!(
        (report.state.as_str(), report.final_status.as_str()),
        ("FINISHED", "SUCCEEDED"),
        "{report:?}"
    );
    let folder = format!("{}/.flott/{id}", user.hadoop.hdfs.home());
    assert_eq!(user.hadoop.hdfs.status(&folder).unwrap(), None);
}

#[test]
fn a_cluster_for_one_program_ends_with_it_and_as_it_does() {
    let Some(user) = user() else { return };
    let small = ["-D", "coordinator.memory=256m", "-D", "worker.memory=512m"];
    let on_yarn = |arguments: &[&str]| {
        let job = example_text("test_job");
        run(&mut user
            .flott(&[&["run", "--target", "yarn-application"], &small[..], &[&job], arguments].concat()))
    };
    let ended = on_yarn(&["finish", "1000"]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let said = on_yarn(&["panic"]).failed_with(1);
    assert!(said.contains("no rule for"), "{said}");
}

#[test]
fn a_program_that_gets_no_workers_says_why_and_is_no_success_when_it_is_ended() {
    let Some(user) = user() else { return };
    let (job, said) = (example_text("test_job"), user.home.path().join("said"));
    let mut command = user.flott(&["run", "--target", "yarn-application", "-p", "4", &job, "endless"]);
    let mut client = command.stderr(std::fs::File::create(&said).unwrap()).spawn().unwrap();
    let said = || std::fs::read_to_string(&said).unwrap();
    // Each line ends a step. The first test of a Hadoop also uploads both programs.
    while let Some(before) = Some(said()).filter(|said| !said.contains("is running; its REST API")) {
        user.until(&format!("the application does not start: {before}"), || said() != before);
    }
    user.until("no reason is given", || said().contains("YARN has not allocated a container"));
    // SAFETY: touches no memory. The process is this test's child.
    unsafe { libc::kill(client.id().cast_signed(), libc::SIGINT) };
    assert!(!client.wait().unwrap().success());
    let report = user.hadoop.manager.report(&application(&said())).unwrap().unwrap();
    assert!(["FAILED", "KILLED"].contains(&report.final_status.as_str()), "{report:?}");
    user.until("containers are left", || {
        user.processes("worker").is_empty() && user.processes("coordinator").is_empty()
    });
}

#[test]
fn what_cannot_run_is_named_at_once_and_leaves_nothing() {
    let Some(user) = user() else { return };
    let refused = |arguments: &[&str], reason: &str| {
        let said = run(&mut user.session(&[&["-d"], arguments].concat()));
        assert!(said.code != Some(0) && said.stderr.contains(reason), "{arguments:?}: {}", said.stderr);
    };
    refused(&["-qu", "defualt"], "no queue 'defualt'; did you mean default?");
    refused(&["-tm", "100g"], "a worker needs 102400 MB (-tm)");
    refused(&["-jm", "100g"], "the coordinator needs 102400 MB (-jm)");
    refused(&["-n", "9", "-tm", "1g"], "the cluster has 4096 MB in total");
    refused(&["-xy"], "-x");
    refused(&["-id", "application_1_0001"], "YARN has no application application_1_0001");

    let nowhere = run(user.session(&["-d"]).env("HADOOP_CONF_DIR", user.home.path()));
    assert!(nowhere.stderr.contains("there is no yarn-site.xml"), "{}", nowhere.stderr);
    // An unrelated service that closes every connection.
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let property = format!("flink.yarn.resourcemanager.webapp.address={}", other.local_addr().unwrap());
    std::thread::spawn(move || other.incoming().for_each(drop));
    refused(&["-D", &property], "no YARN ResourceManager answers");

    let safe_mode = |change: &str| {
        let folder = user.hadoop.folder.parent().unwrap();
        let tool = ["org.apache.hadoop.hdfs.tools.DFSAdmin", "-safemode", change];
        run(script().arg("tool").arg(folder).args(tool)).succeeded();
    };
    safe_mode("enter");
    refused(&[], "is in safe mode");
    safe_mode("leave");
    assert!(user.processes("coordinator").is_empty());
}
