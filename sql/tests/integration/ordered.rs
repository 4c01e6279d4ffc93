//! Sorted bags and aggregation before the exchange, over other types than the operators' own tests have.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::harness::{BATCH, STREAMING, TINY_BUDGET, Way, check_all, in_each_way, same_rows};

const TABLES: &str = "
    CREATE TABLE t (
      id BIGINT, n AS MOD(id * id * 31, 1009) - 500, k AS MOD(id * 7, 900),
      hot AS 'a key that is not inline ' || CAST(NULLIF(MOD(id, 2) * MOD(id, 37), 1) AS STRING),
      ts AS CAST(TO_TIMESTAMP_LTZ(id * 10, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE
    ) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '2700');
    CREATE VIEW totals AS SELECT k, NULLIF(SUM(n), 7) AS total, MAX(ts) AS ts FROM t GROUP BY k;";

const SMALL_BUDGET: Way = Way { batch_rows: 200, ..TINY_BUDGET };
const THREE_TASKS: Way = Way { name: "3 tasks", tasks: 3, batch_rows: 300, ..STREAMING };

const QUERIES: [&str; 5] = [
    "SELECT k / 890, MIN(total * 1.5), MAX(total * 1.5), MIN(total * 1e-1), MAX(total * 1e-1), MAX(ts), MIN(total > 0),
       MIN(CAST(total AS STRING) || CHR(0)), MAX(CHR(0) || CAST(total AS STRING)) FILTER (WHERE k > 9)
     FROM totals GROUP BY k / 890",
    "SELECT k, rn, CHAR_LENGTH(wide) FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY CAST(total AS STRING) DESC, k) AS rn
       FROM (SELECT *, REPEAT('é', CAST(MOD(k, 200) AS INT)) AS wide FROM totals)) WHERE rn <= 80",
    "SELECT id, n FROM t ORDER BY n DESC, id LIMIT 500",
    "SELECT hot, COUNT(*), SUM(n * 1.25), AVG(n), MAX(CAST(n AS STRING)), MIN(n * 1e0), COUNT(NULLIF(n / 400, 0)),
       SUM(DISTINCT n / 400) FILTER (WHERE k < 450) FROM t GROUP BY hot",
    "SELECT hot, window_end, COUNT(*), AVG(n * 0.5) FILTER (WHERE k < 450), MIN(ts)
     FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '4' SECOND, INTERVAL '8' SECOND)) GROUP BY hot, window_start, window_end",
];

#[test]
fn streams_give_the_results_of_batch_mode() {
    check_all("queries", &QUERIES, |query| {
        let wanted = BATCH.table(TABLES, query)?;
        in_each_way(query, &[&SMALL_BUDGET, &THREE_TASKS], &|way| {
            same_rows(&wanted, &way.table(TABLES, query)?)
        })
    });
}

#[test]
fn frozen_bags_and_trees_restore() {
    let folder = Path::new(flott_testing::crate_folder()).join("tests/released/ordered");
    let cases =
        [("bags", "rocksdb", "2", "0"), ("bags", "hashmap", "1", "1h"), ("trees", "rocksdb", "2", "1h")];
    check_all("snapshots", &cases, |(snapshot, backend, tasks, ttl)| {
        let output = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
            .args(["-p", tasks, "--var", "RATE=100000", "-s", snapshot, "-f", "job.sql"])
            .args([
                "-D",
                &format!("state.backend.type={backend}"),
                "-D",
                &format!("table.exec.state.ttl={ttl}"),
            ])
            .env_remove(flott::client::COORDINATOR_VARIABLE)
            .current_dir(&folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        // With several tasks, a line starts with the number of its task.
        let rows = |text: &str| {
            Vec::from_iter(text.lines().filter_map(|line| Some(line.split_once("+I")?.1.to_owned())))
        };
        let wanted = fs::read_to_string(folder.join("output.txt")).unwrap();
        same_rows(&rows(&wanted), &rows(&String::from_utf8_lossy(&output.stdout)))
    });
}
