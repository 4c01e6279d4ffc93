//! What a table's definition and a query's filter mean for its files.

use std::fs;
use std::path::Path;

use tempfile::tempdir;

use crate::harness::{BATCH, NO_RULES, STREAMING, same_rows};

#[test]
fn a_filter_on_partition_columns_opens_only_those_folders() {
    let folder = tempdir().unwrap();
    for (partition, content) in [
        ("dt=2025-01-01/h=1", "not a number"),
        ("dt=2025-01-02/h=1", "1"),
        ("dt=2025-01-02/h=2", "2"),
        ("dt=2025-01-03/h=1", "not a number"),
        ("dt=2025-01-03/h=10", "4"),
        ("dt=__DEFAULT_PARTITION__/h=1", "8"),
    ] {
        fs::create_dir_all(folder.path().join(partition)).unwrap();
        fs::write(folder.path().join(partition).join("rows"), content).unwrap();
    }
    let table = format!(
        "CREATE TABLE t (h INT, id INT, dt DATE) PARTITIONED BY (dt, h)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        folder.path().display()
    );
    for (from, sum) in [
        ("t WHERE dt = '2025-01-02'", "3"),
        ("t WHERE h > 1", "6"),
        ("t WHERE h IN (2, 10) AND id > 2", "4"),
        ("t WHERE dt IS NULL", "8"),
        ("t WHERE dt > DATE '2030-01-01'", "NULL"),
        ("t WHERE EXTRACT(DAY FROM dt) = 2 AND id = 1 OR h = 10 AND id = 4", "5"),
        ("(SELECT id FROM t WHERE h = 2 UNION ALL SELECT id FROM t WHERE dt IS NULL)", "10"),
    ] {
        for way in [&BATCH, &STREAMING] {
            assert_eq!(way.table(&table, &format!("SELECT SUM(id) FROM {from}")).unwrap()[1], sum, "{from}");
        }
    }
    for from in ["t WHERE h = 2 OR id = 1", "(SELECT id FROM t WHERE h = 2 UNION ALL SELECT id FROM t)"] {
        let error = BATCH.table(&table, &format!("SELECT SUM(id) FROM {from}")).unwrap_err();
        assert!(error.contains("not a number"), "{error}");
    }
}

#[test]
fn not_null_at_any_depth_reaches_the_avro_schema_and_show_create() {
    let folder = tempdir().unwrap();
    let table = format!(
        "CREATE TABLE t (one AS 1, p INT, id INT NOT NULL, r ROW<a INT, b INT NOT NULL ARRAY NOT NULL>, m MAP<STRING, INT NOT NULL>)
         PARTITIONED BY (p) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'avro');
         INSERT INTO t VALUES (0, 1, ROW(2, ARRAY[3]), MAP['k', 4]);",
        folder.path().display()
    );
    let shown = BATCH.table(&table, "SHOW CREATE TABLE t").unwrap().concat();
    assert!(shown.contains("`r` ROW<`a` INT, `b` ARRAY<INT NOT NULL> NOT NULL>,"), "{shown}");
    assert!(shown.contains("`m` MAP<STRING, INT NOT NULL>\n"), "{shown}");
    let file = fs::read_dir(folder.path().join("p=0")).unwrap().next().unwrap().unwrap().path();
    let content = String::from_utf8_lossy(&fs::read(file).unwrap()).into_owned();
    for part in [
        r#"{"name":"id","type":"int"}"#,
        r#"{"name":"a","type":["null","int"],"default":null},{"name":"b","type":{"type":"array","items":"int"}}"#,
        r#"["null",{"type":"map","values":"int"}]"#,
    ] {
        assert!(content.contains(part), "{content}");
    }
}

#[test]
fn a_filter_on_parquet_gives_the_rows_of_one_that_is_not_pushed() {
    let folder = tempdir().unwrap();
    let table = format!(
        "CREATE TABLE t (p INT, id INT, x DOUBLE, s STRING, m DECIMAL(9, 2), ts TIMESTAMP(3)) PARTITIONED BY (p)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet');
         CREATE TABLE timed (WATERMARK FOR ts AS ts) LIKE t;",
        folder.path().display()
    );
    let insert = "INSERT INTO t SELECT p, id, CAST(x AS DOUBLE), NULLIF(s, ''), m, TIMESTAMPADD(DAY, id, TIMESTAMP '2026-01-01 00:00:00')
         FROM (VALUES (1, 1, '1', 'a', 1.25), (1, 2, 'NaN', 'a', -3.00), (2, 3, '-0.0', '', 7.50), (3, 4, '9', 'ä', 0.00))
         AS v (p, id, x, s, m)";
    STREAMING.execute(&table, insert).unwrap().unwrap();
    for (filter, rows) in [
        ("x <> 1", 3),
        ("x > 2", 1),
        ("x = 0", 1),
        ("NOT x < 2", 2),
        ("s > 'z' OR p = 2", 2),
        ("s IS NULL", 1),
        ("m < 1 AND ts > TIMESTAMP '2026-01-03 00:00:00'", 1),
    ] {
        let query = format!("SELECT * FROM t WHERE {filter}");
        let found = BATCH.table(&table, &query).unwrap();
        same_rows(&NO_RULES.table(&table, &query).unwrap(), &found).unwrap();
        assert_eq!(found.len() - 1, rows, "{filter}");
    }
    // The rows that a stream's filter refuses still advance its watermark.
    for (way, name, is_pushed) in
        [(&STREAMING, "t", true), (&BATCH, "timed", true), (&STREAMING, "timed", false)]
    {
        let plan = way.table(&table, &format!("EXPLAIN SELECT * FROM {name} WHERE id > 2")).unwrap().concat();
        assert_eq!(plan.contains("pushed=[id > 2]"), is_pushed, "{plan}");
    }
}

#[test]
fn tasks_do_not_share_a_csv_file_whose_order_decides() {
    let folder = tempdir().unwrap();
    // The file would be cut within the rows of the second key.
    let lines = (0..4000).map(|id| format!("{},{id},{}\n", (id + 500) / 2000, "x".repeat(4200)));
    fs::write(folder.path().join("rows"), String::from_iter(lines)).unwrap();
    let table = format!(
        "CREATE TABLE t (k INT, id INT, filler STRING, arrival AS PROCTIME())
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        folder.path().display()
    );
    for (direction, sum) in [("ASC", "5000"), ("DESC", "8997")] {
        let query = format!(
            "SELECT SUM(id) FROM (SELECT id, ROW_NUMBER() OVER (PARTITION BY k ORDER BY arrival {direction}) AS n FROM t)
             WHERE n = 1"
        );
        assert_eq!(BATCH.table(&table, &query).unwrap()[1], sum, "{direction}");
    }
}

fn declared(name: &str, columns: &str, folder: &Path, options: &str) -> String {
    format!(
        "CREATE TABLE {name} ({columns}) WITH ('connector' = 'filesystem', 'path' = '{}', {options});",
        folder.display()
    )
}

/// Writes a row with the first columns and options, and queries the table `t` that has the second.
fn read_again(written: [&str; 3], read: [&str; 3]) -> Result<Vec<String>, String> {
    let folder = tempdir().unwrap();
    let [old, new] = [("w", written), ("t", read)]
        .map(|(name, [columns, options, _])| declared(name, columns, folder.path(), options));
    BATCH
        .table(&format!("{old}{new}INSERT INTO w SELECT {};", written[2]), read[2])
        .map(|rows| rows[1..].into())
}

const PARQUET: &str = "'format' = 'parquet'";
const AVRO: &str = "'format' = 'avro'";

#[test]
fn a_column_of_another_type_in_the_file_is_what_cast_makes_of_it() {
    for (stored, value, wanted) in [
        ("DOUBLE", "1.005", "DECIMAL(20, 2)"),
        ("DOUBLE", "1000000000000000.5", "DECIMAL(20, 2)"),
        ("DOUBLE", "-1234567.1", "DECIMAL(38, 18)"),
        ("FLOAT", "0.285", "DECIMAL(38, 18)"),
        ("DECIMAL(38, 18)", "123456789.123456789", "DOUBLE"),
        ("DECIMAL(38, 30)", "0.7", "DOUBLE"),
        ("TIME(3)", "01:02:03.456", "TIME(0)"),
    ] {
        let value = format!("CAST('{value}' AS {stored})");
        let query = format!("SELECT COUNT(*) FROM t WHERE v = CAST({value} AS {wanted})");
        let found =
            read_again([&format!("v {stored}"), PARQUET, &value], [&format!("v {wanted}"), PARQUET, &query]);
        assert_eq!(found.unwrap(), ["1"], "{value} as {wanted}");
    }
    let error = read_again(["v DOUBLE", PARQUET, "1e30"], ["v DECIMAL(9, 2)", PARQUET, "SELECT * FROM t"])
        .unwrap_err();
    assert!(error.contains("1.0E30 does not fit DECIMAL(9, 2)"), "{error}");
}

#[test]
fn fields_of_files_are_found_in_another_case_unless_the_table_has_both() {
    for (format, stored, declared, query, wanted) in [
        (PARQUET, "r ROW<user_id INT>", "r ROW<userId INT>", "r.userId", "1"),
        (PARQUET, "r ROW<`Ä` INT>", "r ROW<`ä` INT>", "r.`ä`", "1"),
        (PARQUET, "r ROW<id INT>", "r ROW<id INT, ID INT>", "r.ID", "NULL"),
        (AVRO, "R ROW<ID INT>", "r ROW<id INT>", "r.id", "1"),
        (AVRO, "r ROW<id INT>", "r ROW<id INT>, R ROW<id INT>", "R.id", "NULL"),
    ] {
        let found =
            read_again([stored, format, "ROW(1)"], [declared, format, &format!("SELECT {query} FROM t")]);
        assert_eq!(found.unwrap(), [wanted], "{declared}");
    }
}

#[test]
fn instants_in_parquet_are_marked_at_any_depth() {
    let (folder, now) = (tempdir().unwrap(), "TO_TIMESTAMP_LTZ(1500, 3)");
    let columns = "r ROW<n INT, a ARRAY<TIMESTAMP_LTZ(3)>>, m MAP<INT, TIMESTAMP_LTZ(3)>";
    let table = declared("t", columns, folder.path(), PARQUET);
    let script = format!("{table}INSERT INTO t SELECT ROW(1, ARRAY[{now}]), MAP[2, {now}];");
    let query = format!("SELECT COUNT(*) FROM t WHERE r.a[1] = {now} AND m[2] = {now}");
    assert_eq!(BATCH.table(&script, &query).unwrap()[1], "1");
    let file = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
    let described = BATCH.table("", &format!("DESCRIBE '{}'", file.display())).unwrap().concat();
    assert_eq!(described.matches("TIMESTAMP_LTZ(3)").count(), 2, "{described}");
}

#[test]
fn the_given_avro_schema_resolves_older_files_and_refuses_what_it_cannot_hold() {
    let with = |fields: &str| {
        format!(r#"{AVRO}, 'avro.schema' = '{{"type": "record", "name": "r", "fields": [{fields}]}}'"#)
    };
    let newer = with(
        r#"{"name": "amount", "type": "int", "aliases": ["amt"]}, {"name": "fee", "type": "int", "default": 30}"#,
    );
    let found =
        read_again(["amt INT", AVRO, "2"], ["amount INT, fee INT", &newer, "SELECT amount + fee FROM t"]);
    assert_eq!(found.unwrap(), ["32"]);
    let found = read_again(["amt INT", AVRO, "2"], ["amt INT", &newer, "SELECT amt FROM t"]);
    assert_eq!(found.unwrap(), ["2"]);
    let unlike = with(
        r#"{"name": "ID", "type": "long", "default": 7}, {"name": "late", "type": "int"},
        {"name": "r", "type": {"type": "record", "name": "inner", "fields": [{"name": "a", "type": "int"}]}}"#,
    );
    let query = "SELECT id + r.b FROM t WHERE late IS NULL AND r.a IS NULL";
    let columns = "id INT, r ROW<a INT, b INT>";
    let found = read_again(
        [columns, AVRO, "1, ROW(CAST(NULL AS INT), 2)"],
        [&format!("{columns}, late INT"), &unlike, query],
    );
    assert_eq!(found.unwrap(), ["3"]);
    let narrow = with(r#"{"name": "x", "type": "float"}"#);
    let error =
        read_again(["x DOUBLE", &narrow, "1e300"], ["x DOUBLE", AVRO, "SELECT x FROM t"]).unwrap_err();
    assert!(error.contains("is not a valid float"), "{error}");
}

#[test]
fn csv_files_are_refused_if_one_name_of_their_headers_would_be_two_columns() {
    for (headers, wanted) in [
        (["id,gross,tax", "id,net,tax,gross"], Some("\"gross\" is read")),
        (
            ["id,Netto,Steuer", "id,STEUER,NETTO"],
            Some("is read as `net` in one file, but as `tax` in another"),
        ),
        (["id,Netto,Steuer", "id,HT,TVA"], None),
        (["id,Jan,Feb", "id,Feb,Mar"], None),
        (["id,x,x", "tax,net,id"], None),
    ] {
        let folder = tempdir().unwrap();
        for (at, header) in headers.iter().enumerate() {
            let row = vec!["1"; header.split(',').count()].join(",");
            fs::write(folder.path().join(at.to_string()), format!("{header}\n{row}\n")).unwrap();
        }
        let options = "'format' = 'csv', 'csv.header' = 'true'";
        match (
            BATCH.table(
                &declared("t", "id INT, net INT, tax INT", folder.path(), options),
                "SELECT SUM(net) FROM t",
            ),
            wanted,
        ) {
            (Ok(rows), None) => assert_eq!(rows[1], "2"),
            (Err(error), Some(part)) => assert!(error.contains(part), "{error}"),
            (found, _) => panic!("{headers:?}: {found:?}"),
        }
    }
}

#[test]
fn a_null_literal_may_begin_with_the_escape_character() {
    let csv = r"'format' = 'csv', 'csv.null-literal' = '\N', 'csv.escape-character' = '\'";
    let (columns, row) =
        ("a STRING, b STRING, c STRING, d INT", r"CAST(NULL AS STRING), '\N', 'N', CAST(NULL AS INT)");
    let query = r"SELECT COUNT(*) FROM t WHERE a IS NULL AND b = '\N' AND c = 'N' AND d IS NULL";
    assert_eq!(read_again([columns, csv, row], [columns, csv, query]).unwrap(), ["1"]);
}
