//! The shipped alert rules under Prometheus's own `promtool`: against the cases of `alerts.yaml`, and against
//! what a real cluster exports during outages.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::chaos_support::get;
use crate::cluster_support::{Cluster, http_get, kill};
use crate::process::{root, run};

fn rules() -> PathBuf {
    root().join("deploy/grafana/alerts.yaml")
}

fn has_promtool() -> bool {
    let is_there = Command::new("promtool").arg("--version").output().is_ok();
    if !is_there {
        flott_testing::skip("promtool is missing; it comes with Prometheus");
    }
    is_there
}

#[track_caller]
fn passes(cases: &Path) {
    let output = Command::new("promtool").args(["test", "rules"]).arg(cases).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

#[test]
fn every_rule_fires_in_its_case_and_in_no_other() {
    let cases = root().join("tests/alerts.yaml");
    let [rules, text] = [&rules(), &cases].map(|path| std::fs::read_to_string(path).unwrap());
    let names: Vec<_> = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    assert!(names.len() > 10, "{names:?}");
    for name in names {
        assert!(text.contains(&format!("alertname=\"{name}\"")), "{name} has no case");
    }
    if has_promtool() {
        passes(&cases);
    }
}

/// The series of an endpoint, each with its value.
fn scrape(address: &str) -> Vec<(String, String)> {
    let answer = http_get(address, "/metrics");
    let lines = answer.split_once("\r\n\r\n").unwrap().1.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.rsplit_once(' '))
        .map(|(series, value)| (series.into(), value.into()))
        .collect()
}

/// Checks which alerts fire if a coordinator goes on exporting `scraped` for ten minutes.
#[track_caller]
fn fire(scraped: &[(String, String)], alerts: &[&str]) {
    let series = scraped.iter().map(|(series, value)| {
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        let series = format!("{name}{{job=\"flott\",instance=\"here\",{labels}");
        json!({ "series": series, "values": ([value.as_str(); 11].join(" ")) })
    });
    let samples =
        alerts.iter().map(|name| json!({ "labels": format!("{{alertname=\"{name}\"}}"), "value": 1 }));
    let check = json!({
        "expr": "group by (alertname) (ALERTS{alertstate=\"firing\"})",
        "eval_time": "10m",
        "exp_samples": Value::from_iter(samples),
    });
    let case =
        json!({ "interval": "1m", "input_series": Value::from_iter(series), "promql_expr_test": [check] });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({ "rule_files": [rules()], "tests": [case] }).to_string()).unwrap();
    passes(file.path());
}

fn signal(process: i32, signal: i32) {
    // SAFETY: touches no memory. The pid belongs to this test's own cluster.
    assert_eq!(unsafe { libc::kill(process, signal) }, 0);
}

#[test]
fn the_outages_of_a_real_cluster_raise_their_alerts() {
    if !has_promtool() {
        return;
    }
    let cluster = Cluster::prepare(1).with(&["heartbeat.timeout=5 min"]);
    cluster.script("start-cluster.sh", &[]).succeeded();
    let submit = |name: &str, settings: &str, column: &str| {
        let script = format!(
            "SET 'pipeline.name' = '{name}'; {settings}
             CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
             CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
             INSERT INTO nowhere SELECT {column} FROM numbers"
        );
        run(&mut cluster.flott(&["sql", "-m", &cluster.address, "-d", "-p", "1", "-e", &script])).succeeded();
        let job = cluster.jobs().into_iter().find(|job| job["name"] == name).unwrap();
        job["jid"].as_str().unwrap().to_owned()
    };
    let job = submit("steady", "SET 'execution.checkpointing.interval' = '1 s';", "n");
    let health = || get(&cluster, &format!("/jobs/health?jobs={job}")).unwrap()["jobs"][0].take();
    let mut names = BTreeSet::new();
    let mut fire_when = |wanted: &str, value: &str, alerts: &[&str]| {
        let has = |scraped: &[(String, String)]| {
            scraped.iter().any(|(series, found)| series.starts_with(wanted) && found == value)
        };
        cluster.until(wanted, |_| has(&scrape(&cluster.address)));
        let scraped = scrape(&cluster.address);
        names.extend(scraped.iter().filter_map(|(series, _)| series.split('{').next().map(String::from)));
        fire(&scraped, alerts);
    };
    cluster.until("no rate", |_| health()["records-per-second"].as_f64() > Some(0.0));
    fire_when("flink_jobmanager_job_numRunningTasks", "1", &[]);

    // The worker itself goes on sending heartbeats.
    let executor = cluster.executors()[0];
    signal(executor, libc::SIGSTOP);
    fire_when("flott_job_silent_tasks", "1", &["FlottWorkerIsSilent"]);
    let (frozen, workers) = (health(), get(&cluster, "/taskmanagers").unwrap());
    assert_eq!(frozen["silent-workers"][0]["id"], workers["taskmanagers"][0]["id"], "{frozen}");
    assert!(frozen["tasks-heard"] == 0 && frozen["records-per-second"] == 0.0, "{frozen}");
    signal(executor, libc::SIGCONT);
    cluster.until("it stays silent", |_| health()["tasks-heard"] == 1);

    submit("broken", "SET 'restart-strategy.type' = 'none';", "CAST(CAST(n AS STRING) || 'x' AS INT)");
    fire_when("flott_job_failed", "1", &["FlottJobFailed"]);

    kill(cluster.process("worker-1"));
    let all = ["FlottJobFailed", "FlottHasNoWorkers", "FlottJobDoesNotRun"];
    fire_when("flink_jobmanager_numRegisteredTaskManagers", "0", &all);

    // A test of the worker checks the names that start with `flink_taskmanager`.
    let text = std::fs::read_to_string(rules()).unwrap();
    let words = text.split(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_');
    for name in words.filter(|word| word.starts_with("flott_") || word.starts_with("flink_jobmanager")) {
        assert!(names.contains(name), "no coordinator has exported {name}");
    }
}
