//! The Table API gives the plans and the rows of SQL.

#[path = "../../examples/card_alerts.rs"]
mod card_alerts;
mod streams;

use std::time::Duration;

use flott::Result;
use flott_sql::table::*;
use flott_sql::{Outcome, RowKind, Type, functions};

const MINUTE: Duration = Duration::from_secs(60);

fn environment(mode: &str, tasks: u32) -> TableEnvironment {
    let tables = TableEnvironment::new(&flott::env().unwrap()).unwrap();
    let settings = format!("SET 'execution.runtime-mode' = '{mode}'; SET 'parallelism.default' = '{tasks}'");
    tables.execute_sql(&settings).unwrap();
    tables
}

/// Defines `t`, with the numbers up to `last`.
fn numbers(tables: &TableEnvironment, last: u32, rows_per_second: u32) -> Table {
    let definition = format!(
        "CREATE TABLE t (n INT, k AS MOD(n, 7), ts AS TO_TIMESTAMP_LTZ(n * 1000, 3), WATERMARK FOR ts AS ts - INTERVAL '1' DAY)
         WITH ('connector' = 'datagen', 'rows-per-second' = '{rows_per_second}', 'fields.n.kind' = 'sequence',
               'fields.n.start' = '1', 'fields.n.end' = '{last}')"
    );
    tables.execute_sql(&definition).unwrap();
    tables.from("t").unwrap()
}

/// The final rows, in order of arrival.
fn lines(outcome: Outcome) -> Vec<String> {
    let mut lines = Vec::new();
    for (kind, row) in outcome.rows {
        let line = Vec::from_iter(row.iter().map(|value| value.as_deref().unwrap_or("NULL"))).join("|");
        match kind {
            RowKind::Insert | RowKind::UpdateAfter => lines.push(line),
            _ => _ = lines.remove(lines.iter().rposition(|other| *other == line).unwrap()),
        }
    }
    lines
}

fn rows(table: &Table) -> Vec<String> {
    lines(table.execute().unwrap().collect().unwrap())
}

fn sorted<T: Ord>(mut all: Vec<T>) -> Vec<T> {
    all.sort();
    all
}

fn pairs(t: &Table) -> Result<Vec<(Table, &'static str)>> {
    let (n, k, ts) = (|| col("n"), || col("k"), || col("ts"));
    let (other, keys) = (t.alias(["m", "j", "at"])?, t.select([k()])?);
    let small = t.filter(n().is_less(5))?.select([n()])?;
    let frame = Over::new().partition_by([k()]).order_by([ts()]).preceding(Preceding::Rows(2));
    let is_near = col("at").between(ts(), ts() + MINUTE);
    Ok(vec![
        (
            t.add_columns([((n() + 1) * -2).alias("x")])?.filter(!k().is_equal(1) | n().in_list([1, 8]))?.drop_columns(["ts"])?,
            "SELECT n, k, (n + 1) * -2 FROM t WHERE NOT k = 1 OR n IN (1, 8)",
        ),
        (
            t.group_by([(n() % 3).alias("r")]).select([col("r"), k().count().distinct(), n().sum().filter(k().is_greater(2))])?,
            "SELECT n % 3, COUNT(DISTINCT k), SUM(n) FILTER (WHERE k > 2) FROM t GROUP BY n % 3",
        ),
        (
            (t.window(Window::slide("ts", 2 * MINUTE, MINUTE), "w").group_by([col("w"), k()]))
                .select([col("w").end(), k(), count_all()])?,
            "SELECT window_end, k, COUNT(*) FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '2' MINUTE))
             GROUP BY window_start, window_end, k",
        ),
        (
            t.window(Window::session("ts", MINUTE), "w").group_by([col("w"), k()]).select([col("w").start(), n().max()])?,
            "SELECT window_start, MAX(n) FROM TABLE(SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
             GROUP BY window_start, window_end, k",
        ),
        (
            t.with_window(Window::cumulate("ts", 2 * MINUTE, MINUTE))?.select([n(), col("window_end")])?,
            "SELECT n, window_end FROM TABLE(CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '2' MINUTE))",
        ),
        (
            t.select([n(), n().sum().over(&frame)])?,
            "SELECT n, SUM(n) OVER (PARTITION BY k ORDER BY ts ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) FROM t",
        ),
        (
            t.full_outer_join(&other, n().is_equal(col("j")))?.select([n(), col("m")])?,
            "SELECT a.n, b.n FROM t a FULL JOIN t b ON a.n = b.k",
        ),
        (
            t.join(&other, k().is_equal(col("j")) & is_near)?.select([n(), col("m")])?,
            "SELECT a.n, b.n FROM t a JOIN t b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' MINUTE",
        ),
        (
            t.join_lateral(unnest(array([n(), k()])), ["e"])?.select([col("e")])?,
            "SELECT e FROM t, UNNEST(ARRAY[n, k]) AS u (e)",
        ),
        (keys.union_all(&keys)?.minus(&small)?, "SELECT k FROM t UNION ALL SELECT k FROM t EXCEPT SELECT n FROM t WHERE n < 5"),
        (
            t.filter(k().in_table(&small))?.select([k()])?.distinct()?,
            "SELECT DISTINCT k FROM t WHERE k IN (SELECT n FROM t WHERE n < 5)",
        ),
        (t.order_by([k().desc(), n()])?.offset(2)?.fetch(5)?, "SELECT * FROM t ORDER BY k DESC, n LIMIT 5 OFFSET 2"),
    ])
}

#[test]
fn operations_give_the_plans_and_rows_of_sql() {
    for (mode, tasks) in [("streaming", 1), ("batch", 3)] {
        let tables = environment(mode, tasks);
        for (table, sql) in pairs(&numbers(&tables, 150, 1_000_000)).unwrap() {
            let plan = lines(tables.execute_sql(&format!("EXPLAIN {sql}")).unwrap()).concat();
            assert_eq!(table.explain().unwrap().trim(), plan.trim(), "{mode}: {sql}");
            let wanted = sorted(lines(tables.execute_sql(sql).unwrap()));
            assert!(!wanted.is_empty(), "{mode}: {sql}");
            assert_eq!(sorted(rows(&table)), wanted, "{mode}: {sql}");
        }
    }
}

#[test]
fn names_and_values_stay_text() -> Result<()> {
    let (tables, odd) = (environment("batch", 1), "a`b'; -- \\ /* .");
    let values =
        [lit(odd), lit(i64::MIN), lit(-1.5) - -2, decimal("12.30"), lit(f64::NAN), null_of(Type::Int)];
    let table = tables.from_values([odd, "a", "b", "c", "d", "e"], [values])?;
    tables.create_temporary_view(
        "`v.1`",
        &table.add_columns([row([col(odd)]).get("EXPR$0").is_equal(odd).then(1, 0)])?,
    )?;
    assert_eq!(rows(&tables.from("`v.1`")?), [format!("{odd}|{}|0.5|12.30|NaN|NULL|1", i64::MIN)]);
    assert_eq!(tables.sql_query("SELECT * FROM `v.1`;")?.schema()[0].name, odd);
    Ok(())
}

#[test]
fn an_order_lasts_through_projections() -> Result<()> {
    let ordered = numbers(&environment("batch", 2), 50, 1_000_000).order_by([col("n").desc()])?;
    let doubled = ordered.select([(-col("n") * 2).alias("n")])?.filter(col("n").is_greater(-100))?;
    assert_eq!(rows(&doubled.limit(3)?), ["-98", "-96", "-94"]);
    assert_eq!(rows(&ordered.limit(3)?.select([col("n").sum()])?), ["147"]);
    Ok(())
}

#[test]
fn a_long_chain_becomes_a_short_plan() -> Result<()> {
    let mut table = numbers(&environment("streaming", 1), 2, 1_000_000).select([col("n")])?;
    for _ in 0..600 {
        table = table.add_or_replace_columns([(col("n") + 1).alias("n")])?;
    }
    let table = table.filter(any_of((602..2000).map(|n| col("n").is_equal(n))))?;
    assert!(table.explain()?.lines().count() < 30);
    assert_eq!(rows(&table), ["602"]);
    Ok(())
}

#[test]
fn functions_of_the_program_and_versions_are_joined() -> Result<()> {
    let tables = environment("streaming", 2);
    let t = numbers(&tables, 3, 1_000_000);
    tables.create_temporary_system_function("below", functions::table(|n: i32| Vec::from_iter(1..n)))?;
    let joined = t.left_outer_join_lateral(call("below", [col("n")]), ["m"])?.select([col("n"), col("m")])?;
    assert_eq!(sorted(rows(&joined)), ["1|NULL", "2|1", "3|1", "3|2"]);
    let latest = "SELECT MOD(n, 2) AS j, n AS m, ts AS since FROM t";
    let versions = tables.sql_query(&format!(
        "SELECT j, m, since FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY j ORDER BY since DESC) AS place FROM ({latest}))
         WHERE place = 1"
    ))?;
    let joined = t.left_outer_join_temporal(&versions, col("ts"), ((col("n") + 1) % 2).is_equal(col("j")))?;
    assert_eq!(sorted(rows(&joined.select([col("n"), col("m")])?)), ["1|NULL", "2|1", "3|2"]);
    Ok(())
}

#[test]
fn mistakes_are_refused_at_once_with_their_operation() {
    let tables = environment("streaming", 1);
    let (t, foreign) = (numbers(&tables, 3, 1), numbers(&environment("streaming", 1), 3, 1));
    let counts = t.group_by([col("k")]).select([col("k"), count_all()]).unwrap();
    let cases = [
        (t.select([col("tss")]).err(), ["select", "did you mean 'ts'"]),
        (t.filter(col("n")).err(), ["filter", "BOOLEAN"]),
        (t.add_columns([lit(1).alias("k")]).err(), ["add_columns", "'k'"]),
        (t.join(&t, lit(true)).err(), ["join", "'n'"]),
        (t.union(&foreign).err(), ["union", "environments"]),
        (t.select([sql_expr("1) FROM t --")]).err(), ["select", "not one expression"]),
        (counts.to_data_stream::<(i32, i64)>().err(), ["to_data_stream", "to_changelog_stream"]),
        (counts.to_changelog_stream::<(bool, i64)>().err(), ["to_changelog_stream", "column 'k' is INT"]),
        (tables.execute_sql("DROP TABLE t").and_then(|_| t.explain()).err(), ["explain", "'t' was dropped"]),
    ];
    for (error, words) in cases {
        let error = error.unwrap_or_else(|| panic!("{words:?} is accepted")).to_string();
        assert!(words.iter().all(|word| error.contains(word)), "{words:?}: {error}");
    }
}

#[test]
fn the_sorted_rows_of_the_example_are_not_late() {
    let result =
        card_alerts::run(flott::env().unwrap().set_parallelism(1).set_auto_watermark_interval(1), "1000000")
            .unwrap();
    assert!(result.vertices.iter().all(|vertex| vertex.late_records_dropped == 0));
}
