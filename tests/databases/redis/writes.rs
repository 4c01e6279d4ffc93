//! The sink: each command, each type, updates and deletes, and the job of the book.

use super::{printed, table};
use crate::process::root;
use crate::servers::redis;
use crate::servers::sql::{Script, run_sql};

#[test]
fn each_command_writes_what_the_client_reads() {
    let Some(redis) = redis::start("") else { return };
    redis.run("SET kept old\nSET gone 1\nHSET first f 1\nEXPIRE first 5000\nHSET row b stale other stays\nSADD less a b\nSET n 10");
    let (two, three) = ("(a STRING, b STRING)", "(a STRING, b STRING, c STRING)");
    let cases = [
        (
            two,
            "'command' = 'SET', 'ttl' = '1000'",
            "('it''s \"键\"; `x`' || CHR(0), 'a' || CHR(13) || CHR(10) || 'PING')",
        ),
        (
            two,
            "'command' = 'set', 'set.if.absent' = 'true'",
            "('kept', 'new'), ('fresh', '1'), ('fresh', '2')",
        ),
        (
            three,
            "'command' = 'set', 'value.data.structure' = 'row', 'key.prefix' = 'p:'",
            "('joined', 'x', 'y')",
        ),
        (two, "'format' = 'json', 'ttl.on.time' = '03:00'", "('json', 'x')"),
        (
            three,
            "'command' = 'hset', 'ttl' = '100', 'ttl.key.not.absent' = 'true'",
            "('first', 'g', '2'), ('second', 'g', '2')",
        ),
        (two, "'hashName' = 'fixed'", "('f', '1')"),
        (three, "'mode' = 'HASHMAP', 'flattenHash' = 'true'", "('row', CAST(NULL AS STRING), 'c')"),
        ("(a STRING, f STRING, v INT, g STRING, w INT)", "'command' = 'hmset'", "('pairs', 'f', 1, 'g', 2)"),
        ("(a STRING, b INT)", "'command' = 'sadd'", "('set', 2), ('set', 1), ('set', 2)"),
        (
            "(a STRING, b DOUBLE, c STRING)",
            "'command' = 'zadd'",
            "('scores', 1e10, 'high'), ('scores', -1.5e0, 'low')",
        ),
        (two, "'command' = 'rpush'", "('right', '1'), ('right', '2'), ('right', '1')"),
        (two, "'mode' = 'LIST'", "('left', '1'), ('left', '2')"),
        ("(a STRING, b BIGINT)", "'command' = 'decrby'", "('n', 3), ('n', 3)"),
        (
            "(a STRING, b STRING, c DECIMAL(5, 2))",
            "'command' = 'hincrbyfloat'",
            "('sums', 'f', 1.25), ('sums', 'f', 0.25)",
        ),
        (two, "'command' = 'pfadd'", "('seen', 'a'), ('seen', 'b'), ('seen', 'a')"),
        ("(a STRING)", "'command' = 'del'", "('gone')"),
        (two, "'command' = 'srem'", "('less', 'a')"),
        (two, "'command' = 'publish'", "('channel', 'a')"),
        (two, "'stream' = 'events', 'stream.max-length' = '100'", "('1', 'x')"),
    ];
    let (mut tables, mut inserts) = (String::new(), String::new());
    for (at, (columns, options, rows)) in cases.iter().enumerate() {
        tables += &table(&redis, &format!("t{at} {columns}"), options);
        inserts += &format!("INSERT INTO t{at} VALUES {rows};");
    }
    let ended = run_sql(&format!(
        "SET 'parallelism.default' = '1'; {tables} EXECUTE STATEMENT SET BEGIN {inserts} END"
    ));
    assert!(ended.stderr.contains("DECRBY is not idempotent") && !ended.stderr.contains("SADD"), "{ended:?}");
    ended.succeeded();
    let awkward = r#""it's \"键\"; `x`\x00""#;
    assert_eq!(redis.show(&format!("GET {awkward}")), r#""a\r\nPING""#);
    assert_eq!(
        redis.show("MGET kept fresh p:joined json n gone"),
        r#"["old","1","joined\u0001x\u0001y","{\"a\":\"json\",\"b\":\"x\"}","4",null]"#
    );
    assert_eq!(
        redis.show("HGETALL first\nHGETALL fixed\nHGETALL row\nHGETALL pairs\nHGETALL sums"),
        r#"["f","1","g","2"] ["f","1"] ["other","stays","c","c"] ["f","1","g","2"] ["f","1.5"]"#
    );
    assert_eq!(
        redis.show("SMEMBERS set\nSMEMBERS less\nZRANGE scores 0 -1 WITHSCORES\nLRANGE right 0 -1\nLRANGE left 0 -1\nPFCOUNT seen"),
        r#"["1","2"] ["b"] ["low","-1.5","high","10000000000"] ["1","2","1"] ["2","1"] 2"#
    );
    assert!(redis.show("XRANGE events - +").ends_with(r#"["a","1","b","x"]]]"#));
    assert!(redis.show("INFO commandstats").contains("cmdstat_publish:calls=1,"));
    for (key, seconds) in [
        (awkward, 800..=1000),
        ("first", 4000..=5000),
        ("second", 1..=100),
        ("json", 0..=86_400),
        ("kept", -1..=-1),
    ] {
        let left: i64 = redis.show(&format!("TTL {key}")).parse().unwrap();
        assert!(seconds.contains(&left), "{key} expires in {left} s");
    }
}

#[test]
fn each_type_goes_both_ways() {
    let Some(redis) = redis::start("") else { return };
    // The type, a literal, its text in Redis, and how it is printed.
    let types = [
        ("BOOLEAN", "TRUE", "true", "true"),
        ("TINYINT", "CAST(-128 AS TINYINT)", "-128", "-128"),
        ("SMALLINT", "CAST(32767 AS SMALLINT)", "32767", "32767"),
        ("INT", "-7", "-7", "-7"),
        ("BIGINT", "9223372036854775807", "9223372036854775807", "9223372036854775807"),
        ("FLOAT", "CAST(0.1 AS FLOAT)", "0.1", "0.1"),
        ("DOUBLE", "1.5e300", "1.5E300", "1.5E300"),
        (
            "DECIMAL(38, 2)",
            "123456789012345678901234567890.50",
            "123456789012345678901234567890.50",
            "123456789012345678901234567890.50",
        ),
        ("STRING", "''", "", ""),
        ("BYTES", "x'00ff'", "AP8=", "[0, -1]"),
        ("DATE", "DATE '1969-12-31'", "-1", "1969-12-31"),
        ("TIME(3)", "TIME '04:04:01.023'", "14641023", "04:04:01.023"),
        ("TIMESTAMP(3)", "TIMESTAMP '2026-01-01 00:00:00.250'", "1767225600250", "2026-01-01T00:00:00.250"),
        ("TIMESTAMP_LTZ(3)", "TO_TIMESTAMP_LTZ(1500, 3)", "1500", "1970-01-01T00:00:01.500Z"),
        ("ARRAY<INT>", "ARRAY[1, 2]", "[1,2]", "[1, 2]"),
        ("MAP<STRING, INT>", "MAP['键', 1]", r#"{"键":1}"#, "{键=1}"),
        ("ROW<a INT, b STRING>", "ROW(1, 'x')", r#"{"a":1,"b":"x"}"#, "+I[1, x]"),
    ];
    let list = |item: &dyn Fn(usize) -> String, between: &str| {
        Vec::from_iter((0..types.len()).map(item)).join(between)
    };
    let columns = format!("id INT, {}", list(&|at| format!("`c {at}` {}", types[at].0), ", "));
    redis.run(&format!("HSET 2 {}", list(&|at| format!("'c {at}' '{}'", types[at].2), " ")));
    let stdout = run_sql(&format!(
        "{} CREATE TABLE shown ({columns}) WITH ('connector' = 'print');
         CREATE VIEW ids AS SELECT id, PROCTIME() AS arrived FROM (VALUES (2), (3)) AS v (id);
         INSERT INTO t SELECT 1, {};
         INSERT INTO shown SELECT t.* FROM ids JOIN t FOR SYSTEM_TIME AS OF ids.arrived ON t.id = ids.id",
        table(&redis, &format!("t ({columns})"), "'command' = 'hgetall'"),
        list(&|at| types[at].1.into(), ", ")
    ))
    .succeeded();
    assert_eq!(redis.strings("HVALS 1"), types.map(|one| one.2));
    assert_eq!(printed(&stdout), [format!("2, {}", list(&|at| types[at].3.into(), ", "))]);
}

#[test]
fn updates_leave_no_old_member_whatever_key_is_declared() {
    let Some(redis) = redis::start("") else { return };
    let mut script = Script::start(&format!(
        "{} {} {} {} {} {} {}
         CREATE VIEW now AS SELECT player, team, points
           FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY player ORDER BY t DESC) AS age FROM moves)
           WHERE age = 1 AND points >= 0;
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO points SELECT player, points FROM now;
           INSERT INTO kept SELECT 'kept:' || player, points FROM now;
           INSERT INTO teams SELECT team, player FROM now;
           INSERT INTO everyone SELECT 'everyone', player, team FROM now;
           INSERT INTO totals SELECT 'totals', team, points FROM now;
           INSERT INTO best SELECT 'best', points, player
             FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY points DESC) AS place FROM now) WHERE place <= 2;
         END",
        table(
            &redis,
            "moves (player STRING, team STRING, points INT, t AS PROCTIME())",
            "'stream' = 'moves'"
        ),
        table(
            &redis,
            "points (player STRING, points INT)",
            "'command' = 'set', 'sink.delivery-guarantee' = 'exactly-once'"
        ),
        table(&redis, "kept (player STRING, points INT)", "'mode' = 'STRING', 'ignoreDelete' = 'true'"),
        table(&redis, "teams (team STRING, player STRING PRIMARY KEY NOT ENFORCED)", "'command' = 'sadd'"),
        table(
            &redis,
            "everyone (k STRING PRIMARY KEY NOT ENFORCED, player STRING, team STRING)",
            "'mode' = 'HASHMAP'"
        ),
        table(&redis, "totals (k STRING, team STRING, points INT)", "'command' = 'hincrby'"),
        table(&redis, "best (k STRING, points INT, player STRING)", "'command' = 'zadd'"),
    ));
    let look = "MGET a b c kept:b\nSORT red ALPHA\nSORT blue ALPHA\nHMGET everyone a b c\nHMGET totals red blue\nZRANGE best 0 -1";
    for (moves, wanted) in [
        (
            &[("a", "red", 1), ("b", "red", 2), ("c", "blue", 3)][..],
            r#"["1","2","3","2"] ["a","b"] ["c"] ["red","red","blue"] ["3","3"] ["b","c"]"#,
        ),
        (
            &[("a", "blue", 9)],
            r#"["9","2","3","2"] ["b"] ["a","c"] ["blue","red","blue"] ["2","12"] ["c","a"]"#,
        ),
        (
            &[("c", "blue", 10), ("b", "red", -1)],
            r#"["9",null,"10","2"] [] ["a","c"] ["blue",null,"blue"] ["0","19"] ["a","c"]"#,
        ),
    ] {
        for (player, team, points) in moves {
            redis.run(&format!("XADD moves * player {player} team {team} points {points}"));
        }
        script.eventually(|_| redis.show(look), wanted);
    }
}

#[test]
fn a_field_that_rows_of_hmset_share_outlasts_all_but_the_last_and_a_restart() {
    let Some(redis) = redis::start("") else { return };
    let mut script = Script::start(&format!(
        "{} {} INSERT INTO users SELECT 'ada', 'name', 'Ada', device, SUM(n) FROM logins GROUP BY device HAVING SUM(n) > 0",
        table(&redis, "logins (device STRING, n INT)", "'stream' = 'logins'"),
        table(
            &redis,
            "users (k STRING, f STRING NOT NULL, v STRING, g STRING, w INT NOT NULL)",
            "'command' = 'hmset'"
        ),
    ));
    for (change, wanted) in [
        ("phone n 1", r#"["Ada","1",null]"#),
        ("laptop n 2", r#"["Ada","1","2"]"#),
        ("phone n -1", r#"["Ada",null,"2"]"#),
        ("laptop n -2", "[null,null,null]"),
    ] {
        redis.run(&format!("XADD logins * device {change}"));
        script.eventually(|_| redis.show("HMGET ada name phone laptop"), wanted);
        script.wait_for_checkpoint();
        script.restore();
    }
}

#[test]
fn rows_of_hmset_that_are_written_by_pairs_mean_the_same() {
    let Some(redis) = redis::start("") else { return };
    let folder = tempfile::tempdir().unwrap();
    let letters = folder.path().join("letters");
    let options = format!("'command' = 'hmset', 'sink.dead-letter.path' = '{}'", letters.display());
    let ended = run_sql(&format!(
        "SET 'execution.runtime-mode' = 'streaming'; {} EXECUTE STATEMENT SET BEGIN
           INSERT INTO h SELECT k, 'tv', 'default', g, SUM(n)
             FROM (VALUES ('twice', 'tv', 1), ('bad', CAST(NULL AS STRING), 2), ('shared', 'pc', 3)) AS v (k, g, n) GROUP BY k, g;
           INSERT INTO h VALUES ('shared', 'tv', 'default', 'car', 4); END",
        table(&redis, "h (k STRING, f STRING NOT NULL, v STRING, g STRING, w INT)", &options)
    ));
    assert!(!ended.stderr.contains("different columns"), "{ended:?}");
    ended.succeeded();
    assert_eq!(
        redis.show("HGETALL twice\nEXISTS bad\nHMGET shared tv pc car"),
        r#"["tv","1"] 0 ["default","3","4"]"#
    );
    let letters = std::fs::read_to_string(letters).unwrap();
    assert!(letters.lines().count() == 1 && letters.contains("default"), "{letters}");
}

#[test]
fn a_score_reads_back_as_its_decimal_and_one_that_redis_rounds_is_named() {
    let Some(redis) = redis::start("") else { return };
    let scores = table(&redis, "z (k STRING, score DECIMAL(38, 18), m STRING)", "'command' = 'zadd'");
    let ended = run_sql(&format!(
        "{scores} INSERT INTO z VALUES ('z', 19.99, 'a'), ('z', 9007199254740993, 'b');
         SELECT z.score FROM (SELECT 'z' AS k, 'a' AS m, PROCTIME() AS now) l JOIN z FOR SYSTEM_TIME AS OF l.now ON z.k = l.k AND z.m = l.m"
    ));
    assert!(ended.stderr.contains("rounds 9007199254740993."), "{ended:?}");
    assert!(ended.stdout.contains("19.990000000000000000"), "{ended:?}");
}

#[test]
fn the_job_of_the_book_runs() {
    let Some(redis) = redis::start("") else { return };
    let page = std::fs::read_to_string(root().join("docs/book/redis.md")).unwrap();
    let block =
        |language: &str| page.split(&format!("```{language}\n")).nth(1).unwrap().split("```").next().unwrap();
    let mut script = Script::start(&block("sql").replace("localhost:6379", &redis.address.to_string()));
    let commands = Vec::from_iter(block("sh").lines().filter_map(|line| line.strip_prefix("redis-cli ")));
    let (last, others) = commands.split_last().unwrap();
    redis.run(&others.join("\n"));
    let (question, answer) = last.split_once('#').unwrap();
    script.eventually(|_| redis.strings(question).join(" "), answer.trim());
}

#[test]
fn an_update_that_renames_one_field_of_hmset_keeps_the_others() {
    let Some(redis) = redis::start("") else { return };
    run_sql(&format!(
        "SET 'parallelism.default' = '4';
         CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '200000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '80000');
         {} INSERT INTO h SELECT 'k' || CAST(n % 8 AS STRING), 'name', 'ann', 'f' || CAST(COUNT(*) AS STRING), 1
           FROM numbers GROUP BY n % 8",
        table(&redis, "h (k STRING, f STRING, v STRING, g STRING, w INT)", "'command' = 'hmset'")
    ))
    .succeeded();
    for key in 0..8 {
        assert_eq!(redis.show(&format!("HLEN k{key}\nHMGET k{key} name f10000")), r#"2 ["ann","1"]"#);
    }
}
