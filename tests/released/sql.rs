//! SQL jobs go on from the snapshots that the second version took of them half-way, and end with the rows of a run that never stopped.

use std::collections::BTreeMap;
use std::fs::{File, read_to_string};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;
use tempfile::TempDir;

use super::{SECOND, copy, files, sample, similar, snapshot_in};
use crate::process::{Started, flott, run};

/// How a job goes on. All snapshots were taken with RocksDB at parallelism 2.
#[derive(Clone, Copy, Debug)]
pub struct Way {
    pub form: &'static str,
    pub backend: &'static str,
    pub parallelism: &'static str,
}

pub const WAYS: [Way; 3] = [
    Way { form: "canonical", backend: "rocksdb", parallelism: "1" },
    Way { form: "native", backend: "hashmap", parallelism: "3" },
    Way { form: "checkpoint", backend: "rocksdb", parallelism: "2" },
];

impl Way {
    /// A folder with a copy of the job's snapshot and of what it had written, and the command that goes on there.
    pub fn go_on(self, job: &str, scripts: &[&str]) -> (TempDir, Command) {
        let folder = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(of_job(job, "snapshots.tar.gz")).args(["--strip-components=1", self.form]);
        run(tar.current_dir(folder.path())).succeeded();
        let mut command = flott(&["sql", "-p", self.parallelism, "--var", "RATE=100000", "-D"]);
        command.arg(format!("state.backend.type={}", self.backend));
        command.arg("-s").arg(snapshot_in(folder.path())).current_dir(folder.path());
        for script in scripts {
            command.arg("-f").arg(sample(SECOND, &format!("sql/{script}.sql")));
        }
        (folder, command)
    }
}

pub fn of_job(job: &str, name: &str) -> PathBuf {
    sample(SECOND, job).join(name)
}

/// For the jobs that print all their rows at the end.
fn prints_all_rows(job: &str) {
    let expected = read_to_string(of_job(job, "expected.txt")).unwrap();
    for way in WAYS {
        let (_folder, mut command) = way.go_on(job, &["generated", job]);
        let printed = run(&mut command).succeeded();
        let mut lines: Vec<&str> = printed.split_inclusive('\n').collect();
        // Sinks print side by side; the order within each one stays.
        lines.sort_by_key(|line| line.split_once('>').map(|(sink, _)| sink));
        similar(&lines.concat(), &expected, way);
    }
}

#[test]
fn aggregates_and_ranks_go_on() {
    prints_all_rows("aggregates");
}

#[test]
fn joins_and_subqueries_go_on() {
    prints_all_rows("joins");
}

#[test]
fn windows_and_timed_joins_go_on() {
    prints_all_rows("windows");
}

#[test]
fn multi_way_joins_go_on() {
    prints_all_rows("multi_join");
}

#[test]
fn a_job_in_batch_mode_goes_on() {
    prints_all_rows("batch");
}

/// The success files below a folder, and the rows that its visible files hold once all changes are applied.
fn written(output: &Path) -> String {
    let mut counts = BTreeMap::<String, i64>::new();
    for path in files(output) {
        let mut count = |row: String, by| *counts.entry(row).or_default() += by;
        if path.ends_with("_SUCCESS") {
            count(path.display().to_string(), 1);
        } else if path.file_name().unwrap().to_str().unwrap().starts_with('.') {
            continue;
        }
        let folder = path.parent().unwrap().display();
        for line in read_to_string(output.join(&path)).unwrap().lines() {
            match serde_json::from_str::<Value>(line).unwrap_or_default() {
                change if change["op"] == "c" => count(format!("{folder} {}", change["after"]), 1),
                change if change["op"] == "d" => count(format!("{folder} {}", change["before"]), -1),
                _ => count(format!("{folder} {line}"), 1),
            }
        }
    }
    counts.iter().filter(|(_, count)| **count != 0).map(|(row, count)| format!("{count} x {row}\n")).collect()
}

#[test]
fn files_are_read_and_written_once() {
    let expected = written(&of_job("files", "expected"));
    for way in WAYS {
        let (folder, mut command) = way.go_on("files", &["files"]);
        copy(&of_job("files", "input"), &folder.path().join("input"));
        run(&mut command).succeeded();
        similar(&written(&folder.path().join("output")), &expected, way);
    }
}

#[test]
fn a_sort_of_a_watched_folder_goes_on() {
    let [expected, before] =
        ["expected.txt", "printed.txt"].map(|name| read_to_string(of_job("endless", name)).unwrap());
    let rest = expected.strip_prefix(&before).unwrap();
    for way in WAYS {
        let (folder, mut command) = way.go_on("endless", &["endless"]);
        let input = folder.path().join("input");
        std::fs::create_dir(&input).unwrap();
        for name in ["first.csv", "second.csv"] {
            copy(&of_job("endless", name), &input.join(name));
        }
        // The snapshot knows the first file by its length and this time, which git does not keep.
        let first = File::options().write(true).open(input.join("first.csv")).unwrap();
        first.set_modified(UNIX_EPOCH + Duration::from_secs(1_704_067_200)).unwrap();
        // The job never ends, so its working files go with the folder.
        let job = Started::new(command.env("TMPDIR", folder.path()));
        let printed: String = rest.lines().map(|_| job.next_line() + "\n").collect();
        similar(&printed, rest, way);
    }
}
