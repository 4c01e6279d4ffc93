//! Values that pass as their text, because no type of SQL holds them.

use super::{Pipeline, Target, pair};
use crate::servers::database::Product;

#[test]
fn long_numbers_are_compared_exactly_and_other_uses_need_a_cast() {
    for product in [Product::Postgres, Product::Mysql] {
        let Some((source, target)) = pair(product) else { return };
        source.run(
            "CREATE TABLE t (id INT PRIMARY KEY, a DECIMAL(65, 30), b DECIMAL(50, 0));
             INSERT INTO t VALUES (1, 0.99, 0), (2, 0, -1), (3, 9, 10), (4, 100, 20), (5, 0.000000000000000000000000000001, 0),
               (6, 5000000000, 1), (7, 7.5, 1), (8, NULL, 1), (9, 30, 1)",
        );
        let filter =
            "amount > 0 AND a > b AND a NOT IN (7.5, 1e9) AND a NOT BETWEEN 29 AND '30' OR a IS NULL";
        let transform =
            "transform:\n  - source-table: \\.*.t\n    projection: id, a AS amount, CAST(b AS INT) AS n";
        let mut pipeline = Pipeline::new(&source, &target, &format!("{transform}\n    filter: {filter}"));
        pipeline.start();
        pipeline.await_rows("t", "id, n", &["1|0", "4|20", "5|0", "6|1", "8|1"]);
        pipeline.edit("CAST(b AS INT)", "GREATEST(a, b)");
        let refused = pipeline.flott(&["run", "--plan", "p.yaml"]);
        assert!(format!("{refused:?}").contains("CAST(a AS DECIMAL(38, 10))"), "{refused:?}");
    }
}

#[test]
fn a_column_that_returns_with_another_type_keeps_its_values() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, a money, b numeric, c varchar(2)); INSERT INTO t VALUES (1, 1, 1, 'a')");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("ALTER TABLE t DROP a, DROP b, DROP c");
    pipeline.wait_for("dropped 'a'");
    source.run("ALTER TABLE t ADD a numeric, ADD b text, ADD c varchar(9); INSERT INTO t VALUES (2, 1.23456, '007', 'longer')");
    pipeline.await_equal("t");
}

#[test]
fn a_new_job_widens_its_old_target_and_warns_of_a_foreign_one() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE t (id BINARY(4) PRIMARY KEY, a TIME, b DOUBLE(7, 2)); INSERT INTO t VALUES ('abcd', '10:00', 1)");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.await_equal("t");
    pipeline.kill();
    std::fs::remove_dir_all(pipeline.folder.path().join("state")).unwrap();
    source.run(
        "ALTER TABLE t MODIFY id VARBINARY(4), MODIFY a TIME(3), MODIFY b DOUBLE; INSERT INTO t VALUES ('a', '10:00:00.7', 1.2345);
         CREATE TABLE u (id INT PRIMARY KEY, a TIME(3))",
    );
    target.database().run("CREATE TABLE u (id INT PRIMARY KEY, a TIME)");
    pipeline.start();
    pipeline.await_equal("t");
    pipeline.wait_for("'a' as time cannot hold all of time(3)");
}

#[test]
fn a_widening_that_changes_the_text_of_a_key_leaves_no_stale_row() {
    let Some((source, target)) = Product::Mysql.database().zip(Product::Postgres.database()) else { return };
    source.run(
        "CREATE TABLE t (id TIME PRIMARY KEY); INSERT INTO t VALUES ('10:00'), ('11:00');
         CREATE TABLE u (id INT PRIMARY KEY, a DECIMAL(5, 1), b CHAR(9) AS (CONCAT('$', a)) STORED); INSERT INTO u (id, a) VALUES (1, 1.5)",
    );
    let mut pipeline = Pipeline::new(&source, &Target::Jdbc(target), "");
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    source.run("ALTER TABLE t MODIFY id TIME(3); DELETE FROM t WHERE id = '11:00'; ALTER TABLE u MODIFY a DECIMAL(8, 3)");
    pipeline.await_equal("t");
    pipeline.await_equal("u");
}

#[test]
fn decimals_in_json_keep_their_digits_within_mysql() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    let document = r#"JSON_OBJECT('it''s "é"', JSON_ARRAY(19.90, 1e-20, 0.1e0, JSON_OBJECT('', -123456789012345678.91)), 'b', 100000000000000000000)"#;
    source.run(&format!("CREATE TABLE t (id INT PRIMARY KEY, j JSON); INSERT INTO t VALUES (1, {document}), (2, CAST(2.50 AS JSON))"));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.await_equal("t");
    source.run(&format!("UPDATE t SET j = {document}"));
    pipeline.await_equal("t");
}

#[test]
fn a_renamed_label_within_a_range_is_followed() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run(
        "CREATE TYPE mood AS ENUM ('a', 'b'); CREATE TYPE moods AS RANGE (subtype = mood);
         CREATE TABLE t (id INT PRIMARY KEY, r moods); INSERT INTO t VALUES (1, '[a,b]')",
    );
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("ALTER TYPE mood RENAME VALUE 'a' TO 'z'");
    pipeline.await_equal("t");
}

#[test]
fn by_default_a_migrated_column_keeps_a_type_or_says_why_not() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run(
        r"CREATE TABLE t (id INT PRIMARY KEY, a date, b timestamp, c json, d numeric(9, 2), e text, f text, g varchar(2)[]);
          INSERT INTO t VALUES (1, '2020-01-02', '2020-01-02 03:04', '[1]', 1.5, 'a\b', '7', '{x}')",
    );
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run(
        r"ALTER TABLE t ALTER a TYPE timestamp, ALTER b TYPE timestamptz, ALTER c TYPE jsonb, ALTER d TYPE numeric,
            ALTER e TYPE bytea USING convert_to(e, 'UTF8'), ALTER f TYPE int USING f::int, ALTER g TYPE text[];
          INSERT INTO t (id, d, e) VALUES (2, 0.12345, '\xff00fe')",
    );
    pipeline.await_rows("t", "encode(e, 'hex')", &["615c62", "ff00fe"]);
    pipeline.await_equal("t");
    pipeline.await_rows(
        "t",
        "pg_typeof(a), pg_typeof(b), pg_typeof(c), pg_typeof(d), pg_typeof(f)",
        &["timestamp without time zone|timestamp with time zone|jsonb|numeric|text"; 2],
    );
    pipeline.await_rows("t", "g[1]", &["x", "NULL"]);
    pipeline.wait_for("'f' is text, to hold both its old values and those of integer");
    pipeline.kill();
    target.database().run(&format!("ALTER TABLE {}.t DROP f", target.name()));
    pipeline.start();
    pipeline.await_rows("t", "id, f + 1", &["1|8", "2|NULL"]);
}

#[test]
fn text_that_becomes_a_blob_keeps_all_bytes() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, a TEXT, b TIMESTAMP NULL); INSERT INTO t VALUES (1, 'é', '2020-01-02')");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run(
        "ALTER TABLE t MODIFY a BLOB, MODIFY b DATETIME; INSERT INTO t VALUES (2, x'ff00fe', '2040-01-02')",
    );
    pipeline.await_rows(
        "t",
        "HEX(a), b + INTERVAL 1 DAY",
        &["C3A9|2020-01-03 00:00:00", "FF00FE|2040-01-03 00:00:00"],
    );
}

#[test]
fn a_numeric_key_may_have_other_zeros_in_the_target() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run(
        "CREATE TABLE t (id numeric PRIMARY KEY); INSERT INTO t VALUES (10), (2.5), (3.25);
         CREATE TABLE u (id INT PRIMARY KEY); INSERT INTO u VALUES (0), (10)",
    );
    let name = target.name();
    target.database().run(&format!(
        "CREATE SCHEMA IF NOT EXISTS {name}; CREATE TABLE {name}.u (id numeric(50, 2) PRIMARY KEY)"
    ));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 2 following");
    // Only a sweep removes this row.
    target.database().run(&format!("INSERT INTO {name}.t VALUES (7); INSERT INTO {name}.u VALUES (7)"));
    source.run("ALTER TABLE t ALTER id TYPE numeric(10, 2)");
    pipeline.flott(&["resync", "state", "u"]).succeeded();
    pipeline.await_rows("t", "id::float8", &["10", "2.5", "3.25"]);
    pipeline.await_rows("u", "id", &["0.00", "10.00"]);
    pipeline.flott(&["verify", "--wait", "0s", "p.yaml"]).succeeded();
}

#[test]
fn kept_rows_are_never_converted_by_a_guess() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE t (id timestamp PRIMARY KEY, a timestamp, b bytea); INSERT INTO t VALUES ('2020-01-01', '2020-01-02', 'kept')");
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("TRUNCATE t");
    pipeline.wait_for("flott resync");
    source
        .run("ALTER TABLE t ALTER a TYPE timestamptz, ALTER b TYPE varchar(4) USING convert_from(b, 'UTF8')");
    pipeline.wait_for("'b' is bytea");
    pipeline.await_rows("t", "a, encode(b, 'escape')", &["2020-01-02 00:00:00|kept"]);
    source.run("ALTER TABLE t ALTER id TYPE timestamptz");
    pipeline.wait_for("cannot convert their 'id'");
}

#[test]
fn a_key_that_would_be_padded_is_refused() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE t (id VARCHAR(9) PRIMARY KEY); INSERT INTO t VALUES ('a')");
    target.database().run("CREATE TABLE t (id BINARY(9) PRIMARY KEY)");
    let output = Pipeline::new(&source, &target, "").flott(&["run", "--plan", "p.yaml"]);
    assert!(format!("{output:?}").contains("would round or pad"), "{output:?}");
}

#[test]
fn a_key_that_the_target_would_alter_stops_the_job_until_that_is_mended() {
    for (product, own, narrow, keys, mend) in [
        (Product::Mysql, "VARBINARY(4)", "BINARY(4)", ["'abcd'", "'a'"], "MODIFY id VARBINARY(4)"),
        (Product::Postgres, "numeric", "numeric(50, 2)", ["1.23", "1.234"], "ALTER id TYPE numeric"),
    ] {
        let Some((source, target)) = pair(product) else { return };
        let table = format!("{}.t", target.name());
        source.run(&format!(
            "CREATE TABLE t (id {own} PRIMARY KEY, n INT); INSERT INTO t VALUES ({}, 1)",
            keys[0]
        ));
        target.database().run(&format!(
            "CREATE SCHEMA IF NOT EXISTS {}; CREATE TABLE {table} (id {narrow} PRIMARY KEY, n INT)",
            target.name()
        ));
        let mut pipeline = Pipeline::new(&source, &target, "");
        pipeline.start();
        pipeline.await_rows("t", "n", &[1]);
        source.run(&format!("INSERT INTO t VALUES ({}, 2)", keys[1]));
        pipeline.wait_for("would round or pad");
        assert_eq!(target.database().rows(&format!("SELECT n FROM {table}")), ["1"]);
        target.database().run(&format!("ALTER TABLE {table} {mend}"));
        pipeline.start();
        pipeline.await_equal("t");
    }
}

#[test]
fn an_empty_target_of_the_user_says_that_it_loses_its_zone() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, a timestamp); INSERT INTO t VALUES (1, '2020-01-02')");
    target.database().run(&format!(
        "CREATE SCHEMA IF NOT EXISTS {0}; CREATE TABLE {0}.t (id INT PRIMARY KEY, a timestamptz)",
        target.name()
    ));
    let output = Pipeline::new(&source, &target, "").flott(&["run", "--plan", "p.yaml"]);
    assert!(format!("{output:?}").contains("without time zone as in its source"), "{output:?}");
}

#[test]
fn a_key_that_is_spelled_anew_stops_before_it_doubles_rows() {
    let Some((source, target)) = Product::Postgres.database().zip(Product::Mysql.database()) else { return };
    source.run("CREATE TABLE t (id numeric PRIMARY KEY); INSERT INTO t VALUES (1)");
    let mut pipeline = Pipeline::new(&source, &Target::Jdbc(target), "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("TRUNCATE t; INSERT INTO t VALUES (2)");
    pipeline.await_rows("t", "id", &[1, 2]);
    source.run("ALTER TABLE t ALTER id TYPE numeric(50, 2)");
    pipeline.wait_for("cannot convert their 'id'");
    pipeline.target.database().run("RENAME TABLE t TO former");
    pipeline.start();
    pipeline.await_rows("t", "id", &["2.00"]);
    pipeline.await_rows("former", "id", &[1, 2]);
}

#[test]
fn the_times_in_a_foreign_target_keep_their_zone() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, a timestamp); INSERT INTO t VALUES (1, '2020-01-02')");
    target.database().run(&format!(
        "CREATE SCHEMA IF NOT EXISTS {0}; CREATE TABLE {0}.t (id INT PRIMARY KEY, a timestamptz);
         INSERT INTO {0}.t VALUES (2, '2020-01-02 09:00+09')",
        target.name()
    ));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("'a' is text");
    pipeline.await_rows("t", "id, a::timestamptz = '2020-01-02 00:00+00' OR id = 1", &["1|t", "2|t"]);
}
