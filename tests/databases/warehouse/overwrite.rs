//! `INSERT OVERWRITE`: what it replaces, what it refuses, and what failures leave.

use super::place::{BATCH, Place, census, numbers};
use crate::cluster_support::{Cluster, http_get};
use crate::process::run;
use crate::servers::sql::{Script, eventually};

const NONE: [&str; 0] = [];
const N: &str = "SELECT CAST(n AS STRING) FROM t";

pub fn replaces_what_flink_replaces(place: &Place) {
    let table = place.table("p", "(n INT, dt STRING, hr INT) PARTITIONED BY (dt, hr)", "format=csv");
    for (folder, n) in
        [("a/hr=1", 1), ("a/hr=02", 2), ("a/hr=3", 3), ("b/hr=1", 4), ("c/hr=1", 5), ("d/hr=1", 6)]
    {
        place.write(&format!("p/dt={folder}/old.csv"), &format!("{n}\n"));
    }
    place.write("p/dt=a/hr=1/_notes", "kept");
    let flat = place.table("t", "(n INT)", "format=parquet");
    let statements = "INSERT OVERWRITE p PARTITION (dt = 'a') VALUES (10, 1), (20, 2);
        INSERT OVERWRITE p PARTITION (dt = 'b', hr = 1) SELECT n FROM p WHERE n < 0;
        INSERT OVERWRITE p SELECT n * 10, dt, hr FROM p WHERE dt = 'c';
        INSERT OVERWRITE p VALUES (70, 'x/../%2F 中', CAST(NULL AS INT));
        INSERT INTO t VALUES (1), (2);
        INSERT OVERWRITE t SELECT n FROM t WHERE n < 0;";
    place.run(&format!("{BATCH}{table}{flat}{statements}")).succeeded();
    let query = "SELECT CONCAT_WS('|', dt, CAST(hr AS STRING), CAST(n AS STRING)) FROM p UNION ALL";
    let rows = place.rows(&(table + &flat), &format!("{query} {N}"));
    assert_eq!(rows, ["a|1|10", "a|2|20", "a|3|3", "c|1|50", "d|1|6", "x/../%2F 中|70"]);
    assert_eq!((place.hidden("p"), place.hidden("t")), (vec!["dt=a/hr=1/_notes".to_string()], vec![]));
}

pub fn finishes_a_killed_commit_before_reading(place: &Place) {
    let table = place.table("k", "(n INT, odd INT) PARTITIONED BY (odd)", "format=json");
    place.write("k/odd=1/old.json", "{\"n\":1}\n");
    place.write("k/odd=0/old.json", "{\"n\":2}\n");
    let mut command = place.command(&format!("{table} INSERT OVERWRITE k SELECT n + 10, odd FROM k;"));
    assert_eq!(run(command.env("FLOTT_FAULTS", "sink.renamed=kill@1")).code, None);
    assert!(
        place.hidden("k").iter().any(|name| name.starts_with("_flott-commit-")),
        "{:?}",
        place.files("k")
    );
    assert_eq!(place.rows(&table, "SELECT CAST(n AS STRING) FROM k"), ["11", "12"]);
    assert_eq!(place.hidden("k"), NONE);
}

#[test]
fn an_overwrite_replaces_the_partitions_that_get_rows_or_are_named() {
    replaces_what_flink_replaces(&Place::local());
}

#[test]
fn a_scan_finishes_the_overwrite_of_a_killed_job() {
    finishes_a_killed_commit_before_reading(&Place::local());
}

#[test]
fn an_overwrite_refuses_a_folder_that_may_hold_more_than_its_table() {
    for (file, is_home, why) in [
        ("t", false, "is not a folder"),
        ("t/letter.txt", false, "'letter.txt' is not named like a file of its format"),
        ("t/2024 taxes.txt", false, "'2024 taxes.txt' is not named like a file of its format"),
        ("t/other/deep/a.csv", false, "its folder 'other' may be another table's"),
        ("t/a.csv", true, "home or root folder"),
    ] {
        let place = Place::local();
        place.write(file, "1\n");
        let mut command =
            place.command(&(place.table("t", "(n INT)", "format=csv") + "INSERT OVERWRITE t VALUES (2);"));
        let ended = run(command.envs(is_home.then(|| ("HOME", place.path("t")))));
        assert!(ended.code != Some(0) && ended.stderr.contains(why), "{ended:?}");
        assert_eq!(place.files(""), [file]);
    }
    // A partition that rows name is seen only at the commit.
    let place = Place::local();
    place.write("t/d=1/a.csv", "1\n");
    place.write("t/d=2/job.sql", "1\n");
    let table = place.table("t", "(n INT, d INT) PARTITIONED BY (d)", "format=csv");
    let ended = place.run(&(table + "INSERT OVERWRITE t VALUES (2, 1), (2, 2);"));
    assert!(ended.code != Some(0) && ended.stderr.contains("'job.sql' is not named"), "{ended:?}");
    assert_eq!(place.files("t"), ["d=1/a.csv", "d=2/job.sql"]);
}

#[test]
fn a_failed_or_cancelled_overwrite_leaves_the_old_rows() {
    let place = Place::local();
    place.write("t/old.csv", "0\n");
    let table = place.table("t", "(n INT)", "format=csv sink.rolling-policy.file-size=1");
    let bad = "SELECT CAST(IF(n < 200, '1', 'x') || n AS INT) FROM numbers";
    // Another writer could end first, and would leave its hidden files.
    let alone = "SET 'parallelism.default' = '1';";
    let ended = place.run(&format!("{alone}{table}{} INSERT OVERWRITE t {bad};", numbers(200, 1000)));
    assert!(ended.code != Some(0) && ended.stderr.contains("x200"), "{ended:?}");
    assert_eq!(place.files("t"), ["old.csv"]);

    let mut script =
        Script::start(&format!("{table}{} INSERT OVERWRITE t SELECT n FROM numbers;", numbers(60_000, 20)));
    script.eventually(|_| place.hidden("t").is_empty(), false);
    script.wait_for_checkpoint();
    script.cancel();
    assert_eq!(place.rows(&table, N), ["0"]);
}

#[test]
fn an_overwrite_with_checkpoints_ends_right_through_kills_and_rescaling() {
    let place = Place::local();
    place.write("t/d=0/old.csv", "0\n");
    let options = "format=csv auto-compaction=true sink.partition-commit.policy.kind=success-file";
    let table = place.table("t", "(n INT, d INT) PARTITIONED BY (d)", options);
    let job = format!("{table}{} INSERT OVERWRITE t SELECT n, n % 3 FROM numbers;", numbers(600, 400));
    assert_eq!(place.resume(&job, 2, "sink.prepare=kill@3").code, None);
    assert_eq!(place.rows(&table, N), ["0"]);
    assert_eq!(place.resume(&job, 3, "sink.renamed=kill@2").code, None);
    place.resume(&job, 3, "").succeeded();
    let visible = place.files("t").len() - place.hidden("t").len();
    assert_eq!(visible, 6, "a file and a success file for each partition: {:?}", place.files("t"));
    let (query, all) = census("t", 600);
    assert_eq!(place.rows(&format!("{BATCH}{table}"), &query), all);
}

#[test]
fn a_job_that_restarts_within_its_commit_does_not_apply_itself_twice() {
    let place = Place::local();
    place.write("t/d=1/old.csv", "1\n");
    place.write("t/d=2/old.csv", "2\n");
    let table = place.table("t", "(n INT, d INT) PARTITIONED BY (d)", "format=csv");
    let mut command = place.command(&format!("{table} INSERT OVERWRITE t SELECT n + 10, d FROM t;"));
    command.args(["-Dsink.committer.retries=0", "-Drestart-strategy.type=fixed-delay"]);
    command.args(["-Drestart-strategy.fixed-delay.attempts=3", "-Drestart-strategy.fixed-delay.delay=10ms"]);
    let ended = run(command.env("FLOTT_FAULTS", "sink.rename=eio@2,sink.rename=eio@3"));
    assert!(ended.code == Some(0) && ended.stderr.contains("Input/output error"), "{ended:?}");
    assert_eq!((place.hidden("t"), place.rows(&table, N)), (vec![], vec!["11".to_string(), "12".into()]));
}

#[test]
fn a_second_job_with_the_same_id_replaces_the_rows_of_the_first() {
    let place = Place::local();
    let table = place.table("t", "(n INT)", "format=csv");
    // The last job restarts before its commit.
    for (n, faults) in [("1", ""), ("2", ""), ("3", "sink.sync=eio@1")] {
        // A cluster starts no second job with one id.
        let cluster = Cluster::start_with(1, vec![("FLOTT_FAULTS", faults.into())]);
        let mut command = place.command(&format!("{table} INSERT OVERWRITE t VALUES ({n});"));
        command.args(["-Drestart-strategy.type=fixed-delay", "-Drestart-strategy.fixed-delay.delay=10ms"]);
        command.args(["-m", &cluster.address, "-Dpipeline.job-id=0f8fad5bd9cb469fa16570867728950e"]);
        run(&mut command).succeeded();
        assert_eq!((place.hidden("t"), place.rows(&table, N)), (vec![], vec![n.to_string()]));
        let job = format!("/jobs/{}/exceptions", cluster.jobs()[0]["jid"].as_str().unwrap());
        assert_eq!(http_get(&cluster.address, &job).contains("Input/output error"), !faults.is_empty());
    }
}

#[test]
fn a_stopped_or_drained_overwrite_leaves_the_old_rows() {
    let (place, cluster) = (Place::local(), Cluster::start(1));
    let savepoints = place.work.path().join("savepoints").display().to_string();
    for (name, flags) in [("stopped", &[][..]), ("drained", &["--drain"])] {
        place.write(&format!("{name}/old.csv"), "0\n");
        let table = place.table(name, "(n INT)", "format=csv");
        let job = format!("{table}{} INSERT OVERWRITE {name} SELECT n FROM numbers;", numbers(60_000, 20));
        run(place.command(&job).args(["-m", &cluster.address, "-d", "-Drestart-strategy.type=none"]))
            .succeeded();
        eventually(|| place.hidden(name).is_empty(), false);
        let job =
            || cluster.jobs().into_iter().find(|job| job["name"].as_str().unwrap().ends_with(name)).unwrap();
        eventually(|| job()["tasks"]["running"] == job()["tasks"]["total"], true);
        let ended =
            run(cluster.flott(&["stop", job()["jid"].as_str().unwrap(), "-p", &savepoints]).args(flags));
        assert_eq!(ended.code == Some(0), flags.is_empty(), "{ended:?}");
        eventually(|| job()["state"] == "FINISHED" || job()["state"] == "FAILED", true);
        assert_eq!(place.rows(&table, &format!("SELECT CAST(n AS STRING) FROM {name}")), ["0"]);
    }
}

#[test]
fn a_drained_overwrite_of_an_iceberg_table_leaves_the_old_rows() {
    let (place, cluster) = (Place::local(), Cluster::start(1));
    let folder = place.work.path().display();
    let table = format!(
        "CREATE TABLE t (n INT) WITH ('connector' = 'iceberg', 'catalog-name' = 'c', 'catalog-type' = 'hadoop',
          'warehouse' = '{folder}/lake');"
    );
    place.run(&format!("{table} INSERT INTO t VALUES (0);")).succeeded();
    let job = format!("{table}{} INSERT OVERWRITE t SELECT n FROM numbers;", numbers(60_000, 20));
    run(place.command(&job).args(["-m", &cluster.address, "-d", "-Drestart-strategy.type=none"])).succeeded();
    let job = || cluster.jobs().remove(0);
    eventually(|| job()["state"] == "RUNNING" && job()["tasks"]["running"] == job()["tasks"]["total"], true);
    let savepoints = format!("{folder}/savepoints");
    let ended =
        run(&mut cluster.flott(&["stop", job()["jid"].as_str().unwrap(), "-p", &savepoints, "--drain"]));
    assert_ne!(ended.code, Some(0), "{ended:?}");
    eventually(|| job()["state"] == "FAILED", true);
    assert_eq!(place.rows(&table, "SELECT CAST(n AS STRING) FROM t"), ["0"]);
}
