//! A pipeline is an ordinary job of a cluster.

use serde_json::Value;

use super::{Pipeline, pair};
use crate::chaos_support::await_checkpoint;
use crate::cluster_support::{Cluster, kill};
use crate::process::run;
use crate::servers::database::{PASSWORD, Product};
use crate::servers::sql::eventually;

#[test]
fn it_shows_its_tables_and_outlasts_a_kill_an_upgrade_and_a_savepoint() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, s TEXT); INSERT INTO t VALUES (0, 'a'); CREATE TABLE keyless (n INT)");
    let (mut pipeline, cluster) = (Pipeline::new(&source, &target, ""), Cluster::start(1));
    let place = pipeline.folder.path().display().to_string();
    let (file, checkpoints) =
        (format!("{place}/p.yaml"), format!("-Dexecution.checkpointing.dir={place}/checkpoints"));
    let flott = |words: &[&str]| run(&mut cluster.flott(words)).succeeded();
    let follows = |pipeline: &mut Pipeline, job: &str| {
        source.run("INSERT INTO t SELECT max(id) + 1, 'b' FROM t");
        pipeline.await_equal("t");
        await_checkpoint(&cluster, job);
    };
    let job = cluster.submit(&[&checkpoints], &[&file]);
    follows(&mut pipeline, &job);
    eventually(
        || ["following", "it has no key"].map(|text| flott(&["tables", &job]).contains(text)),
        [true; 2],
    );
    assert!(!flott(&["info", &job]).contains(PASSWORD));

    target.database().run(&format!("INSERT INTO {}.t VALUES (-1, 'stale')", target.name()));
    flott(&["resync", &job, "t"]);
    cluster.executors().into_iter().for_each(kill);
    follows(&mut pipeline, &job);
    flott(&["rescale", &job, "-p", "2"]);

    pipeline.write("transform:\n  - source-table: public.t\n    projection: \\*, UPPER(s) AS loud");
    let upgraded: Value = serde_json::from_str(&flott(&["upgrade", "--json", &job, &file])).unwrap();
    let job = upgraded["job"].as_str().unwrap();
    pipeline.await_rows("t", "id, loud", &["0|A", "1|B", "2|B"]);

    let stopped = flott(&["stop", "--savepoint-path", &place, job]);
    let savepoint = stopped.split_whitespace().find(|word| word.contains("/savepoint-")).unwrap();
    source.run("DELETE FROM t WHERE id = 0; ALTER TABLE t ADD n INT DEFAULT 3");
    let job = cluster.submit(&[&checkpoints, "-s", savepoint], &[&file]);
    follows(&mut pipeline, &job);
    cluster.stop();
}

#[test]
fn apply_starts_a_pipeline_and_upgrades_it() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, s TEXT); INSERT INTO t VALUES (0, 'a')");
    let (mut pipeline, cluster, snapshots) =
        (Pipeline::new(&source, &target, ""), Cluster::start(1), tempfile::tempdir().unwrap());
    let (jobs, checkpoints) = (
        pipeline.folder.path().display().to_string(),
        format!("-Dexecution.checkpointing.dir={}", snapshots.path().display()),
    );
    let apply = || run(&mut cluster.flott(&["apply", &checkpoints, &jobs])).succeeded();
    apply();
    pipeline.await_equal("t");
    apply();
    assert_eq!(cluster.jobs().len(), 1);
    pipeline.write("transform:\n  - source-table: \\.*.t\n    projection: \\*, UPPER(s) AS loud");
    apply();
    pipeline.await_rows("t", "id, loud", &["0|A"]);
    cluster.stop();
}
