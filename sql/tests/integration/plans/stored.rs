//! The plan in a snapshot.

use flott::internal::storage::manifest;
use flott_planner::StoredPlan;

use super::{Killed, added, explained, tables};
use crate::harness::STREAMING;

const UNCHANGED: &str = "plan: the statement is unchanged, so the stored plan is used";

/// Its first source has ended, and with it the task that could have written the plan.
#[test]
fn the_plan_outlasts_finished_tasks_and_holds_no_option() {
    let files = tempfile::tempdir().unwrap();
    std::fs::write(files.path().join("names"), "0,5\n1,6\n2,7\n3,8\n").unwrap();
    let table = format!(
        "CREATE TABLE d (k BIGINT, v BIGINT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{}/names',
           'csv.null-literal' = 'hunter2');",
        files.path().display()
    );
    let insert = "INSERT INTO pairs SELECT id, d.k, v FROM d /*+ OPTIONS('csv.null-literal' = 'swordfish') */ JOIN t ON d.k = t.k";
    let job = Killed::when(&format!("{}{table}{insert}", tables(40)), |manifest| manifest.tasks[0].finished);
    let folder = manifest::folder_of(&job.path).unwrap();
    let mut saved = manifest::read(&folder).unwrap();
    let text = serde_json::to_string(&StoredPlan::of_snapshot(&saved).unwrap().unwrap()).unwrap();
    assert!(
        text.contains("Join") && !["hunter2", "swordfish", "/names"].iter().any(|one| text.contains(one)),
        "{text}"
    );

    let setup = format!("{}{table} SET 'table.exec.state.ttl' = '1 h';", tables(1_000_000));
    let respelled = insert.replace("SELECT ", "select -- all of it\n  ").replace("swordfish", "other");
    assert_eq!(explained(&job.path, &setup, &respelled).unwrap()[0], UNCHANGED);
    assert!(added(&job.restore(&format!("{setup}{respelled}")), "pairs").contains(&vec![400, 1, 6]));
    for change in ["SET 'table.exec.sink.not-null-enforcer' = 'DROP';", "ALTER TABLE d ADD w AS v + 1;"] {
        assert_ne!(explained(&job.path, &format!("{setup}{change}"), insert).unwrap()[0], UNCHANGED);
    }

    let state = saved.tasks[0].operators.iter_mut().find_map(|state| state.enumerator.as_mut()).unwrap();
    let middle = state.len() - 100;
    state[middle] ^= 1;
    std::fs::write(format!("{}/_metadata", job.path), manifest::encode(&saved).unwrap()).unwrap();
    let error = explained(&job.path, &setup, insert).unwrap_err();
    assert!(error.contains("the stored plan is damaged") && error.contains(&job.path), "{error}");
}

#[test]
fn explain_shows_the_time_to_live() {
    let setup = "CREATE TABLE t (a INT, b INT) WITH ('connector' = 'datagen');";
    let join = "t x JOIN t y ON x.a = y.b";
    for (ttl, query, wanted) in [
        ("0", "SELECT a, COUNT(*) FROM t GROUP BY a", "; UNBOUNDED]"),
        ("90 min", "SELECT a, COUNT(*) FROM t GROUP BY a", "; expires after 90 min]"),
        (
            "0",
            &format!("SELECT /*+ STATE_TTL('y' = '2 s') */ * FROM {join}"),
            "; UNBOUNDED and expires after 2 s]",
        ),
        ("1 h", "SELECT a FROM t WHERE b NOT IN (SELECT a FROM t)", "distinct=[right])"),
        (
            "1 h",
            "SELECT a FROM t WHERE b IN (SELECT x FROM UNNEST(ARRAY[1, 2]) u (x))",
            "; expires after 1 h and bounded by the input]",
        ),
    ] {
        let plan = STREAMING
            .table(&format!("{setup} SET 'table.exec.state.ttl' = '{ttl}';"), &format!("EXPLAIN {query}"));
        assert!(plan.as_ref().unwrap().concat().contains(wanted), "{plan:?}");
        let warned = super::shell()
            .args(["-D", &format!("table.exec.state.ttl={ttl}"), "-e", setup, "-e"])
            .arg(format!("EXPLAIN {query}"))
            .output();
        assert_eq!(
            String::from_utf8_lossy(&warned.unwrap().stderr).contains("without end"),
            wanted.contains("UNBOUNDED")
        );
    }
}

/// The sample was planned with joins of several inputs, which are off by default. `output.txt` is its result in batch mode.
#[test]
fn a_frozen_plan_runs_although_the_rules_would_choose_another() {
    let folder = &format!("{}/tests/released/plans", flott_testing::crate_folder());
    let read = |name: &str| std::fs::read_to_string(format!("{folder}/{name}")).unwrap();
    let script = read("job.sql").replace("${RATE}", "100000");
    let (setup, insert) = script.split_at(script.find("INSERT INTO").unwrap());
    let lines = explained(&format!("{folder}/checkpoint"), setup, insert).unwrap();
    assert!(lines[0] == UNCHANGED && lines.concat().contains("MultiJoin("), "{lines:#?}");
    assert!(!STREAMING.table(setup, &format!("EXPLAIN {insert}")).unwrap().concat().contains("MultiJoin("));
    for backend in ["state.backend.type=rocksdb", "state.backend.type=hashmap"] {
        let arguments = ["-p", "1", "-D", backend, "-s", "checkpoint", "-e", &script];
        let output = super::shell().args(arguments).current_dir(folder).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(String::from_utf8_lossy(&output.stdout), read("output.txt"));
    }
}

#[test]
fn an_edited_subquery_keeps_its_state_while_its_time_to_live_is_added_or_removed() {
    let insert = "INSERT INTO pairs SELECT id, k, 0 FROM t a
        WHERE n IN (SELECT id FROM t) AND EXISTS (SELECT * FROM t b WHERE b.k = a.k AND b.id <= a.id AND b.n >= a.n);";
    let setup = |rate, ttl: &str| format!("{} SET 'table.exec.state.ttl' = '{ttl}';", tables(rate));
    for (before, after) in [("1 h", "0 s"), ("0 s", "1 h")] {
        let job = Killed::when(&(setup(20, before) + insert), |_| true);
        let edited = setup(1_000_000, after) + &insert.replace("k, 0", "k, 1");
        // Its partner, the row 1, was read before the checkpoint.
        assert!(added(&job.restore(&edited), "pairs").contains(&vec![302, 1, 1]), "{before}");
    }
}
