//! Frozen checkpoints from the middle of a job's input. Each `output.txt` is that of a run without a restore.

use std::process::Command;
use std::sync::Mutex;

use crate::harness::{check_all, same_rows};
use crate::user_functions::tool;

fn restores_and_rescales(sample: &str, flags: &[&str]) {
    restores_from(sample, "checkpoint", flags);
}

/// Returns what the runs have said.
fn restores_from(sample: &str, checkpoint: &str, flags: &[&str]) -> String {
    let said = Mutex::new(String::new());
    let folder = format!("{}/tests/released/{sample}", flott_testing::crate_folder());
    check_all("restores", &[("hashmap", "1"), ("rocksdb", "3")], |(backend, tasks)| {
        let output = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
            .args(["-p", tasks, "--var", "RATE=100000", "-s", checkpoint, "-f", "job.sql"])
            .args(["-D", &format!("state.backend.type={backend}")])
            .args(flags)
            .env_remove(flott::client::COORDINATOR_VARIABLE)
            .current_dir(&folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        said.lock().unwrap().push_str(&String::from_utf8_lossy(&output.stderr));
        let rows = |text: &str| {
            Vec::from_iter(text.lines().filter_map(|line| Some(line.split_once("+I")?.1.to_owned())))
        };
        let wanted = std::fs::read_to_string(format!("{folder}/output.txt")).unwrap();
        same_rows(&rows(&wanted), &rows(&String::from_utf8_lossy(&output.stdout)))
    });
    said.into_inner().unwrap()
}

#[test]
fn parked_sessions_distinct_sums_and_nearest_rows() {
    restores_and_rescales("backlog", &[]);
}

/// `former` is a checkpoint of the plan that had operators for the distinct keys and the outer values.
#[test]
fn subqueries_with_a_time_to_live() {
    for checkpoint in ["checkpoint", "former"] {
        restores_from("subqueries", checkpoint, &[]);
    }
}

#[test]
fn anti_joins_and_extremes() {
    restores_and_rescales("anti", &[]);
}

#[test]
fn parked_matches_and_a_left_join_without_pairs() {
    restores_and_rescales("crowds", &[]);
}

/// `former` is a checkpoint of the plan that made pairs. An edited statement must be planned as that of its checkpoint.
#[test]
fn joins_of_changing_tables() {
    for checkpoint in ["checkpoint", "former"] {
        for edit in ["EDIT=", "EDIT=AS edited"] {
            restores_from("changing", checkpoint, &["--var", edit]);
        }
    }
}

/// A new job would be refused for its pattern `A B+ C?`.
#[test]
fn greedy_patterns_and_matches_that_wait_for_the_end() {
    restores_and_rescales("ends", &[]);
}

#[test]
fn temporal_joins() {
    restores_and_rescales("temporal", &[]);
}

/// An edited statement is planned anew, and must find the former windows again.
#[test]
fn patterns_aggregates_and_former_windows() {
    restores_and_rescales("analytics", &["--var", "EDIT="]);
    restores_and_rescales("analytics", &["--var", "EDIT=AS edited"]);
}

#[test]
fn distinct_counts_and_accumulators_of_java() {
    if let Some(jar) = tool("jar") {
        restores_and_rescales("distinct", &["--var", &format!("JAR={jar}")]);
    }
}

/// In `former`, the window of a key chose its key group too.
#[test]
fn windows_among_keys() {
    for checkpoint in ["checkpoint", "former"] {
        for edit in ["EDIT=", "EDIT=AS edited"] {
            let warnings = restores_from("windows", checkpoint, &["--var", edit]);
            assert_eq!(
                warnings.contains("windows can overtake each other"),
                checkpoint == "former",
                "{warnings}"
            );
        }
    }
}
