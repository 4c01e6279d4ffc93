//! Errors of rows that an updating query has only for a moment.

use crate::harness::{BATCH, FOUR_TASKS, SINGLE_ROWS, STREAMING, Way, check_all, in_each_way, same_rows};

/// Each of `t` has a name in the end, but comes before it. Of `moved`, each item's row goes after its next has come.
const TABLES: &str = "
    CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '59');
    CREATE VIEW t AS SELECT MOD(id, 7) AS item, 59 - id AS id FROM numbers;
    CREATE VIEW named AS SELECT t.*, name FROM t LEFT JOIN (SELECT id, 'n' || id AS name FROM numbers) n ON t.id = n.id;
    CREATE VIEW moved AS SELECT MOD(id, 3) AS item, MAX(id) AS id FROM numbers GROUP BY MOD(id, 3), MOD(id, 2)
      HAVING COUNT(*) < 10 OR MOD(id, 2) = 0;";

#[test]
fn an_error_that_passes_fails_no_job() {
    let queries = [
        "SELECT item, JSON_OBJECTAGG(KEY name VALUE id) FROM named GROUP BY item",
        "SELECT MAP[name, id], JSON_OBJECT(KEY name VALUE id) FROM named",
        "SELECT SUM(CAST(COALESCE(SUBSTRING(name, 2), '') AS INT)) FROM named",
        "SELECT id, n FROM named, UNNEST(CAST(SPLIT(COALESCE(SUBSTRING(name, 2), 'x'), ',') AS ARRAY<INT>)) AS u (n)",
        "SELECT JSON_VALUE(COALESCE(JSON_ARRAY(name), ''), '$[0]' ERROR ON ERROR) FROM named",
        "SELECT item, CAST(1E0 / COUNT(name) AS DECIMAL(9, 4)) FROM named GROUP BY item",
        "SELECT item, JSON_OBJECTAGG(KEY 'id' VALUE id), COUNT(*) FROM moved GROUP BY item",
        "SELECT item, SINGLE_VALUE(id), SINGLE_VALUE(ARRAY[id]), SINGLE_VALUE(DISTINCT item) FROM moved GROUP BY item",
        "SELECT item, id, SINGLE_VALUE(id) FILTER (WHERE item = 1) FROM moved GROUP BY ROLLUP (item, id)",
        "SELECT item, ELEMENT(ARRAY_AGG(id)) FROM moved GROUP BY item",
        "SELECT id, (SELECT JSON_OBJECTAGG(KEY 'id' VALUE m.id) FROM moved m WHERE m.item = t.item) FROM t",
    ];
    let one_by_one = Way { batch_rows: 1, ..STREAMING };
    check_all("passing errors", &queries, |query| {
        let wanted = BATCH.table(TABLES, query)?;
        in_each_way(query, &[&one_by_one, &SINGLE_ROWS, &FOUR_TASKS], &|way| {
            same_rows(&wanted, &way.table(TABLES, query)?)
        })
    });
}

#[test]
fn an_error_that_lasts_fails_its_job() {
    for (query, reason) in [
        (
            "SELECT JSON_OBJECTAGG(KEY NULLIF(name, 'n9') VALUE id) FROM named",
            "a key of JSON_OBJECTAGG is NULL",
        ),
        (
            "SELECT JSON_OBJECTAGG(KEY LEFT(name, 2) VALUE id) FROM named WHERE id < 11",
            r#"the key "n1" twice"#,
        ),
        ("SELECT item, SINGLE_VALUE(id) FROM named GROUP BY item", "more than one row"),
        ("SELECT CAST(name AS INT) FROM named WHERE id = 7", "'n7'"),
    ] {
        let error = FOUR_TASKS.table(TABLES, query).unwrap_err();
        assert!(error.contains(reason), "{query}: {error}");
    }
}

/// Only after an edit can a retraction be that of a row which has never failed.
#[test]
fn an_old_row_may_differ_from_its_row_or_come_before_it() {
    let (created, deleted) =
        (r#"{"op":"c","after":{"x":0,"s":"a"}}"#, r#"{"op":"d","before":{"x":0,"s":"b"}}"#);
    for changes in [[created, deleted], [deleted, created]] {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("1.json"), changes.join("\n")).unwrap();
        let table = format!(
            "CREATE TABLE c (x INT, s STRING) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');",
            folder.path().display()
        );
        assert_eq!(STREAMING.table(&table, "SELECT s, 10 / x AS q FROM c").unwrap(), ["s STRING | q INT"]);
    }
}

#[test]
fn a_padded_row_violates_not_null_only_if_it_stays() {
    for columns in ["id BIGINT, name STRING NOT NULL", "id BIGINT, name STRING PRIMARY KEY NOT ENFORCED"] {
        let setup = format!("{TABLES} CREATE TABLE o ({columns}) WITH ('connector' = 'blackhole');");
        let insert =
            |query: &str| SINGLE_ROWS.execute(&setup, &format!("INSERT INTO o {query}")).unwrap().map(drop);
        assert_eq!(insert("SELECT id, name FROM named"), Ok(()));
        assert_eq!(insert("SELECT id, MAX(name) FROM named GROUP BY id"), Ok(()));
        let error = insert("SELECT id, NULLIF(name, 'n7') FROM named").unwrap_err();
        assert!(error.contains("column 'name' of table 'o' is NOT NULL"), "{error}");
    }
}
