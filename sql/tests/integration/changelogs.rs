//! `FROM_CHANGELOG` over a journal in files. `tests/slt/changelogs.slt` has Flink's answers.

use std::fs;

use crate::harness::FOUR_TASKS;

#[test]
fn deletes_find_their_rows_across_files_and_despite_metadata() {
    let folder = tempfile::tempdir().unwrap();
    let lines = |op: &str, keys: std::ops::Range<u32>| {
        String::from_iter(keys.rev().map(|key| format!("{op},{key}\n")))
    };
    fs::write(folder.path().join("1.csv"), lines("INSERT", 0..300)).unwrap();
    fs::write(folder.path().join("2.csv"), lines("DELETE", 0..2)).unwrap();
    fs::write(folder.path().join("3.csv"), lines("DELETE", 3..300)).unwrap();
    let table = format!(
        "CREATE TABLE journal (op STRING, k INT, `file.name` STRING NOT NULL METADATA, mark AS UUID())
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        folder.path().display()
    );
    for hint in ["", "/*+ OPTIONS('scan.parallelism' = '2') */"] {
        let sql = format!(
            "SELECT * FROM FROM_CHANGELOG((SELECT * FROM journal {hint})) JOIN (VALUES 0, 1, 2, 299) AS v (n) ON k = n"
        );
        let rows = FOUR_TASKS.table(&table, &sql).unwrap();
        assert!(rows.len() == 2 && rows[1].starts_with("2 | 1.csv"), "{rows:?}");
    }
}
