//! Migrations that change rows without an event for each.

use super::{Pipeline, pair};
use crate::servers::database::Product;

/// Each case is a table's name, the statements that fill it, and its migration. In them, `@` is that name.
fn follows(product: Product, cases: &[(&str, &str, &str)]) -> Option<Pipeline> {
    let (source, target) = pair(product)?;
    cases.iter().for_each(|(name, fill, _)| source.run(&fill.replace('@', name)));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    cases.iter().for_each(|(name, ..)| pipeline.await_equal(name));
    pipeline.await_checkpoint();
    pipeline.kill();
    cases.iter().for_each(|(name, _, migration)| source.run(&migration.replace('@', name)));
    pipeline.start();
    cases.iter().for_each(|(name, ..)| pipeline.await_equal(name));
    Some(pipeline)
}

#[test]
fn partitions_and_types_of_postgres_are_followed() {
    let parted = "CREATE TABLE @ (id INT, d INT, v TEXT, PRIMARY KEY (id, d)) PARTITION BY LIST (d);
        CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1); INSERT INTO @ VALUES (1, 1, 'a')";
    let plain = "CREATE TABLE @ (id INT PRIMARY KEY); INSERT INTO @ VALUES (1)";
    let cases = [
        (
            "attached",
            parted,
            "CREATE SCHEMA stage; CREATE TABLE stage.y (LIKE @ INCLUDING ALL) PARTITION BY RANGE (id);
             CREATE TABLE stage.m PARTITION OF stage.y DEFAULT; INSERT INTO stage.y VALUES (2, 2, 'b');
             ALTER TABLE @ ATTACH PARTITION stage.y FOR VALUES IN (2)",
        ),
        (
            "paused",
            parted,
            "ALTER TABLE @_1 SET UNLOGGED; INSERT INTO @ VALUES (2, 1, 'b'); UPDATE @ SET v = 'z'; ALTER TABLE @_1 SET LOGGED",
        ),
        ("shifted", parted, "ALTER TABLE @ ALTER id TYPE INT USING id + 1000"),
        (
            "relabeled",
            plain,
            "CREATE TYPE mood AS ENUM ('x'); ALTER TABLE @ ADD w mood; UPDATE @ SET w = 'x'; ALTER TYPE mood RENAME VALUE 'x' TO 'y'",
        ),
        (
            "reshaped",
            "CREATE TYPE pair AS (a INT); CREATE TABLE @ (id INT PRIMARY KEY, v pair); INSERT INTO @ VALUES (1, ROW(1))",
            "ALTER TYPE pair ADD ATTRIBUTE b INT; INSERT INTO @ VALUES (2, ROW(1, 2)); ALTER TYPE pair DROP ATTRIBUTE b",
        ),
        (
            "harmless",
            parted,
            "CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (2) PARTITION BY RANGE (id); CREATE TABLE @_3 PARTITION OF @_2 DEFAULT;
             INSERT INTO @ VALUES (2, 2, 'b')",
        ),
        ("harmless_enum", plain, "CREATE TYPE size AS ENUM ('s'); ALTER TABLE @ ADD w size; UPDATE @ SET w = 's'"),
    ];
    let Some(pipeline) = follows(Product::Postgres, &cases) else { return };
    assert!(!pipeline.output().lines().any(|line| line.contains("harmless") && line.contains("again")));
}

#[test]
fn conversions_of_mysql_are_followed() {
    let table = |ty: &str, value: &str| {
        format!("CREATE TABLE @ (id INT PRIMARY KEY, v {ty}); INSERT INTO @ VALUES (1, {value})")
    };
    let cases = [
        ("cut", &*table("TINYTEXT CHARSET latin1", "REPEAT('é', 200)"), "SET sql_mode = ''; ALTER TABLE @ MODIFY v TINYTEXT CHARSET utf8mb4"),
        ("grown", &table("TEXT CHARSET latin1", "REPEAT('é', 40000)"), "SET sql_mode = ''; ALTER TABLE @ MODIFY v TEXT CHARSET utf8mb4"),
        ("spaces", &table("VARCHAR(200)", "CONCAT(REPEAT('é', 120), SPACE(60))"), "SET sql_mode = DEFAULT; ALTER TABLE @ MODIFY v TINYTEXT"),
        (
            "letters",
            &table("VARCHAR(9)", "'ж😀'"),
            "CREATE TABLE _@_new (id INT PRIMARY KEY, v VARCHAR(9)); INSERT INTO _@_new SELECT * FROM @;
             RENAME TABLE @ TO _@_old, _@_new TO @; SET sql_mode = ''; ALTER TABLE @ MODIFY v VARCHAR(9) CHARSET utf8mb3",
        ),
        ("counted", &table("INT", "NULL"), "SET sql_mode = DEFAULT; ALTER TABLE @ MODIFY v INT SERIAL DEFAULT VALUE"),
        ("quoted", &table("INT", "NULL"), r"SET sql_mode = 'NO_BACKSLASH_ESCAPES'; ALTER TABLE @ COMMENT 'C:\', MODIFY v INT NOT NULL"),
        ("padded", &table("CHAR(5)", "'a'"), "SET sql_mode = 'PAD_CHAR_TO_FULL_LENGTH,STRICT_ALL_TABLES'; ALTER TABLE @ MODIFY v VARCHAR(9)"),
        (
            "collated",
            "CREATE TABLE @ (id INT PRIMARY KEY, v VARCHAR(9), a INT AS (v = 'A')); INSERT INTO @ (id, v) VALUES (1, 'a')",
            "SET sql_mode = DEFAULT; ALTER TABLE @ MODIFY v VARCHAR(9) COLLATE utf8mb4_bin",
        ),
        (
            "zoned",
            "SET time_zone = '+09:00'; CREATE TABLE @ (id INT PRIMARY KEY, v TIMESTAMP NULL, d DATE AS (DATE(v)) STORED);
             INSERT INTO @ (id, v) VALUES (1, '2020-01-02 03:00'); SET time_zone = DEFAULT",
            "SET sql_mode = DEFAULT, time_zone = '+00:00'; ALTER TABLE @ MODIFY id BIGINT; SET time_zone = DEFAULT",
        ),
    ];
    follows(Product::Mysql, &cases);
}
