//! What a client packs, an executor builds.

use std::fs;

use sqllogictest::{DefaultColumnType, Record, StatementExpect};

use super::*;
use crate::session::on_large_stack;
use crate::statement::operators;

const FOLDER: &str = "tests/slt";
const TABLES: &str = "CREATE TABLE t (a BIGINT, b STRING) WITH ('connector' = 'datagen');
    CREATE TABLE o (a BIGINT, n BIGINT) WITH ('connector' = 'blackhole');";

struct Shipped {
    text: String,
    explained: String,
}

/// Ships a statement, and compares the job of the client with that of an executor.
fn shipped(session: &Session, sql: &str) -> Result<Shipped> {
    let command = session.parse("job", sql)?.remove(0);
    let (mut settings, resolver) = (session.settings.resolve()?, &Resolver::new(&session.catalogs));
    let statement = Statement { action: &command.action, text: sql, resolver };
    let plan = statement.plan(&settings.planner)?;
    pack(&statement, &plan, &session.catalogs.current, &mut settings)?;
    let bytes_max = if sql.len() < VARIABLE_BYTES { VARIABLE_BYTES } else { MAX_BYTES + VARIABLE_BYTES };
    assert!(serde_json::to_string(&settings.engine.flattened())?.len() <= bytes_max);
    let text = settings.engine.text(SQL_KEY).unwrap().to_owned();
    let (built, name, _) = open(&text).unwrap();
    let graph = |plan| operators(plan, &settings, RemoteSink).unwrap().compile("job").unwrap().graph;
    assert_eq!(name, statement.name(&session.catalogs.current));
    assert_eq!(built.explain(), plan.explain(), "{sql}");
    assert_eq!(graph(&built), graph(&plan), "{sql}");
    Ok(Shipped { text, explained: plan.explain() })
}

fn after(setup: &str, sql: &str) -> Result<Shipped> {
    let mut session = Session::new();
    session.execute(setup).unwrap();
    on_large_stack(move || shipped(&session, sql))
}

#[test]
fn every_recorded_query_reaches_executors_as_it_was_planned() {
    let read = |path: &str| {
        fs::read_to_string(path)
            .unwrap()
            .replace("${DATA}", &format!("file://{}/{FOLDER}/data", flott_testing::crate_folder()))
    };
    let files = [FOLDER.into(), format!("{FOLDER}/duckdb")]
        .into_iter()
        .flat_map(|folder| fs::read_dir(folder).unwrap());
    let mut plans = 0;
    for path in
        files.map(|file| file.unwrap().path().display().to_string()).filter(|path| path.ends_with(".slt"))
    {
        let mut session = Session::new();
        session.execute(&read(&format!("{FOLDER}/tables.sql"))).unwrap();
        let records = sqllogictest::parse::<DefaultColumnType>(&read(&path)).unwrap();
        let check = |record| {
            match record {
                Record::Statement { sql, expected: StatementExpect::Ok, .. } => _ = session.execute(&sql)?,
                Record::Query { sql, .. } => {
                    let mut planned = 0;
                    for mode in ["batch", "streaming"] {
                        session.settings.set("execution.runtime-mode", mode)?;
                        planned += usize::from(shipped(&session, &sql).is_ok());
                    }
                    assert!(planned > 0, "{sql}");
                    plans += planned;
                }
                _ => {}
            }
            Ok(())
        };
        on_large_stack(move || records.into_iter().try_for_each(check)).unwrap();
    }
    assert!(plans > 300, "{plans}");
}

#[test]
fn lookups_and_overwritten_partitions_are_shipped() {
    let folder = tempfile::tempdir().unwrap();
    let files =
        format!("'connector' = 'filesystem', 'format' = 'csv', 'path' = '{}'", folder.path().display());
    let setup = format!(
        "CREATE TABLE t (a BIGINT, p AS PROCTIME()) WITH ('connector' = 'datagen', 'number-of-rows' = '1');
         CREATE TABLE d (a BIGINT, b STRING) WITH ({files});
         CREATE TABLE o (b STRING, d DATE) PARTITIONED BY (d) WITH ({files});"
    );
    let insert = "INSERT OVERWRITE o PARTITION (d = '2026-01-02')
        SELECT d.b FROM t JOIN d FOR SYSTEM_TIME AS OF t.p ON t.a = d.a AND d.b <> 'x' AND d.b > CAST(t.a AS STRING)";
    assert!(after(&setup, insert).unwrap().explained.contains("LookupJoin"));
}

#[test]
fn a_shipped_plan_holds_no_sql_and_a_shipped_text_gets_the_former_rules() {
    let insert =
        "INSERT INTO o SELECT x.a, COUNT(*) FROM t x LEFT JOIN t y ON x.a = y.a WHERE y.b = 'b' GROUP BY x.a";
    let former = after(&format!("{TABLES} SET 'table.optimizer.former-planner' = 'true';"), insert).unwrap();
    assert!(!former.text.contains("SELECT"), "{}", former.text);
    let tables: Vec<&str> = TABLES.split(';').collect();
    let released = serde_json::json!({
        "settings": [], "entries": { "t": [tables[0]], "o": [tables[1]] }, "functions": {}, "statement": insert,
    });
    let current = serde_json::json!({ "catalog": "default_catalog", "name": "default_database" });
    let entry = |name, text| serde_json::json!([{ "database": current, "name": name }, text, null]);
    let large = serde_json::json!({
        "settings": [], "current": current, "entries": [entry("t", tables[0]), entry("o", tables[1])], "statement": insert,
    });
    for shipment in [released, large] {
        let explained = on_large_stack(|| Ok(open(&shipment.to_string())?.0.explain())).unwrap();
        assert_eq!(explained, former.explained);
    }
}

#[test]
fn a_large_plan_keeps_the_optimizer_up_to_the_limit() {
    // Hardly compressible, and a plan has each value twice.
    let query = |values: u64| {
        let letter = |at: u64| char::from(b'(' + (flott_dataflow::key::stable_hash(&at) % 52) as u8);
        let value =
            |value: u64| format!("'{}'", (0..200).map(|at| letter(value * 200 + at)).collect::<String>());
        format!(
            "SELECT x.a FROM t x LEFT JOIN t y ON x.a = y.a WHERE y.b IN ({})",
            Vec::from_iter((0..values).map(value)).join(",")
        )
    };
    let large = after(TABLES, &query(900)).unwrap();
    assert!(large.text.len() > VARIABLE_BYTES && !large.text.contains("SELECT"));
    let join = large.explained.lines().find(|line| line.contains("Join(")).unwrap();
    assert!(join.to_lowercase().contains("inner"), "{join}");
    let error = after(TABLES, &query(13_000)).err().unwrap().to_string();
    assert!(error.contains("a cluster accepts 2400 KiB; move long lists into tables"), "{error}");
}
