//! Jobs that are killed in the middle of their input, then restored from their last checkpoint.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{BATCH, STREAMING, TIME_LIMIT, Way, check_all, in_each_way, same_rows};

const ROWS: usize = 1200;
/// Slow enough for a busy machine: the job is killed in time, and a task may lag by 1.5 s within the watermark's delay.
const SLOW_ROWS_PER_SECOND: usize = 80;
const FAST_ROWS_PER_SECOND: usize = 1_000_000;

const ROCKSDB: Way = Way {
    name: "rocksdb, 2 to 3 tasks",
    tasks: 3,
    batch_rows: 16,
    more: "SET 'state.backend.type' = 'rocksdb'; SET 'state.backend.rocksdb.memory.fixed-per-slot' = '64 kb';
           SET 'table.optimizer.multi-join.enabled' = 'true';",
    ..STREAMING
};
const HASHMAP: Way =
    Way { name: "hashmap, 2 to 1 task", tasks: 1, more: "SET 'state.backend.type' = 'hashmap';", ..ROCKSDB };

/// Each gives two integers and a string.
const QUERIES: [&str; 31] = [
    "SELECT k, SUM(n) + AVG(n), MAX(s) FROM t GROUP BY k",
    "SELECT COUNT(DISTINCT k), COUNT(DISTINCT n) FILTER (WHERE k < 20), s FROM t GROUP BY s",
    "SELECT MOD(total, 7), MIN(total), MAX(s) FROM totals GROUP BY MOD(total, 7)",
    "SELECT SECOND(window_end), COUNT(DISTINCT k) + SUM(n) + SUM(DISTINCT k), s
     FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '7' SECOND, INTERVAL '35' SECOND))
     GROUP BY s, window_start, window_end",
    "SELECT k, SUM(n), CAST(window_end AS STRING)
     FROM TABLE(CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '100' SECOND, INTERVAL '900' SECOND))
     GROUP BY k, window_start, window_end",
    "SELECT k, COUNT(*), MIN(s) FROM t GROUP BY k, SESSION(ts, INTERVAL '40' SECOND)",
    "SELECT a.id, b.id, a.s FROM t a JOIN t b ON a.n = b.id",
    "SELECT a.id, b.total, b.s FROM t a FULL JOIN totals b ON a.id = MOD(b.total, 1500)",
    "SELECT a.id, b.id, b.s FROM t a
     LEFT JOIN t b ON a.k = b.k AND b.ts BETWEEN a.ts + INTERVAL '1' SECOND AND a.ts + INTERVAL '50' SECOND",
    "SELECT id, n, s FROM t a WHERE NOT EXISTS (SELECT * FROM t b WHERE b.n = a.id)",
    "SELECT id, rn, s FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY n DESC, id) AS rn FROM t) WHERE rn <= 3",
    "SELECT k, total, s FROM totals ORDER BY total, k LIMIT 10",
    "SELECT n, id, s FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY n ORDER BY ts DESC) AS rn FROM t) WHERE rn = 1",
    "SELECT id, rn, s FROM (
       SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end, s ORDER BY n, id) AS rn
       FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '90' SECOND))) WHERE rn <= 2",
    "SELECT a.id, c.id, b.s FROM t a JOIN t b ON a.n = b.id JOIN t c ON c.n = b.id",
    "SELECT id, n, s FROM t JOIN (
       SELECT MAX(n) AS best, window_end AS e FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '30' SECOND))
       GROUP BY window_start, window_end) ON n = best AND ts BETWEEN e - INTERVAL '30' SECOND AND e",
    "SELECT COUNT(*), SUM(id), CAST(window_end AS STRING) FROM TABLE(TUMBLE(
       (SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY n ORDER BY ts) AS rn FROM t) WHERE rn = 1),
       DESCRIPTOR(ts), INTERVAL '90' SECOND)) GROUP BY window_start, window_end",
    "SELECT SUM(n) OVER w + COUNT(DISTINCT k) OVER w, LAG(n, 2) OVER (PARTITION BY k ORDER BY ts), MAX(s) OVER w
     FROM t WINDOW w AS (PARTITION BY s ORDER BY ts RANGE INTERVAL '15' MINUTE PRECEDING)",
    "SELECT id, SUM(n) OVER w, MIN(s) OVER w FROM t WINDOW w AS (PARTITION BY s ORDER BY n, id ROWS 2 PRECEDING)",
    "WITH v AS (SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY ts DESC) AS rn FROM t) WHERE rn = 1)
     SELECT a.id, b.k + e, b.s FROM t a LEFT JOIN v FOR SYSTEM_TIME AS OF a.ts b ON a.n = b.id, UNNEST(ARRAY[0, a.k]) AS u (e)",
    "SELECT began, total, s FROM t MATCH_RECOGNIZE (PARTITION BY s ORDER BY ts MEASURES A.id AS began, SUM(B.n) AS total
       PATTERN (A B+ C) WITHIN INTERVAL '5' MINUTE DEFINE B AS B.n > A.n AND COUNT(B.n) < 40)",
    "SELECT VAR_POP(n) + CAST(PERCENTILE(n, 0.5) AS BIGINT), CARDINALITY(COLLECT(k)) + CHAR_LENGTH(LISTAGG(s)), s FROM t GROUP BY s",
    "SELECT COUNT(DISTINCT n), STDDEV_POP(id), s FROM TABLE(CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '50' SECOND, INTERVAL '900' SECOND))
     GROUP BY window_start, window_end, ROLLUP (s)",
    "SELECT id, n, s FROM t WHERE id > (SELECT AVG(id) FROM t)",
    "SELECT k, total, s FROM totals WHERE total <= (SELECT AVG(total) FROM totals)",
    "SELECT id, (SELECT COUNT(*) FROM t b WHERE b.k = a.k AND b.n + a.r < a.n + a.r), s
     FROM (SELECT *, RAND_INTEGER(1000) AS r FROM t) a",
    "SELECT id, n, s FROM (SELECT a.id, b.n, b.s, ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.ts DESC) AS rn
       FROM t a JOIN t b ON a.k = b.k AND b.ts < a.ts) WHERE rn = 1",
    "SELECT a.id, b.id, a.s FROM t a JOIN t b ON a.k = b.k AND (a.n = b.n OR a.id = b.n)
     WHERE EXISTS (SELECT * FROM t c WHERE c.k = a.k AND c.n > a.n)",
    "SELECT a.k, COUNT(DISTINCT b.k) + MAX(c.id), 'funnel' FROM t a
     LEFT JOIN t b ON a.k = b.k AND b.n < a.n - 700 LEFT JOIN t c ON b.k = c.k AND c.id < b.id GROUP BY a.k",
    "SELECT a.id, b.n, b.s FROM t a, LATERAL (SELECT n, s FROM t WHERE k = a.k AND ts < a.ts ORDER BY ts DESC LIMIT 3) b",
    "SELECT COUNT(*), SUM(id), DATE_FORMAT(window_end, 'mm:ss') FROM HOP((SELECT id, ts FROM (
       SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end, k ORDER BY ts) AS rn
       FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '90' SECOND)) WHERE rn = 1), DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)
     GROUP BY window_start, window_end, DATE_FORMAT(window_end, 'mm:ss')",
];

/// A query, and replacements in it after which its state would mean something else.
const CHANGES: [(&str, &[(&str, &str)]); 5] = [
    (
        "SELECT a.k, SUM(a.n - b.n), MIN(a.s) FROM t a JOIN t b ON a.n = b.id AND a.n > b.n GROUP BY a.k",
        &[("a.n - b.n", "b.n - a.n")],
    ),
    (
        QUERIES[0],
        &[
            ("MAX(s)", "MIN(s)"),
            ("SUM(n)", "SUM(id)"),
            ("SUM(n)", "SUM(DISTINCT n)"),
            ("BY k", "BY k, s"),
            (" k", " id"),
        ],
    ),
    (QUERIES[3], &[("'7'", "'5'"), ("'35'", "'70'"), ("HOP", "CUMULATE")]),
    (QUERIES[6], &[("JOIN", "LEFT JOIN"), ("a.n =", "a.k ="), ("a.s", "b.s")]),
    (QUERIES[10], &[("n DESC", "n ASC"), ("<= 3", "<= 5"), ("BY k", "BY s")]),
];

/// The output and checkpoints of one job.
struct Job(TempDir);

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn name_after<'a>(path: &'a Path, prefix: &str) -> Option<&'a str> {
    path.file_name()?.to_str()?.strip_prefix(prefix)
}

/// The second sink shows how much of the input is checkpointed.
fn inserts(query: &str) -> String {
    format!(
        "EXECUTE STATEMENT SET BEGIN INSERT INTO changes {query}; INSERT INTO progress SELECT id FROM t; END;"
    )
}

impl Job {
    /// A task that takes over two splits reads them in turns; the watermark's delay covers that disorder.
    fn tables(&self, rows_per_second: usize) -> String {
        let folder = self.0.path().display();
        format!(
            "CREATE TABLE t (
               id BIGINT, n AS MOD(id * id * 31, 1009), k AS MOD(MOD(id * id, 997), 41),
               s AS 'a rather long café ' || CAST(NULLIF(MOD(id, 5), 0) AS STRING),
               ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE
             ) WITH ('connector' = 'datagen', 'rows-per-second' = '{rows_per_second}',
               'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '{ROWS}');
             CREATE VIEW totals AS SELECT k, SUM(n) AS total, MIN(s) AS s FROM t GROUP BY k;
             CREATE TABLE changes (a BIGINT, b BIGINT, c STRING)
             WITH ('connector' = 'filesystem', 'path' = '{folder}/changes', 'format' = 'debezium-json');
             CREATE TABLE progress (id BIGINT)
             WITH ('connector' = 'filesystem', 'path' = '{folder}/progress', 'format' = 'csv',
               'sink.rolling-policy.rollover-interval' = '100 ms', 'sink.rolling-policy.check-interval' = '50 ms');
             SET 'execution.checkpointing.interval' = '200 ms';
             SET 'execution.checkpointing.dir' = 'file://{folder}/checkpoints';"
        )
    }

    /// Runs the query with two tasks, until a fifth of the input is committed.
    fn killed(query: &str, way: &Way) -> Result<Job, String> {
        let job = Job(tempfile::tempdir().unwrap());
        let script =
            Way { tasks: 2, ..*way }.settings() + &job.tables(SLOW_ROWS_PER_SECOND) + &inserts(query);
        let log = job.0.path().join("log");
        let mut process = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
            .args(["-e", &script])
            .env_remove(flott::client::COORDINATOR_VARIABLE)
            .env("TMPDIR", job.0.path())
            .stdout(Stdio::null())
            .stderr(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let start = Instant::now();
        while job.committed("progress").len() < ROWS / 5
            && process.try_wait().unwrap().is_none()
            && start.elapsed() < TIME_LIMIT
        {
            sleep(Duration::from_millis(30));
        }
        process.kill().unwrap();
        process.wait().unwrap();
        match job.committed("progress").len() {
            rows if (ROWS / 5..ROWS).contains(&rows) => Ok(job),
            rows => {
                Err(format!("stopped at row {rows}, not in the middle: {}", fs::read_to_string(log).unwrap()))
            }
        }
    }

    fn committed(&self, table: &str) -> Vec<String> {
        let parts = entries(&self.0.path().join(table))
            .into_iter()
            .filter(|path| name_after(path, "part-").is_some());
        parts
            .map(|path| fs::read_to_string(path).unwrap())
            .collect::<String>()
            .lines()
            .map(String::from)
            .collect()
    }

    /// The statements that make the next job start from the last checkpoint.
    fn recovery(&self) -> Result<String, String> {
        let checkpoint = entries(&self.0.path().join("checkpoints"))
            .iter()
            .flat_map(|job| entries(job))
            .filter(|path| path.join("_metadata").exists())
            .max_by_key(|path| name_after(path, "chk-")?.parse::<u64>().ok())
            .ok_or("no checkpoint")?;
        Ok(format!(
            "{} SET 'execution.state-recovery.path' = '{}';",
            self.tables(FAST_ROWS_PER_SECOND),
            checkpoint.display()
        ))
    }

    /// Restores the job, and compares the changes of both its runs with the batch result.
    fn finish(&self, query: &str, way: &Way) -> Result<(), String> {
        way.execute(&self.recovery()?, &inserts(query))??;
        same_rows(&(1..=ROWS).map(|id| id.to_string()).collect::<Vec<_>>(), &self.committed("progress"))?;
        let mut counts: HashMap<String, i64> = HashMap::new();
        for line in self.committed("changes") {
            let change: Value = serde_json::from_str(&line).map_err(|error| format!("{error}: {line}"))?;
            for (row, count) in [(&change["before"], -1), (&change["after"], 1)] {
                if row.is_object() {
                    let values = ["a", "b", "c"].map(|name| match &row[name] {
                        Value::String(text) => text.clone(),
                        other => other.to_string().to_uppercase(),
                    });
                    *counts.entry(values.join(" | ")).or_default() += count;
                }
            }
        }
        let mut found = Vec::new();
        for (line, count) in counts {
            let count = usize::try_from(count).map_err(|_| format!("retracted too often: {line}"))?;
            found.extend(std::iter::repeat_n(line, count));
        }
        if found.is_empty() {
            return Err("no rows".into());
        }
        same_rows(&BATCH.table(&self.tables(FAST_ROWS_PER_SECOND), query)?[1..], &found)
    }
}

#[test]
fn a_restart_with_a_rescale_changes_no_result_1_of_4() {
    restart_a_quarter(0);
}

#[test]
fn a_restart_with_a_rescale_changes_no_result_2_of_4() {
    restart_a_quarter(1);
}

#[test]
fn a_restart_with_a_rescale_changes_no_result_3_of_4() {
    restart_a_quarter(2);
}

#[test]
fn a_restart_with_a_rescale_changes_no_result_4_of_4() {
    restart_a_quarter(3);
}

#[test]
fn a_restart_with_a_rescale_changes_no_subquery_that_expires() {
    let way = Way {
        more: "SET 'table.exec.state.ttl' = '1 d'; SET 'state.backend.rocksdb.memory.fixed-per-slot' = '64 kb';",
        ..ROCKSDB
    };
    let queries = [
        "SELECT id, n, s FROM t a WHERE id IN (SELECT n FROM t)
         AND EXISTS (SELECT * FROM t b WHERE b.k = a.k AND b.n > a.n + 300)",
        "SELECT id, n, s FROM t a WHERE k NOT IN (SELECT MOD(total, 41) FROM totals)
         AND NOT EXISTS (SELECT * FROM t b WHERE b.k = a.k AND b.ts > a.ts AND b.ts < a.ts + INTERVAL '30' SECOND)",
    ];
    check_all("restarted queries", &queries, |query| Job::killed(query, &way)?.finish(query, &way));
}

/// All the queries are too many for one test on a busy machine.
fn restart_a_quarter(first: usize) {
    check_all(
        "restarted queries",
        &Vec::from_iter(QUERIES.iter().enumerate().skip(first).step_by(4)),
        |(number, query)| {
            let backends = if flott_testing::is_long() || number % 6 == 0 { 2 } else { 1 };
            in_each_way(query, &[&ROCKSDB, &HASHMAP][..backends], &|way| {
                Job::killed(query, way)?.finish(query, way)
            })
        },
    );
}

#[test]
fn changed_queries_refuse_the_old_state() {
    check_all("changed queries", &CHANGES, |(query, changes)| {
        in_each_way(query, &[&ROCKSDB], &|way| {
            let job = Job::killed(query, way)?;
            let recovery = job.recovery()?;
            for (old, new) in *changes {
                let changed = inserts(&query.replace(old, new));
                match way.execute(&recovery, &changed)? {
                    Err(message) if message.contains("the query has changed") => {}
                    Err(message) => return Err(format!("with {new} for {old}, another error: {message}")),
                    Ok(_) => return Err(format!("restored with {new} for {old}")),
                }
            }
            // The refusals have harmed neither the checkpoint nor the output.
            job.finish(query, way)
        })
    });
}

/// The checkpoint was taken in the middle of the input. `output.txt` is the job's result in batch mode.
#[test]
fn a_checkpoint_of_the_first_sql_release_restores() {
    let folder = Path::new(flott_testing::crate_folder()).join("tests/released/v1");
    restores(&folder, &[]);
    restores(&folder.join("joins"), &[]);
    restores(&folder.join("before_prefilter"), &[]);
    restores(&folder.join("multi_join"), &["-D", "table.optimizer.multi-join.enabled=true"]);
}

fn restores(folder: &Path, options: &[&str]) {
    for backend in ["state.backend.type=rocksdb", "state.backend.type=hashmap"] {
        let output = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
            .args(["-p", "1", "-D", backend, "--var", "RATE=100000", "-s", "checkpoint", "-f", "job.sql"])
            .args(options)
            .env_remove(flott::client::COORDINATOR_VARIABLE)
            .current_dir(folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            fs::read_to_string(folder.join("output.txt")).unwrap()
        );
    }
}

#[test]
fn state_spills_without_checkpoints_and_is_swept_after_a_kill() {
    fn has_sst(path: &Path) -> bool {
        path.extension().is_some_and(|end| end == "sst") || entries(path).iter().any(|path| has_sst(path))
    }
    let folder = tempfile::tempdir().unwrap();
    // Rows of this size go straight to RocksDB, whose files have names.
    let script = Way { more: ROCKSDB.more, ..STREAMING }.settings()
        + "CREATE TABLE t (s STRING) WITH ('connector' = 'datagen', 'number-of-rows' = '100000', 'rows-per-second' = '100',
             'fields.s.length' = '20000');
           SELECT s, COUNT(*) FROM t GROUP BY s";
    let mut process = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
        .args(["-e", &script])
        .env_remove(flott::client::COORDINATOR_VARIABLE)
        .env("TMPDIR", folder.path())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let (start, mut has_spilled) = (Instant::now(), false);
    while !has_spilled && start.elapsed() < TIME_LIMIT {
        sleep(Duration::from_millis(30));
        has_spilled = has_sst(folder.path());
    }
    process.kill().unwrap();
    process.wait().unwrap();
    assert!(has_spilled);
    let mut next = Command::new(env!("CARGO_BIN_EXE_flott-sql"));
    next.args(["-e", "SELECT 1"])
        .env_remove(flott::client::COORDINATOR_VARIABLE)
        .env("TMPDIR", folder.path());
    assert!(next.output().unwrap().status.success());
    assert_eq!(entries(folder.path()), Vec::<PathBuf>::new());
}
