//! The time to live reaches every kind of operator in a real job.

use crate::harness::{STREAMING, Way, check_all};

/// Rows come one at a time, so that the clock moves between some of them.
const ONE_BY_ONE: Way = Way { batch_rows: 1, ..STREAMING };
const TABLE: &str = "CREATE TABLE t (id BIGINT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence',
    'fields.id.start' = '1', 'fields.id.end' = '400');";

/// The number of changes, and the last one.
fn outcome(ttl: &str, query: &str) -> Result<String, String> {
    let setup = format!("SET 'table.exec.state.ttl' = '{ttl}'; {TABLE}");
    let rows = ONE_BY_ONE.execute(&setup, query)??.pop().ok_or("no result")?.rows;
    Ok(format!("{} {:?}", rows.len(), rows.last()))
}

#[test]
fn a_short_time_to_live_forgets_and_a_long_one_changes_nothing() {
    let queries = [
        "SELECT COUNT(*) FROM t GROUP BY MOD(id, 100)",
        "SELECT DISTINCT MOD(id, 100) FROM t",
        "SELECT 1 FROM t a JOIN t b ON a.id = b.id + 200",
        "SELECT 1 FROM t WHERE id - 200 IN (SELECT id FROM t)",
        "SELECT 1 FROM t a WHERE EXISTS (SELECT * FROM t b WHERE MOD(b.id, 200) = MOD(a.id, 200) AND b.id < a.id)",
        "SELECT k FROM (SELECT MOD(id, 100) AS k, ROW_NUMBER() OVER (PARTITION BY MOD(id, 100) ORDER BY id) AS n FROM t) WHERE n <= 2",
    ];
    check_all("queries", &queries, |query| {
        let [forever, long, short] =
            [outcome("0 s", query)?, outcome("1 d", query)?, outcome("1 ms", query)?];
        (forever == long && forever != short)
            .then_some(())
            .ok_or(format!("{query}: {forever}; {long}; {short}"))
    });
}

#[test]
fn a_hint_overrides_the_setting_for_one_side_of_a_join() {
    let join =
        |hint: &str| format!("SELECT /*+ STATE_TTL({hint}) */ 1 FROM t a JOIN t b ON a.id = b.id + 200");
    // Each row of `b` waits for its partner in `a`.
    assert!(outcome("1 ms", &join("'b' = '1d'")).unwrap().starts_with("200 "));
    assert!(!outcome("1 d", &join("'b' = '1 ms'")).unwrap().starts_with("200 "));
}
