//! Lookup joins on what `redis-cli` has written.

use super::{printed, table};
use crate::servers::redis::{self, Redis};
use crate::servers::sql::run_sql;

/// Joins the rows (`k1`, `a`), (`k2`, `b`) and (`none`, `a`) of `s (k, m)` with the table `d`.
fn join(redis: &Redis, columns: &str, options: &str, on: &str) -> String {
    format!(
        "{} CREATE TEMPORARY VIEW s AS SELECT *, PROCTIME() AS t FROM (VALUES ('k1', 'a'), ('k2', 'b'), ('none', 'a')) AS v (k, m);
         CREATE TABLE shown WITH ('connector' = 'print') LIKE d (EXCLUDING ALL);
         INSERT INTO shown SELECT d.* FROM s JOIN d FOR SYSTEM_TIME AS OF s.t ON {on};
         DROP TEMPORARY VIEW s; DROP TABLE d; DROP TABLE shown;",
        table(redis, &format!("d ({columns})"), options)
    )
}

#[test]
fn each_type_of_key_is_looked_up() {
    let Some(redis) = redis::start("") else { return };
    redis.run(
        r#"MSET k1 a k2 中 r:k1 "k1\x0110.3\x01null" j:k1 '{"n":5,"tags":["x"]}' b:k1 "\x00\xff"
           HSET h:k1 a 1 b 2
           HSET h:k2 a 3
           HSET fixed k2 7
           SADD s:k1 a c
           ZADD z:k1 0.1 a inf b
           RPUSH l:k2 1 1"#,
    );
    let (by_key, by_both) = ("d.k = s.k", "d.k = s.k AND d.m = s.m");
    let cases = [
        (
            "k STRING, m STRING",
            "'command' = 'get', 'lookup.cache.max-rows' = '10', 'lookup.cache.ttl' = '10'",
            by_key,
            &["k1, a", "k2, 中"][..],
        ),
        ("k STRING, m STRING", "'command' = 'get', 'lookup.cache.ttl' = '-1'", by_both, &["k1, a"]),
        ("m STRING, k STRING PRIMARY KEY NOT ENFORCED", "'hashName' = 'fixed'", by_key, &["7, k2"]),
        (
            "k STRING, x DOUBLE, y INT",
            "'command' = 'get', 'value.data.structure' = 'row', 'key.prefix' = 'r:'",
            by_key,
            &["k1, 10.3, null"],
        ),
        (
            "k STRING, n INT, tags ARRAY<STRING>",
            "'format' = 'json', 'key.prefix' = 'j:'",
            by_key,
            &["k1, 5, [x]"],
        ),
        ("k STRING, v BYTES", "'bytes.encoding' = 'raw', 'key.prefix' = 'b:'", by_key, &["k1, [0, -1]"]),
        ("k STRING, m STRING, v INT", "'command' = 'hget', 'key.prefix' = 'h:'", by_both, &["k1, a, 1"]),
        (
            "k STRING, m STRING, v INT",
            "'command' = 'hget', 'key.prefix' = 'h:'",
            by_key,
            &["k1, a, 1", "k1, b, 2", "k2, a, 3"],
        ),
        (
            "k STRING, b INT, a INT",
            "'mode' = 'HASHMAP', 'key.prefix' = 'h:'",
            by_key,
            &["k1, 2, 1", "k2, null, 3"],
        ),
        ("k STRING, m STRING", "'command' = 'sismember', 'key.prefix' = 's:'", by_both, &["k1, a"]),
        ("k STRING, m STRING", "'command' = 'smembers', 'key.prefix' = 's:'", by_key, &["k1, a", "k1, c"]),
        (
            "k STRING, v DOUBLE, m STRING",
            "'command' = 'zscore', 'key.prefix' = 'z:'",
            by_both,
            &["k1, 0.1, a"],
        ),
        (
            "k STRING, v DOUBLE, m STRING",
            "'command' = 'zscore', 'key.prefix' = 'z:'",
            by_key,
            &["k1, 0.1, a", "k1, Infinity, b"],
        ),
        ("k STRING, v INT", "'command' = 'lrange', 'key.prefix' = 'l:'", by_key, &["k2, 1", "k2, 1"]),
    ];
    let numbered = |(at, (columns, options, on, _)): (usize, &(&str, &str, &str, _))| {
        join(&redis, columns, options, on)
            .replace("'print'", &format!("'print', 'print-identifier' = 'case{at}x'"))
    };
    let stdout = run_sql(&String::from_iter(cases.iter().enumerate().map(numbered))).succeeded();
    for (at, (_, options, on, rows)) in cases.iter().enumerate() {
        let own =
            Vec::from_iter(stdout.lines().filter(|line| line.starts_with(&format!("case{at}x")))).join("\n");
        assert_eq!(printed(&own), *rows, "{options} ON {on}");
    }

    for (columns, options, on, expected) in [
        ("k STRING, v INT", "'command' = 'get', 'key.prefix' = 'h:'", by_key, "WRONGTYPE"),
        ("k STRING, v INT", "'command' = 'get'", by_key, "is not a valid INT"),
        ("k STRING, v STRING", "'key.prefix' = 'b:'", by_key, "'bytes.encoding' = 'raw'"),
        ("k STRING, m STRING", "'command' = 'get'", "d.m = s.m", "add an equality with `k`"),
        (
            "k STRING PRIMARY KEY NOT ENFORCED, m STRING, v INT",
            "'command' = 'hget'",
            by_key,
            "several rows for each `k`",
        ),
    ] {
        let stderr = run_sql(&join(&redis, columns, options, on)).stderr;
        assert!(stderr.contains(expected), "{stderr}");
    }
}

#[test]
fn keys_are_asked_for_in_batches() {
    let Some(redis) = redis::start("") else { return };
    redis.run("EVAL \"for n = 1, 2000 do redis.call('SET', n, n) redis.call('HSET', 'h' .. n, 'v', n) end\" 0\nCONFIG RESETSTAT");
    // The batches of a source with a rate would depend on the clock.
    let keys = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&keys, String::from_iter((1..=4000).map(|key| format!("{key}\n")))).unwrap();
    let stdout = run_sql(&format!(
        "{} {} CREATE TABLE s (k INT, t AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
         CREATE TABLE shown (a INT, b INT) WITH ('connector' = 'print');
         INSERT INTO shown SELECT SUM(a.v), SUM(b.v) FROM s LEFT JOIN a FOR SYSTEM_TIME AS OF s.t ON a.k = s.k
           LEFT JOIN b FOR SYSTEM_TIME AS OF s.t ON b.k = s.k HAVING COUNT(*) = 4000",
        table(&redis, "a (k INT, v INT)", "'command' = 'get'"),
        table(&redis, "b (k INT, v INT)", "'command' = 'hgetall', 'key.prefix' = 'h'"),
        keys.path().display(),
    ))
    .succeeded();
    assert!(stdout.contains("[2001000, 2001000]"), "{stdout}");
    let stats = redis.ask("INFO stats");
    let reads = stats.iter().find_map(|line| line.strip_prefix("total_reads_processed:")).unwrap();
    assert!(reads.parse::<u32>().unwrap() < 400, "8,000 keys took {reads} reads");
}
