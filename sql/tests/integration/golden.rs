//! The plans in `sql/tests/plans`. `FLOTT_REWRITE_PLANS=1` writes today's plans there, to be reviewed as a diff.

mod random_joins;

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use flott_sql::Session;

/// Stands between a query and its plan. An empty line ends the plan.
const RULER: &str = "\n----\n";
/// The rows of each table, and the number of values in each of its columns.
const TABLES: [(&str, usize, [usize; 4]); 5] = [
    ("items", 8000, [2000, 199, 13, 97]),
    ("orders", 2000, [2000, 400, 3, 97]),
    ("customers", 400, [400, 5, 400, 19]),
    ("products", 199, [199, 40, 7, 13]),
    ("regions", 5, [5; 4]),
];

fn file(name: &str) -> PathBuf {
    Path::new(flott_testing::crate_folder()).join("tests/plans").join(name)
}

/// A file's statements, each query with today's plan.
fn planned(text: &str, settings: &str) -> String {
    let (folder, mut session, mut all) = (tempfile::tempdir().unwrap(), Session::new(), String::new());
    for (table, rows, values) in TABLES {
        let line = |row: usize| values.map(|count| (row % count).to_string()).join(",") + "\n";
        fs::write(folder.path().join(table), (0..rows).map(line).collect::<String>()).unwrap();
    }
    let tables =
        fs::read_to_string(file("tables.sql")).unwrap().replace("{folder}", folder.path().to_str().unwrap());
    session.execute(&(tables + settings)).unwrap();
    for block in text.trim_end().split("\n\n") {
        let statement = block.split(RULER).next().unwrap();
        if statement.ends_with(';') {
            session.execute(statement).unwrap();
            writeln!(all, "{statement}\n").unwrap();
            continue;
        }
        let plan = match session.execute(&format!("EXPLAIN\n{statement}")) {
            Ok(outcomes) => {
                outcomes[0].rows.iter().filter_map(|row| row.1[0].clone()).collect::<Vec<_>>().join("\n")
            }
            Err(error) => panic!("{statement}\n{error}"),
        };
        writeln!(all, "{statement}{RULER}{}\n", plan.trim_end()).unwrap();
    }
    all.trim_end().to_owned() + "\n"
}

fn compare(name: &str, wanted: &str, found: &str) {
    let blocks = wanted.split("\n\n").zip(found.split("\n\n")).filter(|(wanted, found)| wanted != found);
    let report: String = blocks
        .map(|(wanted, found)| format!("\n\n{name} has\n{wanted}\n\nbut the plan is\n{found}"))
        .collect();
    assert!(wanted == found, "{report}");
}

#[test]
fn plans_are_the_reviewed_ones() {
    for name in ["batch.txt", "streaming.txt"] {
        let wanted = fs::read_to_string(file(name)).unwrap();
        let found = planned(&wanted, "");
        match std::env::var_os("FLOTT_REWRITE_PLANS") {
            Some(_) => fs::write(file(name), found).unwrap(),
            None => compare(name, &wanted, &found),
        }
    }
}

/// Snapshots without a plan restore only into these operators, so this file is never rewritten.
#[test]
fn the_former_planner_plans_as_its_release_did() {
    let wanted = fs::read_to_string(file("former.txt")).unwrap();
    compare("former.txt", &wanted, &planned(&wanted, "SET 'table.optimizer.former-planner' = 'true';"));
}
