//! What a server may refuse: named with the remedy, and retried where that helps.

use super::table;
use crate::servers::redis::{self, Redis};
use crate::servers::sql::{Script, run_sql};

fn insert(redis: &Redis, options: &str, rows: &str) -> String {
    format!("{} INSERT INTO t VALUES {rows}", table(redis, "t (k STRING, v STRING)", options))
}

#[test]
fn a_server_that_is_full_or_a_replica_or_loading_is_waited_for() {
    let Some(redis) = redis::start("") else { return };
    let outlasts = |fault: &str, remedy: &str, cure: &str| {
        let mut script =
            Script::start(&insert(&redis, "'command' = 'rpush'", &format!("('log', '{fault}')")));
        script.wait_for(remedy);
        assert!(script.stderr().contains(fault), "{}", script.stderr());
        redis.run(cure);
        script.wait().succeeded();
    };
    redis.run("CONFIG SET maxmemory 1");
    outlasts("OOM", "raise its maxmemory", "CONFIG SET maxmemory 0");
    redis.run(&format!("REPLICAOF 127.0.0.1 {}", flott_ports::port()));
    outlasts("READONLY", "'sentinel'", "REPLICAOF NO ONE");

    // While it loads, the server answers after each of these keys.
    redis.run("CONFIG SET rdbcompression no");
    redis.run("EVAL \"for n = 1, 5000 do redis.call('SET', n, string.rep('x', 1024)) end\" 0\nSAVE");
    redis.kill();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            redis.start_with(
                "--appendonly no --key-load-delay 20000 --loading-process-events-interval-bytes 1024",
            )
        });
        redis.wait_for("PING", "LOADING");
        outlasts("LOADING", "wait until it has loaded", "CONFIG SET key-load-delay 0");
    });
    assert_eq!(redis.strings("LRANGE log 0 -1"), ["OOM", "READONLY", "LOADING"]);
}

#[test]
fn a_refused_row_fails_the_job_or_is_set_aside() {
    let Some(redis) = redis::start("--proto-max-bulk-len 1mb") else { return };
    redis.run("SADD set a");
    let rows = "('a', '1'), ('set', '1'), ('b', 'one'), (CAST(NULL AS STRING), '1'), ('a', '2')";
    let stderr = run_sql(&insert(&redis, "'command' = 'incrby'", "('set', '1')")).failed_with(1);
    assert!(
        ["WRONGTYPE", r#"\"k\":\"set\""#, "delete the key"].iter().all(|text| stderr.contains(text)),
        "{stderr}"
    );

    let letters = tempfile::NamedTempFile::new().unwrap();
    let options = format!("'command' = 'incrby', 'sink.dead-letter.path' = '{}'", letters.path().display());
    run_sql(&insert(&redis, &options, rows)).succeeded();
    assert_eq!(redis.show("MGET a b"), r#"["3",null]"#);
    let letters = std::fs::read_to_string(letters.path()).unwrap();
    assert!(
        ["WRONGTYPE", "not an integer", "`k` is null"].iter().all(|why| letters.contains(why)),
        "{letters}"
    );
    assert_eq!(letters.lines().count(), 3);

    // The server hangs up. Its reason arrives only if the whole request was sent by then.
    Script::start(&insert(&redis, "'command' = 'set'", "('large', REPEAT('x', 1100000))"))
        .wait_for("proto-max-bulk-len");
}

#[test]
fn a_restart_that_may_have_lost_rows_is_reported() {
    let Some(redis) = redis::start("") else { return };
    let numbers = "CREATE TABLE n (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');";
    let sink = table(&redis, "t (k STRING, v STRING)", "'command' = 'set'");
    let mut script =
        Script::start(&format!("{numbers} {sink} INSERT INTO t SELECT 'k', CAST(n AS STRING) FROM n"));
    redis.wait_for("EXISTS k", "1");
    redis.kill();
    redis.start();
    redis.run("DEL k");
    redis.wait_for("EXISTS k", "1");
    assert!(!script.stderr().contains("has restarted"), "{}", script.stderr());
    redis.kill();
    redis.start_with("--appendonly no");
    script.wait_for("has restarted without an append-only file");
}
