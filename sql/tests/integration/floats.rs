//! Floats as keys: `-0.0` equals `0.0` but is another value, and NaN equals itself only in a key.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::grammar::Grammar;
use crate::harness::{
    BATCH, EXPIRING, FOUR_TASKS, NO_RULES, SINGLE_ROWS, STREAMING, TINY_BUDGET, check_all, in_each_way,
    same_rows,
};

fn table(folder: &TempDir, name: &str, key: &str, format: &str, lines: &[Value]) -> String {
    let path = folder.path().join(format!("{name}.{format}"));
    fs::write(&path, String::from_iter(lines.iter().map(|line| format!("{line}\n")))).unwrap();
    format!(
        "CREATE TABLE {name} (id INT, k INT, f DOUBLE{key})
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = '{format}');",
        path.display()
    )
}

/// Seeded changes, and their final rows.
fn changes(seed: u64) -> (Vec<Value>, Vec<Value>) {
    let (mut random, mut rows, mut log) = (Grammar(seed), BTreeMap::new(), Vec::new());
    for _ in 0..80 {
        let (id, f) = (random.below(12), [json!(0.0), json!(-0.0), json!(-0.0), json!(1.5), Value::Null]);
        let new = json!({"id": id, "k": random.below(3), "f": f[random.below(5)]});
        let old = rows.remove(&id);
        let new = (old.is_none() || random.below(4) > 0).then_some(new);
        let op = if old.is_none() { "c" } else { new.as_ref().map_or("d", |_| "u") };
        log.push(json!({"op": op, "before": old, "after": new}));
        rows.extend(new.map(|new| (id, new)));
    }
    (log, rows.into_values().collect())
}

#[test]
fn a_row_is_retracted_with_the_zero_that_it_was_added_with() {
    let folder = tempfile::tempdir().unwrap();
    let (mut logs, mut finals) = (String::new(), String::new());
    for (name, seed) in [("a", 1), ("b", 2)] {
        let (log, rows) = changes(seed);
        logs += &table(&folder, name, ", PRIMARY KEY (id) NOT ENFORCED", "debezium-json", &log);
        finals += &table(&folder, name, "", "json", &rows);
    }
    let nested = |value: &str| {
        format!(
            "SELECT x.id, x.v FROM (SELECT id, {value} AS v FROM a) x LEFT JOIN (SELECT {value} AS v FROM b) y ON x.v = y.v"
        )
    };
    let queries = [
        "SELECT x.id, x.f FROM a x JOIN b y ON x.f = y.f",
        "SELECT x.f, y.f AS g FROM a x FULL JOIN b y ON x.f = y.f AND x.k < y.k",
        "SELECT x.id, x.f, z.id AS j FROM a x LEFT JOIN b y ON x.f = y.f LEFT JOIN b z ON x.k = z.id",
        "SELECT id, f NOT IN (SELECT f FROM b WHERE k = 0) AS v FROM a",
        "SELECT id, f FROM a x WHERE NOT EXISTS (SELECT * FROM b y WHERE x.f = y.f AND y.k > x.k)",
        "SELECT id, f FROM a x WHERE k >= (SELECT AVG(k) FROM b y WHERE x.f = y.f)",
        "SELECT id, f, (SELECT COUNT(*) FROM b y WHERE y.f < x.f) AS n FROM a x",
        "SELECT id, f FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY f ORDER BY k, id) AS n FROM a) WHERE n <= 2",
        "SELECT x.f, x.k, y.id FROM (SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY f ORDER BY k, id) AS n FROM a) WHERE n = 1) x
         JOIN b y ON x.k = y.k",
        "SELECT id, f, SUM(k) OVER (PARTITION BY f ORDER BY k, id) AS n FROM a",
        &nested("CAST(f AS FLOAT)"),
        &nested("ARRAY[f, 1]"),
        &nested("ROW(k, ARRAY[f])"),
        &nested("MAP['a', f]"),
    ];
    check_all("queries", &queries, |query| {
        let wanted = BATCH.table(&finals, query)?;
        in_each_way(query, &[&SINGLE_ROWS, &TINY_BUDGET, &EXPIRING], &|way| {
            same_rows(&wanted, &way.table(&logs, query)?)
        })
    });
}

#[test]
fn a_primary_key_keeps_its_zero() {
    let folder = tempfile::tempdir().unwrap();
    let log = [1, 2].map(|k| json!({"op": "c", "after": {"id": 1, "k": k, "f": -0.0}}));
    let setup = table(&folder, "a", ", PRIMARY KEY (f) NOT ENFORCED", "debezium-json", &log);
    let rows = SINGLE_ROWS
        .table(&setup, "SELECT CAST(f AS STRING) AS f, SUM(k) AS k FROM a GROUP BY CAST(f AS STRING)");
    assert_eq!(rows.unwrap()[1..], ["-0.0 | 2"]);
}

#[test]
fn a_distinct_value_goes_with_its_last_zero() {
    let folder = tempfile::tempdir().unwrap();
    let rows = [9.5, 0.0, -0.0].map(|f| json!({"id": 1, "k": 1, "f": f}));
    let added = rows.iter().map(|row| json!({"op": "c", "after": row}));
    let log = Vec::from_iter(added.chain(rows[1..].iter().map(|row| json!({"op": "d", "before": row}))));
    let setup = table(&folder, "a", "", "debezium-json", &log);
    let query =
        "SELECT ARRAY_AGG(DISTINCT f), PERCENTILE(DISTINCT f, 0.5), ARRAY_AGG(DISTINCT ROW(k, ARRAY[f])),
        COLLECT(DISTINCT CAST(f AS FLOAT)), ARRAY_AGG(DISTINCT MAP[k, f]) FROM a GROUP BY id";
    let rows = SINGLE_ROWS.table(&setup, query).unwrap();
    assert_eq!(rows[1..], ["[9.5] | 9.5 | [(1, [9.5])] | {9.5=1} | [{1=9.5}]"]);
}

#[test]
fn a_condition_sees_the_sign_of_a_key() {
    let folder = tempfile::tempdir().unwrap();
    let rows = [json!({"id": 1, "k": 1, "f": 0.0}), json!({"id": 2, "k": 1, "f": -0.0})];
    let setup = table(&folder, "a", "", "json", &rows);
    let all = ["1 | 1", "1 | 2", "2 | 1", "2 | 2"].map(String::from);
    let cases = [
        ("x.f = y.f AND 1 / x.f < y.k", &all[2..]),
        ("x.f = y.f AND 1 / y.f < x.k + 1 / x.f", &all[1..2]),
        ("1 / x.f = 1 / y.f OR x.f = y.f", &all),
        ("ARRAY[x.f] = ARRAY[y.f] OR x.k = y.k", &all),
    ];
    check_all("conditions", &cases, |(on, wanted)| {
        let query = format!("SELECT x.id, y.id AS j FROM a x JOIN a y ON {on}");
        in_each_way(&query, &[&BATCH, &SINGLE_ROWS, &FOUR_TASKS, &NO_RULES], &|way| {
            same_rows(wanted, &way.table(&setup, &query)?[1..])
        })
    });
}

#[test]
fn the_copy_of_a_key_is_unique_too() {
    let folder = tempfile::tempdir().unwrap();
    let setup = table(&folder, "a", "", "json", &[json!({"id": 1, "k": 1, "f": -0.0})])
        + "SET 'table.exec.sink.require-on-conflict' = 'true';
           CREATE TABLE o (f DOUBLE PRIMARY KEY NOT ENFORCED, n BIGINT) WITH ('connector' = 'blackhole');
           CREATE VIEW counts AS SELECT f, COUNT(*) AS n FROM a GROUP BY f;";
    let queries = [
        "SELECT f, id FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY f ORDER BY k) AS n FROM a) WHERE n = 1",
        "SELECT x.f, y.n FROM counts x JOIN counts y ON x.f = y.f",
    ];
    check_all("upserts", &queries, |query| {
        STREAMING.execute(&setup, &format!("INSERT INTO o {query}"))?.map(drop)
    });
}

#[test]
fn nan_equals_nothing_in_an_or() {
    let folder = tempfile::tempdir().unwrap();
    let values = [json!("NaN"), json!(1.5), Value::Null];
    let rows = Vec::from_iter((0..12).map(|id| json!({"id": id, "k": id % 4, "f": values[id % 3]})));
    let setup = table(&folder, "a", "", "json", &rows);
    let conditions = [
        "x.f = y.f OR x.k = y.k",
        "x.k = y.k OR CAST(x.f AS FLOAT) = CAST(y.f AS FLOAT) AND x.id < y.id",
        "x.f IS NOT DISTINCT FROM y.f OR x.id = y.k",
        "CASE WHEN x.id < 6 THEN x.f = y.f ELSE x.k = y.k END",
    ];
    let forms = [
        "SELECT x.id, y.id AS j FROM a x JOIN a y ON ?",
        "SELECT x.id, y.id AS j FROM a x FULL JOIN a y ON ?",
        "SELECT id FROM a x WHERE NOT EXISTS (SELECT * FROM a y WHERE y.id > x.id AND (?))",
    ];
    let queries = Vec::from_iter(forms.iter().flat_map(|form| conditions.map(|on| form.replace('?', on))));
    check_all("disjunctions", &queries, |query| {
        let wanted = NO_RULES.table(&setup, query)?;
        in_each_way(query, &[&BATCH, &STREAMING, &FOUR_TASKS], &|way| {
            same_rows(&wanted, &way.table(&setup, query)?)
        })
    });
}
