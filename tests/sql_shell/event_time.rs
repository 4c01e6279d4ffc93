//! The order in which tasks read their splits makes no row late, and a restore does not set event time back.

use std::fs;
use std::ops::Range;
use std::path::Path;

use flott_connector_kit::Proxy;

use super::sql;
use crate::process::{Started, run};
use crate::servers::sql::Script;
use crate::servers::{database, kafka, mongodb, redis};

const MINUTES: &str =
    "SELECT MINUTE(window_start) AS m, COUNT(*) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE)
     GROUP BY window_start, window_end";
const VERSIONS: &str = "CREATE VIEW keyed AS SELECT YEAR(ts) AS k, ts FROM t;
    CREATE VIEW v AS SELECT k, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM keyed) WHERE n = 1;";
const AS_OF: &str = "JOIN v FOR SYSTEM_TIME AS OF a.ts b ON a.k = b.k";
const APPEND_ONLY: &str = ", 'scan.read-changelog-as-append-only.enabled' = 'true'";
const MONITORED: &str = ", 'source.monitor-interval' = '100 ms'";

fn time(second: u32) -> String {
    format!("2026-01-01 00:{:02}:{:02}", second / 60, second % 60)
}

/// Each file has a row for each second, in order. They appear together.
fn add(root: &Path, name: &str, files: usize, seconds: Range<u32>) {
    let hidden = tempfile::tempdir_in(root.parent().unwrap()).unwrap().keep();
    let rows = String::from_iter(seconds.map(|at| time(at) + "\n"));
    (0..files).for_each(|file| fs::write(hidden.join(format!("{file}.csv")), &rows).unwrap());
    fs::rename(hidden, root.join(name)).unwrap();
}

fn over(root: &Path, options: &str, query: &str) -> String {
    format!(
        "CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'format' = 'csv',
           'path' = '{}'{options}); {query}",
        root.display()
    )
}

fn chaining(is_on: bool) -> String {
    format!("-Dpipeline.operator-chaining.enabled={is_on}")
}

#[test]
fn files_that_overlap_in_time_lose_no_row() {
    let root = tempfile::tempdir().unwrap();
    add(root.path(), "shops", 20, 0..180);
    let on_event = ", 'scan.watermark.emit.strategy' = 'on-event'";
    for (tasks, chains, options) in
        [("1", true, ""), ("3", true, ""), ("2", false, ""), ("1", true, on_event)]
    {
        let rows =
            run(&mut sql(&["-p", tasks, &chaining(chains), "-e", &over(root.path(), options, MINUTES)]));
        assert_eq!(rows.succeeded().matches("\t1200\n").count(), 3, "{tasks} tasks");
    }
}

#[test]
fn an_interval_join_with_a_second_time_compares_no_distant_rows() {
    let root = tempfile::tempdir().unwrap();
    add(root.path(), "shops", 2, 0..600);
    // It divides by zero for rows that are five minutes apart.
    let query = "SELECT a.ts FROM t a LEFT JOIN t b ON FLOOR(a.ts TO DAY) = FLOOR(b.ts TO DAY)
        AND 1 / (MINUTE(a.ts) - MINUTE(b.ts) - 5) = 0 AND b.ts BETWEEN a.ts - INTERVAL '1' SECOND AND a.ts";
    let rows = run(&mut sql(&["-p", "1", "-e", &over(root.path(), "", query)])).succeeded();
    assert_eq!(rows.matches("2026").count(), 4 * (600 + 599));
}

#[test]
fn a_view_over_files_keeps_the_versions_of_the_file_that_is_read_last() {
    let root = tempfile::tempdir().unwrap();
    add(root.path(), "a", 1, 10..20);
    add(root.path(), "b", 1, 0..10);
    let rows = run(&mut sql(&[
        "-p",
        "1",
        "-e",
        &over(root.path(), "", &format!("{VERSIONS} SELECT a.ts = b.ts AS same FROM keyed a {AS_OF}")),
    ]))
    .succeeded();
    assert_eq!(rows.matches("TRUE").count(), 20, "{rows}");
}

#[test]
fn an_edited_temporal_join_keeps_its_versions_although_their_folder_has_grown() {
    let root = tempfile::tempdir().unwrap();
    let job = |more: u32| {
        let insert = format!(
            "{VERSIONS} CREATE TABLE shown (n BIGINT) WITH ('connector' = 'print');
             CREATE TABLE a (k BIGINT, n INT, ts AS TIMESTAMPADD(SECOND, n, TIMESTAMP '2026-02-01 00:00:00'), WATERMARK FOR ts AS ts)
               WITH ('connector' = 'datagen', 'rows-per-second' = '20', 'fields.k.min' = '2026', 'fields.k.max' = '2026',
                 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '999999');
             INSERT INTO shown SELECT SECOND(b.ts) + {more} FROM a {AS_OF}"
        );
        over(root.path(), "", &insert)
    };
    add(root.path(), "a", 1, 0..10);
    let mut script = Script::start(&job(100));
    script.wait_for("[109]");
    script.wait_for_checkpoint();
    add(root.path(), "b", 1, 0..1);
    script.restore_as(&job(200));
    script.wait_for("[209]");
}

#[test]
fn windows_over_a_monitored_folder_close_whole_whichever_tasks_get_files() {
    let idling = format!("{MONITORED}, 'scan.watermark.idle-timeout' = '1 ms'");
    for (tasks, chains, options) in [("1", true, &*idling), ("3", true, MONITORED), ("3", false, MONITORED)] {
        let root = tempfile::tempdir().unwrap();
        add(root.path(), "a", 1, 0..61);
        let job = Started::new(&mut sql(&[
            "-p",
            tasks,
            &chaining(chains),
            "-e",
            &over(root.path(), options, MINUTES),
        ]));
        assert_eq!([job.next_line(), job.next_line()], ["m\tn", "0\t60"]);
        add(root.path(), "b", 20, 61..121);
        assert_eq!(job.next_line(), format!("1\t{}", 1 + 20 * 59));
        add(root.path(), "c", 2, 121..181);
        assert_eq!(job.next_line(), format!("2\t{}", 20 + 2 * 59));
    }
}

#[test]
fn watermarks_advance_within_one_file_and_within_files_that_are_declared_ordered() {
    let root = tempfile::tempdir().unwrap();
    let marked = |is_ordered: &str| {
        let options = format!(
            ", 'scan.watermark.emit.strategy' = 'on-event', 'scan.watermark.ordered-splits' = '{is_ordered}'"
        );
        let query = over(root.path(), &options, "SELECT ts FROM t WHERE CURRENT_WATERMARK(ts) IS NOT NULL");
        run(&mut sql(&["-p", "1", "-e", &query]))
    };
    let count = |is_ordered| marked(is_ordered).succeeded().matches("2026").count();
    add(root.path(), "a", 1, 0..10);
    assert_eq!(count("false"), 9);
    add(root.path(), "b", 1, 10..20);
    assert_eq!([count("false"), count("true")], [0, 19]);
    assert!(marked("yes").stderr.contains("must be true or false"));
}

#[test]
fn generated_rows_are_not_late_after_a_scale_down() {
    let job = |tasks: u32, rate: u32| {
        format!(
            "SET 'parallelism.default' = '{tasks}'; SET 'pipeline.auto-watermark-interval' = '1 ms';
             CREATE TABLE t (id INT, ts AS TO_TIMESTAMP_LTZ(id * 100, 3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen',
               'rows-per-second' = '{rate}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '29999');
             CREATE TABLE shown (m BIGINT, n BIGINT) WITH ('connector' = 'print'); INSERT INTO shown {MINUTES}"
        )
    };
    let mut first = Script::start(&job(3, 1));
    first.wait_for_checkpoint();
    first.kill();
    let checkpoint = first.last_checkpoint().unwrap();
    let rows = run(&mut sql(&["-s", checkpoint.to_str().unwrap(), "-e", &job(1, 1_000_000)])).succeeded();
    assert_eq!(rows.matches(", 600]").count(), 50, "{rows}");
}

/// Prints the count of each minute of `t`, and -1 for each late row of `audited`.
fn audit(tables: &str, audited: &str, tasks: u32) -> String {
    format!(
        "SET 'parallelism.default' = '{tasks}'; {tables}
         CREATE TABLE shown (m BIGINT, n BIGINT) WITH ('connector' = 'print');
         INSERT INTO shown {MINUTES} UNION ALL SELECT SECOND(ts), -1 FROM {audited} WHERE ts <= CURRENT_WATERMARK(ts)"
    )
}

/// `send` adds a row for each second to input 0 or 1. The second is ahead, and quiet after the first restore.
fn time_goes_on_after_restores(job: impl Fn(u32) -> String, send: impl Fn(usize, Range<u32>)) {
    send(0, 0..61);
    send(1, 3000..3001);
    let mut script = Script::start(&job(2));
    script.wait_for("[0, 60]");
    for (minute, tasks) in [(1, 2), (2, 3), (3, 1)] {
        script.wait_for_checkpoint();
        script.kill();
        send(0, minute..minute + 1);
        script.restore_as(&job(tasks));
        script.wait_for(&format!("[{minute}, -1]"));
        send(0, minute * 60 + 1..minute * 60 + 61);
        script.wait_for(&format!("[{minute}, 60]"));
    }
}

fn table(name: &str, options: &str) -> String {
    format!("CREATE TABLE {name} (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ({options});")
}

/// The tables `t0` and `t1`, and their union `t`.
fn two_tables(options: impl Fn(usize) -> String) -> String {
    table("t0", &options(0))
        + &table("t1", &options(1))
        + "CREATE VIEW t AS SELECT * FROM t0 UNION ALL SELECT * FROM t1;"
}

#[test]
fn monitored_folders_keep_their_watermarks_through_restores() {
    let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let tables = two_tables(|at| {
        format!(
            "'connector' = 'filesystem', 'format' = 'csv', 'path' = '{}'{MONITORED}",
            roots[at].path().display()
        )
    });
    time_goes_on_after_restores(
        |tasks| audit(&tables, "t0", tasks),
        |at, seconds| add(roots[at].path(), &seconds.start.to_string(), 1, seconds),
    );
}

#[test]
fn captures_keep_their_watermarks_through_restores() {
    let Some(db) = database::postgres() else { return };
    let tables = two_tables(|at| {
        db.run(&format!("CREATE TABLE t{at} (id SERIAL PRIMARY KEY, ts TIMESTAMP(3)); ALTER TABLE t{at} REPLICA IDENTITY FULL"));
        db.cdc(&format!("t{at}")) + APPEND_ONLY
    });
    time_goes_on_after_restores(
        |tasks| audit(&tables, "t0", tasks),
        |at, seconds| {
            db.run(&format!(
                "INSERT INTO t{at} (ts) VALUES ('{}')",
                Vec::from_iter(seconds.map(time)).join("'), ('")
            ))
        },
    );
}

fn kafka_options(address: &str, topic: &str) -> String {
    format!(
        "'connector' = 'kafka', 'topic' = '{topic}', 'format' = 'csv', 'properties.bootstrap.servers' = '{address}',
         'scan.startup.mode' = 'earliest-offset'"
    )
}

#[test]
fn kafka_partitions_keep_their_watermarks_through_restores() {
    let Some(broker) = kafka::broker() else { return };
    let topic = broker.topic("times", 2);
    time_goes_on_after_restores(
        |tasks| audit(&table("t", &kafka_options(&broker.address, &topic)), "t", tasks),
        |at, seconds| broker.send(&topic, at as i32, seconds.map(time)),
    );
}

#[test]
fn a_kafka_table_is_not_idle_while_it_connects() {
    let Some(broker) = kafka::broker() else { return };
    let proxy = Proxy::to(broker.address.parse().unwrap());
    let topics = [(); 2].map(|()| broker.topic("times", 1));
    let addresses = [proxy.address().to_string(), broker.address.clone()];
    let tables = two_tables(|at| {
        kafka_options(&addresses[at], &topics[at]) + ", 'scan.watermark.idle-timeout' = '1 s'"
    });
    broker.send(&topics[0], 0, (0..60).map(time));
    broker.send(&topics[1], 0, [time(3000)]);
    proxy.hold(true);
    let mut script = Script::start(&(audit(&tables, "t0", 1) + " UNION ALL SELECT MINUTE(ts), 0 FROM t1"));
    script.wait_for("[50, 0]");
    std::thread::sleep(std::time::Duration::from_secs(2));
    proxy.hold(false);
    script.wait_for("[0, 60]");
}

/// A table gets a row behind a silent proxy, while another is far ahead. Its window closes once it is really idle.
fn an_outage_is_no_idle_time(proxy: &Proxy, options: &str, send: impl Fn(&str)) {
    let root = tempfile::tempdir().unwrap();
    let tables = two_tables(|at| match at {
        0 => format!("{options}, 'scan.watermark.idle-timeout' = '5 s'"),
        _ => format!(
            "'connector' = 'filesystem', 'format' = 'csv', 'path' = '{}'{MONITORED}",
            root.path().display()
        ),
    });
    send(&time(1));
    let mut script = Script::start(&(audit(&tables, "t1", 1) + " UNION ALL SELECT SECOND(ts), 0 FROM t0"));
    script.wait_for("[1, 0]");
    // A capture gets this row from its log.
    send(&time(2));
    script.wait_for("[2, 0]");
    proxy.hold(true);
    add(root.path(), "ahead", 1, 3000..3001);
    send(&time(3));
    std::thread::sleep(std::time::Duration::from_secs(7));
    proxy.hold(false);
    script.wait_for("[0, 3]");
}

#[test]
fn an_outage_of_redis_is_no_idle_time() {
    let Some(redis) = redis::start("") else { return };
    let proxy = Proxy::to(redis.address);
    let options = format!("'connector' = 'redis', 'url' = 'redis://{}', 'stream' = 't'", proxy.address());
    an_outage_is_no_idle_time(&proxy, &options, |time| redis.run(&format!("XADD t * ts '{time}'")));
}

fn an_outage_of_a_capture_is_no_idle_time(db: &database::Database) {
    let proxy = Proxy::to(db.address);
    an_outage_is_no_idle_time(&proxy, &(db.through(proxy.address()).cdc("t") + APPEND_ONLY), |time| {
        db.run(&format!("INSERT INTO t (ts) VALUES ('{time}')"))
    });
}

#[test]
fn an_outage_of_postgres_is_no_idle_time() {
    let Some(db) = database::postgres() else { return };
    db.run("CREATE TABLE t (id SERIAL PRIMARY KEY, ts TIMESTAMP(3)); ALTER TABLE t REPLICA IDENTITY FULL");
    an_outage_of_a_capture_is_no_idle_time(&db);
}

#[test]
fn an_outage_of_mysql_is_no_idle_time() {
    let Some(db) = database::mysql() else { return };
    db.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, ts DATETIME(3))");
    an_outage_of_a_capture_is_no_idle_time(&db);
}

#[test]
fn an_outage_of_mongodb_is_no_idle_time() {
    let Some(db) = mongodb::database() else { return };
    let proxy = Proxy::to(db.server.address);
    an_outage_is_no_idle_time(&proxy, &(db.through(proxy.address()).cdc("t") + APPEND_ONLY), |time| {
        db.python(&format!(
            "import datetime as d; db.t.insert_one({{'ts': d.datetime.fromisoformat('{time}')}})"
        ));
    });
}

#[test]
fn a_changed_watermark_starts_anew() {
    let root = tempfile::tempdir().unwrap();
    let job = over(
        root.path(),
        MONITORED,
        "CREATE TABLE shown (s BIGINT, w BIGINT) WITH ('connector' = 'print');
         INSERT INTO shown SELECT SECOND(ts), COALESCE(SECOND(CURRENT_WATERMARK(ts)), -1) FROM t",
    );
    add(root.path(), "a", 1, 30..31);
    let mut script = Script::start(&job);
    script.wait_for("[30, -1]");
    script.wait_for_checkpoint();
    script.restore_as(&job.replace("AS ts)", "AS ts - INTERVAL '20' SECOND)"));
    add(root.path(), "b", 1, 25..26);
    script.wait_for("[25, -1]");
}
