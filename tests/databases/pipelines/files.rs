//! What a file asks for: plans, names, routes, transforms and types.

use super::{Pipeline, Target, pair};
use crate::servers::database::{Database, Product};
use crate::servers::sql::Script;
use crate::servers::{clickhouse, kafka};

#[test]
fn a_plan_names_what_is_lost_or_missing_and_changes_nothing() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    let user = format!("{}_reader", source.name);
    source.run(&format!(
        "CREATE TABLE t (id INT PRIMARY KEY, price NUMERIC(10, 2)); CREATE TABLE keyless (n INT);
         CREATE ROLE {user} LOGIN PASSWORD '{}'; GRANT SELECT ON ALL TABLES IN SCHEMA public TO {user}",
        source.password
    ));
    let plan = Pipeline::new(&source, &target, "").flott(&["run", "--plan", "p.yaml"]).succeeded();
    assert!(
        plan.contains("CREATE TABLE")
            && plan.contains("numeric(10,2)")
            && plan.contains("'public.keyless' is not copied"),
        "{plan}"
    );
    let ended = Pipeline::new(&source.as_user(&user, &source.password), &target, "")
        .flott(&["run", "--plan", "p.yaml"]);
    assert!(ended.code == Some(1) && ended.stdout.contains("REPLICATION"), "{ended:?}");
    assert_eq!(target.rows("t", "id"), None);
    assert_eq!(source.value("SELECT count(*) FROM pg_publication"), "0");
    let ended = Pipeline::new(&source, &target, "pipeline:\n  paralelism: 2").flott(&["run", "p.yaml"]);
    assert!(ended.stderr.contains("p.yaml:18:3") && ended.stderr.contains("parallelism"), "{ended:?}");
}

#[test]
fn names_stay_names_and_two_that_collide_are_refused() {
    let Some((source, target)) = pair(Product::Postgres) else { return };
    let (table, columns) = (r#""Or""der.s 订单; --""#, r#""I d", "名'称", "a.b`""#);
    source.run(&format!(
        r#"CREATE TABLE {table} ("I d" INT PRIMARY KEY, "名'称" TEXT, "a.b`" INT); INSERT INTO {table} VALUES (1, 'x''); --', 2)"#
    ));
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.await_rows(table, columns, &["1|x'); --|2"]);
    source
        .run(&format!(r#"ALTER TABLE {table} ADD "N""ew" INT; INSERT INTO {table} VALUES (2, '木', 3, 4)"#));
    pipeline.await_rows(table, r#""I d", "N""ew""#, &["1|NULL", "2|4"]);
    drop(pipeline);

    let Some(target) = Product::Mysql.database().map(Target::Jdbc) else { return };
    source.run(r#"CREATE TABLE cases (id INT PRIMARY KEY, "Name" TEXT, name TEXT)"#);
    let ended = Pipeline::new(&source, &target, "").flott(&["run", "p.yaml"]);
    assert!(ended.code != Some(0) && ended.stderr.contains("'Name'"), "{ended:?}");
}

#[test]
fn shards_merge_through_a_transform() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run(
        "CREATE TABLE o_shard1 (id INT PRIMARY KEY, n INT, s TEXT); CREATE TABLE o_shard2 (id INT PRIMARY KEY, n BIGINT, s TEXT);
         INSERT INTO o_shard1 VALUES (1, 10, 'a'), (2, 0, 'b'); INSERT INTO o_shard2 VALUES (1, 5000000000, 'c')",
    );
    let transform = format!(
        "transform:\n  - source-table: {}.o_\\.*\n    projection: id, n, UPPER(s) AS loud\n    filter: n > 0\npipeline:\n  route-mode: first_match",
        source.name
    );
    let mut pipeline = Pipeline::new(&source, &target, &transform);
    pipeline.start();
    pipeline.await_rows("o", "id, n, loud", &["1|10|A", "1|5000000000|C"]);
    source.run(
        "UPDATE o_shard1 SET n = 10 - n; CREATE TABLE o_shard3 LIKE o_shard1; INSERT INTO o_shard3 VALUES (1, 3, 'd');
         UPDATE o_shard2 SET s = 'e'",
    );
    pipeline.await_rows("o", "id, n, loud", &["2|10|B", "1|5000000000|E", "1|3|D"]);
    pipeline.flott(&["verify", "p.yaml"]).succeeded();
}

/// The second row comes by the log, and the first by the snapshot.
fn copy_types(product: Product, target: &Target, columns: &[(&str, &str)]) -> Option<Pipeline> {
    let source = product.database()?;
    let declared = String::from_iter(columns.iter().enumerate().map(|(at, (ty, _))| format!(", c{at} {ty}")));
    let insert = |id| {
        format!(
            "INSERT INTO t VALUES ({id}{})",
            String::from_iter(columns.iter().map(|(_, value)| format!(", {value}")))
        )
    };
    source.run(&format!("CREATE TABLE t (id INT PRIMARY KEY{declared}); {}", insert(1)));
    let mut pipeline = Pipeline::new(&source, target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run(&format!("{}; INSERT INTO t (id) VALUES (3)", insert(2)));
    pipeline.await_rows("t", "id", &[1, 2, 3]);
    pipeline.flott(&["verify", "--wait", "0 s", "p.yaml"]).succeeded();
    Some(pipeline)
}

const POSTGRES_TYPES: &[(&str, &str)] = &[
    ("smallint", "-32768"),
    ("bigint", "9223372036854775807"),
    ("numeric(20, 4)", "-1234567890123456.0001"),
    ("numeric", "1e40 + 0.5"),
    ("real", "0.1"),
    ("float8", "1e-300"),
    ("boolean", "true"),
    ("char(4)", "'ab'"),
    ("varchar(5)", "'😀é'"),
    ("text", "repeat(md5('x'), 500)"),
    ("bytea", "'\\x00ff'"),
    ("date", "'2024-02-29'"),
    ("time", "'23:59:59.999999'"),
    ("timestamp", "'1969-12-31 23:59:59.999999'"),
    ("timestamptz", "'2024-10-27 02:30:00+02'"),
    ("interval", "'1 year 2 days 3 seconds'"),
    ("uuid", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'"),
    ("jsonb", r#"'{"a": [1, null]}'"#),
    ("int[]", "'{1,NULL,3}'"),
    ("inet", "'10.0.0.1/8'"),
];

const MYSQL_TYPES: &[(&str, &str)] = &[
    ("TINYINT(1)", "7"),
    ("INT UNSIGNED", "4294967295"),
    ("BIGINT UNSIGNED", "18446744073709551615"),
    ("DECIMAL(30, 10)", "-12345678901234567890.0000000001"),
    ("FLOAT", "0.1"),
    ("DOUBLE", "1e-300"),
    ("CHAR(4)", "'ab'"),
    ("MEDIUMTEXT", "REPEAT('😀', 30000)"),
    ("VARBINARY(9)", "x'00ff'"),
    ("DATE", "'2024-02-29'"),
    ("TIME(6)", "'23:59:59.999999'"),
    ("DATETIME(6)", "'1969-12-31 23:59:59.999999'"),
    ("TIMESTAMP(3) NULL", "'2024-10-27 02:30:00.123'"),
    ("YEAR", "2024"),
    ("ENUM('a', 'b')", "'b'"),
    ("SET('a', 'b')", "'a,b'"),
    ("JSON", r#"'{"a": [1, null]}'"#),
];

#[test]
fn values_of_each_type_arrive_unchanged() {
    for (product, columns) in [(Product::Postgres, POSTGRES_TYPES), (Product::Mysql, MYSQL_TYPES)] {
        for other in [Product::Postgres, Product::Mysql] {
            let Some(target) = other.database().map(Target::Jdbc) else { return };
            let Some(mut pipeline) = copy_types(product, &target, columns) else { return };
            if other == product {
                pipeline.await_equal("t");
            }
        }
    }
}

#[test]
fn values_of_each_type_arrive_in_clickhouse() {
    for (product, columns) in [(Product::Postgres, POSTGRES_TYPES), (Product::Mysql, MYSQL_TYPES)] {
        let Some(target) = clickhouse::recent().map(Target::ClickHouse) else { return };
        copy_types(product, &target, columns);
    }
}

#[test]
fn the_copy_of_another_table_is_refused() {
    let (Some((one, target)), Some(other)) = (pair(Product::Mysql), Product::Mysql.database()) else {
        return;
    };
    let started = |source: &Database, id| {
        source.run(&format!("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES ({id})"));
        let mut pipeline = Pipeline::new(source, &target, "");
        pipeline.start();
        pipeline
    };
    let mut first = started(&one, 1);
    first.await_equal("t");
    started(&other, 2).wait_for("is the copy of another table");
    first.await_equal("t");
}

#[test]
fn a_cascade_that_the_log_lacks_is_refused() {
    let Some((source, target)) = pair(Product::Mariadb) else { return };
    source.run("CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE)");
    let ended = Pipeline::new(&source, &target, "").flott(&["run", "p.yaml"]);
    assert!(
        ended.code != Some(0) && ended.stderr.contains(".b' is not copied: a foreign key of it cascades"),
        "{ended:?}"
    );
}

#[test]
fn nan_and_infinity_pass_within_postgres_and_stop_the_job_elsewhere() {
    let (Some((_, target)), Some(other)) = (pair(Product::Postgres), Product::Mysql.database()) else {
        return;
    };
    let Some(mut pipeline) =
        copy_types(Product::Postgres, &target, &[("numeric(10, 2)", "'NaN'"), ("timestamptz", "'infinity'")])
    else {
        return;
    };
    pipeline.await_equal("t");
    let source = pipeline.source.clone();
    drop(pipeline);
    let mut pipeline = Pipeline::new(&source, &Target::Jdbc(other), "");
    pipeline.start();
    pipeline.wait_for("leave its column out with a projection");
}

#[test]
fn zero_dates_pass_within_mysql_and_stop_the_job_elsewhere() {
    let (Some((source, target)), Some(other)) = (pair(Product::Mysql), Product::Postgres.database()) else {
        return;
    };
    let insert = |id| {
        source.run(&format!(
            "SET sql_mode = 'ALLOW_INVALID_DATES'; INSERT INTO t VALUES ({id}, '2021-02-30', 0, 0)"
        ));
    };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, d DATE, m DATETIME(3), s TIMESTAMP NULL)");
    insert(1);
    let mut pipeline = Pipeline::new(&source, &target, "");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    insert(2);
    pipeline.await_equal("t");
    target.database().run("UPDATE t SET d = NULL, m = NULL, s = NULL WHERE id = 2");
    let ended = pipeline.flott(&["verify", "--wait", "0 s", "p.yaml"]);
    assert!(ended.stdout.contains(r#"{"id":2} differs in 'd', 'm', 's'"#), "{ended:?}");

    let mut pipeline = Pipeline::new(&source, &Target::Jdbc(other), "");
    pipeline.start();
    pipeline.wait_for("CONVERT_TO_NULL");
    pipeline.edit("source:\n", "source:\n  jdbc.properties.zeroDateTimeBehavior: CONVERT_TO_NULL\n");
    pipeline.start();
    pipeline.await_rows("t", "id, d, m, s", &["1|NULL|NULL|NULL", "2|NULL|NULL|NULL"]);
}

#[test]
fn a_row_that_moves_between_shards_stays() {
    for product in [Product::Postgres, Product::Mysql] {
        let Some((source, target)) = pair(product) else { return };
        source.run(
            "CREATE TABLE o_1 (id INT PRIMARY KEY, n INT); CREATE TABLE o_2 (id BIGINT PRIMARY KEY, n INT);
             INSERT INTO o_1 VALUES (1, 1), (2, 2), (3, 3), (4, 4)",
        );
        let more = "transform:\n  - source-table: \\.*.o_\\.*\n    primary-keys: id\n\
                    pipeline:\n  route-mode: first_match\n  schema.change.behavior: evolve";
        let mut pipeline = Pipeline::new(&source, &target, more);
        pipeline.start();
        pipeline.wait_for("tables: 2 following");
        source.run("INSERT INTO o_2 VALUES (1, 10), (2, 20), (3, 30)");
        pipeline.await_rows("o", "id, n", &["1|10", "2|20", "3|30", "4|4"]);
        source.run("DELETE FROM o_1 WHERE id IN (1, 4); DELETE FROM o_2 WHERE id = 2");
        pipeline.await_rows("o", "id, n", &["1|10", "2|2", "3|30"]);
        source.run("TRUNCATE o_2");
        pipeline.await_rows("o", "id, n", &["2|2", "3|3"]);
    }
}

#[test]
fn a_pattern_that_matches_no_table_is_named() {
    let Some((source, target)) = pair(Product::Mysql) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY)");
    let pipeline = Pipeline::new(&source, &target, "");
    pipeline.edit("tables: ", "tables: shop.odrers_\\.*, ");
    let plan = pipeline.flott(&["run", "--plan", "p.yaml"]).succeeded();
    assert!(plan.contains("no table matches 'shop.odrers_\\.*'"), "{plan}");
}

#[test]
fn sql_reads_the_table_back_from_canal_json() {
    let (Some(source), Some(broker)) = (Product::Mysql.database(), kafka::broker()) else { return };
    source.run("CREATE TABLE t (id INT PRIMARY KEY, s TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b')");
    let topic = broker.topic("canal", 1);
    let mut pipeline = Pipeline::new(&source, &Target::Kafka(broker, topic.clone()), "");
    pipeline.edit("sink:\n", "sink:\n  value.format: canal-json\n");
    pipeline.start();
    pipeline.wait_for("tables: 1 following");
    source.run("UPDATE t SET s = NULL WHERE id = 1; DELETE FROM t WHERE id = 2");
    let mut script = Script::start(&format!(
        "CREATE TABLE t (id INT, s STRING) WITH ('connector' = 'kafka', 'properties.bootstrap.servers' = '{}', 'topic' = '{}',
           'scan.startup.mode' = 'earliest-offset', 'format' = 'canal-json');
         CREATE TABLE o (id INT, s STRING) WITH ('connector' = 'print'); INSERT INTO o SELECT * FROM t;",
        broker.address, topic
    ));
    let mut lines = script.wait_for_lines(5);
    lines.sort();
    assert_eq!(lines, ["+I[1, a]", "+I[2, b]", "+U[1, null]", "-D[2, b]", "-U[1, a]"]);
}
