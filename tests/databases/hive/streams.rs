//! Jobs that do not end: into partitions, from new partitions, and with lookups.

use serde_json::json;

use super::support::database;
use crate::servers::kafka;
use crate::servers::sql::Script;

#[test]
fn the_job_of_the_book_commits_complete_hours() {
    let (Some(db), Some(kafka)) = (database(), kafka::broker()) else { return };
    let topic = kafka.topic("order-log", 1);
    let page = include_str!("../../../docs/book/hive.md");
    let job = page.split("```sql").nth(1).unwrap().split("```").next().unwrap();
    let job = job.replace("/etc/hive/conf", db.server.conf_dir().to_str().unwrap()).replace("shop", &db.name);
    let mut script =
        Script::start(&job.replace("localhost:9092", &kafka.address).replace("order-log", &topic));
    let send = |user: &str, time: &str| {
        kafka.send(
            &topic,
            0,
            [json!({"user_id": user, "amount": 1.5, "log_ts": format!("2024-01-31 {time}")}).to_string()],
        )
    };
    let row = |hour: &str, user: &str| format!(r#"2024-01-31/{hour} {{"user_id":"{user}","amount":1.5}}"#);
    let folder = db.server.warehouse().join(format!("{}.db/orders/dt=2024-01-31", db.name));
    send("ann", "08:10:00");
    send("bob", "09:00:06");
    script.eventually(|_| folder.join("hr=08/_SUCCESS").exists(), true);
    script.wait_for_checkpoint();
    assert_eq!(db.read("orders"), [row("08", "ann")]);
    send("late", "08:20:00");
    send("cy", "10:00:06");
    script.eventually(|_| folder.join("hr=09/_SUCCESS").exists(), true);
    assert_eq!(db.read("orders"), [row("08", "ann"), row("08", "late"), row("09", "bob")]);
}

#[test]
fn windows_over_a_stream_wait_for_all_partitions_that_were_found_together() {
    let Some(db) = database() else { return };
    db.hive("create", "sales", json!({"columns": ["id int"], "keys": ["shop string"], "format": "textfile"}));
    for shop in ["a", "b", "c", "d"] {
        db.hive("write", "sales", json!({"values": [shop], "rows": ["1", "61"]}));
    }
    let mut script = Script::start(&format!(
        "{} CREATE TEMPORARY TABLE t (ts AS TO_TIMESTAMP_LTZ(id, 0), WATERMARK FOR ts AS ts)
           WITH ('streaming-source.enable' = 'true', 'streaming-source.monitor-interval' = '300 ms') LIKE sales;
         CREATE TEMPORARY TABLE seen (n BIGINT) WITH ('connector' = 'print');
         INSERT INTO seen SELECT COUNT(*) FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE) GROUP BY window_start, window_end",
        db.entered()
    ));
    script.eventually(|script| script.lines().concat(), "+I[4]");
}

#[test]
fn new_partitions_and_files_are_read_once_also_after_a_kill() {
    let Some(db) = database() else { return };
    db.hive("create", "days", json!({"columns": ["id int"], "keys": ["dt string"], "format": "textfile"}));
    db.hive("create", "flat", json!({"columns": ["id int"], "format": "textfile"}));
    let add = |day: u32| {
        db.hive("write", "days", json!({"values": [format!("2024-01-{day}")], "rows": [day.to_string()]}))
    };
    let add_file = |id: &str| {
        let hidden = db.hive("write", "flat", json!({"rows": [id], "file": ".new"}));
        std::fs::rename(hidden.as_str().unwrap(), hidden.as_str().unwrap().replace(".new", id)).unwrap();
    };
    let first = [add(10), add(11)];
    add_file("1");
    let stream = |table: &str, order: &str, offset: &str| {
        format!(
            "SELECT '{order}', id FROM {table} /*+ OPTIONS('streaming-source.enable' = 'true', 'streaming-source.monitor-interval' = '300 ms',
              'streaming-source.partition-order' = '{order}'{offset}) */"
        )
    };
    let from = |offset: &str| format!(", 'streaming-source.consume-start-offset' = '{offset}'");
    let streams = [
        stream("days", "partition-name", &from("dt=2024-01-11")),
        stream("days", "partition-time", &from("2024-01-12")),
        stream("days", "create-time", &from("2020-01-01 00:00:00")),
        stream("flat", "create-time", ""),
    ];
    let sink = "CREATE TEMPORARY TABLE seen (o STRING, id INT) WITH ('connector' = 'print');";
    let mut script =
        Script::start(&format!("{} {sink} INSERT INTO seen {}", db.entered(), streams.join(" UNION ALL ")));
    let seen = |script: &Script| {
        let mut lines = script.lines();
        lines.sort();
        lines.concat().replace("+I", "")
    };
    script.eventually(seen, "[create-time, 10][create-time, 11][create-time, 1][partition-name, 11]");
    script.wait_for_checkpoint();
    script.kill();
    add(12);
    add_file("2");
    script.restore();
    script.wait_for_lines(4);
    script.wait_for_checkpoint();
    assert_eq!(seen(&script), "[create-time, 12][create-time, 2][partition-name, 12][partition-time, 12]");

    // A file that is added to a partition while the job is down, and one that replaces the files of another.
    script.kill();
    let [ten, eleven] = first.map(|file| std::path::PathBuf::from(file.as_str().unwrap()));
    std::fs::write(ten.with_file_name("late"), "100\n").unwrap();
    std::fs::rename(&eleven, eleven.with_file_name("compacted")).unwrap();
    script.restore();
    script.wait_for("so it reads no more of that partition");
    script.wait_for_lines(1);
    script.wait_for_checkpoint();
    assert_eq!(seen(&script), "[create-time, 100]");

    let bounded = streams.join(" UNION ALL ").replace("enable' = 'true'", "enable' = 'false'");
    script.restore_as(&format!("{} {sink} INSERT INTO seen {bounded}", db.entered()));
    let ended = script.wait();
    assert!(ended.stderr.contains("leave 'streaming-source.enable' as it was"), "{ended:?}");
}

#[test]
fn lookups_follow_all_partitions_or_the_latest() {
    let Some(db) = database() else { return };
    db.hive(
        "create",
        "rates",
        json!({"columns": ["id int", "rate int"], "keys": ["dt string"], "format": "textfile"}),
    );
    let add = |day: &str, row: &str| db.hive("write", "rates", json!({"values": [day], "rows": [row]}));
    add("2024-01-01", "1,10");
    add("2024-01-02", "1,20");
    add("__HIVE_DEFAULT_PARTITION__", "1,0");
    let mut script = Script::start(&format!(
        "{} CREATE TEMPORARY TABLE orders (id INT, now AS PROCTIME()) WITH ('connector' = 'datagen', 'rows-per-second' = '10',
          'fields.id.min' = '1', 'fields.id.max' = '1');
        CREATE TEMPORARY TABLE seen (latest INT, `any` INT) WITH ('connector' = 'print');
        INSERT INTO seen SELECT l.rate, a.rate FROM orders AS o
        JOIN rates /*+ OPTIONS('streaming-source.enable' = 'true', 'streaming-source.partition.include' = 'latest',
          'streaming-source.monitor-interval' = '300 ms') */ FOR SYSTEM_TIME AS OF o.now AS l ON o.id = l.id
        JOIN rates /*+ OPTIONS('lookup.join.cache.ttl' = '300 ms') */ FOR SYSTEM_TIME AS OF o.now AS a ON o.id = a.id",
        db.entered()
    ));
    script.wait_for("[20, 10]");
    add("2024-01-03", "1,30");
    script.wait_for("[30, 30]");
    assert!(script.lines().iter().all(|line| line.starts_with("+I[20") || line.starts_with("+I[30")));
}

#[test]
fn integer_partitions_are_in_the_order_of_their_numbers() {
    let Some(db) = database() else { return };
    db.hive(
        "create",
        "t",
        json!({"columns": ["id int"], "keys": ["m int", "code char(4)"], "format": "textfile"}),
    );
    for month in ["9", "10", "-11"] {
        db.hive("write", "t", json!({"values": [month, "ab  "], "rows": ["1"]}));
    }
    let latest = |more: &str| {
        format!(
            "SELECT m AS line FROM (SELECT 1 AS one, PROCTIME() AS now) AS o
             JOIN t /*+ OPTIONS('streaming-source.partition.include' = 'latest'{more}) */ FOR SYSTEM_TIME AS OF o.now ON id = one"
        )
    };
    assert_eq!(db.sorted(&latest(", 'streaming-source.enable' = 'true'")), ["10"]);
    db.refuses(&latest(""), "needs a streaming source");
    assert_eq!(db.sorted("SELECT m AS line FROM t WHERE code = 'ab' AND m > 0"), ["10", "9"]);
    let from = |offset: &str| {
        format!(
            "SELECT m FROM t /*+ OPTIONS('streaming-source.enable' = 'true', 'streaming-source.consume-start-offset' = '{offset}') */"
        )
    };
    db.refuses(&from("month=9"), "begins with 'm='");
    let mut script = Script::start(&format!(
        "{} CREATE TEMPORARY TABLE seen (m INT) WITH ('connector' = 'print'); INSERT INTO seen {}",
        db.entered(),
        from("m=9")
    ));
    script.wait_for("[10]");
}
