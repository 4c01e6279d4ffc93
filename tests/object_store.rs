//! A cluster of real processes that stores snapshots on a real S3 server, and on emulators of Google Cloud Storage
//! and Azure. If a server is unavailable, its test is skipped and prints why.

use std::path::Path;
use std::process::Command;

use flott_storage::Storage;
use serde_json::Value;

use crate::cluster_support::{Cluster, http_get, kill};
use crate::process::{example_text, flott, run};
use crate::servers::clouds::{Emulator, azure, google};
use crate::servers::s3::S3Server;

/// Runs a command and parses its JSON output.
fn json(mut command: Command) -> Value {
    let stdout = run(&mut command).succeeded();
    serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}"))
}

/// The lines of all visible files under a folder: a number and the running count for its last digit.
fn committed(folder: &Path) -> Vec<(u64, u64)> {
    let mut pairs = Vec::new();
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            pairs.extend(committed(&path));
        } else if !entry.file_name().to_string_lossy().starts_with(['.', '_']) {
            let text = std::fs::read_to_string(&path).unwrap();
            let pair = |line: &str| {
                let (number, count) = line.split_once(' ').unwrap();
                (number.parse().unwrap(), count.parse().unwrap())
            };
            pairs.extend(text.lines().map(pair));
        }
    }
    pairs
}

/// Checks that the output of a second job goes on where that of the first ends.
fn assert_exactly_once(first: &str, second: &str) {
    let mut all = committed(Path::new(first));
    all.extend(committed(Path::new(second)));
    for digit in 0..10 {
        let mut of_digit: Vec<(u64, u64)> = all.iter().filter(|(n, _)| n % 10 == digit).copied().collect();
        of_digit.sort_unstable();
        let expected = (0..of_digit.len() as u64).map(|at| (10 * at + digit, at + 1));
        let wrong = of_digit.iter().copied().zip(expected).find(|(is, should)| is != should);
        assert!(wrong.is_none() && of_digit.len() > 3, "lost, repeated or counted wrongly: {wrong:?}");
    }
}

/// Counts the objects under a folder's key prefix.
fn objects(folder: &Path) -> usize {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| if entry.path().is_dir() { objects(&entry.path()) } else { 1 }).sum()
}

fn checkpoints_of(cluster: &Cluster, job: &str) -> Value {
    let answer = http_get(&cluster.address, &format!("/jobs/{job}/checkpoints"));
    let body = answer.split_once("\r\n\r\n").unwrap().1;
    serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {answer}"))
}

#[test]
fn a_job_survives_its_executor_and_goes_on_from_its_savepoint_with_all_snapshots_in_a_bucket() {
    let Some(server) = S3Server::start() else { return };
    let keys = server.flags();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    let cluster = Cluster::prepare(2);
    cluster.script("start-cluster.sh", &keys).succeeded();
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let (first, second) = (path("first"), path("second"));
    let program = example_text("test_job");
    let every = ["-D", "execution.checkpointing.interval=300 ms"];
    let place = ["-D", "execution.checkpointing.dir=s3a://bucket/checkpoints"];

    // The client has no credentials: the cluster has the storage configuration.
    let flags = [&every[..], &place, &["-p", "2"]].concat();
    let job = cluster.submit(&flags, &[&program, "counted", &first]);
    cluster.wait_for(&job, "RUNNING");
    cluster.until("nothing is committed", |_| !committed(Path::new(&first)).is_empty());
    let executors = cluster.executors();
    kill(executors[0]);
    cluster.until("it has not started again", |cluster| {
        checkpoints_of(cluster, &job)["latest"]["restored"]["external_path"].is_string()
    });
    let known = checkpoints_of(&cluster, &job);
    let restored = known["latest"]["restored"]["external_path"].as_str().unwrap();
    assert!(restored.starts_with("s3a://bucket/checkpoints/") || restored.starts_with("s3://"), "{restored}");
    cluster.wait_for(&job, "RUNNING");
    let before = committed(Path::new(&first)).len();
    cluster.until("nothing more is committed", |_| committed(Path::new(&first)).len() > before);

    let taken = json(cluster.flott(&["savepoint", "--json", &job, "s3://bucket/savepoints"]));
    let kept = taken["savepoint"].as_str().unwrap();
    assert!(kept.starts_with("s3://bucket/savepoints/savepoint-"), "{kept}");
    let inspect = [&["savepoint", "inspect", "--json", "--state", "--verify"], &keys[..], &[kept]].concat();
    let seen = json(cluster.flott(&inspect));
    assert_eq!(seen["path"], kept);
    let operators =
        seen["vertices"].as_array().unwrap().iter().flat_map(|vertex| vertex["operators"].as_array());
    let counts = operators.flatten().find(|operator| operator["uid"] == "counts").unwrap();
    assert!(
        counts["state"]["tables"].as_array().unwrap().iter().any(|table| table["count"] == 10),
        "{counts}"
    );

    let stopped = json(cluster.flott(&["stop", "--json", "-p", "s3://bucket/savepoints", &job]));
    assert_eq!(stopped["state"], "FINISHED", "{stopped}");
    let savepoint = stopped["savepoint"].as_str().unwrap();
    // Checkpoints are deleted when the job ends; savepoints remain.
    let checkpoints = server.object("checkpoints");
    cluster.until("checkpoints are left", |_| objects(&checkpoints) == 0);

    let flags = [&every[..], &place, &keys, &["-p", "1", "-s", savepoint]].concat();
    let job = cluster.submit(&flags, &[&program, "counted", &second]);
    cluster.wait_for(&job, "RUNNING");
    cluster.until("nothing more is committed", |_| !committed(Path::new(&second)).is_empty());
    let stopped = json(cluster.flott(&["stop", "--json", "-p", "s3://bucket/savepoints", &job]));
    assert_eq!(stopped["state"], "FINISHED", "{stopped}");

    assert_exactly_once(&first, &second);

    let name = kept.trim_start_matches("s3://bucket/");
    assert!(server.object(name).join("_metadata").exists());
    let disposed = json(cluster.flott(&["savepoint", "dispose", "--json", kept]));
    assert!(disposed["disposed"].is_string());
    assert_eq!(objects(&server.object(name)), 0);

    // Inaccessible storage is rejected at submission.
    for (key, place) in
        [("execution.checkpointing.dir", "viewfs://host/a"), ("execution.checkpointing.dir", "oss://b/a")]
    {
        let pair = format!("{key}={place}");
        let refused = run(&mut cluster.flott(&["run", "-d", "-D", &pair, &program, "counted", &first]));
        let text = refused.failed_with(1);
        assert!(text.contains(key) && text.contains("there are plain paths and file://, hdfs://"), "{text}");
    }
    let jobs = cluster.jobs().len();
    assert_eq!(jobs, 2, "nothing of them was submitted");
    cluster.stop();
}

/// Only the cluster has the keys.
fn a_job_goes_on_from_its_savepoint(keys: &[&str], root: &str) {
    let cluster = Cluster::prepare(1);
    cluster.script("start-cluster.sh", keys).succeeded();
    let folder = tempfile::tempdir().unwrap();
    let [first, second] = ["first", "second"].map(|name| folder.path().join(name).display().to_string());
    let program = example_text("test_job");
    let place = format!("execution.checkpointing.dir={root}/checkpoints");
    let savepoints = format!("{root}/savepoints");
    let run_and_stop = |more: &[&str], output: &str| {
        let flags = ["-D", "execution.checkpointing.interval=300 ms", "-D", place.as_str(), "-p", "1"];
        let job = cluster.submit(&[&flags[..], more].concat(), &[program.as_str(), "counted", output]);
        cluster.wait_for(&job, "RUNNING");
        // A commit follows a completed checkpoint.
        cluster.until("too little is committed", |_| committed(Path::new(output)).len() >= 20);
        let stopped = json(cluster.flott(&["stop", "--json", "-p", &savepoints, &job]));
        assert_eq!(stopped["state"], "FINISHED", "{stopped}");
        stopped["savepoint"].as_str().unwrap().to_string()
    };
    let savepoint = run_and_stop(&[], &first);
    assert!(savepoint.starts_with(&savepoints), "{savepoint}");
    run_and_stop(&["-s", savepoint.as_str()], &second);
    assert_exactly_once(&first, &second);
    let checkpoints = Storage::open(&format!("{root}/checkpoints")).unwrap();
    cluster.until("checkpoints are left", |_| checkpoints.list().unwrap().is_empty());
    cluster.stop();
}

fn a_table_is_written_and_read(keys: &[&str], root: &str) {
    let folder = tempfile::tempdir().unwrap();
    let sql = |statements: &str| {
        let table = format!(
            "CREATE TABLE orders (amount INT, region STRING) PARTITIONED BY (region)
             WITH ('connector' = 'filesystem', 'path' = '{root}/orders', 'format' = 'parquet');"
        );
        std::fs::write(folder.path().join("job.sql"), format!("{table}\n{statements}")).unwrap();
        run(flott(&["sql", "-f", "job.sql"]).current_dir(folder.path()).args(keys)).succeeded()
    };
    sql("INSERT INTO orders VALUES (1, 'north'), (2, 'south'), (3, 'south');");
    let printed = sql("CREATE TABLE shown (amount INT, region STRING) WITH ('connector' = 'print');
        INSERT INTO shown SELECT amount, region FROM orders;");
    let mut rows: Vec<&str> = printed.lines().filter_map(|line| Some(line.split_once("+I")?.1)).collect();
    rows.sort_unstable();
    assert_eq!(rows, ["[1, north]", "[2, south]", "[3, south]"], "{printed}");
}

fn holds_snapshots_and_tables(server: &Emulator) {
    let (flags, root) = (server.flags(), server.folder());
    let keys: Vec<&str> = flags.iter().map(String::as_str).collect();
    a_job_goes_on_from_its_savepoint(&keys, &root);
    a_table_is_written_and_read(&keys, &root);
}

#[test]
fn in_google_cloud_storage() {
    let Some(server) = google() else { return };
    holds_snapshots_and_tables(server);
}

#[test]
fn in_azure() {
    let Some(server) = azure() else { return };
    holds_snapshots_and_tables(server);
}
