//! Tests the launcher's reports with stub programs that fail, run, and are stopped.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::*;
use crate::launch::WorkerSize;

/// A launcher that runs this script instead of the `flott` command.
fn launcher(folder: &TempDir, script: &str) -> LocalLauncher {
    let program = folder.path().join("program");
    // Written by another process: exec fails on a file open for writing here, even in a just-forked child.
    let write = "printf '#!/bin/sh\\n%s\\n' \"$1\" >\"$2\" && chmod 755 \"$2\"";
    let written = Command::new("sh").args(["-c", write, "sh", script]).arg(&program).status().unwrap();
    assert!(written.success());
    of_program(folder.path(), program)
}

fn of_program(folder: &Path, program: PathBuf) -> LocalLauncher {
    leading(folder, program, Vec::new())
}

fn leading(folder: &Path, program: PathBuf, known: Vec<KnownWorker>) -> LocalLauncher {
    let pairs =
        [format!("env.log.dir={}", folder.join("log").display()), "security.token=not-to-be-seen".into()];
    let configuration = Configuration::from_pairs(pairs).unwrap();
    let mut launcher = LocalLauncher::new(&configuration, program).unwrap();
    launcher.lead("localhost:7000", known);
    launcher
}

fn wanted(name: &str) -> WorkerRequest {
    WorkerRequest { name: name.into(), size: WorkerSize { slots: 1, memory_bytes: 0 } }
}

async fn next(launcher: &mut LocalLauncher) -> LaunchReport {
    timeout(Duration::from_secs(30), launcher.next()).await.expect("it says something")
}

/// A worker's output, once it has `lines` lines.
async fn printed(folder: &TempDir, name: &str, lines: usize) -> String {
    let output = folder.path().join("log").join(name).join("flott-worker.out");
    let began = std::time::Instant::now();
    loop {
        let said = std::fs::read_to_string(&output).unwrap_or_default();
        if said.lines().count() >= lines {
            return said;
        }
        assert!(began.elapsed() < Duration::from_secs(30), "{name} has printed only: {said}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn a_program_that_does_not_start_and_one_that_fails_are_told_with_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    let mut launcher = of_program(folder.path(), "/no/such/flott".into());
    launcher.start(vec![wanted("launched-1-a")]);
    let LaunchReport::Refused { name, reason, for_good } = next(&mut launcher).await else {
        panic!("it starts")
    };
    assert_eq!((name.as_str(), for_good), ("launched-1-a", false));
    assert!(reason.contains("/no/such/flott: No such file"), "{reason}");

    let mut launcher = self::launcher(&folder, "echo 'data port 80: permission denied' >&2; exit 3");
    launcher.start(vec![wanted("launched-2-a")]);
    assert!(matches!(next(&mut launcher).await, LaunchReport::Started { .. }));
    let LaunchReport::Lost { reason, .. } = next(&mut launcher).await else { panic!("it lives") };
    assert!(
        reason.contains("exit status: 3") && reason.contains(": data port 80: permission denied;"),
        "{reason}"
    );
}

#[tokio::test]
async fn a_worker_is_found_again_by_another_launcher_and_ends_when_it_may_go() {
    let folder = tempfile::tempdir().unwrap();
    // The script keeps the worker's command line.
    let script = "echo \"$*\"; echo \"$FLOTT_DYNAMIC_PROPERTIES\"; while sleep 0.02; do :; done";
    let mut first = launcher(&folder, script);
    first.start(vec![wanted("launched-1-a"), wanted("launched-2-a")]);
    for _ in 0..2 {
        assert!(matches!(next(&mut first).await, LaunchReport::Started { .. }));
    }
    printed(&folder, "launched-2-a", 2).await;
    let said = printed(&folder, "launched-1-a", 2).await;
    let (arguments, properties) = said.split_once('\n').unwrap();
    assert!(arguments.starts_with("worker -D worker.id=launched-1-a -D env.log.dir="), "{arguments}");
    assert!(arguments.ends_with("-D coordinator.host=localhost -D coordinator.port=7000"), "{arguments}");
    assert!(properties.contains("security.token=not-to-be-seen"), "{properties}");

    // The orphan is stopped; so is the other worker when it is released.
    let known =
        |name: &str, id: Option<&str>| KnownWorker { request: wanted(name), id: id.map(str::to_string) };
    let mut second = leading(
        folder.path(),
        "/no/such/flott".into(),
        vec![known("launched-1-a", Some("process 1")), known("launched-9-a", Some("process 9"))],
    );
    let mut ended = Vec::new();
    while ended.len() < 3 {
        match next(&mut second).await {
            LaunchReport::Lost { name, reason } => {
                ended.push((name.clone(), reason));
                if ended.len() == 2 {
                    second.release("launched-1-a");
                }
            }
            LaunchReport::Started { .. } => {}
            other => panic!("{other:?}"),
        }
    }
    ended.sort();
    let names: Vec<&str> = ended.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["launched-1-a", "launched-2-a", "launched-9-a"]);
    assert_eq!(ended[2].1, "process 9 is not there any more");
    Box::new(first).end(Ending::Cluster).await;
    assert!(process::find(&folder.path().join("log")).is_empty());
}

#[tokio::test]
async fn a_forked_child_is_not_taken_for_its_worker() {
    let folder = tempfile::tempdir().unwrap();
    // The subshell keeps the worker's command line, as an executor does between fork and exec.
    let mut first = launcher(&folder, "(echo forked; while kill -0 $$; do sleep 0.02; done) & wait");
    first.start(vec![wanted("launched-1-a")]);
    let LaunchReport::Started { id, .. } = next(&mut first).await else { panic!("it does not start") };
    printed(&folder, "launched-1-a", 1).await;

    let mut second = of_program(folder.path(), "/no/such/flott".into());
    let LaunchReport::Started { id: found, .. } = next(&mut second).await else { panic!("it is not found") };
    assert_eq!(found, id);
    Box::new(first).end(Ending::Cluster).await;
}
