//! Statements that are edited between a snapshot and its restore.

use std::collections::BTreeMap;

use super::{Killed, ROWS, added, explained, set_of, tables};
use crate::harness::{STREAMING, check_all};

const SUMS: &str = "INSERT INTO sums SELECT k, total, 0 FROM totals;";
const PAIRS: &str = "INSERT INTO pairs SELECT a.id, b.id, a.n FROM t a JOIN t b ON a.k = b.k;";
const TOPS: &str =
    "INSERT INTO tops SELECT MOD(total, 2), MAX(total), COUNT(*) FROM totals GROUP BY MOD(total, 2);";
const ACCEPT: &str = "SET 'table.exec.accept-changed-query' = 'true';";
const DROP: &str = "SET 'execution.state-recovery.ignore-unclaimed-state' = 'true';";
const FAST: usize = 1_000_000;

/// What is replaced in the script and by what, and parts of the lines other than a plain `kept`.
const EDITS: [(&str, &str, &[&str]); 20] = [
    ("k, total, 0", "k, total, total * 2 + k", &[]),
    ("SUM(n) AS total FROM t", "SUM(x.n) total FROM t AS x", &[]),
    ("(id BIGINT,", "(id BIGINT, unused STRING,", &[]),
    ("0 FROM totals", "0 FROM totals WHERE total > 100", &[]),
    ("a.k = b.k", "a.k = b.k WHERE a.n > 50", &[]),
    ("a.k = b.k", "a.k = b.k WHERE a.n > b.id", &[]),
    ("t GROUP BY k", "t WHERE k > 2 GROUP BY k", &["refused .. would drop the retractions .. to keep it"]),
    ("t GROUP BY k", "t WHERE n > 9 GROUP BY k", &["kept .. SUM( .. applies to rows from now on"]),
    ("totals GROUP", "totals WHERE total > 9 GROUP", &["refused .. would drop the retractions"]),
    ("BEGIN", "BEGIN INSERT INTO extra SELECT id, k, n FROM t;", &[]),
    ("BEGIN", "BEGIN INSERT INTO extra SELECT 1, k, total FROM totals;", &[]),
    (
        "BEGIN",
        "BEGIN INSERT INTO extra SELECT k, SUM(n), 0 FROM t WHERE n > 9 GROUP BY k;",
        &["starts empty .. GroupAggregate .. its statement is new"],
    ),
    (
        "BEGIN",
        "BEGIN INSERT INTO sums SELECT k, MAX(n), 1 FROM t GROUP BY k;",
        &["starts empty .. MAX( .. its statement is new"],
    ),
    (
        "BEGIN",
        "BEGIN INSERT INTO extra SELECT SUM(total), 0, 0 FROM totals;",
        &["refused .. would subtract rows"],
    ),
    ("INTO pairs", "INTO extra", &[]),
    (PAIRS, "", &["refused .. Join( .. --allow-non-restored-state"]),
    (
        "COUNT(*)",
        "COUNT(*) + MIN(total)",
        &["refused .. is new over updating input .. to start it empty", "refused .. to drop it"],
    ),
    (
        "b.id, a.n",
        "b.id, a.n + b.n",
        &["refused .. Join( .. the stored state lacks", "refused .. to drop it"],
    ),
    ("a.k = b.k", "a.n = b.k", &["refused .. its keys differ", "refused .. to drop it"]),
    ("JOIN t b", "JOIN (SELECT * FROM t UNION ALL SELECT * FROM t) b", &["refused .. other rows reach it"]),
];

fn check(path: &str, script: &str, wanted: &[&str]) -> Result<(), String> {
    let (setup, statement) = script.split_at(script.find("EXECUTE").unwrap());
    let lines = explained(path, setup, statement)?;
    let is_notable = |line: &&String| !line.starts_with("kept") || !line.ends_with(']');
    let found: Vec<&String> = lines[1..lines.len() - 1].iter().filter(is_notable).collect();
    let fits = |(line, parts): (&&String, &&str)| parts.split(" .. ").all(|part| line.contains(part));
    let is_refused = wanted.iter().any(|line| line.starts_with("refused"));
    if found.len() != wanted.len()
        || !found.iter().zip(wanted).all(fits)
        || lines.join("").ends_with("cannot start") != is_refused
    {
        return Err(format!("{statement}\nwanted {wanted:#?}, found {lines:#?}"));
    }
    if !is_refused {
        return Ok(());
    }
    let restoring = format!("{setup} SET 'execution.state-recovery.path' = '{path}';");
    let reason = found.iter().find(|line| line.starts_with("refused")).unwrap().split_once("]: ").unwrap().1;
    match STREAMING.execute(&restoring, statement)? {
        Err(error) if error.contains("the query has changed") && error.contains(reason) => Ok(()),
        other => Err(format!("{statement}\nis refused by EXPLAIN, but gives {:?}", other.err())),
    }
}

/// The last values for each first column.
fn last(rows: Vec<Vec<i64>>) -> BTreeMap<i64, Vec<i64>> {
    rows.into_iter().map(|row| (row[0], row[1..].to_vec())).collect()
}

#[test]
fn an_edit_keeps_the_state_that_still_means_the_same() {
    let inserts = [SUMS, PAIRS, TOPS].concat();
    let (job, script) = (Killed::of(&inserts), tables(FAST) + &set_of(&inserts));
    check_all("edits", &EDITS, |(old, new, wanted)| {
        assert!(script.contains(old), "{old}");
        check(&job.path, &script.replace(old, new), wanted)
    });
    let replaced = script.replace("COUNT(*)", "COUNT(*) + MIN(total)");
    check(
        &job.path,
        &format!("{ACCEPT}{DROP}{replaced}"),
        &["starts empty .. is new over updating input", "dropped .. COUNT(*)"],
    )
    .unwrap();
    let zoned = format!("SET 'table.local-time-zone' = 'Asia/Tokyo'; {ACCEPT} {script}");
    check(&job.path, &zoned, &["kept .. time zone"; 3]).unwrap();

    // In another order, with a new column, a new filter and a new statement.
    let edited = [
        "INSERT INTO extra SELECT k, COUNT(*), MIN(id) FROM t GROUP BY k;",
        TOPS,
        &PAIRS.replace("a.k = b.k", "a.k = b.k WHERE a.n > 90"),
        &SUMS.replace("0 FROM", "-total FROM"),
    ];
    let output = job.restore(&(tables(FAST) + &set_of(&edited.concat())));
    let ids = |k: i64| (1..=ROWS as i64).filter(move |id| id % 7 == k);
    let total = |k: i64| ids(k).map(|id| id * id % 101).sum::<i64>();
    assert_eq!(last(added(&output, "sums")), (0..7).map(|k| (k, vec![total(k), -total(k)])).collect());
    let of_parity = |odd: i64| (0..7).map(total).filter(move |total| total % 2 == odd);
    let tops = (0..2).map(|odd| (odd, vec![of_parity(odd).max().unwrap(), of_parity(odd).count() as i64]));
    assert_eq!(last(added(&output, "tops")), tops.collect());
    let first = added(&output, "extra").iter().map(|row| row[2]).min().unwrap();
    assert!(first > 4, "{first}");
    // Stored rows that the filter refuses match no more, and the others still do.
    let pairs = (1..=ROWS as i64)
        .filter(|a| a * a % 101 > 90)
        .flat_map(|a| ids(a % 7).map(move |b| vec![a, b, a * a % 101]));
    let mut found = added(&output, "pairs");
    found.sort();
    assert_eq!(found, pairs.filter(|row| row[0].max(row[1]) >= first).collect::<Vec<_>>());
}

#[test]
fn what_an_edit_has_taken_over_outlasts_later_snapshots() {
    let first = Killed::of(PAIRS);
    let filtered = PAIRS.replace("pairs", "extra").replace("a.k = b.k", "a.k = b.k WHERE a.id > 3");
    // The sink's name and the filter cannot both change, since nothing would then show that it is the same statement.
    check(
        &first.path,
        &(tables(FAST) + &set_of(&filtered)),
        &["starts empty .. Join(", "refused .. to drop it"],
    )
    .unwrap();
    let filtered = [SUMS, &filtered.replace("extra", "pairs")].concat();
    let recovery = format!("SET 'execution.state-recovery.path' = '{}';", first.path);
    let second = Killed::when(&(recovery + &tables(20) + &set_of(&filtered)), |_| true);
    for inserts in [filtered.clone(), filtered.replace("0 FROM", "1 FROM")] {
        let pairs = added(&second.restore(&(tables(FAST) + &set_of(&inserts))), "pairs");
        assert_eq!(pairs.iter().map(|row| row[0]).min(), Some(4));
    }
}

#[test]
fn a_snapshot_without_a_plan_takes_a_new_statement() {
    let folder = &format!("{}/tests/released/v1", flott_testing::crate_folder());
    let script = std::fs::read_to_string(format!("{folder}/job.sql")).unwrap().replace("${RATE}", "1000");
    let (setup, insert) = script.split_at(script.find("INSERT INTO").unwrap());
    let (path, setup) = (format!("{folder}/checkpoint"), format!("{setup} CREATE TABLE more LIKE output;"));
    let setup = setup.replace("more LIKE", "more WITH ('print-identifier' = 'more') LIKE");
    assert!(explained(&path, &setup, insert).unwrap()[0].contains("holds no plan"));
    let with = |more: &str| format!("{setup}{}", set_of(&format!("{more}{insert}")));
    check(&path, &with("INSERT INTO more SELECT 1, k, total, s FROM totals;"), &[]).unwrap();
    let counts = with("INSERT INTO more SELECT 1, k, COUNT(*), '' FROM t GROUP BY k;");
    check(&path, &counts, &["starts empty .. its statement is new"]).unwrap();
}

#[test]
fn an_upsert_sink_takes_a_new_column_unless_its_rows_can_be_deleted() {
    let script = |rate, (column, value), filter: &str| {
        let insert = format!("{SUMS} INSERT INTO keyed SELECT k, total{value} FROM totals {filter};");
        format!(
            "{} CREATE TABLE keyed (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT{column})
             WITH ('connector' = 'blackhole'); {}",
            tables(rate),
            set_of(&insert)
        )
    };
    let (job, more) = (Killed::when(&script(40, ("", ""), ""), |_| true), (", b BIGINT", ", -total"));
    let refusals = ["refused .. Upsert( .. to start it empty", "refused .. to drop it"];
    check(&job.path, &script(FAST, more, "WHERE total < 900"), &refusals).unwrap();
    check(&job.path, &script(FAST, more, ""), &["starts empty .. Upsert(", "dropped .. only deletes"])
        .unwrap();
    let total = |k: i64| (1..=ROWS as i64).filter(|id| id % 7 == k).map(|id| id * id % 101).sum::<i64>();
    let rows = last(added(&job.restore(&script(FAST, more, "")), "sums"));
    assert_eq!(rows, (0..7).map(|k| (k, vec![total(k), 0])).collect());
}

#[test]
fn a_hint_that_moves_a_scan_to_a_namesake_changes_the_statement() {
    let inserts = |ends: [u32; 3]| {
        let scans = ends.map(|end| format!("SELECT id FROM t /*+ OPTIONS('fields.id.end' = '{end}') */"));
        format!("INSERT INTO sums SELECT id, COUNT(*), 0 FROM ({}) GROUP BY id;", scans.join(" UNION ALL "))
    };
    let job = Killed::of(&inserts([300, 400, 300]));
    let script = |ends| tables(FAST) + &set_of(&inserts(ends));
    check(&job.path, &script([300, 400, 300]), &[]).unwrap();
    check(&job.path, &script([300, 400, 400]), &["refused .. GroupAggregate", "refused .. to drop it"])
        .unwrap();
}

#[test]
fn aggregates_may_be_added_removed_reordered_and_changed() {
    let insert = |calls: &str| set_of(&format!("INSERT INTO sums SELECT k, {calls} FROM t GROUP BY k;"));
    let first =
        Killed::when(&(tables(20) + &insert("SUM(CAST(CAST(n AS STRING) AS BIGINT)), MAX(id)")), |_| true);
    let ids = |k: i64| (1..=ROWS as i64).filter(move |id| id % 7 == k);
    let (total, max) = (|k| ids(k).map(|id| id * id % 101).sum::<i64>(), |k| ids(k).max().unwrap());
    let restored = |job: &Killed, settings: &str, calls: &str| {
        last(added(&job.restore(&format!("{settings}{}{}", tables(FAST), insert(calls))), "sums"))
    };
    let sum = "SUM(TRY_CAST(CAST(n AS STRING) AS BIGINT))";
    assert_eq!(
        restored(&first, "", &format!("{sum}, MAX(id)")),
        (0..7).map(|k| (k, vec![total(k), max(k)])).collect()
    );
    assert_eq!(
        restored(&first, ACCEPT, &format!("MAX(id), {sum}")),
        (0..7).map(|k| (k, vec![max(k), total(k)])).collect()
    );

    let edited = format!("MIN(id), {sum}");
    check(&first.path, &(tables(FAST) + &insert(&edited)), &["refused .. accept-changed-query"]).unwrap();
    let told =
        ["kept .. MIN(id) counts only the rows after the snapshot .. counts all rows .. MAX(id) is removed"];
    check(&first.path, &format!("{ACCEPT}{}{}", tables(FAST), insert(&edited)), &told).unwrap();
    let second = format!(
        "{ACCEPT} SET 'execution.state-recovery.path' = '{}'; {}{}",
        first.path,
        tables(20),
        insert(&edited)
    );
    // The edit needs no consent again.
    let rows = restored(&Killed::when(&second, |_| true), "", &edited);
    assert!((0..7).all(|k| rows[&k][0] > 20 && rows[&k][1] == total(k)), "{rows:?}");
}

#[test]
fn a_scan_that_has_finished_cannot_become_endless_and_reads_no_other_files() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("1.csv"), "1\n").unwrap();
    let script = |options: &str| {
        format!(
            "{} CREATE TABLE f (n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv'{options}); {}",
            tables(20),
            folder.path().display(),
            set_of("INSERT INTO extra SELECT n, n, n FROM f; INSERT INTO sums SELECT id, k, n FROM t;")
        )
    };
    let job = Killed::when(&script(""), |manifest| manifest.tasks.iter().any(|task| task.finished));
    let monitored = script(", 'source.monitor-interval' = '1 s'");
    check(&job.path, &monitored, &["refused .. it had reached its end"]).unwrap();
    let path = folder.path().display().to_string();
    check(&job.path, &script("").replace(&path, &format!("file://{path}/")), &[]).unwrap();
    let other = script("").replace(&path, &format!("{path}/1.csv"));
    check(&job.path, &other, &["kept .. table 'f' name other data, which is not read"]).unwrap();
}

#[test]
fn a_new_filter_deletes_an_older_row_that_no_longer_passes() {
    // Each key's sum is zero in the snapshot, and its next change is its last.
    let script = |rate, having: &str| {
        format!(
            "{} CREATE TABLE keyed (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ('connector' = 'print'); {}",
            tables(rate),
            set_of(&format!(
                "{SUMS} INSERT INTO keyed SELECT k, SUM(id / 394) FROM t WHERE id <= 7 OR id >= 394 GROUP BY k {having};"
            ))
        )
    };
    let job = Killed::when(&script(20, ""), |_| true);
    let output = job.restore(&script(FAST, "HAVING SUM(id / 394) < 1"));
    let lines = String::from_utf8_lossy(&output.stdout);
    assert!((0..7).all(|k| lines.contains(&format!("-D[{k}, 0]"))), "{output:?}");
}

#[test]
fn edits_that_would_leave_wrong_rows_are_refused() {
    let inserts = [
        SUMS,
        "INSERT INTO pairs SELECT x.n, COUNT(*), SUM(x.n - y.n) FROM t a JOIN t x ON a.k = x.id JOIN t y ON a.n = y.id
           WHERE x.n <> y.n GROUP BY x.n;",
        "INSERT INTO keyed SELECT g, COUNT(*) FROM (SELECT CAST(total AS BIGINT) AS g FROM totals) GROUP BY g;",
        "INSERT INTO tops SELECT z, COUNT(*), 0 FROM (SELECT a.n AS an, x.n * 2 AS z FROM t a JOIN t x ON a.id = x.k) s
           JOIN t y ON s.an = y.k WHERE z <> y.n GROUP BY z;",
    ];
    let keyed =
        "CREATE TABLE keyed (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ('connector' = 'print');";
    let statements = set_of(&inserts.concat());
    let job = Killed::when(&(tables(20) + keyed + &statements), |_| true);
    let joined = "BEGIN INSERT INTO extra SELECT 1, 1, SUM(total * t.n) FROM t JOIN totals x ON t.k = x.k AND t.n < total;";
    for (edited, reason) in [
        (statements.replace("SELECT x.n", "SELECT y.n").replace("BY x.n", "BY y.n"), "its keys differ"),
        (statements.replace("x.n - y.n", "y.n - x.n"), "accept-changed-query"),
        (statements.replace("BEGIN", joined), "would subtract rows"),
        (statements.replace("SELECT g,", "SELECT g / 2,"), "its key is computed otherwise"),
        (statements.replace("SELECT g, COUNT(*)", "SELECT COUNT(*), g"), "its key is computed otherwise"),
        (statements.replace("SELECT z,", "SELECT y.n * 2,").replace("BY z", "BY y.n * 2"), "its keys differ"),
    ] {
        let lines = explained(&job.path, &(tables(FAST) + keyed), &edited).unwrap();
        assert!(
            lines.iter().any(|line| line.starts_with("refused") && line.contains(reason)),
            "{edited}: {lines:#?}"
        );
    }
    let wider = tables(FAST) + &keyed.replace("a BIGINT", "a BIGINT, b BIGINT");
    for (columns, is_refused) in [("COUNT(*), g, 0", true), ("g, 0, COUNT(*)", false)] {
        let lines = explained(&job.path, &wider, &statements.replace("g, COUNT(*)", columns)).unwrap();
        assert_eq!(
            lines.iter().any(|line| line.contains("its key is computed otherwise")),
            is_refused,
            "{lines:#?}"
        );
    }
}

#[test]
fn a_filter_on_stored_rows_outlasts_a_second_edit() {
    let insert = "INSERT INTO pairs SELECT a.id, b.id, c.id FROM t a JOIN t b ON a.n = b.n AND a.id <= b.id JOIN t c ON a.id + 300 = c.id";
    let script = |rate, more: &str| tables(rate) + &set_of(&format!("{SUMS} {insert} {more};"));
    let first = Killed::when(&script(20, ""), |_| true);
    let recovery = format!("SET 'execution.state-recovery.path' = '{}';", first.path);
    let second = Killed::when(&(recovery + &script(20, "WHERE a.id > 3")), |_| true);
    let pairs = added(&second.restore(&script(FAST, "WHERE a.id > 3").replace("0 FROM", "1 FROM")), "pairs");
    assert_eq!(pairs.iter().map(|row| row[0]).min(), Some(4));
}

#[test]
fn a_new_filter_may_refuse_the_best_stored_partner() {
    let insert = "INSERT INTO tops SELECT a.id, MIN(b.id), 0 FROM t a JOIN t b
        ON a.id / 1000 = b.id / 1000 AND b.id < a.id AND b.n <> a.n AND b.k <> a.k";
    let script = |rate, filter: &str| tables(rate) + &set_of(&format!("{insert} {filter} GROUP BY a.id;"));
    let job = Killed::when(&script(20, ""), |_| true);
    let tops = added(&job.restore(&script(FAST, "WHERE b.id > 3")), "tops");
    assert_eq!(tops.iter().filter(|row| row[0] == 400).map(|row| row[1]).min(), Some(5));
}

#[test]
fn an_old_row_does_not_hide_the_error_of_a_new_one() {
    // The rows of the first query are updated. Of the second, a new row comes before an old one goes.
    let groups = [
        "SUM(n) FROM t GROUP BY k",
        "0 FROM (SELECT id, id / 380 - id / 390 AS k FROM t WHERE id IN (1, 380, 390)) GROUP BY k HAVING COUNT(*) = 1",
    ];
    check_all("hidden errors", &groups, |rest| {
        let script = |rate, zero: &str| {
            tables(rate) + &set_of(&format!("{SUMS} INSERT INTO extra SELECT k, {zero}, {rest};"))
        };
        let job = Killed::when(&script(20, "MIN(id / 1000)"), |_| true);
        let output = job.restore(&script(FAST, "7 / MIN(id / 1000)"));
        let said = String::from_utf8_lossy(&output.stderr);
        if said.contains("that is an old row") { Ok(()) } else { Err(format!("{rest}: {said}")) }
    });
}

#[test]
fn an_edit_is_remembered_for_the_rows_from_before_it() {
    // The row of the first id goes with the id 390, and an equal error comes in its place.
    let script = |rate, zero: &str| {
        let insert = format!(
            "INSERT INTO extra SELECT 0, {zero}, SUM(id) FROM t WHERE id IN (1, 390) GROUP BY MOD(id, 389);"
        );
        tables(rate) + &set_of(&format!("{SUMS} {insert}"))
    };
    let (first, edited) = (Killed::when(&script(20, "MIN(id / 1000)"), |_| true), "7 / MIN(id / 1000)");
    let recovery = format!("SET 'execution.state-recovery.path' = '{}';", first.path);
    let output = Killed::when(&(recovery + &script(20, edited)), |_| true).restore(&script(FAST, edited));
    assert!(String::from_utf8_lossy(&output.stderr).contains("that is an old row"), "{output:?}");
}
