//! Scans that leave out the rows for which a batch join has no key.

use std::fs;

use tempfile::tempdir;

use crate::harness::{BATCH, NO_RULES, Way, check_all, in_each_way, same_rows};

const ONE_TASK: Way = Way { name: "batch, 1 task", tasks: 1, batch_rows: 64, ..BATCH };
const THREE_TASKS: Way = Way { name: "batch, 3 tasks", tasks: 3, batch_rows: 64, ..BATCH };

/// Each query has the runtime filters of so many scans.
const QUERIES: [(usize, &str); 16] = [
    (1, "SELECT id, price, sold, weight FROM sales JOIN days ON day_id = d WHERE kind = 3"),
    (1, "SELECT id, price FROM sales JOIN days ON sold = calendar WHERE d BETWEEN 50 AND 52"),
    (1, "SELECT id, sold FROM sales JOIN days ON label = name WHERE d IN (3, 77)"),
    (1, "SELECT id FROM sales JOIN days ON shop = d WHERE kind = 1"),
    (1, "SELECT id FROM sales JOIN days ON day_id = d WHERE name = 'none'"),
    (1, "SELECT id, price FROM sales WHERE item IN (SELECT d FROM days WHERE kind = 2) AND weight > 90"),
    (1, "SELECT d, id FROM days LEFT JOIN sales ON d = item WHERE d < 2 OR d > 98"),
    (1, "SELECT d FROM days WHERE kind = 0 AND NOT EXISTS (SELECT * FROM sales WHERE item = d)"),
    (
        1,
        "SELECT d, n FROM (SELECT item, COUNT(*) AS n FROM sales GROUP BY item, shop) JOIN days ON item = d WHERE d = 4",
    ),
    (
        2,
        "SELECT COUNT(*) FROM (SELECT item FROM sales UNION ALL SELECT day_id FROM sales) JOIN days ON item = d WHERE d = 4",
    ),
    (
        1,
        "SELECT a.id, b.id FROM sales a LEFT JOIN sales b ON a.id = b.id AND b.shop = 2 JOIN days ON a.id = d * 3 WHERE kind = 1",
    ),
    (0, "SELECT COUNT(*), COUNT(d) FROM sales LEFT JOIN days ON item = d AND kind = 1"),
    (0, "SELECT COUNT(*), COUNT(d) FROM sales FULL JOIN days ON item = d"),
    (0, "SELECT COUNT(*) FROM sales WHERE NOT EXISTS (SELECT * FROM days WHERE item = d AND kind > 0)"),
    (0, "SELECT d FROM days WHERE d NOT IN (SELECT item FROM sales)"),
    (0, "SELECT COUNT(*) FROM sales JOIN days ON item IS NOT DISTINCT FROM NULLIF(d, 5) WHERE d < 7"),
];

#[test]
fn filtered_scans_give_the_rows_of_whole_ones() {
    let folder = tempdir().unwrap();
    let files = |name: &str| {
        format!(
            "WITH ('connector' = 'filesystem', 'path' = '{}/{name}', 'format' = 'parquet'",
            folder.path().display()
        )
    };
    let tables = format!(
        "CREATE TABLE sales (id BIGINT, day_id INT, item INT, price DECIMAL(9, 2), sold DATE, weight DOUBLE, label STRING, shop INT)
           PARTITIONED BY (shop) {}, 'parquet.block.size' = '32 kb');
         CREATE TABLE days (d INT, kind INT, calendar DATE, name STRING) {});",
        files("sales"),
        files("days")
    );
    let fill = "
        CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000',
          'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '29999');
        INSERT INTO sales SELECT n, NULLIF(n / 300, 13), NULLIF(MOD(n * 7, 90), 11), NULLIF(MOD(n, 1000), 3) / 4.0,
          TIMESTAMPADD(DAY, NULLIF(MOD(n / 5, 100), 51), DATE '2024-01-01'), NULLIF(MOD(n, 101), 100),
          'the day number ' || CAST(NULLIF(MOD(n, 100), 4) AS STRING), NULLIF(MOD(n, 4), 3) FROM numbers;
        INSERT INTO days SELECT n, MOD(n, 20), TIMESTAMPADD(DAY, n, DATE '2024-01-01'), 'the day number ' || CAST(n AS STRING)
          FROM numbers WHERE n < 100;";
    Way { tasks: 1, ..BATCH }.execute(&tables, fill).unwrap().unwrap();
    let whole = Way { more: NO_RULES.more, ..BATCH };
    check_all("runtime filters", &QUERIES, |(filters, query)| {
        let plan = BATCH.table(&tables, &format!("EXPLAIN {query}"))?.concat();
        if plan.matches("runtime-filters=").count() != *filters {
            return Err(format!("{query}\n{plan}"));
        }
        let wanted = whole.table(&tables, query)?;
        in_each_way(query, &[&ONE_TASK, &THREE_TASKS], &|way| same_rows(&wanted, &way.table(&tables, query)?))
    });
}

/// The join holds back the first partition until it has its keys.
#[test]
fn a_partition_without_a_partner_is_not_opened() {
    let folder = tempdir().unwrap();
    for (partition, content) in
        [("dt=a", "1\n".repeat(200_000)), ("dt=b", "not a number".into()), ("dt=c", "5".into())]
    {
        fs::create_dir(folder.path().join(partition)).unwrap();
        fs::write(folder.path().join(partition).join("rows"), content).unwrap();
    }
    let table = format!(
        "CREATE TABLE t (id INT, dt STRING) PARTITIONED BY (dt) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');",
        folder.path().display()
    );
    let query = "SELECT SUM(id) FROM t JOIN (VALUES ('a'), ('c')) AS days (name) ON dt = name";
    assert_eq!(ONE_TASK.table(&table, query).unwrap()[1], "200005");
    let off = Way { more: "SET 'table.optimizer.runtime-filter.enabled' = 'false';", ..ONE_TASK };
    assert!(off.table(&table, query).unwrap_err().contains("not a number"));
}

/// The second file has a sound footer, and damaged data.
#[test]
fn a_row_group_without_a_partner_is_not_decoded() {
    let folder = tempdir().unwrap();
    let table = format!(
        "CREATE TABLE t (k INT, v BIGINT, part STRING) PARTITIONED BY (part)
           WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet');",
        folder.path().display()
    );
    let fill = "
        CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000',
          'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '204999');
        INSERT INTO t SELECT IF(n < 200000, 1, 5), MOD(n * n, 1000003), IF(n < 200000, 'a', 'b') FROM numbers;";
    Way { tasks: 1, ..BATCH }.execute(&table, fill).unwrap().unwrap();
    for file in fs::read_dir(folder.path().join("part=b")).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        let half = bytes.len() / 2;
        bytes[half.min(4)..half].fill(0xff);
        fs::write(path, bytes).unwrap();
    }
    let query = "SELECT COUNT(v) FROM t JOIN (VALUES (1), (9)) AS keys (id) ON k = id";
    assert_eq!(ONE_TASK.table(&table, query).unwrap()[1], "200000");
    let off = Way { more: "SET 'table.optimizer.runtime-filter.enabled' = 'false';", ..ONE_TASK };
    assert!(off.table(&table, query).unwrap_err().contains("part=b"));
}
