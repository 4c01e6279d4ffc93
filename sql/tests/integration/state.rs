//! The state of a running job, read with SQL, against the same query as a batch job.

use std::fmt::Write;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::harness::{BATCH, check_all, same_rows};

const ROWS: usize = 3000;
/// The last row's time is 00:50:00, and the watermark trails by 20 minutes.
const OPEN: &str = "window_end > TIMESTAMP '2026-01-01 00:30:00'";

/// A name, the operator and state, the job's query, and two queries with the same result: of the state `s`, and of the input.
/// Without the last, the job's query `q` serves.
const CASES: [[&str; 5]; 18] = [
    [
        "sums",
        "GroupAggregate",
        "SELECT k, SUM(n) AS total, MAX(s) AS last_s, COUNT(DISTINCT n) AS kinds, STDDEV_POP(n) AS spread FROM t GROUP BY k",
        "SELECT k, total, last_s, kinds, spread FROM s",
        "SELECT * FROM q",
    ],
    [
        "one",
        "GroupAggregate",
        "SELECT s, k, COUNT(*) AS c FROM t GROUP BY s, k",
        "SELECT s, k, c FROM s WHERE s = 's3' AND k = 0",
        "SELECT * FROM q WHERE s = 's3' AND k = 0",
    ],
    [
        "hops",
        "WindowAggregate",
        "SELECT k, window_start, window_end, SUM(n) AS total FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '7' MINUTE, INTERVAL '21' MINUTE)) GROUP BY k, window_start, window_end",
        "SELECT k, window_start, window_end, total FROM s",
        "SELECT * FROM q WHERE OPEN",
    ],
    [
        "kinds",
        "WindowAggregate",
        "SELECT s, window_end, COUNT(DISTINCT n) AS c FROM TABLE(CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '7' MINUTE, INTERVAL '42' MINUTE)) GROUP BY s, window_start, window_end",
        "SELECT s, window_end, c FROM s",
        "SELECT * FROM q WHERE OPEN",
    ],
    [
        "spreads",
        "WindowAggregate",
        "SELECT k, window_end, STDDEV_POP(n) AS spread FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '7' MINUTE)) GROUP BY k, window_start, window_end",
        "SELECT k, window_end, spread FROM s WHERE k = 4",
        "SELECT * FROM q WHERE OPEN AND k = 4",
    ],
    [
        "visits",
        "WindowAggregate",
        "SELECT k, window_end, SUM(n) AS total FROM TABLE(SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '20' SECOND)) GROUP BY k, window_start, window_end",
        "SELECT k, window_end, total FROM s",
        "SELECT * FROM q WHERE OPEN",
    ],
    [
        "parked",
        "WindowAggregate",
        "SELECT k, window_end, PERCENTILE(n, 0.5) AS middle FROM TABLE(SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '9' SECOND)) GROUP BY k, window_start, window_end",
        "SELECT k, window_end, middle FROM s",
        "SELECT * FROM q WHERE OPEN",
    ],
    [
        "stays",
        "Window",
        "SELECT s, window_end, COUNT(DISTINCT id) AS c FROM TABLE(SESSION(TABLE t PARTITION BY s, DESCRIPTOR(ts), INTERVAL '30' SECOND)) GROUP BY s, window_start, window_end",
        "SELECT s, window_end, COUNT(DISTINCT id) FROM s GROUP BY s, window_end",
        "SELECT * FROM q WHERE OPEN",
    ],
    [
        "short",
        "Rank",
        "SELECT k, id, rn FROM (SELECT k, id, ROW_NUMBER() OVER (PARTITION BY k ORDER BY n DESC, id) AS rn FROM t) WHERE rn <= 3",
        "SELECT k, id, rownum FROM s",
        "SELECT * FROM q",
    ],
    [
        "long",
        "Rank",
        "SELECT k, id, rn FROM (SELECT k, id, ROW_NUMBER() OVER (PARTITION BY k ORDER BY n, id) AS rn FROM t) WHERE rn <= 700",
        "SELECT k, id, rownum FROM s",
        "SELECT * FROM q",
    ],
    [
        "inner_join",
        "Join left",
        "SELECT a.id, a.s, b.n FROM t a JOIN t b ON a.k = b.id",
        "SELECT k, id, s FROM s",
        "SELECT k, id, s FROM t WHERE k IS NOT NULL",
    ],
    [
        "outer_join",
        "Join left",
        "SELECT a.id, a.s, b.n FROM t a LEFT JOIN t b ON a.k = b.n + 1000",
        "SELECT k, id, s FROM s WHERE k = 0",
        "SELECT k, id, s FROM t WHERE k = 0",
    ],
    [
        "updates",
        "Join right",
        "SELECT a.id, b.c FROM t a JOIN (SELECT n, COUNT(*) AS c FROM t GROUP BY n) b ON a.id = b.n",
        "SELECT * FROM s",
        "SELECT n, COUNT(*) FROM t GROUP BY n",
    ],
    [
        "near",
        "IntervalJoin left",
        "SELECT a.id, b.n FROM t a JOIN t b ON a.k = b.id AND b.ts BETWEEN a.ts - INTERVAL '1' HOUR AND a.ts + INTERVAL '1' HOUR",
        "SELECT k, id FROM s",
        "SELECT k, id FROM t WHERE k IS NOT NULL",
    ],
    [
        "versions",
        "TemporalJoin right",
        "WITH v AS (SELECT * FROM (SELECT k, id, ts, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS rn FROM t) WHERE rn = 1)
         SELECT a.n, v.id FROM t a JOIN v FOR SYSTEM_TIME AS OF a.ts ON a.k = v.k",
        "SELECT k, id FROM s",
        "SELECT k, MAX(id) FROM t WHERE id <= 1800 GROUP BY k",
    ],
    [
        "above",
        "DynamicFilter",
        "SELECT id, s FROM t a WHERE n > (SELECT AVG(n) FROM t WHERE k = a.k)",
        "SELECT k, id, s, n FROM s",
        "SELECT k, id, s, n FROM t",
    ],
    [
        "paged",
        "GroupAggregate",
        "SELECT PERCENTILE(id * 30 + e, 0.9) AS p FROM t, UNNEST(ARRAY[0, 1, 2, 3, 4]) AS a (f), UNNEST(ARRAY[f, f + 5, f + 10, f + 15, f + 20]) AS b (e)",
        "SELECT p FROM s",
        "SELECT * FROM q",
    ],
    ["seen", "GroupAggregate", "SELECT COUNT(*) AS c FROM t", "SELECT c FROM s", "SELECT * FROM q"],
];

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

fn the_state_is_that_of_the_rows_so_far(backend: &str) {
    let folder = tempfile::tempdir().unwrap();
    let (place, mut rows) = (folder.path().display(), String::new());
    for id in 1..=ROWS {
        // A third of the rows have one key.
        let k = if id % 3 == 0 { 0 } else { id * id % 23 };
        _ = writeln!(
            rows,
            "{id},{k},{},s{},2026-01-01 00:{:02}:{:02}",
            id * 7 % 101,
            id % 5,
            id / 60,
            id % 60
        );
    }
    std::fs::create_dir(folder.path().join("in")).unwrap();
    std::fs::write(folder.path().join("in/rows.csv"), rows).unwrap();
    let table = |more: &str| {
        format!(
            "CREATE TABLE t (id BIGINT, k BIGINT, n BIGINT, s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '20' MINUTE)
            WITH ('connector' = 'filesystem', 'path' = '{place}/in', 'format' = 'csv'{more});"
        )
    };
    check_all("states", &CASES, |&[name, operator, query, of_state, of_input]| {
        let wanted =
            BATCH.table(&table(""), &format!("WITH q AS ({query}) {}", of_input.replace("OPEN", OPEN)))?;
        assert!(wanted.len() > 1, "{name}");
        // On a starved machine debloating cuts batches to a few rows, and the job then takes minutes.
        let script = format!(
            "SET 'state.backend.type' = '{backend}'; SET 'state.backend.rocksdb.memory.fixed-per-slot' = '256 kb';
            SET 'execution.checkpointing.interval' = '500 ms'; SET 'execution.checkpointing.dir' = '{place}/{name}';
            SET 'table.exec.source.idle-timeout' = '200 ms'; SET 'table.exec.state.ttl' = '1 d';
            SET 'taskmanager.network.memory.buffer-debloat.enabled' = 'false';
            {} CREATE TABLE `{name}` WITH ('connector' = 'blackhole') AS {query}",
 table(", 'source.monitor-interval' = '1 h'"),
);
        let mut shell = Command::new(env!("CARGO_BIN_EXE_flott-sql"));
        shell
            .env_remove(flott::client::COORDINATOR_VARIABLE)
            .env("TMPDIR", folder.path())
            .stdout(Stdio::null());
        let mut job = Running(shell.args(["-p", "2", "-e", &script]).spawn().unwrap());

        let state = |operator: &str| {
            let folders = std::fs::read_dir(folder.path().join(name)).map_err(|error| error.to_string())?;
            let path = folders.flatten().next().ok_or("no job yet")?.path();
            let (kind, side) = operator.split_once(' ').unwrap_or((operator, ""));
            let options = format!("'operator.uid' = '{name}/{kind}-1', 'state.name' = '{side}'");
            BATCH.table(
                "",
                &format!(
                    "WITH s AS (SELECT * FROM '{}' /*+ OPTIONS({options}) */) {of_state}",
                    path.display()
                ),
            )
        };
        // No sign tells that the job has read all rows and closed its windows.
        let started = Instant::now();
        while let Err(error) = state(operator).and_then(|found| same_rows(&wanted[1..], &found[1..])) {
            if job.0.try_wait().unwrap().is_some() || started.elapsed() > Duration::from_secs(120) {
                return Err(format!("{name}: {error}"));
            }
            std::thread::sleep(Duration::from_millis(700));
        }
        let error = state("Other").unwrap_err();
        assert!(error.contains(&format!("'operator.uid' = '{name}/")), "{error}");
        Ok(())
    });
}

#[test]
fn of_rocksdb() {
    the_state_is_that_of_the_rows_so_far("rocksdb");
}

#[test]
fn of_the_heap() {
    the_state_is_that_of_the_rows_so_far("hashmap");
}

#[test]
fn typed_state_of_the_first_release_has_its_fields_as_columns() {
    let released = std::path::Path::new(flott_testing::crate_folder()).join("../tests/released/v1");
    for (snapshot, row) in [
        ("native/snapshot", "31 | 100"),
        ("canonical/snapshot", "18 | 87"),
        ("checkpoint/snapshots", "39 | 100"),
    ] {
        let query = format!(
            "SELECT `count`, largest FROM '{}' /*+ OPTIONS('operator.uid' = 'accounts') */ WHERE `key` = 'customer-1'",
            released.join(snapshot).display()
        );
        assert_eq!(BATCH.table("", &query).unwrap()[1..], [row], "{snapshot}");
    }
}
