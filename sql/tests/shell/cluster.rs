//! SQL jobs on a cluster of processes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::cluster_support::{Cluster, http_get, kill};
use crate::process::{run, sql};
use crate::prompt::Terminal;

/// Emits each key once, and gets a new key with every tenth row. Other rows repeat keys from long before, so
/// lost state shows as duplicates, and lost rows as gaps.
const JOB: &str = "
    SET 'execution.checkpointing.interval' = '200 ms';
    SET 'restart-strategy.type' = 'fixed-delay';
    SET 'restart-strategy.fixed-delay.attempts' = '10';
    CREATE TABLE template (n BIGINT) WITH ('password' = 'hunter2');
    CREATE TABLE numbers (arrived AS PROCTIME()) WITH (
      'connector' = 'datagen', 'rows-per-second' = '${RATE}',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '49999'
    ) LIKE template (EXCLUDING OPTIONS);
    DROP TABLE template;
    CREATE VIEW keyed AS SELECT CASE WHEN MOD(n, 10) = 0 THEN n / 10 ELSE MOD(n, 10) END AS k, arrived FROM numbers;
    CREATE TABLE firsts (k BIGINT) WITH (
      'connector' = 'filesystem', 'path' = 'out', 'format' = 'csv',
      'sink.rolling-policy.rollover-interval' = '100 ms', 'sink.rolling-policy.check-interval' = '100 ms'
    );
    INSERT INTO firsts SELECT k FROM (
      SELECT k, ROW_NUMBER() OVER (PARTITION BY k ORDER BY arrived) AS place FROM keyed
    ) WHERE place = 1";

/// The text of all files below a folder that are not hidden.
fn contents(folder: &Path) -> String {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let visible = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with(['.', '_']));
    visible
        .map(|entry| fs::read_to_string(entry.path()).unwrap_or_else(|_| contents(&entry.path())))
        .collect()
}

#[test]
fn a_job_keeps_its_state_through_a_kill_a_rescale_and_a_savepoint() {
    let (cluster, folder) = (Cluster::start(1), tempfile::tempdir().unwrap());
    let submit = |flags: &[&str]| {
        fs::write(folder.path().join("job.sql"), JOB).unwrap();
        let mut command =
            sql(&["-m", &cluster.address, "-f", "job.sql", "-Dexecution.checkpointing.dir=checkpoints"]);
        run(command.args(flags).current_dir(&folder)).succeeded();
        fs::remove_file(folder.path().join("job.sql")).unwrap();
    };
    let written = || contents(&folder.path().join("out"));
    let advance = || {
        let before = written().lines().count();
        cluster.until("no more rows are committed", |_| written().lines().count() > before + 20);
    };
    submit(&["-d", "-p", "1", "--var", "RATE=200"]);
    let job = cluster.jobs()[0]["jid"].as_str().unwrap().to_string();
    advance();

    let settings = http_get(&cluster.address, &format!("/jobs/{job}/config"));
    assert!(settings.contains("******") && !settings.contains("hunter2"), "{settings}");
    assert!(cluster.processes().iter().all(|(_, line)| !line.contains("hunter2") && !line.contains("RATE")));

    let executor = cluster.executors()[0];
    kill(executor);
    cluster.until("no new executor", |cluster| cluster.executors().iter().any(|other| *other != executor));
    advance();
    cluster.wait_for(&job, "RUNNING");
    let tasks = || cluster.jobs()[0]["tasks"]["total"].as_u64();
    let before = tasks();
    run(&mut cluster.flott(&["rescale", &job, "-p", "2"])).succeeded();
    assert!(tasks() > before);
    advance();
    run(cluster.flott(&["savepoint", &job, "savepoints"]).current_dir(&folder)).succeeded();
    let stopped = run(cluster.flott(&["stop", &job, "-p", "savepoints", "--json"]).current_dir(&folder));
    let stopped: Value = serde_json::from_str(&stopped.succeeded()).unwrap();
    submit(&["-p", "1", "--var", "RATE=1000000", "-s", stopped["savepoint"].as_str().unwrap()]);

    let mut counts: BTreeMap<u32, u32> = (0..5000).map(|key| (key, 0)).collect();
    written().lines().for_each(|key| *counts.get_mut(&key.parse().unwrap()).unwrap() += 1);
    counts.retain(|_, count| *count != 1);
    assert_eq!(counts, BTreeMap::new());
    assert!(!contents(&cluster.logs()).contains("hunter2"));
    cluster.stop();
}

#[test]
fn the_prompt_submits_one_job_after_another() {
    let (cluster, folder) = (Cluster::start(1), tempfile::tempdir().unwrap());
    let out = folder.path().join("out");
    let mut terminal = Terminal::open(&["-m", &cluster.address], folder.path());
    terminal.enter("SELECT 1;\r", "run it without -m");
    let options =
        format!("WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')", out.display());
    terminal.enter(&format!("CREATE TABLE t {options} AS SELECT 1 AS n;\r"), "finished");
    terminal.enter("SET 'execution.runtime-mode' = 'batch';\r", "");
    terminal.enter("INSERT INTO t SELECT SUM(n) FROM (VALUES (2), (3)) AS v (n);\r", "finished");
    assert!(["1\n5\n", "5\n1\n"].contains(&&*contents(&out)), "{}", contents(&out));

    let long = format!("CREATE TABLE t {options} AS SELECT '{}' AS s", "x".repeat(125_000));
    assert!(run(&mut sql(&["-m", &cluster.address, "-e", &long])).failed_with(1).contains("accepts 120 KiB"));
    cluster.stop();
}
