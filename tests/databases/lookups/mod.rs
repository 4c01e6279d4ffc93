//! Lookup joins and pushed conditions on PostgreSQL.

use serde_json::Value;

use crate::cluster_support::{Cluster, http_get};
use crate::process::run;
use crate::servers::database::{self, Database};
use crate::servers::sql::{Script, run_sql};

const SHOPS: &str = "CREATE TABLE shops (id INT PRIMARY KEY, city TEXT, name TEXT);
    INSERT INTO shops SELECT n, 'city ' || n % 3, 'shop ' || n FROM generate_series(1, 50) n";

fn shops(db: &Database, name: &str, options: &str) -> String {
    format!(
        "CREATE TABLE {name} (id INT PRIMARY KEY NOT ENFORCED, city STRING, name STRING, loud AS UPPER(name))
         WITH ({}{options});",
        db.jdbc("shops")
    )
}

#[test]
fn every_cache_gives_the_same_rows_and_reports_its_hits() {
    let Some(db) = database::postgres() else { return };
    db.run(SHOPS);
    db.run("CREATE TABLE totals (name TEXT, orders BIGINT, matches BIGINT, last TEXT)");
    let caches = [
        ("uncached", ""),
        ("cached", ", 'lookup.cache.max-rows' = '1000', 'lookup.cache.ttl' = '1 h'"),
        ("loaded", ", 'lookup.cache' = 'FULL'"),
    ];
    let insert = |name: &str| {
        format!(
            "INSERT INTO totals SELECT '{name}', COUNT(*), COUNT(s.id), MAX(s.loud) FROM orders o
             LEFT JOIN {name} FOR SYSTEM_TIME AS OF o.p AS s ON s.id = MOD(o.id, 100) AND s.city = 'city 1';"
        )
    };
    let ended = run_sql(&format!(
        "SET 'execution.runtime-mode' = 'batch'; SET 'parallelism.default' = '1';
         CREATE TABLE orders (id BIGINT, p AS PROCTIME()) WITH ('connector' = 'datagen',
           'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '20000', 'rows-per-second' = '10000000');
         CREATE TABLE totals (name STRING, orders BIGINT, matches BIGINT, last STRING) WITH ({});
         {} EXECUTE STATEMENT SET BEGIN {} END;",
        db.jdbc("totals"),
        caches.map(|(name, options)| shops(&db, name, options)).concat(),
        caches.map(|(name, _)| insert(name)).concat(),
    ));
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let wanted = ["cached", "loaded", "uncached"].map(|name| format!("{name}|20000|3400|SHOP 7"));
    assert_eq!(db.rows("SELECT * FROM totals ORDER BY name"), wanted);
    let loaded = "lookups in table 'loaded' by task 1 of 1: 20000 hits (100.0 %), 0 misses, 1 loads";
    assert!(ended.stderr.contains(loaded) && ended.stderr.contains("table 'cached' by task 1"), "{ended:?}");
}

#[test]
fn rest_and_prometheus_show_the_hit_rate() {
    let Some(db) = database::postgres() else { return };
    db.run(SHOPS);
    // 200 lookups of 20 keys. The job keeps running, as it watches the folder.
    let folder = tempfile::tempdir().unwrap();
    let orders: Vec<String> = (0..200).map(|order| (order % 20 + 1).to_string()).collect();
    std::fs::write(folder.path().join("orders.csv"), orders.join("\n")).unwrap();
    let script = format!(
        "CREATE TABLE orders (shop INT, p AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = '{}',
           'format' = 'csv', 'source.monitor-interval' = '1 s');
         CREATE TABLE nowhere (name STRING) WITH ('connector' = 'blackhole'); {}
         INSERT INTO nowhere SELECT s.name FROM orders o JOIN shops FOR SYSTEM_TIME AS OF o.p AS s ON s.id = o.shop;",
        folder.path().display(),
        shops(&db, "shops", ", 'lookup.cache.max-rows' = '1000', 'lookup.cache.ttl' = '1 h'")
    );
    let cluster = Cluster::start(1);
    run(&mut cluster.flott(&["sql", "-m", &cluster.address, "-d", "-p", "1", "-e", &script])).succeeded();
    let get = |path: &str| -> Value {
        serde_json::from_str(http_get(&cluster.address, path).split_once("\r\n\r\n").unwrap().1).unwrap()
    };
    let job = format!("/jobs/{}", cluster.jobs()[0]["jid"].as_str().unwrap());
    let over_rest = |name: &str| {
        let mut values = Vec::new();
        for vertex in get(&job)["vertices"].as_array().unwrap() {
            let path = format!("{job}/vertices/{}/subtasks/metrics", vertex["id"].as_str().unwrap());
            for id in get(&path).as_array().unwrap().iter().filter_map(|metric| metric["id"].as_str()) {
                if id.ends_with(&format!(".cache.{name}")) {
                    let escaped = Vec::from_iter(id.bytes().map(|byte| format!("%{byte:02X}"))).concat();
                    values.extend(get(&format!("{path}?get={escaped}"))[0]["sum"].as_f64());
                }
            }
        }
        values
    };
    let log = cluster.log("worker-1");
    let worker = log.split_once("metrics for Prometheus: http://").unwrap().1.split('/').next().unwrap();
    let over_prometheus = |name: &str| -> Vec<f64> {
        let series = format!("flink_taskmanager_job_task_operator_cache_{name}{{");
        let text = http_get(worker, "/metrics");
        text.lines().filter_map(|line| line.strip_prefix(&series)?.rsplit_once(' ')?.1.parse().ok()).collect()
    };
    for (name, wanted) in [("hitCount", 180.0), ("missCount", 20.0), ("hitPercent", 90.0)] {
        cluster.until(&format!("REST has no {name} of {wanted}"), |_| over_rest(name) == [wanted]);
        assert_eq!(over_prometheus(name), [wanted], "{name}");
    }
    cluster.stop();
}

#[test]
fn captured_rows_are_retracted_as_they_were_joined_even_after_a_rescale() {
    let Some(db) = database::postgres() else { return };
    db.run(SHOPS);
    db.run(
        "CREATE TABLE orders (id INT PRIMARY KEY, shop INT); ALTER TABLE orders REPLICA IDENTITY FULL;
         INSERT INTO orders SELECT n, n % 2 + 1 FROM generate_series(1, 40) n;
         CREATE TABLE cities (city TEXT PRIMARY KEY, orders BIGINT)",
    );
    let text = format!(
        "CREATE TABLE orders (id INT PRIMARY KEY NOT ENFORCED, shop INT, p AS PROCTIME()) WITH ({});
         CREATE TABLE cities (city STRING PRIMARY KEY NOT ENFORCED, orders BIGINT) WITH ({}); {}
         INSERT INTO cities SELECT s.city, COUNT(o.id) FROM orders o
         JOIN shops FOR SYSTEM_TIME AS OF o.p AS s ON s.id = o.shop GROUP BY s.city;",
        db.cdc("orders"),
        db.jdbc("cities"),
        shops(&db, "shops", "")
    );
    let (mut script, cities) =
        (Script::start(&text), |_: &Script| db.rows("SELECT * FROM cities ORDER BY city"));
    script.eventually(cities, ["city 1|20", "city 2|20"]);
    script.wait_for_checkpoint();
    script.restore_as(&format!("SET 'parallelism.default' = '3'; {text}"));
    db.run("UPDATE shops SET city = 'moved'; DELETE FROM orders WHERE shop = 1; UPDATE orders SET shop = 3 WHERE id < 10");
    script.eventually(cities, ["city 2|15", "moved|5"]);
}

#[test]
fn the_hint_waits_for_a_row_that_comes_late() {
    let Some(db) = database::postgres() else { return };
    db.run(SHOPS);
    let mut script = Script::start(&format!(
        "CREATE TABLE o (id INT, p AS PROCTIME()) WITH ('connector' = 'datagen',
           'fields.id.kind' = 'sequence', 'fields.id.start' = '51', 'fields.id.end' = '51');
         CREATE TABLE shown (name STRING) WITH ('connector' = 'print'); {}
         INSERT INTO shown SELECT /*+ LOOKUP('table' = 's', 'retry-predicate' = 'lookup_miss',
           'retry-strategy' = 'fixed_delay', 'fixed-delay' = '50 ms', 'max-attempts' = '2000') */ s.name
         FROM o JOIN shops FOR SYSTEM_TIME AS OF o.p AS s ON s.id = o.id;",
        shops(&db, "shops", "")
    ));
    let asked = "SELECT COUNT(*) > 0 FROM pg_stat_activity
        WHERE datname = current_database() AND state = 'idle' AND query LIKE '%FROM%shops%' AND query NOT LIKE 'CREATE%'";
    script.eventually(|_| db.value(asked), "t");
    db.run("INSERT INTO shops VALUES (51, 'late', 'late shop')");
    script.wait_for("+I[late shop]");
}

#[test]
fn two_filters_of_one_table_are_both_pushed_down() {
    let Some(db) = database::postgres() else { return };
    db.run(SHOPS);
    db.run("CREATE TABLE picked (id INT)");
    let insert = "INSERT INTO picked SELECT id FROM shops WHERE id < 3
        UNION ALL SELECT id FROM shops WHERE name IN ('shop 2', 'shop 40') AND city <> 'city 0';";
    let ended = run_sql(&format!(
        "CREATE TABLE picked (id INT) WITH ({}); {} EXPLAIN {insert} {insert}",
        db.jdbc("picked"),
        shops(&db, "shops", "")
    ));
    assert!(
        ended.stdout.contains("pushed=[(id < 3 OR name IN (shop 2, shop 40) AND city <> city 0)]"),
        "{ended:?}"
    );
    assert_eq!(db.rows("SELECT id FROM picked ORDER BY id"), ["1", "2", "2", "40"], "{ended:?}");
}
