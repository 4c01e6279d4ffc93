//! Tables become streams, and streams tables.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use flott::prelude::*;
use flott::{Error, Result};
use flott_sql::table::{ChangeRow, ChangelogMode, Schema, TableEnvironment, Window, col, count_all};
use flott_sql::{RowKind, Type, functions};
use serde::{Deserialize, Serialize};

use super::{MINUTE, environment, numbers, rows, sorted};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Open,
    Paid,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: u64,
    state: State,
    price: String,
    at: i64,
    seen: String,
    tags: Vec<Option<String>>,
    place: Option<(i16, f64)>,
    counts: BTreeMap<String, u8>,
    bytes: Vec<u8>,
}

#[test]
fn records_survive_a_table() -> Result<()> {
    let order = |id: u64| Order {
        id,
        state: if id < 2 { State::Open } else { State::Paid },
        price: format!("{id}.25"),
        at: id as i64 * 1500,
        seen: "2024-02-29T12:00:00.123Z".into(),
        tags: vec![Some("a rather long tag".repeat(id as usize)), None],
        place: (id != 1).then_some((id as i16, 0.5)),
        counts: [(id.to_string(), 200)].into(),
        bytes: vec![255; id as usize],
    };
    let (tables, orders) = (environment("streaming", 2), Vec::from_iter((0..4).map(order)));
    let schema = (Schema::new().column("price", Type::Decimal(10, 2)))
        .column("at", Type::Timestamp(3))
        .column("seen", Type::TimestampLtz(3));
    let table = tables.from_data_stream_with(&tables.env().from_collection(orders.clone()), schema)?;
    assert_eq!(table.schema()[2].ty, Type::Decimal(10, 2));
    assert_eq!(
        table.filter(col("id").is_greater(0))?.to_data_stream::<Order>()?.execute_and_collect("orders")?,
        orders[1..]
    );

    let nulls = tables.from_data_stream(&tables.env().from_collection(vec![Some(1), None]))?;
    let error = nulls.to_data_stream::<i32>()?.execute_and_collect("nulls").unwrap_err().to_string();
    assert!(error.contains("column 'f0' is NULL"), "{error}");
    Ok(())
}

#[test]
fn kept_and_computed_watermarks_close_windows() -> Result<()> {
    for schema in [Schema::new().event_time("f0"), Schema::new().watermark("f0", col("f0") - MINUTE)] {
        // The source never ends, so only a watermark can close the window.
        let tables = environment("streaming", 2);
        tables.execute_sql(
            "CREATE TABLE endless (x INT) WITH ('connector' = 'datagen', 'rows-per-second' = '500')",
        )?;
        let mut time = 0;
        let times = tables.from("endless")?.select([col("x")])?.to_data_stream::<i32>()?.map(move |_| {
            time += 30_000i64;
            time
        });
        let marked = times
            .parallelism(1)
            .assign_timestamps_and_watermarks(WatermarkStrategy::monotonous().with_timestamp(|at| *at));
        let windows = (tables.from_data_stream_with(&marked.parallelism(1), schema)?)
            .window(Window::tumble("f0", MINUTE), "w")
            .group_by([col("w")])
            .select([col("w").rowtime(), count_all()])?;
        let first = windows
            .to_data_stream::<(i64, i64)>()?
            .try_map(|row| Err::<u8, _>(Error::user(format!("{row:?}"))));
        let error = first.execute_and_collect("windows").unwrap_err().to_string();
        assert!(error.contains("(59999, 1)"), "{error}");
    }
    Ok(())
}

#[test]
fn changes_leave_a_table_and_update_another() -> Result<()> {
    for (mode, changes) in [
        ("streaming", ChangelogMode::Retract),
        ("streaming", ChangelogMode::Upsert),
        ("batch", ChangelogMode::Retract),
    ] {
        let tables = environment(mode, 3);
        tables.set("table.exec.batch-size", "5")?;
        let counts = numbers(&tables, 100, 1_000_000)
            .group_by([col("k")])
            .select([col("k"), count_all().alias("c")])?;
        let (stream, schema) = match changes {
            ChangelogMode::Retract => (counts.to_changelog_stream::<(i32, i64)>()?, Schema::new()),
            _ => (counts.to_upsert_stream(&["k"])?, Schema::new().primary_key(["f0"])),
        };
        let table = tables.from_changelog_stream(&stream, schema, changes)?;
        assert_eq!(
            sorted(rows(&table.group_by([col("f1")]).select([col("f1"), count_all()])?)),
            ["14|5", "15|2"]
        );
    }
    let tables = environment("streaming", 3);
    let changes = [
        (RowKind::Insert, 1, 10),
        (RowKind::Insert, 2, 20),
        (RowKind::UpdateAfter, 1, 11),
        (RowKind::Delete, 2, 0),
    ];
    let changes = tables
        .env()
        .from_collection(changes.map(|(kind, key, value)| ChangeRow { kind, row: (key, value) }).into());
    let table =
        tables.from_changelog_stream(&changes, Schema::new().primary_key(["f0"]), ChangelogMode::Upsert)?;
    assert_eq!(rows(&table), ["1|11"]);
    Ok(())
}

/// Numbers the records of each key.
#[derive(Clone, Default)]
struct Numbering(ValueState<i64>);

impl KeyedProcessFunction<i32, (i32, i64), (i32, i64)> for Numbering {
    fn open(&mut self, ctx: &mut OpenContext<'_>) -> Result<()> {
        self.0 = ctx.value_state("count")?;
        Ok(())
    }

    fn process(&mut self, (key, _): (i32, i64), ctx: &mut KeyedContext<'_, i32, (i32, i64)>) -> Result<()> {
        let number = self.0.get(ctx).map_or(1, |count| *count + 1);
        self.0.set(ctx, number);
        ctx.collect((key, number));
        Ok(())
    }
}

const ROWS: u32 = 7000;

/// SQL, a process function, SQL, a map and SQL. `watch` is called for each row of the first query.
fn round_trips(
    tables: &TableEnvironment,
    rows_per_second: u32,
    mut watch: impl FnMut() -> Result<()> + Clone + Send + 'static,
) -> Result<Vec<(i64, i64)>> {
    let t = numbers(tables, ROWS, rows_per_second);
    let numbered = (t.select([col("k"), col("ts")])?.to_data_stream::<(i32, i64)>()?)
        .try_map(move |row| watch().map(|()| row))
        .key_by(|row| row.0)
        .process(Numbering::default())
        .uid("numbering");
    let sums = (tables.from_data_stream_with(&numbered, Schema::new().event_time("at"))?)
        .window(Window::tumble("at", 1440 * MINUTE), "w")
        .group_by([col("w"), col("f0")])
        .select([col("f1").sum(), col("w").rowtime()])?;
    let sums = sums.to_data_stream::<(i64, i64)>()?.map(|(sum, _)| sum);
    let total = (tables.from_data_stream_with(&sums, Schema::new().event_time("at"))?)
        .window(Window::tumble("at", 1440 * MINUTE), "w")
        .group_by([col("w")])
        .select([count_all(), col("f0").sum()])?;
    total.to_data_stream()?.execute_and_collect("round trips")
}

/// The number and the folder of the last complete checkpoint.
fn last_checkpoint(folder: &Path) -> Option<(u64, PathBuf)> {
    let inside =
        |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let all = inside(folder)
        .flat_map(|job| inside(&job))
        .filter(|one| one.join(flott_schema::snapshot::MANIFEST_FILE).exists());
    all.filter_map(|one| Some((one.file_name()?.to_str()?.strip_prefix("chk-")?.parse().ok()?, one))).max()
}

#[test]
fn a_job_goes_to_functions_and_back_in_batch_and_across_a_restore_with_more_tasks() -> Result<()> {
    let wanted = [(7, 7 * 1000 * 1001 / 2)];
    assert_eq!(round_trips(&environment("batch", 3), 1_000_000, || Ok(()))?, wanted);

    let (folder, first) = (tempfile::tempdir().unwrap(), environment("streaming", 2));
    first.execute_sql(&format!(
        "SET 'execution.checkpointing.interval' = '50 ms'; SET 'execution.checkpointing.dir' = '{}';
         SET 'execution.checkpointing.externalized-checkpoint-retention' = 'RETAIN_ON_CANCELLATION';
         SET 'restart-strategy.type' = 'none'",
        folder.path().display()
    ))?;
    // The second checkpoint after a row holds that row.
    let (path, mut start) = (folder.path().to_owned(), None);
    let watch = move || match last_checkpoint(&path) {
        Some((last, _)) if last >= *start.get_or_insert(last) + 2 => Err(Error::user("enough")),
        _ => Ok(()),
    };
    let error = round_trips(&first, 20, watch).unwrap_err().to_string();
    assert!(error.contains("enough"), "{error}");
    let second = environment("streaming", 3);
    second
        .set("execution.state-recovery.path", last_checkpoint(folder.path()).unwrap().1.to_str().unwrap())?;
    let seen = std::sync::Arc::new(std::sync::atomic::AtomicU32::new(0));
    let (counter, order) = (seen.clone(), std::sync::atomic::Ordering::Relaxed);
    let count = move || {
        counter.fetch_add(1, order);
        Ok(())
    };
    assert_eq!(round_trips(&second, 1_000_000, count)?, wanted);
    assert!(seen.load(order) < ROWS);
    Ok(())
}

/// A multi-way join is off by default, and its state fits no other plan.
#[test]
fn an_unchanged_query_restores_with_its_stored_plan_and_an_edited_one_does_not() -> Result<()> {
    const QUERY: &str = "SELECT COUNT(*) AS pairs FROM t a JOIN t b ON a.n = b.n JOIN t c ON a.n = c.n
        WHERE 1 / alive(a.n + b.n + c.n) = 1";
    const PAIRS: &str = "CREATE TABLE o (pairs BIGINT) WITH ('connector' = 'blackhole')";
    for way in ["stream", "collect", "insert"] {
        let run = |tables: &TableEnvironment, rate, query: &str| -> Result<()> {
            _ = numbers(tables, 2000, rate);
            tables.execute_sql(PAIRS)?;
            let table = tables.sql_query(query)?;
            match way {
                "stream" => {
                    let changes = table.to_changelog_stream::<i64>()?.execute_and_collect("pairs")?;
                    assert_eq!(changes.last().unwrap().row, 2000);
                }
                "collect" => {
                    assert_eq!(table.execute()?.collect()?.rows.pop().unwrap().1, [Some("2000".to_string())])
                }
                _ => drop(table.execute_insert("o")?),
            }
            Ok(())
        };
        let (folder, first) = (tempfile::tempdir().unwrap(), environment("streaming", 1));
        first.execute_sql(&format!(
            "SET 'execution.checkpointing.interval' = '50 ms'; SET 'execution.checkpointing.dir' = '{}';
             SET 'execution.checkpointing.externalized-checkpoint-retention' = 'RETAIN_ON_CANCELLATION';
             SET 'restart-strategy.type' = 'none'; SET 'table.optimizer.multi-join.enabled' = 'true'",
            folder.path().display()
        ))?;
        let path = folder.path().to_owned();
        let alive = move |_: i32| i32::from(last_checkpoint(&path).is_none_or(|(last, _)| last < 4));
        first.create_temporary_system_function("alive", functions::scalar(alive))?;
        let error = run(&first, 20, QUERY).unwrap_err().to_string();
        assert!(error.contains("division by zero"), "{error}");
        let restore = |query: &str| {
            let (tables, path) = (environment("streaming", 2), last_checkpoint(folder.path()).unwrap().1);
            tables.set("execution.state-recovery.path", path.to_str().unwrap())?;
            tables.create_temporary_system_function("alive", functions::scalar(|_: i32| 1_i32))?;
            run(&tables, 1_000_000, query)
        };
        let error = restore(&QUERY.replace("= 1", "> 0")).unwrap_err().to_string();
        assert!(error.contains("Join"), "{way}: {error}");
        restore(QUERY).map_err(|error| error.at(way))?;
    }
    Ok(())
}

#[test]
fn a_statement_set_runs_alone_or_with_the_streams() -> Result<()> {
    let (tables, folder) = (environment("batch", 1), tempfile::tempdir().unwrap());
    let t = numbers(&tables, 2, 1_000_000).select([col("n")])?;
    for name in ["a", "b"] {
        let path = folder.path().join(name);
        let options = format!("'connector' = 'filesystem', 'path' = '{}', 'format' = 'csv'", path.display());
        tables.execute_sql(&format!("CREATE TABLE {name} (n INT) WITH ({options})"))?;
    }
    tables
        .create_statement_set()
        .add_insert("a", &t)?
        .add_insert_sql("INSERT INTO b SELECT n * 10 FROM t")?
        .execute()?;
    let collected = Collected::new();
    t.to_data_stream::<i32>()?.collect_into(&collected);
    tables.create_statement_set().add_insert("a", &t)?.attach_as_data_stream()?;
    tables.execute("both")?;
    assert_eq!(collected.take(), [1, 2]);
    assert_eq!(
        sorted(rows(&tables.from("a")?.union_all(&tables.from("b")?)?)),
        ["1", "1", "10", "2", "2", "20"]
    );
    Ok(())
}
