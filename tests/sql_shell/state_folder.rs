//! `--state` around the end of a bounded job.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::scripts::ENDLESS;
use super::sql;
use crate::process::{Started, flott, flott_path, run};

const INSERT: &str =
    "CREATE TABLE o (n INT) WITH ('connector' = 'filesystem', 'path' = 'out', 'format' = 'csv');
    INSERT INTO o VALUES (1)";

fn rows_in(folder: &Path) -> usize {
    let files = fs::read_dir(folder.join("out")).unwrap();
    files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap().lines().count()).sum()
}

#[test]
fn a_finished_job_starts_over_only_if_its_command_was_not_killed() {
    let folder = tempfile::tempdir().unwrap();
    let command = |more: &[&str]| {
        let mut command = sql(&[&["--state", "state", "-o", "csv", "-e", INSERT], more].concat());
        command.current_dir(&folder);
        command
    };
    for _ in 0..2 {
        let killed = Started::new(&mut command(&["-e", ENDLESS, "-e", "SELECT n FROM endless"]));
        while killed.next_line() != "n" {}
        killed.signal(libc::SIGKILL);
        killed.wait();
    }
    // A command that fails before its job must not forget the end either.
    run(&mut command(&["-D", "parallelism.default=none"])).failed_with(2);
    let ended = run(&mut command(&[]));
    assert_eq!((ended.code, rows_in(folder.path())), (Some(0), 1), "{}", ended.stderr);
    assert!(ended.stderr.contains("had finished before its command was killed"), "{}", ended.stderr);
    run(&mut command(&[])).succeeded();
    assert_eq!(rows_in(folder.path()), 2);
}

#[test]
fn a_resumed_job_that_finishes_leaves_no_older_checkpoint_to_resume_from() {
    let folder = tempfile::tempdir().unwrap();
    let script = "SET 'execution.checkpointing.interval' = '50 ms'; SET 'execution.checkpointing.num-retained' = '3';
        CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1',
          'fields.n.end' = '200', 'rows-per-second' = '${RATE}');
        CREATE TABLE o (n INT) WITH ('connector' = 'filesystem', 'path' = 'out', 'format' = 'csv');
        INSERT INTO o SELECT n FROM t";
    let command = |rate: &str| {
        let mut command = sql(&["--state", "state", "-p", "1", "-e", &script.replace("${RATE}", rate)]);
        command.current_dir(&folder);
        command
    };
    let checkpoints = || {
        let inside =
            |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
        let all = inside(folder.path().join("state/flott-state")).flat_map(inside);
        all.filter(|path| path.join("_metadata").exists()).count()
    };
    let (killed, deadline) = (Started::new(&mut command("1")), Instant::now() + Duration::from_secs(120));
    while checkpoints() < 3 {
        assert!(Instant::now() < deadline, "the job takes no checkpoints");
        std::thread::sleep(Duration::from_millis(20));
    }
    killed.signal(libc::SIGKILL);
    killed.wait();
    for rows in [200, 400] {
        run(&mut command("100000")).succeeded();
        assert_eq!((rows_in(folder.path()), checkpoints()), (rows, 0));
    }
}

#[test]
fn a_program_that_is_killed_after_its_job_goes_on_behind_it() {
    let folder = tempfile::tempdir().unwrap();
    let rows_after = |end: &str, code| {
        let script = format!("\"$0\" sql -e \"$1\" && {end}");
        let mut command = flott(&["run", "--state", "state", "/bin/sh", "-c", &script]);
        let ended = run(command.arg(flott_path()).arg(INSERT).current_dir(&folder));
        assert_eq!(ended.code, Some(code), "{}", ended.stderr);
        rows_in(folder.path())
    };
    assert_eq!([rows_after("kill -9 $$", 1), rows_after("exit 2", 2), rows_after("true", 0)], [1, 1, 2]);
}

#[test]
fn another_job_is_not_taken_for_the_finished_one() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["first", "second"] {
        let script = format!("\"$0\" sql -D pipeline.name={name} -e \"$1\" && kill -9 $$");
        let mut command = flott(&["run", "--state", "state", "/bin/sh", "-c", &script]);
        run(command.arg(flott_path()).arg(INSERT).current_dir(&folder));
    }
    assert_eq!(rows_in(folder.path()), 2);
}
