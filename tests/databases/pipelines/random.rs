//! Random DML and DDL on many tables, with kills and changes of the parallelism. Each sink ends equal.
//!
//! `FLOTT_TEST_PIPELINE=SEED,TABLES,KILLS` repeats a run, or chooses its size.

use std::time::Duration;

use super::{Pipeline, Target, schema};
use crate::chaos_support::runs::Random;
use crate::servers::database::{Database, Product};
use crate::servers::{clickhouse, iceberg, kafka, search};

const STEPS_PER_KILL: u64 = 40;

/// `@T` is the table, `@K` a random key, and `@N` the number of the step.
const WRITES: &[&str] = &[
    "INSERT INTO @T (id, n, s) VALUES (100 + @N, @K * 9, 'é@K')",
    "UPDATE @T SET n = n + @N, s = 'step @N' WHERE id = @K",
    "UPDATE @T SET s = NULL WHERE id > @K",
    "UPDATE @T SET spare = @N WHERE id < @K",
    "UPDATE @T SET id = 100000 + @N WHERE id = @K",
    "DELETE FROM @T WHERE id = @K",
    "BEGIN; DELETE FROM @T WHERE id = @K; INSERT INTO @T (id, n) VALUES (@K, -@N); COMMIT",
    "BEGIN; DELETE FROM @T; ROLLBACK",
];

const MIGRATIONS: &[&str] = &[
    "ALTER TABLE @T ADD c@N INT",
    "ALTER TABLE @T ADD d@N VARCHAR(9) DEFAULT 'new'",
    "ALTER TABLE @T ADD e@N INT; UPDATE @T SET e@N = id WHERE id < @K",
    "ALTER TABLE @T DROP spare",
    "ALTER TABLE @T ADD spare INT",
    "ALTER TABLE @T DROP spare; ALTER TABLE @T ADD spare INT",
    "ALTER TABLE @T RENAME COLUMN spare TO other@N",
    "ALTER TABLE @T ALTER n SET DEFAULT @N",
    "CREATE INDEX i@N ON @T (n)",
    "CREATE TABLE new@N (id INT PRIMARY KEY, n INT, s TEXT); INSERT INTO new@N SELECT id, id, s FROM @T",
];

const POSTGRES: &[&str] = &[
    "ALTER TABLE @T ALTER n TYPE bigint",
    "ALTER TABLE @T ALTER s TYPE text",
    "ALTER TABLE @T ALTER n TYPE bigint USING n % 1000 * 3",
    "ALTER TABLE @T ALTER s TYPE text USING upper(s)",
    "ALTER TABLE @T ADD r@N INT DEFAULT random() * 1000",
    "VACUUM FULL @T",
    "BEGIN; CREATE TABLE _@T_new (LIKE @T INCLUDING ALL); INSERT INTO _@T_new SELECT * FROM @T WHERE id <> @K;
     DROP TABLE @T; ALTER TABLE _@T_new RENAME TO @T; COMMIT",
];

const MYSQL: &[&str] = &[
    "ALTER TABLE @T MODIFY n BIGINT",
    "ALTER TABLE @T MODIFY s VARCHAR(300) FIRST",
    "SET sql_mode = ''; ALTER TABLE @T MODIFY s VARCHAR(2); ALTER TABLE @T MODIFY s VARCHAR(300)",
    "OPTIMIZE TABLE @T",
    "CREATE TABLE _@T_gho LIKE @T; ALTER TABLE _@T_gho ADD g@N INT DEFAULT 3; REPLACE INTO _@T_gho (id, n, s) SELECT id, n, s FROM @T;
     RENAME TABLE @T TO _@T_del, _@T_gho TO @T; DROP TABLE _@T_del",
];

/// Only `evolve` follows them.
const DESTRUCTIVE: &[&str] = &["TRUNCATE @T; INSERT INTO @T (id, n) VALUES (@K, @N)"];

fn run(source: &Database, target: &Target, seed: u64) {
    let given = std::env::var("FLOTT_TEST_PIPELINE")
        .map(|text| Vec::from_iter(text.split(',').map(|part| part.parse().unwrap())));
    let usual = if flott_testing::is_long() { vec![seed, 200, 100] } else { vec![seed, 4, 3] };
    let [seed, tables, kills] = given.unwrap_or(usual)[..] else {
        panic!("FLOTT_TEST_PIPELINE has three numbers")
    };
    let (mut random, evolves) = (Random(seed), seed % 2 == 0);
    let rows = Vec::from_iter((0..40).map(|id| format!("({id}, {id}, {}, 'é{id}')", id * 9))).join(", ");
    let create = |at| {
        format!(
            "CREATE TABLE t{at} (id INT PRIMARY KEY, spare INT, n INT, s VARCHAR(20)); INSERT INTO t{at} VALUES {rows};"
        )
    };
    source.run(&String::from_iter((0..tables).map(create)));
    let own = if source.product == Product::Postgres { POSTGRES } else { MYSQL };
    let migrations = [MIGRATIONS, own, if evolves { DESTRUCTIVE } else { &[] }].concat();
    let settings = |readers| {
        format!(
            "pipeline:\n  parallelism: {readers}\n{}",
            if evolves { "  schema.change.behavior: evolve" } else { "" }
        )
    };
    let (mut pipeline, mut session, mut done) =
        (Pipeline::new(source, target, &settings(1)), source.session(), [0, 0]);
    pipeline.start();
    pipeline.await_equal("t0");
    for step in 0..(kills + 1) * STEPS_PER_KILL {
        let is_migration = random.below(6) == 0;
        let statements =
            random.one_of(if is_migration { &migrations } else { WRITES }).replace("@N", &step.to_string());
        let statements = statements
            .replace("@T", &format!("t{}", random.below(tables)))
            .replace("@K", &random.below(40).to_string());
        // Some do not fit the table as it is by now.
        match session.try_rows(&statements) {
            Ok(_) => done[usize::from(is_migration)] += 1,
            Err(_) => session = source.session(),
        }
        println!("{statements};");
        std::thread::sleep(Duration::from_millis(random.below(80)));
        if step % STEPS_PER_KILL == STEPS_PER_KILL / 2 && step < kills * STEPS_PER_KILL {
            assert_eq!(pipeline.process.as_mut().unwrap().0.try_wait().unwrap(), None, "the job has ended");
            pipeline.kill();
            pipeline.write(&settings(1 + random.below(8)));
            println!("-- killed");
        } else if pipeline.process.is_none() && random.below(3) == 0 {
            pipeline.start();
        }
    }
    if pipeline.process.is_none() {
        pipeline.start();
    }
    let all = source.rows(&format!(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = '{}'",
        schema(source)
    ));
    all.iter().filter(|table| !table.starts_with('_')).for_each(|table| pipeline.await_equal(table));
    if !matches!(target, Target::Kafka(..)) {
        pipeline.flott(&["verify", "p.yaml"]).succeeded();
    }
    drop(pipeline);
    println!(
        "seed {seed}: {} tables are equal after {} writes, {} migrations and {kills} kills",
        all.len(),
        done[0],
        done[1]
    );
}

#[test]
fn postgres_to_postgres() {
    for seed in [0, 1] {
        let Some((source, target)) = super::pair(Product::Postgres) else { return };
        run(&source, &target, seed);
    }
}

#[test]
fn mysql_to_mysql() {
    for seed in [2, 3] {
        let Some((source, target)) = super::pair(Product::Mysql) else { return };
        run(&source, &target, seed);
    }
}

#[test]
fn mariadb_to_postgres() {
    let Some((source, target)) = Product::Mariadb.database().zip(Product::Postgres.database()) else {
        return;
    };
    run(&source, &Target::Jdbc(target), 4);
}

#[test]
fn postgres_to_clickhouse() {
    let Some((source, target)) = Product::Postgres.database().zip(clickhouse::recent()) else { return };
    run(&source, &Target::ClickHouse(target), 6);
}

#[test]
fn postgres_to_search() {
    let Some((source, target)) = Product::Postgres.database().zip(search::index()) else { return };
    run(&source, &Target::Search(target), 8);
}

#[test]
fn postgres_to_iceberg() {
    let Some((source, server)) = Product::Postgres.database().zip(iceberg::shared()) else { return };
    run(&source, &Target::Iceberg(server, server.fresh_name()), 10);
}

#[test]
fn postgres_to_kafka() {
    let Some((source, broker)) = Product::Postgres.database().zip(kafka::broker()) else { return };
    run(&source, &Target::Kafka(broker, broker.topic("copy", 1)), 12);
}
