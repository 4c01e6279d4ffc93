//! Rolling upgrades of a cluster, upgrades of a job, and savepoints on a schedule.

use std::time::Instant;

use serde_json::Value;

use super::{CHECKPOINTS, group};
use crate::chaos_support::{await_answer, await_checkpoint, finish, judge, restarts, submit, submit_program};
use crate::cluster_support::Cluster;
use crate::process::{example_text, flott_path, run};

/// `FLOTT_OLD_BIN` and `FLOTT_OLD_JOB` name the `flott` and the `test_job` of an earlier version to start from.
#[test]
fn a_rolling_upgrade_replaces_every_process_and_restarts_no_job() {
    let old = std::env::var("FLOTT_OLD_BIN").unwrap_or_else(|_| flott_path().display().to_string());
    let program = std::env::var("FLOTT_OLD_JOB").unwrap_or_else(|_| example_text("test_job"));
    let cluster = group(1).with_environment(vec![("FLOTT_BIN", old), ("MARK", "kept".into())]).started();
    let cluster = cluster.with_environment(vec![("FLOTT_START_SECONDS", "120".into())]);
    let (folder, started) = (tempfile::tempdir().unwrap(), Instant::now());
    let job = submit_program(
        &cluster,
        folder.path(),
        CHECKPOINTS,
        &[],
        &[&program, "checker", folder.path().to_str().unwrap()],
    );
    await_checkpoint(&cluster, &job);
    let before = cluster.processes();

    let said = cluster.script("rolling-upgrade.sh", &[]).succeeded();
    assert!(before.iter().all(|(process, _)| !cluster.lives(*process)), "{said}");
    assert!(
        said.contains("worker 0 ended") && said.matches(flott_schema::CLUSTER_VERSION).count() >= 4,
        "{said}"
    );
    let environment = std::fs::read(format!("/proc/{}/environ", cluster.process("worker-1"))).unwrap();
    assert!(String::from_utf8_lossy(&environment).contains("MARK=kept"));
    await_checkpoint(&cluster, &job);
    assert_eq!(restarts(&cluster, &job), 0);
    judge(folder.path(), finish(&cluster, &job, folder.path(), started)).passes(4);
    cluster.stop();
}

#[test]
fn a_job_is_upgraded_or_rolled_back_and_keeps_its_last_savepoints() {
    let cluster = Cluster::start(1);
    let (folder, started) = (tempfile::tempdir().unwrap(), Instant::now());
    let (program, place) = (example_text("test_job"), folder.path().to_str().unwrap());
    let upgrade = |job: &str, flags: &[&str], arguments: &[&str]| {
        let ended =
            run(&mut cluster.flott(&[&["upgrade", "--json"], flags, &[job, &program], arguments].concat()));
        let outcome: Value = serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"));
        assert_eq!(outcome["rolled_back"], ended.code == Some(1), "{ended:?}");
        let job = outcome["job"].as_str().unwrap().to_string();
        await_checkpoint(&cluster, &job);
        (job, ended)
    };
    let job = submit(&cluster, folder.path(), CHECKPOINTS);
    await_checkpoint(&cluster, &job);
    let refused = run(&mut cluster.flott(&["upgrade", &job, &program, "no-such-job"])).stderr;
    assert!(refused.contains("keeps running"), "{refused}");
    // The first has no place for the state. The second starts, and fails.
    let (job, ended) = upgrade(&job, &[], &["endless"]);
    ended.failed_with(1);
    let (job, ended) = upgrade(&job, &["--allow-non-restored-state"], &["error"]);
    assert!(ended.failed_with(1).contains("Rules"));

    // The checkpoint interval is inherited.
    let settings = [
        &format!("execution.checkpointing.savepoint-dir={place}/scheduled"),
        "execution.checkpointing.savepoint-interval=1 s",
        "execution.checkpointing.savepoint-num-retained=2",
    ];
    let (job, ended) = upgrade(&job, settings.map(|pair| ["-D", pair]).as_flattened(), &["checker", place]);
    ended.succeeded();
    assert_eq!(await_answer(&cluster, &job, "/checkpoints/config", |it| it["interval"].as_u64()), 1_000);
    let last = |it: &Value| {
        Some(it["latest"]["savepoint"]["external_path"].as_str()?.rsplit('/').next()?.to_string())
    };
    let first = await_answer(&cluster, &job, "/checkpoints", last);
    let scheduled = folder.path().join("scheduled");
    cluster.until("the oldest savepoint stays", |_| !scheduled.join(&first).exists());
    assert!(std::fs::read_dir(scheduled).unwrap().count() >= 2);
    judge(folder.path(), finish(&cluster, &job, folder.path(), started)).passes(3);
    cluster.stop();
}
