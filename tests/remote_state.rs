//! State that is not on the workers' disk: it moves before a job stops, its store may be away, and a folder that
//! only seems shared is refused.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use flott_connector_kit::{Proxy, Server};
use serde_json::Value;
use tempfile::TempDir;

use crate::chaos_support::{await_answer, await_checkpoint, finish, get, judge, restarts, submit};
use crate::cluster_support::{Cluster, kill};
use crate::process::{example_text, run};
use crate::servers::s3::S3Server;

/// The checking job, with its checkpoints in S3 behind a proxy. Each worker has one slot and its own folder.
struct OnS3 {
    cluster: Cluster,
    proxy: Proxy,
    _server: S3Server,
    folder: TempDir,
    job: String,
    started: Instant,
}

impl OnS3 {
    /// Without workers, the coordinator launches them.
    fn start(workers: usize, megabytes: u64, settings: &[&str]) -> Option<Self> {
        let server = S3Server::start()?;
        let proxy = Proxy::to(server.endpoint.trim_start_matches("http://").parse().unwrap());
        let [_, access, secret] = server.keys().map(|(key, value)| format!("{key}={value}"));
        let endpoint = format!("s3.endpoint=http://{}", proxy.address());
        let mut keys = vec![&*endpoint, &access, &secret, "worker.slots=1"];
        keys.extend((workers == 0).then_some("coordinator.launcher=local"));
        let cluster = Cluster::prepare(workers).with(&keys).started();
        let (folder, started) = (tempfile::tempdir().unwrap(), Instant::now());
        // For each of 256 keys, with a margin for compression.
        std::fs::write(folder.path().join("ballast"), (megabytes * 5_000).to_string()).unwrap();
        let usual =
            ["execution.checkpointing.interval=500 ms", "execution.checkpointing.dir=s3://bucket/state"];
        let job = submit(&cluster, folder.path(), &[&usual, settings].concat());
        await_answer(&cluster, &job, "/checkpoints", |answer| {
            answer["latest"]["completed"]["state_size"].as_u64().filter(|bytes| *bytes >= megabytes << 20)
        });
        Some(OnS3 { cluster, proxy, _server: server, folder, job, started })
    }

    fn health(&self) -> Value {
        get(&self.cluster, &format!("/jobs/health?jobs={}", self.job)).unwrap()["jobs"][0].take()
    }

    /// The coordinator's own tests have no remote state, so the sample of these fields is checked here.
    fn assert_described(&self, part: &str) {
        let document = get(&self.cluster, "/openapi.json").unwrap();
        let answer = &document["paths"]["/jobs/health"]["get"]["responses"]["2XX"]["content"];
        let job = &answer["application/json"]["schema"]["properties"]["jobs"]["items"];
        let names = |fields: &Value| fields.as_object().unwrap().keys().cloned().collect::<BTreeSet<_>>();
        // The health has a prefetch only at times.
        let found = std::cell::Cell::new(Value::Null);
        self.cluster.until("the health lacks that part", |_| {
            let fields = self.health()[part].take();
            fields.is_object().then(|| found.set(fields)).is_some()
        });
        assert_eq!(names(&found.take()), names(&job["properties"][part]["properties"]));
    }

    /// Replaces the job by the same program.
    fn upgrade(&self, flags: &[&str]) -> Command {
        let (program, place) = (example_text("test_job"), self.folder.path().to_str().unwrap());
        self.cluster
            .flott(&[&["upgrade", "--json"], flags, &[&self.job, &program, "checker", place]].concat())
    }

    fn follow_successor(&mut self) {
        let upgrade = get(&self.cluster, &format!("/jobs/{}/upgrade", self.job)).unwrap();
        self.job = upgrade["successor"].as_str().unwrap().into();
    }

    fn finish(self) {
        let end = finish(&self.cluster, &self.job, self.folder.path(), self.started);
        judge(self.folder.path(), end).passes(1);
        self.cluster.until("executors stay", |cluster| cluster.executors().is_empty());
        self.cluster.until("state stays on a worker", |cluster| cluster.state_folders() == 0);
        self.cluster.stop();
    }
}

#[test]
fn a_job_runs_while_its_state_moves_for_a_rescale_and_a_kill_meanwhile_costs_only_time() {
    let Some(on) = OnS3::start(3, 24, &[]) else { return };
    let (cluster, running) = (&on.cluster, on.cluster.executors());
    on.proxy.limit(Some(2 << 20));
    let said = std::thread::scope(|scope| {
        let rescale = scope.spawn(|| run(&mut cluster.flott(&["rescale", &on.job, "-p", "3"])));
        cluster
            .until("nothing is prefetched", |_| on.health()["prefetch"]["missing-bytes"].as_u64() > Some(0));
        cluster.wait_for(&on.job, "RUNNING");
        cluster.executors().into_iter().filter(|executor| !running.contains(executor)).for_each(kill);
        await_checkpoint(cluster, &on.job);
        on.proxy.limit(None);
        rescale.join().unwrap()
    });
    assert!(said.stderr.contains("of state are in place"), "{}", said.stderr);
    said.succeeded();
    assert_eq!((cluster.executors().len(), restarts(cluster, &on.job)), (3, 0));
    on.finish();
}

#[test]
fn a_rescale_that_waits_for_its_state_outlasts_the_leader() {
    let Some(on) = OnS3::start(3, 18, &[]) else { return };
    let cluster = &on.cluster;
    on.proxy.limit(Some(1 << 20));
    let said = std::thread::scope(|scope| {
        let rescale = scope.spawn(|| run(&mut cluster.flott(&["rescale", &on.job, "-p", "3"])));
        cluster
            .until("nothing is prefetched", |_| on.health()["prefetch"]["missing-bytes"].as_u64() > Some(0));
        let coordinator = cluster.process("coordinator-1");
        kill(coordinator);
        cluster.until("the coordinator lives", |cluster| !cluster.lives(coordinator));
        on.proxy.limit(None);
        cluster.script("coordinator.sh", &["start", "1"]).succeeded();
        rescale.join().unwrap()
    });
    assert!(said.stderr.contains("the rescale is requested again"), "{}", said.stderr);
    said.succeeded();
    assert_eq!((cluster.executors().len(), restarts(cluster, &on.job)), (3, 0));
    on.finish();
}

#[test]
fn an_upgrade_downloads_only_what_new_workers_lack_and_before_the_job_stops() {
    let Some(mut on) = OnS3::start(0, 18, &["execution.checkpointing.savepoint-dir=s3://bucket/savepoints"])
    else {
        return;
    };
    // The first checkpoint copies the restored files, unless a compaction has replaced them by then.
    let copies = on.proxy.intercept(b"x-amz-copy-source");
    let has_copied = (0..5).any(|_| {
        let (before, mut command, mut has_copied) = (on.proxy.downloaded_bytes(), on.upgrade(&[]), false);
        let upgrade = std::thread::spawn(move || run(&mut command));
        while !upgrade.is_finished() {
            // The client repeats a request that is lost.
            has_copied |= copies.try_recv().map(|copy| copy.hang_up()).is_ok();
            std::thread::sleep(Duration::from_millis(50));
        }
        upgrade.join().unwrap().succeeded();
        on.follow_successor();
        let downloaded = on.proxy.downloaded_bytes() - before;
        assert!(downloaded < 2 << 20, "{downloaded} bytes, though the workers had the state");
        has_copied
    });
    assert!(has_copied);

    on.proxy.limit(Some(2 << 20));
    let said = std::thread::scope(|scope| {
        let mut command = on.upgrade(&["-p", "3"]);
        let upgrade = scope.spawn(move || run(&mut command));
        on.cluster
            .until("nothing is prefetched", |_| on.health()["prefetch"]["missing-bytes"].as_u64() > Some(0));
        assert_eq!(get(&on.cluster, &format!("/jobs/{}/upgrade", on.job)).unwrap()["stage"], "PREFETCHING");
        on.cluster.wait_for(&on.job, "RUNNING");
        await_checkpoint(&on.cluster, &on.job);
        on.proxy.limit(None);
        upgrade.join().unwrap()
    });
    assert!(said.stderr.contains("of state are in place"), "{}", said.stderr);
    said.succeeded();
    on.follow_successor();
    on.cluster.until("the job has not three executors", |cluster| cluster.executors().len() == 3);
    on.finish();
}

#[test]
fn a_standby_takes_over_without_downloading_the_state() {
    let Some(on) = OnS3::start(3, 8, &["coordinator.standby.enabled=true"]) else { return };
    let lacks_at_most = |bytes: u64| {
        let prefetch = &on.health()["prefetch"];
        prefetch["purpose"] == "STANDBY"
            && prefetch["total-bytes"].as_u64() > Some(8 << 20)
            && prefetch["missing-bytes"].as_u64() <= Some(bytes)
    };
    on.cluster.until("no standby has the state", |_| lacks_at_most(0));
    on.assert_described("prefetch");
    // A download would take minutes at this rate, and so would the upload of a compaction's output. One that has just
    // been uploaded leaves the standby behind, so it gets another chance.
    on.cluster.until("the standby stays behind", |_| {
        on.proxy.limit(None);
        if !lacks_at_most(0) {
            return false;
        }
        on.proxy.limit(Some(20 << 10));
        std::thread::sleep(Duration::from_secs(3));
        lacks_at_most(100 << 10)
    });
    // A standby's executor starts last.
    let started = |name: &&str| {
        on.cluster.log(name).lines().find(|line| line.contains("executor started")).map(String::from)
    };
    kill(on.cluster.process(["worker-1", "worker-2", "worker-3"].into_iter().min_by_key(started).unwrap()));
    on.cluster.until("it does not restart", |cluster| restarts(cluster, &on.job) > 0);
    on.cluster.wait_for(&on.job, "RUNNING");
    on.proxy.limit(None);
    on.cluster.script("start-cluster.sh", &[]).succeeded();
    on.finish();
}

#[test]
fn an_outage_of_the_store_restarts_no_task_and_shows_in_the_health() {
    let Some(mut on) = OnS3::start(2, 0, &[]) else { return };
    on.proxy.take_away();
    let since = |on: &OnS3| on.health()["checkpoints"]["storage-unavailable-since"].as_u64();
    on.cluster.until("the health says nothing", |_| since(&on).is_some());
    on.assert_described("checkpoints");
    std::thread::sleep(Duration::from_secs(2));
    on.proxy.give_back();
    await_checkpoint(&on.cluster, &on.job);
    assert_eq!((since(&on), restarts(&on.cluster, &on.job)), (None, 0));
    on.finish();
}

#[test]
fn a_folder_that_the_hosts_do_not_share_fails_the_first_snapshot_with_the_remedy() {
    // That path leads elsewhere for each process with another working directory.
    const UNSHARED: &str = "/proc/self/cwd/snapshots";
    let homes = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let cluster = Cluster::prepare(1);
    for (script, home) in ["coordinator.sh", "worker.sh"].into_iter().zip(&homes) {
        run(cluster.script_command(script, &["start"], &[]).current_dir(home)).succeeded();
    }
    // Executors work in the directory of the submission.
    let submit = |place: &str| {
        let (place, program) = (format!("-Dexecution.checkpointing.dir={place}"), example_text("test_job"));
        let often = "-Dexecution.checkpointing.interval=200 ms";
        let mut command =
            cluster.flott(&["run", "-d", "--json", "-p", "2", often, &place, &program, "checker", "."]);
        let said = run(command.current_dir(&homes[1])).succeeded();
        let summary: Value = serde_json::from_str(said.lines().next().unwrap()).unwrap();
        summary["job"].as_str().unwrap().to_string()
    };
    let job = submit("checkpoints");
    await_checkpoint(&cluster, &job);
    let said = run(&mut cluster.flott(&["stop", "-p", UNSHARED, &job])).failed_with(1);
    assert!(
        said.contains("do not share") && said.contains("execution.checkpointing.savepoint-dir"),
        "{said}"
    );
    await_checkpoint(&cluster, &job);
    run(&mut cluster.flott(&["cancel", &job])).succeeded();

    let job = submit(UNSHARED);
    let (reason, completed) = await_answer(&cluster, &job, "/checkpoints", |answer| {
        Some((
            answer["latest"]["failed"]["failure_message"].as_str()?.to_string(),
            answer["counts"]["completed"].clone(),
        ))
    });
    assert!(
        reason.contains("do not share") && reason.contains("set execution.checkpointing.dir"),
        "{reason}"
    );
    assert_eq!(completed, 0);
    cluster.stop();
}
